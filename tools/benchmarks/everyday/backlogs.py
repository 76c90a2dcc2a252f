"""Installations for `drain` and `keys`. Each takes one measurement, and counts its faults in `checks`."""

from __future__ import annotations

import time
from collections import Counter
from typing import Final

import psycopg

from tools.benchmarks.everyday.installation import ACKNOWLEDGE_SECONDS, DATABASE, Installation

DISCONNECT: Final = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{DATABASE}'"
REFUSALS: Final = 50  # enqueue calls between two looks at the clock


class Backlog(Installation):
    """Drain a new copy of one backlog each time, because a killed worker leaves its jobs, keys and slots held."""

    def prepare(self, jobs: int) -> None:
        self.fill(jobs)
        self._admin.execute(DISCONNECT)
        self._admin.execute(f"ALTER DATABASE {DATABASE} RENAME TO backlog")

    def measure(self, seconds: float, checks: Counter[str]) -> float:
        """Return the jobs drained a second."""
        self._admin.execute(f"CREATE DATABASE {DATABASE} TEMPLATE backlog")
        with psycopg.connect(self._url, autocommit=True) as self._database:
            rate = self._time_new_worker(self._sent, seconds)
            self.kill_worker()
            checks["doubled"] += self.faults()["doubled"]
            checks["over_limit"] += self._value("SELECT count(*) FROM everyday_overrun")
        self._admin.execute(f"DROP DATABASE {DATABASE} WITH (FORCE)")
        return rate


class RedisBacklog(Installation):
    """Refill the backlog each time, because a copy of the database does not contain it."""

    def prepare(self, jobs: int) -> None:
        self._backlog = jobs
        self.fill(jobs)

    def measure(self, seconds: float, checks: Counter[str]) -> float:
        """Return the jobs drained a second."""
        return self.drain(self._backlog, seconds)


class Duplicates(Installation):
    """Enqueue one unique job again and again while no worker runs."""

    def prepare(self, jobs: int) -> None:
        """Send the job that holds the key. Before that, show with another key that duplicates do not run."""
        self._repeat(time.time())
        self._sent = 1
        self.start_worker()
        time.sleep(ACKNOWLEDGE_SECONDS)
        self.kill_worker()
        self._holder = time.time()
        self._repeat(self._holder)

    def measure(self, seconds: float, checks: Counter[str]) -> float:
        """Return the calls refused a second."""
        checks["doubled"] += self.faults()["doubled"]
        began = time.monotonic()
        calls = 0
        while time.monotonic() - began < seconds / 3:
            self._repeat(self._holder)
            calls += REFUSALS
        return calls / (time.monotonic() - began)

    def _repeat(self, sent: float) -> None:
        self._request(arguments=[sent] * REFUSALS)
        self._await_producer()
