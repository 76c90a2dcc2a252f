"""
Keep a consumer group with one process under light load, so that the others need no claims and no connection for it.

The process that last moved the cursor has the group. The others stand by, and claim only in a backlog, or if the cursor
stands still before an entry that was *announced*: by a notification, or by a poll, which all processes make at the same
time. This is only a hint. Any process may claim at any time.
"""

from __future__ import annotations

import math
import random
import time
from typing import Final

# For how long the cursor must stand still. Each process has its own value, so that usually only one takes over.
PATIENCE_SECONDS: Final = (0.15, 0.4)


def seconds_until_poll(interval: float) -> float:
    """Return the wait for the next poll. If the clocks of hosts differ, the host that polls first gets the groups."""
    return interval - time.time() % interval


class Standby:
    """Decides whether this process leaves one group's new entries to another process. Times are monotonic."""

    def __init__(self, *, is_allowed: bool = True) -> None:
        self.has_group = False  # This process made the cursor's last move.
        self.is_active = False  # Another process did.
        self.takes_over_at = math.inf
        self._is_allowed = is_allowed
        # A seed that the project sets, or a process id, can be the same in every container.
        self._patience = random.SystemRandom().uniform(*PATIENCE_SECONDS)
        self._cursor: int | None = None
        self._announced = 0

    @property
    def delay(self) -> float:
        """Return for how many seconds a due retry is left to the process that has the group."""
        return self._patience if self.is_active else 0.0

    def announce(self, head: int) -> None:
        """Record that every process has been told of the entries up to `head`."""
        self._announced = head

    def see_cursor(self, position: int, *, is_own_move: bool = False) -> None:
        """Record where a probe has found the cursor, or where a claim has left it."""
        if is_own_move or (self._cursor is not None and position > self._cursor):
            self.has_group = is_own_move
            self.is_active = self._is_allowed and not is_own_move
            self.stop_waiting()
        self._cursor = position

    def allows_claim(self, now: float) -> bool:
        """Return whether to claim although there is no backlog. If not, ask again at `takes_over_at`."""
        if not self.is_active:
            return True
        if self._announced > (self._cursor or 0):
            self.takes_over_at = min(self.takes_over_at, now + self._patience)
        return now >= self.takes_over_at

    def wait_again(self, now: float) -> None:
        """Begin a new wait, because the next entry is not committed and no process could have claimed it."""
        self.takes_over_at = now + self._patience

    def stop_waiting(self) -> None:
        """Forget since when the cursor has stood still."""
        self.takes_over_at = math.inf
