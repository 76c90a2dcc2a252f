"""Periodic cleanup of the progress of jobs."""

from __future__ import annotations

from typing import Final

from django_pgbus.runtime.progress import sql
from django_pgbus.storage.queues.purging import Bookmark, next_batch
from django_pgbus.storage.queues.sweeps import Sweep

MAX_ROWS: Final = 5_000  # the most progress rows that one call of `purge()` checks


def purge(bookmark: Bookmark | None = None) -> int:
    """
    Delete old progress unless its job is ready, running, archived or a dead letter. Check the rest again in a day.

    Return the number of rows checked, because the sweep runs again at once after a full batch. `bookmark` records where
    the last call stopped.

    Locks: progress (skipping).
    """
    return len(next_batch(sql.PURGE, bookmark, limit=MAX_ROWS))


SWEEPS: Final = (Sweep("purge job progress", 300, purge, MAX_ROWS, resumes=True),)
