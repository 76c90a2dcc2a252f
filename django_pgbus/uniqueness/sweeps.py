"""Free uniqueness keys whose job no longer exists. Only a database restore or a manual DELETE leaves such keys behind."""

from __future__ import annotations

from typing import Final

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.uniqueness import sql

MAX_ROWS: Final = 1000


def reap_keys(after: str) -> tuple[str, list[str]]:
    """
    Scan a page of the keys that sort after `after`, and free those whose job no longer exists.

    Return the next value for `after` ("" to start over) and the freed keys. Each key is locked first, and a second
    statement then checks again that its job is missing.

    Locks: uniqueness_keys (SKIP LOCKED).
    """
    scanned = sql.UNOWNED.rows(after=after, limit=MAX_ROWS)
    return scanned[-1].key if len(scanned) == MAX_ROWS else "", reap([row.key for row in scanned if row.unowned])


def reap(keys: list[str]) -> list[str]:
    """Free the given keys if their job no longer exists, and return the freed keys. Locks: uniqueness_keys (SKIP LOCKED)."""
    if not keys:
        return []
    with transaction.atomic(using=database()):
        locked = [key for (key,) in sql.LOCK_UNOWNED.tuples(keys=sorted(keys))]
        return [key for (key,) in sql.REAP.tuples(keys=locked)] if locked else []
