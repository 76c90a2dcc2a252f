"""
Ways to await a job's coroutine: with its steps, with a timeout, while it has its lease, or ignoring cancellation.

A job's main task is the asyncio task that awaits its function. Many jobs share one event loop and may start further tasks,
so `main_task_of()` tells to which job a task belongs.
"""

from __future__ import annotations

import asyncio
import contextlib
import weakref
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future
from contextvars import ContextVar
from types import CoroutineType
from typing import Any, Final, TypeVar

from django_pgbus.exceptions import JobCancelled, TaskSuperseded, TaskTimeout
from django_pgbus.runtime.execution import aborting, continuations, timeouts
from django_pgbus.runtime.execution.timeouts import CAUGHT_TIMEOUT
from django_pgbus.storage.queues.message import Delivery, Stop

T = TypeVar("T")


# How often a coroutine that is awaited in a job thread checks that its job still has the lease.
LEASE_POLL_SECONDS: Final = 0.05

# A step that waits cancels the main task to suspend the run. Subtasks inherit the value.
main_task: Final[ContextVar[asyncio.Task[Any] | None]] = ContextVar("pgbus_main_task", default=None)
# Unlike `main_task`, this is also set for a stream handler, and inside the steps of a workflow.
_owner: Final[ContextVar[asyncio.Task[Any] | None]] = ContextVar("pgbus_subtask_owner", default=None)
# Python 3.11 does not expose a task's context, so these variables cannot be read from outside the task.
_HIDES_CONTEXTS: Final = not hasattr(asyncio.Task, "get_context")
# On that version, a task factory records their values for each task here instead.
_recorded: Final[dict[ContextVar[Any], weakref.WeakKeyDictionary[Any, weakref.ref[asyncio.Task[Any]]]]] = {
    main_task: weakref.WeakKeyDictionary(),
    _owner: weakref.WeakKeyDictionary(),
}


class _RecordingTaskFactory:
    """Records the main task and the owner of each new subtask. Only Python 3.11 needs this."""

    def __init__(self, previous_factory: Any) -> None:
        self._previous_factory = previous_factory  # None unless the project or a library has set one

    def __call__(self, loop: asyncio.AbstractEventLoop, coro: Any, **kwargs: Any) -> Any:
        if self._previous_factory:
            task = self._previous_factory(loop, coro, **kwargs)
        else:
            task = asyncio.Task(coro, loop=loop, **kwargs)

        # The task runs in the context that it is given, or else in a copy of the current one.
        context = kwargs.get("context")
        for variable, by_task in _recorded.items():
            value = variable.get() if context is None else context.get(variable)
            if value is not None:
                by_task[task] = weakref.ref(value)
        return task


def _record_new_tasks() -> None:
    if _HIDES_CONTEXTS:
        loop = asyncio.get_running_loop()
        factory = loop.get_task_factory()
        if not isinstance(factory, _RecordingTaskFactory):
            loop.set_task_factory(_RecordingTaskFactory(factory))


def _value_in(task: Any, variable: ContextVar[asyncio.Task[Any] | None]) -> asyncio.Task[Any] | None:
    if _HIDES_CONTEXTS:
        reference = _recorded[variable].get(task)
        return None if reference is None else reference()

    value: asyncio.Task[Any] | None = task.get_context().get(variable)
    return value


def main_task_of(task: Any) -> asyncio.Task[Any] | None:
    """Return None if no job has started `task`."""
    return _value_in(task, main_task)


@contextlib.contextmanager
def owning_subtasks() -> Iterator[None]:
    """Let `live_subtasks()` find the asyncio tasks that the block starts, directly or through other tasks."""
    _record_new_tasks()
    reset_token = _owner.set(asyncio.current_task())
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # The garbage collector closes a coroutine in another context.
            _owner.reset(reset_token)


def live_subtasks() -> set[asyncio.Task[Any]]:
    """Return the unfinished tasks from the current task's `owning_subtasks()`. This looks at every task of the loop."""
    owner = asyncio.current_task()
    return {task for task in asyncio.all_tasks() if task is not owner and _value_in(task, _owner) is owner}


