"""Periodic cleanup of the logs of jobs."""

from __future__ import annotations

from typing import Final

from django_pgbus.runtime.joblogs import sql
from django_pgbus.storage.queues.purging import Bookmark, next_batch
from django_pgbus.storage.queues.sweeps import Sweep

MAX_ROWS: Final = 1_000  # the most logs that one call of `purge()` checks


def purge(bookmark: Bookmark | None = None) -> int:
    """Delete the logs of jobs that are gone, and return the number of rows checked. Locks: job_logs (skipping)."""
    return len(next_batch(sql.PURGE, bookmark, limit=MAX_ROWS))


SWEEPS: Final = (Sweep("purge job logs", 300, purge, MAX_ROWS, resumes=True),)
