"""Find a stream's entries by position or time. Each function takes the stream's id and runs one bounded query."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from django_pgbus.streams import browsing_sql

MAX_POSITION: Final = (1 << 63) - 1


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredEntry:
    """An entry with its unmasked JSON text. `payload` is None if it was too large to load."""

    position: int
    appended_at: datetime
    payload: str | None = field(repr=False)


def entries_up_to(stream: int, position: int, *, limit: int, max_bytes: int) -> list[StoredEntry]:
    """Return the last `limit` entries at or before a position, newest first."""
    rows = browsing_sql.ENTRIES_UP_TO.of(stream).rows(position=position, limit=limit, max_bytes=max_bytes)
    return [StoredEntry(**row._asdict()) for row in rows]


def positions_after(stream: int, position: int, *, limit: int) -> list[int]:
    """Return the positions of the first `limit` entries after a position, oldest first."""
    return [row.position for row in browsing_sql.POSITIONS_AFTER.of(stream).rows(position=position, limit=limit)]


def position_at(stream: int, at: datetime) -> int:
    """
    Return the position of the last entry that was appended in the second of `at` or earlier, or 0 if there is none.

    The result is approximate where concurrent appends have stored their times out of order, so a rewind must not use it.
    """
    return int(browsing_sql.POSITION_AT.of(stream).row(at=at).position)
