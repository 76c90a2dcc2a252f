"""
The thread that interrupts jobs and stream handlers when they time out or lose their lease.

It also does two periodic chores for threads that may be blocked: it checks that the heartbeat renews the leases, and it
keeps the server from ending a transaction in which slow code runs.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.runtime.plugins.loops import Loop
from django_pgbus.storage.postgres import idle_transactions

# If the loop wakes up late by this many seconds, the whole process was stalled: either a C call held the GIL or the
# process was suspended.
STALLED_AFTER_SECONDS: Final = 1.0
MIN_STEP_INTERVAL_SECONDS: Final = 0.05  # A deadline in the past must not make the loop spin.


class DeadlineLoop(Loop):
    """Interrupts jobs and stream handlers that time out, and calls `on_stuck` while one does not stop."""

    part = "deadlines"

    def __init__(self, watch: TimeoutWatch, on_stuck: Callable[[], None], expire_leases: Callable[[], float]) -> None:
        """`expire_leases` returns the seconds until its next call."""
        super().__init__()
        self._watch = watch
        self._on_stuck = on_stuck
        self._expire_leases = expire_leases
        self._next_lease_check_at = 0.0
        self._step_expected_by = float("inf")

    def step(self) -> float:
        """Interrupt the jobs and stream handlers that have timed out, and return the seconds until the next deadline."""
        # Check for expired leases at fixed intervals, not on every step. Steps can be very frequent, because each job
        # that starts with a timeout wakes this thread.
        if time.monotonic() >= self._next_lease_check_at:
            self._next_lease_check_at = time.monotonic() + self._expire_leases()
            idle_transactions.keep_alive()

        now = time.monotonic()
        process_was_stalled = now > self._step_expected_by + STALLED_AFTER_SECONDS
        if process_was_stalled:  # Its jobs could not react to their timeouts, so they must not count as stuck yet.
            self._watch.reprieve(now)

        # Only the end of the process can stop a run that is past its hard limit.
        stuck_runs = self._watch.interrupt(now)
        if stuck_runs:
            self._on_stuck()

        next_due_at = min(self._watch.next_deadline(), self._next_lease_check_at)
        self._step_expected_by = max(now + MIN_STEP_INTERVAL_SECONDS, next_due_at)
        return max(MIN_STEP_INTERVAL_SECONDS, self._step_expected_by - time.monotonic())
