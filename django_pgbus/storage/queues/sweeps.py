"""
The sweeps that repair the queues and delete old jobs. The dispatcher runs them periodically.

Each sweep has a row limit and is safe to run in two processes at once.

A series is a job and the jobs that have continued it through restart(). Each one's result names its successor, and
cancel() follows these links to the latest job. An old job of a series therefore cannot simply be deleted.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from django_pgbus import features
from django_pgbus.conf import get_settings
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.postgres.idle_transactions import atomically
from django_pgbus.storage.queues import level_sql, queue, retention_sql, wake
from django_pgbus.storage.queues.message import Level
from django_pgbus.storage.queues.purging import Bookmark, next_batch

MAX_ROWS_PER_SWEEP: Final = 1000  # the most rows that one call of a sweep moves or deletes
MAX_SERIES_BATCHES: Final = 10  # the most batches of jobs that one call of `purge_archive()` deletes from series


class Sweep(NamedTuple):
    """A maintenance function that the dispatcher calls periodically."""

    name: str  # appears in logs and in the sweep signals
    interval: float  # the seconds between two runs
    function: Callable[..., int]  # returns the number of rows that it processed
    # The most rows that one run processes. After a run that reaches this number, more may be left, so the sweep runs again
    # at once. With 0, it always waits for its interval.
    batch: int = 0
    # The name of an SQL condition, listed in `IN_USE` in the feature's `sql` module, that says whether the project uses the
    # feature. The sweep is skipped while it is false. With None, the sweep always runs.
    needs: str | None = None
    resumes: bool = False  # whether `function` takes a `Bookmark`, to continue where its last run stopped


def find_levels() -> int:
    """
    Record each queue and priority that has jobs in `pgbus_levels`, and return how many rows were added or refreshed.

    Workers claim only from the combinations listed in that table. One can be missing if a job was inserted with raw SQL,
    or if its producer died right after the commit.

    Locks: levels.
    """
    levels = {Level(row.queue, row.priority, row.suspect) for row in level_sql.FIND_LEVELS.rows()}
    return wake.write_levels(levels)


def move_overdue() -> int:
    """Make due jobs ready, including those in queues without a worker. Return the count. Locks: delayed (skipping)."""
    queues = [row.queue for row in level_sql.FIND_DELAYED_QUEUES.rows()]
    # Workers move the due jobs of their own queues. This sweep covers every queue that has delayed jobs.
    moved = queue.move_due(queues, MAX_ROWS_PER_SWEEP)
    wake.wake_for(moved)
    return len(moved)


def delete_unused_levels() -> int:
    """
    Delete the `pgbus_levels` rows of queues and priorities that are empty and unused for a day, and return the count.

    Locks: levels (skipping).
    """
    return level_sql.DELETE_UNUSED_LEVELS.execute(limit=MAX_ROWS_PER_SWEEP)


def purge_archive(bookmark: Bookmark | None = None) -> int:
    """
    Delete up to `MAX_ROWS_PER_SWEEP` archived jobs older than `ARCHIVE_RETENTION`, and return the count.

    That purge keeps each job that has called restart() while its successor exists. So that a long series of restarts
    does not fill the archive, the old jobs in the middle of a series are deleted in addition.

    Locks: archive (skipping); then, in separate transactions, compensations (skipping), steps (skipping),
    workflow_waits (skipping).
    """
    age = get_settings().ARCHIVE_RETENTION
    if bookmark is None:
        bookmark = Bookmark()

    count = _purge(retention_sql.PURGE_ARCHIVE, bookmark, age)
    if count == MAX_ROWS_PER_SWEEP:
        return count  # More jobs may be left, and they come before the series.

    # The search for series reads every expired row. Run it only once in each pass over the archive: the first time that
    # the purge above has nothing left to delete.
    if bookmark.has_caught_up_once(retention_sql.PURGE_ARCHIVE):
        count += _purge_inside_series(bookmark, age)
    return count


def _purge_inside_series(bookmark: Bookmark, age: float) -> int:
    """Delete the jobs older than `age` seconds that lie between two others in a series, and return the count."""
    # Look for one such job first, so that an idle sweep opens no transaction.
    if not retention_sql.LOCK_INSIDE_SERIES.rows(age=f"{age} seconds", limit=1):
        return 0

    count = 0
    for _ in range(MAX_SERIES_BATCHES):
        # One transaction keeps the jobs locked from the search until they are deleted.
        deleted_ids = atomically(lambda: _shorten_series(age))
        _delete_rows_of_features(deleted_ids)
        count += len(deleted_ids)
        if len(deleted_ids) < MAX_ROWS_PER_SWEEP:
            return count

    # More may be left. `purge_archive()` comes here only once in each pass over the archive, so begin a new pass.
    bookmark.resume_points.clear()
    return count


def _shorten_series(age: float) -> list[int]:
    """Delete old jobs inside series of restarts, point the jobs before them past the gap, and return the deleted ids."""
    rows = retention_sql.LOCK_INSIDE_SERIES.rows(age=f"{age} seconds", limit=MAX_ROWS_PER_SWEEP)

    # Say jobs 2 and 3 of the series 1 -> 2 -> 3 -> 4 are to be deleted. A successor has a higher id, so go from the highest
    # id down. Job 3 gives {2: 4}. Job 2 is deleted too, and passes its entry on to its predecessor, which gives {1: 4}.
    new_successors: dict[int, int] = {}  # {id of a job that is kept: id of the job that it must point to}
    for row in sorted(rows, key=lambda row: row.id, reverse=True):
        new_successors[row.predecessor] = new_successors.pop(row.id, row.successor)

    ids = [row.id for row in rows]
    if ids:
        retention_sql.SHORTEN_SERIES.execute(
            ids=ids, kept=list(new_successors), successors=list(new_successors.values())
        )
    return ids


def purge_dead_letters(bookmark: Bookmark | None = None) -> int:
    """
    Delete up to `MAX_ROWS_PER_SWEEP` dead letters older than `DEAD_LETTER_RETENTION`, and return the count.

    Locks: dead_letters (skipping); then, in separate transactions, compensations (skipping), steps (skipping),
    workflow_waits (skipping).
    """
    return _purge(retention_sql.PURGE_DEAD_LETTERS, bookmark, get_settings().DEAD_LETTER_RETENTION)


def _purge(statement: Statement, bookmark: Bookmark | None, age: float) -> int:
    """Delete jobs older than `age` seconds, then the features' rows about them. Return the job count."""
    ids = [row.id for row in next_batch(statement, bookmark, age=f"{age} seconds", limit=MAX_ROWS_PER_SWEEP)]
    _delete_rows_of_features(ids)
    return len(ids)


def _delete_rows_of_features(ids: list[int]) -> None:
    """Let each feature delete its own rows about these deleted jobs."""
    for on_purged in features.attributes("sweeps", "on_purged"):
        on_purged(ids)
