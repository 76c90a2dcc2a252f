"""Find out which of this process's jobs were cancelled, sooner than the next heartbeat would."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from django_pgbus.queues import sql
from django_pgbus.queues.heartbeat import HeldDeliveries
from django_pgbus.queues.message import Delivery

# Cancel requests are also polled, because notifications can be lost and do not pass through a transaction pooler. A
# request goes unnoticed for at most POLL_SECONDS + MIN_AGE_SECONDS.
POLL_SECONDS: Final = 0.6
MIN_AGE_SECONDS: Final = 0.2  # Jobs claimed or renewed more recently are not polled, so short jobs cost no statement.


class Cancellations:
    """Reads the cancel requests for the claimed jobs. The fetch loop calls it, on its own connection."""

    def __init__(
        self, held: HeldDeliveries, on_cancelled: Callable[[Delivery], None], on_forced: Callable[[Delivery], None]
    ) -> None:
        self._held = held
        self._on_cancelled = on_cancelled
        self._on_forced = on_forced
        self._next_poll = 0.0
        self.notified = False  # Any thread may set this to have all jobs checked in the next round.

    def seconds_until_due(self) -> float:
        """Return the seconds until the next poll, or infinity if this process holds no job."""
        return max(0.0, self._next_poll - time.monotonic()) if self._held else float("inf")

    def check_if_due(self) -> None:
        """Read the requests if a notification arrived or a poll is due, and report each new request once."""
        now = time.monotonic()
        if not self.notified and now < self._next_poll:
            return
        confirmed_before = float("inf") if self.notified else now - MIN_AGE_SECONDS
        self.notified, self._next_poll = False, now + POLL_SECONDS
        jobs = {
            job.token: job
            for job in self._held.all()
            if job.confirmed_at < confirmed_before and not (job.ended or job.interrupt)
        }
        if not jobs:
            return
        for id, delivery, claimed_at, forced in sql.DISCARD_REQUESTS.tuples(ids=[id for id, _, _ in jobs]):
            if (job := jobs.get((id, delivery, claimed_at))) is None:
                continue  # The request is for a later claim of the job.
            if not job.discard:
                job.discard = True
                self._on_cancelled(job)
            if forced:
                job.interrupt = True
                self._on_forced(job)
