"""Find out which of this process's jobs were cancelled, sooner than the next heartbeat would."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from django_pgbus.queues import operation_sql
from django_pgbus.queues.leases import HeldDeliveries
from django_pgbus.queues.message import Delivery

# The interval for polling the database for cancel requests. Notifications alone are not enough, because they can be lost
# and do not pass through a transaction pooler. A request goes unnoticed for at most POLL_SECONDS + MIN_AGE_SECONDS.
POLL_SECONDS: Final = 0.6
# Do not poll for cancel requests for a job that was claimed less than this long ago. Short jobs then cost no extra query.
MIN_AGE_SECONDS: Final = 0.2


class Cancellations:
    """Reads the cancel requests for this process's jobs. It runs in the thread that claims jobs, on its connection."""

    def __init__(
        self, held: HeldDeliveries, on_cancelled: Callable[[Delivery], None], on_forced: Callable[[Delivery], None]
    ) -> None:
        self._held = held
        self._on_cancelled = on_cancelled
        self._on_forced = on_forced
        self._next_poll = 0.0
        self.notified = False  # Any thread may set this to have all claimed jobs checked for cancel requests.

    def seconds_until_due(self) -> float:
        """Return the seconds until the next check for cancel requests, or infinity if this process holds no job."""
        return max(0.0, self._next_poll - time.monotonic()) if self._held else float("inf")

    def check_if_due(self) -> None:
        """Read the cancel requests if a notification arrived or a poll is due, and pass on each new request once."""
        now = time.monotonic()
        if not self.notified and now < self._next_poll:
            return
        claimed_before = float("inf") if self.notified else now - MIN_AGE_SECONDS
        self.notified = False
        self._next_poll = now + POLL_SECONDS
        # `job.discard` records a cancel request, and `job.interrupt` a forced one. Keep checking a cancelled job, because a
        # forced request may follow.
        # `job.token` identifies one claim of a job: (id, delivery number, claim time).
        jobs = {
            job.token: job
            for job in self._held.all()
            if job.held_since < claimed_before and not (job.ended or job.interrupt)
        }
        if not jobs:
            return
        for request in operation_sql.DISCARD_REQUESTS.rows(ids=[job.id for job in jobs.values()]):
            job = jobs.get((request.id, request.delivery, request.claimed_at))
            if job is None:
                continue  # The job has been claimed again since, and the cancel request is for that run.
            if not job.discard:
                job.discard = True
                self._on_cancelled(job)
            if request.interrupt_requested:
                job.interrupt = True
                self._on_forced(job)
