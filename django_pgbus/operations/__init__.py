"""
What operators see and do. The admin, the commands and the MCP server only render it.

`reporting/` reads, `actions/` changes, and `doctor/` examines the installation.
"""
