"""A worker and a producer of django-pgbus that stay up between measurements."""

from __future__ import annotations

import contextlib
import random
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from tools.benchmarks import turns
from tools.benchmarks.counters import Counters
from tools.benchmarks.server import Database
from tools.benchmarks.systems import ROOT, System, Worker

PRODUCER: Final = "producer"  # its application name
TIMEOUT: Final = 120.0


@dataclass(frozen=True)
class Site:
    """`call` runs a function of `project/producer.py` in the producer."""

    database: Database
    counters: Counters
    worker: Worker
    call: Callable[..., Any]

    def run(self, task: str, offsets: Sequence[float]) -> list[tuple[float, float]]:
        """Enqueue a job at each offset in seconds. Return the times of each job's enqueue call and of its start."""
        return self._wait_for_starts(dict(self.call("send", task, offsets)))

    def append(self, stream: str, offsets: Sequence[float]) -> list[tuple[float, float]]:
        """Do the same as `run()` with the entries of a stream that has one consumer group."""
        return self._wait_for_starts(dict(self.call("append_at", stream, offsets)))

    def _wait_for_starts(self, calls: dict[int, float]) -> list[tuple[float, float]]:
        self.wait(lambda: calls.keys() <= self.counters.stamps().keys())
        starts = self.counters.stamps()
        if any(len(starts[number]) > 1 for number in calls):
            raise self.worker.failed("ran a job or an entry twice")
        return [(called, starts[number][0]) for number, called in calls.items()]

    def wait(self, condition: Callable[[], bool], pause: float = 0.02) -> None:
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            self.worker.check()
            if time.monotonic() > deadline:
                raise self.worker.failed(f"did not reach the expected state within {TIMEOUT:g} s")
            time.sleep(pause)


def random_offsets(rate: float, seconds: float, seed: int) -> list[float]:
    """Return the sorted times at which `rate` items a second arrive."""
    generator = random.Random(seed)
    return sorted(generator.uniform(0, seconds) for _ in range(max(1, round(rate * seconds))))


@contextlib.contextmanager
def running(
    system: System, counters: Counters, database: Database, processes: int = 1, *options: str
) -> Iterator[Site]:
    """Start a producer and a worker, and wait until all the worker's processes listen."""
    counters.clear()
    # Without a safe path, the working directory's package would hide that of `system`.
    environment = system.environment(counters, database) | {"PGAPPNAME": PRODUCER, "PYTHONSAFEPATH": "1"}
    with (
        Worker(system, counters, database, f"--processes={processes}", *options) as worker,
        turns.served(system.python, "tools.benchmarks.project.producer", environment) as call,
    ):
        if not Path(imported := call("package_folder")).samefile(system.package or ROOT):
            raise RuntimeError(f"Expected django_pgbus to be imported from {system.package or ROOT}, got {imported}.")
        site = Site(database, counters, worker, call)
        with database.asking("SELECT count(*) FROM pgbus_workers WHERE listening") as listening:
            site.wait(lambda: listening() >= processes, pause=0.1)
        yield site
