"""
What operators see: masked views, searches and health.

This folder reads and never writes, whereas `operations/actions/` changes things. The admin, the command line and MCP only
render its results.

To search jobs, `scan.py` reads the job tables in bounded steps, and `search_text.py` decides on masked values whether a job
matches.
"""
