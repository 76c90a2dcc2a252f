"""
Run a function as a step of a workflow, and store its value.

A value is stored at once. An error is stored only if the workflow catches it and goes on, since a retry must otherwise call
the function again.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import threading
import uuid
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import Any, Final, NoReturn, TypeVar, cast, overload

from asgiref.sync import sync_to_async
from django.db import DEFAULT_DB_ALIAS, DatabaseError, Error, connections, transaction

from django_pgbus.compat import AnyTaskResult, TaskResult
from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidPayload, JobCancelled, Snooze, WorkflowError
from django_pgbus.runtime.execution import scope, shortages, stop_signal
from django_pgbus.runtime.execution.awaiting import main_task
from django_pgbus.runtime.execution.backoff import try_later_in
from django_pgbus.runtime.execution.executor import MAX_CONFLICT_TRIES
from django_pgbus.runtime.execution.outcomes import is_rejected_data
from django_pgbus.runtime.execution.reporting import masked
from django_pgbus.runtime.execution.timeouts import INTERRUPTS
from django_pgbus.signals import report_error
from django_pgbus.storage.postgres.cleanup import restore_connections
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.pinning import pinned_connection
from django_pgbus.storage.postgres.retrying import is_conflict, is_connection_loss, is_temporary, sqlstate
from django_pgbus.storage.postgres.sql_text import command_of
from django_pgbus.storage.queues.message import current_job
from django_pgbus.tasks import results, tenant_ids
from django_pgbus.tasks.backend import is_of_other_backend
from django_pgbus.tasks.job_credentials import JobCredentials
from django_pgbus.workflows import retries, store
from django_pgbus.workflows.chain_results import ChainResult
from django_pgbus.workflows.errors import error_from_value, error_to_value
from django_pgbus.workflows.outages import until_stored, with_reconnects
from django_pgbus.workflows.run import WorkflowRun, current_run, current_step, decode, in_replay_order
from django_pgbus.workflows.scheduling import AsyncCall, current_call
from django_pgbus.workflows.store import DONE, FAILED, Checkpoint

T = TypeVar("T")

_KEY_NAMESPACE: Final = uuid.UUID("5b0f6f0e-6a1c-4d0b-9c57-0f3f6d1b7a42")  # Changing it changes keys of running jobs.
_ENQUEUE_RESULTS: Final = (TaskResult, ChainResult)
_WRITE_COMMANDS: Final = frozenset({"INSERT", "UPDATE", "DELETE", "MERGE"})


@in_replay_order
def step(name: str, func: Callable[[], T], /, *, atomic: bool = False, max_attempts: int | None = None) -> T:
    """
    Call `func` and store its value, or return the value that an earlier run of this job stored under `name`.

    `func` runs at least once: it runs again if it raises, or if the worker dies before the value is stored. With
    `atomic=True`, it runs in the transaction that stores the value, so its writes to the pgbus database happen exactly
    once. Its writes to a second database can repeat.

    If `func` returns the result of enqueue(), or a list of them, the step's value is the job id, or the list of ids.
    If the workflow catches an exception of `func` and begins another step, the exception is stored, and replays raise it.

    With `max_attempts`, an exception suspends the job for the task's backoff, and `func` is then called again. Only the
    last attempt's exception is raised, or one that the task does not retry. These attempts are not the job's. If the
    workflow does not catch that exception, the job becomes a dead letter, and retrying it starts the count again.
    """
    _require_function(func)
    _require_attempts(max_attempts)
    if inspect.iscoroutinefunction(func):
        raise WorkflowError(f"step({name!r}) got an async function. Use `await workflows.astep()` in an async task.")
    run = current_run("step")
    marker = object()
    run.in_flight.add(marker)  # If this is another thread, the end of the job waits until the step is stored.
    try:
        stored = run.begin(name, "step")
        if stored is None:
            if max_attempts is not None:
                retries.suspend_during_backoff(run, name)
            try:
                with _inside_step(name):
                    stored = _run_atomic(run, name, func) if atomic else _store(run, name, func())
            except Exception as error:
                _handle_error(run, name, error, max_attempts)
                raise
    finally:
        run.in_flight.discard(marker)
    return cast("T", _return_or_raise(stored))


@overload
async def astep(name: str, func: Callable[[], Awaitable[T]], /, *, max_attempts: int | None = None) -> T: ...
@overload
async def astep(name: str, func: Callable[[], T], /, *, atomic: bool = False, max_attempts: int | None = None) -> T: ...
async def astep(name: str, func: Callable[[], Any], /, *, atomic: bool = False, max_attempts: int | None = None) -> Any:
    """
    See step(). `func` is called in a thread. If it returns an awaitable, that is awaited in the event loop.

    With `atomic=True`, `func` must be sync, because Django has no async transactions.

    A cancellation, as by asyncio.wait_for(), is stored like an error. A sync `func` cannot be cancelled once it has
    started, so the step finishes and returns its value.
    """
    _require_function(func)
    _require_attempts(max_attempts)
    if atomic and inspect.iscoroutinefunction(func):
        raise WorkflowError(f"astep({name!r}, atomic=True) needs a sync function, got an async one.")
    run = current_run("astep")
    coroutines: list[Coroutine[Any, Any, Any]] = []

    def start_in_thread() -> Checkpoint | Awaitable[Any]:
        """Return the step's row, or else the awaitable that `func` has returned, which the event loop must await."""
        if (stored := run.begin(name, "step")) is not None:
            return stored
        if max_attempts is not None:
            retries.suspend_during_backoff(run, name)
        try:
            with _inside_step(name):
                if atomic:
                    return _run_atomic(run, name, func)
                value = func()
                if inspect.iscoroutine(value):
                    coroutines.append(value)
                    if (call := current_call.get()) and call.cancelled is not None:
                        # The step is cancelled, so nothing will await this coroutine. astep() closes those in the list, but
                        # if the worker has stopped the job, astep() may already have returned without waiting for this
                        # thread.
                        value.close()
                return value if inspect.isawaitable(value) else _store(run, name, value)
        except Exception as error:
            _handle_error(run, name, error, max_attempts)
            raise

    async def attempt(call: AsyncCall) -> Any:
        # A thread cannot be cancelled, so wait for it, unless the worker stops the job.
        result = await call.await_to_end(sync_to_async(start_in_thread)())
        if isinstance(result, Checkpoint):
            return _return_or_raise(result)
        if call.cancelled is not None:  # The awaitable has not been awaited, so the step can still be cancelled.
            raise call.cancelled
        try:
            with _inside_step(name):
                value = await _await_complete_value(run, result)
            # The work is done, so its value is stored even if the worker is stopping the job.
            stored = await call.await_to_end(sync_to_async(_store)(run, name, value), even_if_stopped=True)
        except Exception as error:
            if max_attempts is None:
                _handle_error(run, name, error, max_attempts=None)
            else:  # Counting the attempt queries the database, which needs a thread.
                await call.await_to_end(sync_to_async(_handle_error)(run, name, error, max_attempts))
            raise
        return _return_or_raise(stored)

    try:
        return await run.call(name, attempt)
    finally:
        # Python would warn about a coroutine that a cancelled step never awaited. Closing one twice is harmless.
        for coroutine in coroutines:
            coroutine.close()


