"""
Format PostgreSQL array literals for the statements that handle many jobs at once.

psycopg formats arrays element by element in Python. Each job adds an element to several arrays, so that formatting
would account for a third of the cost of a short job.
"""

from __future__ import annotations

from collections.abc import Iterable


def numbers(values: Iterable[float | int]) -> str:
    """Return an array literal of numbers."""
    return _formatted("%r", tuple(values))


def seconds(values: Iterable[float]) -> str:
    """Return an array literal of durations, rounded to microseconds. Formatting every digit takes three times as long."""
    return _formatted("%.6f", tuple(values))


def texts(values: Iterable[str | None]) -> str:
    """Return an array literal of strings. None becomes NULL."""
    return "{" + ",".join(["NULL" if value is None else _quoted(value) for value in values]) + "}"


def _formatted(element: str, values: tuple[float, ...]) -> str:
    # One format operation for the whole array is faster than one per element.
    return "{" + ",".join([element] * len(values)) % values + "}"


def _quoted(value: str) -> str:
    return '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'
