"""
Run a job inside its middleware; see `tasks/middleware.py`.

At the enqueue, each middleware may capture a context, such as the active language, which its `wrap()` or `awrap()` restores
in the worker. Middleware may replace a job's exception by raising another, but cannot suppress it: the job would then
succeed without a result.

Whether a failed job is retried is decided after the middleware has exited. So it is entered again, for the backoff function
and for the signals about the run's ending.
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
from django_pgbus.runtime.execution.failures import describe
from django_pgbus.runtime.execution.outcomes import Committed, Outcome
from django_pgbus.runtime.execution.reporting import masked
from django_pgbus.runtime.execution.runnable import Invocation, Runnable, has_middleware, kind_of
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.signals import report_error
from django_pgbus.storage.jobs.outcomes import EXPIRED, Cancelled, DeadLettered, Rescheduled, Success
from django_pgbus.storage.postgres.cleanup import atomic_depth
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.tasks.middleware import JobInfo, JobOutcome, Middleware, contexts_to_restore, installed

T = TypeVar("T")
Layers = Sequence[tuple[Middleware, Any]]  # each middleware with its context, outermost first


def attach(invocation: Invocation, runnable: Runnable) -> None:
    """Prepare a run inside the middleware. Raise if a middleware or the stored context cannot be loaded."""
    context_by_name = contexts_to_restore(invocation.delivery.payload)
    layers = [(middleware, context_by_name.get(name)) for name, middleware in installed().items()]

    invocation.observers = [
        (middleware, context)
        for middleware, context in layers
        if type(middleware).on_outcome is not Middleware.on_outcome
    ]

    if runnable.is_async:
        # The invocation refers to the new function, which refers to the invocation. A weak proxy avoids that cycle, which
        # would keep the job's arguments in memory until the next garbage collection.
        invocation.runnable = _wrapped_async(runnable, layers, job_of(invocation), weakref.proxy(invocation))
    else:
        invocation.layers = layers


def job_of(invocation: Invocation) -> JobInfo:
    """Return the job's public description, which is built only once. The arguments must have been decoded."""
    delivery = invocation.delivery
    job: JobInfo = delivery.info or JobInfo(
        id=delivery.id,
        kind="task" if delivery.topic is None else "handler",
        path=delivery.task,
        queue=delivery.queue,
        attempt=delivery.attempts,
        args=invocation.args,
        kwargs=invocation.kwargs,
    )
    delivery.info = job
    return job


# --- Reports --------------------------------------------------------------------------------------


def applies_to(delivery: Delivery) -> bool:
    """Return whether the job has middleware. Unlike `Runnable.has_middleware`, this needs no loaded function."""
    return has_middleware(delivery.task, kind_of(delivery.topic))


@contextmanager
def context_suppressing_errors(invocation: Invocation) -> Iterator[None]:
    """
    Run a backoff function or a report in the job's context.

    The run has ended by then, so nothing is raised from here: errors of the middleware and of the block are only logged.
    """
    with _log_and_suppress_errors(invocation), ExitStack() as exits:
        # The inner handler lets the block run even if a middleware cannot be entered.
        with _log_and_suppress_errors(invocation):
            for middleware, context in _layers_to_enter_again(invocation):
                exits.enter_context(middleware.wrap(context, job_of(invocation)))
        yield


@asynccontextmanager
async def acontext_suppressing_errors(invocation: Invocation) -> AsyncIterator[None]:
    """Do the same as `context_suppressing_errors()` in the event loop, with `awrap()` instead of `wrap()`."""
    with _log_and_suppress_errors(invocation):
        async with AsyncExitStack() as exits:
            # The inner handler lets the block run even if a middleware cannot be entered.
            with _log_and_suppress_errors(invocation):
                for middleware, context in _layers_to_enter_again(invocation):
                    await exits.enter_async_context(middleware.awrap(context, job_of(invocation)))
            yield


def _layers_to_enter_again(invocation: Invocation) -> Layers:
    """Return the middleware that has captured a context. The rest, such as a timer, is entered only once for a run."""
    if invocation.is_entering_middleware:  # A middleware has raised or hung on entry, and would probably do so again.
        return ()
    if not applies_to(invocation.delivery):
        return ()

    context_by_name = contexts_to_restore(invocation.delivery.payload)
    return [
        (middleware, context_by_name[name])
        for name, middleware in installed().items()
        if context_by_name.get(name) is not None
    ]


@contextmanager
def _log_and_suppress_errors(invocation: Invocation) -> Iterator[None]:
    """After a run has ended, middleware cannot change its outcome."""
    try:
        yield
    except asyncio.CancelledError:
        pass  # The run has ended, so there is nothing left to cancel.
    except BaseException as error:
        report_error(f"middleware of {invocation.delivery.task}", masked(error, invocation.delivery))


def send_outcome(invocation: Invocation, outcome: Outcome) -> None:
    """Call `on_outcome()` of the middleware, innermost first. An error is logged, and does not change the outcome."""
    job_outcome = _public_outcome(invocation, outcome)
    invocation.error = None  # The error's traceback refers to the invocation, which would make a reference cycle.

    observers = invocation.observers
    invocation.observers = ()  # A second report of the same run must not tell them again.
    for middleware, context in reversed(observers):
        with _log_and_suppress_errors(invocation):
            middleware.on_outcome(context, job_of(invocation), job_outcome)


def _public_outcome(invocation: Invocation, outcome: Outcome) -> JobOutcome:
    match outcome:
        case Success() | Committed():
            return JobOutcome(state="succeeded", return_value=invocation.value)
        case Cancelled():
            return JobOutcome(state="cancelled", error=invocation.error)
        case Rescheduled(uses_attempt=False):
            return JobOutcome(state="snoozed", delay=outcome.delay)
        case Rescheduled():
            return JobOutcome(state="retrying", error=invocation.error, delay=outcome.delay)
        case DeadLettered():
            return JobOutcome(state="expired" if outcome.reason == EXPIRED else "failed", error=invocation.error)

    return JobOutcome(state="interrupted")  # The job has lost its lease, or is requeued.


