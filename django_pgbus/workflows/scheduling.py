"""
Coordinate the async workflow calls of one run, so that concurrent code takes the same path in every run.

Each call that has not returned is in one of four states:

    active                 It is running its step, or reading or storing the step's row.
    awaiting its turn      It has its value or error. The code gets these outcomes one at a time, in the order that
                           `history.py` gives, so a race keeps its winner.
    pending                It is a wait that cannot end yet, such as asleep(). While the run has other work, pending
                           waits end one at a time, in the order in which they became ready, so a race's loser takes
                           no message.
    awaiting cancellation  It replays a step that an earlier run cancelled, and so waits to be cancelled again.

Once only pending waits are left, the scheduler halts the run, which suspends the job. It then unwinds the job's code by
cancelling the job's main task, which no `return_exceptions=True` can collect. Other tasks of the job delay this only for
a limited time (see `patience.py`).

A cancellation is a step's outcome like an error. A thread cannot be cancelled, however. A step that finishes anyway returns
its value, and the next `await` is cancelled instead.
"""

from __future__ import annotations

import asyncio
import contextlib
import heapq
import itertools
import math
import sys
import time
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeVar

from asgiref.sync import sync_to_async
from django.db import Error

from django_pgbus.runtime.execution.awaiting import main_task, main_task_of
from django_pgbus.runtime.execution.outcomes import StepPending
from django_pgbus.runtime.execution.runnable import load
from django_pgbus.storage.jobs.outcomes import AwaitedStep
from django_pgbus.utils import internals
from django_pgbus.workflows import mailbox, patience
from django_pgbus.workflows.activity import blocking_method, is_working
from django_pgbus.workflows.failures import Failure, already_stored, seen_among

if TYPE_CHECKING:
    from django_pgbus.workflows.run import WorkflowRun

T = TypeVar("T")

POLL_SECONDS: Final = 0.005
FAST_POLL_SECONDS: Final = 0.001
# Iterations of the event loop in which an outcome reaches the code that awaits it. Each nested task takes two.
SETTLE_ITERATIONS: Final = 12
# How often a run that is still busy looks for the messages of its pending waits. It also looks after each step.
MAILBOX_POLL_SECONDS: Final = 0.5
# If two waits became ready before the run began, the second stays pending for as long as it was behind the first, up to
# this limit.
MAX_LEAD_SECONDS: Final = 60.0
# How much later than in the first run a replayed step may be cancelled. After that, it raises TimeoutError, unless
# the code is unchanged and other work may yet lead to the cancellation.
CANCEL_GRACE_SECONDS: Final = 5.0


class StepCancelled(BaseException):
    """The step must not run, because it is cancelled, or was cancelled `after` seconds into an earlier run."""

    def __init__(self, after: float = 0.0) -> None:
        self.after = after


class Unwinding(Enum):
    """How the scheduler has begun to unwind the job's code after a halt."""

    NOT_BEGUN = auto()
    BY_CANCELLING_MAIN_TASK = auto()  # The run withdraws this request when it ends, and raises the halt instead.
    BY_RAISING_IN_WAITS = auto()


class _Choice(NamedTuple):
    """The monotonic times at which a pending wait became ready, and at which the scheduler let it end."""

    ready_at: float
    chosen_at: float


