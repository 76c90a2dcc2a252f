"""The thread that interrupts jobs and stream handlers when they time out."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from django_pgbus.execution.timeouts import TimeoutWatch
from django_pgbus.plugins.loops import Loop
from django_pgbus.postgres import idle_transactions

# If the loop wakes up late by this many seconds, the whole process was stalled: either a C call held the GIL or the
# process was suspended.
STALLED_AFTER_SECONDS: Final = 1.0


class DeadlineLoop(Loop):
    """Interrupts jobs and stream handlers that time out, and calls `on_stuck` while one does not stop."""

    part = "deadlines"

    def __init__(self, watch: TimeoutWatch, on_stuck: Callable[[], None], check_leases: Callable[[], float]) -> None:
        """`check_leases` marks leases that were not renewed in time as lost, and returns the seconds until its next call."""
        super().__init__()
        self._watch = watch
        self._on_stuck = on_stuck
        self._check_leases = check_leases
        self._next_check = 0.0
        self._next_step = float("inf")

    def step(self) -> float:
        """Interrupt the jobs and stream handlers that have timed out, and return the seconds until the next deadline."""
        # Check for expired leases at fixed intervals, not on every step. Steps can be very frequent, because each job
        # that starts with a timeout wakes this thread.
        if time.monotonic() >= self._next_check:
            self._next_check = time.monotonic() + self._check_leases()
            idle_transactions.keep_alive()
        now = time.monotonic()
        if now > self._next_step + STALLED_AFTER_SECONDS:
            self._watch.reprieve(now)
        if self._watch.interrupt(now):
            self._on_stuck()
        self._next_step = max(now + 0.05, min(self._watch.next_deadline(), self._next_check))
        return max(0.05, self._next_step - time.monotonic())
