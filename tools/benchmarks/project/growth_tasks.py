"""The tasks of the `growth`, `trips` and `load` benchmarks. Each records its start."""

from __future__ import annotations

import time

from django_pgbus import ensures_uniqueness, limits_concurrency, limits_rate, task
from tools.benchmarks import counters


@task
def plain(number: int) -> None:
    counters.stamp(number)


@task
def slow(number: int) -> None:
    counters.stamp(number)
    time.sleep(0.1)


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
