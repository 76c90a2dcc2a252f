"""Describe each worker process with the jobs that it holds. The admin and the command line render this."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final, Literal
from uuid import UUID

from django_pgbus.operations.reporting import job_status, workers_sql
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import MAX_COUNT, Count

# What happens to the jobs of an unresponsive worker: it has none, no other worker runs at all, one of their queues has no
# worker or is paused, or another worker will rerun them.
Recovery = Literal["no_jobs", "no_workers", "unserved", "paused", "rerun"]

MAX_JOBS_PER_WORKER: Final = 10
MAX_JOBS_OF_ALL_WORKERS: Final = 2_000  # When it is reached, every worker lists fewer jobs.


@dataclass(frozen=True, slots=True, kw_only=True)
class RunningJob:
    """A leased job, with the fields that `job_status.describe_running()` needs."""

    id: int
    worker: UUID
    task: str
    queue: str
    claimed_at: datetime | None
    leased_until: datetime | None
    discard_requested: bool
    seconds: float


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerJobs:
    """The jobs that one worker has held longest, the number of all its jobs, and the queues of all its jobs."""

    jobs: list[RunningJob]
    count: Count
    queues: tuple[str, ...]


NO_JOBS: Final = WorkerJobs(jobs=[], count=Count(0), queues=())


def recovery(held: WorkerJobs, snapshot: job_status.SystemSnapshot) -> tuple[Recovery, list[str]]:
    """Return whether other workers can rerun the jobs of an unresponsive worker, and the queues that prevent it."""
    if not held.count:
        return "no_jobs", []
    if not any(worker.takes_jobs for worker in snapshot.workers):
        return "no_workers", []
    if unserved_queues := snapshot.unserved(held.queues):
        return "unserved", unserved_queues
    if paused_queues := [queue for queue in held.queues if queue in snapshot.pauses.queues]:
        return "paused", paused_queues
    return "rerun", []


def running_jobs(per_worker: int = MAX_JOBS_PER_WORKER) -> dict[UUID, WorkerJobs]:
    """
    Return the leased jobs by worker id, using at most two queries. Workers without a job are omitted.

    At most `MAX_COUNT` leased jobs are read. The result can include workers that are no longer registered.
    """
    if per_worker < 1:
        raise ValueError(f"per_worker must be at least 1, got {per_worker}.")
    ids = queue_stats.running_ids()
    if not ids:
        return {}

    may_have_more = len(ids) >= MAX_COUNT
    jobs_by_worker: dict[UUID, WorkerJobs] = {}
    for row in _longest_held(ids, per_worker=per_worker, in_total=MAX_JOBS_OF_ALL_WORKERS):
        if row.worker not in jobs_by_worker:
            count = Count(row.number, more=may_have_more)
            jobs_by_worker[row.worker] = WorkerJobs(jobs=[], count=count, queues=tuple(row.queues))
        jobs_by_worker[row.worker].jobs.append(_running_job(row))
    return jobs_by_worker


def _longest_held(ids: list[int], *, per_worker: int, in_total: int) -> list[Any]:
    """Return a row for each job. It also has the number and the queues of all of its worker's jobs among `ids`."""
    return workers_sql.BY_WORKER.rows(ids=ids, most=per_worker, limit=in_total)


def _running_job(row: Any) -> RunningJob:
    return RunningJob(
        id=row.id,
        worker=row.worker,
        task=row.task,
        queue=row.queue,
        claimed_at=row.claimed_at,
        leased_until=row.leased_until,
        discard_requested=row.discard_requested,
        seconds=row.seconds,
    )


def abandoned_ids(ids: Collection[int]) -> frozenset[int]:
    """Return those of the jobs that are held by an unresponsive worker, which cannot receive a request to stop them."""
    if not ids:
        return frozenset()
    jobs = _longest_held(sorted(ids), per_worker=len(ids), in_total=len(ids))
    snapshot = job_status.read_snapshot()
    return frozenset(job.id for job in jobs if job_status.is_abandoned(job, snapshot))
