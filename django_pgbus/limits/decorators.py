"""
The decorators `debounce`, `ensures_uniqueness`, `limits_concurrency` and `limits_rate`. They work above or below `@task`.

    @ensures_uniqueness(key=lambda order_id: f"import-order-{order_id}")
    @limits_concurrency(to=4, key=lambda order_id: "gateway")
    @task
    def import_order(order_id): ...

Below `@task`, they store their options in an attribute of the function, which `@task` then reads.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, replace
from datetime import timedelta
from typing import Any, Final, TypeVar

from django_pgbus.limits.concurrency.policy import DEFAULT_DURATION, Limit
from django_pgbus.limits.concurrency.policy import Key as LimitKey
from django_pgbus.limits.concurrency.policy import OnConflict as LimitOnConflict
from django_pgbus.limits.debounce.policy import Debounce
from django_pgbus.limits.rate.policy import Rate
from django_pgbus.limits.uniqueness.policy import Key, OnConflict, Strategy, Unique
from django_pgbus.reprs import short_repr
from django_pgbus.tasks.compat import InvalidTask, Task
from django_pgbus.tasks.policy import OPTIONS_ATTRIBUTE, checked_debounce, checked_limit, checked_rate, checked_unique
from django_pgbus.tasks.task import PgbusTask

T = TypeVar("T", bound=Callable[..., Any])

DECORATORS: Final = {
    "unique": "ensures_uniqueness",
    "limit": "limits_concurrency",
    "rate": "limits_rate",
    "debounce": "debounce",
}


def ensures_uniqueness(
    *bare: Any,
    key: Key | None = None,
    strategy: Strategy = "until_executed",
    on_conflict: OnConflict = "reject",
) -> Callable[[T], T]:
    """
    Prevent duplicate jobs: only one job at a time can hold a given key.

    `key` is a function that takes the task's arguments and returns a string. It is required if the task takes arguments.
    `strategy` sets how long a job holds the key, and `on_conflict` sets what happens to a duplicate; see `Unique`.

    Invalid options raise InvalidTask when the task is declared.
    """
    _reject_positional(bare, "ensures_uniqueness(key=...)")
    declared = Unique(key=key, strategy=strategy, on_conflict=on_conflict)
    checked_unique(declared)
    return lambda target: _apply(target, "unique", declared)


def limits_concurrency(
    *bare: Any,
    to: int = 0,
    key: LimitKey | None = None,
    duration: float | timedelta = DEFAULT_DURATION,
    on_conflict: LimitOnConflict = "block",
) -> Callable[[T], T]:
    """
    Allow at most `to` jobs with the same key to run at the same time, across all workers.

    `key` is a function that takes the task's arguments and returns a string. Without it, all jobs of the task share one
    limit. See `Limit` for `duration` and `on_conflict`.

    A task can have only one limit. Invalid options raise InvalidTask when the task is declared.
    """
    _reject_positional(bare, "limits_concurrency(to=...)")
    declared = Limit(to=to, key=key, duration=duration, on_conflict=on_conflict)
    checked_limit(declared)
    return lambda target: _apply(target, "limit", declared)


def debounce(
    *bare: Any, key: Key | None = None, wait: float | timedelta = 0, at_most: float | timedelta | None = None
) -> Callable[[T], T]:
    """
    Merge calls with the same key into one job, which runs with the arguments of the last call.

    The job is due `wait` after the last call, but no later than `at_most` after the first. Both are seconds or timedeltas.
    Once the job has moved to its queue, the next call creates a new job.

    `key` is a function that takes the task's arguments and returns a string. It is required if the task takes arguments.

    Invalid options raise InvalidTask when the task is declared.
    """
    _reject_positional(bare, "debounce(key=..., wait=...)")
    declared = Debounce(key=key, wait=wait, at_most=at_most)
    checked_debounce(declared)
    return lambda target: _apply(target, "debounce", declared)


def limits_rate(
    *bare: Any, to: int = 0, per: float | timedelta | None = None, key: LimitKey | None = None, burst: int = 1
) -> Callable[[T], T]:
    """
    Start at most `to` jobs with the same key in any period of length `per`, across all workers.

    `per` is in seconds or a timedelta. `key` is a function that takes the task's arguments and returns a string. Without
    it, all jobs of the task share one limit. Starts are evenly spaced, but `burst` jobs may start at once after an idle
    time. Every attempt counts as a start, and the other jobs wait in order.

    A task can have only one rate limit. Invalid options raise InvalidTask when the task is declared.
    """
    _reject_positional(bare, "limits_rate(to=..., per=...)")
    if per is None:
        raise InvalidTask(
            "per is required: give the period in seconds or as a timedelta, as in limits_rate(to=100, per=60)."
        )
    declared = Rate(to=to, per=per, key=key, burst=burst)
    checked_rate(declared)
    return lambda target: _apply(target, "rate", declared)


def _reject_positional(bare: tuple[Any, ...], usage: str) -> None:
    if bare:
        raise InvalidTask(
            f"This decorator takes keyword arguments only. Write @{usage} above the task or its function."
        )


def _apply(target: Any, option: str, declared: Any) -> Any:
    if isinstance(target, Task):
        if getattr(target, option, None) is not None:
            raise _declared_twice(target.func, option)
        if isinstance(target, PgbusTask):
            return replace(target, **{option: declared})
        plain = {field.name: getattr(target, field.name) for field in fields(target)}
        return PgbusTask(**plain, **{option: declared})
    if not callable(target):
        raise InvalidTask(f"{DECORATORS[option]} must decorate a task or a function, got {short_repr(target)}.")
    options = dict(getattr(target, OPTIONS_ATTRIBUTE, {}))
    if option in options:
        raise _declared_twice(target, option)
    setattr(target, OPTIONS_ATTRIBUTE, options | {option: declared})
    return target


def _declared_twice(function: Any, option: str) -> InvalidTask:
    return InvalidTask(f"{DECORATORS[option]} is declared twice for {function.__name__}(). Remove one of them.")
