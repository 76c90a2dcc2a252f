"""Decide what state a queue is in. The admin, the command line, the MCP server and the health report render it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from django_pgbus.queues.stats import QueueStats
from django_pgbus.worker.stats import WorkerStats, serving

QueueStatus = Literal["paused", "no_worker", "empty_no_worker", "working", "parked", "idle"]


@dataclass(frozen=True, slots=True)
class QueueView:
    """A queue's job counts, and the workers that are claiming its jobs."""

    stats: QueueStats
    workers: Sequence[WorkerStats]

    @property
    def has_jobs(self) -> bool:
        """Return whether the queue has unfinished jobs. A running job counts, since a retry would need a worker."""
        return bool(self.stats.ready or self.stats.running or self.stats.delayed or self.stats.parked)

    @property
    def status(self) -> QueueStatus:
        """Return the queue's state."""
        if self.stats.paused:
            return "paused"
        if not self.workers:
            return "no_worker" if self.has_jobs else "empty_no_worker"
        if self.stats.ready or self.stats.running:
            return "working"
        return "parked" if self.stats.is_held_up else "idle"

    def drain_seconds(self, rates: Mapping[str, float]) -> float | None:
        """Return how long the jobs that are ready now will take at the current rate, or None if none is being run."""
        rate = rates.get(self.stats.name) if self.stats.ready and self.status == "working" else None
        return self.stats.ready.number / rate if rate else None


def queue_views(queues: Iterable[QueueStats], workers: Sequence[WorkerStats]) -> list[QueueView]:
    """Return a view of each queue, without a query."""
    return [QueueView(queue, serving(queue.name, workers)) for queue in queues]
