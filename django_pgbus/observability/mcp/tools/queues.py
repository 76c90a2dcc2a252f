"""The MCP tools that show each queue's job counts and workers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Annotated

from pydantic import Field

from django_pgbus.observability.mcp import formatting, inputs
from django_pgbus.observability.mcp.formatting import Refused
from django_pgbus.queues import stats
from django_pgbus.queues.stats import Count, QueueStats
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.stats import WorkerStats


@dataclass(frozen=True, slots=True, kw_only=True)
class Queue:
    """
    One queue.

    `oldest_ready_seconds` is how long its oldest ready job has waited. `next_due_seconds` is the time until the next
    delayed job is due, negative if it is overdue. `workers` lists the workers that currently serve the queue.
    `paused_until` is when a timed pause ends by itself; it is null for a manual pause.
    """

    name: str
    state: str
    ready: Count
    running: Count
    delayed: Count
    dead_letters: Count
    oldest_ready_seconds: float | None
    next_due_seconds: float | None
    paused_at: datetime | None
    paused_by: str
    paused_until: datetime | None
    workers: list[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Queues:
    """Queues, ordered by name. `more` is true if the list was truncated."""

    queues: list[Queue]
    more: bool


def pgbus_queues(
    text: Annotated[inputs.Text, Field(description="Only queues whose name contains this string. Empty for all.")] = "",
    limit: inputs.Limit = 50,
) -> Queues:
    """List queues with their numbers of ready, running, delayed and dead jobs, their longest wait and their workers."""
    found = [queue for queue in stats.queues() if text.lower() in queue.name.lower()]
    workers = worker_stats.workers()
    return Queues(queues=[_queue(queue, workers) for queue in found[:limit]], more=len(found) > limit)


def pgbus_queue(
    name: Annotated[
        inputs.Text, Field(description="The queue name. Names of event queues begin with @.", min_length=1)
    ],
) -> Queue:
    """Describe one queue: its job counts, whether it is paused and by whom, and which workers serve it."""
    found = next((queue for queue in stats.queues() if queue.name == name), None)
    if found is None:
        raise Refused(
            "There is no queue with this name: no job was ever enqueued to it. Use pgbus_queues to list the queues."
        )
    return _queue(found, worker_stats.workers())


def _queue(queue: QueueStats, workers: Sequence[WorkerStats]) -> Queue:
    serving = worker_stats.serving(queue.name, workers)
    return Queue(
        name=formatting.name(queue.name),
        state=_state(queue, serving),
        ready=queue.ready,
        running=queue.running,
        delayed=queue.delayed,
        dead_letters=queue.dead,
        oldest_ready_seconds=formatting.rounded(queue.oldest_ready),
        next_due_seconds=formatting.rounded(queue.next_due),
        paused_at=formatting.utc(queue.paused_at),
        paused_by=formatting.name(queue.paused_by),
        paused_until=formatting.utc(queue.paused_until),
        workers=[formatting.name(worker.name) for worker in serving[: inputs.MAX_ROWS]],
    )


def _state(queue: QueueStats, serving: Sequence[WorkerStats]) -> str:
    if queue.paused:
        return "paused"
    if not serving:
        return "no worker serves it" if queue.ready or queue.delayed else "empty, no worker serves it"
    return "working" if queue.ready or queue.running else "idle"
