"""Build and store the jobs of `on_failure` tasks."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from datetime import timedelta
from functools import partial
from typing import Any, Final

from django_pgbus.storage.formats import document
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.jobs.constraints import FailureTask
from django_pgbus.storage.jobs.outcomes import NewJob
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues import wake
from django_pgbus.tasks import create, results

JOBS_PER_STATEMENT: Final = 100


def enqueue_after(ended: Statement, ids: Sequence[int]) -> None:
    """Enqueue the `on_failure` task of each job that the statement `ended` returns, in the caller's transaction."""
    for start in range(0, len(ids), JOBS_PER_STATEMENT):
        # `create()` needs jobs that differ only in their payloads.
        by_task: dict[str, list[NewJob]] = defaultdict(list)
        for row in ended.rows(ids=list(ids[start : start + JOBS_PER_STATEMENT])):
            if task := constraints.parse_or_empty(row.constraints).on_failure:
                by_task[repr(task)].append(_job_after(row, task))
        for jobs in by_task.values():
            created = list(zip(jobs, create.create(jobs, create.LINK), strict=True))
            wake.once_committed(partial(create.announce, created))


def _job_after(row: Any, task: FailureTask) -> NewJob:
    # The error is copied, because the job may be redriven or deleted before this one runs.
    error = results.final_error(row.reason, row.errors)
    failed = document.StoredFailure(row.id, row.task, row.reason, error.exception_class_path, error.traceback)
    options = {**task.options, document.FAILURE: failed._asdict()}
    # A secret that only the failed job has marked as sensitive may arrive under another name, so mask every argument.
    if not set(document.options_in(row.payload).sensitive) <= set(options.get("sensitive", ())):
        options["sensitive"] = ["*"]
    return NewJob(
        task=task.task,
        payload=document.on_failure_payload(row.payload, options),
        queue=task.queue,
        priority=task.priority,
        backend=task.backend,
        due=timedelta(seconds=task.due_in) if task.due_in else None,
        constraints=constraints.parse_or_empty(task.constraints),
    )
