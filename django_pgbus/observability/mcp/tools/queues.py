"""The MCP tools that list the queues and describe one of them."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Final

from pydantic import Field

from django_pgbus.insights.stats import empty_if_unreadable, paces
from django_pgbus.observability.mcp import inputs, output
from django_pgbus.observability.mcp.output import Refused
from django_pgbus.operations.reporting.queues import QueueStatus, QueueView, queue_views
from django_pgbus.storage.queues import stats
from django_pgbus.storage.queues.stats import Count
from django_pgbus.worker import stats as worker_stats

QUEUE_STATES: Final[dict[QueueStatus, str]] = {
    "paused": "paused",
    "no_worker": "no worker serves it",
    "empty_no_worker": "empty, no worker serves it",
    "working": "working",
    "parked": "jobs parked",
    "idle": "idle",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Queue:
    """
    One queue.

    `oldest_ready_seconds` is how long its oldest ready job has waited. `next_due_seconds` is the time until the next
    delayed job is due, negative if it is overdue. `workers` lists the workers that currently serve the queue.
    `paused_until` is when a timed pause ends by itself; it is null for a manual pause. `failing` is true if its
    recent runs have all failed.
    """

    name: str
    state: str
    failing: bool
    ready: Count
    running: Count
    delayed: Count
    parked: Count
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
    """List queues with their numbers of ready, running, delayed, parked and dead jobs, their longest wait and workers."""
    queues = [queue for queue in stats.queues() if text.lower() in queue.name.lower()]
    return Queues(queues=_describe(queues[:limit]), more=len(queues) > limit)


def pgbus_queue(
    name: Annotated[
        inputs.Text, Field(description="The queue name. Names of event queues begin with @.", min_length=1)
    ],
) -> Queue:
    """Describe one queue: its job counts, whether it is paused and by whom, and which workers serve it."""
    for queue in stats.queues():
        if queue.name == name:
            return _describe([queue])[0]
    raise Refused(
        "There is no queue with this name: no job was ever enqueued to it. Use pgbus_queues to list the queues."
    )


def _describe(queues: list[stats.QueueStats]) -> list[Queue]:
    workers = worker_stats.workers()
    return [_queue(view) for view in queue_views(queues, workers, empty_if_unreadable(paces))]


def _queue(view: QueueView) -> Queue:
    queue = view.stats
    return Queue(
        name=output.safe_name(queue.name),
        state=QUEUE_STATES[view.status],
        failing=view.is_failing,
        ready=queue.ready,
        running=queue.running,
        delayed=queue.delayed,
        parked=queue.parked,
        dead_letters=queue.dead,
        oldest_ready_seconds=output.rounded(queue.oldest_ready),
        next_due_seconds=output.rounded(queue.seconds_until_next_due),
        paused_at=output.utc_or_none(queue.paused_at),
        paused_by=output.safe_name(queue.paused_by),
        paused_until=output.utc_or_none(queue.paused_until),
        workers=[output.safe_name(worker.label) for worker in view.workers[: inputs.MAX_ROWS]],
    )
