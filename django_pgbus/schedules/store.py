"""Read and write rows of pgbus_schedules."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from django.db import connections, transaction

from django_pgbus.conf import database
from django_pgbus.schedules import sql
from django_pgbus.schedules.definition import Definition, Target
from django_pgbus.schedules.history import History
from django_pgbus.schedules.timing import Timing
from django_pgbus.storage.postgres.after_commit import CommitHook, shared_hook
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.values import from_microseconds
from django_pgbus.storage.queues import wake
from django_pgbus.tasks.middleware import Tenant

NOTIFICATION = "schedules"
# A trigger puts this before the backend's alias, so that a worker that would ignore the tenant cannot fire the schedule.
_TENANT_MARK = "runs in a tenant:"


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredSchedule:
    """A row of pgbus_schedules. `next_slot` is the first slot that was neither fired nor skipped."""

    id: int
    definition: Definition
    declared_by: list[str] | None  # the code versions that declare it as it is stored; None if created at run time
    removed_at: datetime | None
    paused: bool
    next_slot: datetime
    last_slot: datetime | None
    last_job_id: int | None
    history: History = field(repr=False)  # the slots that were fired, and the most recent jobs
    skips: str | None = field(repr=False)  # the most recently skipped slots, as JSON
    error: str = field(repr=False)  # a traceback while the schedule cannot be fired, or else ""
    tenant: Tenant | None = None  # the tenant that created it
    runs_in_tenant: bool = False

    @property
    def name(self) -> str:
        """The row's unique name, which for a renamed task can differ from the name in the code."""
        return self.definition.name

    @property
    def is_in_code(self) -> bool:
        """Whether @recurring declared the schedule and some worker's code still has it."""
        return self.declared_by is not None and self.removed_at is None


def read_row(row: Any) -> StoredSchedule:
    """Convert a row with the columns of `sql._ROW`, in which times are microseconds since 1970 and JSON is text."""
    return StoredSchedule(
        id=row.id,
        definition=definition_of(row),
        declared_by=None if row.declared_by is None else json.loads(row.declared_by),
        removed_at=None if row.removed_at is None else from_microseconds(row.removed_at),
        paused=row.paused,
        next_slot=from_microseconds(row.next_slot),
        last_slot=None if row.last_slot is None else from_microseconds(row.last_slot),
        last_job_id=row.last_job_id,
        history=History.of(row),
        skips=row.skips,
        error=row.error,
        tenant=Tenant(row.tenant, row.tenant_id) if row.tenant else None,
        runs_in_tenant=row.runs_in_tenant,
    )


def definition_of(row: Any) -> Definition:
    """Return the definition in a row or a model instance. It is not validated again."""
    backend = (row.backend or "").removeprefix(_TENANT_MARK) or None
    return Definition(
        name=row.name,
        target=Target(path=row.task, backend=backend, queue=row.queue, priority=row.priority),
        payload=row.payload,
        timing=Timing(cron=row.cron, every=row.every, timezone=row.timezone),
        missed=row.missed,
        max_missed=row.max_missed,
        overlap=row.overlap,
    )


def database_now() -> datetime:
    """Return the time at which this statement began, so that it advances within a transaction too."""
    return from_microseconds(sql.NOW.row().now)


def find(names: Iterable[str]) -> dict[str, StoredSchedule]:
    """Return the schedules that exist, by name. Locks: none."""
    return {row.name: read_row(row) for row in sql.FIND.rows(names=list(names))}


def lock(name: str) -> StoredSchedule | None:
    """Wait for any other transaction that has the row. Return None if it does not exist. Locks: schedules."""
    row = sql.LOCK.row(name=name)
    return None if row is None else read_row(row)


def lock_or_insert(
    definition: Definition, declared_by: list[str] | None, since: datetime | None = None
) -> StoredSchedule | None:
    """
    Return the locked schedule of this name, or insert the definition and return None.

    A new schedule counts from `since`, or else from now. Locks: schedules.
    """
    while (stored := lock(definition.name)) is None:
        first_slot = definition.timing.next_slot(since or database_now())
        if _write_and_notify(sql.INSERT.execute, definition, declared_by, first_slot):
            return None
        # Another transaction has inserted this name meanwhile, so lock its row.
    return stored


def update(
    stored: StoredSchedule, definition: Definition, declared_by: list[str] | None, *, restart: bool = False
) -> None:
    """
    Replace the definition of a locked schedule.

    If the timing has changed or `restart` is set, the next run time is computed from now. Otherwise a run that is due
    stays due.
    """
    next_slot = stored.next_slot
    if restart or definition.timing != stored.definition.timing:
        # Read the clock only now, with the row locked, so that the next run time is later than any that a worker has
        # already enqueued.
        next_slot = definition.timing.next_slot(database_now())
    _write_and_notify(sql.UPDATE.execute, definition, declared_by, next_slot)


def add_version(rows: Sequence[StoredSchedule], version: str) -> bool:
    """
    Record that a code version declares these schedules as they are. Return False if one was locked or has changed since.

    The statement opens no transaction, so a frozen worker cannot keep all schedules locked. Locks: schedules (skipping).
    """
    if not rows:
        return True
    # A new definition replaces `declared_by`, so the statement detects a changed row by comparing that column.
    compared_versions = [json.dumps(row.declared_by) for row in rows]
    updated_count = sql.ADD_VERSION.execute(version=version, ids=[row.id for row in rows], seen=compared_versions)
    if updated_count:
        with transaction.atomic(using=database()), idle_timeout():
            notify_workers()
    return updated_count == len(rows)


def notify_workers() -> None:
    """Tell workers after the commit that a schedule may be due sooner than they expect. Call it inside atomic()."""
    shared_hook(connections[database()], _Notification)


def _write_and_notify(
    run_statement: Callable[..., int], definition: Definition, declared_by: list[str] | None, next_slot: datetime
) -> bool:
    target = definition.target
    timing = definition.timing
    row_count = run_statement(
        name=definition.name,
        task=target.path,
        payload=definition.payload,
        backend=target.backend,
        queue=target.queue,
        priority=target.priority,
        cron=timing.cron,
        every=timing.every,
        timezone=timing.timezone,
        missed=definition.missed,
        max_missed=definition.max_missed,
        overlap=definition.overlap,
        declared_by=None if declared_by is None else json.dumps(declared_by),
        next_slot=next_slot,
    )
    notify_workers()
    return bool(row_count)


class _Notification(CommitHook):
    """An on-commit hook that sends one NOTIFY per transaction, however many schedules it changed."""

    def run(self) -> None:
        wake.notify([[NOTIFICATION]])
