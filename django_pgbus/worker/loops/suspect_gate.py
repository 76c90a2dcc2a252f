"""
Limit a worker process to one suspect at a time.

A suspect is a job that was running when its process crashed. If two suspects ran in one process and it crashed again, it
would still be unknown which of them was the cause.
"""

from __future__ import annotations

import time

from django_pgbus.queues.heartbeat import HeldDeliveries
from django_pgbus.queues.message import Delivery


class SuspectGate:
    """Decides when the fetch loop may claim the next suspect (a job that was running when its process crashed)."""

    def __init__(self, held: HeldDeliveries, lease_seconds: float) -> None:
        self.waiting = False  # True if jobs that were running during a crash may be waiting in the queues
        self._held = held
        self._lease_seconds = lease_seconds
        self._current: Delivery | None = None

    def may_claim(self) -> bool:
        """
        Return whether to claim the next suspect (a job that was running during a crash).

        The previous suspect must have ended, or have been running for a whole lease period.
        """
        return self.waiting and not self._is_occupied()

    def on_claimed(self, suspect: Delivery) -> None:
        """Record that a suspect (a job that was running during a crash) was claimed. The next one has to wait for it."""
        self._current = suspect

    def _is_occupied(self) -> bool:
        suspect = self._current
        if suspect is None or suspect.ended or not self._held.has(suspect):
            return False
        return time.monotonic() - (suspect.started_at or time.monotonic()) < self._lease_seconds
