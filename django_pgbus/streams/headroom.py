"""Decide whether an append can skip its savepoint, which only guards against a missing partition."""

from __future__ import annotations

import time
from typing import Final

from django_pgbus.streams import partitions

# An append skips its savepoint only if the existing partitions have room for this many more entries. An append that
# finds no partition fails, and aborts the caller's transaction unless it runs in a savepoint. A savepoint costs two
# round trips and an extra transaction id. We skip it if this process saw a position within the last 0.2 seconds and
# committed partitions cover the next million positions. To exhaust those, other processes would have to append five
# million entries per second, about a hundred times what PostgreSQL can insert.
MIN_HEADROOM_POSITIONS: Final = 1_000_000
# How long the position of this process's last append is trusted as an estimate of the end of the stream.
POSITION_TTL_SECONDS: Final = 0.2
# The minimum time between two catalog queries for the stream's partitions.
CATALOG_INTERVAL_SECONDS: Final = 1.0


class Headroom:
    """Tracks the last position that this process appended, and how far committed partitions reach beyond it."""

    __slots__ = ("_end", "_position", "_queried_at", "_seen_at")

    def __init__(self) -> None:
        self._position = self._end = 0
        self._seen_at = self._queried_at = float("-inf")

    @property
    def position(self) -> int:
        """Return the last recorded position, or 0 if there is none."""
        return self._position

    def record_position(self, position: int) -> None:
        """Remember the stream position that an append in this process has just received."""
        self._position = position
        self._seen_at = time.monotonic()

    def is_enough(self, stream: int, size: int, entries: int) -> bool:
        """
        Return whether partitions certainly exist for `entries` more entries.

        Queries the catalog at most once a second.
        """
        now = time.monotonic()
        if now - self._seen_at > POSITION_TTL_SECONDS:
            return False
        if (
            self._end - self._position < MIN_HEADROOM_POSITIONS + entries
            and now - self._queried_at > CATALOG_INTERVAL_SECONDS
        ):
            self._queried_at = now
            self._end = self._find_end(stream, size)
        return self._end - self._position >= MIN_HEADROOM_POSITIONS + entries

    def _find_end(self, stream: int, size: int) -> int:
        # Ignore partitions created by a running transaction, including our own: it may still roll back.
        committed = {found.number for found in partitions.attached(stream) if found.is_settled}
        number = self._position // size
        while number in committed:
            number += 1
        return number * size
