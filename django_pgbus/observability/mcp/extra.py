"""Check that the `mcp` extra is installed, so that users get installation instructions instead of an ImportError."""

from __future__ import annotations

from importlib.metadata import PackageNotFoundError, version
from typing import Final

from django.core.exceptions import ImproperlyConfigured

# The major version of the `mcp` package that the server works with.
REQUIRED_MAJOR_VERSION: Final = 2


def require() -> None:
    """Raise ImproperlyConfigured unless the supported major version of the `mcp` package is installed."""
    try:
        found = version("mcp")
    except PackageNotFoundError:
        found = ""
    if found.partition(".")[0] != str(REQUIRED_MAJOR_VERSION):
        has = f"mcp {found} is installed" if found else "it is not installed"
        raise ImproperlyConfigured(
            f"The MCP server needs the package mcp, version {REQUIRED_MAJOR_VERSION}; {has}. "
            'Run: pip install "django-pgbus[mcp]"'
        )
