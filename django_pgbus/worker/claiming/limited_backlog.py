"""
Recognize a backlog that waits behind a concurrency or rate limit.

Such jobs are parked and become ready one by one, so every claim leaves their queue empty. Only their age shows the backlog.
"""

from __future__ import annotations

from django_pgbus.plugins import stepping_back
from django_pgbus.queues.message import Delivery


def _has_waited_behind_limit(job: Delivery) -> bool:
    """Return whether a job has a limit, and has waited for longer than any head start lasts."""
    if job.constraints is None:
        return False
    waited = job.claimed_at / 1_000_000 - job.enqueued_at.timestamp()
    return waited >= stepping_back.MAX_HEAD_START_SECONDS


class LimitedBacklog:
    """Remembers the queue from which this process has lately claimed such a job. Times are monotonic."""

    def __init__(self) -> None:
        self._queue: str | None = None
        self._claimed_at = 0.0

    def on_claimed(self, deliveries: list[Delivery], now: float) -> None:
        """Record the jobs of a claim."""
        if job := next(filter(_has_waited_behind_limit, deliveries), None):
            self._queue = job.queue
            self._claimed_at = now

    def queue(self, now: float) -> str | None:
        """Return the queue that has the backlog, or None."""
        is_recent = now < self._claimed_at + stepping_back.AWAIT_OTHERS_SECONDS
        return self._queue if is_recent else None

    def forget(self) -> None:
        """Assume that there is no backlog, until the next such job is claimed."""
        self._queue = None
