"""Count the jobs in each batch (its members) and mark batches as finished. `tasks/` calls these wrappers around `sql.py`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django_pgbus.batches import sql

# Once a batch has this many rows in `pgbus_batch_counts`, they are merged into its `pgbus_batches` row. That is cheaper
# than summing them again each time one of its jobs ends.
FOLD_THRESHOLD_ROWS: Final = 100
# The maximum number of `pgbus_batch_counts` rows that one statement merges into a batch's own row.
MAX_FOLD_ROWS: Final = 10_000
NO_COUNTS: Final[Mapping[int, int]] = {}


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


def added(batches: Iterable[int | None]) -> None:
    """
    Add newly enqueued jobs to the totals of their batches. Pass one batch id per job, or None for a job outside a batch.

    Call this in the transaction that enqueues the jobs. Locks: none.
    """
    _count(added=_members(batches))


def settled(*, succeeded: Iterable[int | None] = (), failed: Iterable[int | None] = ()) -> set[int]:
    """
    Add jobs that have ended to the succeeded and failed counts of their batches, and return the ids of those batches.

    Pass one batch id per job, or None for a job outside a batch. Call this in the transaction that ends the jobs.

    Locks: none.
    """
    return _count(succeeded=_members(succeeded), failed=_members(failed))


def lost(missing: dict[int, int]) -> None:
    """
    Count a batch's deleted jobs as failed, so that the batch can finish. `missing` is {batch id: number of jobs}.

    Locks: none.
    """
    _count(failed=missing)


def _members(batches: Iterable[int | None]) -> Counter[int]:
    return Counter(batch for batch in batches if batch is not None)


def _count(
    added: Mapping[int, int] = NO_COUNTS,
    succeeded: Mapping[int, int] = NO_COUNTS,
    failed: Mapping[int, int] = NO_COUNTS,
) -> set[int]:
    batches = {*added, *succeeded, *failed}
    if ordered := sorted(batches):
        sql.COUNT.count(
            batches=ordered,
            added=[added.get(batch, 0) for batch in ordered],
            succeeded=[succeeded.get(batch, 0) for batch in ordered],
            failed=[failed.get(batch, 0) for batch in ordered],
        )
    return batches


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


def finish(id: int) -> Any:
    """Mark a batch as finished and return its row, or return None if it was already finished. Locks: batches."""
    return sql.FINISH.row(id=id)


def unfinished(after: int, limit: int) -> list[int]:
    """Return the ids of up to `limit` unfinished batches, starting after the id `after`."""
    return [id for (id,) in sql.UNFINISHED.tuples(after=after, limit=limit)]


def missing_members(ids: Sequence[int]) -> dict[int, int]:
    """Return {batch id: number of missing jobs} for the given batches whose unfinished jobs have all been deleted."""
    return dict(sql.FIND_MISSING_MEMBERS.tuples(ids=sorted(ids))) if ids else {}
