"""`Limit`, the declaration of a task's concurrency limit, and its validation."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Final, Literal, get_args

from django_pgbus.durations import as_seconds

Key = Callable[..., str]
OnConflict = Literal["block", "discard", "raise"]

ON_CONFLICT: Final[tuple[str, ...]] = get_args(OnConflict)
DEFAULT_DURATION: Final = timedelta(minutes=15)
MAX_LIMIT: Final = 10_000  # largest allowed `to`; a higher limit would behave like no limit


@dataclass(frozen=True, slots=True, kw_only=True)
class Limit:
    """
    A concurrency limit: at most `to` jobs with the same key run at once.

    key: a function that takes the task's arguments, as the worker will receive them, and returns the key as a string. It
        is called once, when the job is enqueued. With None, all jobs of the task share one key.
    duration: how long a running job may miss its heartbeats before it loses its slot, in seconds or as a timedelta. The
        effective minimum is `VISIBILITY_TIMEOUT` plus one heartbeat interval.
    on_conflict: what happens to a new job when no slot is free. "block" parks the job until a slot is free, "discard"
        drops the job, and "raise" makes `enqueue()` raise ConcurrencyLimitExceeded.
    """

    to: int
    key: Key | None = None
    duration: float | timedelta = DEFAULT_DURATION
    on_conflict: OnConflict = "block"

    @property
    def seconds(self) -> float:
        """Return the duration in seconds."""
        return self.duration.total_seconds() if isinstance(self.duration, timedelta) else float(self.duration)


def validation_error(limit: Limit) -> str | None:
    """Return an error message if the limit is invalid, or None if it is valid."""
    to: Any = limit.to
    key: Any = limit.key
    if isinstance(to, bool) or not isinstance(to, int) or not 1 <= to <= MAX_LIMIT:
        return f"to must be an integer from 1 to {MAX_LIMIT:,}, got {to!r}"
    if key is not None and not callable(key):
        return f"key must be a function that takes the task's arguments and returns a string, got {key!r}"
    if (seconds := as_seconds(limit.duration)) is None:
        return f"duration must be a number of seconds or a timedelta, got {limit.duration!r}"
    if not 0 < seconds < 1e9:
        return f"duration must be greater than 0 and less than 1,000,000,000 seconds, got {limit.duration!r}"
    if limit.on_conflict not in ON_CONFLICT:
        return f"on_conflict must be one of {', '.join(map(repr, ON_CONFLICT))}, got {limit.on_conflict!r}"
    return None
