"""
Insert the rows of new jobs. Every job of a task gets here through `create()` in `tasks/create.py`.

A job without constraints or an id needs only an INSERT. Most other jobs go to the `admit` hook, which takes their
uniqueness keys and slots, and may park or refuse them.

A job's `due` is None if it is ready at once, and otherwise the time or the delay after which it may run.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from itertools import groupby
from typing import Any, Final, NamedTuple

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.storage.jobs import constraints, hooks
from django_pgbus.storage.jobs.outcomes import (
    AdmissionResult,
    Enqueued,
    NewJob,
)
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.values import from_microseconds, json_texts, microseconds_of_binary, pieces
from django_pgbus.storage.queues import insert_sql, wake
from django_pgbus.storage.queues.message import Level

MAX_ROWS_PER_INSERT: Final = 1000


class Allocation(NamedTuple):
    """A feature's replacements for the normal INSERT, which also store the new job's id in the feature's table."""

    send: Statement  # inserts a ready job
    send_later: Statement  # inserts a delayed job
    params: Mapping[str, Any]  # the additional parameters of both


def insert(jobs: Sequence[NewJob], allocation: Allocation | None = None) -> list[AdmissionResult]:
    """
    Insert jobs for `create()`, or for a hook that it has called. Use the cheapest statement that can store them.

    Only the first job is examined to choose the statement. So either each job must have an id or be ordered, or all must
    share their task, queue, priority, backend and due time.
    """
    first = jobs[0]
    if allocation is not None:
        return _insert_allocated(first, allocation)

    has_id = first.id is not None  # The id was allocated in advance, or the job is a dead letter that is being retried.
    is_plain = not has_id and first.constraints is constraints.NO_CONSTRAINTS

    # The most frequent case, a single enqueue(), has short statements of its own.
    is_one_ready_job = len(jobs) == 1 and first.due is None
    if is_one_ready_job and first.batch is None:
        if is_plain:
            return [_insert_single(insert_sql.SEND, first)]
        was_dead_letter = first.enqueued_at is not None  # Only `_admit()` keeps its errors and enqueue time.
        # Constraints without rules, such as an `on_failure` task, only have to be stored, so they need no hook.
        if has_id and not was_dead_letter and not first.constraints.rules:
            return [_insert_single(insert_sql.SEND_WITH_ID, first, id=first.id, constraints=first.constraints.text())]

    created = _insert_in_chunks(jobs) if is_plain else _admit(jobs)

    # Jobs with ids may differ from each other, so a later one can be in a batch even if the first is not.
    may_have_batch_members = first.batch is not None or has_id
    if may_have_batch_members:
        _count_batch_members(jobs, created)
    return created


def _insert_allocated(job: NewJob, allocation: Allocation) -> list[AdmissionResult]:
    """Insert one job with a feature's own statement."""
    params = {"constraints": job.constraints.text(), **allocation.params}
    if job.due is None:  # The job is ready at once.
        return [_insert_single(allocation.send, job, **params)]
    return list(_insert_later(allocation.send_later, job, payload=job.payload, **params))


def _insert_in_chunks(jobs: Sequence[NewJob]) -> list[AdmissionResult]:
    """Insert jobs without constraints atomically, with up to `MAX_ROWS_PER_INSERT` in each statement."""
    chunks = pieces([job.payload for job in jobs], MAX_ROWS_PER_INSERT)
    if len(chunks) == 1:
        return list(_insert_plain(jobs))  # One statement is atomic without a transaction around it.

    created: list[AdmissionResult] = []
    with transaction.atomic(using=database()), idle_timeout():
        for chunk in chunks:
            created += _insert_plain(jobs[chunk])
    return created


def _admit(jobs: Sequence[NewJob]) -> list[AdmissionResult]:
    """Insert the jobs that their rules accept, and return for each job either its id or why it was refused."""
    created: list[AdmissionResult] = []

    # Each call of the hook gets a run of consecutive jobs with the same due time, so the results keep the jobs' order.
    for _due, jobs_with_same_due in groupby(jobs, key=lambda job: job.due):
        results_by_feature = hooks.admit(list(jobs_with_same_due))
        created += results_by_feature[0]  # Only one feature defines this hook.
    return created


def _count_batch_members(jobs: Sequence[NewJob], created: Sequence[AdmissionResult]) -> None:
    """Add the jobs that were accepted to the counts of their batches."""
    accepted = (job for job, result in zip(jobs, created, strict=True) if isinstance(result, Enqueued))
    members = [job for job in accepted if job.batch is not None]
    if members:
        hooks.members_added(members)


def _insert_single(statement: Statement, job: NewJob, **params: Any) -> Enqueued:
    """Insert one ready job and notify the workers. `params` are passed on to the statement."""
    params.update(queue=job.queue, priority=job.priority, task=job.task, backend=job.backend, payload=job.payload)
    row = wake.insert_and_notify(statement, **params)
    return Enqueued(row.id, from_microseconds(microseconds_of_binary(row.enqueued_at)))


def _insert_plain(jobs: Sequence[NewJob]) -> list[Enqueued]:
    """Insert jobs without constraints in one statement. The jobs must differ only in their payloads."""
    first = jobs[0]
    params = {"batch": first.batch, "payloads": json_texts([job.payload for job in jobs])}
    if first.due is not None:  # The jobs are delayed.
        return _insert_later(insert_sql.SEND_LATER, first, **params)

    # Sorting by id puts the rows in the order of `jobs`.
    ready = sorted(
        insert_sql.SEND_MANY.tuples(
            queue=first.queue, priority=first.priority, task=first.task, backend=first.backend, **params
        )
    )

    # Tell the workers from which position they must search the queue to find all the new jobs.
    lowest_position = min(position for _id, position, _enqueued_at in ready)
    wake.after_commit({Level(first.queue, first.priority): lowest_position})
    return [Enqueued(id, from_microseconds(enqueued_at)) for id, _position, enqueued_at in ready]


def _insert_later(statement: Statement, first: NewJob, **params: Any) -> list[Enqueued]:
    """Insert jobs with the task, queue and due time of `first`. `params` has their payloads and other parameters."""
    level = Level(first.queue, first.priority)
    due = first.due
    rows = statement.rows(
        queue=first.queue,
        priority=first.priority,
        task=first.task,
        backend=first.backend,
        due_at=due if isinstance(due, datetime) else None,
        due_in=due if isinstance(due, timedelta) else None,
        **params,
    )

    # Jobs that are already due have gone straight to their queue, and have a position.
    positions = [row.position for row in rows if row.position is not None]
    if positions:
        wake.after_commit({level: min(positions)})
    else:
        # No job is ready, so only tell the workers in how many seconds the jobs are due. That is the same for all rows.
        wake.after_commit({level: wake.NO_READY_JOBS}, due={first.queue: rows[0].due_in})
    return [Enqueued(row.id, row.enqueued_at) for row in rows]
