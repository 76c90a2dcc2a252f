"""
Types for the rows that the lifecycle's statements return.

`Statement.rows()` returns named tuples. These protocols declare their columns for the type checker and cost nothing at
run time. Keep them in step with the statements that their docstrings name.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import Protocol
from uuid import UUID

from django_pgbus.queues import wake


class ReadyRow(Protocol):
    """A job that has just become ready, as returned by RUN_NOW, REDRIVE, REQUEUE_EXPIRED and PROMOTE."""

    id: int
    queue: str
    priority: int
    suspect: bool
    position: int


class RequeuedRow(ReadyRow, Protocol):
    """A claimed job that was put back in its queue, as returned by REQUEUE."""

    constrained: bool
    event_id: UUID | None


class DiscardedRow(Protocol):
    """A job that was archived as discarded, as returned by DISCARD_READY, DISCARD_DELAYED and DISCARD_MARKED."""

    id: int
    delivery: int
    constrained: bool
    batch_id: int | None
    event_id: UUID | None
    is_parent: bool  # whether the job is a workflow with child jobs; not returned by DISCARD_MARKED


class LeaseStateRow(Protocol):
    """The state of a job's lease, as returned by LEASE_STATES."""

    id: int
    delivery: int
    started: bool
    leased: bool
    lease_expired: bool | None  # whether the lease has expired; may be None if there is no lease


class StoredJobRow(Protocol):
    """The columns that all job tables share, as returned by LOCK_DEAD. JSON columns are not decoded."""

    id: int
    queue: str
    priority: int
    task: str
    backend: str
    payload: str
    delivery: int
    errors: str | None
    constraints: str | None
    enqueued_at: datetime
    batch_id: int | None
    event_id: UUID | None
    topic: str | None


class FoundJobRow(StoredJobRow, Protocol):
    """A job and its state, from whichever table holds it, as returned by FIND."""

    state: str  # ready, running, delayed, parked, succeeded, discarded, skipped or dead
    attempts: int
    started_at: datetime | None
    finished_at: datetime | None
    result: str | None
    worker: UUID | None
    note: str  # depends on `state`: why the job is delayed or dead, what it waits for, or the note archived with it


def notify_ready(rows: Iterable[ReadyRow]) -> None:
    """Notify workers of these jobs after the caller's transaction commits."""
    wake.wake_after_commit((row.queue, row.priority, row.suspect, row.position) for row in rows)
