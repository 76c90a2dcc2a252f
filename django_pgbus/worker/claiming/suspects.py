"""
Limit a worker process to one suspect at a time.

A suspect is a job that was running when its process crashed. If two suspects ran in one process and it crashed again, it
would still be unknown which of them was the cause.
"""

from __future__ import annotations

import time

from django_pgbus.queues.leases import HeldDeliveries
from django_pgbus.queues.message import Delivery


class SuspectGate:
    """Decides when the consumer may claim the next suspect."""

    def __init__(self, held: HeldDeliveries, lease_seconds: float) -> None:
        self.waiting = False  # suspects may be waiting in the queues
        self._held = held
        self._lease_seconds = lease_seconds
        self._current: Delivery | None = None

    def may_claim(self) -> bool:
        """Return whether to claim a suspect. The previous one must have ended, or have run for a whole lease period."""
        return self.waiting and not self._is_occupied()

    def occupy_if_held(self, suspect: Delivery) -> bool:
        """Make the next suspect wait for this newly claimed one. Return False if the process no longer holds it."""
        if not self._held.has(suspect):
            return False
        self._current = suspect
        return True

    def _is_occupied(self) -> bool:
        """Return whether the last claimed suspect has yet to start, or has been running for less than a lease period."""
        suspect = self._current
        if suspect is None or suspect.ended or not self._held.has(suspect):
            return False
        started_at = suspect.started_at
        running_seconds = time.monotonic() - started_at if started_at else 0.0
        return running_seconds < self._lease_seconds
