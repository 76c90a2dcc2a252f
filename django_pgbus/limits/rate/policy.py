"""`Rate`, the declaration of a task's rate limit, with its validation and arithmetic."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Final

from django_pgbus.durations import as_seconds

MAX_TO: Final = 1_000_000
MAX_BURST: Final = 10_000
MIN_PER_SECONDS: Final = 0.001
MAX_PER_SECONDS: Final = 366 * 86400

# A job always starts a little after the start time that it was given. Start times are spaced as if the period were longer
# by this fraction, so that a late start followed by punctual ones still keeps to the limit.
ALLOWANCE_SHARE: Final = 0.03
MIN_ALLOWANCE_SECONDS: Final = 0.03
MAX_ALLOWANCE_SECONDS: Final = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Rate:
    """
    A rate limit: at most `to` jobs with the same key start in any period of length `per`, evenly spaced.

    per: the period, in seconds or as a timedelta.
    key: a function that takes the task's arguments, as the worker will receive them, and returns the key as a string. It
        is called once, when the job is enqueued. With None, all jobs of the task share one key.
    burst: how many jobs may start at once after an idle time. One period can then contain `to + burst - 1` starts.
    """

    to: int
    per: float | timedelta
    key: Callable[..., str] | None = None
    burst: int = 1

    @property
    def seconds(self) -> float:
        """Return the period in seconds."""
        return self.per.total_seconds() if isinstance(self.per, timedelta) else float(self.per)

    @property
    def allowance(self) -> float:
        """Return how many seconds after its assigned start time a job can start without breaking the limit."""
        return min(max(self.seconds * ALLOWANCE_SHARE, MIN_ALLOWANCE_SECONDS), MAX_ALLOWANCE_SECONDS)

    @property
    def interval(self) -> float:
        """Return the seconds between two consecutive job starts."""
        return (self.seconds + self.allowance) / self.to

    def token_at(self, next_at: float, now: float) -> float:
        """Return the start time for the next job, given the `next_at` timestamp stored for the rate limit key."""
        return max(now, next_at - (self.burst - 1) * self.interval)

    def advance(self, next_at: float, now: float, tokens: int = 1) -> float:
        """Return the rate limit key's new `next_at` timestamp after this many jobs have been given start times."""
        return max(next_at, now) + tokens * self.interval

    def tokens_within(self, seconds: float, next_at: float, now: float) -> int:
        """Return how many jobs the rate limit allows to start within the next `seconds`."""
        return max(0, math.floor((seconds - max(0.0, next_at - now)) / self.interval) + self.burst)


def validation_error(rate: Rate) -> str | None:
    """Return an error message if the rate limit is invalid, or None if it is valid."""
    per = rate.per
    key: Any = rate.key
    counts: list[tuple[str, Any, int]] = [("to", rate.to, MAX_TO), ("burst", rate.burst, MAX_BURST)]
    for name, value, most in counts:
        if isinstance(value, bool) or not isinstance(value, int) or not 1 <= value <= most:
            return f"{name} must be an integer from 1 to {most:,}, got {value!r}"
    if (seconds := as_seconds(per)) is None:
        return f"per must be a number of seconds or a timedelta, got {per!r}"
    if not MIN_PER_SECONDS <= seconds <= MAX_PER_SECONDS:
        return f"per must be from 1 millisecond to 366 days, got {per!r}"
    if rate.burst > rate.to:
        return f"burst must not be greater than to ({rate.to}), got {rate.burst}"
    if key is not None and not callable(key):
        return f"key must be a function that takes the task's arguments and returns a string, got {key!r}"
    return None
