"""Watching a worker empty a queue."""

from __future__ import annotations

import os
import time
from dataclasses import dataclass
from typing import Final

from tools.benchmarks import machine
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


@dataclass(frozen=True, slots=True)
class Drained:
    """A queue emptied: jobs a second until the last was settled, and what it cost."""

    rate: float
    started: int
    worker_us: float  # processor time of the worker for one job, in microseconds


def drain(system: System, counters: Counters, database: Database, jobs: int, *options: str) -> Drained:
    """Start a worker on a full queue and measure from the first start until everything is settled."""
    with Worker(system, counters, database, *options) as worker, database.asking(PENDING) as pending:
        watch(worker, counters, 1)
        before = machine.processor_seconds(worker.pid)  # what the start of an interpreter costs is no job's
        watch(worker, counters, jobs)
        waited = time.monotonic()
        while pending():
            _go_on(worker, waited, jobs)
            time.sleep(0.005)
        ended = time.time()
        spent = machine.processor_seconds(worker.pid) - before
        starts = counters.starts()
    return Drained(jobs / (ended - starts.first), starts.count, spent / jobs * 1e6)
