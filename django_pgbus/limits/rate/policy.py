"""
The rate rule: `Rate` as a task declares it, with its arithmetic, and `BoundRate` as a job stores it.

Starts are evenly spaced, one `interval` apart. Each key stores one time, `next_at`, at which its next job could start, and
each start moves that time on by one interval. All times are in seconds.

No job starts exactly on time, so the interval is computed from a slightly longer period. Two margins are added:

- The *allowance* lets every job start a little late.
- The *reserve* lets a few jobs start much later. Only limits above 1,000 starts per second have one.

    limit             allowance   reserve   interval
    100 per minute    1 s         none      61 s / 100 = 0.61 s
    10 per second     0.03 s      none      1.03 s / 10 = 0.103 s
    5,000 per second  0.03 s      0.04 s    1.07 s / 5,000 = 0.000214 s
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple, Self

from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.storage.jobs.constraints import Bound, Chore, Formats, Texts, parse_or_empty
from django_pgbus.tasks.rules import Key, Rule, as_declared_now, count_problem
from django_pgbus.utils.durations import as_seconds

# The bounds of the arguments of `Rate`.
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

# Under a high limit, the period is lengthened again, by up to this fraction of the period or of one second,
# whichever is shorter. The added time, the *reserve*, lets tokens stay valid for longer without breaking the limit.
RESERVE_SHARE: Final = 0.04
MAX_RESERVE_BASIS_SECONDS: Final = 1.0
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
    applies_to_older_jobs = True  # The limit also applies to jobs that were enqueued before a deploy added it.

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
        """
        Return how many seconds after its assigned start time a job can start without breaking the limit.

        This is 3 % of the period, but from 0.03 to 1 second. `interval` adds it to the period. Under a limit of 10 per
        second, jobs 1 and 11 are thus 1.03 s apart, and still a whole second apart if job 1 starts 0.03 s late.
        """
        share_of_period = self.seconds * ALLOWANCE_SHARE
        return min(max(share_of_period, MIN_ALLOWANCE_SECONDS), MAX_ALLOWANCE_SECONDS)

    @property
    def reserve(self) -> float:
        """
        Return the seconds added to each period so that some jobs can start even later than `allowance` permits.

        The allowance covers a short delay of every job. At a high rate, a process takes many tokens at once, so a job may
        be delayed for longer, into the next period. The reserve keeps room for it there. For example, at 5,000 starts per
        second it is 0.04 s, or about 200 starts. Low rates need none, so it is phased in as the rate rises.
        """
        # A period of more than a second does not make the delays longer, so it needs no larger reserve.
        full_reserve = RESERVE_SHARE * min(self.seconds, MAX_RESERVE_BASIS_SECONDS)

        # The fraction is 0 up to 1,000 starts per second, 0.5 at 3,000, and 1 from 5,000.
        starts_per_second = self.to / self.seconds
        ramp = (starts_per_second - RESERVE_FROM) / (RESERVE_FULL_AT - RESERVE_FROM)
        fraction = min(max(ramp, 0.0), 1.0)
        return fraction * full_reserve

    @property
    def interval(self) -> float:
        """Return the seconds between two consecutive job starts, such as 1.03 / 10 = 0.103 for 10 per second."""
        period_with_margins = self.seconds + self.allowance + self.reserve
        return period_with_margins / self.to

    def token_at(self, next_at: float, now: float) -> float:
        """
        Return the start time for the next job.

        `next_at`, which is stored for each key, is when that job could start if all starts were evenly spaced. A burst may
        run up to `burst - 1` intervals ahead of that time.

        Say the interval is 10 s, `burst` is 3, and four jobs ask at second 100. They find a `next_at` of 100, 110, 120 and
        130. Each may start 20 s before that, but not in the past. So three start at 100, and the fourth at 110.
        """
        burst_seconds = (self.burst - 1) * self.interval
        return max(now, next_at - burst_seconds)

    def advance(self, next_at: float, now: float, tokens: int = 1) -> float:
        """
        Return the rate limit key's new `next_at` timestamp after this many jobs have been given start times.

        An idle key saves up no starts. With an interval of 10 s, a start at second 100 moves a `next_at` of 40 to 110.
        """
        return max(next_at, now) + tokens * self.interval

    def tokens_within(self, seconds: float, next_at: float, now: float) -> int:
        """
        Return how many jobs the rate limit allows to start within the next `seconds`.

        Say the interval is 10 s, and `next_at` is 12 s away. Within 35 s, jobs can start after 12, 22 and 32 s. That is
        one at `next_at`, and one for each of the 2 whole intervals that follow. A `burst` of 3 would allow two more.
        """
        seconds_until_next = max(0.0, next_at - now)
        whole_intervals = math.floor((seconds - seconds_until_next) / self.interval)
        return max(0, whole_intervals + self.burst)

    def problem(self) -> str | None:
        """Return why the rule's arguments are invalid, or None."""
        if problem := count_problem("to", self.to, MAX_TO):
            return problem
        if problem := count_problem("burst", self.burst, MAX_BURST):
            return problem

        seconds = as_seconds(self.per)
        if seconds is None:
            return f"per must be a number of seconds or a timedelta, got {self.per!r}"
        if not MIN_PER_SECONDS <= seconds <= MAX_PER_SECONDS:
            return f"per must be from 1 millisecond to 366 days, got {self.per!r}"

        if self.burst > self.to:
            return f"burst must not be greater than to ({self.to}), got {self.burst}"
        return None

    def bind(self, key: str, name: str) -> BoundRate:
        """Return the rule as it is stored with a job."""
        return BoundRate(key=key, name=name, to=self.to, per=self.seconds, burst=self.burst)


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundRate(Bound):
    """The rate key of one job, with its limit. `per` is in seconds."""

    option = "rate"
    waits_for = "rate"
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

    @property
    def chore(self) -> Chore:
        """Return no chore, because a job spends its token when it starts."""
        return Chore.NONE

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
        """
        Return a copy with the slowest rate and the smallest burst of the `declared` limits.

        During a deploy, workers may declare different limits. Say one has 10 per second in bursts of 2, and another 5 per
        second in bursts of 4. Then 5 per second in bursts of 2 keeps to both.
        """
        slowest = max(declared, key=lambda limit: limit.declared.interval)
        smallest_burst = min(limit.burst for limit in declared)
        return replace(self, to=slowest.to, per=slowest.per, burst=smallest_burst)

    @property
    def declared(self) -> Rate:
        """Return the limit as a `Rate`, which has the arithmetic. An override of the key is not applied."""
        return Rate(to=self.to, per=self.per, burst=self.burst)


# A key's override as the statements return it: [to, per], or None if no limit was set at run time. An SQL array has one
# type, so `to` is a float too. A paused key has [0.0, None].
Override = list[Any] | None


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
    """
    Return the rate limit that applies to a stored job now, or None if a deploy has removed it from the task.

    `bound` is the limit that the task at `path` declared when the job was enqueued. A later deploy may have changed it.
    Without `enqueued_at`, the limit never counts as removed. An override of the key is not applied.
    """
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
        return ParkedRate(name="", rate=None)
    return ParkedRate(name=bound.name, rate=current(path, bound, enqueued_at))
