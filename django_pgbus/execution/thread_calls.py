"""
Track the calls that a run's coroutine makes in threads, and wait for them.

Cancelling a coroutine does not stop these threads. The run keeps its lease and its keys until the calls end, so that they
cannot overlap with a retry or with the next holder of a key.

An asyncio task that outlives the coroutine may be the job's own child, or belong to a shared client that the job was the
first to use. The two look the same. So a stop applies to the calls that such a task has already made, its later calls are
never refused, and the run waits for it for one lease at most.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import threading
import time
from collections.abc import AsyncIterator, Callable
from concurrent.futures import CancelledError, Executor, Future, ThreadPoolExecutor
from contextvars import Context, ContextVar
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, TypeVar

from asgiref.current_thread_executor import CurrentThreadExecutor
from asgiref.sync import SyncToAsync

from django_pgbus import signals
from django_pgbus.exceptions import TaskTimeout
from django_pgbus.execution import aborting, scope, timeouts
from django_pgbus.execution.awaiting import await_uncancelled
from django_pgbus.queues.message import Delivery

T = TypeVar("T")

POLL_SECONDS: Final = 0.05
# How long a failed run waits for asyncio tasks that make no call. The task of an idle shared client never ends.
IDLE_SECONDS: Final = 15.0


@dataclass(slots=True, eq=False)
class _Call:
    """A call in a thread, made in the context of a run."""

    function: Callable[..., Any]
    future: Future[Any]  # done when the thread has finished the call
    awaited: asyncio.Future[Any]  # also done when the caller has given up, as with `wait_for()`
    task: asyncio.Task[Any] | None
    in_default_executor: bool
    outlives_job: bool  # its task has made or awaited it after the run's coroutine had ended

    def is_awaited(self) -> bool:
        return self.task is not None and not self.task.done() and not self.awaited.done()


@dataclass(slots=True)
class _Run:
    """The calls of one run."""

    held: aborting.LeasedWork
    within: scope.Scope | None
    holds_key: bool
    is_async_job: bool
    own_task: asyncio.Task[Any] | None = field(default_factory=asyncio.current_task)
    calls: set[_Call] = field(default_factory=set)  # those that are unfinished
    last_calls: dict[asyncio.Task[Any], _Call] = field(default_factory=dict)  # by asyncio task, while that is alive
    # Monotonic times:
    ended_at: float | None = None  # when the run's coroutine ended
    last_call_ended_at: float = 0.0

    def is_stopped(self) -> bool:
        return self.within is not None and self.within.stopped

    def record(self, call: _Call) -> None:
        self.calls.add(call)
        call.future.add_done_callback(lambda _: self._note_end(call))

        if (task := call.task) is None:
            return
        if task not in self.last_calls:
            # A loop over `gather()` makes each call in a new task, and needs a few turns to start the next.
            task.add_done_callback(lambda _: task.get_loop().call_later(POLL_SECONDS, self.last_calls.pop, task, None))
        self.last_calls[task] = call

    def _note_end(self, call: _Call) -> None:
        self.last_call_ended_at = time.monotonic()
        self.calls.discard(call)

    def forget(self, call: _Call) -> None:
        self.calls.discard(call)
        if call.task is not None:
            self.last_calls.pop(call.task, None)

    def release_at(self) -> float:
        """Return the monotonic time until which the run waits for the asyncio tasks that outlive it."""
        assert self.ended_at is not None
        lease = self.held.lease if isinstance(self.held, Delivery) else self.held.lasts
        if self.calls:
            return self.ended_at + lease
        idle_since = max(self.ended_at, self.last_call_ended_at)
        return min(self.ended_at + lease, idle_since + IDLE_SECONDS)


_run: Final[ContextVar[_Run | None]] = ContextVar("pgbus_sync_calls", default=None)
_returned: Final[dict[aborting.LeasedWork, threading.Event]] = {}  # see `returned_runs()` and `stop_waiting()`


# --- Record the calls ---------------------------------------------------------------------------------------


def track(loop: asyncio.AbstractEventLoop) -> None:
    """Patch `loop` to record which run made each call in a thread, which neither asyncio nor asgiref does."""
    if "run_in_executor" in vars(loop):
        return
    untracked = loop.run_in_executor

    def run_in_executor(executor: Executor | None, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        if (run := _run.get()) is None:
            return untracked(executor, func, *args)
        is_later = run.ended_at is not None

        if executor is not None:
            future = _submit_later_call(executor, func, *args) if is_later else executor.submit(func, *args)
            awaited = asyncio.wrap_future(future, loop=loop)
        elif run.holds_key and not _is_lookup(loop, func):
            future = Future()  # The loop does not reveal the future of its default executor.
            awaited = untracked(None, _run_as, future, func, *args)
            awaited.add_done_callback(lambda _: future.cancel())  # This affects only a call that has not started.
        else:
            # Waiting for a hanging call can push the run past its hard time limit, which ends the process. Only a key is
            # worth that, and a DNS lookup cannot harm the key's next holder.
            return untracked(None, func, *args)

        if run.holds_key or run.is_async_job:
            task = asyncio.current_task(loop)
            other_task = None if task is run.own_task else task
            run.record(
                _Call(func, future, awaited, other_task, in_default_executor=executor is None, outlives_job=is_later)
            )
        return awaited

    loop.run_in_executor = run_in_executor  # type: ignore[method-assign, assignment]


def _submit_later_call(executor: Executor, func: Callable[..., T], /, *args: Any) -> Future[T]:
    if not isinstance(executor, CurrentThreadExecutor):
        return executor.submit(func, *args)
    # A task that a stream handler has started still sends its `sync_to_async()` calls to the handler's thread.
    try:
        return executor.submit(_run_unguarded, func, *args)
    except RuntimeError:  # That thread has stopped taking calls.
        return SyncToAsync.single_thread_executor.submit(func, *args)


def _run_unguarded(func: Callable[..., T], /, *args: Any) -> T:
    """Call `func` without the guard of a job's own thread, which refuses every query after a timeout."""
    guard = scope.thread_state.query_guard
    try:
        if scope.thread_state.runs_jobs:
            scope.thread_state.query_guard = None
        return func(*args)
    finally:
        scope.thread_state.query_guard = guard


