"""
Compare how fast warm workers drain a backlog, in short alternating turns.

On a shared disk, the time of a flush can change tenfold within seconds, and a drain's rate follows it. Short turns let
all systems meet the same disk.

In each round, every system gets a backlog that lasts it about one turn, and then the systems drain one after another. A
worker is suspended only while it is idle, so that it does not start on its backlog early. It is never suspended with a
job in hand, because a system that polls would then do its waiting outside its turns.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.everyday.installation import Installation, Turn, recording_failure, running
from tools.benchmarks.figures import rounded

ROUNDS: Final = 10  # in each run
TURN_SECONDS: Final = 0.25
WARM_UP_ROUNDS: Final = 3
FIRST_BACKLOG: Final = 40  # several jobs for each thread, so that it connects
SMALLEST_BACKLOG: Final = 10
LARGEST_BACKLOG: Final = 3000
PAUSE_SECONDS: Final = 0.03  # after a turn, while its worker stores the last outcomes


class Drains:
    """The drains of installations whose workers are running. A peer that fails is left out, and noted in `bench.failed`."""

    def __init__(self, bench: Bench, installations: Sequence[Installation], turn_seconds: float | None = None) -> None:
        self._bench = replace(bench, noise=[])  # The benchmark may have runs of its own, which `--calm` counts apart.
        self._installations = installations
        self._turn_seconds = turn_seconds or TURN_SECONDS
        self._backlogs = {one.name: self._within_limits(FIRST_BACKLOG) for one in installations}

    def measure(self, suffix: str = "") -> list[dict[str, float]]:
        """Return the figures of each run: each system's jobs a second under its name and `suffix`, and NAME_flush_ms."""
        self._warm_up()
        servers = [pid for one in self._installations for pid in one.servers]
        return self._bench.in_calm([self._run(suffix) for _ in self._bench.each_run(*servers)])

    def faults(self) -> Counter[str]:
        """Count the jobs of all systems that were lost, ran twice or exceeded their limit."""
        counts: Counter[str] = Counter()
        for one in self._working():
            counts.update(one.faults())
        return counts

    def describe(self) -> dict[str, object]:
        """Return the settings that belong in the report."""
        return {
            "rounds": ROUNDS,
            "turn_seconds": self._turn_seconds,
            "backlogs": self._backlogs,
            "others_used": self._bench.noise,
        }

    def _warm_up(self) -> None:
        """Run some rounds that do not count, and size each system's backlog by its rate in them."""
        for _ in range(WARM_UP_ROUNDS):
            for name, turn in self._run_round(vacuum=True).items():
                self._backlogs[name] = self._within_limits(round(turn.jobs / turn.seconds * self._turn_seconds))

    def _run(self, suffix: str) -> dict[str, float]:
        rounds = [self._run_round(vacuum=number == 0, reverse=number % 2 == 1) for number in range(ROUNDS)]
        figures: dict[str, float] = {}
        for one in self._working():
            turns = [turns_by_name[one.name] for turns_by_name in rounds]
            rate = sum(turn.jobs for turn in turns) / sum(turn.seconds for turn in turns)
            figures[one.name + suffix] = rounded(rate, 1)
            if flushes := sum(turn.flushes for turn in turns):  # Refused duplicates, for example, write nothing.
                figures[f"{one.name}_flush_ms"] = rounded(1000 * sum(turn.flush_seconds for turn in turns) / flushes)
        return figures

    def _run_round(self, *, vacuum: bool, reverse: bool = False) -> dict[str, Turn]:
        def hold_backlog(one: Installation) -> None:
            with recording_failure(one, self._bench.failed):
                one.hold_backlog(self._backlogs[one.name])
                if vacuum:
                    one.vacuum()

        with ThreadPoolExecutor() as threads:
            list(threads.map(hold_backlog, self._working()))
        turns = {}
        for one in reversed(self._working()) if reverse else self._working():
            with recording_failure(one, self._bench.failed):
                turns[one.name] = one.take_turn()
            time.sleep(PAUSE_SECONDS)
        return turns

    def _working(self) -> list[Installation]:
        return [one for one in self._installations if one.name not in self._bench.failed]

    def _within_limits(self, backlog: int) -> int:
        return max(SMALLEST_BACKLOG, min(backlog, self._bench.jobs or LARGEST_BACKLOG))


def drain_each_part(
    bench: Bench, parts: Mapping[str, Sequence[Installation]]
) -> tuple[list[dict[str, float]], dict[str, object], dict[str, int]]:
    """Install and drain one part after another. Return the figures of each run, each part's settings, and the faults."""
    runs: list[dict[str, float]] = [{} for _ in range(bench.runs)]
    settings: dict[str, object] = {}
    faults: Counter[str] = Counter()
    for part, installations in parts.items():
        drains = Drains(replace(bench, name=f"{bench.name} {part}"), installations, bench.seconds)
        with running(installations):
            part_runs = drains.measure()
            faults.update(drains.faults())
        for figures, part_figures in zip(runs, part_runs, strict=False):  # `--calm` can leave fewer runs, or more.
            figures |= part_figures
        settings[part] = drains.describe()
    return runs, settings, dict(faults)
