"""
Serve MCP over stdin and stdout, for a local client that starts `manage.py pgbus_mcp` itself.

Only protocol messages go to the real stdout. Anything else that pgbus, the project's code or a subprocess prints is
redirected to stderr.
"""

from __future__ import annotations

import os
import sys
from io import TextIOWrapper

import anyio
from mcp.server.stdio import stdio_server

from django_pgbus.observability.mcp.server import build


def serve() -> None:
    """Run the MCP server until stdin is closed."""
    sys.stdout.flush()
    protocol = os.dup(1)
    os.dup2(2, 1)
    with open(protocol, "w", encoding="utf-8", errors="backslashreplace", newline="\n") as out:
        anyio.run(_serve, out)


async def _serve(out: TextIOWrapper) -> None:
    server = build()
    async with stdio_server(stdout=anyio.wrap_file(out)) as (questions, answers):
        await server.run(questions, answers, server.create_initialization_options())
