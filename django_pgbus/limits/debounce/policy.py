"""`Debounce`, the declaration of how a task's calls are merged, and its validation."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Final

from django_pgbus.durations import as_seconds
from django_pgbus.reprs import short_repr

MAX_DURATION: Final = timedelta(days=366)


@dataclass(frozen=True, slots=True, kw_only=True)
class Debounce:
    """
    A rule that merges calls with the same key into one job, which runs with the arguments of the last call.

    key: a function that takes the task's arguments, as the worker will receive them, and returns the key as a string.
        Each task has its own keys. With None, all calls are merged, and the task must take no arguments.
    wait: how long after the last call the job is due, in seconds or as a timedelta.
    at_most: how long after the first call the job is due at the latest. With None, calls can postpone it indefinitely.
    """

    key: Callable[..., str] | None = None
    wait: float | timedelta
    at_most: float | timedelta | None = None


def as_timedelta(duration: float | timedelta) -> timedelta:
    """Return a validated duration as a timedelta."""
    return duration if isinstance(duration, timedelta) else timedelta(seconds=duration)


def validation_error(debounce: Debounce) -> str | None:
    """Return an error message if the rule is invalid, or None if it is valid."""
    key: Any = debounce.key
    if key is not None and not callable(key):
        return f"key must be a function that takes the task's arguments and returns a string, got {short_repr(key)}"
    if problem := _duration_error("wait", debounce.wait):
        return problem
    if debounce.at_most is None:
        return None
    if problem := _duration_error("at_most", debounce.at_most):
        return problem
    wait, at_most = as_timedelta(debounce.wait), as_timedelta(debounce.at_most)
    if at_most < wait:
        return f"at_most must be at least wait ({wait.total_seconds():g} seconds), got {at_most.total_seconds():g}"
    return None


def _duration_error(name: str, value: object) -> str | None:
    seconds = as_seconds(value)
    longest = MAX_DURATION.total_seconds()
    if seconds is not None and 0 < seconds <= longest:
        return None
    return (
        f"{name} must be a positive number of seconds or a timedelta, up to {MAX_DURATION.days} days, "
        f"got {short_repr(value)}"
    )