def idempotency_key() -> str:
    """
    Return a UUID, as a string, that identifies the running step. Send it to services that ignore repeated requests.

    The key is the same after a crash or a retry, even of a dead letter, and differs for every other step and job.
    """
    job = current_run("idempotency_key").delivery
    if (name := current_step.get()) is None:
        raise WorkflowError("workflows.idempotency_key() must be called inside the function of a step.")
    # Job ids repeat between installations that may share a service, such as staging and production. The time does not.
    return str(uuid.uuid5(_KEY_NAMESPACE, f"{job.id}/{job.enqueued_at.timestamp():.6f}/{name}"))


def _require_function(func: object) -> None:
    if not callable(func):
        if inspect.iscoroutine(func):
            func.close()
        raise WorkflowError(
            f"A step needs a function without arguments, got {type(func).__name__}. "
            "Write `lambda: work(order)` instead of `work(order)`."
        )


def _require_attempts(max_attempts: object) -> None:
    if max_attempts is None:
        return
    if not isinstance(max_attempts, int) or isinstance(max_attempts, bool):
        raise TypeError(f"max_attempts must be an integer or None, got {type(max_attempts).__name__}.")
    if max_attempts < 1:
        raise ValueError(f"max_attempts must be at least 1, got {max_attempts}.")


@contextlib.contextmanager
def _inside_step(name: str) -> Iterator[None]:
    token = current_step.set(name)
    # An asyncio task that the step starts, such as a client's keep-alive task, does not belong to the workflow.
    main_token = main_task.set(None)
    try:
        yield
    finally:
        main_task.reset(main_token)
        current_step.reset(token)


def _handle_error(run: WorkflowRun, name: str, error: Exception, max_attempts: int | None) -> None:
    """Decide what a step's error means for the run. Return if the error is to be raised to the step's caller."""
    run.has_failed_step = True
    JobCredentials.of(run.delivery).add_error(error)
    if isinstance(error, WorkflowError):  # A mistake in the code repeats by itself, so it need not be stored.
        return
    if error is run.delivery.halt:  # The run already ends with this error.
        return
    if _concerns_the_run(run, error):
        run.postpone(error)
        return
    if max_attempts is not None:
        with run.halt_on_database_error():
            retries.suspend_if_retryable(run, name, error, max_attempts)
    run.before_next_step(partial(_store_failure, run, name, error))


