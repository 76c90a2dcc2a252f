"""Send messages to workflows."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from asgiref.sync import sync_to_async

from django_pgbus.reprs import short_repr
from django_pgbus.workflows import mailbox, waking
from django_pgbus.workflows.run import encode_value
from django_pgbus.workflows.waiting import checked_time, require_key


def send(key: str, value: Any = None, *, expires: float | timedelta | datetime | None = None) -> None:
    """
    Send `value` to one `receive()` of `key`, which may start before or after this call.

    The message is part of the caller's transaction. If nothing receives it, it is deleted after `expires` (seconds, a
    timedelta or an aware datetime), which defaults to PGBUS["WORKFLOW_MESSAGE_RETENTION"].
    """
    require_key(key)
    end = None if expires is None else checked_time(expires, "expires")
    if isinstance(end, float) and end <= 0:
        raise ValueError(f"expires must be positive, got {short_repr(expires)}. Use None for the default retention.")
    mailbox.post(key, encode_value(value, "value"), end)
    waking.wake_after_commit([key])


async def asend(key: str, value: Any = None, *, expires: float | timedelta | datetime | None = None) -> None:
    """See send()."""
    await sync_to_async(send)(key, value, expires=expires)
