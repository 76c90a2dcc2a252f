"""
Store workflow messages, and the waits of the jobs that expect them.

A tenant's message reaches only a step that waits in that tenant. If a stored step has no tenant, any message
wakes its job. The replay then notes the tenant, and takes only a message that is meant for it.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple

from django_pgbus import signals
from django_pgbus.conf import get_settings
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.purging import Bookmark, next_batch
from django_pgbus.tasks import tenant_keys
from django_pgbus.tasks.middleware import Tenant, tenant_params
from django_pgbus.utils.durations import as_seconds
from django_pgbus.workflows import mailbox_sql

MAX_ROWS: Final = 1000
RESERVED_PREFIX: Final = "pgbus:"


class Address(NamedTuple):
    """Where a message is sent. Without a tenant, it reaches a receiver in any tenant."""

    key: str
    tenant: Tenant | None


def tenant_in(row: Any) -> Tenant | None:
    """Return the tenant in a row's columns `tenant` and `tenant_id`."""
    return None if row.tenant is None else Tenant(row.tenant, row.tenant_id)


class Sleeper(NamedTuple):
    """A job that went to sleep at the end of the run with this delivery number, to wait for a message with `key`."""

    id: int
    delivery: int
    key: str


def reserved_key(name: str) -> str:
    """Return a key for a message that pgbus itself sends. Applications cannot send to it or receive from it."""
    return RESERVED_PREFIX + name


def post(
    key: str,
    value: str = "null",
    expires: float | datetime | None = None,
    id: str | None = None,
    tenant: Tenant | None = None,
) -> bool:
    """
    Store a message in the caller's transaction, and return False if `id` is a duplicate. `value` is already encoded.

    Only a message with an id takes a lock, on its row of `pgbus_workflow_message_ids`.
    """
    retention = as_seconds(get_settings().WORKFLOW_MESSAGE_RETENTION)
    expiry = retention if expires is None else expires
    message = {
        "key": key,
        **tenant_params(tenant),
        "value": value,
        "at": expiry if isinstance(expiry, datetime) else None,
        "seconds": None if isinstance(expiry, datetime) else expiry,
        "is_default": expires is None,
    }
    if id is None:
        return bool(mailbox_sql.POST.execute(**message))
    # Two tenants may use the same key and id, so the id is stored under a key that includes its owner.
    owner = tenant_keys.owner(tenant.name if tenant else None)
    id_key = reserved_key(f"{owner}:{key}") if owner else key
    return bool(mailbox_sql.POST_ONCE.execute(**message, id=id, id_key=id_key, retention=retention))


def take(key: str, tenant: Tenant | None = None, *, job: int | None = None) -> str | None:
    """Delete a key's oldest message for this tenant and job, and return its encoded value. Locks: workflow_messages."""
    message = mailbox_sql.TAKE.row(key=key, job=job, **tenant_params(tenant))
    return message.value if message else None


def clear(key: str) -> None:
    """Delete all messages of a key. Locks: workflow_messages."""
    mailbox_sql.CLEAR.execute(key=key)


def purge_expired(bookmark: Bookmark | None = None) -> int:
    """Delete unread messages that have expired, and return how many. Locks: workflow_messages (skipping)."""
    keys = [row.key for row in next_batch(mailbox_sql.PURGE_EXPIRED, bookmark, limit=MAX_ROWS)]
    # Messages that pgbus sent to itself are not reported.
    if count := sum(not key.startswith(RESERVED_PREFIX) for key in keys):
        signals.workflow_messages_expired.send_robust(sender=None, count=count)
    return len(keys)


def purge_ids(bookmark: Bookmark | None = None) -> int:
    """Delete the message ids that have expired, and return how many. Locks: workflow_message_ids (skipping)."""
    return len(next_batch(mailbox_sql.PURGE_IDS, bookmark, limit=MAX_ROWS))


def note_tenant(job: int, key: str, tenant: Tenant | None) -> None:
    """Store the tenant in which a job waits for a key. Locks: steps."""
    if tenant:
        mailbox_sql.NOTE_TENANT.execute(job=job, key=key, **tenant_params(tenant))


def waiting_tenant(job: int, key: str) -> Tenant | None:
    """Return the tenant that `note_tenant()` has stored, or None."""
    if not tenant_keys.owner(tenant=None):  # Only in a project without tenants is there no owner at all.
        return None
    return tenant_in(mailbox_sql.WAITING_TENANT.row(job=job, key=key))


def end_wait(run: Delivery) -> None:
    """Delete the wait that an earlier run of this job stored, if no message has ended it. Locks: workflow_waits."""
    mailbox_sql.END_EARLIER_WAIT.execute(job=run.id, delivery=run.delivery)


def message_ages(job: int, keys: Collection[str]) -> dict[str, float]:
    """Return the age in seconds of each key's oldest unexpired message for a job. Keys without one are left out."""
    return {key: age for (_, key), age in _ages_by_job_and_key([(job, key) for key in keys]).items()}


def _ages_by_job_and_key(waits: Sequence[tuple[int, str]]) -> dict[tuple[int, str], float]:
    if not waits:
        return {}
    rows = mailbox_sql.KEYS_WITH_MESSAGES.rows(ids=[id for id, _ in waits], keys=[key for _, key in waits])
    return {(row.job_id, row.key): row.age for row in rows}


def with_messages(sleepers: Sequence[Sleeper]) -> list[Sleeper]:
    """Return the sleepers whose key has an unexpired message."""
    ages = _ages_by_job_and_key([(sleeper.id, sleeper.key) for sleeper in sleepers])
    return [sleeper for sleeper in sleepers if (sleeper.id, sleeper.key) in ages]


def arrays(sleepers: Collection[Sleeper]) -> dict[str, list[int]]:
    """Return the parameters that identify these waits in a statement."""
    return {"ids": [sleeper.id for sleeper in sleepers], "deliveries": [sleeper.delivery for sleeper in sleepers]}
