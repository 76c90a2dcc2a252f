"""
What operators see: masked views, searches and health.

This folder reads and never writes, whereas `operations/actions/` changes things. The admin, the command line and MCP only
render its results.
"""
