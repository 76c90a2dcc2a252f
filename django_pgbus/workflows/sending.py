"""Send messages to workflows."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from asgiref.sync import sync_to_async

from django_pgbus.tasks.middleware import Tenant, identified_tenant, warn_if_unselected
from django_pgbus.utils.reprs import short_repr
from django_pgbus.workflows import mailbox, waking
from django_pgbus.workflows.run import encode_value, require_name
from django_pgbus.workflows.waiting import checked_time, require_key


def send(
    key: str,
    value: Any = None,
    *,
    expires: float | timedelta | datetime | None = None,
    id: str | int | UUID | None = None,
) -> bool:
    """
    Send `value` to one `receive()` of `key`, which may start before or after this call. Return False for a duplicate.

    The message is part of the caller's transaction. If nothing receives it, it is deleted after `expires` (seconds, a
    timedelta or an aware datetime), which defaults to the `WORKFLOW_MESSAGE_RETENTION` setting. Without `expires`, it is
    kept beyond that for a job that it has woken and that has yet to run.

    A message is a duplicate, and is ignored, if one with the same key and `id` was sent within that retention, or within
    its `expires` if that is longer. Ids are compared as text, of at most 255 characters. If an open transaction has sent
    the same key and id, this call waits for it to end.

    With django-tenants, a tenant's message reaches only that tenant, and one from the public schema reaches any.
    """
    warn_if_unselected("workflows.send()")
    return send_in(identified_tenant(), key, value, expires=expires, id=id)


def send_in(tenant: Tenant | None, key: str, value: Any, *, expires: object = None, id: object = None) -> bool:
    """Send a message as if this tenant were selected. This is internal."""
    require_key(key)
    expiry = None if expires is None else checked_time(expires, "expires")
    if isinstance(expiry, float) and expiry <= 0:
        raise ValueError(f"expires must be positive, got {short_repr(expires)}. Use None for the default retention.")
    id_text = None if id is None else _id_text(id)
    is_new = mailbox.post(key, encode_value(value, "value"), expiry, id_text, tenant)
    if is_new:
        waking.wake_after_commit([key], tenant)
    return is_new


async def asend(
    key: str,
    value: Any = None,
    *,
    expires: float | timedelta | datetime | None = None,
    id: str | int | UUID | None = None,
) -> bool:
    """See send()."""
    return await sync_to_async(send)(key, value, expires=expires, id=id)


def _id_text(id: object) -> str:
    if isinstance(id, bool) or not isinstance(id, str | int | UUID):
        raise TypeError(f"id must be a string, an integer or a UUID, got {type(id).__name__}.")
    text = id if isinstance(id, str) else str(id)
    require_name(text, "A message id")
    return text
