"""The `pgbus_mcp` command, which runs the MCP server over stdin and stdout."""

from __future__ import annotations

from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError

from django_pgbus.observability.mcp import require


class Command(BaseCommand):
    """Serve MCP until stdin is closed."""

    help = (
        "Runs a read-only Model Context Protocol (MCP) server over stdin and stdout, so that editors and "
        "agents can inspect queues, jobs and locks. Exits when stdin is closed. Requires the `mcp` extra."
    )
    requires_system_checks = ()  # The output of system checks would be mixed into the MCP messages.

    def handle(self, *args: Any, **options: Any) -> None:
        """Run the server. Nothing else may be written to stdout, which carries the protocol."""
        try:
            require()
        except ImproperlyConfigured as error:
            raise CommandError(str(error)) from error
        from django_pgbus.observability.mcp.stdio import serve  # This import needs the extra.

        serve()
