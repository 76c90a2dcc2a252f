"""
Track when the next delayed job of each queue is due, so that the consumer can sleep until then.

The consumer learns the due times from polls, notifications and its own retries. It keeps only the earliest of each queue,
so after it has moved due jobs to a queue, it must read the next due time from the database.

Only the consumer's thread uses this module. All times are monotonic, and infinity means never.
"""

from __future__ import annotations

import time
from collections.abc import Iterable

from django_pgbus.worker.sql import NEXT_DUE


class DueTimes:
    """The time at which each queue's next delayed job is due, as far as this process knows."""

    def __init__(self) -> None:
        self._due_at_by_queue: dict[str, float] = {}
        self.soonest = float("inf")
        self._queues_to_read: set[str] = set()
        self.read_at = float("inf")  # The consumer wakes at this time, so that `take_due()` reads those queues.
        self._unannounced_until_by_queue: dict[str, float] = {}  # The first poll after that time removes the entry.

    def add(self, queue: str, seconds: float) -> None:
        """Record that a job of this queue is due in `seconds`, unless an earlier one is known."""
        due_at = time.monotonic() + seconds
        self._due_at_by_queue[queue] = min(due_at, self._due_at_by_queue.get(queue, due_at))
        self.soonest = min(due_at, self.soonest)

    def replace(self, due_in: dict[str, float]) -> None:
        """Replace all due times with the result of a poll: {queue: seconds until its next delayed job is due}."""
        now = time.monotonic()
        self._due_at_by_queue = {queue: now + seconds for queue, seconds in due_in.items()}
        self.soonest = min(self._due_at_by_queue.values(), default=float("inf"))

        # Once its time has passed, a queue stops being unannounced, because the other processes have polled too.
        self._unannounced_until_by_queue = {
            queue: until for queue, until in self._unannounced_until_by_queue.items() if until > now
        }

    def mark_unannounced(self, queue: str, seconds: float) -> None:
        """Record that other processes may not know of a queue's due jobs, until the first poll after `seconds`."""
        until = time.monotonic() + seconds
        self._unannounced_until_by_queue[queue] = max(until, self._unannounced_until_by_queue.get(queue, 0.0))

    def is_unannounced(self, queue: str) -> bool:
        """Return whether this process must move a queue's due jobs at once, because other processes may not know of them."""
        return queue in self._unannounced_until_by_queue

    def schedule_read(self, queues: Iterable[str], seconds: float) -> None:
        """Have `take_due()` read these queues' next due times from the database, in `seconds` at the latest."""
        self._queues_to_read.update(queues)
        self.read_at = min(self.read_at, time.monotonic() + seconds)

    def _read_scheduled_queues(self) -> None:
        queues = sorted(self._queues_to_read)
        self._queues_to_read = set()
        self.read_at = float("inf")

        for queue, seconds in NEXT_DUE.tuples(queues=queues):
            self.add(queue, seconds)

    def take_due(self) -> dict[str, float]:
        """Remove and return {queue: due time} for the queues that have a due job. The caller must have that job moved."""
        if time.monotonic() >= self.read_at:
            self._read_scheduled_queues()

        now = time.monotonic()
        if now < self.soonest:
            return {}

        due_at_by_queue = {queue: due_at for queue, due_at in self._due_at_by_queue.items() if due_at <= now}
        for queue in due_at_by_queue:
            del self._due_at_by_queue[queue]
        self.soonest = min(self._due_at_by_queue.values(), default=float("inf"))
        return due_at_by_queue
