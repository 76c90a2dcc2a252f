"""Periodic cleanup of the message ids by which inboxes recognise duplicates."""

from __future__ import annotations

from typing import Final

from django_pgbus.brokers import sql
from django_pgbus.conf import get_settings
from django_pgbus.storage.queues.purging import Bookmark, next_batch
from django_pgbus.storage.queues.sweeps import Sweep

MAX_ROWS: Final = 10_000


def purge_ids(bookmark: Bookmark | None = None) -> int:
    """
    Delete a batch of the ids that are older than `INBOX_RETENTION`, and return how many.

    A message that arrives again after that is no longer recognised as a duplicate.

    Locks: inbox_messages (SKIP LOCKED).
    """
    return len(next_batch(sql.PURGE, bookmark, age=get_settings().INBOX_RETENTION, limit=MAX_ROWS))


SWEEPS: Final = (Sweep("purge inbox message ids", 60, purge_ids, MAX_ROWS, needs="inbox_messages", resumes=True),)
