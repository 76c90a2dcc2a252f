"""
Recognize a backlog that waits behind a concurrency or rate limit.

After a job has failed, a process pauses before each claim so that others can go first. If nobody else is working on a
backlog, it skips the pauses. `turns.py` decides that, in the consumer's thread, and so must know when there is a backlog.

An ordinary backlog shows in a claim that leaves jobs behind. But the jobs behind a limit are parked and become ready one by
one, so every claim leaves their queue empty. Only their age shows the backlog. Each `now` here is a monotonic time.
"""

from __future__ import annotations

from typing import Final

from django_pgbus.runtime.plugins import stepping_back
from django_pgbus.storage.queues.message import Delivery

MICROSECONDS_PER_SECOND: Final = 1_000_000


def _has_waited_behind_limit(job: Delivery) -> bool:
    """This is a guess: any job with constraints, such as a limit, counts if it was enqueued long before its claim."""
    if job.constraints is None:
        return False
    # `claimed_at` is the database's time in microseconds since the epoch.
    seconds_waited = job.claimed_at / MICROSECONDS_PER_SECOND - job.enqueued_at.timestamp()
    # A shorter wait proves nothing, because this process's own pause after a failure can last this long.
    return seconds_waited >= stepping_back.MAX_HEAD_START_SECONDS


class ParkedBacklog:
    """Remembers the queue of the last claimed job that had waited behind a limit."""

    def __init__(self) -> None:
        self._backlogged_queue: str | None = None
        self._claimed_at = 0.0

    def on_claimed(self, deliveries: list[Delivery], now: float) -> None:
        """Record a backlog if one of these newly claimed jobs has waited behind a limit."""
        for job in deliveries:
            if _has_waited_behind_limit(job):
                self._backlogged_queue = job.queue
                self._claimed_at = now
                return

    def queue(self, now: float) -> str | None:
        """Return the queue that has a backlog behind a limit, or None if no recent claim has shown one."""
        # Believe in the backlog for as long as a failing process would leave it to others without seeing them work.
        is_recent = now < self._claimed_at + stepping_back.AWAIT_OTHERS_SECONDS
        return self._backlogged_queue if is_recent else None

    def forget(self) -> None:
        """Assume that there is no backlog, until another job that has waited behind a limit is claimed."""
        self._backlogged_queue = None
