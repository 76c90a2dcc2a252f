"""Describe each worker process with the jobs that it holds. The admin and the command line render this."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Final, Literal
from uuid import UUID

from django_pgbus.queues import stats as queue_stats
from django_pgbus.queues.stats import MAX_COUNT, Count
from django_pgbus.reporting import job_status, workers_sql

Recovery = Literal["no_jobs", "no_workers", "unserved", "paused", "rerun"]

MAX_JOBS_PER_WORKER: Final = 10
MAX_LISTED_JOBS: Final = 2_000  # over all workers; when it is reached, every worker lists fewer jobs


@dataclass(frozen=True, slots=True, kw_only=True)
class RunningJob:
    """A leased job. `seconds` is the time since the claim. `job_status.describe_running()` returns its status."""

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


def recovery(held: WorkerJobs, now: job_status.SystemSnapshot) -> tuple[Recovery, list[str]]:
    """Return whether other workers can rerun the jobs of an unresponsive worker, and the queues that prevent it."""
    if not held.count:
        return "no_jobs", []
    if not any(worker.takes_jobs for worker in now.workers):
        return "no_workers", []
    if unserved := now.unserved(held.queues):
        return "unserved", unserved
    paused = [queue for queue in held.queues if queue in now.pauses.queues]
    return "paused" if paused else "rerun", paused


def running_jobs(per_worker: int = MAX_JOBS_PER_WORKER) -> dict[UUID, WorkerJobs]:
    """
    Return the leased jobs by worker id, using at most two queries. Workers without a job are omitted.

    At most `MAX_COUNT` leased jobs are read. The result can include workers that are no longer registered.
    """
    if per_worker < 1:
        raise ValueError(f"per_worker must be at least 1, got {per_worker}.")
    ids = queue_stats.running_ids()
    found: dict[UUID, WorkerJobs] = {}
    for row in workers_sql.BY_WORKER.rows(ids=ids, most=per_worker, limit=MAX_LISTED_JOBS) if ids else ():
        fields = row._asdict()
        count, queues = Count(fields.pop("number"), len(ids) >= MAX_COUNT), tuple(fields.pop("queues"))
        found.setdefault(row.worker, WorkerJobs(jobs=[], count=count, queues=queues)).jobs.append(RunningJob(**fields))
    return found


def abandoned_ids(ids: Collection[int]) -> frozenset[int]:
    """Return those of the jobs that are held by an unresponsive worker, which cannot receive a request to stop them."""
    if not ids:
        return frozenset()
    jobs = workers_sql.BY_WORKER.rows(ids=sorted(ids), most=len(ids), limit=len(ids))
    now = job_status.read_snapshot()
    return frozenset(job.id for job in jobs if job_status.is_abandoned(job, now))
