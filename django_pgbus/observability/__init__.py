"""
Monitoring for pgbus: metrics, health checks, tracing and the MCP server.

This folder serves monitoring programs, whereas `admin/` and `management/` serve people.

They read the same `stats.py` modules as the admin, so their numbers agree. `metrics.scrape()` returns all metrics from
one database snapshot. `prometheus.py` and `appsignal.py` export them, and each requires its extra. `urls.py` defines the
HTTP endpoints, and `views.py` answers them.
"""
