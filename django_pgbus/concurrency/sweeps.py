"""Periodic cleanup of semaphores and slots. The sweeps that also move jobs are in `tasks/sweeps.py`."""

from __future__ import annotations

from typing import Final

from django.db import transaction

from django_pgbus.concurrency import sql
from django_pgbus.conf import database

MAX_ROWS: Final = 1000


def delete_unused_semaphores(after: str) -> tuple[str, int, list[str]]:
    """
    Delete the rows of unused concurrency keys (semaphores) whose key sorts after `after`.

    Return the next value for `after` ("" to start over), the number deleted, and the keys that were locked. The caller
    must check those keys for free slots after the commit, because other transactions skipped them while they were locked.
    Deleting is safe, because a semaphore is created again when it is needed.

    Locks: semaphores (SKIP LOCKED).
    """
    scanned = sql.UNUSED.rows(after=after, limit=MAX_ROWS)
    keys = [row.key for row in scanned if not row.awaited]
    count, locked = 0, []
    if keys:
        with transaction.atomic(using=database()):
            locked = [key for key, _ in sql.LOCK_FREE.tuples(keys=keys)]
            count = sql.DELETE_UNUSED.count(keys=locked) if locked else 0
    return scanned[-1].key if len(scanned) == MAX_ROWS else "", count, locked


def reap_slots(after: int) -> tuple[int, set[str]]:
    """
    Free slots whose job no longer exists. Return the next value for `after` (0 to start over) and the slots' keys.

    Only a database restore or a manual DELETE leaves such a slot behind. Each slot is locked first, and a second
    statement then checks again that its job is missing.

    Locks: semaphore_slots (SKIP LOCKED).
    """
    scanned = sql.UNOWNED.rows(after=after, limit=MAX_ROWS)
    unowned = [row.message_id for row in scanned if row.unowned]
    freed: set[str] = set()
    if unowned:
        with transaction.atomic(using=database()):
            locked = [id for (id,) in sql.LOCK_UNOWNED.tuples(ids=unowned)]
            freed = {key for (key,) in sql.REAP.tuples(ids=locked)} if locked else set()
    return scanned[-1].message_id if len(scanned) == MAX_ROWS else 0, freed
