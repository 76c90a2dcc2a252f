"""
Find out which of this process's jobs were cancelled, sooner than the next heartbeat would.

Notifications of cancel requests can be lost and do not pass through a transaction pooler, so the consumer also polls for
requests while the process holds jobs.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from django_pgbus.storage.queues import operation_sql
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.storage.queues.message import Delivery, identity_of

# The interval between polls for cancel requests. A request goes unnoticed for at most POLL_SECONDS + MIN_AGE_SECONDS.
POLL_SECONDS: Final = 0.6
MIN_AGE_SECONDS: Final = 0.2


class Cancellations:
    """Reads the cancel requests for the jobs that this process holds."""

    def __init__(
        self, held: HeldDeliveries, on_cancelled: Callable[[Delivery], None], on_forced: Callable[[Delivery], None]
    ) -> None:
        """`on_cancelled` is called once for each cancelled job. If the request is forced, `on_forced` is called too."""
        self._held = held
        self._on_cancelled = on_cancelled
        self._on_forced = on_forced
        self._next_poll_at = 0.0  # a monotonic time
        self.notified = False  # Any thread may set this to have all held jobs checked in the next round.

    def seconds_until_due(self) -> float:
        """Return the seconds until the next poll for cancel requests, or infinity if this process holds no job."""
        if not self._held:
            return float("inf")
        return max(0.0, self._next_poll_at - time.monotonic())

    def check_if_due(self) -> None:
        """Read the cancel requests if a notification has arrived or a poll is due, and pass on each new request once."""
        now = time.monotonic()
        if not self.notified and now < self._next_poll_at:
            return

        # A notification does not say which job was cancelled, so check them all. A poll skips the youngest jobs, so that
        # short jobs cost no extra query.
        claimed_before = float("inf") if self.notified else now - MIN_AGE_SECONDS
        self.notified = False
        self._next_poll_at = now + POLL_SECONDS

        jobs_by_identity = {
            identity_of(job): job
            for job in self._held.all()
            if job.held_since < claimed_before and _may_need_stopping(job)
        }
        if not jobs_by_identity:
            return

        for request in operation_sql.CANCEL_REQUESTS.rows(ids=[job.id for job in jobs_by_identity.values()]):
            job = jobs_by_identity.get((request.id, request.delivery, request.claimed_at))
            if job is None:
                continue  # The job has been claimed again since, and the cancel request is for that run.
            if not job.discard:
                job.discard = True
                self._on_cancelled(job)
            if request.interrupt_requested:
                job.interrupt = True
                self._on_forced(job)


def _may_need_stopping(job: Delivery) -> bool:
    """A job that is already cancelled still counts, because a forced request may follow."""
    return not job.ended and not job.interrupt
