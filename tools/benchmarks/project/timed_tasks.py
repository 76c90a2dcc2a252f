"""The tasks of the `enqueue` and `load` benchmarks. Each records its start."""

from __future__ import annotations

import time

from django_pgbus import ensures_uniqueness, task
from tools.benchmarks import counters


@task
def slow(number: int) -> None:
    counters.stamp(number)
    time.sleep(0.1)


@ensures_uniqueness(key=lambda number: str(number))
@task
def unique(number: int) -> None:
    counters.stamp(number)
