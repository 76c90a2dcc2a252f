"""The tasks of the `workflows` benchmark."""

from __future__ import annotations

import time
from datetime import timedelta
from functools import partial
from typing import Final

from django.db import connection

from django_pgbus import Snooze, task, workflows

QUIET_SECONDS: Final = (
    0.2  # After a claim the worker polls quickly for a moment, and those statements would be counted.
)
STATEMENTS: Final = """
    SELECT coalesce(sum(calls), 0)::bigint FROM pg_stat_statements
    WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
      AND query NOT LIKE '%pg_stat_statements%'
"""


def identity(number: int) -> int:
    return number


def insert(number: int) -> int:
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO bench_effects (number) VALUES (%s)", [number])
    return number


def _count_up(steps: int, atomic: bool) -> int:
    func = insert if atomic else identity
    return sum(workflows.step(f"step-{number}", partial(func, number), atomic=atomic) for number in range(steps))


@task
def count_up(steps: int, atomic: bool) -> int:
    return _count_up(steps, atomic)


@task
def replayed(steps: int, replays: int) -> None:
    """Record the statements and the time that the steps take, in the first run and in each replay."""
    time.sleep(QUIET_SECONDS)
    with connection.cursor() as cursor:
        ((before,),) = cursor.execute(STATEMENTS).fetchall()
        began = time.perf_counter()
        _count_up(steps, False)
        seconds = time.perf_counter() - began
        ((after,),) = cursor.execute(STATEMENTS).fetchall()
        cursor.execute("INSERT INTO bench_replays (statements, seconds) VALUES (%s, %s)", [after - before, seconds])
        ((runs,),) = cursor.execute("SELECT count(*) FROM bench_replays").fetchall()
    if runs <= replays:
        raise Snooze(0.05)


@task
def sleeping() -> None:
    _count_up(1, False)
    workflows.sleep("rest", timedelta(days=1))


@task
def waiting() -> str:
    _count_up(1, False)
    return str(workflows.receive("reply", key="order", timeout=timedelta(days=1)))
