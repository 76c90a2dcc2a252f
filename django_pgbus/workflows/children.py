"""Find the child jobs of `gather()`, and their parents."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from django_pgbus.workflows import children_sql, mailbox

SUCCEEDED: Final = "succeeded"
PENDING: Final = "pending"
# Children can add jobs to their batch. At least this many failures of such jobs are reported.
MAX_OTHER_FAILURES: Final = 1000


class ChildState(NamedTuple):
    """The state of a child. `error` is the path of its last exception's class, and `size` that of its result in bytes."""

    id: int
    state: str  # pending, succeeded, dead, cancelled, expired or missing
    task: str | None
    error: str | None
    size: int


def wake_key(batch: int) -> str:
    """Return the key of the message that wakes the parent when this batch finishes."""
    return mailbox.reserved_key(f"batch:{batch}")


def lock_parent(job: int) -> bool:
    """Delay cancel requests until the transaction ends, and return whether the job already has one. Locks: messages."""
    return any(requested for (requested,) in children_sql.LOCK_PARENT.tuples(job=job))


def states(ids: Sequence[int], batch: int) -> dict[int, ChildState]:
    """Return the states of these jobs and of the batch's other failed members, by id."""
    rows = children_sql.STATES.tuples(ids=list(ids), batch=batch, limit=len(ids) + MAX_OTHER_FAILURES)
    return {row[0]: ChildState(*row) for row in rows}


def results(ids: Sequence[int]) -> dict[int, str | None]:
    """Return the encoded results of those of the jobs that succeeded, by id."""
    return dict(children_sql.RESULTS.tuples(ids=list(ids)))


def of_parents(parents: Iterable[int]) -> list[int]:
    """Return the ids of the children whose results these jobs have not stored. Some of them may have ended."""
    return [id for (id,) in children_sql.OF_PARENTS.tuples(parents=sorted(parents))]


def discarded_parents(batches: Sequence[int]) -> list[int]:
    """Return the ids of the discarded jobs whose children form one of these batches."""
    return [id for (id,) in children_sql.DISCARDED_PARENTS.tuples(batches=list(batches))] if batches else []