async def await_with_steps(delivery: Delivery, awaitable: Awaitable[T]) -> T:
    """
    Await a job's coroutine. Also wait until any of its steps in flight are stored.

    Unlike its sync twin, `call_with_steps()`, this also makes the current asyncio task the job's main task.
    """
    _record_new_tasks()

    # The job's first step sets `delivery.step_state`, so it can be checked only afterwards.
    reset_token = main_task.set(asyncio.current_task())
    try:
        value = await awaitable
    except BaseException as error:
        if delivery.step_state is not None:
            await delivery.step_state.afinish(error)
        raise
    else:
        if delivery.step_state is not None:
            await delivery.step_state.afinish(None)
        return value
    finally:
        # The garbage collector closes an abandoned coroutine in another context, where the reset raises ValueError.
        with contextlib.suppress(ValueError):
            main_task.reset(reset_token)


def call_with_steps(delivery: Delivery, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
    """Call a job's sync function. Also wait until any of its steps in other threads are stored."""
    # The job's first step sets `delivery.step_state`, so it can be checked only afterwards.
    try:
        value = function(*args, **kwargs)
    except BaseException as error:
        if delivery.step_state is not None:
            delivery.step_state.finish(error)
        raise

    # A function that returns a coroutine is not done. The executor passes that to `await_with_steps()`, which finishes it.
    if delivery.step_state is not None and type(value) is not CoroutineType:
        delivery.step_state.finish(None)
    return value


def store_outcome(future: Future[T], function: Callable[[], T]) -> None:
    """
    Call `function`, and store its result or exception in `future`.

    Use this to get an exception past an event loop, which cannot pass on SystemExit or StopIteration.
    """
    try:
        future.set_result(function())
    except BaseException as error:
        future.set_exception(error)


def caught_cancellation() -> bool:
    """Return whether the current asyncio task was cancelled and has carried on."""
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


async def await_uncancelled(awaitable: Awaitable[T]) -> T:
    """Keep waiting even if the awaiting task is cancelled meanwhile."""
    task = asyncio.ensure_future(awaitable)
    while True:
        try:
            return await asyncio.shield(task)
        except asyncio.CancelledError:
            if task.cancelled():  # Otherwise the cancellation was meant for the awaiting task.
                raise


async def await_while_leased(delivery: Delivery, awaitable: Awaitable[T]) -> T:
    """
    Await `awaitable`. If the job loses its lease or is cancelled, cancel it and raise TaskSuperseded or JobCancelled.

    This is for a coroutine that a sync function has returned. The worker does not know its task, so this polls the job.
    """
    task = asyncio.ensure_future(awaitable)
    while not task.done():
        if aborting.stop_of(delivery) in (Stop.LEASE_LOST, Stop.CANCELLED):
            await _cancel_and_wait(delivery, task)

            # Ask for the reason again, because it may have changed during that wait.
            if aborting.stop_of(delivery) is Stop.CANCELLED:
                raise JobCancelled

            # Say the lease was only overdue and has been renewed since, and the coroutine has finished its work despite the
            # cancellation. Then its result counts.
            if aborting.may_be_lost(delivery) or task.cancelled() or task.exception():
                raise TaskSuperseded("The job lost its lease and may be running in another worker.")
            break

        await asyncio.wait([task], timeout=LEASE_POLL_SECONDS)
    return task.result()


async def _cancel_and_wait(delivery: Delivery, task: asyncio.Future[T]) -> None:
    """Leave the task's result or exception in `task`, so that the caller can decide whether it counts."""
    task.cancel()
    while not task.done():
        await asyncio.wait([task], timeout=timeouts.HARD_MARGIN_SECONDS)

        # The coroutine's cleanup may have replaced the cancellation with an error, which the job has caught. Cancel it
        # again if it must not go on.
        if aborting.must_abort(delivery):
            task.cancel()

    # Retrieve the exception, or asyncio would log that nobody has.
    await asyncio.gather(task, return_exceptions=True)


async def await_with_timeout(
    delivery: Delivery, seconds: float | None, awaitable: Awaitable[T], *, declared: float | None = None
) -> T:
    """
    Await a job's coroutine, and raise TaskTimeout after `seconds` (None for no limit).

    `declared` is the timeout to name in the error when `seconds` is only the remainder of it.
    """
    if seconds is None:
        return await awaitable

    timer = asyncio.get_running_loop().call_later(seconds, continuations.note_timeout, delivery)
    try:
        async with asyncio.timeout(seconds) as limit:
            value = await awaitable
    except TimeoutError as error:
        if limit.expired():
            raise TaskTimeout(f"The task ran longer than its timeout of {declared or seconds:g} s.") from error
        raise  # This TimeoutError is the job's own, for example from a network request.
    finally:
        timer.cancel()

    if limit.expired() and not await continuations.ahas_stored_one(delivery):
        raise TaskTimeout(CAUGHT_TIMEOUT)
    return value
