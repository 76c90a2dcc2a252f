"""
Write the test's own records while the database comes and goes.

`note()` uses a separate connection per thread, so a record is committed at once, whatever transaction the job is in.
The `NOTES` setting can point that connection past the proxy, so that only a restart of the server interrupts it and
other faults do not distort the records.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from functools import cache
from typing import Any, Final

import psycopg
from django.conf import settings
from django.db import Error, connection

from tests.processes.support.harness import execute
from tools.chaos import WORKER_PID
from tools.chaos.tables import CHILD

NAME: Final = "chaos records"  # the application_name of these sessions
PATIENCE: Final = 20.0  # seconds that a run waits for the database to come back

_mine = threading.local()


@cache
def note_process(pid: int) -> None:
    """In a child of the process pool, record its worker process once."""
    if pid != WORKER_PID:
        _run(CHILD, (pid, WORKER_PID), PATIENCE)


def note(statement: str, *values: Any, patience: float = PATIENCE) -> Any:
    """Run a statement and return its first value. Retry for `patience` seconds while the database is down."""
    note_process(os.getpid())
    return _run(statement, values, patience)


def _run(statement: str, values: tuple[Any, ...], patience: float) -> Any:
    deadline = time.monotonic() + patience
    while True:
        try:
            if getattr(_mine, "connection", None) is None or _mine.connection.closed:
                _mine.connection = psycopg.connect(
                    **_address(), autocommit=True, connect_timeout=5, application_name=NAME
                )
            cursor = _mine.connection.execute(statement, values)
            row = cursor.fetchone() if cursor.description else None
            return row[0] if row else None
        except psycopg.OperationalError:
            with contextlib.suppress(Exception):
                _mine.connection.close()
            _mine.connection = None
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)


def patiently(statement: str, *values: Any) -> list[tuple[Any, ...]]:
    """Run a statement on Django's connection, and retry for about ten seconds while the database is down."""
    for _ in range(100):
        with contextlib.suppress(Error):
            return execute(statement, *values)
        connection.close()
        time.sleep(0.1)
    return execute(statement, *values)


def _address() -> dict[str, Any]:
    known = getattr(settings, "NOTES", None) or connection.get_connection_params()
    return {name: known[name] for name in ("dbname", "user", "password", "host", "port") if known.get(name)}
