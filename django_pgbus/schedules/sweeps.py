"""Clean up after schedules that were removed from the code."""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from django_pgbus.schedules import sql

BATCH: Final = 1000
REMOVED_RETENTION: Final = timedelta(days=35)  # Long enough for a monthly `runworker --burst` beside other workers.
VERSION_RETENTION: Final = timedelta(days=90)


def mark_removed() -> int:
    """Mark the schedules in code that no live version declares, and return how many. Locks: schedules (skipping)."""
    return sql.MARK_REMOVED.count(limit=BATCH)


def purge_removed() -> int:
    """Delete schedules that were marked as removed long ago, and return how many. Locks: schedules (skipping)."""
    return sql.PURGE_REMOVED.count(retention=REMOVED_RETENTION, limit=BATCH)


def purge_versions() -> int:
    """Delete code versions that expired long ago, and return how many. Locks: schedule_versions (skipping)."""
    return sql.PURGE_VERSIONS.count(retention=VERSION_RETENTION, limit=BATCH)
