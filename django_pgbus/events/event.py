"""`Event`, the object that is passed to event handlers."""

from __future__ import annotations

import os
import time
import uuid
from collections.abc import Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Final
from uuid import UUID


def new_id() -> UUID:
    """Return a time-ordered UUID (version 7, RFC 9562), so that consecutive ids are close together in an index."""
    # The standard library has uuid7() from Python 3.14 on. For older versions, the UUID is built by hand below.
    if (uuid7 := getattr(uuid, "uuid7", None)) is not None:
        return uuid7()  # type: ignore[no-any-return]
    milliseconds = (time.time_ns() // 1_000_000) & 0xFFFF_FFFF_FFFF
    value = (milliseconds << 80) | int.from_bytes(os.urandom(10))  # 48 bits of time, then 80 random bits
    value = (value & ~(0xF << 76)) | (7 << 76)  # Set the version.
    value = (value & ~(0b11 << 62)) | (0b10 << 62)  # Set the variant.
    return UUID(int=value)


CORRELATION: Final = "correlation_id"
CAUSE: Final = "causation_id"


@dataclass(frozen=True, slots=True, kw_only=True)
class Event:
    """
    An event, as it is passed to a handler. The repr omits the payload and the headers to keep them out of logs.

    To call a handler directly in a test, create one yourself: `Event(topic="orders.created", payload={"order": 42})`.

    topic, payload, headers: the values that were published.
    id: the event's id, which is the same for all handlers and all attempts. It defaults to a new UUID.
    published_at: the database time at which the event was published. It defaults to now.
    attempt: the number of this handler's current attempt, starting at 1.
    """

    topic: str
    payload: Any = field(default=None, repr=False)
    id: UUID = field(default_factory=new_id)
    published_at: datetime = field(default_factory=lambda: datetime.now(UTC))
    headers: Mapping[str, Any] = field(default_factory=dict, repr=False)
    attempt: int = 1

    @property
    def correlation_id(self) -> str:
        """Return the id that links a chain of related events: the `correlation_id` header, or else this event's own id."""
        return str(self.headers.get(CORRELATION) or self.id)


# A worker sets this while a handler runs, so that `publish()` can link a new event to the one that is being handled.
current: ContextVar[Event | None] = ContextVar("pgbus_current_event", default=None)