def _concerns_the_run(run: WorkflowRun, error: Exception) -> bool:
    """Return whether an error only delays or stops the job, so that the step has no outcome and must run again."""
    is_retried_uncounted = (
        try_later_in(error) is not None or shortages.reason_for_uncounted_retry(run.delivery, error) is not None
    )
    is_stopped = run.is_stopped or stop_signal.is_to_blame(run.delivery, error)
    return isinstance(error, (*INTERRUPTS, Snooze)) or is_retried_uncounted or is_stopped


async def _await_complete_value(run: WorkflowRun, result: Awaitable[T]) -> T:
    """Raise if the step has swallowed a cancellation and the run must end, because its value may be partial."""
    task: Any = asyncio.current_task()
    requests_before = task.cancelling()
    value = await result
    # A higher count means that the task was cancelled during the step. If `_must_cancel` is set, asyncio has yet to raise
    # CancelledError, so the value is complete. Otherwise the step has caught that error.
    if task.cancelling() > requests_before and not getattr(task, "_must_cancel", False):
        run.raise_if_must_end()  # A cancellation by the job's own code raises nothing, so that value is kept.
    return value


def _return_or_raise(stored: Checkpoint) -> Any:
    if stored.state == FAILED:
        error = error_from_value(decode(stored))
        if (job := current_job.get()) is not None:
            JobCredentials.of(job).add_error(error)
        raise error
    return decode(stored)


# --- storing a value --------------------------------------------------------------------------------


def _store(run: WorkflowRun, name: str, value: Any) -> Checkpoint:
    """Store a step's value. Keep trying while the database is down, because the next run would repeat the function."""
    # If storing fails for good, the attempt counts, because the retry repeats the function's effects.
    with run.halt_on_database_error(may_retry_uncounted=False):
        write = partial(_write, run, name, _encoded(run, name, value), atomic=False)
        return until_stored(write, run.delivery, lambda: run.is_stopped_for_good)


def _store_failure(run: WorkflowRun, name: str, error: Exception) -> None:
    # The row is written after the code has got the error, so the row's own time cannot tell a replay when to raise it.
    turn = run.error_turns.get(name)
    try:
        text = run.encode(name, {**error_to_value(error), "turn": turn})
    except InvalidPayload:  # The job's steps may have no room left for the whole error.
        text = _encoded(run, name, {**error_to_value(error, with_details=False), "turn": turn})
    with_reconnects(partial(_write, run, name, text, atomic=False, state=FAILED))


def _encoded(run: WorkflowRun, name: str, value: Any) -> str:
    if inspect.isawaitable(value):
        if inspect.iscoroutine(value):
            value.close()
        _refuse_value(run, name, "It is an awaitable. Use `await workflows.astep()`, without atomic=True.")
    try:
        return run.encode(name, _with_job_ids(value))
    except INTERRUPTS:
        raise
    except InvalidPayload as error:
        _refuse_value(run, name, str(error))
    except Exception as error:  # Encoding a lazy value or a custom mapping runs the project's code.
        _refuse_value(run, name, f"Encoding it raised {type(error).__name__}.", cause=error)


def _with_job_ids(value: Any) -> Any:
    """Replace what enqueue() returned, alone or in a list, with its id. `lambda: task.enqueue()` is a common step."""
    if isinstance(value, _ENQUEUE_RESULTS):
        return value.id
    if isinstance(value, (list, tuple)) and any(isinstance(item, _ENQUEUE_RESULTS) for item in value):
        return [item.id if isinstance(item, _ENQUEUE_RESULTS) else item for item in value]
    return value


def _write(run: WorkflowRun, name: str, text: str, *, atomic: bool, state: str = DONE) -> Checkpoint:
    # A function that was told of the job's cancellation may have stopped early. A retry would replay its partial value.
    if run.delivery.cancel_seen:
        raise JobCancelled("The job was cancelled.")
    # The same applies if the function has caught the job's timeout. That is raised in the job's own thread, so a step in
    # another thread may still store its value.
    if run.delivery.thread == threading.get_ident() and (job_scope := scope.thread_state.scope) and job_scope.stopped:
        run.raise_if_must_end()
    try:
        return run.write(name, state=state, value=text, atomic=atomic)
    except DatabaseError as error:
        if not is_rejected_data(error):
            raise
        # Omit the database's message, which can quote the value.
        _refuse_value(run, name, f"The database refused it with SQLSTATE {sqlstate(error)}.")


def _refuse_value(run: WorkflowRun, name: str, reason: str, *, cause: Exception | None = None) -> NoReturn:
    """Dead-letter the job even if it catches the error, because every later run would repeat the step's effects."""
    error = WorkflowError(f"The value of the step {name!r} cannot be stored, so the job is not retried. {reason}")
    error.__cause__ = cause
    run.halt_and_raise(error)


