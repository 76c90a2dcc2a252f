"""Tasks that do nothing but say that they started."""

from __future__ import annotations

from typing import Any

import django_pgbus
from django_pgbus import ensures_uniqueness, limits_concurrency, task
from tools.benchmarks import counters

# compare.py also imports this module with versions that have no rate limits. It does not run the rate-limited tasks.
limits_rate = getattr(django_pgbus, "limits_rate", lambda **options: lambda task: task)


@task
def noop(**kwargs: Any) -> None:
    counters.hit()


@task
def stamp(number: int, **kwargs: Any) -> None:
    counters.stamp(number)


@task
def mark(number: int, **kwargs: Any) -> None:
    counters.hit()
    counters.mark(number)


@limits_concurrency(to=4, key=lambda key, **kwargs: key)
@task
def limited(key: str, **kwargs: Any) -> None:
    counters.hit()


@limits_rate(to=200, per=1)
@task
def paced(number: int) -> None:
    counters.stamp(number)


@limits_rate(to=1, per=86400)
@task
def daily() -> None:
    counters.hit()


@task
def of_schedule(number: int) -> None:
    counters.hit()


@ensures_uniqueness(key=lambda number: f"schedule-{number}")
@task
def unique_of_schedule(number: int) -> None:
    counters.hit()
