"""Run a workflow or a chain in a test, without waiting for its sleeps and delays."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Final, TypeVar

from asgiref.sync import sync_to_async

from django_pgbus.compat import AnyTaskResult, TaskResult
from django_pgbus.conf import ANY_QUEUE, database
from django_pgbus.tasks import results
from django_pgbus.tasks.backend import is_foreign
from django_pgbus.testing import sql
from django_pgbus.testing.inline import run_all, skip_next_delay
from django_pgbus.worker.config import QueueGroupSpec
from django_pgbus.workflows import ChainResult

Result = TypeVar("Result", bound="AnyTaskResult | ChainResult")

_TASK_QUEUES: Final = QueueGroupSpec(queues=(ANY_QUEUE,), threads=1)


def run_workflow(
    result: Result, *, time_out: bool | str | Collection[str] = False, limit: int = 1000, raise_failures: bool = True
) -> Result:
    """
    Run a job or a chain until it ends or needs a message. Refresh `result`, which `enqueue()` returned, and return it.

    The sleeps, delays and retry waits of the job, its children and its chain are skipped. Other jobs run only if they are
    due. At a receive() without a message the job stays waiting, so that the test can send one and call this again.
    Concurrent waits are skipped in the order in which they would end.

    - `time_out`: let such a receive(), or a gather() whose children are late, time out if it has a timeout. Pass True, a
      step name or a list of names. A name that no receive() or gather() has used by the end raises ValueError.
    - `limit`: raise AssertionError if more runs than this are needed.
    - `raise_failures`: raise the exception of the first failed attempt, as run_enqueued() does.
    """
    ids, names = _job_ids(result), _step_names(time_out)
    summary = f"run_workflow() has run {limit} jobs"
    remaining = limit
    skipped: Counter[str] = Counter()
    while True:
        ran = run_all(_TASK_QUEUES, summary, include_delayed=False, limit=remaining, raise_failures=raise_failures)
        # Count a pass that ran nothing too, so that the loop always ends.
        remaining -= max(1, sum(1 for _ in ran))
        if not _skip_next_wait(ids, names, skipped):
            break
        if remaining <= 0:
            raise AssertionError(
                f"{summary} and the workflow has not ended. If it is not endless, pass a higher limit."
            )
    if names:
        _require_receives(names)
    result.refresh()
    return result


async def arun_workflow(
    result: Result, *, time_out: bool | str | Collection[str] = False, limit: int = 1000, raise_failures: bool = True
) -> Result:
    """See run_workflow()."""
    await sync_to_async(run_workflow, thread_sensitive=True)(
        result, time_out=time_out, limit=limit, raise_failures=raise_failures
    )
    return result


def _skip_next_wait(ids: list[int], time_out: list[str] | None, skipped: Counter[str]) -> bool:
    """End the earliest wait of these jobs and their children. Return False if time alone cannot end any."""
    paused = {row.queue for row in sql.PAUSED.rows()}
    family = [job for job in sql.WAITING_FAMILY.rows(ids=ids) if job.queue not in paused]
    if any(job.waits_for_rate for job in family) and sql.SKIP_RATE_WAITS.count():
        return True
    return bool(family) and skip_next_delay(
        [job.queue for job in family], skipped, [job.id for job in family], time_out
    )


def _require_receives(names: list[str]) -> None:
    """Raise ValueError for a name that no receive() or gather() has used, because a misspelt name would have no effect."""
    from django_pgbus.workflows.models import StoredStep  # This module is imported before the apps are ready.

    steps = StoredStep.objects.using(database()).filter(kind__in=["receive", "gather"])
    used = set(steps.values_list("name", flat=True))
    if unknown := [name for name in names if name not in used]:
        raise ValueError(f"time_out lists {unknown}, but the receive() and gather() steps so far are {sorted(used)}.")


def _job_ids(result: object) -> list[int]:
    if isinstance(result, ChainResult):
        return [int(id) for id in result.job_ids]
    if not isinstance(result, TaskResult):
        raise TypeError(
            f"result must be the value that enqueue() returned, got {type(result).__name__}. Write "
            "run_workflow(my_task.enqueue(...))."
        )
    if is_foreign(result):
        raise ValueError(
            f"run_workflow() needs a job of a PgbusBackend, got a result of backend {result.backend!r}. Use "
            "PgbusBackend in the TASKS setting of your tests."
        )
    id = results.job_id_of(result)
    return [] if id is None else [id]


def _step_names(time_out: object) -> list[str] | None:
    """Return the names of the steps that may time out, or None for all."""
    if isinstance(time_out, bool):
        return None if time_out else []
    names = [time_out] if isinstance(time_out, str) else time_out
    if not isinstance(names, Collection) or not all(isinstance(name, str) for name in names):
        raise TypeError(f"time_out must be True, False, a step name or a list of step names, got {time_out!r}.")
    return list(names)
