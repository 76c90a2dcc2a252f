"""
Convert between datetimes and microseconds since 1970, the form in which the hot paths read timestamps.

Django parses a `timestamptz` in Python, which would account for a quarter of the cost of a short job. Integers are
parsed in C.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Final

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_POSTGRES_EPOCH: Final = 946_684_800_000_000  # 2000-01-01, in microseconds since 1970


def from_microseconds(microseconds: int) -> datetime:
    """Return the UTC datetime for a number of microseconds since 1970."""
    # Exact for the next two centuries, and twice as fast as adding a timedelta to the epoch.
    return datetime.fromtimestamp(microseconds / 1e6, UTC)


def microseconds_of_binary(binary: bytes) -> int:
    """Return the result of PostgreSQL's `timestamptz_send()` as microseconds since 1970."""
    return int.from_bytes(binary, signed=True) + _POSTGRES_EPOCH


def microseconds(time: datetime) -> int:
    """Return an aware datetime as microseconds since 1970."""
    return (time - _EPOCH) // timedelta(microseconds=1)
