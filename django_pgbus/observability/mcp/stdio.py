"""
Serve MCP over stdin and stdout, for a local client that starts `manage.py pgbus_mcp` itself.

Only protocol messages go to the real stdout. Anything else that pgbus, the project's code or a subprocess prints is
redirected to stderr.
"""

from __future__ import annotations

import os
import sys
from io import TextIOWrapper
from typing import Final

import anyio
from mcp.server.stdio import stdio_server

from django_pgbus.observability.mcp.server import build

STDOUT_FD: Final = 1
STDERR_FD: Final = 2


def serve() -> None:
    """Run the MCP server until stdin is closed."""
    sys.stdout.flush()
    real_stdout_fd = os.dup(STDOUT_FD)
    os.dup2(STDERR_FD, STDOUT_FD)
    with open(real_stdout_fd, "w", encoding="utf-8", errors="backslashreplace", newline="\n") as real_stdout:
        anyio.run(_serve, real_stdout)


async def _serve(real_stdout: TextIOWrapper) -> None:
    server = build()
    async with stdio_server(stdout=anyio.wrap_file(real_stdout)) as (requests, responses):
        await server.run(requests, responses, server.create_initialization_options())
