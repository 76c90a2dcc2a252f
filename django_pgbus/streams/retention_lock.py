"""
The lock that keeps the periodic deletion of expired entries (the sweep) from removing any that are needed again.

Three changes make retention keep more entries: a rewind, a new group, and a longer retention period. A sweep takes the
lock, reads what it may remove, and removes it before it releases the lock. So once such a change has committed, no
sweep can remove entries based on the earlier state. The lock is an advisory lock because DETACH PARTITION CONCURRENTLY
runs outside a transaction, where no row lock can be held.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from django.db import connections

from django_pgbus.conf import database
from django_pgbus.streams import logs_sql


def keep_entries(stream: int) -> None:
    """Keep this stream's expired entries from being deleted until the transaction ends. Waits for a deletion in progress."""
    logs_sql.KEEP_ENTRIES.tuples(stream=stream)


def try_for_transaction(stream: int) -> bool:
    """Take the lock for deleting expired entries, until the transaction ends. Return False if another session holds it."""
    return bool(logs_sql.TRY_RETENTION_LOCK.row(stream=stream).is_locked)


@contextmanager
def try_for_session(stream: int) -> Iterator[bool]:
    """
    Take the lock for deleting expired entries, across several transactions. Yield False if another session holds it.

    This is a session lock, so do not use it through a connection pooler.
    """
    is_locked = bool(logs_sql.TRY_RETENTION_SESSION_LOCK.row(stream=stream).is_locked)
    try:
        yield is_locked
    finally:
        if is_locked and connections[database()].is_usable():
            logs_sql.RELEASE_RETENTION_SESSION_LOCK.tuples(stream=stream)
