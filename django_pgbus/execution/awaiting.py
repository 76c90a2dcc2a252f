"""Ways to await a job's coroutine: with its steps, with a timeout, while it has its lease, or ignoring cancellation."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import threading
import time
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from concurrent.futures import CancelledError, Executor, Future, ThreadPoolExecutor
from contextvars import Context, ContextVar
from dataclasses import dataclass, field
from functools import partial
from types import CoroutineType
from typing import Any, Final, TypeVar

from asgiref.current_thread_executor import CurrentThreadExecutor
from asgiref.sync import SyncToAsync

from django_pgbus import signals
from django_pgbus.exceptions import JobCancelled, TaskSuperseded, TaskTimeout
from django_pgbus.execution import aborting, scope, timeouts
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


# --- Track the calls that a coroutine makes in threads ------------------------------------------------------
# Cancelling a coroutine does not stop these threads. The run keeps its lease and its keys until the calls end, so that they
# cannot overlap with a retry or with the next holder of a key.
#
# A shared client may start an asyncio task in the context of the first job that uses it. Such a task outlives the job and is
# not the job's. Its calls are never refused, and the run waits for them for one lease at most.


@dataclass(slots=True)
class _Calls:
    """The unfinished calls of one run."""

    held: aborting.LeasedWork
    holds_key: bool
    is_async_job: bool
    own_task: asyncio.Task[Any] | None = field(default_factory=asyncio.current_task)
    # This includes the thread of `sync_to_async()`.
    in_given_executors: dict[Future[Any], scope.ThreadCall] = field(default_factory=dict)
    # These are recorded only if the run holds a key.
    in_default_executor: dict[Future[Any], scope.ThreadCall] = field(default_factory=dict)
    ended_at: float | None = None  # the monotonic time at which the run's coroutine ended

    def unfinished(self) -> dict[Future[Any], scope.ThreadCall]:
        """Return the calls that exist now. An asyncio task that outlives the run may add more for ever."""
        return self.in_given_executors.copy() | self.in_default_executor.copy()

    def release_at(self) -> float:
        """Return the monotonic time until which the run waits for the calls that outlive it."""
        assert self.ended_at is not None
        lease = self.held.lease if isinstance(self.held, Delivery) else self.held.lasts
        return self.ended_at + lease


_calls: Final[ContextVar[_Calls | None]] = ContextVar("pgbus_sync_calls", default=None)
_returned: Final[dict[aborting.LeasedWork, threading.Event]] = {}  # see `returned_runs()` and `stop_waiting()`


def track(loop: asyncio.AbstractEventLoop) -> None:
    """Patch `loop` to record which run made each call in a thread, which neither asyncio nor asgiref does."""
    if "run_in_executor" in vars(loop):
        return
    untracked = loop.run_in_executor

    def run_in_executor(executor: Executor | None, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        if (calls := _calls.get()) is None:
            return untracked(executor, func, *args)

        task = asyncio.current_task(loop)
        call = scope.ThreadCall(func, None if task is calls.own_task else task, outlives_job=calls.ended_at is not None)
        if executor is None:
            call.awaited = call.run(in_default_executor, calls, call, *args)
        else:
            call.awaited = call.run(in_given_executor, calls, call, executor, *args)
        return call.awaited

    def in_given_executor(calls: _Calls, call: scope.ThreadCall, executor: Executor, *args: Any) -> asyncio.Future[Any]:
        future = _submit(executor, call, *args)
        if calls.holds_key or calls.is_async_job:
            _record(calls.in_given_executors, future, call)
        return asyncio.wrap_future(future, loop=loop)

    def in_default_executor(calls: _Calls, call: scope.ThreadCall, *args: Any) -> asyncio.Future[Any]:
        # Waiting for a hanging call can push the run past its hard time limit, which ends the process. Only a key is
        # worth that, and a DNS lookup cannot harm the key's next holder.
        if not calls.holds_key or _is_lookup(loop, call.function):
            return untracked(None, call.function, *args)
        future: Future[None] = Future()  # The loop does not reveal the future of its default executor.
        awaited = untracked(None, _run_as, future, call.function, *args)
        awaited.add_done_callback(lambda _: future.cancel())  # This affects only a call that has not started.
        _record(calls.in_default_executor, future, call)
        return awaited

    loop.run_in_executor = run_in_executor  # type: ignore[method-assign, assignment]


def _submit(executor: Executor, call: scope.ThreadCall, *args: Any) -> Future[Any]:
    if not (call.outlives_job and isinstance(executor, CurrentThreadExecutor)):
        return executor.submit(call.function, *args)
    # A task that a stream handler has started still sends its `sync_to_async()` calls to the handler's thread.
    try:
        return executor.submit(call.run, call.function, *args)
    except RuntimeError:  # That thread has stopped taking calls.
        return SyncToAsync.single_thread_executor.submit(call.function, *args)


def _record(calls: dict[Future[Any], scope.ThreadCall], future: Future[Any], call: scope.ThreadCall) -> None:
    calls[future] = call
    future.add_done_callback(lambda _: calls.pop(future, None))


def _is_lookup(loop: asyncio.AbstractEventLoop, func: Callable[..., Any]) -> bool:
    # In debug mode, the loop calls getaddrinfo() through one of its own methods.
    return func is socket.getaddrinfo or func is socket.getnameinfo or getattr(func, "__self__", None) is loop


def _run_as(call: Future[None], func: Callable[..., T], /, *args: Any) -> T:
    """Call `func` unless `call` was cancelled, and keep `call` running meanwhile."""
    if not call.set_running_or_notify_cancel():
        raise CancelledError("The job that submitted this call was stopped.")
    try:
        return func(*args)
    finally:
        call.set_result(None)


@contextlib.asynccontextmanager
async def with_its_calls(
    held: aborting.LeasedWork, seconds: float | None, *, is_async_job: bool = False
) -> AsyncIterator[None]:
    """
    Apply `scope.stoppable()` to a block that awaits a run's coroutine, and then wait for the run's calls in threads.

    A run that holds a key waits for all of them. Any other async job waits for those of `wait_for_running()`. Other
    coroutines need no such wait, because their own thread runs their `sync_to_async()` calls.

    Once the coroutine of a run with a key has returned, the timeout no longer stops its calls. If something has stopped
    them, the block raises, so that the run does not succeed without their work.

    However the coroutine ends, the run waits at most one lease for a call that another asyncio task still awaits.
    """
    within = scope.current()
    calls = _Calls(held, holds_key=aborting.excludes_others(held), is_async_job=is_async_job)
    token = _calls.set(calls)
    if calls.holds_key:
        track(asyncio.get_running_loop())  # A coroutine that a sync function has returned has a loop of its own.
    async with scope.stoppable(seconds) as timer:
        try:
            yield
        except BaseException:
            calls.ended_at = time.monotonic()
            await _end_calls(calls, within)
            raise
        else:
            calls.ended_at = time.monotonic()
            if calls.holds_key:
                if timer is not None:
                    timer.cancel()  # The calls are part of a success now.
                await _complete_calls(calls, within)
            else:
                await _end_calls(calls, within, has_succeeded=not _is_stopped(within))
        finally:
            with contextlib.suppress(ValueError):  # The garbage collector closes a coroutine in another context.
                _calls.reset(token)


async def _complete_calls(calls: _Calls, within: scope.Scope | None) -> None:
    """Wait for the calls of a run that holds a key and has returned. Raise if they are stopped instead."""
    if unfinished := calls.unfinished():
        await await_uncancelled(_wait_after_return(calls, unfinished, within))
    if within is None or not within.stopped:
        return
    await _end_calls(calls, within)
    if unfinished and within.timed_out:
        raise TaskTimeout("The timeout has stopped calls that the coroutine had left running in threads.")
    if unfinished:
        raise asyncio.CancelledError


def _is_stopped(within: scope.Scope | None) -> bool:
    return within is not None and within.stopped


async def _wait_after_return(
    calls: _Calls, unfinished: dict[Future[Any], scope.ThreadCall], within: scope.Scope | None
) -> None:
    """Wait until the calls in `unfinished` have ended, the run is stopped, or the worker is about to exit."""
    is_exiting = _returned[calls.held] = threading.Event()
    try:
        await _mark_outliving(unfinished.values())
        while not _is_stopped(within) and _keep_waiting(calls, unfinished):
            if is_exiting.is_set():
                _leave_default_executor()
                return
            await asyncio.sleep(LEASE_POLL_SECONDS)
    finally:
        del _returned[calls.held]


async def _mark_outliving(calls: Iterable[scope.ThreadCall]) -> None:
    """Mark the calls that other asyncio tasks still await, now that the run's coroutine has ended."""
    if candidates := [call for call in calls if call.is_awaited_by_other_task()]:
        # The coroutine may have cancelled a task on its way out, and that task needs a few turns to give up its call.
        await await_uncancelled(asyncio.sleep(LEASE_POLL_SECONDS))
    for call in candidates:
        call.outlives_job = call.outlives_job or call.is_awaited_by_other_task()


