"""
Keep an expired job from refusing a new one: the enqueue takes its key or slot, and archives it.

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
from django_pgbus.execution import concluding
from django_pgbus.formats.document import options_in
from django_pgbus.jobs import recover
from django_pgbus.jobs.end import end
from django_pgbus.jobs.outcomes import EndedJob, NewJob
from django_pgbus.limits import expiry_sql as sql
from django_pgbus.limits.promoting import promote_parked_after_commit
from django_pgbus.postgres import Statement
from django_pgbus.queues import wake
from django_pgbus.tasks.lookup import task_at


class FullLimit(NamedTuple):
    """A concurrency limit of `to` jobs that has refused `refused` new ones."""

    to: int
    refused: int


class Holders(NamedTuple):
    """What has become of the jobs that have refused new ones."""

    expired: dict[int, datetime]  # {id: enqueue time}
    some_have_ended: bool


def applies_to(job: NewJob) -> bool:
    """Return whether to look for expired holders if this job is refused. Other jobs must not pay for that statement."""
    if options_in(job.payload).expires is not None:
        return True
    task = job.call.task if job.call else task_at(job.task)  # A retried dead letter has lost its own deadline.
    return getattr(task, "expires", None) is not None


def examine(key_holders: set[int], full: dict[str, FullLimit]) -> Holders:
    """Find the expired jobs among `key_holders`, and as many under each concurrency key as the refused jobs need."""
    rows = sql.FIND_HOLDERS.rows(
        ids=sorted(key_holders), semaphores=list(full), limits=[limit.to for limit in full.values()]
    )
    by_semaphore: dict[str | None, list[Any]] = defaultdict(list)
    for row in rows:
        by_semaphore[row.semaphore].append(row)
    expired = list(filter(_has_expired, by_semaphore[None]))
    some_have_ended = len(by_semaphore[None]) < len(key_holders)
    for key, limit in full.items():
        counted = by_semaphore[key]
        too_many = max(0, len(counted) + limit.refused - limit.to)
        expired += list(filter(_has_expired, counted))[:too_many]
        some_have_ended |= len(counted) < limit.to
    return Holders({row.id: row.enqueued_at for row in expired}, some_have_ended)


def yields_key(holder: int) -> bool:
    """Return whether a new job would get the uniqueness key that this job has held, because it has expired or ended."""
    found = examine({holder}, {})
    return bool(found.expired) or found.some_have_ended


def _has_expired(row: Any) -> bool:
    deadline = options_in(row.head).deadline(row.enqueued_at)
    return deadline is not None and deadline <= row.starts_from


def archive_queued(expired: dict[int, datetime]) -> list[EndedJob]:
    """Archive the ready and delayed jobs among `expired`. Locks: messages (skipping), delayed (skipping)."""
    return _archive(sql.ARCHIVE_READY, expired) + _archive(sql.ARCHIVE_DELAYED, expired)


def make_room(expired: dict[int, datetime]) -> list[EndedJob]:
    """Free the slots of `expired`, and archive the parked ones. Locks: semaphore_slots, blocked_executions (skipping)."""
    promote_parked_after_commit(semaphore_slots.free(sorted(expired)))
    return _archive(sql.ARCHIVE_PARKED, expired)


def _archive(statement: Statement, expired: dict[int, datetime]) -> list[EndedJob]:
    if not expired:
        return []
    return [EndedJob.from_row(row) for row in statement.rows(ids=list(expired), enqueued_at=list(expired.values()))]


def finish(archived: Sequence[EndedJob]) -> None:
    """Let the features clean up after the archived jobs, and report each after the commit."""
    end(archived)
    for job in archived:
        wake.once_committed(partial(_report, job.id))


def _report(id: int) -> None:
    if delivery := recover.read_archived(id):
        concluding.expired_while_waiting(delivery)
