"""Send messages to workflows."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

from asgiref.sync import sync_to_async

from django_pgbus.checkpoints import mailbox
from django_pgbus.durations import as_seconds
from django_pgbus.reprs import short_repr
from django_pgbus.tasks.lifecycle import waking
from django_pgbus.workflows.run import MAX_DELAY_SECONDS, encode_value, require_name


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


def require_key(key: str) -> None:
    """Raise TypeError or ValueError unless applications may use this message key. The error omits the key itself."""
    require_name(key, "A message key")
    if key.startswith(mailbox.RESERVED_PREFIX):
        raise ValueError(f"Message keys that start with {mailbox.RESERVED_PREFIX!r} are reserved. Use another prefix.")


def checked_time(value: object, argument: str) -> float | datetime:
    """Return an aware datetime, or a duration in seconds. Raises TypeError or ValueError, which name `argument`."""
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            raise ValueError(f"{argument} must be an aware datetime, got a naive one. Use timezone.make_aware().")
        seconds: float | None = (value - datetime.now(UTC)).total_seconds()
    else:
        seconds = as_seconds(value)
    if seconds is None:
        raise TypeError(
            f"{argument} must be a number of seconds, a timedelta or an aware datetime, got {type(value).__name__}."
        )
    if not abs(seconds) <= MAX_DELAY_SECONDS:
        raise ValueError(
            f"{argument} must be within {MAX_DELAY_SECONDS:,.0f} seconds (31 years) of now, got {short_repr(value)}."
        )
    return value if isinstance(value, datetime) else float(seconds)
