"""The rate rule: `Rate` as a task declares it, with its arithmetic, and `BoundRate` as a job stores it."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple, Self

from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.durations import as_seconds
from django_pgbus.jobs.constraints import Bound, Formats, Texts, parse_or_empty
from django_pgbus.tasks.rules import Key, Rule, as_declared_now, count_problem

MAX_TO: Final = 1_000_000
MAX_BURST: Final = 10_000
MIN_PER_SECONDS: Final = 0.001
MAX_PER_SECONDS: Final = 366 * 86400

# A job always starts a little after the start time that it was given. Start times are spaced as if the period were longer
# by this fraction (the *allowance*), so that a late start followed by punctual ones still keeps to the limit.
# For example, 10 starts per second are spread over 1.03 seconds, so each may be up to 0.03 seconds late.
ALLOWANCE_SHARE: Final = 0.03
MIN_ALLOWANCE_SECONDS: Final = 0.03
MAX_ALLOWANCE_SECONDS: Final = 1.0
# Under a high limit, the period is lengthened again, by up to this fraction of `min(period, 1 second)`. The added time,
# the *reserve*, lets tokens stay valid for longer without breaking the limit.
RESERVE_SHARE: Final = 0.04
# The reserve is 0 up to the first of these rates, and grows linearly to its full size at the second (starts per second).
RESERVE_FROM: Final = 1000
RESERVE_FULL_AT: Final = 5000


@dataclass(frozen=True, slots=True, kw_only=True)
class Rate(Rule):
    """
    A rate limit: at most `to` jobs with the same key start in any period of length `per`, evenly spaced.

    to: the number of starts in each period, an integer of at least 1.
    per: the period, in seconds or as a timedelta.
    key: a string, or a function that builds one from the task's arguments, as the worker will receive them. A function
        is called once, when the job is enqueued. With None, all jobs of the task share one key.
    burst: how many jobs may start at once after an idle time, at least 1. One period can then contain
        `to + burst - 1` starts.
    """

    option = "rate"
    decorator = "limits_rate"
    example = "Rate(to=100, per=60)"
    phrase = "has a rate limit"
    covers_backlog = True  # The limit also applies to jobs that were enqueued before a deploy added it.

    to: int
    per: float | timedelta
    key: Key | None = None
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
    def reserve(self) -> float:
        """
        Return the seconds added to each period so that some jobs can start even later than `allowance` permits.

        The allowance covers a short delay of every job. At a high rate, a process takes many tokens at once, so a job may
        be delayed for longer, into the next period. The reserve keeps room for it there. For example, at 5,000 starts per
        second it is 0.04 s, or about 200 starts. Low rates need none, so it is phased in as the rate rises.
        """
        full_reserve = RESERVE_SHARE * min(self.seconds, 1.0)  # A longer period does not make the delays longer.
        starts_per_second = self.to / self.seconds
        ramp = (starts_per_second - RESERVE_FROM) / (RESERVE_FULL_AT - RESERVE_FROM)
        return min(max(ramp, 0.0), 1.0) * full_reserve

    @property
    def interval(self) -> float:
        """Return the seconds between two consecutive job starts."""
        return (self.seconds + self.allowance + self.reserve) / self.to

    def token_at(self, next_at: float, now: float) -> float:
        """
        Return the start time for the next job.

        `next_at`, which is stored for each key, is when that job could start if all starts were evenly spaced. A burst may
        run up to `burst - 1` intervals ahead of that time.
        """
        return max(now, next_at - (self.burst - 1) * self.interval)

    def advance(self, next_at: float, now: float, tokens: int = 1) -> float:
        """Return the rate limit key's new `next_at` timestamp after this many jobs have been given start times."""
        return max(next_at, now) + tokens * self.interval

    def tokens_within(self, seconds: float, next_at: float, now: float) -> int:
        """Return how many jobs the rate limit allows to start within the next `seconds`."""
        wait = max(0.0, next_at - now)
        return max(0, math.floor((seconds - wait) / self.interval) + self.burst)

    def problem(self) -> str | None:
        """Return why the rule's arguments are invalid, or None."""
        if problem := count_problem("to", self.to, MAX_TO) or count_problem("burst", self.burst, MAX_BURST):
            return problem
        if (seconds := as_seconds(self.per)) is None:
            return f"per must be a number of seconds or a timedelta, got {self.per!r}"
        if not MIN_PER_SECONDS <= seconds <= MAX_PER_SECONDS:
            return f"per must be from 1 millisecond to 366 days, got {self.per!r}"
        return f"burst must not be greater than to ({self.to}), got {self.burst}" if self.burst > self.to else None

    def bind(self, key: str, name: str) -> BoundRate:
        """Return the rule as it is stored with a job."""
        return BoundRate(key=key, name=name, to=self.to, per=self.seconds, burst=self.burst)


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundRate(Bound):
    """The rate key of one job, with its limit. `per` is in seconds."""

    option = "rate"
    waits_for = "rate"
    needs_cleanup = False
    texts = Texts(
        title=_("Rate limit"),
        state=_("waiting for its rate limit"),
        reason=_(
            "The rate limit for this job's key has been reached. Parked jobs start in order of priority, oldest first."
        ),
        before_key=_("Waiting for the rate limit of the key"),
    )

    to: int
    per: float
    burst: int

    @classmethod
    def parse(cls, key: str, name: str, terms: dict[str, Any]) -> Self | None:
        """Return the stored rule, or None if it is invalid."""
        match terms:
            case {"to": to, "per": per, "burst": burst} if not Rate(to=to, per=per, burst=burst).problem():
                return cls(key=key, name=name, to=to, per=per, burst=burst)
        return None

    def describe(self, formats: Formats) -> str:
        """Describe the rule in the user's language."""
        values = {
            "number": formats.number(self.to),
            "period": formats.period(self.per),
            "burst": formats.number(self.burst),
        }
        if self.burst > 1:
            return gettext("%(number)s per %(period)s, in bursts of up to %(burst)s") % values
        return gettext("%(number)s per %(period)s") % values

    def redeclared(self, rule: Rate | None) -> BoundRate | None:
        """Return a copy with the limit that the task declares now, or None if its limit was removed."""
        return rule.bind(self.key, self.name) if rule else None

    def strictest(self, declared: Sequence[Self]) -> Self:
        """Return a copy with the slowest rate and the smallest burst of the `declared` limits."""
        slowest = max(declared, key=lambda one: one.declared.interval)
        return replace(self, to=slowest.to, per=slowest.per, burst=min(one.burst for one in declared))

    @property
    def declared(self) -> Rate:
        """Return the limit as a `Rate`."""
        return Rate(to=self.to, per=self.per, burst=self.burst)


