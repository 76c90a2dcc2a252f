"""Delete old batches, a limited number per call. The sweep that finishes batches is in `batches/finish.py`."""

from __future__ import annotations

from typing import Final

from django_pgbus.batches import sql
from django_pgbus.conf import get_settings

MAX_ROWS: Final = 1000


def purge_batches() -> int:
    """
    Delete batches that finished more than `ARCHIVE_RETENTION` ago, and return the number deleted.

    Locks: batches (SKIP LOCKED).
    """
    return sql.PURGE.count(age=f"{get_settings().ARCHIVE_RETENTION} seconds", limit=MAX_ROWS)


def purge_counts() -> int:
    """
    Delete the `pgbus_batch_counts` rows whose batch no longer exists, and return the number deleted.

    Locks: batch_counts (SKIP LOCKED).
    """
    return sql.PURGE_COUNTS.count(limit=MAX_ROWS)
