"""Count the members of batches and mark batches as finished. `tasks/` calls these thin wrappers around `sql.py`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django_pgbus.batches import sql

# From this many count rows on, merging them into the batch row is cheaper than summing them at every check.
MANY_ROWS: Final = 100
MAX_FOLD_ROWS: Final = 10_000  # count rows that one statement merges into the batch row
NONE: Final[Mapping[int, int]] = {}


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchTotals:
    """The member counts of a batch, where `total = outstanding + succeeded + failed`."""

    id: int
    total: int
    succeeded: int
    failed: int
    finished_at: datetime | None = None
    rows: int = 0

    @property
    def outstanding(self) -> int:
        """Return how many members have not ended."""
        return max(0, self.total - self.succeeded - self.failed)


def added(batches: Iterable[int | None]) -> None:
    """Count new members, given one batch id per job. Call this in the transaction that enqueues the jobs. Locks: none."""
    _count(added=_members(batches))


def settled(*, succeeded: Iterable[int | None] = (), failed: Iterable[int | None] = ()) -> set[int]:
    """
    Count members that have ended, and return the ids of their batches.

    Pass one batch id per job, or None for a job outside a batch. Call this in the transaction that ends the jobs.

    Locks: none.
    """
    return _count(succeeded=_members(succeeded), failed=_members(failed))


def lost(missing: dict[int, int]) -> None:
    """Count members whose job no longer exists as failed. `missing` is {batch id: number of jobs}. Locks: none."""
    _count(failed=missing)


def _members(batches: Iterable[int | None]) -> Counter[int]:
    return Counter(batch for batch in batches if batch is not None)


def _count(
    added: Mapping[int, int] = NONE, succeeded: Mapping[int, int] = NONE, failed: Mapping[int, int] = NONE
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


def standing(ids: Iterable[int]) -> list[BatchTotals]:
    """Return the member counts of these batches, read from one snapshot and without locking."""
    return [BatchTotals(**row._asdict()) for row in sql.STANDING.rows(ids=sorted(ids))]


def fold(id: int) -> BatchTotals:
    """
    Merge a batch's count rows into the batch row, and return the totals. The caller must have locked the batch.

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


def deserted(ids: Sequence[int]) -> dict[int, int]:
    """Return {batch id: number of missing jobs} for the given batches whose outstanding members have all been deleted."""
    return dict(sql.DESERTED.tuples(ids=sorted(ids))) if ids else {}
