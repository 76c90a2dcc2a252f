"""Periodic repair and retention for the queues. Each sweep has a row limit and is safe to run in two processes at once."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from django_pgbus import features
from django_pgbus.conf import get_settings
from django_pgbus.postgres import Statement
from django_pgbus.postgres.idle_transactions import atomically
from django_pgbus.queues import level_sql, queue, retention_sql, wake
from django_pgbus.queues.message import Level
from django_pgbus.queues.purging import Bookmark, next_batch

MAX_ROWS_PER_SWEEP: Final = 1000  # the most rows that one call of a sweep moves or deletes
MAX_SERIES_BATCHES: Final = 10  # per call of `purge_archive()`


class Sweep(NamedTuple):
    """A periodic maintenance task. `function` returns the number of rows that it processed."""

    name: str  # appears in logs and in the sweep signals
    interval: float  # seconds
    function: Callable[..., int]
    batch: int = 0  # if a run processes this many rows, the sweep runs again at once; 0 disables that
    # The name of an SQL condition, listed in `IN_USE` in the feature's `sql` module. The sweep is skipped while it is false.
    needs: str | None = None
    resumes: bool = False  # whether `function` takes a `Bookmark`, to continue where its last run stopped


def find_levels() -> int:
    """
    Record each queue and priority that has jobs in `pgbus_levels`, and return how many rows were added or refreshed.

    Workers claim only from the combinations listed in that table. One can be missing if a job was inserted with raw SQL,
    or if its producer died right after the commit.

    Locks: levels.
    """
    return wake.write_levels({Level(row.queue, row.priority, row.suspect) for row in level_sql.FIND_LEVELS.rows()})


def move_overdue() -> int:
    """Make due jobs ready, including those in queues without a worker. Return the count. Locks: delayed (skipping)."""
    queues = [row.queue for row in level_sql.FIND_DELAYED_QUEUES.rows()]
    moved = queue.move_due(queues, MAX_ROWS_PER_SWEEP)
    wake.wake_for(moved)
    return len(moved)


def delete_unused_levels() -> int:
    """
    Delete the `pgbus_levels` rows of queues and priorities that are empty and unused for a day, and return the count.

    Locks: levels (skipping).
    """
    return level_sql.DELETE_UNUSED_LEVELS.count(limit=MAX_ROWS_PER_SWEEP)


def purge_archive(bookmark: Bookmark | None = None) -> int:
    """
    Delete up to `MAX_ROWS_PER_SWEEP` archived jobs older than `ARCHIVE_RETENTION`, and return the count.

    The old jobs inside series of restarts are deleted in addition. Their search reads every expired row, so it runs only
    once in each round of the bookmark, when no other jobs are left to delete.

    Locks: archive (skipping); then, in separate transactions, compensations (skipping), steps (skipping),
    workflow_waits (skipping).
    """
    age = get_settings().ARCHIVE_RETENTION
    bookmark = bookmark or Bookmark()
    count = _purge(retention_sql.PURGE_ARCHIVE, bookmark, age)
    if count == MAX_ROWS_PER_SWEEP or not bookmark.has_caught_up_once(retention_sql.PURGE_ARCHIVE):
        return count
    if not retention_sql.LOCK_INSIDE_SERIES.rows(age=f"{age} seconds", limit=1):  # An idle sweep opens no transaction.
        return count
    for _ in range(MAX_SERIES_BATCHES):
        ids = atomically(lambda: _shorten_series(age))
        _delete_related(ids)
        count += len(ids)
        if len(ids) < MAX_ROWS_PER_SWEEP:
            return count
    bookmark.resume_points.clear()  # More may be left, so the next call begins a new round.
    return count


def _shorten_series(age: float) -> list[int]:
    """Delete old jobs inside series of restarts, point the jobs before them past the gap, and return the deleted ids."""
    rows = retention_sql.LOCK_INSIDE_SERIES.rows(age=f"{age} seconds", limit=MAX_ROWS_PER_SWEEP)
    successors: dict[int, int] = {}
    for row in sorted(rows, key=lambda row: -row.id):  # A successor has a higher id, so its entry is already final.
        successors[row.predecessor] = successors.pop(row.id, row.successor)
    ids = [row.id for row in rows]
    if ids:
        retention_sql.SHORTEN_SERIES.count(ids=ids, kept=list(successors), successors=list(successors.values()))
    return ids


def purge_dead_letters(bookmark: Bookmark | None = None) -> int:
    """
    Delete up to `MAX_ROWS_PER_SWEEP` dead letters older than `DEAD_LETTER_RETENTION`, and return the count.

    Locks: dead_letters (skipping); then, in separate transactions, compensations (skipping), steps (skipping),
    workflow_waits (skipping).
    """
    return _purge(retention_sql.PURGE_DEAD_LETTERS, bookmark, get_settings().DEAD_LETTER_RETENTION)


def _purge(statement: Statement, bookmark: Bookmark | None, age: float) -> int:
    """Delete jobs older than `age` seconds, then their related rows, such as workflow steps. Return the job count."""
    ids = [row.id for row in next_batch(statement, bookmark, age=f"{age} seconds", limit=MAX_ROWS_PER_SWEEP)]
    _delete_related(ids)
    return len(ids)


def _delete_related(ids: list[int]) -> None:
    for on_purged in features.attributes("sweeps", "on_purged"):
        on_purged(ids)