def _is_lookup(loop: asyncio.AbstractEventLoop, func: Callable[..., Any]) -> bool:
    # In debug mode, the loop calls getaddrinfo() through one of its own methods.
    return func is socket.getaddrinfo or func is socket.getnameinfo or getattr(func, "__self__", None) is loop


def _run_as(future: Future[None], func: Callable[..., T], /, *args: Any) -> T:
    """Call `func` unless `future` was cancelled, and keep `future` running meanwhile."""
    if not future.set_running_or_notify_cancel():
        raise CancelledError("The job that submitted this call was stopped.")
    try:
        return func(*args)
    finally:
        future.set_result(None)


# --- Wait for the calls -------------------------------------------------------------------------------------


@contextlib.asynccontextmanager
async def with_its_calls(
    held: aborting.LeasedWork, seconds: float | None, *, is_async_job: bool = False
) -> AsyncIterator[None]:
    """
    Apply `scope.stoppable()` to a block that awaits a run's coroutine, and then wait for the run's calls in threads.

    A run that holds a key waits for all of them. Any other async job waits for those of `_wait_for_running()`. Other
    coroutines need no such wait, because their own thread runs their `sync_to_async()` calls.

    Once the coroutine of a run with a key has returned, the timeout no longer stops its calls. If something has stopped
    them, the block raises, so that the run does not succeed without their work.
    """
    run = _Run(held, scope.current(), holds_key=aborting.excludes_others(held), is_async_job=is_async_job)
    token = _run.set(run)
    if run.holds_key:
        track(asyncio.get_running_loop())  # A coroutine that a sync function has returned has a loop of its own.
    async with scope.stoppable(seconds) as timer:
        try:
            yield
        except BaseException:
            run.ended_at = time.monotonic()
            await _wait_after_failure(run, timer)
            raise
        else:
            run.ended_at = time.monotonic()
            if run.holds_key:
                await _wait_after_return(run, timer)
            elif run.is_stopped():
                await _wait_after_failure(run, timer)
            else:
                await _wait_for_running(run)
        finally:
            with contextlib.suppress(ValueError):  # The garbage collector closes a coroutine in another context.
                _run.reset(token)


