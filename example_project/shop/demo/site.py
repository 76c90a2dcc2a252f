"""The shop's site, served while the demonstration runs: its admin is where the work is watched."""

from __future__ import annotations

import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from shop.demo.workers import MANAGE

LOOK = 0.1  # seconds
ANSWERS_WITHIN = 60


class SiteError(Exception):
    """The site cannot be served; the message says why."""


def check_free(address: str) -> None:
    """Raise SiteError if this is no address, or somebody else answers there."""
    if _answers(address):
        raise SiteError(f"Something else answers at {address}: stop it, or name another port with --address.")


@contextmanager
def served(address: str, *, log: Path, environment: dict[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    """Return `runserver` once it answers; its line for each request goes into `log`. Raises SiteError."""
    command = [sys.executable, str(MANAGE), "runserver", "--noreload", address]
    deadline = time.monotonic() + ANSWERS_WITHIN
    with (
        log.open("wb") as said,
        subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=said, stderr=said) as site,
    ):
        try:
            while not _answers(address):
                if site.poll() is not None or time.monotonic() > deadline:
                    raise SiteError(f"The site does not answer at {address}:\n{log.read_text(errors='replace')}")
                time.sleep(LOOK)
            yield site
        finally:
            site.terminate()


def _answers(address: str) -> bool:
    host, _, port = address.rpartition(":")
    if not (host and port.isdecimal() and 0 < int(port) < 2**16):
        raise SiteError(f"--address is {address!r}: write a host and a port, such as 127.0.0.1:8001.")
    try:
        socket.create_connection((host.strip("[]"), int(port)), timeout=1).close()
    except OSError:
        return False
    return True
