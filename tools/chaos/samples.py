"""Sample the sessions, process memory, lock waits and table sizes once a second."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final, NamedTuple

import psycopg

from tests.processes.support.harness import JOBS, memory
from tools.chaos.batches import UNBALANCED

# The default IDLE_CONNECTION_TIMEOUT of 3 s, the worker's check once a second, and a margin for a busy machine.
KEPT_SESSIONS_SECONDS: Final = 10.0
# A young transaction is not counted: a worker's sweep is idle in its transaction between any two of its statements.
SESSIONS: Final = """
    SELECT application_name, count(*),
           count(*) FILTER (WHERE state LIKE 'idle in transaction%%' AND xact_start < now() - interval '2 seconds')
    FROM pg_stat_activity
    WHERE datname = current_database() AND backend_type = 'client backend'
    GROUP BY application_name
"""
WAITED: Final = "SELECT count(*) FROM pg_locks WHERE NOT granted"
WAITS: Final = r"""
    SELECT pid,
           application_name,
           left(btrim(regexp_replace(query, '\s+', ' ', 'g')), 200),
           ARRAY(SELECT application_name FROM pg_stat_activity WHERE pid = ANY (pg_blocking_pids(waiter.pid))),
           query_start,
           statement_timestamp()
    FROM pg_stat_activity AS waiter
    WHERE datname = current_database() AND backend_type = 'client backend' AND wait_event_type = 'Lock'
"""
SIZES: Final = """
    SELECT relname, pg_total_relation_size(oid) FROM pg_class WHERE relname LIKE 'pgbus%%' AND relkind = 'r'
"""
STARVED: Final = 2.0  # seconds late: this machine gave nobody a processor


class Wait(NamedTuple):
    """A statement that began at `since`, and was last seen waiting for a lock at `seen`."""

    session: str  # its application_name
    query: str
    holders: list[str]
    since: datetime
    seen: datetime


@dataclass(slots=True)
class Samples:
    """All samples of a run."""

    sessions: list[Counter[str]] = field(default_factory=list)
    in_transaction: list[int] = field(default_factory=list)
    memory: dict[int, list[tuple[float, int]]] = field(default_factory=dict)  # KiB of each process over time
    waited: list[int] = field(default_factory=list)
    waits: dict[tuple[int, datetime], Wait] = field(default_factory=dict)  # by session and start
    sizes: dict[str, int] = field(default_factory=dict)  # the largest of each table
    unbalanced: list[str] = field(default_factory=list)
    looks: int = 0


class Sampler(threading.Thread):
    """A thread that takes the samples. It calls `starved` with the seconds by which a sample was late."""

    def __init__(
        self, dsn: dict[str, Any], children: Callable[[], list[int]], starved: Callable[[float], None]
    ) -> None:
        super().__init__(name="sampler", daemon=True)
        self.samples = Samples()
        self.stopping = threading.Event()
        self._dsn, self._children, self._starved = dsn, children, starved
        self._connection: Any = None

    def run(self) -> None:
        """Take samples until the thread is stopped."""
        due = time.monotonic()
        while not self.stopping.wait(max(0.0, due - time.monotonic())):
            if (late := time.monotonic() - due) > STARVED:
                self._starved(late)
            due = max(due + 1.0, time.monotonic())
            self._look_at_memory()
            try:
                self._look()
            except psycopg.Error:
                self._connection = None
            due = max(due, time.monotonic())
        if self._connection is not None:
            self._connection.close()

    def wait_for_job_sessions_to_close(self) -> None:
        """Keep sampling while idle job threads may still keep their sessions. Any that remain afterwards have leaked."""
        deadline = time.monotonic() + KEPT_SESSIONS_SECONDS
        while time.monotonic() < deadline and any(sample[JOBS] for sample in self.samples.sessions[-1:]):
            time.sleep(0.1)

    def _look_at_memory(self) -> None:
        for pid in self._children():
            try:
                self.samples.memory.setdefault(pid, []).append((time.monotonic(), memory(pid)))
            except (OSError, AssertionError):
                continue

    def _look(self) -> None:
        if self._connection is None:
            self._connection = psycopg.connect(
                **self._dsn, autocommit=True, application_name="sampler", connect_timeout=2
            )
        rows = self._connection.execute(SESSIONS).fetchall()
        self.samples.sessions.append(Counter({name: number for name, number, _ in rows}))
        self.samples.in_transaction.append(sum(open for *_, open in rows))
        self.samples.waited.append(self._connection.execute(WAITED).fetchone()[0])
        for pid, *rest in self._connection.execute(WAITS).fetchall():
            wait = Wait(*rest)
            self.samples.waits[pid, wait.since] = wait
        for id, outstanding, members in self._connection.execute(UNBALANCED).fetchall():
            self.samples.unbalanced.append(f"batch {id}: {outstanding} outstanding, {members} are somewhere")
        self.samples.looks += 1
        if self.samples.looks % 10 == 1:
            for name, size in self._connection.execute(SIZES).fetchall():
                self.samples.sizes[name] = max(self.samples.sizes.get(name, 0), size)
