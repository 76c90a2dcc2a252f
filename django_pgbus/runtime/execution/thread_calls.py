"""
Track the calls that a run's coroutine makes in threads, as with `sync_to_async()` or `to_thread()`, and wait for them.

Cancelling a coroutine does not stop its calls, and they must not overlap a retry or the next holder of a key. So a run keeps
its lease and keys until its calls have ended, or until the exit of the process ends them. A run without a key waits only for
the calls that have started, and not for those in the loop's default executor. A key here is anything that forbids a second
run at the same time, such as a concurrency slot. The shared thread runs the `sync_to_async()` calls of all async jobs.

A subtask (an asyncio task that the run has started) that outlives the coroutine may belong to a shared client that the job
was the first to use. Nothing shows that, so its later calls are never refused, and the wait for it has a bound:

- A run that has returned goes on without such subtasks, once none of their calls has ended for a lease.
- A run that has failed or was stopped waits for them for three leases, and then only for the calls that they have made by
  then. If one of those hangs, the run is overdue, and its process is recycled.
- A run that has raised an error keeps its key for up to a lease while any subtask is alive, even one that makes no call.

Everything here runs on the event loop's thread, unless it says otherwise. Start reading at `waiting_for_calls()`.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import socket
import time
from collections.abc import AsyncIterator, Callable
from concurrent.futures import CancelledError, Executor, Future, ThreadPoolExecutor
from contextvars import Context, ContextVar
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, TypeVar

from asgiref.current_thread_executor import CurrentThreadExecutor
from asgiref.sync import SyncToAsync, ThreadSensitiveContext

from django_pgbus import signals
from django_pgbus.exceptions import TaskTimeout
from django_pgbus.runtime.execution import aborting, scope, timeouts
from django_pgbus.runtime.execution.awaiting import await_uncancelled, live_subtasks, owning_subtasks
from django_pgbus.storage.queues.message import Delivery

T = TypeVar("T")

CALL_POLL_SECONDS: Final = 0.05
# How long a failed run with a key waits for a subtask's next call. The subtask of an idle shared client never ends.
IDLE_SECONDS: Final = 5.0
LEASES_AFTER_FAILURE: Final = 3  # With the default lease, this outlasts ordinary network timeouts.


@dataclass(slots=True, eq=False)
class _Call:
    function: Callable[..., Any]
    executor: Executor | None  # None for the loop's default executor, as with `asyncio.to_thread()`
    future: Future[Any]  # done when the thread has finished the call
    awaited: asyncio.Future[Any]  # what the caller awaits; also done when it has given up, as with `wait_for()`
    subtask: asyncio.Task[Any] | None  # None if the run's own task has made the call
    # Its subtask has made or awaited it after the run's coroutine had ended, so it may be the call of a shared client.
    outlives_job: bool
    running_since: float = math.inf  # when the waiting run first saw it in a thread

    def is_awaited_by_subtask(self) -> bool:
        if self.subtask is None or self.subtask.done():
            return False
        return not self.awaited.done()

    def needs_shared_thread(self) -> bool:
        """Return whether the call is for the one thread that runs the `sync_to_async()` calls of all async jobs."""
        return self.executor is SyncToAsync.single_thread_executor

    def blocks_shared_thread(self) -> bool:
        return self.needs_shared_thread() and self.future.running()


@dataclass(slots=True)
class _Run:
    held: aborting.LeasedWork  # the job, or the entries of a stream handler
    run_scope: scope.Scope | None  # None outside a worker
    holds_key: bool
    always_records_calls: bool
    own_task: asyncio.Task[Any] | None = field(default_factory=asyncio.current_task)
    calls: set[_Call] = field(default_factory=set)  # A call is removed when its thread has finished it.
    # A subtask stays here while it is alive, even if its call has finished, because it may make another.
    last_call_by_subtask: dict[asyncio.Task[Any], _Call] = field(default_factory=dict)
    # What the coroutine's error has left running, as `gather()` does when one of its tasks fails.
    abandoned_subtasks: set[asyncio.Task[Any]] = field(default_factory=set)
    # The calls that were unfinished at `give_up_at`. From then on, a failed run waits only for these.
    calls_at_give_up: set[_Call] | None = None
    has_failed: bool = False  # The coroutine has raised, or the run was stopped.
    is_process_exiting: bool = False  # Once it is set, the run waits for no call, and its new calls never start.
    # Monotonic times:
    give_up_at: float = math.inf  # when a failed run stops waiting for the new calls of its subtasks
    overdue_at: float = math.inf  # the earliest time at which a call counts as hanging
    coroutine_ended_at: float = 0.0  # 0 until then
    last_call_ended_at: float = 0.0

    def is_stopped(self) -> bool:
        return self.run_scope is not None and self.run_scope.stopped

    def is_overdue(self) -> bool:
        return self.has_failed and any(call.outlives_job and self._hangs(call) for call in self.calls.copy())

    def _hangs(self, call: _Call) -> bool:
        """Time in the executor's queue does not count, because the call ahead may be a healthy job's."""
        return time.monotonic() >= max(self.overdue_at, call.running_since + aborting.lease_seconds(self.held))

    def has_waited_enough(self) -> bool:
        """Return whether a failed run may end although its subtasks are still alive."""
        if self.run_scope is None:  # Outside a worker, no recycling would end a call that hangs.
            return time.monotonic() >= min(self.give_up_at, self.overdue_at)
        return self.calls_at_give_up is not None and not self.calls_at_give_up & self.calls

    def is_lingering(self) -> bool:
        """Return whether the run may store its outcome just before the process exits, although calls are unfinished."""
        # A failed run's own calls must not overlap its retry, so only an overdue run may leave such calls behind.
        return not self.has_failed or self.is_overdue() or all(call.outlives_job for call in self.calls.copy())

    def may_be_calling(self) -> bool:
        """Return whether a call is unfinished, or a subtask may just be between two calls."""
        idle_seconds = time.monotonic() - max(self.coroutine_ended_at, self.last_call_ended_at)
        return bool(self.calls or (self.last_call_by_subtask and idle_seconds < IDLE_SECONDS))

    def waits_for_abandoned_subtasks(self) -> bool:
        """A shared client's subtask looks abandoned too and never ends, so the wait lasts at most a lease."""
        is_in_time = time.monotonic() < self.coroutine_ended_at + aborting.lease_seconds(self.held)
        has_ended = all(subtask.done() for subtask in self.abandoned_subtasks)
        if self.abandoned_subtasks and has_ended:
            self.abandoned_subtasks = live_subtasks()  # They may have started others.
        return is_in_time and bool(self.abandoned_subtasks)

    def record(self, call: _Call) -> None:
        """Track a call until it ends, and its subtask for as long as that is alive."""
        self.calls.add(call)
        call.future.add_done_callback(lambda _: self._note_end(call))

        subtask = call.subtask
        if subtask is None:
            return

        if subtask not in self.last_call_by_subtask:
            # Forget the subtask only a moment after its end. Say another one awaits `gather()` in a loop. Then each call
            # is made in a new subtask, and the run must not conclude between two of them that none is left.
            forget = partial(self.last_call_by_subtask.pop, subtask, None)
            subtask.add_done_callback(lambda _: subtask.get_loop().call_later(CALL_POLL_SECONDS, forget))
        self.last_call_by_subtask[subtask] = call

    def _note_end(self, call: _Call) -> None:
        """This usually runs in the call's thread."""
        self.last_call_ended_at = time.monotonic()
        self.calls.discard(call)

    async def pause(self) -> None:
        """Sleep for a moment, even if the run is cancelled, and then note the state of its calls."""
        # A subtask that the coroutine has cancelled on its way out needs a few iterations of the loop to give up its call.
        await await_uncancelled(asyncio.sleep(CALL_POLL_SECONDS))
        now = time.monotonic()
        calls = self.calls.copy()
        for call in calls:
            if call.is_awaited_by_subtask():
                call.outlives_job = True
            if call.future.running():
                call.running_since = min(call.running_since, now)
        if self.calls_at_give_up is None and now >= self.give_up_at:
            self.calls_at_give_up = calls


