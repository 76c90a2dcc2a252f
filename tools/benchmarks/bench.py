"""What every benchmark gets: the server, the counters, and what was asked for."""

from __future__ import annotations

import contextlib
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, TypeVar

from tools.benchmarks import machine
from tools.benchmarks.counters import Counters
from tools.benchmarks.noise import MUCH, Noise
from tools.benchmarks.server import Database, Server
from tools.benchmarks.systems import OURS

T = TypeVar("T")
CALM: Final = 8  # seconds without others, one after the other
MOST_TRIES: Final = 4  # runs for each that is wanted


@dataclass(frozen=True, slots=True, kw_only=True)
class Bench:
    """One call of `run.py`."""

    name: str
    server: Server
    counters: Counters
    runs: int
    jobs: int | None
    seconds: float | None
    parts: tuple[str, ...] = ()  # empty means the default
    baseline: Path | None = None  # another checkout that `calls` measures too
    sizes: tuple[int, int]  # of `calls`
    versions: dict[str, str] = field(default_factory=dict)
    failed: dict[str, str] = field(default_factory=dict)  # peers that could not be measured, and why
    calm: float = 0.0  # minutes to wait for it, before each run
    noise: list[float] = field(default_factory=list)  # of each run: the share of the processors that others used

    def each_run(self, *servers: int) -> Iterator[int]:
        """
        Yield the number of each run. With `--calm`, go on until enough runs were undisturbed.

        `servers` are the pids of further servers that belong to the benchmark, so that their CPU time is not noise.
        """
        for number in range(self.runs * (MOST_TRIES if self.calm else 1)):
            if self.calm and sum(noise <= MUCH for noise in self.noise) >= self.runs:
                return
            self._wait_for_calm()
            print(f"{self.name}: run {number + 1} of {self.runs}", file=sys.stderr, end="", flush=True)
            with Noise(self.server.process, *servers) as noise:
                yield number
            self.noise.append(noise.share)
            print(f", others used {noise.share:.1%} of the processors", file=sys.stderr, flush=True)

    def in_calm(self, runs: list[T]) -> list[T]:
        """Return the runs that count: where calm was asked for, those that had it, or all if none had."""
        if not self.calm:
            return runs
        return [run for run, noise in zip(runs, self.noise, strict=True) if noise <= MUCH] or runs

    def _wait_for_calm(self) -> None:
        deadline = time.monotonic() + self.calm * 60
        while time.monotonic() < deadline and any(machine.busy() > MUCH for _ in range(CALM)):
            time.sleep(1.0)

    def fresh(self) -> contextlib.AbstractContextManager[Database]:
        """Make a database with empty tables, for the length of a block."""
        return self.server.fresh(OURS.name, self.install)

    def install(self, database: Database) -> None:
        self.versions[OURS.name] = str(OURS.run(self.counters, database, "install"))

    def settings(self, **more: Any) -> dict[str, Any]:
        """Return what a reader must know to judge the figures; asked for at the end."""
        return {
            **more,
            "runs": self.runs,
            **machine.describe(),
            "others_used": self.noise,
            "versions": self.versions,
            "postgres": self.server.describe(),
            **({"failed": self.failed} if self.failed else {}),
        }