def _keep_waiting(calls: _Calls, waited_for: dict[Future[Any], scope.ThreadCall]) -> bool:
    """Return whether the run must go on waiting. Once the lease is up, report and forget the calls that outlive the run."""
    unfinished = {future: call for future, call in waited_for.items() if not future.done()}
    if not unfinished:
        return False
    if not all(call.outlives_job for call in unfinished.values()):
        return True

    if time.monotonic() < calls.release_at():
        timeouts.allow_until(calls.held, calls.release_at())  # These calls are no reason to replace the process.
        return True

    delivery = calls.held if isinstance(calls.held, Delivery) else None
    for future, call in unfinished.items():
        calls.in_given_executors.pop(future, None)
        calls.in_default_executor.pop(future, None)
        signals.call_outlived_job.send_robust(sender=None, delivery=delivery, call=_describe(call))
    if scope.of_async_job.get() is None:  # The loop is the run's own, not the worker's.
        _leave_default_executor()
    return False


def _leave_default_executor() -> None:
    """Let a loop that async_to_sync() has created close without waiting for the calls in its default executor."""
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor())


def _describe(call: scope.ThreadCall) -> str:
    """Name the call's function and the coroutine of its task. Leave out the arguments, which may be secret."""
    function = call.function
    while isinstance(function, partial):
        owner = getattr(function.func, "__self__", None)
        if isinstance(owner, Context):  # asyncio.to_thread()
            function = function.args[0]
        elif isinstance(owner, SyncToAsync):
            function = getattr(owner, "__wrapped__", owner)
        else:
            function = function.func
    if call.task is None:
        return f"{_name_of(function)}()"
    return f"{_name_of(function)}() from {_name_of(call.task.get_coro())}()"


