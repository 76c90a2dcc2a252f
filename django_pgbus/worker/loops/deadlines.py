"""Ending runs at their timeouts, in a thread that does nothing else."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from django_pgbus.tasks.execution.timeouts import Held, Watch
from django_pgbus.worker.loops.base import Loop

STOOD_STILL: Final = 1.0  # seconds by which a step is late if a C call held the GIL or the process was suspended


class Deadlines(Loop):
    """Interrupts the runs of a `Watch`; `stuck` is called once for one that does not stop."""

    part = "deadlines"

    def __init__(self, watch: Watch, stuck: Callable[[Held], None], check: Callable[[], float]) -> None:
        """`check` gives up what is no longer leased, and returns the seconds until it is to be called again."""
        super().__init__()
        self._watch = watch
        self._stuck = stuck
        self._check = check
        self._next_check = 0.0
        self._next_step = float("inf")
        self._told: set[Held] = set()

    def step(self) -> float:
        """Interrupt what is overdue; return the seconds until the next deadline."""
        if time.monotonic() >= self._next_check:  # Not in each step: every run that is armed wakes this loop.
            self._next_check = time.monotonic() + self._check()
        now = time.monotonic()
        if now > self._next_step + STOOD_STILL:
            self._watch.reprieve(now)
        for held in self._watch.interrupt(now):
            if held not in self._told:
                self._told.add(held)
                self._stuck(held)
        self._next_step = max(now + 0.05, min(self._watch.next_deadline(), self._next_check))
        return max(0.05, self._next_step - time.monotonic())