@dataclass(eq=False, slots=True, repr=False)
class AsyncCall:
    """One call of an async workflow function that has not returned. Its times are monotonic."""

    run: WorkflowRun
    name: str
    task: asyncio.Task[Any]
    may_wait: bool = False  # False for astep(), whose function can take long
    has_begun: bool = False  # A cancellation is stored only if `WorkflowRun.begin()` has accepted the step.
    seen_failures: list[Failure] = field(default_factory=list)  # other steps' errors that its caller may know of
    # The step begins in another task, where sys.exception() does not show what the caller is handling.
    handled_error: BaseException | None = field(default_factory=sys.exception)
    failure: Failure | None = None  # its own error, until the caller gets that
    cancelled: asyncio.CancelledError | None = None  # caught, and not yet passed on to the caller
    wakeup: asyncio.Future[None] | None = None  # awaited while the call is pending or awaits its turn

    # These apply to a wait.
    awaited: AwaitedStep | None = None
    due_at: float = math.inf
    sent_at: float | None = None  # when its message was sent: infinite if it has none, None before the first look
    # The job had other calls or tasks when the wait began. It stays pending, even if it could end, until it is chosen.
    must_yield: bool = False

    @property
    def is_blocked(self) -> bool:
        """Return False once the call is woken, cancelled or given an error, although its task has yet to resume."""
        return self.wakeup is not None and not self.wakeup.done()

    def resume(self) -> None:
        """Resume the call's task, unless a cancellation or a halt already does."""
        if self.wakeup is not None and not self.wakeup.done():
            self.wakeup.set_result(None)

    async def await_to_end(self, work: Awaitable[T], *, even_if_stopped: bool = False) -> T:
        """
        Await `work` to its end, and only note a cancellation in `cancelled`.

        By default, give up if the worker stops the run, unless the job was cancelled and so can still store its steps.
        """
        future = asyncio.ensure_future(work)
        while True:
            try:
                return await asyncio.shield(future)
            except asyncio.CancelledError as error:
                self.cancelled = error
                if future.cancelled() or (not even_if_stopped and self.run.is_stopped and not self.run.is_cancelled):
                    future.cancel()
                    raise

    async def pause(self, until: Awaitable[object]) -> None:
        """Await `until`. A cancellation ends the pause, but is raised only when the scheduler passes it on."""
        try:
            await until
        except asyncio.CancelledError as error:
            self.cancelled = error


current_call: Final[ContextVar[AsyncCall | None]] = ContextVar("pgbus_async_call", default=None)


