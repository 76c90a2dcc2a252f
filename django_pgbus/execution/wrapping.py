"""
Run a job inside its middleware; see `tasks/middleware.py`.

A sync job is wrapped by `run_inside`, outside the transaction of a transactional task. An async job has no transaction, so
its function is replaced by one that enters the middleware first. Middleware may replace a job's exception by raising
another, but cannot suppress it: the job would then succeed without a result. Whether a failed job is retried
is decided after the middleware has exited, so `context_of` restores the context for the backoff function and the report.
"""

from __future__ import annotations

import asyncio
import copy
import time
import weakref
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    AsyncExitStack,
    ExitStack,
    asynccontextmanager,
    contextmanager,
)
from functools import partial
from typing import Any, TypeVar

from django.core.exceptions import ImproperlyConfigured
from django.db import connections

from django_pgbus.conf import database
from django_pgbus.execution.failures import describe
from django_pgbus.execution.outcomes import Committed, Outcome
from django_pgbus.execution.reporting import masked
from django_pgbus.execution.runnable import Call, Runnable, has_middleware, kind_of
from django_pgbus.execution.timeouts import TimeoutWatch
from django_pgbus.formats.document import context_in
from django_pgbus.jobs.outcomes import EXPIRED, Cancelled, DeadLettered, Rescheduled, Success
from django_pgbus.postgres.cleanup import depth
from django_pgbus.queues.message import Delivery
from django_pgbus.signals import report_error
from django_pgbus.tasks.middleware import JobInfo, JobOutcome, Middleware, installed

T = TypeVar("T")
Layers = Sequence[tuple[Middleware, Any]]  # each middleware with its context, outermost first


def attach(call: Call, runnable: Runnable) -> None:
    """Prepare `call` to run inside the middleware. Raises if a middleware or the stored context cannot be loaded."""
    stored = context_in(call.delivery.payload)
    layers = [(one, stored.get(name)) for name, one in installed().items()]
    call.observers = [layer for layer in layers if type(layer[0]).on_outcome is not Middleware.on_outcome]
    if runnable.is_async:  # The proxy avoids a cycle, which would keep the arguments in memory.
        call.runnable = _wrapped_async(runnable, layers, job_of(call), weakref.proxy(call))
    else:
        call.layers = layers


def job_of(call: Call) -> JobInfo:
    """Return the public description of a call whose arguments have been decoded. It is built once per run."""
    delivery = call.delivery
    job: JobInfo = delivery.info or JobInfo(
        id=delivery.id,
        kind="task" if delivery.topic is None else "handler",
        path=delivery.task,
        queue=delivery.queue,
        attempt=delivery.attempts,
        args=call.args,
        kwargs=call.kwargs,
    )
    delivery.info = job
    return job


# --- reports --------------------------------------------------------------------------------------


def applies_to(delivery: Delivery) -> bool:
    """Return whether the job has middleware, even if its function cannot be loaded."""
    return has_middleware(delivery.task, kind_of(delivery.topic))


@contextmanager
def context_of(call: Call) -> Iterator[None]:
    """Run a backoff function or a report in the job's context. If the middleware raises, the block runs all the same."""
    with _logging_errors(call), ExitStack() as entered:
        with _logging_errors(call):
            for one, context in _carriers(call):
                entered.enter_context(one.wrap(context, job_of(call)))
        yield


@asynccontextmanager
async def acontext_of(call: Call) -> AsyncIterator[None]:
    """See context_of()."""
    with _logging_errors(call):
        async with AsyncExitStack() as entered:
            with _logging_errors(call):
                for one, context in _carriers(call):
                    await entered.enter_async_context(one.awrap(context, job_of(call)))
            yield


def _carriers(call: Call) -> Layers:
    """Return the middleware that has captured a context. The rest, such as a timer, is entered only once for a run."""
    if call.is_entering or not applies_to(call.delivery):  # An entry that has failed or hung is not repeated.
        return ()
    stored = context_in(call.delivery.payload)
    return [(one, stored[name]) for name, one in installed().items() if stored.get(name) is not None]


@contextmanager
def _logging_errors(call: Call) -> Iterator[None]:
    try:
        yield
    except asyncio.CancelledError:
        pass  # The run has ended, so there is nothing left to cancel.
    except BaseException as error:
        report_error(f"middleware of {call.delivery.task}", masked(error, call.delivery))


def send_outcome(call: Call, outcome: Outcome) -> None:
    """Call `on_outcome()` of the middleware, innermost first. An error is logged, and does not change the outcome."""
    described = _described(call, outcome)
    call.error = None  # Its traceback refers to the call.
    observers, call.observers = call.observers, ()
    for one, context in reversed(observers):
        with _logging_errors(call):
            one.on_outcome(context, job_of(call), described)


