"""Periodic cleanup of the progress of jobs."""

from __future__ import annotations

from typing import Final

from django_pgbus.progress import sql
from django_pgbus.queues.sweeps import Sweep

MAX_ROWS: Final = 5_000  # the most progress rows that one call of `purge()` checks


def purge() -> int:
    """Delete progress that can no longer be read, and return the number of rows checked. Locks: progress (skipping)."""
    return int(sql.PURGE.row(limit=MAX_ROWS).checked)


SWEEPS: Final = (Sweep("purge job progress", 300, purge, MAX_ROWS),)
