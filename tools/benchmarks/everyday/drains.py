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
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from tools.benchmarks.everyday.installation import Installation, Turn, recording_failure
from tools.benchmarks.figures import rounded

ROUNDS: Final = 10  # in each run
TURN_SECONDS: Final = 0.25
WARM_UP_ROUNDS: Final = 3
FIRST_BACKLOG: Final = 40  # several jobs for each thread, so that it connects
SMALLEST_BACKLOG: Final = 10
LARGEST_BACKLOG: Final = 3000
PAUSE_SECONDS: Final = 0.03  # after a turn, while its worker stores the last outcomes


class Drains:
    """The drains of installations whose workers are running. A peer that fails is added to `failed`, and left out."""

    def __init__(
        self,
        installations: Sequence[Installation],
        failed: dict[str, str],
        *,
        turn_seconds: float | None = None,
        largest_backlog: int | None = None,
    ) -> None:
        self._installations = installations
        self._failed = failed
        self._turn_seconds = turn_seconds or TURN_SECONDS
        self._largest_backlog = largest_backlog or LARGEST_BACKLOG
        self._backlogs = {one.name: self._within_limits(FIRST_BACKLOG) for one in installations}

    def warm_up(self) -> None:
        """Run some rounds that do not count, and size each system's backlog by its rate in them."""
        for _ in range(WARM_UP_ROUNDS):
            for name, turn in self._run_round(vacuum=True).items():
                self._backlogs[name] = self._within_limits(round(turn.rate * self._turn_seconds))

    def run(self, suffix: str = "") -> dict[str, float]:
        """Return one run's figures: each system's jobs a second as its name and `suffix`, and NAME_flush_ms."""
        flushes_before = {one.name: one.flushes() for one in self._working()}
        rounds = [self._run_round(vacuum=number == 0, reverse=number % 2 == 1) for number in range(ROUNDS)]
        figures: dict[str, float] = {}
        for one in self._working():
            turns = [turns_by_name[one.name] for turns_by_name in rounds]
            total = Turn(jobs=sum(turn.jobs for turn in turns), seconds=sum(turn.seconds for turn in turns))
            figures[one.name + suffix] = rounded(total.rate, 1)
            before, after = flushes_before[one.name], one.flushes()
            if count := after.number - before.number:  # In a very short run, no session may have reported yet.
                figures[f"{one.name}_flush_ms"] = rounded((after.milliseconds - before.milliseconds) / count)
        return figures

    def faults(self) -> Counter[str]:
        """Count the jobs of all systems that were lost, ran twice or exceeded their limit."""
        counts: Counter[str] = Counter()
        for one in self._working():
            counts.update(one.faults())
        return counts

    def describe(self) -> dict[str, object]:
        """Return the settings that belong in the report."""
        return {"rounds": ROUNDS, "turn_seconds": self._turn_seconds, "backlogs": self._backlogs}

    def _run_round(self, *, vacuum: bool, reverse: bool = False) -> dict[str, Turn]:
        def hold_backlog(one: Installation) -> None:
            with recording_failure(one, self._failed):
                one.hold_backlog(self._backlogs[one.name])
                if vacuum:
                    one.vacuum()

        with ThreadPoolExecutor() as threads:
            list(threads.map(hold_backlog, self._working()))
        turns = {}
        for one in reversed(self._working()) if reverse else self._working():
            with recording_failure(one, self._failed):
                turns[one.name] = one.take_turn()
            time.sleep(PAUSE_SECONDS)
        return turns

    def _working(self) -> list[Installation]:
        return [one for one in self._installations if one.name not in self._failed]

    def _within_limits(self, backlog: int) -> int:
        return max(SMALLEST_BACKLOG, min(backlog, self._largest_backlog))