# --- atomic steps -----------------------------------------------------------------------------------


def _run_atomic(run: WorkflowRun, name: str, func: Callable[[], Any]) -> Checkpoint:
    """Call `func` and store its value in one transaction. Rerun it after a deadlock or a serialization failure."""
    tries = 0
    while True:
        tries += 1
        stored = None
        is_in_function = False
        try:
            with transaction.atomic(using=database()):
                with (
                    restore_connections(database()),
                    pinned_connection(database()),
                    refusing_uncovered_writes(name, DEFAULT_DB_ALIAS),
                ):
                    is_in_function = True
                    value = func()
                    is_in_function = False
                text = _encoded(run, name, value)
                with idle_timeout():
                    stored = _write(run, name, text, atomic=True)
        except INTERRUPTS:
            raise
        except Exception as error:
            # Once the step is written, only COMMIT or an on_commit hook can have raised.
            if stored is not None and _was_committed(run, name, error):
                return stored
            if is_conflict(error) and tries < MAX_CONFLICT_TRIES:
                run.raise_if_must_end()
                continue
            # A temporary error of BEGIN, COMMIT or storing the step is not the function's fault, so the workflow must not
            # catch it and go on. Any other error, such as that of a deferred constraint, is raised as the step's own.
            if not is_in_function and is_temporary(error):
                with run.halt_on_database_error():
                    raise
            raise
        else:
            return stored


def _was_committed(run: WorkflowRun, name: str, error: Exception) -> bool:
    """Return whether a step was committed although COMMIT or an on_commit hook raised `error`."""
    shortages.mark_bookkeeping_error(error)  # If a temporary error ends the run, the retry need not use an attempt.
    try:
        stored = with_reconnects(partial(run.reload, name))
    except Error:
        run.halt_and_raise(error)
    if stored is not None:  # Replays will return the stored value, so this run must too, and only reports the error.
        report_error(f"commit of a step of {run.delivery.task}", masked(error, run.delivery))
        return True
    if is_connection_loss(error):
        # The server may still be committing, so the job must not carry on as if the step had failed. The next run sees
        # the outcome, because requeueing the job waits for that transaction.
        run.halt_and_raise(error)
    return False


@contextlib.contextmanager
def refusing_uncovered_writes(name: str, alias: str) -> Iterator[None]:
    """Refuse writes to the database `alias` if pgbus uses another one, because the step's transaction omits them."""
    if database() == alias:
        yield
        return

    def refuse(execute: Callable[..., Any], sql: Any, *rest: Any) -> Any:
        if command_of(sql) in _WRITE_COMMANDS:
            raise WorkflowError(
                f"The atomic step {name!r} runs in a transaction on the database {database()!r}, but writes to "
                f"{alias!r}. Remove atomic=True, or use the same database for pgbus and the models."
            )
        return execute(sql, *rest)

    with connections[alias].execute_wrapper(refuse):
        yield


# --- reading the steps that a job has stored --------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """
    A step of a workflow that has finished or is waiting. The repr omits the value, which may be sensitive.

    name: the name that the workflow gave the step.
    kind: "step", "sleep", "receive", "gather" or "on_cancel".
    value: the stored value. It is None while the step waits, and if it failed.
    started_at, finished_at: when the step began and ended. The end is None while the workflow waits at this step.
    timed_out: whether a receive ended without a message.
    failed: whether a step's error was stored, or a child of a gather did not succeed.
    """

    name: str
    kind: str
    value: Any = field(repr=False)
    started_at: datetime
    finished_at: datetime | None
    timed_out: bool
    failed: bool


def get_steps(result_or_id: AnyTaskResult | str | int) -> list[Step]:
    """
    Return a job's steps in the order in which they started, or an empty list if the job is unknown.

    A call of step() is listed once its function has returned or its error is stored. Sensitive values are not masked.
    """
    if isinstance(result_or_id, TaskResult) and is_of_other_backend(result_or_id):
        return []
    id = tenant_ids.if_visible(results.job_id_of(result_or_id))
    if id is None:
        return []
    return [
        Step(
            name=stored.name,
            kind=stored.kind,
            value=decode(stored) if stored.state == store.DONE else None,
            started_at=results.project_time(stored.started_at),
            finished_at=results.project_time(stored.finished_at),
            timed_out=stored.state == store.TIMED_OUT,
            failed=stored.state == store.FAILED,
        )
        for stored in store.load(id, follows_merges=True)
    ]


async def aget_steps(result_or_id: AnyTaskResult | str | int) -> list[Step]:
    """See get_steps()."""
    return await sync_to_async(get_steps)(result_or_id)
