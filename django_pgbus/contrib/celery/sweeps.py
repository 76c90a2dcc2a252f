"""Periodic cleanup of the table of Celery ids."""

from typing import Final

from django_pgbus.contrib.celery import sql
from django_pgbus.storage.queues.purging import Bookmark, next_batch
from django_pgbus.storage.queues.sweeps import Sweep

MAX_ROWS: Final = 5_000  # the most rows that one call of `purge()` checks


def purge(bookmark: Bookmark | None = None) -> int:
    """Delete the ids of deleted jobs and old revocations, and return the number checked. Locks: celery_ids (skipping)."""
    return len(next_batch(sql.PURGE, bookmark, limit=MAX_ROWS))


SWEEPS: Final = (Sweep("purge Celery ids", 300, purge, MAX_ROWS, resumes=True),)
