"""
Store the jobs that `on_cancel()` registers, and enqueue them when their workflow is discarded.

That happens if the workflow is cancelled, expires, or is given up as a dead letter.

A row describes its job completely, so enqueueing it imports no task. One transaction deletes the row and inserts the job,
which therefore happens once, whichever process gets there first.

If a step that is not atomic registers a job and then runs again, the first registration stays.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.jobs.outcomes import NewJob
from django_pgbus.storage.postgres.idle_transactions import atomically
from django_pgbus.storage.postgres.values import numbers
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.walking import JOB_TABLES, Walk
from django_pgbus.tasks import create
from django_pgbus.workflows import compensations_sql as sql

ROWS_PER_PAGE: Final = 500
MAX_PAGES: Final = 10  # per run of the sweep
JOBS_PER_TRANSACTION: Final = 500


def add(workflow: int, name: str, job: NewJob) -> None:
    """Register a job, in the transaction that stores its step. Locks: none."""
    sql.ADD.execute(
        job=workflow,
        name=name,
        task=job.task,
        queue=job.queue,
        priority=job.priority,
        backend=job.backend,
        payload=job.payload,
        constraints=job.constraints.text(),
        due_at=job.due if isinstance(job.due, datetime) else None,
        due_in=job.due if isinstance(job.due, timedelta) else None,
    )


def withdraw(run: Delivery, name: str) -> bool:
    """Delete a registered job, if it exists. Return False if the lease is lost. Locks: messages, compensations, steps."""
    return bool(sql.WITHDRAW.tuples(job=run.id, delivery=run.delivery, claimed_at=run.claimed_at, name=name))


def settle(workflows: Sequence[int]) -> int:
    """
    Enqueue the compensations of discarded workflows, delete those of successful ones, and return the number enqueued.

    Call this in a transaction. Workflows that have not ended may be passed too.

    Locks: compensations (skipping), steps.
    """
    rows = sql.SETTLE.rows(jobs=numbers(workflows)) if workflows else []
    jobs = [
        NewJob(
            id=row.id,
            task=row.task,
            payload=row.payload,
            queue=row.queue,
            priority=row.priority,
            backend=row.backend,
            due=row.due_at or row.due_in,
            constraints=constraints.parse_or_empty(row.constraints),
        )
        for row in rows
    ]
    # `task_enqueued` is sent after the commit, so that a receiver cannot break this transaction.
    if enqueued := list(zip(jobs, create.create(jobs, create.LINK), strict=True)):
        wake.once_committed(lambda: create.announce(enqueued))
    return len(enqueued)


def settle_in_chunks(workflows: Sequence[int]) -> int:
    """Call `settle()` in separate transactions. Locks: compensations (skipping), steps."""
    count = 0
    for start in range(0, len(workflows), JOBS_PER_TRANSACTION):
        count += atomically(partial(settle, workflows[start : start + JOBS_PER_TRANSACTION]))
    return count


class Unsettled:
    """
    The sweep for compensations that the end of their workflow has left behind.

    That happens if the workflow is ended by a run that has not reached its on_cancel(), and so knows of none.
    """

    def __init__(self) -> None:
        self._walk = Walk(0, ("compensations", *JOB_TABLES))

    def sweep(self) -> int:
        """Check the next workflows, and return the number of jobs enqueued. Locks: compensations (skipping), steps."""
        ids = []
        for after in self._walk.pages(MAX_PAGES):
            page = [id for (id,) in sql.NEXT_JOBS.tuples(after=after, limit=ROWS_PER_PAGE)]
            self._walk.move_past(page, ROWS_PER_PAGE)
            ids += page
        return settle_in_chunks(sorted(set(ids)))
