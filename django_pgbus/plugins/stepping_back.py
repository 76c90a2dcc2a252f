"""
Let the other processes go first after work has failed in this one.

A process cannot tell bad work from a fault of its own, such as a full disk. If the fault is its own, it is always the
quickest to be free again, and would use up every attempt. So until its next success, it gives the others a *head start*
before each claim. While one of them is known to be at work, it also claims only one job or entry at a time.

The job consumer has one `StepBack`, and so has each consumer group. They apply it only if another process could do the work.
"""

from __future__ import annotations

import math
from typing import Final

FIRST_HEAD_START_SECONDS: Final = 0.05  # It doubles with each further failure in a row.
MAX_HEAD_START_SECONDS: Final = 1.0


class StepBack:
    """Counts the failures in a row, and times the head start. Times are monotonic."""

    def __init__(self) -> None:
        self.failures = 0  # Any thread may write this. A lost update only changes one wait.
        self.turn_at = math.inf  # when the current head start ends

    def record(self, *, succeeded: int = 0, failed: int = 0) -> None:
        """Count calls that have ended. One success shows that the process works. A snooze counts as neither."""
        self.failures = 0 if succeeded else self.failures + failed

    def has_turn(self, now: float, *, plus: float = 0.0) -> bool:
        """Return whether the head start is over. The first call after `end_turn()` begins it."""
        seconds = min(FIRST_HEAD_START_SECONDS * 2 ** min(self.failures - 1, 30), MAX_HEAD_START_SECONDS)
        self.turn_at = min(self.turn_at, now + seconds + plus)
        return now >= self.turn_at

    def end_turn(self) -> None:
        """Give the others a new head start before the next claim."""
        self.turn_at = math.inf
