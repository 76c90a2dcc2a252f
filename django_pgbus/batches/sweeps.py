"""Finish the batches that a crash left open, and delete old batches. Each call handles a limited number."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from django_pgbus.batches import counts, finish, sql
from django_pgbus.conf import get_settings
from django_pgbus.storage.queues.purging import Bookmark, next_batch
from django_pgbus.storage.queues.sweeps import Sweep
from django_pgbus.storage.queues.walking import JOB_TABLES, Walk

MAX_ROWS: Final = 1000
IDS_PER_PAGE: Final = 500
MAX_PAGES: Final = 10  # per sweep


class BatchWalker:
    """The base of a sweep over the unfinished batches. Each run continues where the previous one stopped."""

    def __init__(self) -> None:
        self._walk = Walk(0, ("batches", "batch_counts", "steps", *JOB_TABLES))

    def pages(self) -> Iterator[list[int]]:
        """Yield up to `MAX_PAGES` lists of batch ids. While the tables do not change, most runs get none."""
        for after in self._walk.pages(MAX_PAGES):
            ids = counts.unfinished(after, IDS_PER_PAGE)
            self._walk.move_past(ids, IDS_PER_PAGE)
            yield ids


class BatchFinisher(BatchWalker):
    """Finishes batches that are still open although all their jobs have ended. Missing jobs are counted as failed."""

    def sweep(self) -> int:
        """
        Check the next unfinished batches, and return how many were finished, each in a separate transaction.

        Locks: batches (skipping), batch_counts, uniqueness_keys.
        """
        return sum(finish.finish_batches(ids) + finish.repair_batches(ids) for ids in self.pages())


def purge_batches(bookmark: Bookmark | None = None) -> int:
    """
    Delete batches that finished more than `ARCHIVE_RETENTION` ago, and return the number deleted.

    Locks: batches (SKIP LOCKED).
    """
    return len(next_batch(sql.PURGE, bookmark, age=f"{get_settings().ARCHIVE_RETENTION} seconds", limit=MAX_ROWS))


class OrphanedCounts:
    """Finds the `pgbus_batch_counts` rows whose batch no longer exists."""

    def __init__(self) -> None:
        self._walk = Walk(0, ("batches", "batch_counts"))

    def purge(self) -> int:
        """Check the next rows, and return the number deleted. Locks: batch_counts (SKIP LOCKED)."""
        count = 0
        for after in self._walk.pages(max_pages=1):
            page = sql.PURGE_COUNTS.row(after=after, limit=MAX_ROWS)
            self._walk.move_past(page.checked, MAX_ROWS)
            count += page.deleted
        return count


SWEEPS: Final = (
    Sweep("finish batches", 5, BatchFinisher().sweep, needs="batches"),
    Sweep("purge batches", 120, purge_batches, MAX_ROWS, resumes=True),
    Sweep("purge orphaned batch counts", 300, OrphanedCounts().purge, MAX_ROWS),
)
