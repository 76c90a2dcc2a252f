"""
Let the other processes go first after work has failed in this one.

A process cannot tell bad work from a fault of its own, such as a full disk. If the fault is its own, it is always the
quickest to be free again, and would use up every attempt. So until its next success, it gives the others a head start
before each claim. While they are seen to take work, it also claims only one job or entry at a time.

The job consumer has one `StepBack`, and so has each consumer group. They apply it only if another process could do the work.
"""

from __future__ import annotations

import math
import time
from typing import Final

FIRST_HEAD_START_SECONDS: Final = 0.05  # It doubles with each further failure in a row.
MAX_HEAD_START_SECONDS: Final = 1.0
# After this long, failures count as one. Otherwise those of a past outage would let a newly broken process go first.
RECENT_SECONDS: Final = 60.0
# If the others take nothing for this long, they are in long calls, and good work must not wait behind bad work for them.
AWAIT_OTHERS_SECONDS: Final = 10.0


class StepBack:
    """Counts the failures in a row, and times the head start. Times are monotonic."""

    def __init__(self) -> None:
        self.failures = 0  # Any thread may write this. A lost update only changes one wait.
        self.turn_at = math.inf  # when the current head start ends
        self._failed_at = self._others_worked_at = -math.inf

    def record(self, *, succeeded: int = 0, failed: int = 0) -> None:
        """Count calls that have ended. One success shows that the process works. A snooze counts as neither."""
        self.failures = 0 if succeeded else self.failures + failed
        if failed:
            self._failed_at = time.monotonic()

    def see_others_work(self, now: float) -> None:
        """Record that another process has taken or finished work."""
        self._others_worked_at = now

    def are_others_working(self, now: float) -> bool:
        """Return whether a backlog can be left to the others."""
        return now < self._others_worked_at + AWAIT_OTHERS_SECONDS

    def has_turn(self, now: float, *, plus: float = 0.0) -> bool:
        """Return whether the head start is over. The first call after `end_turn()` begins it."""
        doublings = min(self.failures - 1, 30) if now < self._failed_at + RECENT_SECONDS else 0
        seconds = min(FIRST_HEAD_START_SECONDS * 2**doublings, MAX_HEAD_START_SECONDS)
        self.turn_at = min(self.turn_at, now + seconds + plus)
        return now >= self.turn_at

    def end_turn(self) -> None:
        """Give the others a new head start before the next claim."""
        self.turn_at = math.inf
