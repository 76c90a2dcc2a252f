"""
Claimed jobs that cannot start yet, because another transaction has locked a row that they need.

That row is a concurrency slot, a uniqueness key, or the record that an idempotent handler is processing an event.
"""

from __future__ import annotations

from collections.abc import Container, Iterable

from django_pgbus.queues.message import Delivery
from django_pgbus.worker.pools.queue_group import QueueGroup


class ContendedJobs:
    """Claimed jobs that wait for a row lock before they can start, oldest first. Used only by the fetch loop."""

    def __init__(self) -> None:
        self._jobs: list[tuple[QueueGroup, Delivery]] = []
        self.retry_at = 0.0  # monotonic time of the next try to start these jobs

    def __len__(self) -> int:
        return len(self._jobs)

    def add(self, group: QueueGroup, deliveries: Iterable[Delivery]) -> None:
        """Add jobs that were claimed for `group`."""
        self._jobs += [(group, delivery) for delivery in deliveries]

    def all(self) -> list[Delivery]:
        """Return all jobs without removing them."""
        return [delivery for _, delivery in self._jobs]

    def clear(self) -> None:
        """Remove all jobs."""
        self._jobs = []

    def count(self, group: QueueGroup) -> int:
        """Return the number of jobs that wait here for the queue group `group`. They count against its capacity."""
        return sum(owner is group for owner, _ in self._jobs)

    def newest_if_suspect(self) -> Delivery | None:
        """Return the most recently added job if it is a suspect (it was running when a process crashed), or else None."""
        return next((delivery for _, delivery in self._jobs[-1:] if delivery.level.suspect), None)

    def take_for_retry(self, group: QueueGroup) -> list[Delivery]:
        """
        Remove and return the jobs of `group`.

        A suspect (a job that was running when its process crashed) stays here until no other job is waiting for a thread.
        """
        taken = [
            delivery
            for owner, delivery in self._jobs
            if owner is group and not (delivery.level.suspect and group.threads.buffered)
        ]
        ids = set(map(id, taken))
        self._jobs = [(owner, delivery) for owner, delivery in self._jobs if id(delivery) not in ids]
        return taken

    def take_queues(self, queues: Container[str]) -> list[Delivery]:
        """Remove and return the jobs that belong to these queues."""
        taken = [delivery for _, delivery in self._jobs if delivery.queue in queues]
        self._jobs = [(owner, delivery) for owner, delivery in self._jobs if delivery.queue not in queues]
        return taken