def returned_runs() -> list[aborting.LeasedWork]:
    """Return the runs whose coroutines have returned, and that only keep their keys for calls in threads. Thread-safe."""
    return list(_returned.copy())


def stop_waiting(held: aborting.LeasedWork) -> None:
    """Let one of the `returned_runs()` succeed now, because the exit of the process will end its calls. Thread-safe."""
    if (is_exiting := _returned.get(held)) is not None:
        is_exiting.set()


async def _wait_after_return(run: _Run, timer: asyncio.TimerHandle | None) -> None:
    """Wait for the calls of a run that holds a key and has returned. Raise if they are stopped instead."""
    if timer is not None:
        timer.cancel()  # The calls are part of a success now.

    if unfinished := run.calls.copy():
        is_exiting = _returned[run.held] = threading.Event()
        try:
            await _wait(run, lambda: unfinished & run.calls, until=lambda: run.is_stopped() or is_exiting.is_set())
        finally:
            del _returned[run.held]
        if is_exiting.is_set():
            _leave_default_executor()

    if run.within is None or not run.within.stopped:
        return
    await _wait_after_failure(run, timer)
    if unfinished and run.within.timed_out:
        raise TaskTimeout("The timeout has stopped calls that the coroutine had left running in threads.")
    if unfinished:
        raise asyncio.CancelledError


async def _wait_after_failure(run: _Run, timer: asyncio.TimerHandle | None) -> None:
    """Wait for the calls of a run that has failed or was stopped. With a key, also wait for the tasks that made them."""
    if run.within is not None:
        run.within.note_failure()
    earlier = run.calls.copy()
    await _wait_for_running(run)
    if not run.holds_key:
        return

    await _wait(run, lambda: earlier & run.calls, until=run.is_stopped)
    if run.within is not None and run.within.stopped and earlier & run.calls:
        for call in earlier:
            call.future.cancel()  # This affects only a call that has not started.
        await run.within.afinish()

    if timer is not None:
        timer.cancel()  # A timeout from now on would stop later calls, which may be those of a shared client.
    await _wait(run, lambda: run.calls | set(run.last_calls.values()))


async def _wait_for_running(run: _Run) -> None:
    """
    Wait for a run's calls in sync_to_async() or a given executor that have started.

    Calls that have not started are not awaited, because they may be queued behind a long call of another job.
    """
    running = {call for call in run.calls.copy() if call.future.running() and not call.in_default_executor}
    await _wait(run, lambda: running & run.calls)


async def _wait(run: _Run, pending: Callable[[], set[_Call]], *, until: Callable[[], bool] = lambda: False) -> None:
    """Wait until no call is pending, or `until()` is true. Calls that outlive the job count until `release_at()`."""
    while (calls := pending()) and not until():
        if all(call.outlives_job or call.future.done() for call in calls):
            if time.monotonic() >= run.release_at():
                _give_up(run, calls)
                return
            timeouts.allow_until(run.held, run.release_at())  # These calls are no reason to replace the process.

        # Sleep first. A task that the coroutine has cancelled on its way out needs a few turns to give up its call.
        await await_uncancelled(asyncio.sleep(POLL_SECONDS))
        for call in calls:
            call.outlives_job = call.outlives_job or call.is_awaited()


def _give_up(run: _Run, calls: set[_Call]) -> None:
    """Report `calls`, and leave them and their tasks to go on without the run."""
    delivery = run.held if isinstance(run.held, Delivery) else None
    for call in calls:
        run.forget(call)
        signals.call_outlived_job.send_robust(sender=None, delivery=delivery, call=_describe(call))
    if scope.of_async_job.get() is None:  # The loop is the run's own, not the worker's.
        _leave_default_executor()


def _leave_default_executor() -> None:
    """Let a loop that async_to_sync() has created close without waiting for the calls in its default executor."""
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor())


def _describe(call: _Call) -> str:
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
