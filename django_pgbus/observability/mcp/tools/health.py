"""The MCP tools that report the health of pgbus, its queues and its workers."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Annotated, Final
from uuid import UUID

from pydantic import Field

from django_pgbus.insights.stats import or_empty, paces
from django_pgbus.observability.mcp import formatting, inputs
from django_pgbus.observability.mcp.formatting import Refused
from django_pgbus.queues import stats
from django_pgbus.queues.stats import Count
from django_pgbus.reporting.health import Status, health_report
from django_pgbus.reporting.queues import QueueStatus, QueueView, queue_views
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.stats import Health

QUEUE_STATES: Final[dict[QueueStatus, str]] = {
    "paused": "paused",
    "no_worker": "no worker serves it",
    "empty_no_worker": "empty, no worker serves it",
    "working": "working",
    "parked": "jobs parked",
    "idle": "idle",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthInfo:
    """
    The overall status, the reasons if it is not OK, and the underlying numbers.

    A number that could not be read is null. `relay_lag` counts the entries that relays have not sent to a broker, and
    `inbox_pending` the messages that waited at a broker when the inboxes last asked.
    """

    status: Status
    reasons: list[str]
    checked_at: datetime
    queues: int | None
    ready: Count | None
    running: Count | None
    delayed: Count | None
    parked: Count | None
    dead_letters: Count | None
    oldest_ready_seconds: float | None
    paused_queues: list[str] | None
    workers: int | None
    silent_workers: int | None
    oldest_transaction_seconds: float | None
    relay_lag: int | None
    inbox_pending: int | None


def pgbus_health() -> HealthInfo:
    """
    Report the overall health as OK, DEGRADED or STALLED, with the reasons.

    STALLED means that work is waiting and no worker can be expected to do it. DEGRADED means that work is being done,
    but something needs an operator's attention.
    """
    found = health_report()
    totals, workers = found.totals, found.workers
    return HealthInfo(
        status=found.status,
        reasons=[formatting.safe_text(reason) for reason in found.reasons],
        checked_at=datetime.now(UTC),
        queues=None if found.queues is None else len(found.queues),
        ready=totals.ready if totals else None,
        running=totals.running if totals else None,
        delayed=totals.delayed if totals else None,
        parked=found.parked,
        dead_letters=totals.dead if totals else None,
        oldest_ready_seconds=formatting.rounded(totals.oldest_ready) if totals else None,
        paused_queues=[formatting.name(name) for name in totals.paused] if totals else None,
        workers=None if workers is None else sum(worker.takes_jobs for worker in workers),
        silent_workers=None if workers is None else sum(worker.health is Health.SILENT for worker in workers),
        oldest_transaction_seconds=formatting.rounded(found.oldest_transaction),
        relay_lag=None if found.relays is None else sum(relay.lag for relay in found.relays),
        inbox_pending=None if found.inboxes is None else sum(inbox.pending or 0 for inbox in found.inboxes),
    )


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
    found = [queue for queue in stats.queues() if text.lower() in queue.name.lower()]
    views = queue_views(found[:limit], worker_stats.workers(), or_empty(paces))
    return Queues(queues=[_queue(view) for view in views], more=len(found) > limit)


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
    return _queue(queue_views([found], worker_stats.workers(), or_empty(paces))[0])


def _queue(view: QueueView) -> Queue:
    queue = view.stats
    return Queue(
        name=formatting.name(queue.name),
        state=QUEUE_STATES[view.status],
        failing=view.is_failing,
        ready=queue.ready,
        running=queue.running,
        delayed=queue.delayed,
        parked=queue.parked,
        dead_letters=queue.dead,
        oldest_ready_seconds=formatting.rounded(queue.oldest_ready),
        next_due_seconds=formatting.rounded(queue.next_due),
        paused_at=formatting.utc(queue.paused_at),
        paused_by=formatting.name(queue.paused_by),
        paused_until=formatting.utc(queue.paused_until),
        workers=[formatting.name(worker.label) for worker in view.workers[: inputs.MAX_ROWS]],
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerInfo:
    """
    One worker process.

    `health` is `beating` (healthy), `deaf` (polling only, not receiving notifications), `draining` (shutting down) or
    `silent` (unresponsive). `running` counts its current jobs and `threads` is its capacity. `superseded` counts its
    runs that have lost their lease. `last_beat_seconds` is the age of its last heartbeat; the worker counts as
    unresponsive when that exceeds `lease_seconds`.
    """

    id: UUID
    name: str
    host: str
    pid: int
    version: str
    health: Health
    takes_jobs: bool
    dispatcher: bool
    queues: str
    streams: str
    running: int
    threads: int
    superseded: int
    started_at: datetime
    last_beat_seconds: float
    lease_seconds: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Workers:
    """Worker processes, ordered by name. `more` is true if the list was truncated."""

    workers: list[WorkerInfo]
    more: bool


def pgbus_workers(limit: inputs.Limit = 50) -> Workers:
    """List the worker processes seen in the last hour, with their health, queues, consumer groups and load."""
    found = worker_stats.workers()
    return Workers(
        workers=[
            WorkerInfo(
                id=worker.id,
                name=formatting.name(worker.name),
                host=formatting.name(worker.host),
                pid=worker.pid,
                version=worker.version,
                health=worker.health,
                takes_jobs=worker.takes_jobs,
                dispatcher=worker.dispatcher,
                queues=formatting.name(worker.queues),
                streams=formatting.name(worker.streams),
                running=worker.running,
                threads=worker.capacity,
                superseded=worker.superseded,
                started_at=formatting.known_utc(worker.started_at),
                last_beat_seconds=round(worker.silent_for, 3),
                lease_seconds=worker.lease,
            )
            for worker in found[:limit]
        ],
        more=len(found) > limit,
    )
