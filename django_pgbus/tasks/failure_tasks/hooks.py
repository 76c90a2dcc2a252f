"""What `on_failure` does when the engine calls it. See `storage/jobs/hooks.py`."""

from __future__ import annotations

from collections.abc import Sequence

from django_pgbus.storage.jobs.outcomes import EndedJob
from django_pgbus.tasks.failure_tasks import sql
from django_pgbus.tasks.failure_tasks.enqueueing import enqueue_after


def on_end(jobs: Sequence[EndedJob]) -> None:
    """Enqueue the `on_failure` tasks of the jobs that have ended without success."""
    if jobs := [job for job in jobs if job.has_failure_task]:
        enqueue_after(sql.DEAD, [job.id for job in jobs if job.state == "dead"])
        enqueue_after(sql.DISCARDED, [job.id for job in jobs if job.state == "discarded"])