# Every subtask inherits this, and keeps it after the run has ended.
_current_run: Final[ContextVar[_Run | None]] = ContextVar("pgbus_sync_calls", default=None)
_waiting_runs: Final[dict[aborting.LeasedWork, _Run]] = {}


# --- Record the calls ---------------------------------------------------------------------------------------


def track(loop: asyncio.AbstractEventLoop) -> None:
    """
    Patch `loop` to record which run made each call in a thread, which neither asyncio nor asgiref does.

    `sync_to_async()` and `asyncio.to_thread()` both go through the loop's `run_in_executor()`.
    """
    if "run_in_executor" in vars(loop):  # The loop is patched already.
        return
    untracked = loop.run_in_executor

    def run_in_executor(executor: Executor | None, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        run = _current_run.get()
        if run is None:
            return untracked(executor, func, *args)
        if run.is_process_exiting:  # The run is freeing its key, so no call may start. This future never completes.
            return loop.create_future()
        outlives_job = run.coroutine_ended_at > 0

        # The asyncio future that the loop returns is done as soon as its caller is cancelled. To see when the thread
        # has really finished, the run needs a second future.
        if executor is not None:  # None stands for the loop's default executor, as with `asyncio.to_thread()`.
            future = _submit_outliving_call(executor, func, *args) if outlives_job else executor.submit(func, *args)
            awaited = asyncio.wrap_future(future, loop=loop)
        elif run.holds_key and not _is_dns_lookup(loop, func):
            future = Future()  # The loop does not reveal the future of its default executor, so make our own.
            awaited = untracked(None, _run_with_future, future, func, *args)
            awaited.add_done_callback(lambda _: future.cancel())  # This affects only a call that has not started.
        else:
            # Waiting for a hanging call can push the run past its hard time limit, which ends the process. Only a key is
            # worth that, and a DNS lookup cannot harm the key's next holder.
            return untracked(None, func, *args)

        # An async job always records its calls. In any other run, a thread waits for the coroutine and makes its
        # `sync_to_async()` calls itself, so the run cannot end before them. It needs a record only if it holds a key.
        if run.holds_key or run.always_records_calls:
            call = _Call(
                function=func,
                executor=executor,
                future=future,
                awaited=awaited,
                subtask=current_subtask(),
                outlives_job=outlives_job,
            )
            run.record(call)
        return awaited

    loop.run_in_executor = run_in_executor  # type: ignore[method-assign, assignment]


def current_subtask() -> asyncio.Task[Any] | None:
    """Return the asyncio task that is calling, unless it is a run's own. Any thread may ask."""
    run = _current_run.get()
    if run is None:
        return None
    try:
        task = asyncio.current_task()
    except RuntimeError:  # The caller is itself a call in a thread.
        return None
    return None if task is run.own_task else task


def _submit_outliving_call(executor: Executor, func: Callable[..., T], /, *args: Any) -> Future[T]:
    """The run's coroutine has ended, so the call may be a shared client's, and neither it nor its queries may be refused."""
    if not isinstance(executor, CurrentThreadExecutor):
        return executor.submit(func, *args)

    # With this executor, asgiref sends `sync_to_async()` calls to the thread that waits for the coroutine. A stream
    # handler's subtask keeps using it, even after the handler has ended.
    try:
        return executor.submit(_run_unguarded, func, *args)
    except RuntimeError:  # That thread has stopped taking calls, so use the one that asgiref has for all coroutines.
        return SyncToAsync.single_thread_executor.submit(func, *args)


def _run_unguarded(func: Callable[..., T], /, *args: Any) -> T:
    """A thread's `query_guard` has its queries refused once the run has timed out or lost its lease."""
    guard = scope.thread_state.query_guard
    try:
        # Only a worker's own thread has the guard of the run that it waits for. Any other thread is itself in the middle
        # of a call, whose guard must stay.
        if scope.thread_state.runs_jobs:
            scope.thread_state.query_guard = None
        return func(*args)
    finally:
        scope.thread_state.query_guard = guard


def _is_dns_lookup(loop: asyncio.AbstractEventLoop, func: Callable[..., Any]) -> bool:
    if func is socket.getaddrinfo or func is socket.getnameinfo:
        return True
    # In debug mode, the loop calls getaddrinfo() through one of its own methods.
    return getattr(func, "__self__", None) is loop


def _run_with_future(future: Future[None], func: Callable[..., T], /, *args: Any) -> T:
    """
    Call `func` in a thread of the default executor, unless `future` was cancelled.

    `future` only shows whether the call is running or has ended. The result goes to the executor's own future.
    """
    if not future.set_running_or_notify_cancel():
        raise CancelledError("The job that submitted this call was stopped.")
    try:
        return func(*args)
    finally:
        future.set_result(None)


# --- Wait for the calls -------------------------------------------------------------------------------------


@contextlib.asynccontextmanager
async def waiting_for_calls(
    held: aborting.LeasedWork, timeout_seconds: float | None, *, always_records_calls: bool = False
) -> AsyncIterator[None]:
    """
    Wrap a block that awaits a run's coroutine, and afterwards wait for the run's calls in threads.

    The run's statements and programs are stopped after `timeout_seconds`. Its calls are recorded, and so waited for, only
    if it holds a key, or with `always_records_calls`, which an async job passes.
    """
    run = _Run(
        held, scope.current(), holds_key=aborting.excludes_others(held), always_records_calls=always_records_calls
    )
    if timeout_seconds is not None:
        run.overdue_at = time.monotonic() + timeout_seconds + timeouts.HARD_MARGIN_SECONDS
    reset_token = _current_run.set(run)
    if run.holds_key:
        # The worker's loop is tracked already, but a coroutine that a sync function has returned has a loop of its own.
        # Without a key, such a run records no calls, so its loop needs no patch.
        track(asyncio.get_running_loop())
    # Any other loop cancels the run's subtasks and waits for them when it closes, which is before the key is freed.
    guards_subtasks = run.holds_key and _is_on_workers_loop()

    async with scope.stoppable(timeout_seconds) as timeout_timer:
        try:
            with owning_subtasks() if guards_subtasks else contextlib.nullcontext():
                yield
        except BaseException as error:
            # A workflow that begins to wait raises no `Exception`.
            if guards_subtasks and isinstance(error, Exception) and not run.is_stopped():
                run.abandoned_subtasks = live_subtasks()
            _begin_waiting(run)
            await _wait_after_failure(run, timeout_timer)
            raise
        else:
            _begin_waiting(run)
            if run.holds_key:
                await _wait_with_key_after_return(run, timeout_timer)
            elif run.is_stopped():  # The coroutine may have caught its cancellation.
                await _wait_after_failure(run, timeout_timer)
            else:
                await _wait_after_return(run, _started_calls(run))
        finally:
            _waiting_runs.pop(held, None)
            if run.is_process_exiting:
                await _leave_calls_to_exit(run)
            with contextlib.suppress(ValueError):  # The garbage collector closes a coroutine in another context.
                _current_run.reset(reset_token)


def overdue_runs() -> list[aborting.LeasedWork]:
    """Return the runs for which the process must be recycled. Thread-safe."""
    return [held for held, run in _waiting_runs.copy().items() if run.is_overdue()]


def lingering_runs() -> list[aborting.LeasedWork]:
    """Return the runs that only wait for calls, and whose outcome an exit must not lose. Thread-safe."""
    return [held for held, run in _waiting_runs.copy().items() if run.is_lingering()]


def stop_waiting(held: aborting.LeasedWork) -> None:
    """Let a run end now, because the exit of the process is about to end its calls. Thread-safe."""
    run = _waiting_runs.get(held)
    if run is not None:  # Otherwise its calls have just ended.
        run.is_process_exiting = True


def _begin_waiting(run: _Run) -> None:
    run.coroutine_ended_at = time.monotonic()
    leases = (
        LEASES_AFTER_FAILURE if run.run_scope is not None else 1
    )  # There is no scope outside a worker, as in a test.
    lease_seconds = aborting.lease_seconds(run.held)
    run.give_up_at = run.coroutine_ended_at + leases * lease_seconds
    run.overdue_at = min(run.overdue_at, run.give_up_at + lease_seconds)
    _waiting_runs[run.held] = run


def _started_calls(run: _Run) -> set[_Call]:
    """Return the calls that even a run without a key waits for. A queued one may be behind another job's long call."""
    return {call for call in run.calls.copy() if call.future.running() and call.executor is not None}


async def _wait_with_key_after_return(run: _Run, timeout_timer: asyncio.TimerHandle | None) -> None:
    """Raise if the run's calls are stopped before they have finished."""
    if timeout_timer is not None:
        timeout_timer.cancel()  # If the coroutine has returned in time, the timeout must not stop its calls.

    # The coroutine can resume before the thread of its last call has removed that from `run.calls`.
    calls_at_return = {call for call in run.calls.copy() if not call.future.done()}
    await _wait_after_return(run, calls_at_return, until=run.is_stopped)
    if run.run_scope is None or not run.run_scope.stopped:
        return

    await _wait_after_failure(run, timeout_timer)

    # If the run had left calls running, their work may be incomplete, so it must not succeed.
    if not calls_at_return:
        return
    # The timer may have fired before it was cancelled above, as when the coroutine catches its timeout and returns. Any
    # other stop is a cancellation or a lost lease.
    if run.run_scope.timed_out:
        raise TaskTimeout("The timeout has stopped calls that the coroutine had left running in threads.")
    raise asyncio.CancelledError


async def _wait_after_return(run: _Run, calls: set[_Call], until: Callable[[], bool] = lambda: False) -> None:
    """
    Wait until `calls` have ended, or `until()` is true.

    A shared client's calls may never end. So give up if all of them may be such calls, none needs the shared thread, and
    none has ended for the length of a lease.
    """
    give_up_at = time.monotonic() + aborting.lease_seconds(run.held)
    while calls and not until() and not run.is_process_exiting:
        # A call that hangs in the shared thread blocks all async jobs, so the hard time limit stays in force for it.
        if all(call.outlives_job and not call.blocks_shared_thread() for call in calls):
            now = time.monotonic()
            if now >= give_up_at and not any(call.needs_shared_thread() for call in calls):
                _give_up(run, calls)
                return
            timeouts.allow_until(run.held, max(now, give_up_at))  # These calls are no reason to replace the process.

        await run.pause()
        if not calls <= run.calls:  # One of them has ended, so the others get another lease.
            calls = calls & run.calls
            give_up_at = time.monotonic() + aborting.lease_seconds(run.held)


async def _wait_after_failure(run: _Run, timeout_timer: asyncio.TimerHandle | None) -> None:
    """A stopped run counts as failed. With a key, it also waits for subtasks, and reports those that go on."""
    run.has_failed = True
    if run.run_scope is not None:
        # After a timeout, this stops the statements that the calls have started since, and has their next ones refused.
        run.run_scope.note_failure()

    calls_at_failure = run.calls.copy()
    started_calls = _started_calls(run)
    await _wait_while(run, lambda: started_calls & run.calls)

    if run.holds_key:
        # The key also covers the calls that are queued, or run in the default executor. Let them finish, unless the run
        # is stopped. In that case drop the queued ones, and end the statements and programs of the others.
        await _wait_while(run, lambda: calls_at_failure & run.calls and not run.is_stopped())
        if run.run_scope is not None and run.run_scope.stopped and calls_at_failure & run.calls:
            for call in calls_at_failure:
                if not call.is_awaited_by_subtask():  # That subtask may serve other jobs too.
                    call.future.cancel()  # This affects only a call that has not started.
            await run.run_scope.afinish()

        # Say a shielded subtask is about to make its next call. That must not run beside the key's next holder either.
        if timeout_timer is not None:
            timeout_timer.cancel()  # A timeout from now on would stop later calls, which may be those of a shared client.
        await _wait_while(run, lambda: run.may_be_calling() or run.waits_for_abandoned_subtasks())

    if run.last_call_by_subtask and (run.holds_key or run.is_process_exiting):
        _give_up(run, set(run.last_call_by_subtask.values()))
    for subtask in run.abandoned_subtasks - run.last_call_by_subtask.keys():
        if not subtask.done():
            _report(run, f"{_name_of(subtask.get_coro())}()")
    run.abandoned_subtasks.clear()  # A shared client's context keeps the run alive.


async def _wait_while(run: _Run, is_pending: Callable[[], object]) -> None:
    while is_pending() and not run.is_process_exiting:
        calls = run.calls.copy()
        if all(call.outlives_job for call in calls):
            if run.has_waited_enough():
                return
            # Postpone the hard time limit, which would end the process with its other jobs. But a call that hangs in the
            # shared thread blocks those jobs anyway. While one runs there, postpone the limit only when a call ends.
            may_block = any(call.blocks_shared_thread() for call in calls)
            timeouts.allow_until(run.held, run.last_call_ended_at if may_block else time.monotonic())
        await run.pause()


def _give_up(run: _Run, calls: set[_Call]) -> None:
    """Report that the run ends although `calls`, or their subtasks, go on."""
    for call in calls:
        _report(run, _describe(call))
    _leave_default_executor()


def _report(run: _Run, description: str) -> None:
    delivery = run.held if isinstance(run.held, Delivery) else None  # None for a stream handler
    signals.call_outlived_job.send_robust(sender=None, delivery=delivery, call=description)


async def _leave_calls_to_exit(run: _Run) -> None:
    """Stop the unfinished calls before the run's outcome frees its key, and keep them from holding up that outcome."""
    for call in run.calls.copy():
        call.future.cancel()  # This affects only a call that has not started.
    if run.run_scope is not None:
        timeouts.abort_calls(run.run_scope)
    _leave_default_executor()
    # A call may block the thread that all async jobs share. Give the rest of this run another one, until the exit.
    await ThreadSensitiveContext().__aenter__()  # type: ignore[no-untyped-call]


def _leave_default_executor() -> None:
    """
    Let a loop that async_to_sync() has created close without waiting for the calls in its default executor.

    Such a loop shuts that executor down before it closes, so give it an unused one to shut down instead.
    """
    if not _is_on_workers_loop():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor())


def _is_on_workers_loop() -> bool:
    """Return whether the run's event loop is the one that other jobs go on using."""
    return scope.of_async_job.get() is not None


def _describe(call: _Call) -> str:
    """Name the call's function and the coroutine of its subtask. Leave out the arguments, which may be secret."""
    # asyncio and asgiref wrap the project's function in partials.
    function = call.function
    while isinstance(function, partial):
        owner = getattr(function.func, "__self__", None)
        if isinstance(owner, Context):  # asyncio.to_thread() submits `partial(context.run, function)`.
            function = function.args[0]
        elif isinstance(owner, SyncToAsync):  # sync_to_async() submits a method of the object that wraps the function.
            function = getattr(owner, "__wrapped__", owner)
        else:
            function = function.func

    if call.subtask is None:
        return f"{_name_of(function)}()"
    return f"{_name_of(function)}() from {_name_of(call.subtask.get_coro())}()"


def _name_of(code: object) -> str:
    return getattr(code, "__qualname__", type(code).__qualname__)  # A callable object has no name of its own.
