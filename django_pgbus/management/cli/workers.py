"""`pgbus workers`: the worker processes and the jobs that they run."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from django_pgbus.management.cli.base import Document, Options, Subcommand
from django_pgbus.management.cli.console import Terminal
from django_pgbus.management.cli.layout import align_right, duration, may_shorten
from django_pgbus.management.cli.options import add_limit, read_limit
from django_pgbus.operations.reporting.workers import NO_JOBS, WorkerJobs, running_jobs
from django_pgbus.worker import stats
from django_pgbus.worker.stats import Health, WorkerStats

DEFAULT_LIMIT: Final = 10
HEALTH_NAMES: Final = {
    Health.BEATING: "healthy",
    Health.DEAF: "polling",
    Health.DRAINING: "stopping",
    Health.SILENT: "unresponsive",
}


def _add_arguments(parser: ArgumentParser) -> None:
    add_limit(parser, "jobs of each worker", DEFAULT_LIMIT)


def _run(terminal: Terminal, options: Options) -> None:
    jobs_by_worker = running_jobs(per_worker=read_limit(options))
    workers = [_worker_document(worker, jobs_by_worker.get(worker.id, NO_JOBS)) for worker in stats.workers()]
    terminal.result({"workers": workers}, _render)


def _worker_document(worker: WorkerStats, claimed: WorkerJobs) -> Document:
    return {
        "id": worker.id,
        "name": worker.name,
        "label": worker.label,
        "host": worker.host,
        "pid": worker.pid,
        "version": worker.version,
        "health": HEALTH_NAMES[worker.health],
        "queues": worker.queues,
        "streams": worker.streams,
        "threads": worker.capacity,
        "started_at": worker.started_at,
        "heartbeat_seconds": worker.silent_for,
        "claimed": claimed.count,
        "jobs": [{"id": job.id, "task": job.task, "queue": job.queue, "seconds": job.seconds} for job in claimed.jobs],
    }


def _render(terminal: Terminal, document: Document) -> None:
    workers = document["workers"]
    if not workers:
        terminal.note("No workers are registered. Start one with `manage.py runworker`.")
        return
    terminal.table([_worker_row(worker) for worker in workers])

    job_rows = [_job_row(job, worker) for worker in workers for job in worker["jobs"]]
    if job_rows:
        terminal.line()
        terminal.table(job_rows)
    if len(job_rows) < sum(worker["claimed"].number for worker in workers):
        terminal.note("Only each worker's longest-running jobs are listed. Raise --limit to see more.")


def _worker_row(worker: Document) -> dict[str, object]:
    return {
        "worker": worker["label"],
        "health": worker["health"],
        may_shorten("queues"): worker["queues"],
        may_shorten("streams"): worker["streams"],
        align_right("threads"): worker["threads"],
        align_right("jobs"): worker["claimed"],
        align_right("last heartbeat"): f"{duration(worker['heartbeat_seconds'])} ago",
    }


def _job_row(job: Document, worker: Document) -> dict[str, object]:
    return {
        "worker": worker["label"],
        align_right("job"): job["id"],
        may_shorten("task"): job["task"],
        "queue": job["queue"],
        align_right("run time"): duration(job["seconds"]),
        "note": "worker unresponsive" if worker["health"] == HEALTH_NAMES[Health.SILENT] else "",
    }


WORKERS: Final = Subcommand(
    name="workers", help="List the worker processes and the jobs that they run.", add_arguments=_add_arguments, run=_run
)
