"""Read the running job, cancel a job, wait for its result, and pause a queue, from a project's code."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final, ParamSpec, TypeVar, overload

from asgiref.sync import sync_to_async
from django.db import connections
from django.db.transaction import TransactionManagementError

from django_pgbus.compat import (
    DEFAULT_TASK_BACKEND_ALIAS,
    AnyTaskResult,
    TaskError,
    TaskResult,
    TaskResultDoesNotExist,
    task_backends,
)
from django_pgbus.conf import database
from django_pgbus.runtime.execution import scope, threads, wrapping
from django_pgbus.runtime.execution.runnable import Invocation, load
from django_pgbus.storage.formats.document import failure_in
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.jobs.operations import pause_queue as pause_queue
from django_pgbus.storage.jobs.operations import resume_queue as resume_queue
from django_pgbus.storage.postgres.after_commit import blocks_of_test_case
from django_pgbus.storage.queues import message
from django_pgbus.tasks import results, tenant_ids
from django_pgbus.tasks.backend import is_of_other_backend
from django_pgbus.tasks.middleware import JobInfo
from django_pgbus.utils.durations import as_seconds
from django_pgbus.utils.reprs import short_repr


def current_job() -> JobInfo | None:
    """Return the job that the caller runs in, without querying the database. Outside a job, return None."""
    delivery = threads.calling_job() or message.handler_job.get()
    if delivery is None:
        return None
    # This invocation only carries the arguments and never runs, so its `runnable`, `began` and `worker` are dummies.
    invocation = Invocation(delivery, runnable=None, began=0.0)
    if delivery.info is None:
        # Decode the arguments again, so that jobs which never ask pay nothing. `job_of()` keeps its result in `info`.
        load(delivery).open(invocation, worker="")
    return wrapping.job_of(invocation)


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedJob:
    """
    A job that has ended without success.

    id: the job's id, as in `TaskResult.id`.
    path: the dotted path of its task.
    reason: "failed", "cancelled" or "expired".
    error: its last `TaskError`, which has `exception_class_path` and `traceback`.
    """

    id: str
    path: str
    reason: str
    error: TaskError


def failed_job() -> FailedJob | None:
    """In an `on_failure` task, return the job that has ended, without querying the database. Elsewhere, return None."""
    delivery = threads.calling_job()
    if delivery is None:
        return None
    failure = failure_in(delivery.payload)  # Only the payload of an `on_failure` job has one.
    if failure is None:
        return None

    error = TaskError(exception_class_path=failure.exception, traceback=failure.traceback)
    return FailedJob(id=str(failure.id), path=failure.path, reason=failure.reason, error=error)


# --- Cancel a job, and let a running job find out that it was cancelled -------------------------------------

# Called with the id of each running job that this process cancels. The test helpers use it, because they have no worker
# that could read the request from the database.
cancel_listeners: Final[list[Callable[[int], None]]] = []


def cancel(result_or_id: AnyTaskResult | str | int, *, force: bool = False) -> bool:
    """
    Cancel a job. Return False if it has already ended or does not exist.

    A job that no worker has claimed never runs. A prefetched job may still start, and is then cancelled like a running one.

    A running async task is cancelled, and a running sync task sees `is_cancelled()` return
    True. With `force=True`, a sync task is also interrupted as by a timeout. A cancelled job is not retried.

    If the job has called `workflows.restart()`, the latest job of its series is cancelled instead. A debounced call is
    cancelled together with all waiting calls of its key. A dead letter that halts its key is discarded, which frees the
    key. Any other dead letter has ended, and stays.

    Inside a transaction, the cancellation takes effect when the transaction commits.
    """
    if isinstance(result_or_id, TaskResult) and is_of_other_backend(result_or_id):
        if result_or_id.is_finished:
            return False
        raise ValueError(
            f"Only jobs of a PgbusBackend can be cancelled, got a result of backend {result_or_id.backend!r}."
        )
    id = tenant_ids.if_visible(results.job_id_of(result_or_id))
    if id is None:
        return False

    outcome = operations.cancel([id], force=force, merged_calls=True)
    for running_id in outcome.marked:  # A running job is only marked, and its worker then stops it.
        for callback in cancel_listeners:
            callback(running_id)
    return not outcome.gone or operations.discard_if_halting(id)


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


async def apause_queue(name: str, by: str = "", *, until: datetime | timedelta | None = None) -> None:
    """See pause_queue()."""
    await sync_to_async(pause_queue, thread_sensitive=True)(name, by, until=until)


async def aresume_queue(name: str, by: str = "") -> bool:
    """See resume_queue()."""
    return await sync_to_async(resume_queue, thread_sensitive=True)(name, by)


# --- Wait for a job to finish -------------------------------------------------------------------------------
# The functions poll. A notification for each finished job would slow down all jobs for the few that are awaited.

# ruff: noqa: ASYNC109, ASYNC110  (both twins take `timeout`, and the database offers no event to await)


P = ParamSpec("P")
R = TypeVar("R")

FIRST_PAUSE_SECONDS: Final = 0.01
MAX_PAUSE_SECONDS: Final = 0.5
PAUSE_GROWTH: Final = 1.5


@overload
def wait_for_result(result_or_id: TaskResult[P, R], timeout: float | timedelta) -> TaskResult[P, R]: ...
@overload
def wait_for_result(result_or_id: str | int, timeout: float | timedelta) -> AnyTaskResult: ...
def wait_for_result(result_or_id: AnyTaskResult | str | int, timeout: float | timedelta) -> AnyTaskResult:
    """
    Wait until a job has succeeded or finally failed, and return its result. The given result is left unchanged.

    Raises TimeoutError after `timeout` (seconds or a timedelta), which does not affect the job, and
    TaskResultDoesNotExist for an unknown job. Waiting for an unfinished job is refused inside a transaction
    (TransactionManagementError) and inside a job (RuntimeError).
    """
    id = results.job_id_of(result_or_id)
    pauses = pauses_until(result_or_id, timeout)
    while (result := _result_if_finished(result_or_id, id)) is None:
        time.sleep(next(pauses))
    return result


@overload
async def await_for_result(result_or_id: TaskResult[P, R], timeout: float | timedelta) -> TaskResult[P, R]: ...
@overload
async def await_for_result(result_or_id: str | int, timeout: float | timedelta) -> AnyTaskResult: ...
async def await_for_result(result_or_id: AnyTaskResult | str | int, timeout: float | timedelta) -> AnyTaskResult:
    """See wait_for_result(). No thread is occupied between the polls."""
    id = results.job_id_of(result_or_id)
    pauses = pauses_until(result_or_id, timeout)
    while (result := await sync_to_async(_result_if_finished, thread_sensitive=True)(result_or_id, id)) is None:
        await asyncio.sleep(next(pauses))
    return result


def pauses_until(result_or_id: object, timeout: object) -> Iterator[float]:
    """Check the timeout and return the pauses between polls. The iterator raises TimeoutError when time is up."""
    seconds = as_seconds(timeout)
    if seconds is None:
        raise TypeError(f"timeout must be a number of seconds or a timedelta, got {type(timeout).__name__}.")
    if not seconds >= 0:  # also true for NaN
        raise ValueError(f"timeout must be 0 or more seconds, got {short_repr(timeout)}.")
    deadline = time.monotonic() + seconds

    def growing_pauses() -> Iterator[float]:
        pause = FIRST_PAUSE_SECONDS
        while (seconds_left := deadline - time.monotonic()) > 0:
            yield min(pause, seconds_left)
            pause = min(pause * PAUSE_GROWTH, MAX_PAUSE_SECONDS)
        raise TimeoutError(f"Job {getattr(result_or_id, 'id', result_or_id)} did not finish within {seconds:g} s.")

    return growing_pauses()


def _result_if_finished(result_or_id: AnyTaskResult | str | int, id: int | None) -> AnyTaskResult | None:
    """
    `id` is the job id in `result_or_id`, or None if that is malformed.

    Raise if the job is unfinished and the caller must not wait for it, because it is inside a transaction or a job.
    """
    alias = DEFAULT_TASK_BACKEND_ALIAS
    if isinstance(result_or_id, TaskResult):
        if result_or_id.is_finished:
            return result_or_id
        alias = result_or_id.backend
        if is_of_other_backend(result_or_id):
            raise ValueError(
                f"Cannot wait for a result of the backend {alias!r}: expected a PgbusBackend, "
                f"got {type(task_backends[alias]).__name__}."
            )
    id = tenant_ids.if_visible(id)
    job = None if id is None else operations.find_result(id)
    if job is None or job.topic is not None:  # The job of an event handler has no `TaskResult`.
        raise TaskResultDoesNotExist(getattr(result_or_id, "id", result_or_id))
    if job.finished_at is not None:
        return results.stored(job, alias)
    check_may_wait()
    return None


def _is_inside_job() -> bool:
    if message.current_job.get() is not None:
        return True
    # A handler, or a thread that a job has started, has only the run's scope.
    run_scope = scope.current()
    return run_scope is not None and not run_scope.closed


def check_may_wait() -> None:
    """Raise if the caller is inside a job or a transaction, where waiting for another job could never end."""
    if _is_inside_job():
        raise RuntimeError(
            "A job cannot wait for another job: waiting jobs could occupy all threads, and leave none for the jobs that "
            "they wait for. Enqueue the next step from the first job, or use a Batch with a callback."
        )
    connection = connections[database()]
    if blocks_of_test_case(connection):
        raise TransactionManagementError(
            "Cannot wait for a job in a test that runs inside a transaction, because no worker can see the job. "
            "Run it with django_pgbus.testing.run_enqueued(), which returns the results."
        )
    if connection.in_atomic_block or not connection.get_autocommit():
        raise TransactionManagementError(
            "Cannot wait for a job inside a transaction, because workers see a job only after the commit. Wait after "
            "the atomic() block. With ATOMIC_REQUESTS, decorate the view with transaction.non_atomic_requests."
        )
