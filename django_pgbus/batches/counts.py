"""
Count the members of batches.

A transaction that enqueues or ends members inserts a row into `pgbus_batch_counts`, so it never waits for the batch's
row. `fold()` later adds those rows to the totals in the batch's row, and deletes them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from django_pgbus.batches import sql

# Above this many count rows, folding them is cheaper than summing them again each time a member ends.
FOLD_THRESHOLD_ROWS: Final = 100
MAX_FOLD_ROWS: Final = 10_000  # per statement


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchTotals:
    """The numbers of jobs in a batch, where `total = outstanding + succeeded + failed`."""

    id: int
    total: int
    succeeded: int
    failed: int
    finished_at: datetime | None = None
    rows: int = 0  # the count rows that are not folded yet

    @property
    def outstanding(self) -> int:
        """Return how many members are still ready, running, delayed or parked."""
        return max(0, self.total - self.succeeded - self.failed)


def count(
    *, added: Iterable[int | None] = (), succeeded: Iterable[int | None] = (), failed: Iterable[int | None] = ()
) -> None:
    """
    Count jobs in their batches, in the transaction that enqueues or ends them.

    Pass one batch id per job, or None for a job outside a batch. Locks: none.
    """
    counters = {"added": Counter(added), "succeeded": Counter(succeeded), "failed": Counter(failed)}
    ids = sorted({id for counter in counters.values() for id in counter if id is not None})
    if len(ids) == 1:
        sql.COUNT_ONE.execute(batch=ids[0], **{column: counter[ids[0]] for column, counter in counters.items()})
    elif ids:
        arrays = {column: [counter[id] for id in ids] for column, counter in counters.items()}
        sql.COUNT.execute(batches=ids, **arrays)


def totals(ids: Iterable[int]) -> list[BatchTotals]:
    """Read from one snapshot and without locking, including the count rows. A batch that does not exist is left out."""
    return [BatchTotals(**row._asdict()) for row in sql.MEMBER_TOTALS.rows(ids=sorted(ids))]


def fold(id: int) -> BatchTotals:
    """
    Fold all count rows of a batch that the caller has locked, and return the new totals.

    Locks: batches, batch_counts.
    """
    while True:
        row = sql.FOLD.row(id=id, limit=MAX_FOLD_ROWS)
        if row.rows < MAX_FOLD_ROWS:
            return BatchTotals(id=row.id, total=row.total, succeeded=row.succeeded, failed=row.failed)


def lock_unfinished(ids: Sequence[int]) -> list[int]:
    """Return the ids that were locked, without finished batches and those that others hold. Locks: batches (SKIP LOCKED)."""
    return [id for (id,) in sql.LOCK_UNFINISHED.tuples(ids=sorted(ids))]


def unfinished(after: int, limit: int) -> list[int]:
    """Return one page of ids for a sweep, in ascending order. `after` is the last id of the previous page."""
    return [id for (id,) in sql.UNFINISHED.tuples(after=after, limit=limit)]


def missing_members(ids: Sequence[int]) -> dict[int, int]:
    """Return {batch id: number of missing jobs} for the given batches whose unfinished jobs have all been deleted."""
    return dict(sql.FIND_MISSING_MEMBERS.tuples(ids=sorted(ids))) if ids else {}
