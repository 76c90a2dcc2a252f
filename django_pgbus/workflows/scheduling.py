"""
Coordinate the async workflow calls of one run, so that concurrent code takes the same path in every run.

- Outcomes are handed back one at a time, in the order that `history.py` gives. A race keeps its winner.
- A wait is *parked*: it does not return. Once the run has nothing else to do, it is suspended at all parked waits, and
  the job's main task is cancelled. No `return_exceptions=True` can collect that. Until then, a wait can end in place.
- Work outside steps delays that suspension only as long as `patience.py` allows. The job then runs again by itself.
- Concurrent waits end one at a time, in the order in which they became ready, so a race's loser takes no message.
- A cancellation is a step's outcome like an error. A replay of that step waits until it is cancelled again.
  If an unstored error caused it, and that error does not recur, the cancellation is deleted and the job runs again.
  The cancellation of an `agather()` is kept.
- A thread cannot be cancelled. A step that finishes anyway returns its value, and the next `await` is cancelled instead.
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
from typing import TYPE_CHECKING, Any, Final, TypeVar

from asgiref.sync import sync_to_async
from django.db import Error

from django_pgbus import internals
from django_pgbus.execution.awaiting import main_task, main_task_of
from django_pgbus.execution.outcomes import StepPending
from django_pgbus.execution.runnable import load
from django_pgbus.jobs.outcomes import AwaitedStep
from django_pgbus.workflows import mailbox, patience
from django_pgbus.workflows.activity import blocked_in, is_working
from django_pgbus.workflows.failures import Failure, already_stored, seen_among

if TYPE_CHECKING:
    from django_pgbus.workflows.run import WorkflowRun

T = TypeVar("T")

POLL_SECONDS: Final = 0.005
# Iterations of the event loop in which an outcome reaches the code that awaits it. Each nested task takes two.
SETTLE_ITERATIONS: Final = 12
# How often a run that is still busy looks for the messages of its parked waits. It also looks after each step.
MAILBOX_POLL_SECONDS: Final = 0.5
# Of two waits that became ready before the run began, the first gets its lead to work alone, up to this limit.
MAX_LEAD_SECONDS: Final = 60.0
# How much later than in the first run a replayed step may be cancelled. After that, it raises TimeoutError, unless
# the code is unchanged and other work may yet lead to the cancellation.
CANCEL_GRACE_SECONDS: Final = 5.0


class StepCancelled(BaseException):
    """The step must not run, because it is cancelled, or was cancelled `after` seconds into an earlier run."""

    def __init__(self, after: float = 0.0) -> None:
        self.after = after


@dataclass(eq=False, slots=True, repr=False)
class AsyncCall:
    """One call of an async workflow function that has not returned."""

    run: WorkflowRun
    name: str
    task: asyncio.Task[Any]
    seen: list[Failure] = field(default_factory=list)  # the errors that its caller may know of
    # The error that its caller is handling. The step begins in another task, which does not see it.
    handling: BaseException | None = field(default_factory=sys.exception)
    has_begun: bool = False
    failure: Failure | None = None  # its own error, until the caller gets that
    cancelled: asyncio.CancelledError | None = None
    gate: asyncio.Future[None] | None = None  # what the call awaits while it is parked or waits for its turn
    awaited: AwaitedStep | None = None
    due: float = math.inf  # the monotonic time at which the wait is over
    sent_at: float | None = None  # when its message was sent: infinite if it has none, None before the first look
    may_wait: bool = False  # False for astep(), whose function can take long
    has_rivals: bool = False  # whether it may end only once the scheduler has chosen it

    async def shielded(self, work: Awaitable[T], *, always: bool = False) -> T:
        """Await `work` to its end, and only note a cancellation. Unless `always`, give up if the job is taken away."""
        pending = asyncio.ensure_future(work)
        while True:
            try:
                return await asyncio.shield(pending)
            except asyncio.CancelledError as error:
                self.cancelled = error
                if pending.cancelled() or (not always and self.run.is_stopped and not self.run.is_cancelled):
                    pending.cancel()
                    raise

    async def pause(self, until: Awaitable[object]) -> None:
        """Await `until`, or note a cancellation."""
        try:
            await until
        except asyncio.CancelledError as error:
            self.cancelled = error


current_call: Final[ContextVar[AsyncCall | None]] = ContextVar("pgbus_async_call", default=None)


class Scheduler:
    """The async calls that one run makes in one event loop."""

    def __init__(self, run: WorkflowRun) -> None:
        internals.has(*internals.ASYNCIO)  # Each use has a fallback, which must not be silent.
        self._run = run
        self._main = main_task.get()
        self._active: dict[AsyncCall, None] = {}  # the calls that are working on their outcome, oldest first
        self._ready: set[AsyncCall] = set()  # the calls that wait for their turn
        self._turns: list[tuple[tuple[float, float], int, AsyncCall]] = []  # the same calls, as a heap
        self._arrivals = itertools.count()
        self._held: set[AsyncCall] = set()  # replays that wait for their cancellation
        self._parked: dict[AsyncCall, None] = {}
        self._dealer: asyncio.Task[None] | None = None
        self._watcher: asyncio.Task[None] | None = None
        self._unparked: set[AsyncCall] = set()  # the calls that may be waits, and are neither parked nor finished
        self._started_at = self._last_call_at = time.monotonic()
        self._last_choice = (-math.inf, -math.inf)  # when the last chosen wait became ready, and when it was chosen
        self._next_look = 0.0  # the monotonic time at which to look for messages
        self._is_dealing = False  # whether an outcome is on its way to the code
        self._has_interrupted = self.has_cancelled_main = False

    async def call(self, name: str, attempt: Callable[[AsyncCall], Awaitable[T]], *, may_wait: bool) -> T:
        """Return the result of `attempt`, which runs the step `name`. A wait may be attempted several times."""
        run, task = self._run, asyncio.current_task()
        assert task is not None
        call, cancels = AsyncCall(run, name, task, may_wait=may_wait), task.cancelling()
        self._active[call] = None
        if may_wait:
            self._unparked.add(call)
        run.history.begin(name)
        token = current_call.set(call)
        try:
            if cancels or len(self._active) > 1 or self._ready or self._parked or run.failures:
                await call.pause(_settle())  # An error that nothing catches ends the run before this step begins.
            call.seen = self._seen_failures()
            call.has_rivals = may_wait and self._has_company(call)
            try:
                value = await self._attempt_until_ended(call, attempt)
            except Exception:
                await self._hand_back(call)
                if call.failure is None:
                    run.failures.append(Failure(already_stored, task=task, pool_call=None))
                raise
            if (after := run.late_cancellation(name)) is not None:
                await self._await_cancellation(call, after)
            await self._hand_back(call)
            return value
        except asyncio.CancelledError:
            call.failure = run.cancellation(name) if call.has_begun else None
            raise
        finally:
            current_call.reset(token)
            run.errors[name] = None if sys.exception() is call.handling else sys.exception()
            self._active.pop(call, None)
            self._unparked.discard(call)
            self._next_look, self._last_call_at = 0.0, time.monotonic()
            run.hand_back(name, is_new_error=call.failure is not None)
            if call.failure is not None:
                run.failures.append(call.failure)

    async def _attempt_until_ended(self, call: AsyncCall, attempt: Callable[[AsyncCall], Awaitable[T]]) -> T:
        run = self._run
        while True:
            try:
                return await attempt(call)
            except StepCancelled as earlier:
                await self._await_cancellation(call, earlier.after)
                if call.cancelled is None:
                    message = f"The step {call.name!r} was cancelled in an earlier run, so it is not run again."
                    raise TimeoutError(message) from None
            except asyncio.CancelledError:
                raise
            except BaseException as error:
                if run.delivery.halt is None and isinstance(error, StepPending):
                    call.awaited, call.due = error.wait, time.monotonic() + error.seconds
                elif run.has_ended:
                    raise asyncio.CancelledError from None
                elif run.delivery.halt is None or self._has_interrupted:
                    raise
            await self._park(call)
            run.allow_again(call.name)

    def _has_company(self, call: AsyncCall) -> bool:
        has_other_calls = len(self._active) > 1 or self._ready or self._parked or self._held
        return bool(has_other_calls) or any(task is not call.task for task in self._other_tasks())

    def _seen_failures(self) -> list[Failure]:
        return seen_among([failure for failure in list(self._run.failures) if failure.pool_call is None])

    # --- replaying a cancellation ---------------------------------------------------------------------

    async def _await_cancellation(self, call: AsyncCall, after: float) -> None:
        """Wait until the call is cancelled, which happened `after` seconds into an earlier run, or that is overdue."""
        expected_at = busy_at = time.monotonic() + after
        run, may_not_recur = self._run, self._run.was_cancelled_by_unstored_error(call.name)
        del self._active[call]
        self._held.add(call)
        try:
            while call.cancelled is None and time.monotonic() < max(expected_at, busy_at) + CANCEL_GRACE_SECONDS:
                await call.pause(asyncio.sleep(POLL_SECONDS))
                late_by, is_calm = time.monotonic() - expected_at, not (self._active or self._is_dealing)
                if call.cancelled is None and is_calm and not self._working_tasks():
                    self._expire_next_timeout(after)
                elif may_not_recur and is_calm and late_by > 0 and not self._has_patience(self._working_tasks()):
                    break
                elif not run.is_over and (may_not_recur or run.history.insists_on(call.name, late_by)):
                    busy_at = time.monotonic()
        finally:
            self._held.discard(call)
            self._active[call] = None
        if may_not_recur and call.cancelled is None:
            if not run.is_over:
                names = [
                    async_call.name
                    for async_call in (call, *self._held)
                    if run.was_cancelled_by_unstored_error(async_call.name)
                ]
                # Halt first, so that no step begins in between. The next run loads a history without them.
                run.set_halt(StepPending(0.0, AwaitedStep(step=call.name)))
                await call.shielded(sync_to_async(run.forget)(*names))
            await self._park(call)  # Until the halt unwinds the job's code.

    def _expire_next_timeout(self, within: float) -> None:
        """
        End the job's next `asyncio.timeout()` now, since nothing else can happen before it.

        Otherwise each run would sit through all earlier timeouts again, as it does if the loop hides its timers.
        """
        loop = asyncio.get_running_loop()
        timers = self._timers()
        limits = [timer for timer in timers if isinstance(getattr(timer._callback, "__self__", None), asyncio.Timeout)]
        polls_end = loop.time() + POLL_SECONDS
        first = min((timer for timer in timers if timer in limits or timer.when() > polls_end), default=None)
        if first is not None and first in limits and polls_end < first.when() <= polls_end + within:
            first._callback.__self__.reschedule(polls_end)

    def _timers(self) -> list[Any]:
        """Return the job's timers, as far as the event loop shows them."""
        return [
            timer
            for timer in getattr(asyncio.get_running_loop(), "_scheduled", ())
            if not timer.cancelled() and self._main is not None and timer._context.get(main_task) is self._main
        ]

    # --- handing outcomes back in order ---------------------------------------------------------------

    async def _hand_back(self, call: AsyncCall) -> None:
        """Wait for the call's turn. If its task was cancelled meanwhile, pass that on to the task's next `await`."""
        turn = self._run.turn_of(call.name) or self._run.history.last_turn()
        del self._active[call]
        if self._active or self._dealer is not None or not self._run.history.allows(call.name, turn, None):
            self._ready.add(call)
            heapq.heappush(self._turns, (turn, next(self._arrivals), call))
            self._is_dealing = True
            self._dealer = self._dealer or asyncio.create_task(self._deal())
        while call in self._ready:
            call.gate = asyncio.get_running_loop().create_future()
            await call.pause(call.gate)
        if call.cancelled is not None:
            # As in sync code, a cancelled job gets the value of a stored step, so that it reaches the next aon_cancel().
            goes_on = self._run.is_cancelled and call.failure is None and self._has_outcome(call)
            has_two_outcomes = call.failure is not None and not self._has_outcome(call)  # Only one can be stored.
            if (self._run.is_stopped and not goes_on) or self._run.has_ended or has_two_outcomes:
                raise call.cancelled
            asyncio.get_running_loop().call_soon(self._cancel_again, call, call.task.cancelling())

    def _has_outcome(self, call: AsyncCall) -> bool:
        return (stored := self._run.known_steps.get(call.name)) is not None and stored.finished_at is not None

    def _cancel_again(self, call: AsyncCall, requests: int) -> None:
        """Cancel the call's task, unless the request was withdrawn, as `asyncio.timeout()` does at the end of its block."""
        if call.task.cancelling() >= requests > 0:
            self._run.remember_late_cancellation(call.name)
            if not call.task.done():
                call.task.uncancel()
                call.task.cancel()

    async def _deal(self) -> None:
        main_task.set(None)  # This task's timers are not the job's.
        run = self._run
        try:
            while self._turns:
                turn, _, call = self._turns[0]
                self._is_dealing = run.is_over or self._is_next(call, turn)
                if not self._is_dealing:
                    await asyncio.sleep(0.001 if self._active else POLL_SECONDS)
                    continue
                heapq.heappop(self._turns)
                self._ready.remove(call)
                _open(call)
                await _settle()
        finally:
            self._dealer, self._is_dealing = None, False
            while self._ready:  # The loop is closing.
                _open(self._ready.pop())
            self._turns.clear()

    def _is_next(self, call: AsyncCall, turn: tuple[float, float]) -> bool:
        return self._run.history.allows(call.name, turn, self._may_call_a_step, self._is_contended)

    def _is_contended(self) -> bool:
        """
        Return whether the job's tasks only wait for locks or queues, which a replay may reach in another order.

        Beside a task that waits for a lock, other work counts only for a time, since it may be an endless task.
        """
        places = set(map(blocked_in, tasks := self._working_tasks()))
        is_locked_out = bool(places - {None, "Event.wait", "Queue.get"}) and not self._has_patience(tasks)
        return not self._active and (is_locked_out or (None not in places and bool(places - {"Event.wait"})))

    def _may_call_a_step(self) -> bool:
        """Return whether a task could reach another step while all outcomes are held back."""
        if self._active or self._held or self._run.in_flight or self._main is None:
            return True
        hides_timers = not hasattr(asyncio.get_running_loop(), "_scheduled")
        return bool(self._other_tasks() and (hides_timers or self._working_tasks() or self._timers()))

    # --- waiting together -----------------------------------------------------------------------------

    async def _park(self, call: AsyncCall) -> None:
        """Return only if the wait's time passes, or its message arrives, while the run is still busy."""
        if call.cancelled is not None:
            raise call.cancelled
        del self._active[call]
        self._unparked.discard(call)
        self._parked[call] = call.sent_at = None
        self._last_call_at = time.monotonic()
        call.gate = asyncio.get_running_loop().create_future()
        self._watcher = self._watcher or asyncio.create_task(self._watch())
        try:
            await call.gate
        finally:
            del self._parked[call]
            call.gate = None
        self._active[call] = None

    async def _watch(self) -> None:
        main_task.set(None)  # This task's timers are not the job's.
        run = self._run
        try:
            await _settle()
            while self._parked and not run.has_ended:
                has_rivals = any(call.has_rivals for call in self._parked)
                has_chosen = not run.is_over and (has_rivals or self._is_busy()) and await self._choose_wait()
                if not has_chosen and await self._stays_idle():
                    await self._interrupt()
                await asyncio.sleep(POLL_SECONDS)
        finally:
            self._watcher = None

    async def _choose_wait(self) -> bool:
        """Let the parked wait that became ready first try to end. Return False if none is ready."""
        if not self._unparked:
            await _settle()  # The last winner's code may cancel the other waits.
            await self._look_for_messages()
        now, calls = time.monotonic(), [call for call in self._parked if call.gate and not call.gate.done()]
        if self._unparked or any(call.sent_at is None for call in calls):
            return True
        if not (ready := {call: at for call in calls if (at := self._ready_at(call)) <= now}):
            return False
        first, history = min(ready, key=ready.__getitem__), self._run.history
        if self._is_busy():
            last_ready_at, chosen_at = self._last_choice
            has_lead = now - chosen_at < min(ready[first] - last_ready_at, MAX_LEAD_SECONDS)
            if (has_lead and max(ready.values()) < self._started_at) or not self._is_next(first, history.last_turn()):
                return True
        self._last_choice, first.has_rivals = (ready[first], now), False
        if first.may_wait:
            self._unparked.add(first)
        _open(first)
        return True

    async def _look_for_messages(self) -> None:
        now, calls = time.monotonic(), list(self._parked)
        looked_at = self._next_look - MAILBOX_POLL_SECONDS
        if now < self._next_look and not any(call.sent_at is None or looked_at < call.due <= now for call in calls):
            return
        self._next_look, ages = now + MAILBOX_POLL_SECONDS, {}
        if keys := {call: call.awaited.key for call in calls if call.awaited and call.awaited.key}:
            with contextlib.suppress(Error):  # The next look, or the suspension, finds the message.
                ages = await sync_to_async(mailbox.message_ages)(self._run.delivery.id, set(keys.values()))
        now = time.monotonic()
        for call in calls:
            call.sent_at = now - ages.get(keys.get(call, ""), -math.inf)

    def _ready_at(self, call: AsyncCall) -> float:
        """Return the monotonic time from which a parked wait could have ended."""
        due, step = call.due, self._run.known_steps.get(call.name)
        if step is not None and step.kind != "gather" and step.due_in is not None:
            due = step.read_at + step.due_in  # `call.due` is never before the call was parked.
        return min(due, math.inf if call.sent_at is None else call.sent_at)

    async def _stays_idle(self) -> bool:
        """Return whether only waits are left. A task that ends wakes the one that awaits it some iterations later."""
        iterations = SETTLE_ITERATIONS if self._other_tasks() else 0
        while self._parked and not (self._run.has_ended or self._is_busy()):
            if not iterations:
                return True
            iterations -= 1
            await asyncio.sleep(0)
        return False

    def _is_busy(self) -> bool:
        """Return whether the run can make progress without any of its parked waits ending."""
        is_halted = self._run.delivery.halt is not None
        if self._active or self._dealer or self._run.in_flight or (self._held and not is_halted):
            return True
        if is_halted and not self._has_interrupted:
            return False
        if any(call.gate is None or call.gate.done() for call in self._parked):
            return True
        if is_halted:  # Only the cleanup of the cancelled main task is left.
            return any(task is self._main and not blocked_in(task) for task in self._working_tasks())
        return bool(tasks := self._working_tasks()) and self._has_patience(tasks)

    def _has_patience(self, tasks: list[asyncio.Task[Any]]) -> bool:
        """Return whether the run still waits for these working tasks before it is suspended."""
        run, now = self._run, time.monotonic()
        if patience.in_test.get() and all(map(blocked_in, tasks)) and not self._timers():
            return now < self._last_call_at + patience.BLOCKED_IN_TEST_SECONDS
        timeout_at = run.delivery.started_at + (load(run.delivery).policy.timeout or math.inf) * patience.TIMEOUT_SHARE
        return now < min(self._last_call_at + patience.after(run.unfinished_runs, patience.SECONDS), timeout_at)

    def _working_tasks(self) -> list[asyncio.Task[Any]]:
        return [task for task in self._other_tasks() if is_working(task, self._main)]

    def _other_tasks(self) -> list[asyncio.Task[Any]]:
        """Return the job's tasks, without those that this scheduler keeps waiting."""
        if self._main is None:
            return []
        waiting = {self._dealer, self._watcher, *(call.task for call in (*self._parked, *self._held, *self._ready))}
        return [
            task for task in asyncio.all_tasks() - waiting if task is self._main or main_task_of(task) is self._main
        ]

    async def _interrupt(self) -> None:
        """Suspend the run at the parked waits, unless it is already halted, and unwind the job's code."""
        run, main = self._run, self._main
        if run.postponed is not None and not run.is_stopped:
            # Its step must run again without waiting for these waits, and the cancellations it caused must not be stored.
            run.set_halt(run.postponed)
        if run.delivery.halt is None and (seen := self._seen_failures()):
            try:
                await sync_to_async(run.store_failures)(seen)
            except BaseException as error:
                run.set_halt(error)
            return  # The job's code may have moved on meanwhile.
        if run.delivery.halt is None:
            waits = [(call.due - time.monotonic(), call.awaited) for call in self._parked if call.awaited]
            if self._working_tasks():
                run.has_unfinished_task = True
                waits.append(
                    (patience.after(run.unfinished_runs, patience.DELAYS), AwaitedStep(step=patience.UNFINISHED_STEP))
                )
            waits.sort(key=lambda wait: wait[0])
            # A sleep comes first, because it must end before anything but a message can move the job.
            first, *others = sorted((wait for _, wait in waits), key=lambda awaited_step: bool(awaited_step.key))
            awaited = AwaitedStep(step=first.step, key=first.key, also=tuple((wait.step, wait.key) for wait in others))
            run.set_halt(StepPending(max(waits[0][0], 0.0), awaited))
        assert run.delivery.halt is not None
        is_first, self._has_interrupted = not self._has_interrupted, True
        calls = [call for call in self._parked if call.task is main]
        if is_first and not calls and main is not None and main.get_loop() is asyncio.get_running_loop():
            self.has_cancelled_main = main.cancel()
            return
        # Without a main task to cancel, or if that has caught the cancellation, raise in the waits themselves.
        for call in calls or self._parked:
            if call.gate is not None and not call.gate.done():
                call.gate.set_exception(run.delivery.halt)

    # --- the end of the run ---------------------------------------------------------------------------

    async def drain(self) -> None:
        """Wait until the steps in flight are stored, and cancel the waits. If the worker stops the job, cancel both."""
        cancelled: set[asyncio.Task[Any] | None] = {asyncio.current_task()}
        interruption = None
        while self._active or self._ready or self._held or self._parked:
            is_stopped = interruption is not None or self._run.is_stopped
            for call in itertools.chain(self._parked, self._held, self._active if is_stopped else ()):
                if call.task not in cancelled:
                    cancelled.add(call.task)
                    call.task.cancel()
            try:
                await asyncio.sleep(0.001 if is_stopped or not self._active else POLL_SECONDS)
            except asyncio.CancelledError as error:
                interruption = error
        if self._watcher is not None:
            self._watcher.cancel()
        if interruption is not None:
            raise interruption


def _open(call: AsyncCall) -> None:
    if call.gate is not None and not call.gate.done():
        call.gate.set_result(None)


async def _settle() -> None:
    for _ in range(SETTLE_ITERATIONS):
        await asyncio.sleep(0)
