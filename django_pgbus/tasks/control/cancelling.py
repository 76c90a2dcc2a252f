"""Cancel a job, and let a running job find out that it was cancelled."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from asgiref.sync import sync_to_async

from django_pgbus.tasks import lifecycle, results
from django_pgbus.tasks.backend import is_foreign
from django_pgbus.tasks.compat import AnyTaskResult, TaskResult
from django_pgbus.tasks.execution import threads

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
    if isinstance(result_or_id, TaskResult) and is_foreign(result_or_id):
        if result_or_id.is_finished:
            return False
        raise ValueError(
            f"Only jobs of a PgbusBackend can be cancelled, got a result of backend {result_or_id.backend!r}."
        )
    id = results.job_id_of(result_or_id)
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
    job = threads.calling_job()
    if job is None or not job.discard:
        return False
    job.cancel_seen = True
    return True
