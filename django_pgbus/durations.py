"""Read a duration that a user gives as a number of seconds or as a timedelta."""

from __future__ import annotations

from datetime import timedelta


def as_seconds(value: object) -> float | None:
    """
    Return a number or a timedelta as seconds, or None for any other value, including True and False.

    The caller must check the range, in a way that also refuses NaN. An integer is returned unchanged, because converting a
    huge one to float would raise OverflowError before that check.
    """
    if isinstance(value, timedelta):
        return value.total_seconds()
    return value if isinstance(value, (int, float)) and not isinstance(value, bool) else None


def looks_like_days(value: object) -> bool:
    """Return whether a time to keep something is a bare number so small that days were probably meant."""
    return isinstance(value, (int, float)) and 1 <= value <= 366
