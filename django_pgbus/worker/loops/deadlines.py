"""The thread that interrupts jobs and stream handlers when they time out."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from django_pgbus.tasks.execution.timeouts import Held, Watch
from django_pgbus.worker.loops.base import Loop

# A step that is this late means that a C call held the GIL or the process was suspended.
STALLED_AFTER_SECONDS: Final = 1.0


class DeadlineLoop(Loop):
    """Interrupts the overdue runs of a `Watch`, and calls `on_stuck` once for each run that does not stop."""

    part = "deadlines"

    def __init__(self, watch: Watch, on_stuck: Callable[[Held], None], check_leases: Callable[[], float]) -> None:
        """`check_leases` expires unconfirmed leases and returns the seconds until it should be called again."""
        super().__init__()
        self._watch = watch
        self._on_stuck = on_stuck
        self._check_leases = check_leases
        self._next_check = 0.0
        self._next_step = float("inf")
        self._reported: set[Held] = set()

    def step(self) -> float:
        """Interrupt overdue runs and return the seconds until the next deadline."""
        if time.monotonic() >= self._next_check:  # Not on every step: each run with a timeout wakes this loop.
            self._next_check = time.monotonic() + self._check_leases()
        now = time.monotonic()
        if now > self._next_step + STALLED_AFTER_SECONDS:
            self._watch.reprieve(now)
        for held in self._watch.interrupt(now):
            if held not in self._reported:
                self._reported.add(held)
                self._on_stuck(held)
        self._next_step = max(now + 0.05, min(self._watch.next_deadline(), self._next_check))
        return max(0.05, self._next_step - time.monotonic())