def _described(call: Call, outcome: Outcome) -> JobOutcome:
    match outcome:
        case Success() | Committed():
            return JobOutcome(state="succeeded", return_value=call.value)
        case Cancelled():
            return JobOutcome(state="cancelled", error=call.error)
        case Rescheduled(reason="snoozed"):
            return JobOutcome(state="snoozed", delay=outcome.delay)
        case Rescheduled():
            return JobOutcome(state="retrying", error=call.error, delay=outcome.delay)
        case DeadLettered():
            return JobOutcome(state="expired" if outcome.reason == EXPIRED else "failed", error=call.error)
    return JobOutcome(state="interrupted")


# --- sync jobs ------------------------------------------------------------------------------------


def run_inside(call: Call, attempt: Callable[[], T], watch: TimeoutWatch, on_armed: Callable[[], None]) -> T:
    """
    Enter the middleware, call `attempt`, exit the middleware, and return the result of `attempt`.

    Entering counts towards the job's timeout. Exiting is subject only to the later hard limit, at which the process is
    ended, because interrupting it could leave the job's context behind in the thread. An error on exit is raised,
    unless the job has already committed.
    """
    runnable = call.runnable
    assert runnable is not None
    timeout, result = runnable.policy.timeout, None
    try:
        with ExitStack() as hard_limit, ExitStack() as entered:
            try:
                if timeout is None:
                    _enter(call, runnable, entered)
                else:
                    _within(call, timeout, partial(_enter, call, runnable, entered), watch, on_armed)
                result = attempt()
            finally:
                hard_limit.enter_context(watch.awaiting(call.delivery, timeout, on_armed))
    except BaseException as error:
        if not isinstance(result, Committed):
            raise
        report_error(f"middleware of {call.delivery.task}", describe(error, scrub=call.scrub).exc_info)
    return result


def _within(
    call: Call, timeout: float, enter: Callable[[], None], watch: TimeoutWatch, on_armed: Callable[[], None]
) -> None:
    """Enter the middleware by calling `enter` under the job's timeout, and record how much of the timeout that used."""
    try:
        watch.arm(call.delivery, timeout)
        on_armed()
        enter()
    finally:
        try:
            watch.disarm()
        except BaseException:
            watch.disarm()  # The timeout or cancellation exception may have cut the first disarm() call short.
            raise
    call.entered_in = time.monotonic() - call.began


def _enter(call: Call, runnable: Runnable, entered: ExitStack) -> None:
    job = job_of(call)
    outer = depth(connections[database()]) if runnable.policy.transactional or runnable.needs_autocommit else None
    call.is_entering = True
    for one, context in call.layers:
        manager = one.wrap(context, job)
        if not isinstance(manager, AbstractContextManager):
            raise _not_a_manager(one, "wrap", manager, "contextmanager")
        manager.__enter__()
        entered.push(partial(_exit, manager))
        if outer is not None and depth(connections[database()]) > outer:
            # A middleware has opened a transaction, so the worker would rely on writes that can still be rolled back.
            raise ImproperlyConfigured(
                f"{type(one).__qualname__}.wrap() opened a transaction around the job {job.path}, which must commit its "
                f"own writes. Do not use atomic() on the database {database()!r} there."
            )
    call.is_entering = False


def _exit(manager: AbstractContextManager[Any], *raised: Any) -> None:
    manager.__exit__(*raised)


def _not_a_manager(one: Middleware, method: str, found: object, decorator: str) -> TypeError:
    return TypeError(
        f"{type(one).__qualname__}.{method}() must return a context manager, got {type(found).__name__}. "
        f"Decorate it with @contextlib.{decorator}."
    )


# --- async jobs -----------------------------------------------------------------------------------


def _wrapped_async(runnable: Runnable, layers: Layers, job: JobInfo, call: Call) -> Runnable:
    """Return a copy of the task or handler (`runnable`) for one run, whose function runs inside the middleware."""

    async def func(*args: Any, **kwargs: Any) -> Any:
        async with AsyncExitStack() as entered:
            call.is_entering = True
            for one, context in layers:
                manager = one.awrap(context, job)
                if not isinstance(manager, AbstractAsyncContextManager):
                    raise _not_a_manager(one, "awrap", manager, "asynccontextmanager")
                await manager.__aenter__()
                entered.push_async_exit(partial(_aexit, manager))
            call.is_entering = False
            return await runnable.func(*args, **kwargs)

    own = copy.copy(runnable)
    own.func = func
    return own


async def _aexit(manager: AbstractAsyncContextManager[Any], *raised: Any) -> None:
    await manager.__aexit__(*raised)
