"""
Limit a worker process to one suspect at a time.

A suspect is a job that was running when its process crashed. If two suspects ran in one process and it crashed again, it
would still be unknown which of them was the cause.
"""

from __future__ import annotations

import time
from datetime import datetime
from typing import Final, NamedTuple

from django_pgbus.queues.leases import HeldDeliveries
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.results import history

# Up to this many crashes, a suspect keeps the next one out for only a lease period, because most crashes do not recur.
# Only a crash that has used an attempt is stored, and only such crashes can turn a healthy job into a dead letter.
SHARED_CRASHES: Final = 1
# After more, it runs without other suspects. It may never end, so it keeps them out until at most this long after its
# crash. Counting from its start instead would make the waits of a line of suspects add up.
MAX_ALONE_SECONDS: Final = 3600.0


class _TimeAlone(NamedTuple):
    """For how many seconds from its start a suspect keeps other suspects out."""

    seconds: float
    at_most: float  # if it or the next suspect has crashed repeatedly


class SuspectGate:
    """Decides when the consumer may claim the next suspect."""

    def __init__(self, held: HeldDeliveries, lease_seconds: float) -> None:
        self.waiting = False  # suspects may be waiting in the queues
        self._held = held
        self._lease_seconds = lease_seconds
        self._admitted: dict[Delivery, _TimeAlone] = {}

    def may_claim(self) -> bool:
        """Return whether to claim a suspect. Each earlier one must have ended, or have had its time alone."""
        return self.waiting and not self._is_occupied()

    def admit(self, suspect: Delivery) -> bool:
        """
        Return whether a newly claimed suspect may start. If not, the caller must requeue it.

        Only the claim reveals that a suspect must run alone. If others are running, the gate closes until they end.
        """
        # Decide now, because a workflow resets `attempts` when it finishes a step.
        crashes = history(suspect.errors).crashes(suspect.attempts - 1)
        if len(crashes.entries) <= SHARED_CRASHES:
            at_most = self._seconds_left(suspect, crashed_at=None)
            self._admitted[suspect] = _TimeAlone(min(self._lease_seconds, at_most), at_most)
            return True
        self._admitted = {other: alone._replace(seconds=alone.at_most) for other, alone in self._admitted.items()}
        if self._is_occupied():
            return False
        # The requeue after a refusal resets `ready_at`, so only the history knows how long this suspect has waited.
        at_most = self._seconds_left(suspect, crashes.last_failed_at)
        self._admitted[suspect] = _TimeAlone(at_most, at_most)
        return True

    def _seconds_left(self, suspect: Delivery, crashed_at: datetime | None) -> float:
        """Return what remains of the longest wait, counted from `crashed_at` or else from when the suspect became ready."""
        if crashed_at is not None:
            waited = suspect.claimed_at / 1e6 - crashed_at.timestamp()  # both by the database's clock
        else:
            waited = 0.0 if suspect.ready_at is None else time.monotonic() - suspect.ready_at
        return max(MAX_ALONE_SECONDS, self._lease_seconds) - waited

    def _is_occupied(self) -> bool:
        """Forget the suspects that have ended. Return whether another has yet to start, or is within its time alone."""
        self._admitted = {
            suspect: alone for suspect, alone in self._admitted.items() if self._held.has(suspect) and not suspect.ended
        }
        now = time.monotonic()
        return any(
            not suspect.started_at or now - suspect.started_at < alone.seconds
            for suspect, alone in self._admitted.items()
        )
