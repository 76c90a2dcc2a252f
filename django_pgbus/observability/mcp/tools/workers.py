"""The MCP tool that lists the worker processes."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django_pgbus.observability.mcp import inputs, output
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.stats import Health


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
    workers = worker_stats.workers()
    return Workers(
        workers=[
            WorkerInfo(
                id=worker.id,
                name=output.safe_name(worker.name),
                host=output.safe_name(worker.host),
                pid=worker.pid,
                version=worker.version,
                health=worker.health,
                takes_jobs=worker.takes_jobs,
                dispatcher=worker.dispatcher,
                queues=output.safe_name(worker.queues),
                streams=output.safe_name(worker.streams),
                running=worker.running,
                threads=worker.capacity,
                superseded=worker.superseded,
                started_at=output.utc(worker.started_at),
                last_beat_seconds=round(worker.silent_for, 3),
                lease_seconds=worker.lease,
            )
            for worker in workers[:limit]
        ],
        more=len(workers) > limit,
    )
