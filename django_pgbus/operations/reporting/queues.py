"""Decide what state a queue is in. The admin, the command line and the MCP server render it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from django_pgbus.insights.stats import Pace
from django_pgbus.storage.queues.stats import QueueStats
from django_pgbus.worker.stats import WorkerStats, serving

QueueStatus = Literal["paused", "no_worker", "empty_no_worker", "working", "parked", "idle"]


@dataclass(frozen=True, slots=True)
class QueueView:
    """A queue's job counts, the workers that are claiming its jobs, and how its runs end."""

    stats: QueueStats
    workers: Sequence[WorkerStats]
    pace: Pace

    @property
    def has_jobs(self) -> bool:
        """Return whether the queue has unfinished jobs. A running job counts, since a retry would need a worker."""
        return bool(self.stats.ready or self.stats.running or self.stats.delayed or self.stats.parked)

    @property
    def status(self) -> QueueStatus:
        """Return the most important state that applies. A paused queue is "paused" even if it also has no worker."""
        if self.stats.paused:
            return "paused"
        if not self.workers:
            return "no_worker" if self.has_jobs else "empty_no_worker"
        if self.stats.ready or self.stats.running:
            return "working"
        # Nothing runs, but the queue is not idle if a parked job may be due.
        return "parked" if self.stats.is_held_up else "idle"

    @property
    def is_failing(self) -> bool:
        """Return whether the queue's runs only fail. A pause or the lack of a worker matters more, and hides that."""
        return self.pace.is_shown_as_failing(is_served=bool(self.workers), is_paused=self.stats.paused)

    @property
    def drain_seconds(self) -> float | None:
        """Return how long the ready jobs will take at the current successes per second, or None if there are none."""
        if self.stats.ready and self.status == "working" and self.pace.succeeded:
            return self.stats.ready.number / self.pace.succeeded
        return None


def queue_views(
    queues: Iterable[QueueStats], workers: Sequence[WorkerStats], paces: Mapping[str, Pace] | None = None
) -> list[QueueView]:
    """Return a view of each queue, without a query. `paces` tells how the recent runs of each queue have ended."""
    paces = paces or {}
    return [QueueView(queue, serving(queue.name, workers), paces.get(queue.name, Pace())) for queue in queues]
