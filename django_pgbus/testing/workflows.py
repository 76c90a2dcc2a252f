"""Run a workflow or a chain in a test, without waiting for its sleeps and delays."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Final, TypeVar

from asgiref.sync import sync_to_async

from django_pgbus.compat import AnyTaskResult, TaskResult
from django_pgbus.conf import ANY_QUEUE, database
from django_pgbus.storage.jobs import replaced
from django_pgbus.tasks import results
from django_pgbus.tasks.backend import is_of_other_backend
from django_pgbus.testing import sql
from django_pgbus.testing.claiming import skip_next_delay, skip_rate_waits
from django_pgbus.testing.inline import run_all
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
    job_ids = _job_ids(result)
    steps_to_time_out = _step_names(time_out)
    limit_message = f"run_workflow() has run {limit} jobs"
    runs_left = limit
    skipped_breaker_waits: Counter[str] = Counter()
    while True:
        runs = run_all(
            _TASK_QUEUES, limit_message, include_delayed=False, limit=runs_left, raise_failures=raise_failures
        )
        run_count = sum(1 for _ in runs)
        runs_left -= max(1, run_count)  # Count a pass that ran nothing too, so that the loop always ends.
        if not _skip_next_wait(job_ids, steps_to_time_out, skipped_breaker_waits):
            break
        if runs_left <= 0:
            raise AssertionError(
                f"{limit_message} and the workflow has not ended. If it is not endless, pass a higher limit."
            )

    if steps_to_time_out:
        _check_steps_exist(steps_to_time_out)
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


def _skip_next_wait(
    job_ids: list[int], steps_to_time_out: list[str] | None, skipped_breaker_waits: Counter[str]
) -> bool:
    """
    End the earliest wait of these jobs and their children. Return False if time alone cannot end any.

    `steps_to_time_out` names the receive() and gather() steps that may time out, or is None for all.
    `skipped_breaker_waits` counts the skipped waits of each circuit breaker, of which only a limited number are allowed.
    """
    waiting_jobs = sql.WAITING_FAMILY.rows(ids=job_ids)
    if not waiting_jobs:
        return False
    # A job that is parked for a rate limit waits for a token instead of a due time, so `skip_next_delay()` cannot help it.
    if any(job.waits_for_rate for job in waiting_jobs) and skip_rate_waits():
        return True

    queues = [job.queue for job in waiting_jobs]
    waiting_ids = [job.id for job in waiting_jobs]
    return skip_next_delay(queues, skipped_breaker_waits, only_job_ids=waiting_ids, steps_to_time_out=steps_to_time_out)


def _check_steps_exist(names: list[str]) -> None:
    """Raise ValueError for a name that no receive() or gather() has used, because a misspelt name would have no effect."""
    from django_pgbus.workflows.models import StoredStep  # This module is imported before the apps are ready.

    steps = StoredStep.objects.using(database()).filter(kind__in=["receive", "gather"])
    step_names = set(steps.values_list("name", flat=True))
    unknown_names = [name for name in names if name not in step_names]
    if unknown_names:
        raise ValueError(
            f"time_out lists {unknown_names}, but the receive() and gather() steps so far are {sorted(step_names)}."
        )


def _job_ids(result: object) -> list[int]:
    """Return the id of a result's job, or those of a chain's links."""
    if isinstance(result, ChainResult):
        return [int(id) for id in result.job_ids]
    if not isinstance(result, TaskResult):
        raise TypeError(
            f"result must be the value that enqueue() returned, got {type(result).__name__}. Write "
            "run_workflow(my_task.enqueue(...))."
        )
    if is_of_other_backend(result):
        raise ValueError(
            f"run_workflow() needs a job of a PgbusBackend, got a result of backend {result.backend!r}. Use "
            "PgbusBackend in the TASKS setting of your tests."
        )
    id = results.job_id_of(result)
    return [] if id is None else [replaced.last_successors([id]).get(id, id)]


def _step_names(time_out: object) -> list[str] | None:
    """Return the names of the steps that may time out, or None for all."""
    if isinstance(time_out, bool):
        return None if time_out else []
    names = [time_out] if isinstance(time_out, str) else time_out
    if not isinstance(names, Collection) or not all(isinstance(name, str) for name in names):
        raise TypeError(f"time_out must be True, False, a step name or a list of step names, got {time_out!r}.")
    return list(names)
