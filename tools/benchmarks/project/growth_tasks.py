"""The tasks of the `growth` and `trips` benchmarks. Each only records its start."""

from __future__ import annotations

from django_pgbus import ensures_uniqueness, limits_concurrency, limits_rate, task
from tools.benchmarks import counters


@task
def plain(number: int) -> None:
    counters.stamp(number)


@ensures_uniqueness(key=lambda number: str(number))
@task
def unique(number: int) -> None:
    counters.stamp(number)


@limits_concurrency(to=4, key=lambda number: "shared")
@task
def limited(number: int) -> None:
    counters.stamp(number)


@limits_rate(to=1000, per=1)
@task
def rated(number: int) -> None:
    counters.stamp(number)


@limits_rate(to=1, per=3600, key=lambda number: "customer")
@task
def hourly(number: int) -> None:
    counters.stamp(number)
