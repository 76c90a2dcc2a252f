"""
Store workflow messages, and the waits of the jobs that expect them.

A wait records that a sleeping job expects a message with a certain key. `workflows/waking.py` matches the two.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from django_pgbus import signals
from django_pgbus.conf import get_settings
from django_pgbus.durations import as_seconds
from django_pgbus.queues.message import Delivery
from django_pgbus.queues.purging import Bookmark, next_batch
from django_pgbus.workflows import mailbox_sql

MAX_ROWS: Final = 1000
RESERVED_PREFIX: Final = "pgbus:"


class Sleeper(NamedTuple):
    """A job that went to sleep at the end of the run with this delivery number, to wait for a message with `key`."""

    id: int
    delivery: int
    key: str


def reserved_key(name: str) -> str:
    """Return a key for a message that pgbus itself sends. Applications cannot send to it or receive from it."""
    return RESERVED_PREFIX + name


def post(key: str, value: str = "null", expires: float | datetime | None = None, id: str | None = None) -> bool:
    """
    Store a message in the caller's transaction, and return False if `id` is a duplicate. `value` is already encoded.

    Only a message with an id takes a lock, on its row of `pgbus_workflow_message_ids`.
    """
    retention = as_seconds(get_settings().WORKFLOW_MESSAGE_RETENTION)
    end = retention if expires is None else expires
    at, seconds = (end, None) if isinstance(end, datetime) else (None, end)
    if id is None:
        return bool(mailbox_sql.POST.count(key=key, value=value, at=at, seconds=seconds))
    return bool(mailbox_sql.POST_ONCE.count(key=key, value=value, at=at, seconds=seconds, id=id, retention=retention))


def take(key: str) -> str | None:
    """Delete the oldest unexpired message of a key, and return its encoded value or None. Locks: workflow_messages."""
    message = mailbox_sql.TAKE.row(key=key)
    return message.value if message else None


def clear(key: str) -> None:
    """Delete all messages of a key. Locks: workflow_messages."""
    mailbox_sql.CLEAR.count(key=key)


def purge_expired(bookmark: Bookmark | None = None) -> int:
    """Delete unread messages that have expired, and return how many. Locks: workflow_messages (skipping)."""
    keys = [row.key for row in next_batch(mailbox_sql.PURGE_EXPIRED, bookmark, limit=MAX_ROWS)]
    if count := sum(not key.startswith(RESERVED_PREFIX) for key in keys):
        signals.workflow_messages_expired.send_robust(sender=None, count=count)
    return len(keys)


def purge_ids(bookmark: Bookmark | None = None) -> int:
    """Delete the message ids that have expired, and return how many. Locks: workflow_message_ids (skipping)."""
    return len(next_batch(mailbox_sql.PURGE_IDS, bookmark, limit=MAX_ROWS))


def end_wait(run: Delivery) -> None:
    """Delete the wait that an earlier run of this job stored, if no message has ended it. Locks: workflow_waits."""
    mailbox_sql.END_EARLIER_WAIT.count(job=run.id, delivery=run.delivery)


def message_ages(keys: Collection[str]) -> dict[str, float]:
    """Return the age in seconds of each key's oldest unexpired message. Keys without one are left out."""
    return dict(mailbox_sql.KEYS_WITH_MESSAGES.tuples(keys=sorted(keys))) if keys else {}


def with_messages(sleepers: Sequence[Sleeper]) -> list[Sleeper]:
    """Return the sleepers whose key has an unexpired message."""
    keys = message_ages({one.key for one in sleepers})
    return [one for one in sleepers if one.key in keys]


def arrays(sleepers: Collection[Sleeper]) -> dict[str, list[int]]:
    """Return the parameters that identify these waits in a statement."""
    return {"ids": [one.id for one in sleepers], "deliveries": [one.delivery for one in sleepers]}