Override = list[Any] | None  # [to, per] if the key's limit was set at run time


def is_paused(override: Override) -> bool:
    """Return whether this override pauses its key."""
    if override is None:
        return False
    to, _per = override
    return bool(to == 0)


def overridden(declared: Rate, override: Override) -> Rate:
    """Apply an override, if any, to the declared limit, capping `burst` at the new `to`. The key must not be paused."""
    if override is None:
        return declared
    to_as_float, per = override
    to = int(to_as_float)
    return Rate(to=to, per=per, burst=min(declared.burst, to))


def current(path: str, bound: BoundRate, enqueued_at: datetime | None) -> Rate | None:
    """Return the rate limit that applies to a stored job now, or None if it was removed."""
    applicable = as_declared_now(path, bound, enqueued_at)
    return applicable.declared if applicable else None


class ParkedRate(NamedTuple):
    """The display name of the rate key that a job waits for, and the job's current limit, or None if it has none."""

    name: str
    rate: Rate | None


def of_parked(path: str, constraints: str, enqueued_at: datetime | None = None) -> ParkedRate:
    """Return the rate limit of a parked job, given its task's path and its stored constraints."""
    bound = parse_or_empty(constraints).get(BoundRate)
    if bound is None:  # The constraints are invalid, so the job will fail without running.
        return ParkedRate("", None)
    return ParkedRate(bound.name, current(path, bound, enqueued_at))
