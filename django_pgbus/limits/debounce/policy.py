"""`Debounce`, the declaration of how a task's calls are merged, and its validation."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Final

from django_pgbus.compat import AnyTask
from django_pgbus.durations import as_seconds
from django_pgbus.reprs import short_repr
from django_pgbus.tasks.rules import Key, Rule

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
    merges_calls = True  # The enqueue applies the rule, so it is not stored with the job.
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
                f"on_conflict={unique.on_conflict!r}): a call during a run would be lost. To keep runs from overlapping, "
                "use limits_concurrency(to=1, key=...)"
            )

        if limit is not None and limit.may_reject:
            return (
                f"cannot be combined with limits_concurrency(on_conflict={limit.on_conflict!r}): a call during a run "
                'would be lost. Use on_conflict="block"'
            )
        return None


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
