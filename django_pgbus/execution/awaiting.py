"""Ways to await a job's coroutine: with its steps, with a timeout, while it has its lease, or ignoring cancellation."""

from __future__ import annotations

import asyncio
import contextlib
import weakref
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextvars import ContextVar
from types import CoroutineType
from typing import Any, Final, TypeVar

from django_pgbus.exceptions import JobCancelled, TaskSuperseded, TaskTimeout
from django_pgbus.execution import aborting, timeouts
from django_pgbus.queues.message import Delivery, Stop

T = TypeVar("T")


# How often a coroutine that is awaited in a job thread checks that its job still has the lease.
LEASE_POLL_SECONDS: Final = 0.05

# The task that awaits the job's function. A workflow cancels it to suspend the run.
main_task: Final[ContextVar[asyncio.Task[Any] | None]] = ContextVar("pgbus_main_task", default=None)
# Python 3.11 does not expose a task's context, so a task factory records each task's main task.
_HIDES_CONTEXTS: Final = not hasattr(asyncio.Task, "get_context")
_main_tasks: Final[weakref.WeakKeyDictionary[Any, weakref.ref[asyncio.Task[Any]]]] = weakref.WeakKeyDictionary()


class _RecordingTaskFactory:
    def __init__(self, wrapped: Any) -> None:
        self._wrapped = wrapped

    def __call__(self, loop: asyncio.AbstractEventLoop, coro: Any, **kwargs: Any) -> Any:
        task = self._wrapped(loop, coro, **kwargs) if self._wrapped else asyncio.Task(coro, loop=loop, **kwargs)
        context = kwargs.get("context")
        if (main := main_task.get() if context is None else context.get(main_task)) is not None:
            _main_tasks[task] = weakref.ref(main)
        return task


def main_task_of(task: Any) -> asyncio.Task[Any] | None:
    """Return the main task of the job that has created `task`, or None."""
    if _HIDES_CONTEXTS:
        return main() if (main := _main_tasks.get(task)) else None
    found: asyncio.Task[Any] | None = task.get_context().get(main_task)
    return found


async def await_with_steps(delivery: Delivery, call: Awaitable[T]) -> T:
    """Await a job's coroutine. If the job is a workflow, also wait until its steps in flight are stored."""
    if _HIDES_CONTEXTS:
        loop = asyncio.get_running_loop()
        if not isinstance(factory := loop.get_task_factory(), _RecordingTaskFactory):
            loop.set_task_factory(_RecordingTaskFactory(factory))
    token = main_task.set(asyncio.current_task())
    try:
        value = await call
    except BaseException as error:
        if delivery.workflow is not None:
            await delivery.workflow.afinish(error)
        raise
    else:
        if delivery.workflow is not None:
            await delivery.workflow.afinish(None)
        return value
    finally:
        with contextlib.suppress(ValueError):  # The garbage collector closes a coroutine in another context.
            main_task.reset(token)


def call_with_steps(delivery: Delivery, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
    """Call a job's sync function. If the job is a workflow, also wait until its steps in other threads are stored."""
    try:
        value = function(*args, **kwargs)
    except BaseException as error:
        if delivery.workflow is not None:
            delivery.workflow.finish(error)
        raise
    if delivery.workflow is not None and type(value) is not CoroutineType:
        delivery.workflow.finish(None)
    return value


def store_outcome(outcome: Future[T], function: Callable[[], T]) -> None:
    """Call `function` and store its result or exception. An event loop cannot pass on SystemExit or StopIteration."""
    try:
        outcome.set_result(function())
    except BaseException as error:
        outcome.set_exception(error)


def caught_cancellation() -> bool:
    """Return whether the current asyncio task was cancelled and has carried on."""
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


async def await_uncancelled(call: Awaitable[T]) -> T:
    """Await `call` until it finishes, even if the awaiting task is cancelled meanwhile."""
    pending = asyncio.ensure_future(call)
    while True:
        try:
            return await asyncio.shield(pending)
        except asyncio.CancelledError:
            if pending.cancelled():
                raise


async def await_while_leased(delivery: Delivery, call: Awaitable[T]) -> T:
    """Await `call`. If the job loses its lease or is cancelled, cancel the call and raise TaskSuperseded or JobCancelled."""
    pending = asyncio.ensure_future(call)
    while not pending.done():
        if aborting.stop_of(delivery) in (Stop.LEASE_LOST, Stop.CANCELLED):
            pending.cancel()
            while not pending.done():
                await asyncio.wait([pending], timeout=timeouts.HARD_MARGIN_SECONDS)
                if aborting.must_abort(delivery):  # Its cleanup may have replaced the cancellation with an error.
                    pending.cancel()
            await asyncio.gather(pending, return_exceptions=True)
            if aborting.stop_of(delivery) is Stop.CANCELLED:
                raise JobCancelled
            if not (aborting.may_be_lost(delivery) or pending.cancelled() or pending.exception()):
                break  # The coroutine has finished its work, and the lease was renewed.
            raise TaskSuperseded("The job lost its lease and may be running in another worker.")
        await asyncio.wait([pending], timeout=LEASE_POLL_SECONDS)
    return pending.result()


async def await_with_timeout(seconds: float | None, call: Awaitable[T], *, declared: float | None = None) -> T:
    """
    Await `call`, and raise TaskTimeout after `seconds` (None for no limit).

    `declared` is the timeout to name in the error when `seconds` is only the remainder of it.
    """
    if seconds is None:
        return await call
    try:
        async with asyncio.timeout(seconds) as limit:
            return await call
    except TimeoutError as error:
        if limit.expired():
            raise TaskTimeout(f"The task ran longer than its timeout of {declared or seconds:g} s.") from error
        raise
