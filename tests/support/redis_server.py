"""A real Redis server that belongs to one test."""

from __future__ import annotations

import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.waiting import until


@contextmanager
def redis_server() -> Iterator[str]:
    """
    Start a server on loopback, and yield its URL, such as "redis://127.0.0.1:41234". Append "/1" to choose a database.

    Skip the test if the program or its Python client is missing.
    """
    pytest.importorskip("redis")
    if not (program := shutil.which("redis-server")):
        pytest.skip("redis-server is not installed.")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory() as folder:
        log = Path(folder, "redis.log")
        log.touch()
        options = ["--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", folder, "--logfile", str(log)]
        with subprocess.Popen([program, *options]) as server:
            try:
                # The log shows that this server has the port. A connection could reach another that took it first.
                until(lambda: server.poll() is not None or "Ready to accept" in log.read_text(), seconds=30, pause=0.01)
                assert server.poll() is None, log.read_text()
                yield f"redis://127.0.0.1:{port}"
            finally:
                server.kill()
