"""
The lock between retention and the changes that make it keep more: a rewind, a new group, a longer retention.

A sweep takes the lock, reads what it may remove, and removes it before it releases the lock. So when such a change has
committed, no sweep still acts on what it read earlier. It is an advisory lock because DETACH PARTITION CONCURRENTLY runs
outside a transaction, where no row lock can be held.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from django.db import connections

from django_pgbus.conf import database
from django_pgbus.streams import logs_sql


def keep_entries(stream: int) -> None:
    """Wait for a running sweep of this stream, and keep further sweeps out until the transaction ends."""
    logs_sql.KEEP_ENTRIES.tuples(stream=stream)


def try_for_transaction(stream: int) -> bool:
    """Take the lock for a sweep until the transaction ends; return False if it is held."""
    return bool(logs_sql.TRY_RETENTION_LOCK.row(stream=stream).is_locked)


@contextmanager
def try_for_session(stream: int) -> Iterator[bool]:
    """Take the lock for a sweep that spans transactions; yield False if it is held. Not through a pooler."""
    is_locked = bool(logs_sql.TRY_RETENTION_SESSION_LOCK.row(stream=stream).is_locked)
    try:
        yield is_locked
    finally:
        if is_locked and connections[database()].is_usable():
            logs_sql.RELEASE_RETENTION_SESSION_LOCK.tuples(stream=stream)
