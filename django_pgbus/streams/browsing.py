"""
Find a stream's entries by position, time or error, for the admin's pages. Each function runs one bounded query.

Streams and consumer groups are given by their ids.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.streams import browsing_sql

MAX_POSITION: Final = (1 << 63) - 1  # the largest bigint


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredEntry:
    """An entry with its unmasked JSON text. `payload` is None if it was too large to load."""

    position: int
    appended_at: datetime
    payload: str | None = field(repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadOfError:
    """The dead letters with one class of error. `position` is that of the first."""

    number: Count
    position: int


def dead_by_error(groups: Iterable[int]) -> dict[str, DeadOfError]:
    """Count the first `MAX_COUNT` dead letters of these consumer groups by the path of their error's class."""
    rows = browsing_sql.DEAD_BY_ERROR.rows(groups=list(groups), limit=MAX_COUNT)

    # The query reads one dead letter more than its limit. If it has found that one, unread ones could belong to any of the
    # classes, so every count is only a lower bound.
    is_incomplete = sum(row.number for row in rows) > MAX_COUNT
    return {
        row.exception: DeadOfError(number=Count.capped(row.number, more=is_incomplete), position=row.position)
        for row in rows
    }


def entries_up_to(stream: int, position: int, *, limit: int, max_bytes: int) -> list[StoredEntry]:
    """Return the last `limit` entries at or before a position, newest first, without payloads over `max_bytes`."""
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