# --- Sync jobs ------------------------------------------------------------------------------------


def run_inside(
    invocation: Invocation, attempt: Callable[[], T], watch: TimeoutWatch, wake_watch: Callable[[], None]
) -> T:
    """
    Enter the middleware, call `attempt`, exit the middleware, and return the result of `attempt`.

    The thread that enforces the time limits of `watch` sleeps until the next one, so each new limit needs `wake_watch()`.
    """
    runnable = invocation.runnable
    assert runnable is not None
    timeout = runnable.policy.timeout
    result = None

    try:
        # The stacks exit in reverse order, so `hard_limit` is still in force while `exits` leaves the middleware.
        with ExitStack() as hard_limit, ExitStack() as exits:
            try:
                if timeout is None:
                    _enter(invocation, runnable, exits)
                else:
                    enter = partial(_enter, invocation, runnable, exits)
                    _enter_within_timeout(invocation, timeout, enter, watch, wake_watch)
                result = attempt()
            finally:
                # Interrupting a middleware's exit could leave the job's context behind in this thread. So the exit is
                # subject only to the later hard limit, at which the process is ended.
                hard_limit.enter_context(watch.under_hard_limit(invocation.delivery, timeout, wake_watch))
    except BaseException as error:
        # Say a transactional job has committed its work and its success, and a middleware then raises on exit. The job
        # cannot fail any more, so the error is only logged.
        if not isinstance(result, Committed):
            raise
        report_error(f"middleware of {invocation.delivery.task}", describe(error, scrub=invocation.scrub).exc_info)
    return result


def _enter_within_timeout(
    invocation: Invocation,
    timeout: float,
    enter: Callable[[], None],
    watch: TimeoutWatch,
    wake_watch: Callable[[], None],
) -> None:
    """A middleware can hang too, so it shares the job's timeout. While `watch` is armed, it may interrupt this thread."""
    try:
        watch.arm(invocation.delivery, timeout)
        wake_watch()
        enter()
    finally:
        try:
            watch.disarm()
        except BaseException:
            # The timeout may have cut the first disarm() short. A thread that stayed armed would reach its hard limit.
            watch.disarm()
            raise

    # `executor.py` gives the job's function only the rest of the timeout.
    invocation.seconds_entering_middleware = time.monotonic() - invocation.began


def _enter(invocation: Invocation, runnable: Runnable, exits: ExitStack) -> None:
    job = job_of(invocation)

    # The worker relies on the commits of some jobs, such as transactional ones. Inside a middleware's transaction, their
    # writes could still be rolled back. So count the open atomic() blocks, to notice a middleware that adds one.
    must_commit_itself = runnable.policy.transactional or runnable.needs_autocommit
    atomic_blocks_before = atomic_depth(connections[database()]) if must_commit_itself else None

    invocation.is_entering_middleware = True
    for middleware, context in invocation.layers:
        manager = middleware.wrap(context, job)
        if not isinstance(manager, AbstractContextManager):
            raise _not_a_manager(middleware, "wrap", manager, "contextmanager")

        # `enter_context()` would let the middleware suppress the job's exception, so enter it by hand.
        manager.__enter__()
        exits.push(partial(_exit_without_suppressing, manager))

        if atomic_blocks_before is not None and atomic_depth(connections[database()]) > atomic_blocks_before:
            raise ImproperlyConfigured(
                f"{type(middleware).__qualname__}.wrap() opened a transaction around the job {job.path}, which must "
                f"commit its own writes. Do not use atomic() on the database {database()!r} there."
            )
    invocation.is_entering_middleware = False


def _exit_without_suppressing(manager: AbstractContextManager[Any], *exc_info: Any) -> None:
    manager.__exit__(*exc_info)


def _not_a_manager(middleware: Middleware, method: str, returned: object, decorator: str) -> TypeError:
    """The usual cause of this error is a missing decorator."""
    return TypeError(
        f"{type(middleware).__qualname__}.{method}() must return a context manager, got {type(returned).__name__}. "
        f"Decorate it with @contextlib.{decorator}."
    )


# --- Async jobs -----------------------------------------------------------------------------------


def _wrapped_async(runnable: Runnable, layers: Layers, job: JobInfo, invocation: Invocation) -> Runnable:
    """
    Return a copy of the task or handler (`runnable`) for one run, whose function runs inside the middleware.

    Unlike in `run_inside()`, the middleware is part of the function here, so the function's timeout covers it. An async
    job has no transaction, so nothing checks for one.
    """

    async def func(*args: Any, **kwargs: Any) -> Any:
        async with AsyncExitStack() as exits:
            invocation.is_entering_middleware = True
            for middleware, context in layers:
                manager = middleware.awrap(context, job)
                if not isinstance(manager, AbstractAsyncContextManager):
                    raise _not_a_manager(middleware, "awrap", manager, "asynccontextmanager")

                # `enter_async_context()` would let the middleware suppress the job's exception, so enter it by hand.
                await manager.__aenter__()
                exits.push_async_exit(partial(_aexit_without_suppressing, manager))
            invocation.is_entering_middleware = False

            return await runnable.func(*args, **kwargs)

    # All jobs of the task share `runnable`, so change a copy.
    wrapped = copy.copy(runnable)
    wrapped.func = func
    return wrapped


async def _aexit_without_suppressing(manager: AbstractAsyncContextManager[Any], *exc_info: Any) -> None:
    await manager.__aexit__(*exc_info)
