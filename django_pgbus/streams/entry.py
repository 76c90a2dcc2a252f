"""The `Entry` objects that stream handlers and `Stream.read()` receive."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Any

from django_pgbus.storage.postgres.values import from_microseconds, microseconds
from django_pgbus.utils.reprs import short_repr

if TYPE_CHECKING:
    from django_pgbus.streams.stream import Stream


class Entry:
    """
    One entry of a stream. To call a handler directly in a test, create one yourself: `Entry(payload={"order": 7})`.

    stream: the stream's name. You can also pass the `Stream`.
    position: the entry's position in the stream. Positions increase, and can have gaps.
    payload: the value that was appended.
    attempt: the number of this attempt, starting at 1.
    appended_at: when the entry was appended, as a datetime with a time zone.
    """

    # Workers create tens of thousands of entries per second, so the timestamp stays an integer until `appended_at` is
    # read (see storage/postgres/values.py).
    __slots__ = ("_at", "_text", "attempt", "payload", "position", "stream")

    def __init__(
        self,
        stream: Stream | str = "",
        position: int = 0,
        payload: Any = None,
        at: int = 0,
        attempt: int = 1,
        appended_at: datetime | None = None,
    ) -> None:
        self.stream = stream if isinstance(stream, str) else stream.name
        self.position = position
        self.payload = payload
        self.attempt = attempt

        # The time of the append, in microseconds since 1970. pgbus passes that number as `at`, and a test passes a
        # datetime as `appended_at`.
        self._at = at if appended_at is None else _checked_microseconds(appended_at)

        # A worker sets this to the payload's stored JSON, so that a relay can send it without encoding it again.
        self._text = ""

    @property
    def appended_at(self) -> datetime:
        """Return the start time, in UTC, of the statement that appended this entry."""
        return from_microseconds(self._at)

    def __repr__(self) -> str:
        return f"<Entry {self.stream}/{self.position}, attempt {self.attempt}>"


def _checked_microseconds(appended_at: object) -> int:
    if not isinstance(appended_at, datetime) or appended_at.utcoffset() is None:
        raise ValueError(f"appended_at must be a datetime with a time zone, got {short_repr(appended_at)}.")
    return microseconds(appended_at)
