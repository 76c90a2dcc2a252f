"""The fetch loop's part in rate limits: release waiting jobs on time, and hold claimed jobs until their start time."""

from __future__ import annotations

import time
from bisect import insort
from collections.abc import Container, Sequence
from typing import Final

from django_pgbus.queues.message import Delivery
from django_pgbus.tasks import constraints, lifecycle
from django_pgbus.worker.pools.queue_group import QueueGroup

MIN_RELEASE_SECONDS: Final = 0.02  # between two releases, because a due key may be locked by another process


class PacedJobs:
    """Holds claimed jobs until their start time, without a thread, earliest first. Used only by the fetch loop."""

    def __init__(self) -> None:
        self._jobs: list[tuple[float, QueueGroup, Delivery]] = []
        self._next_release = float("inf")

    def release_in(self, seconds: float) -> None:
        """Record that waiting jobs must be released in `seconds` at the latest."""
        self._next_release = min(self._next_release, time.monotonic() + seconds)

    def on_parked(self, deliveries: Sequence[Delivery]) -> None:
        """Look for the next release now if this process has parked rate-limited jobs. No other process knows of them."""
        if any(constraints.readable(delivery.constraints).rate for delivery in deliveries):
            self.release_in(0.0)

    def release_if_due(self) -> None:
        """Queue the waiting jobs whose tokens are due soon, if it is time. After an error, the next poll plans a retry."""
        if time.monotonic() >= self._next_release:
            self._next_release = float("inf")
            self.release_in(max(MIN_RELEASE_SECONDS, lifecycle.release_due()))

    def hold(self, group: QueueGroup, deliveries: Sequence[Delivery]) -> list[Delivery]:
        """Keep the jobs that have a start time, and return the others."""
        for delivery in deliveries:
            if delivery.start is not None:
                insort(self._jobs, (delivery.start.earliest, group, delivery), key=lambda job: job[0])
        return [delivery for delivery in deliveries if delivery.start is None]

    def count(self, group: QueueGroup) -> int:
        """Return the number of jobs claimed for `group`. The fetch loop reserves capacity for them."""
        return sum(owner is group for _, owner, _ in self._jobs) if self._jobs else 0

    def start_due(self) -> bool:
        """Pass the jobs whose start time has come to their queue groups. Return whether there were any."""
        started = False
        while self._jobs and self._jobs[0][0] <= time.monotonic():
            _, group, delivery = self._jobs.pop(0)
            group.put_first(delivery)
            started = True
        return started

    @property
    def next_step(self) -> float:
        """Return the monotonic time of the next start or release, or infinity."""
        return min(self._jobs[0][0], self._next_release) if self._jobs else self._next_release

    def take(self, queues: Container[str] | None = None) -> list[Delivery]:
        """Remove and return the jobs of these queues, or all jobs."""
        taken = [delivery for _, _, delivery in self._jobs if queues is None or delivery.queue in queues]
        self._jobs = [job for job in self._jobs if job[2] not in taken]
        return taken
