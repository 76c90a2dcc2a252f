"""Enqueue the jobs of the `workflows` benchmark, and wait until the worker has run them."""

from __future__ import annotations

import time
from typing import Any, Final

from django.db import connection

from django_pgbus import enqueue_many, workflows
from tools.benchmarks import turns
from tools.benchmarks.project import (
    driver,  # noqa: F401  (imported before the tasks, because it sets Django up)
    workflow_tasks,
)

POLL_SECONDS: Final = 0.01
REPLAY_POLL_SECONDS: Final = 0.5  # A poll during a replay would be counted as one of its statements.
TIMEOUT_SECONDS: Final = 120.0


def _rows(sql: str, *params: Any) -> list[tuple[Any, ...]]:
    with connection.cursor() as cursor:
        return list(cursor.execute(sql, params).fetchall())


def _wait_for(condition: str, *params: Any, poll: float = POLL_SECONDS) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not _rows(condition, *params)[0][0]:
        if time.monotonic() > deadline:
            raise TimeoutError(f"Still false after {TIMEOUT_SECONDS:.0f} s: {condition}")
        time.sleep(poll)


def _wait_until_archived(first: int | str, count: int, poll: float = POLL_SECONDS) -> None:
    _wait_for("SELECT count(*) >= %s FROM pgbus_archive WHERE id >= %s", count, int(first), poll=poll)


def turn(count: int, steps: int, atomic: bool) -> tuple[float, list[int]]:
    """Enqueue workflows, and return the seconds until the last is archived, and their results."""
    began = time.perf_counter()
    first = min(int(job.id) for job in enqueue_many(workflow_tasks.count_up, [((steps, atomic), {})] * count))
    _wait_until_archived(first, count)
    seconds = time.perf_counter() - began
    return seconds, [int(text) for (text,) in _rows("SELECT result::text FROM pgbus_archive WHERE id >= %s", first)]


def replay(steps: int, replays: int) -> list[tuple[Any, ...]]:
    """Return the statements and seconds of each replay of a workflow's finished steps."""
    _wait_until_archived(workflow_tasks.replayed.enqueue(steps, replays).id, 1, REPLAY_POLL_SECONDS)
    runs = sorted(_rows("DELETE FROM bench_replays RETURNING run, statements, seconds"))
    return [run[1:] for run in runs[1:]]


def suspend_two() -> None:
    """Leave one workflow sleeping and one waiting for a message."""
    workflow_tasks.sleeping.enqueue()
    workflow_tasks.waiting.enqueue()
    _wait_for("SELECT count(*) = 2 FROM pgbus_delayed")


def wake() -> bool:
    """Send a message to the workflow that waits on `order`, and return whether it returned that message."""
    ((id,),) = _rows("SELECT job_id FROM pgbus_workflow_waits WHERE key = 'order'")
    workflows.send("order", "paid")
    _wait_for("SELECT EXISTS (SELECT FROM pgbus_archive WHERE id = %s)", id)
    return bool(workflow_tasks.waiting.get_result(str(id)).return_value == "paid")


def serve() -> None:
    turns.serve(turn, replay)