class Scheduler:
    """The async calls that one run makes in one event loop."""

    def __init__(self, run: WorkflowRun) -> None:
        # The scheduler reads private names of asyncio, with a fallback for each. This reports any that are missing, so that
        # a fallback is never used silently.
        internals.has(*internals.ASYNCIO)
        self._run = run
        self._main_task = main_task.get()  # None if a sync job has started this event loop
        self._started_at = self._last_call_at = time.monotonic()
        self.unwinding = Unwinding.NOT_BEGUN

        # The calls by state. The dicts serve as ordered sets.
        self._active: dict[AsyncCall, None] = {}
        self._awaiting_turn: set[AsyncCall] = set()
        self._pending: dict[AsyncCall, None] = {}
        self._awaiting_cancellation: set[AsyncCall] = set()

        self._turns: list[tuple[tuple[float, float], int, AsyncCall]] = []  # a heap of (turn, arrival, call)
        self._arrivals = itertools.count()
        self._dispatcher: asyncio.Task[None] | None = None  # runs `_dispatch_outcomes()` while outcomes are queued
        self._is_outcome_on_its_way = False  # The next outcome is being handed out, not held back.

        self._watcher: asyncio.Task[None] | None = None  # runs `_watch_waits()` while calls are pending
        self._waits_in_progress: set[AsyncCall] = set()  # the calls with `may_wait` that are not pending
        self._last_choice = _Choice(ready_at=-math.inf, chosen_at=-math.inf)
        self._next_look_at = 0.0  # when to look for the messages of pending waits

    async def call(self, name: str, attempt: Callable[[AsyncCall], Awaitable[T]], *, may_wait: bool) -> T:
        """Return the result of `attempt`, which runs the step `name`. A wait may be attempted several times."""
        run = self._run
        task = asyncio.current_task()
        assert task is not None
        call = AsyncCall(run, name, task, may_wait=may_wait)
        self._active[call] = None
        if may_wait:
            self._waits_in_progress.add(call)
        run.history.begin(name)
        token = current_call.set(call)
        try:
            return await self._outcome_in_turn(call, attempt)
        except asyncio.CancelledError:
            call.failure = run.failure_for_cancellation(name) if call.has_begun else None
            raise
        finally:
            current_call.reset(token)
            # The run keeps the error, to tell later whether an `except` block handles a stored step's outcome.
            # If this call raises nothing, sys.exception() is still the error that its caller is handling.
            run.async_errors[name] = None if sys.exception() is call.handled_error else sys.exception()
            self._active.pop(call, None)
            self._waits_in_progress.discard(call)
            self._next_look_at = 0.0  # The step may have sent the message of a pending wait.
            self._last_call_at = time.monotonic()
            run.take_turn(name, is_new_error=call.failure is not None)
            if call.failure is not None:
                run.failures.append(call.failure)

    async def _outcome_in_turn(self, call: AsyncCall, attempt: Callable[[AsyncCall], Awaitable[T]]) -> T:
        run = self._run
        if call.task.cancelling() or self._has_concurrent_calls() or run.failures:
            # Beginning a step stores the errors that other steps have raised. Let the other tasks run first, so that an
            # error which nothing catches ends the run instead, and the retry calls its step again.
            await call.pause(_let_tasks_react())
        call.seen_failures = self._seen_failures()
        call.must_yield = call.may_wait and not self._is_alone(call)

        try:
            value = await self._attempt_until_ended(call, attempt)
        except Exception:
            await self._await_turn(call)
            # An error without a `Failure`, such as a replayed one, needs no storing. It is still recorded, because code
            # that catches it also moves past the errors of its other tasks, which must then be stored.
            if call.failure is None:
                run.failures.append(Failure(already_stored, task=call.task, pool_call=None))
            raise

        stored = run.known_steps.get(call.name)
        if stored is not None and stored.late_cancellation is not None:
            # The step first finished despite a cancellation, and the code may have reacted to that.
            await self._await_cancellation(call, stored.late_cancellation)
        await self._await_turn(call)
        return value

    async def _attempt_until_ended(self, call: AsyncCall, attempt: Callable[[AsyncCall], Awaitable[T]]) -> T:
        run = self._run
        while True:
            try:
                return await attempt(call)
            except StepCancelled as cancellation:
                await self._await_cancellation(call, cancellation.after)
                if call.cancelled is None:
                    message = f"The step {call.name!r} was cancelled in an earlier run, so it is not run again."
                    raise TimeoutError(message) from None
            except asyncio.CancelledError:
                raise
            except BaseException as error:
                if not run.is_halted and isinstance(error, StepPending):  # The call is a wait.
                    call.awaited = error.wait
                    call.due_at = time.monotonic() + error.seconds
                elif run.has_ended:  # The task has outlived the job's function.
                    raise asyncio.CancelledError from None
                elif not run.is_halted or self.unwinding is not Unwinding.NOT_BEGUN:
                    raise
                # Otherwise the run is halted. The code could collect that error, so the call waits to be unwound.
            await self._stay_pending(call)
            run.unregister(call.name)  # The next attempt begins the step again.

    def _has_concurrent_calls(self) -> bool:
        """Return whether there is a call besides the asking one, which is active. Replayed cancellations do not count."""
        return len(self._active) > 1 or bool(self._awaiting_turn or self._pending)

    def _is_alone(self, call: AsyncCall) -> bool:
        if self._has_concurrent_calls() or self._awaiting_cancellation:
            return False
        return all(task is call.task for task in self._other_tasks())

    def _seen_failures(self) -> list[Failure]:
        # Asking about the error of a pool call can block, so `WorkflowRun.begin()` does that in its thread.
        return seen_among([failure for failure in list(self._run.failures) if failure.pool_call is None])

    # --- replaying a cancellation ---------------------------------------------------------------------

    async def _await_cancellation(self, call: AsyncCall, after: float) -> None:
        """
        Wait until the call is cancelled, which happened `after` seconds into an earlier run, or that is overdue.

        If an error that is not stored caused the cancellation and does not recur, the step gets another run instead.
        """
        run = self._run
        expected_at = extended_at = time.monotonic() + after
        may_not_recur = run.was_cancelled_by_unstored_error(call.name)
        del self._active[call]
        self._awaiting_cancellation.add(call)
        try:
            while call.cancelled is None and time.monotonic() < max(expected_at, extended_at) + CANCEL_GRACE_SECONDS:
                await call.pause(asyncio.sleep(POLL_SECONDS))
                late_by = time.monotonic() - expected_at
                steps_are_idle = not (self._active or self._is_outcome_on_its_way)
                if call.cancelled is None and steps_are_idle and not self._working_tasks():
                    # No work is left that could cancel the call, so only a timeout can. Make that expire now.
                    self._expire_next_timeout(within=after)
                elif (
                    may_not_recur
                    and steps_are_idle
                    and late_by > 0
                    and not self._still_waits_for(self._working_tasks())
                ):
                    break  # The tasks that still work may be endless.
                elif not run.is_over and (may_not_recur or run.history.keeps_waiting_or_halts(call.name, late_by)):
                    # Keep waiting in two cases. If an unstored error caused the cancellation, the other work may yet raise
                    # it again. If the workflow's code is unchanged, going on uncancelled could take another branch.
                    extended_at = time.monotonic()
        finally:
            self._awaiting_cancellation.discard(call)
            self._active[call] = None
        if may_not_recur and call.cancelled is None:
            await self._run_again_without_cancellations(call)

    async def _run_again_without_cancellations(self, call: AsyncCall) -> None:
        """
        Delete the stored cancellations that an unstored error caused, and suspend the job without a delay.

        That error has not recurred, so nothing will cancel these steps. The next run calls those that had not finished.
        """
        run = self._run
        if not run.is_over:
            names = [replay.name for replay in (call, *self._awaiting_cancellation)]
            names = [name for name in names if run.was_cancelled_by_unstored_error(name)]
            # Halt first, so that no step begins in between. The next run loads a history without them.
            run.set_halt(StepPending(seconds=0.0, wait=AwaitedStep(step=call.name)))
            await call.await_to_end(sync_to_async(run.forget)(*names))
        await self._stay_pending(call)  # Until the halt unwinds the job's code.

    def _expire_next_timeout(self, *, within: float) -> None:
        """
        End the job's next `asyncio.timeout()` now if it is due `within` seconds, and no other timer comes before it.

        This spares a replay from sitting through a timeout again. It does nothing if the event loop hides its timers.
        """
        loop = asyncio.get_running_loop()
        timers = self._timers()
        timeouts = [
            timer for timer in timers if isinstance(getattr(timer._callback, "__self__", None), asyncio.Timeout)
        ]
        # Other timers that end by the next poll are ignored, since the calls that await a cancellation poll with them.
        next_poll_at = loop.time() + POLL_SECONDS
        first = min((timer for timer in timers if timer in timeouts or timer.when() > next_poll_at), default=None)
        if first is not None and first in timeouts and next_poll_at < first.when() <= next_poll_at + within:
            first._callback.__self__.reschedule(next_poll_at)

    def _timers(self) -> list[Any]:
        """Return the job's timers, as far as the event loop shows them."""
        if self._main_task is None:
            return []
        timers = getattr(asyncio.get_running_loop(), "_scheduled", ())
        return [timer for timer in timers if not timer.cancelled() and timer._context.get(main_task) is self._main_task]

    # --- returning outcomes in order ------------------------------------------------------------------

    async def _await_turn(self, call: AsyncCall) -> None:
        history = self._run.history
        turn = self._run.turn_of(call.name) or history.last_turn()  # An outcome that is not stored comes last.
        del self._active[call]
        # The call returns at once if no other call could come first, and the replay has repeated all earlier steps.
        # Otherwise it queues for `_dispatch_outcomes()`, which alone may skip a stored step that the replay never calls.
        if self._active or self._dispatcher is not None or not history.is_next(call.name, turn, may_call_a_step=None):
            self._awaiting_turn.add(call)
            heapq.heappush(self._turns, (turn, next(self._arrivals), call))
            # Until the dispatcher has looked, assume that the code is about to get this outcome and act on it. Otherwise
            # a call that awaits its cancellation would take the run for idle, and end a timeout early.
            self._is_outcome_on_its_way = True
            self._dispatcher = self._dispatcher or asyncio.create_task(self._dispatch_outcomes())
        while call in self._awaiting_turn:
            call.wakeup = asyncio.get_running_loop().create_future()
            await call.pause(call.wakeup)
        if call.cancelled is not None:
            self._pass_cancellation_on(call, call.cancelled)

    def _pass_cancellation_on(self, call: AsyncCall, cancellation: asyncio.CancelledError) -> None:
        """Either raise the cancellation in place of the call's outcome, or repeat it at the task's next `await`."""
        run = self._run
        stored = run.known_steps.get(call.name)
        has_stored_outcome = stored is not None and stored.finished_at is not None
        # As in sync code, a cancelled job gets the value of a stored step, so that it reaches the next aon_cancel().
        keeps_value = run.is_cancelled and call.failure is None and has_stored_outcome
        if run.has_ended or (run.is_stopped and not keeps_value):
            raise cancellation
        if call.failure is not None and not has_stored_outcome:
            raise cancellation  # The step has both failed and been cancelled, and only one outcome can be stored.
        asyncio.get_running_loop().call_soon(self._cancel_again, call, call.task.cancelling())

    def _cancel_again(self, call: AsyncCall, requests: int) -> None:
        """Cancel the call's task, unless the request was withdrawn, as `asyncio.timeout()` does at the end of its block."""
        if call.task.cancelling() >= requests > 0:
            self._run.remember_late_cancellation(call.name)
            if not call.task.done():
                call.task.uncancel()  # The same request is repeated, so the task's count must not grow.
                call.task.cancel()

    async def _dispatch_outcomes(self) -> None:
        main_task.set(None)  # This task's timers are not the job's.
        try:
            while self._turns:
                turn, _, call = self._turns[0]
                # A run that is over begins no step, so an outcome would wait in vain for an earlier one.
                self._is_outcome_on_its_way = self._run.is_over or self._is_next(call, turn)
                if not self._is_outcome_on_its_way:
                    await asyncio.sleep(FAST_POLL_SECONDS if self._active else POLL_SECONDS)
                    continue
                heapq.heappop(self._turns)
                self._awaiting_turn.remove(call)
                call.resume()
                await _let_tasks_react()
        finally:
            self._dispatcher = None
            self._is_outcome_on_its_way = False
            while self._awaiting_turn:  # Calls are left only if the event loop is closing.
                self._awaiting_turn.pop().resume()
            self._turns.clear()

    def _is_next(self, call: AsyncCall, turn: tuple[float, float]) -> bool:
        return self._run.history.is_next(call.name, turn, self._may_call_a_step, self._only_awaits_locks)

    def _only_awaits_locks(self) -> bool:
        """
        Return whether the job's tasks only wait for locks or queues, which a replay may reach in another order.

        The task whose outcome is held back may hold such a lock, so the replay then gives up the stored order.
        """
        if self._active:
            return False
        tasks = self._working_tasks()
        methods = {blocking_method(task) for task in tasks}
        lock_methods = methods - {None, "Event.wait", "Queue.get"}
        # Beside a task that waits for a lock, other work counts only for a time, since it may be an endless task.
        if lock_methods and not self._still_waits_for(tasks):
            return True
        # Otherwise all tasks must be blocked. Events alone do not count, because no task holds an event.
        return None not in methods and bool(methods - {"Event.wait"})

    def _may_call_a_step(self) -> bool:
        """Return whether a task could reach another step while all outcomes are held back."""
        if self._active or self._awaiting_cancellation or self._run.in_flight:
            return True
        if self._main_task is None:  # The job's tasks cannot be told from others.
            return True
        if not self._other_tasks():
            return False
        # A task that only awaits other tasks can still be woken by a timer, such as that of asyncio.wait().
        hides_timers = not hasattr(asyncio.get_running_loop(), "_scheduled")
        return bool(hides_timers or self._working_tasks() or self._timers())

    # --- ending waits in place ------------------------------------------------------------------------

    async def _stay_pending(self, call: AsyncCall) -> None:
        """Return only if the wait's time passes, or its message arrives, while the run is still busy."""
        if call.cancelled is not None:
            raise call.cancelled
        del self._active[call]
        self._waits_in_progress.discard(call)
        self._pending[call] = None
        call.sent_at = None  # The watcher has yet to look for its message.
        self._last_call_at = time.monotonic()
        call.wakeup = asyncio.get_running_loop().create_future()
        self._watcher = self._watcher or asyncio.create_task(self._watch_waits())
        try:
            await call.wakeup
        finally:
            del self._pending[call]
            call.wakeup = None
        self._active[call] = None

    async def _watch_waits(self) -> None:
        main_task.set(None)  # This task's timers are not the job's.
        try:
            await _let_tasks_react()
            while self._pending and not self._run.has_ended:
                if not await self._try_to_end_a_wait() and await self._stays_idle():
                    await self._halt_and_unwind()
                await asyncio.sleep(POLL_SECONDS)
        finally:
            self._watcher = None

    async def _try_to_end_a_wait(self) -> bool:
        """
        Let the pending wait that became ready first try to end, unless it is too early to choose.

        Return False if no wait can end in this run for now, so that the run may be suspended.
        """
        if self._run.is_over:
            return False
        # A wait without `must_yield` has already looked for its message and found none. If all waits are like that and the
        # run has no other work, it can be suspended without another look.
        if not any(call.must_yield for call in self._pending) and not self._is_busy():
            return False

        if not self._waits_in_progress:
            await _let_tasks_react()  # The last winner's code may cancel the other waits.
            await self._look_for_messages()
        now = time.monotonic()
        calls = [call for call in self._pending if call.is_blocked]
        if self._waits_in_progress or any(call.sent_at is None for call in calls):
            return True  # A wait whose state is not known yet may have been ready first.

        ready_at = {call: moment for call in calls if (moment := self._ready_at(call)) <= now}
        if not ready_at:
            return False
        first = min(ready_at, key=lambda call: ready_at[call])
        if self._is_busy() and self._must_follow_other_work(first, ready_at, now):
            return True

        self._last_choice = _Choice(ready_at=ready_at[first], chosen_at=now)
        first.must_yield = False  # Its next attempt may then end the step, instead of suspending again.
        if first.may_wait:
            self._waits_in_progress.add(first)
        first.resume()
        return True

    def _must_follow_other_work(self, first: AsyncCall, ready_at: dict[AsyncCall, float], now: float) -> bool:
        """Return whether the earliest ready wait must stay pending, because a punctual run would do other work first."""
        # Say a message came a minute before a deadline, and the worker was late for both. The code after the message
        # would have had that minute to cancel the deadline's wait, so it gets the same lead now. Once a wait has become
        # ready during this run, the run is no longer catching up, and no lead applies.
        lead = min(ready_at[first] - self._last_choice.ready_at, MAX_LEAD_SECONDS)
        if now - self._last_choice.chosen_at < lead and max(ready_at.values()) < self._started_at:
            return True
        # The wait's outcome would be new, so the replay must first hand out all stored outcomes.
        return not self._is_next(first, self._run.history.last_turn())

    async def _look_for_messages(self) -> None:
        """Set `sent_at` of each pending wait, if it is time for another look."""
        now = time.monotonic()
        calls = list(self._pending)
        last_look_at = self._next_look_at - MAILBOX_POLL_SECONDS
        # A new wait needs a look at once. So does one that has just become due, since a message may have beaten it.
        is_urgent = any(call.sent_at is None or last_look_at < call.due_at <= now for call in calls)
        if now < self._next_look_at and not is_urgent:
            return
        self._next_look_at = now + MAILBOX_POLL_SECONDS

        keys = {call: call.awaited.key for call in calls if call.awaited and call.awaited.key}
        ages: dict[str, float] = {}  # key: the seconds since its oldest message was sent
        if keys:
            with contextlib.suppress(Error):  # The next look, or the suspension, finds the message.
                ages = await sync_to_async(mailbox.message_ages)(self._run.delivery.id, set(keys.values()))
        now = time.monotonic()
        for call in calls:
            key = keys.get(call)
            call.sent_at = now - ages[key] if key in ages else math.inf

    def _ready_at(self, call: AsyncCall) -> float:
        """Return the monotonic time from which a pending wait could have ended."""
        due_at = call.due_at
        step = self._run.known_steps.get(call.name)
        # `call.due_at` is never before the call became pending, but the row shows how long ago a deadline passed.
        # A gather also waits for its next check of the children, which is not in its row.
        if step is not None and step.kind != "gather" and step.due_in is not None:
            due_at = step.read_at + step.due_in
        return min(due_at, math.inf if call.sent_at is None else call.sent_at)

    # --- suspending the run ---------------------------------------------------------------------------

    async def _stays_idle(self) -> bool:
        """Return whether only waits are left. A task that ends wakes the one that awaits it some iterations later."""
        iterations = SETTLE_ITERATIONS if self._other_tasks() else 0
        while self._pending and not (self._run.has_ended or self._is_busy()):
            if not iterations:
                return True
            iterations -= 1
            await asyncio.sleep(0)
        return False

    def _is_busy(self) -> bool:
        """Return whether the run can make progress without any of its pending waits ending."""
        is_halted = self._run.is_halted
        # Each of these ends without a pending wait, and the job's code then goes on. Even a call that awaits cancellation
        # does, since it gives up when that is overdue. After a halt, the unwinding cancels it, and so must not wait for it.
        if self._active or self._dispatcher or self._run.in_flight or (self._awaiting_cancellation and not is_halted):
            return True
        if is_halted and self.unwinding is Unwinding.NOT_BEGUN:  # No step can begin, so other work is pointless.
            return False
        if not all(call.is_blocked for call in self._pending):  # A wait is about to resume.
            return True
        tasks = self._working_tasks()
        if is_halted:  # Only the cleanup of the cancelled main task is left.
            return any(task is self._main_task and not blocking_method(task) for task in tasks)
        return bool(tasks) and self._still_waits_for(tasks)

    def _still_waits_for(self, tasks: list[asyncio.Task[Any]]) -> bool:
        run = self._run
        now = time.monotonic()
        # The test helpers run one job at a time, so nothing is likely to free tasks that await a lock, event or queue.
        if patience.in_test.get() and all(map(blocking_method, tasks)) and not self._timers():
            return now < self._last_call_at + patience.BLOCKED_IN_TEST_SECONDS
        job_timeout = load(run.delivery).policy.timeout or math.inf
        shortly_before_timeout = run.delivery.started_at + job_timeout * patience.TIMEOUT_SHARE
        patience_ends_at = self._last_call_at + patience.after(run.unfinished_task_runs, patience.SECONDS)
        return now < min(patience_ends_at, shortly_before_timeout)

    def _working_tasks(self) -> list[asyncio.Task[Any]]:
        return [task for task in self._other_tasks() if is_working(task, self._main_task)]

    def _other_tasks(self) -> list[asyncio.Task[Any]]:
        """Return the job's tasks, without the scheduler's own and those that it keeps waiting."""
        main = self._main_task
        if main is None:
            return []
        waiting_calls = (*self._pending, *self._awaiting_cancellation, *self._awaiting_turn)
        excluded = {self._dispatcher, self._watcher, *(call.task for call in waiting_calls)}
        return [task for task in asyncio.all_tasks() - excluded if task is main or main_task_of(task) is main]

    async def _halt_and_unwind(self) -> None:
        """Halt the run at the pending waits, unless it is already halted, and unwind the job's code."""
        run = self._run
        if run.postponed_by is not None and not run.is_stopped:
            # A step has raised an error such as Snooze. That step must run again without waiting for these waits, and the
            # cancellations that its error caused must not be stored.
            run.set_halt(run.postponed_by)
        if not run.is_halted and (failures := self._seen_failures()):
            try:
                await sync_to_async(run.store_failures)(failures)
            except BaseException as error:
                run.set_halt(error)
            return  # The job's code may have moved on meanwhile, so the watcher checks again whether the run is idle.
        if not run.is_halted:
            self._halt_at_pending_waits()
        self._unwind()

    def _halt_at_pending_waits(self) -> None:
        run = self._run
        # A call that is pending only until the job's code is unwound has no `awaited`, and must not wake the job.
        waits = [(call.due_at - time.monotonic(), call.awaited) for call in self._pending if call.awaited]
        if (
            self._working_tasks()
        ):  # The run waits no longer for these tasks. An extra sleep wakes the job to retry them.
            run.suspended_with_working_tasks = True
            delay = patience.after(run.unfinished_task_runs, patience.DELAYS)
            waits.append((delay, AwaitedStep(step=patience.UNFINISHED_STEP)))
        shortest_delay = min(seconds for seconds, _ in waits)

        # A message for any of these keys wakes the job, but the log and the statistics describe the job by `first` alone.
        # The earliest wait without a key, such as a sleep, gets that place, because it ends even if no message comes.
        steps_by_delay = [step for _, step in sorted(waits, key=lambda wait: wait[0])]
        first, *others = sorted(steps_by_delay, key=lambda step: bool(step.key))
        awaited = AwaitedStep(step=first.step, key=first.key, also=tuple((wait.step, wait.key) for wait in others))
        run.set_halt(StepPending(max(shortest_delay, 0.0), awaited))

    def _unwind(self) -> None:
        """Make the job's function end. The watcher calls this again for as long as waits stay pending."""
        halt = self._run.delivery.halt
        assert halt is not None
        main = self._main_task
        waits_of_main_task = [call for call in self._pending if call.task is main]
        if self.unwinding is Unwinding.NOT_BEGUN:
            self.unwinding = Unwinding.BY_RAISING_IN_WAITS
            # If the main task itself is in a wait, no asyncio.gather() stands in between that could collect the halt.
            if not waits_of_main_task and main is not None and main.get_loop() is asyncio.get_running_loop():
                if main.cancel():
                    self.unwinding = Unwinding.BY_CANCELLING_MAIN_TASK
                return
        # Without a main task to cancel, or if that has caught the cancellation, raise in the waits themselves.
        for call in waits_of_main_task or self._pending:
            if call.wakeup is not None and not call.wakeup.done():  # Otherwise the call is already resuming.
                call.wakeup.set_exception(halt)

    # --- the end of the run ---------------------------------------------------------------------------

    async def drain(self) -> None:
        """Wait until the steps in flight are stored, and cancel the waits. If the worker stops the job, cancel both."""
        # Each task is cancelled only once, and never the one that drains.
        spared_tasks: set[asyncio.Task[Any] | None] = {asyncio.current_task()}
        own_cancellation = None
        while self._active or self._awaiting_turn or self._awaiting_cancellation or self._pending:
            is_stopped = own_cancellation is not None or self._run.is_stopped
            for call in itertools.chain(self._pending, self._awaiting_cancellation, self._active if is_stopped else ()):
                if call.task not in spared_tasks:
                    spared_tasks.add(call.task)
                    call.task.cancel()
            try:
                await asyncio.sleep(FAST_POLL_SECONDS if is_stopped or not self._active else POLL_SECONDS)
            except asyncio.CancelledError as error:
                own_cancellation = error
        if self._watcher is not None:
            self._watcher.cancel()
        if own_cancellation is not None:
            raise own_cancellation


async def _let_tasks_react() -> None:
    for _ in range(SETTLE_ITERATIONS):
        await asyncio.sleep(0)
