"""Measure blocks of code: the CPU time of this process and of its database's sessions, and their statements."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from typing import Any, Final

import psycopg
from django.db.backends.signals import connection_created
from django.dispatch import receiver

from tools.benchmarks.everyday import cpu

PAUSE_SECONDS: Final = 0.003  # A session's clock is exact only while the session sleeps.
SESSIONS: Final = """
    SELECT pid FROM pg_stat_activity
    WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()
"""
FORGET_STATEMENTS: Final = (
    "SELECT pg_stat_statements_reset(0, oid, 0) FROM pg_database WHERE datname = current_database()"
)
STATEMENTS: Final = """
    SELECT coalesce(sum(calls), 0)::bigint FROM pg_stat_statements(false)
    WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
"""

_closed_sessions: dict[int, float] = {}  # The last CPU seconds, by process id.


@receiver(connection_created)
def _read_clock_before_close(connection: Any, **kwargs: Any) -> None:
    """An MCP tool closes its connection, and the session's clock would end with it."""

    def close() -> None:
        if connection.connection and not connection.connection.closed:
            pid = connection.connection.info.backend_pid
            _closed_sessions[pid] = cpu.tree_seconds([pid])
        type(connection).close(connection)

    connection.close = close


class Meter:
    """Adds up the blocks of one row. The statements of `observer` must not be tracked."""

    def __init__(self, observer: psycopg.Connection[Any]) -> None:
        self._observer = observer
        self._caller_seconds = 0.0
        self._server_seconds = 0.0
        self._statements = 0

    @contextlib.contextmanager
    def measuring(self) -> Iterator[None]:
        self._observer.execute(FORGET_STATEMENTS)
        _closed_sessions.clear()
        before = self._read_session_clocks()
        began = time.process_time()
        yield
        self._caller_seconds += time.process_time() - began
        after = self._read_session_clocks() | _closed_sessions
        self._server_seconds += sum(seconds - before.get(pid, 0) for pid, seconds in after.items() if seconds)
        self._statements += self._observer.execute(STATEMENTS).fetchall()[0][0]

    def per_item(self, items: int) -> dict[str, float]:
        return {
            "caller_us": round(self._caller_seconds * 1e6 / items, 2),
            "server_us": round(self._server_seconds * 1e6 / items, 2),
            "statements": round(self._statements / items, 3),
        }

    def _read_session_clocks(self) -> dict[int, float]:
        """Return the CPU seconds of each session. They are 0 for one that has just ended."""
        time.sleep(PAUSE_SECONDS)
        return {pid: cpu.tree_seconds([pid]) for (pid,) in self._observer.execute(SESSIONS)}
