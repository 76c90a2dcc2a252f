"""Repeat the tests of the NATS transport on a current server. The others use the oldest supported one."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SERVER = ROOT / ".venv-nats" / "sid" / "nats-server"

pytestmark = [
    pytest.mark.release,
    pytest.mark.processes,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not SERVER.exists(), reason="A current nats-server is missing. Run `.ci/run --install`."),
]


def test_the_transport_works_on_a_current_server():
    major, minor = re.search(r"v(\d+)\.(\d+)", subprocess.check_output([SERVER, "--version"], text=True)).groups()
    assert (int(major), int(minor)) >= (2, 12)
    folder = Path(__file__).parent
    files = [*sorted(folder.glob("test_nats_*.py")), folder / "test_transport_contract.py"]
    dropped = ("PYTEST_", "PGBUS_TEST_PGDATA", "DATABASE_URL")  # The nested run starts a PostgreSQL server of its own.
    environment = {name: value for name, value in os.environ.items() if not name.startswith(dropped)}
    environment["PATH"] = f"{SERVER.parent}{os.pathsep}{environment['PATH']}"
    command = [sys.executable, "-m", "pytest", "-q", "--tb=short", "-m", "not mutation", *files]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout[-6000:] + done.stderr[-2000:]
    assert " passed" in done.stdout
