"""
Run a job inside its middleware; see `tasks/middleware.py`.

A sync job is wrapped by `run_inside`, outside the transaction of a transactional task. An async job has no transaction, so
its function is replaced by one that enters the middleware first. Middleware may replace a job's exception by raising
another, but cannot suppress it: the job would then succeed without a result.
"""

from __future__ import annotations

import copy
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncExitStack, ExitStack
from functools import partial
from typing import Any, TypeVar

from django.core.exceptions import ImproperlyConfigured
from django.db import connections

from django_pgbus.conf import database
from django_pgbus.jobs.document import context_in
from django_pgbus.postgres.cleanup import depth
from django_pgbus.tasks.execution.failures import describe
from django_pgbus.tasks.execution.outcomes import Committed
from django_pgbus.tasks.execution.reporting import report_error
from django_pgbus.tasks.execution.runnable import Call, Runnable
from django_pgbus.tasks.execution.timeouts import INTERRUPTS, TimeoutWatch
from django_pgbus.tasks.middleware import Middleware, WrappedJob, installed

T = TypeVar("T")
Layers = Sequence[tuple[Middleware, Any]]  # each middleware with its context, outermost first


def attach(call: Call, runnable: Runnable) -> None:
    """Prepare `call` to run inside the middleware. Raises if a middleware or the stored context cannot be loaded."""
    stored = context_in(call.delivery.payload)
    layers = [(one, stored.get(name)) for name, one in installed().items()]
    if runnable.is_async:
        call.runnable = _wrapped_async(runnable, layers, _job_of(call))
    else:
        call.layers = layers


def _job_of(call: Call) -> WrappedJob:
    delivery = call.delivery
    return WrappedJob(
        id=delivery.id,
        kind="task" if delivery.topic is None else "handler",
        path=delivery.task,
        queue=delivery.queue,
        attempt=delivery.attempts,
    )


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
    watch.arm(call.delivery, timeout)
    try:
        on_armed()
        enter()
    finally:
        try:
            watch.disarm()
        except INTERRUPTS:
            watch.disarm()  # The timeout or cancellation exception may have cut the first disarm() call short.
            raise
    call.entered_in = time.monotonic() - call.began


def _enter(call: Call, runnable: Runnable, entered: ExitStack) -> None:
    job = _job_of(call)
    outer = depth(connections[database()]) if runnable.policy.transactional else None
    for one, context in call.layers:
        manager = one.wrap(context, job)
        if not isinstance(manager, AbstractContextManager):
            raise _not_a_manager(one, "wrap", manager, "contextmanager")
        manager.__enter__()
        entered.push(partial(_exit, manager))
        if outer is not None and depth(connections[database()]) > outer:
            # A middleware has opened a transaction. The task's atomic() would be only a savepoint in it, so the worker
            # would report a commit that can still fail.
            raise ImproperlyConfigured(
                f"{type(one).__qualname__}.wrap() opened a transaction around the transactional job {job.path}, which "
                f"must commit its own. Do not use atomic() on the database {database()!r} there."
            )


def _exit(manager: AbstractContextManager[Any], *raised: Any) -> None:
    manager.__exit__(*raised)


def _not_a_manager(one: Middleware, method: str, found: object, decorator: str) -> TypeError:
    return TypeError(
        f"{type(one).__qualname__}.{method}() must return a context manager, got {type(found).__name__}. "
        f"Decorate it with @contextlib.{decorator}."
    )


# --- async jobs -----------------------------------------------------------------------------------


def _wrapped_async(runnable: Runnable, layers: Layers, job: WrappedJob) -> Runnable:
    """Return a copy of the task or handler (`runnable`) for one run, whose function runs inside the middleware."""

    async def func(*args: Any, **kwargs: Any) -> Any:
        async with AsyncExitStack() as entered:
            for one, context in layers:
                manager = one.awrap(context, job)
                if not isinstance(manager, AbstractAsyncContextManager):
                    raise _not_a_manager(one, "awrap", manager, "asynccontextmanager")
                await manager.__aenter__()
                entered.push_async_exit(partial(_aexit, manager))
            return await runnable.func(*args, **kwargs)

    own = copy.copy(runnable)
    own.func = func
    return own


async def _aexit(manager: AbstractAsyncContextManager[Any], *raised: Any) -> None:
    await manager.__aexit__(*raised)
