"""`pgbus workers`: the worker processes and the jobs that they run."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from django_pgbus.management.cli import console
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand
from django_pgbus.management.cli.console import Terminal
from django_pgbus.reporting.workers import NO_JOBS, WorkerJobs, running_jobs
from django_pgbus.worker import stats
from django_pgbus.worker.stats import Health, WorkerStats

HEALTH_NAMES: Final = {
    Health.BEATING: "healthy",
    Health.DEAF: "polling",
    Health.DRAINING: "stopping",
    Health.SILENT: "unresponsive",
}


def _declare(parser: ArgumentParser) -> None:
    shared.add_limit(parser, "jobs of each worker", 10)


def _run(terminal: Terminal, options: Options) -> None:
    running = running_jobs(per_worker=shared.limit(options))
    terminal.result(
        {"workers": [_worker(worker, running.get(worker.id, NO_JOBS)) for worker in stats.workers()]}, _render
    )


def _worker(worker: WorkerStats, claimed: WorkerJobs) -> Document:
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
    if not (workers := document["workers"]):
        terminal.note("No workers are registered. Start one with `manage.py runworker`.")
        return
    terminal.table(
        ("worker", "health", "~queues", "~streams", ">threads", ">jobs", ">last heartbeat"),
        (
            (
                *(worker[field] for field in ("label", "health", "queues", "streams", "threads", "claimed")),
                f"{console.duration(worker['heartbeat_seconds'])} ago",
            )
            for worker in workers
        ),
    )
    jobs = [
        (
            worker["label"],
            *(job[field] for field in ("id", "task", "queue")),
            console.duration(job["seconds"]),
            "worker unresponsive" if worker["health"] == HEALTH_NAMES[Health.SILENT] else "",
        )
        for worker in workers
        for job in worker["jobs"]
    ]
    if jobs:
        terminal.line()
        terminal.table(("worker", ">job", "~task", "queue", ">run time", "note"), jobs)
    if len(jobs) < sum(worker["claimed"].number for worker in workers):
        terminal.note("Only each worker's longest-running jobs are listed. Raise --limit to see more.")


WORKERS: Final = Subcommand(
    name="workers", help="List the worker processes and the jobs that they run.", declare=_declare, run=_run
)
