"""
Monitoring for pgbus: metrics, health checks, tracing and the MCP server.

They read the same `stats.py` modules as the admin, so their numbers agree. `metrics.scrape()` returns all metrics from
one database snapshot. `prometheus.py` and `appsignal.py` export them, and each requires its extra. `health.py` checks
whether a web process is ready for requests. `urls.py` defines the HTTP endpoints.
"""
