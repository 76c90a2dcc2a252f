"""Cancel a job, and let a running job find out that it was cancelled."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from asgiref.sync import sync_to_async

from django_pgbus.tasks import lifecycle, results
from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.compat import AnyTaskResult, task_backends
from django_pgbus.tasks.execution import scope

# Called with the id of each running job that this process cancels. The test helpers use it, because they have no worker
# that could read the request from the database.
on_requested: Final[list[Callable[[int], None]]] = []


def cancel(result_or_id: AnyTaskResult | str | int, *, force: bool = False) -> bool:
    """
    Cancel a job. Return False if it has already ended or does not exist.

    A waiting job never runs. A running async task is cancelled, and a running sync task sees `is_cancelled()` return
    True. With `force=True`, a sync task is also interrupted as by a timeout. A cancelled job is not retried.

    Inside a transaction, the cancellation takes effect when the transaction commits.
    """
    id = _job_id(result_or_id)
    if id is None:
        return False
    outcome = lifecycle.discard([id], force=force)
    if outcome.marked:
        for callback in on_requested:
            callback(id)
    return not outcome.gone


async def acancel(result_or_id: AnyTaskResult | str | int, *, force: bool = False) -> bool:
    """See cancel()."""
    return await sync_to_async(cancel, thread_sensitive=True)(result_or_id, force=force)


def is_cancelled() -> bool:
    """
    Return whether the running job was cancelled, without querying the database. Outside a job, return False.

    Once this has returned True, the job ends as cancelled even if its function returns normally.
    """
    job = scope.running_job()
    if job is None or not job.discard:
        return False
    job.cancel_seen = True
    return True


def _job_id(result_or_id: AnyTaskResult | str | int) -> int | None:
    """Return the id of the job, or None if no stored job can have this id."""
    if isinstance(result_or_id, (str, int)) and not isinstance(result_or_id, bool):
        return results.parsed_id(result_or_id)
    result: Any = result_or_id
    if not (hasattr(result, "backend") and hasattr(result, "is_finished")):
        raise TypeError(f"Expected a TaskResult or a job id, got {type(result).__name__}.")
    # Another backend's id could match an unrelated job here.
    if result.backend in task_backends.settings and not isinstance(task_backends[result.backend], PgbusBackend):
        if result.is_finished:
            return None
        raise ValueError(f"Only jobs of a PgbusBackend can be cancelled, got a result of backend {result.backend!r}.")
    return results.parsed_id(result.id)
