"""Serve the shop's site during the demo, so that you can upload orders and watch the jobs in the admin."""

from __future__ import annotations

import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from demo.workers import MANAGE

POLL_SECONDS = 0.1
START_TIMEOUT_SECONDS = 60


class SiteError(Exception):
    """The web server could not be started."""


def check_free(address: str) -> None:
    """Raise SiteError if the address is invalid or already in use."""
    if _accepts_connections(address):
        raise SiteError(f"{address} is already in use. Stop that server, or choose another port with --address.")


@contextmanager
def served(address: str, *, log: Path, environment: dict[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    """
    Start uvicorn with its output in `log`, and yield the process once it accepts connections.

    Raise SiteError if the server does not start.
    """
    host, port = _host_and_port(address)
    command = [
        *(sys.executable, "-m", "uvicorn", "config.asgi:application", "--app-dir", str(MANAGE.parent)),
        *("--host", host, "--port", str(port), "--lifespan", "off"),
        *("--timeout-graceful-shutdown", "1"),  # Otherwise uvicorn waits up to a minute for live responses to end.
    ]
    deadline = time.monotonic() + START_TIMEOUT_SECONDS
    with (
        log.open("wb") as output,
        subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output) as site,
    ):
        try:
            while not _accepts_connections(address):
                if site.poll() is not None or time.monotonic() > deadline:
                    raise SiteError(f"The site did not start at {address}:\n{log.read_text(errors='replace')}")
                time.sleep(POLL_SECONDS)
            yield site
        finally:
            site.terminate()


def _host_and_port(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    if not (host and port.isdecimal() and 0 < int(port) < 2**16):
        raise SiteError(f"Invalid --address {address!r}: expected a host and port, such as 127.0.0.1:8001.")
    return host.strip("[]"), int(port)


def _accepts_connections(address: str) -> bool:
    try:
        socket.create_connection(_host_and_port(address), timeout=1).close()
    except OSError:
        return False
    return True
