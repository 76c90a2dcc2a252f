"""Watching a worker empty a queue."""

from __future__ import annotations

import os
import time
from typing import Final

from tools.benchmarks.counters import Counters
from tools.benchmarks.server import Database
from tools.benchmarks.systems import System, Worker

PENDING: Final = "SELECT count(*) FROM pgbus_messages"
START_TIMEOUT_SECONDS: Final = 120.0
LOOK: Final = 0.01  # seconds between two looks at the counters
PATIENCE: Final = float(os.environ.get("BENCH_PATIENCE", "20"))  # seconds without a start, then something is wrong


def wait_for(worker: Worker, database: Database, condition: str) -> None:
    """Wait until a query returns true."""
    deadline = time.monotonic() + START_TIMEOUT_SECONDS
    while not database.value(condition):
        worker.check()
        if time.monotonic() > deadline:
            raise worker.failed("did not start in time")
        time.sleep(0.1)


def watch(worker: Worker, counters: Counters, jobs: int) -> None:
    """Wait until so many jobs have started. Raise if the starts cease."""
    last, waited = 0, time.monotonic()
    while (count := counters.starts().count) < jobs:
        if count != last:
            last, waited = count, time.monotonic()
        _go_on(worker, waited, count)
        time.sleep(LOOK)


def _go_on(worker: Worker, waited: float, count: int) -> None:
    worker.check()
    if time.monotonic() - waited > PATIENCE:
        raise worker.failed(f"has started nothing for {PATIENCE:g} s, after {count} jobs")


def drain(system: System, counters: Counters, database: Database, jobs: int) -> None:
    """Run a worker until all jobs are settled."""
    with Worker(system, counters, database) as worker, database.asking(PENDING) as pending:
        watch(worker, counters, jobs)
        waited = time.monotonic()
        while pending():
            _go_on(worker, waited, jobs)
            time.sleep(LOOK)