def _name_of(code: object) -> str:
    return getattr(code, "__qualname__", type(code).__qualname__)


def returned_runs() -> list[aborting.LeasedWork]:
    """Return the runs whose coroutines have returned, and that only keep their keys for calls in threads. Thread-safe."""
    return list(_returned.copy())


def stop_waiting(held: aborting.LeasedWork) -> None:
    """Let one of the `returned_runs()` succeed now, because the exit of the process will end its calls. Thread-safe."""
    if (is_exiting := _returned.get(held)) is not None:
        is_exiting.set()


async def _end_calls(calls: _Calls, within: scope.Scope | None, *, has_succeeded: bool = False) -> None:
    """Wait for the calls of a run that has failed, was stopped or holds no key."""
    if within is not None and not has_succeeded:
        within.note_failure()
    unfinished = calls.unfinished()
    await _mark_outliving(unfinished.values())

    if own := [future for future, call in calls.in_given_executors.copy().items() if not call.outlives_job]:
        await await_uncancelled(wait_for_running(own))
    if not calls.holds_key:
        unfinished = {future: call for future, call in unfinished.items() if future.running()}
    if unfinished and has_succeeded:
        await await_uncancelled(_wait_after_return(calls, unfinished, within))
    elif unfinished:
        await await_uncancelled(_wait_for_all(calls, unfinished, within))
    if calls.holds_key and _is_stopped(within):
        await await_uncancelled(_wait_for_later_calls(calls))


async def _wait_for_all(
    calls: _Calls, unfinished: dict[Future[Any], scope.ThreadCall], within: scope.Scope | None
) -> None:
    """Wait for the calls in `unfinished`. Once the run is stopped, drop or stop those that are its own."""
    while _keep_waiting(calls, unfinished):
        if within is not None and within.stopped and not within.finished:
            for future, call in unfinished.items():
                if not call.outlives_job:
                    future.cancel()
            await within.afinish()
        else:
            await asyncio.sleep(LEASE_POLL_SECONDS)


async def _wait_for_later_calls(calls: _Calls) -> None:
    """Wait for the next calls of a stopped run's asyncio tasks, such as a shielded one."""
    # Some tasks add calls for ever.
    give_up_at = min(time.monotonic() + timeouts.HARD_MARGIN_SECONDS / 2, calls.release_at())
    while time.monotonic() < give_up_at:
        awaited = calls.unfinished()
        await asyncio.sleep(LEASE_POLL_SECONDS)  # A task whose call has just ended needs a turn to make the next.
        if not (awaited or calls.unfinished()):
            break
        timeouts.allow_until(calls.held, give_up_at)
    await _wait_for_all(calls, calls.unfinished(), None)


async def wait_for_running(calls: Iterable[Future[Any]]) -> None:
    """
    Wait for a run's calls in sync_to_async() or a given executor that have started, ignoring their errors.

    Calls that have not started are not awaited, because they may be queued behind a long call of another job.
    """
    running = [asyncio.wrap_future(call) for call in list(calls) if call.running()]
    await asyncio.gather(*running, return_exceptions=True)
