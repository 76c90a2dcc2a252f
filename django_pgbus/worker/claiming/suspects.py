"""
Limit a worker process to one suspect at a time.

A suspect is a job that was running when its process crashed. If two suspects ran in one process and it crashed again, it
would still be unknown which of them was the cause.
"""

from __future__ import annotations

import time
from typing import Final

from django_pgbus.queues.leases import HeldDeliveries
from django_pgbus.queues.message import Delivery

# Up to this attempt, a suspect keeps the next one out for only a lease period, because most crashes do not recur.
SHARED_ATTEMPTS: Final = 2
# On later attempts it runs without other suspects. It may never end, so they wait for at most this long.
MAX_ALONE_SECONDS: Final = 3600.0


class SuspectGate:
    """Decides when the consumer may claim the next suspect."""

    def __init__(self, held: HeldDeliveries, lease_seconds: float) -> None:
        self.waiting = False  # suspects may be waiting in the queues
        self._held = held
        self._lease_seconds = lease_seconds
        # For each admitted suspect: for how many seconds from its start it keeps other suspects out.
        self._alone_for: dict[Delivery, float] = {}

    def may_claim(self) -> bool:
        """Return whether to claim a suspect. Each earlier one must have ended, or have had its time alone."""
        return self.waiting and not self._is_occupied()

    def admit(self, suspect: Delivery) -> bool:
        """
        Return whether a newly claimed suspect may start. If not, the caller must requeue it.

        Only the claim reveals that a suspect must run alone. If others are running, the gate closes until they end.
        """
        # Decide now, because a workflow resets `attempts` when it finishes a step.
        if suspect.attempts <= SHARED_ATTEMPTS:
            self._alone_for[suspect] = self._lease_seconds
            return True
        seconds = max(MAX_ALONE_SECONDS, self._lease_seconds)
        self._alone_for = dict.fromkeys(self._alone_for, seconds)
        if self._is_occupied():
            return False
        self._alone_for[suspect] = seconds
        return True

    def _is_occupied(self) -> bool:
        """Forget the suspects that have ended. Return whether another has yet to start, or is within its time alone."""
        self._alone_for = {
            suspect: seconds
            for suspect, seconds in self._alone_for.items()
            if self._held.has(suspect) and not suspect.ended
        }
        now = time.monotonic()
        return any(
            not suspect.started_at or now - suspect.started_at < seconds for suspect, seconds in self._alone_for.items()
        )
