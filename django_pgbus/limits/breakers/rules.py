"""The rule of this feature, and the decorator that declares it."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any, Final, TypeVar

from django_pgbus.compat import AnyTask, InvalidTask
from django_pgbus.limits.breakers.policy import BoundBreaker, CircuitBreaker
from django_pgbus.tasks.policy import ExceptionClasses
from django_pgbus.tasks.rules import Key
from django_pgbus.tasks.task import decorator_for

T = TypeVar("T", bound="Callable[..., Any] | AnyTask")

RULES: Final = (CircuitBreaker,)  # as tasks declare them
STORED: Final = (BoundBreaker,)  # as jobs store them, with their keys
# Workers list this capability, so that they may claim the jobs that require it.
SUPPORTED: Final = BoundBreaker.requires


def circuit_breaker(
    *bare: Any,
    on: ExceptionClasses = (),
    key: Key | None = None,
    after: int = 5,
    at_most: float | timedelta = 300,
    per_tenant: bool | None = None,
) -> Callable[[T], T]:
    """
    Park the jobs of a key after `after` consecutive failures that match `on`, or after one TryLater, across all workers.

    One job at a time then runs as a probe, after waits that double from one second to `at_most`. A probe that succeeds
    releases the other jobs. One that fails uses no attempt, until the waits after that job's failures add up to 12 times
    `at_most`.

    `on` is required. `key` is a string, or a function that builds one from the task's arguments. Without it, all jobs of the
    task share one breaker. See `CircuitBreaker` for `per_tenant`. Invalid options raise InvalidTask when the task is
    declared.
    """
    if bare:  # Without parentheses, @circuit_breaker passes the decorated function here.
        raise InvalidTask("circuit_breaker takes keyword arguments only. Write @circuit_breaker(on=ConnectionError).")
    return decorator_for(CircuitBreaker(on=on, key=key, after=after, at_most=at_most, per_tenant=per_tenant))
