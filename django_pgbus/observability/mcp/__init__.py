"""
A read-only Model Context Protocol (MCP) server, with which agents can inspect queues, jobs, locks and streams.

Each tool call uses a new database connection and a read-only transaction with a time limit. Responses are limited in
size, are in English, and come from the same `stats.py` modules as the admin and the metrics.

Arguments, results, tracebacks and event data are redacted unless `PGBUS["MCP_PAYLOADS"]` is on and the caller asks for
them. Sensitive values stay masked even then. Names and keys are returned, since they explain why a job
waits.

    manage.py pgbus_mcp          serves over stdin and stdout, for a local client
    asgi.with_mcp(application)   serves over HTTP next to a Django application, with a bearer token

This package requires the `mcp` extra. The rest of pgbus does not depend on it.
"""

from __future__ import annotations

from importlib.metadata import PackageNotFoundError, version
from typing import Final

from django.core.exceptions import ImproperlyConfigured

REQUIRED_MCP_MAJOR_VERSION: Final = 2


def require() -> None:
    """Raise ImproperlyConfigured unless the supported major version of the `mcp` package is installed."""
    try:
        installed_version = version("mcp")
    except PackageNotFoundError:
        installed_version = ""
    major_version = installed_version.partition(".")[0]
    if major_version != str(REQUIRED_MCP_MAJOR_VERSION):
        problem = f"mcp {installed_version} is installed" if installed_version else "it is not installed"
        raise ImproperlyConfigured(
            f"The MCP server needs the package mcp, version {REQUIRED_MCP_MAJOR_VERSION}; {problem}. "
            'Run: pip install "django-pgbus[mcp]"'
        )
