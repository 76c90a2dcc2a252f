"""Count the jobs in each batch (its members)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from django_pgbus.batches import sql

# Once a batch has this many rows in `pgbus_batch_counts`, they are merged into its `pgbus_batches` row. That is cheaper
# than summing them again each time one of its jobs ends.
FOLD_THRESHOLD_ROWS: Final = 100
# The maximum number of `pgbus_batch_counts` rows that one statement merges into a batch's own row.
MAX_FOLD_ROWS: Final = 10_000


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchTotals:
    """The numbers of jobs in a batch, where `total = outstanding + succeeded + failed`."""

    id: int
    total: int
    succeeded: int
    failed: int
    finished_at: datetime | None = None
    rows: int = 0

    @property
    def outstanding(self) -> int:
        """Return how many of the batch's jobs have neither succeeded nor failed yet."""
        return max(0, self.total - self.succeeded - self.failed)


def count(
    *, added: Iterable[int | None] = (), succeeded: Iterable[int | None] = (), failed: Iterable[int | None] = ()
) -> None:
    """
    Count jobs in their batches, in the transaction that enqueues or ends them.

    Pass one batch id per job, or None for a job outside a batch. Locks: none.
    """
    counters = {"added": Counter(added), "succeeded": Counter(succeeded), "failed": Counter(failed)}
    batches = sorted({batch for counter in counters.values() for batch in counter if batch is not None})
    if len(batches) == 1:
        sql.COUNT_ONE.count(batch=batches[0], **{name: counter[batches[0]] for name, counter in counters.items()})
    elif batches:
        sql.COUNT.count(
            batches=batches, **{name: [counter[id] for id in batches] for name, counter in counters.items()}
        )


def totals(ids: Iterable[int]) -> list[BatchTotals]:
    """Return the total, succeeded and failed job counts of these batches, read from one snapshot and without locking."""
    return [BatchTotals(**row._asdict()) for row in sql.MEMBER_TOTALS.rows(ids=sorted(ids))]


def fold(id: int) -> BatchTotals:
    """
    Add a batch's rows in `pgbus_batch_counts` to the totals in its own row, delete them, and return the new totals.

    The caller must have locked the batch.

    Locks: batches, batch_counts.
    """
    while True:
        row = sql.FOLD.row(id=id, limit=MAX_FOLD_ROWS)
        if row.rows < MAX_FOLD_ROWS:
            return BatchTotals(id=row.id, total=row.total, succeeded=row.succeeded, failed=row.failed)


def lock_unfinished(ids: Sequence[int]) -> list[int]:
    """Lock the given batches that are unfinished, and return their ids. Locks: batches (SKIP LOCKED)."""
    return [id for (id,) in sql.LOCK_UNFINISHED.tuples(ids=sorted(ids))]


def unfinished(after: int, limit: int) -> list[int]:
    """Return the ids of up to `limit` unfinished batches, starting after the id `after`."""
    return [id for (id,) in sql.UNFINISHED.tuples(after=after, limit=limit)]


def missing_members(ids: Sequence[int]) -> dict[int, int]:
    """Return {batch id: number of missing jobs} for the given batches whose unfinished jobs have all been deleted."""
    return dict(sql.FIND_MISSING_MEMBERS.tuples(ids=sorted(ids))) if ids else {}
