"""
Keep an expired job from refusing a new one: the enqueue takes its key or slot, and archives it.

After a refusal, `admission.py` looks for expired holders. If there are any, it archives them and tries the enqueue again.
A job that is parked for a slot counts as a holder here, because it counts towards the limit.

A worker checks the deadline after each claim. A job that is seen waiting after its deadline, or that was claimed after it,
therefore never starts, and needs neither key nor slot. So the enqueue never waits for such a job's row. If a worker has
claimed the job or another transaction has locked it, the enqueue takes what it needs and leaves the job for them to end.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime
from functools import partial
from typing import Any, NamedTuple

from django_pgbus.concurrency import semaphore_slots
from django_pgbus.limits import expiry_sql as sql
from django_pgbus.limits.promoting import promote_parked_after_commit
from django_pgbus.runtime.execution import concluding
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.end import end
from django_pgbus.storage.jobs.outcomes import EndedJob, NewJob
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues import wake
from django_pgbus.tasks.lookup import task_at


class FullLimit(NamedTuple):
    """A concurrency limit that has refused new jobs."""

    to: int  # the number of its slots
    refused: int  # how many jobs of this enqueue it has refused


class Holders(NamedTuple):
    """What has become of the jobs that have refused new ones."""

    expired: dict[int, datetime]  # {job id: enqueue time}
    some_have_ended: bool  # whether any holder has gone since the refusal


def should_check_holders(job: NewJob) -> bool:
    """
    Return whether to look for expired holders if this job is refused.

    That costs a statement, which tasks without deadlines must not pay. The holders are usually jobs like the new one, so
    they are checked only if the new job or its task sets `expires`.
    """
    if options_in(job.payload).expires is not None:
        return True

    # A retried dead letter has lost its own deadline, so ask its task. Such a job is built from a stored row and has no
    # `call`, so the task is looked up by its path, which may find nothing.
    task = job.call.task if job.call else task_at(job.task)
    return getattr(task, "expires", None) is not None


def examine(key_holders: set[int], full_limits: dict[str, FullLimit]) -> Holders:
    """
    Find the expired jobs that keep new jobs from being enqueued, with one statement.

    key_holders: the ids of the jobs that hold the wanted uniqueness keys.
    full_limits: the limits that have refused jobs, by concurrency key.
    """
    rows = sql.FIND_HOLDERS.rows(
        ids=sorted(key_holders), semaphores=list(full_limits), limits=[limit.to for limit in full_limits.values()]
    )
    key_holder_rows = []
    rows_by_semaphore: dict[str, list[Any]] = defaultdict(list)
    for row in rows:
        if row.semaphore is None:  # The job holds a uniqueness key. The other rows name a concurrency key.
            key_holder_rows.append(row)
        else:
            rows_by_semaphore[row.semaphore].append(row)

    expired = [row for row in key_holder_rows if _has_expired(row)]
    some_have_ended = len(key_holder_rows) < len(key_holders)  # A job that has ended has no row.

    for key, limit in full_limits.items():
        holder_rows = rows_by_semaphore[key]
        # Take only as many expired jobs as must go for the refused ones to fit, oldest first. With a limit of 5, 5 holders
        # and 2 refused jobs, that is 2.
        slots_needed = max(0, len(holder_rows) + limit.refused - limit.to)
        expired += [row for row in holder_rows if _has_expired(row)][:slots_needed]
        if len(holder_rows) < limit.to:  # The limit was full when it refused the jobs.
            some_have_ended = True

    return Holders(expired={row.id: row.enqueued_at for row in expired}, some_have_ended=some_have_ended)


def has_expired_or_ended(holder: int) -> bool:
    """Return whether a new job would get the uniqueness key that this job has held, because it has expired or ended."""
    holders = examine({holder}, {})
    return bool(holders.expired) or holders.some_have_ended


def _has_expired(row: Any) -> bool:
    """Return whether the job in a row of FIND_HOLDERS will never run: its deadline passed before a worker claimed it."""
    deadline = options_in(row.payload_prefix).deadline(row.enqueued_at)
    return deadline is not None and deadline <= row.earliest_start


def archive_ready_and_delayed(expired: dict[int, datetime]) -> list[EndedJob]:
    """Archive the ready and delayed jobs among `expired`. Locks: messages (skipping), delayed (skipping)."""
    return _archive(sql.ARCHIVE_READY, expired) + _archive(sql.ARCHIVE_DELAYED, expired)


def free_slots_and_archive_parked(expired: dict[int, datetime]) -> list[EndedJob]:
    """Free the slots of `expired`, and archive the parked ones. Locks: semaphore_slots, blocked_executions (skipping)."""
    concurrency_keys = semaphore_slots.free(sorted(expired))
    promote_parked_after_commit(concurrency_keys)  # Parked jobs get any slot that the new jobs leave unused.
    return _archive(sql.ARCHIVE_PARKED, expired)


def _archive(statement: Statement, expired: dict[int, datetime]) -> list[EndedJob]:
    """
    Archive those of the `expired` jobs that wait in the statement's table, and return them for `end_archived()`.

    `expired` is {job id: enqueue time}. The statement skips a job whose enqueue time, and so its deadline, has changed.
    """
    if not expired:
        return []
    rows = statement.rows(ids=list(expired), enqueued_at=list(expired.values()))
    return [EndedJob.from_row(row) for row in rows]


def end_archived(archived: Sequence[EndedJob]) -> None:
    """Let the features clean up after the archived jobs, and report each as expired after the commit."""
    end(archived)
    if archived:
        wake.once_committed(partial(_report_expired, [job.id for job in archived]))


def _report_expired(ids: Sequence[int]) -> None:
    """Report archived jobs as expired, as the workers that claimed them would otherwise have done."""
    for delivery in recover.read_archived(ids):
        concluding.expired_while_waiting(delivery)
