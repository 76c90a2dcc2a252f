"""The debounce rule: `Debounce` as a task declares it, and `BoundDebounce` as a job stores it."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any, Final

from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.compat import AnyTask
from django_pgbus.storage.jobs.constraints import Bound, Chore, Formats, Texts
from django_pgbus.storage.queues import requirements
from django_pgbus.tasks import default_keys
from django_pgbus.tasks.rules import Key, Rule
from django_pgbus.utils.durations import as_seconds
from django_pgbus.utils.reprs import short_repr

MAX_DURATION: Final = timedelta(days=366)  # of `wait` and `at_most`


@dataclass(frozen=True, slots=True, kw_only=True)
class Debounce(Rule):
    """
    A rule that merges calls with the same key into one job, which runs with the arguments of the last call.

    key: a string, or a function that builds one from the task's arguments, as the worker will receive them.
        Each task has its own keys. With None, all calls are merged, and the task must take no arguments.
    wait: how long after the last call the job is due, in seconds or as a timedelta.
    at_most: how long after the first call the job is due at the latest. With None, calls can postpone it indefinitely.
    """

    option = "debounce"
    decorator = "debounce"
    example = "Debounce(wait=5)"
    needs_key_because = "unrelated calls would replace each other"
    phrase = "is debounced"
    merges_calls = True
    is_per_tenant = True  # One tenant's call never replaces that of another.

    key: Key | None = None
    wait: float | timedelta
    at_most: float | timedelta | None = None

    def problem(self) -> str | None:
        """Return why the rule's arguments are invalid, or None."""
        if problem := _duration_error("wait", self.wait):
            return problem

        if self.at_most is None:
            return None
        if problem := _duration_error("at_most", self.at_most):
            return problem

        wait = as_timedelta(self.wait).total_seconds()
        at_most = as_timedelta(self.at_most).total_seconds()
        if at_most < wait:
            return f"at_most must be at least wait ({wait:g} seconds), got {at_most:g}"
        return None

    def conflict(self, task: AnyTask) -> str | None:
        """
        Return which of the task's other rules could make a debounced call get lost, or None.

        A call that is made while the task runs creates a second job. That job may have to wait, but must not be dropped.
        """
        unique = getattr(task, "unique", None)
        limit = getattr(task, "limit", None)

        # The second job survives only if the uniqueness key is taken when a job runs (`while_executing`), and then only
        # under "reject" and "keep_last", which park a duplicate.
        if unique is not None and (unique.locks_at_enqueue or unique.on_conflict not in ("reject", "keep_last")):
            return (
                f"cannot be combined with ensures_uniqueness(strategy={unique.strategy!r}, "
                f"on_conflict={unique.on_conflict!r}): a call during a run would be lost. Remove it, because the "
                "jobs of a debounce key never overlap anyway"
            )

        if limit is not None and limit.may_reject:
            return (
                f"cannot be combined with limits_concurrency(on_conflict={limit.on_conflict!r}): a call during a run "
                'would be lost. Use on_conflict="block"'
            )
        return None

    def scoped_key_of(self, task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
        """Return the key of a call as it is stored."""
        return hashed_key(task, Rule.scoped_key_of(self, task, args, kwargs))

    def bind(self, key: str, name: str) -> BoundDebounce:
        """Return the rule to store with any job of the task. A debounced call also needs `with_times()`."""
        return BoundDebounce(key=key, name="")

    def with_times(self, rule: Bound) -> Bound:
        """Return one of a job's rules as a debounced call stores it."""
        if not isinstance(rule, BoundDebounce):
            return rule
        at_most = None if self.at_most is None else as_timedelta(self.at_most).total_seconds()
        return replace(rule, wait=as_timedelta(self.wait).total_seconds(), at_most=at_most)


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundDebounce(Bound):
    """The debounce key of one job. Its times are in seconds, and count from the job's enqueue."""

    option = "debounce"
    prevents_overlap = True
    requires = frozenset({requirements.DEBOUNCE})
    waits_for = "older_job"  # `keep_last` jobs share this wait.
    texts = Texts(
        title=_("debounce key"),
        state=_("waiting for an older job"),
        reason=_("An older job with the same key has not ended. This job will run in its place, or after it."),
        before_key=_("Waiting for an older job with the key"),
    )

    # None if the enqueue was not debounced, as for a batch's member. Such a job is never replaced, but it still waits for
    # the older jobs of its key.
    wait: float | None = None
    # When the job replaces earlier calls, this shrinks to their earliest deadline. It can then be negative.
    at_most: float | None = None
    waited: float = 0.0  # how long before this job the first call that it has replaced was made

    @classmethod
    def parse(cls, key: str, name: str, terms: dict[str, Any]) -> BoundDebounce | None:
        """Build the rule from `terms`, its fields as stored in a job's JSON. Return None if they are invalid."""
        times = {field: terms[field] for field in ("wait", "at_most", "waited") if field in terms}
        return cls(key=key, name=name, **times) if all(type(time) is float for time in times.values()) else None

    @property
    def chore(self) -> Chore:
        """Return the chore of the key, which the job holds while it runs."""
        return Chore.RUN_KEY

    def describe(self, formats: Formats) -> str:
        """Return the translated text that a job's page in the admin shows for the rule."""
        return gettext("at most one job with this key runs at a time")

    @property
    def due_in(self) -> float:
        """Return how many seconds after its enqueue a debounced call is due."""
        return min((time for time in (self.wait, self.at_most) if time is not None), default=0.0)


def hashed_key(task: AnyTask, scoped_key: str) -> str:
    """
    Return the hash of the task's first path (before any rename) and a call's key, which includes its tenant's prefix.

    With the path, one task cannot replace the job of another. With the hash, a key may contain sensitive arguments.
    """
    key = f"{default_keys.of(task)}\x00{scoped_key}"
    return f"pgbus-debounce:{hashlib.sha256(key.encode()).hexdigest()[:32]}"


def as_timedelta(duration: float | timedelta) -> timedelta:
    """Return a validated duration as a timedelta."""
    return duration if isinstance(duration, timedelta) else timedelta(seconds=duration)


def _duration_error(name: str, value: object) -> str | None:
    """Return why the value of the option `name` is not a valid duration, or None."""
    seconds = as_seconds(value)
    longest = MAX_DURATION.total_seconds()
    if seconds is not None and 0 < seconds <= longest:
        return None
    return (
        f"{name} must be a positive number of seconds or a timedelta, up to {MAX_DURATION.days} days, "
        f"got {short_repr(value)}"
    )
