"""
Keep a consumer group with one process under light load, so that the others need no claims and no connection for it.

The process that last moved the cursor has the group. The others stand by, and claim only in a backlog, or if the cursor
stands still before an entry that was *announced*: by a notification, or by a poll, which all processes make at the same
time. Nobody stands by while the group's load is too much for one thread, and a process whose calls fail lets the others go
first (`plugins/stepping_back.py`). This is only a hint. Any process may claim at any time.
"""

from __future__ import annotations

import math
import random
import time
from collections import deque
from typing import Any, Final

from django_pgbus.plugins.stepping_back import StepBack

# For how long the cursor must stand still. Each process has its own value, so that usually only one takes over.
PATIENCE_SECONDS: Final = (0.15, 0.4)
TAKEOVER_SECONDS: Final = 0.5  # by when a process that stands by has heard of an entry and lost its patience
LIGHT_LOAD: Final = (
    0.5  # Processes stand by only while the group's calls would fill less than this share of one thread.
)
RATE_SECONDS: Final = 2.0  # over how long the rate of entries is averaged
TIMED_RANGES: Final = 5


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
        self._seconds_per_entry: deque[float] = deque(maxlen=TIMED_RANGES)  # in this process's latest ranges
        self._rate = 0.0  # the entries per second that all processes together claim, as of `_moved_at`
        self._moved_at = 0.0
        self.step_back = StepBack()
        self.has_peers = is_allowed  # Another process runs the group. Only the probes after a failure check that.
        self._failed_first_attempts = 0  # since the last success
        self._others_progress: int | None = None  # at the last probe, or None if no other process had entries

    def see_calls(self, *, succeeded: int, failed: int, seconds: float, is_retry: bool = False) -> None:
        """Record how many entries of one lease have succeeded and failed in this process, and how long they took."""
        if self._is_allowed:
            self.step_back.record(succeeded=succeeded, failed=failed)
        if not is_retry:
            self._failed_first_attempts += failed
        if succeeded:
            self._failed_first_attempts = 0
            self._seconds_per_entry.append(seconds / (succeeded + failed))

    def see_probe(self, row: Any, now: float, *, is_busy: bool) -> None:
        """Record what the group's row of `claiming_sql.PROBE` shows of the other processes."""
        self.see_cursor(row.claimed)
        if not is_busy:  # Otherwise some of the leases are this process's own.
            if row.progress not in {None, self._others_progress}:
                self.step_back.see_others_work(now)
            self._others_progress = row.progress
        if row.has_peers is not None:
            self.has_peers = row.has_peers

    def announce(self, head: int) -> None:
        """Record that every process has been told of the entries up to `head`."""
        self._announced = head

    def see_cursor(self, position: int, *, is_own_move: bool = False) -> None:
        """Record where a probe has found the cursor, or where a claim has left it."""
        if is_own_move or (self._cursor is not None and position > self._cursor):
            now = time.monotonic()
            entries = 0 if self._cursor is None else max(0, position - self._cursor)
            self._rate = self._rate_at(now) + entries / RATE_SECONDS
            self._moved_at = now
            self.has_group = is_own_move
            self.is_active = self._is_allowed and not is_own_move and self._is_light(now)
            self.stop_waiting()
        self._cursor = position

    def _rate_at(self, now: float) -> float:
        return self._rate * math.exp((self._moved_at - now) / RATE_SECONDS)

    def _is_light(self, now: float) -> bool:
        # The quickest range counts, because the first call opens a connection, and a busy host delays others.
        return self._rate_at(now) * min(self._seconds_per_entry, default=0.0) < LIGHT_LOAD

    @property
    def steps_back(self) -> bool:
        """Return whether the last calls have failed here, and another process runs the group."""
        return bool(self.step_back.failures) and self.has_peers

    @property
    def claims_singly(self) -> bool:
        """Return whether to claim only one entry for each head start, because another process is at work."""
        is_behind = self.steps_back and self._others_progress is not None
        return is_behind and self.step_back.are_others_working(time.monotonic())

    def has_turn(self, now: float, *, has_work: bool) -> bool:
        """Return whether to claim now. Otherwise ask again at `step_back.turn_at`."""
        if self.steps_back and has_work:
            # A takeover delays the next entry and opens a connection, which one bad entry is not worth.
            gives_up_group = self.has_group and self._failed_first_attempts > 1 and self._is_light(now)
            # Each process adds its own time, so that they do not all claim together if the calls fail everywhere.
            return self.step_back.has_turn(now, plus=TAKEOVER_SECONDS + self._patience / 4 if gives_up_group else 0.0)
        self.step_back.end_turn()
        return not self.steps_back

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
