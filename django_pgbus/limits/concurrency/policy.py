"""The concurrency rule: `Limit` as a task declares it, and `BoundLimit` as a job stores it."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any, Final, Literal, Self, get_args

from django.utils.translation import gettext_lazy as _
from django.utils.translation import ngettext

from django_pgbus.durations import as_seconds
from django_pgbus.jobs.constraints import Bound, Formats, Texts
from django_pgbus.tasks.rules import Key, Rule, choice_problem, count_problem

OnConflict = Literal["block", "discard", "raise"]

ON_CONFLICT: Final[tuple[str, ...]] = get_args(OnConflict)
DEFAULT_DURATION: Final = timedelta(minutes=15)
MAX_LIMIT: Final = 10_000  # largest allowed `to`; a higher limit would behave like no limit


@dataclass(frozen=True, slots=True, kw_only=True)
class Limit(Rule):
    """
    A concurrency limit: at most `to` jobs with the same key run at once.

    key: a function that takes the task's arguments, as the worker will receive them, and returns the key as a string. It
        is called once, when the job is enqueued. With None, all jobs of the task share one key.
    duration: how long a running job may miss its heartbeats before it loses its slot, in seconds or as a timedelta. The
        effective minimum is `VISIBILITY_TIMEOUT` plus one heartbeat interval.
    on_conflict: what happens to a new job when no slot is free. "block" parks the job until a slot is free, "discard"
        drops the job, and "raise" makes `enqueue()` raise ConcurrencyLimitExceeded.
    """

    option = "limit"
    decorator = "limits_concurrency"
    example = "Limit(to=4)"

    to: int
    key: Key | None = None
    duration: float | timedelta = DEFAULT_DURATION
    on_conflict: OnConflict = "block"

    @property
    def seconds(self) -> float:
        """Return the duration in seconds."""
        return self.duration.total_seconds() if isinstance(self.duration, timedelta) else float(self.duration)

    def problem(self) -> str | None:
        """Return why the terms are invalid, or None."""
        if (seconds := as_seconds(self.duration)) is None:
            return f"duration must be a number of seconds or a timedelta, got {self.duration!r}"
        if not 0 < seconds < 1e9:
            return f"duration must be greater than 0 and less than 1,000,000,000 seconds, got {self.duration!r}"
        return count_problem("to", self.to, MAX_LIMIT) or choice_problem("on_conflict", self.on_conflict, ON_CONFLICT)

    def bind(self, key: str, name: str) -> BoundLimit:
        """Return the rule as it is stored with a job."""
        return BoundLimit(key=key, name=name, to=self.to, duration=self.seconds, on_conflict=self.on_conflict)

    @property
    def phrase(self) -> str:
        """Return the words that follow a task's path in a message."""
        return f"has a limit with on_conflict={self.on_conflict!r}"

    @property
    def may_reject(self) -> bool:
        """Return whether a new job is refused or dropped if no slot is free."""
        return self.on_conflict != "block"

    locks_at_enqueue = may_reject  # Only an enqueue that needs a slot at once locks the key.


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundLimit(Bound):
    """The concurrency key of one job, with its limit (`to`) and the `duration` of its slot's lease in seconds."""

    option = "limit"
    waits_for = "semaphore"
    texts = Texts(
        title=_("concurrency key"),
        state=_("waiting for a slot"),
        reason=_(
            "The concurrency limit for this job's key has been reached. Parked jobs get free slots in order of "
            "priority, oldest first."
        ),
        before_key=_("Waiting for a concurrency slot of the key"),
    )

    to: int
    duration: float
    on_conflict: str

    @classmethod
    def parse(cls, key: str, name: str, terms: dict[str, Any]) -> Self | None:
        """Return the stored rule, or None if it is invalid."""
        match terms:
            case {"to": int(to), "duration": int() | float() as duration, "on_conflict": str(on_conflict)}:
                if 1 <= to < 2**31 and 0 < duration < 1e9 and on_conflict in ON_CONFLICT:
                    return cls(key=key, name=name, to=to, duration=float(duration), on_conflict=on_conflict)
        return None

    def describe(self, formats: Formats) -> str:
        """Return the terms in the user's language."""
        return ngettext(
            "at most %(number)s job with this key runs at once; a running job is presumed dead after %(age)s "
            "without a heartbeat",
            "at most %(number)s jobs with this key run at once; a running job is presumed dead after %(age)s "
            "without a heartbeat",
            self.to,
        ) % {"number": formats.number(self.to), "age": formats.age(self.duration)}

    def redeclared(self, rule: Limit | None) -> Self | None:
        """Apply the task's current `to` and `duration`."""
        return replace(self, to=rule.to, duration=rule.seconds) if rule else None

    def without_rejection(self) -> Self:
        """Make the job wait for a slot."""
        return replace(self, on_conflict="block")
