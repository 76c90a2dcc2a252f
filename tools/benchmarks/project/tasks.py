"""Tasks that do nothing but say that they started."""

from __future__ import annotations

from typing import Any

from django_pgbus import ensures_uniqueness, limits_concurrency, task
from tools.benchmarks import counters


@task
def noop(**kwargs: Any) -> None:
    counters.hit()


@ensures_uniqueness(key=lambda number: str(number))
@task
def unique(number: int) -> None:
    counters.hit()


@limits_concurrency(to=4, key=lambda key, **kwargs: key)
@task
def limited(key: str, **kwargs: Any) -> None:
    counters.hit()
