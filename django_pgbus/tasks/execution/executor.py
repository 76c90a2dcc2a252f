"""
Running one delivery, as a list of steps.

    attempts left? -> importable? -> decodable? -> started -> call -> outcome

Every step that fails is a failed attempt with a readable reason, never a stop for other messages. What a run came
to is a value (`Success`, `PutOff`, `GaveUp`, `Done`); a completer writes it.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from types import CoroutineType
from typing import Any, Final

from asgiref.sync import async_to_sync, sync_to_async
from django.db import DatabaseError, OperationalError, connections, transaction

from django_pgbus import signals
from django_pgbus.conf import database, get_settings
from django_pgbus.exceptions import Snooze, TaskSuperseded, TaskTimeout, WorkerLost
from django_pgbus.postgres.cleanup import as_it_was
from django_pgbus.postgres.retrying import is_conflict, is_connection_loss, is_server_trouble
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks import constraints, lifecycle, tracing
from django_pgbus.tasks.batching import batch
from django_pgbus.tasks.execution import backoff, scope, sentry, sync_calls, unstorable
from django_pgbus.tasks.execution.awaiting import await_uncancelled, await_while_leased, await_with_timeout
from django_pgbus.tasks.execution.failures import Described, Scrub, describe, path_of, while_handling
from django_pgbus.tasks.execution.reporting import (
    announce,
    asend_safely,
    report_dead_letter,
    report_failed_attempt,
    send_safely,
)
from django_pgbus.tasks.execution.run_outcomes import (
    Done,
    HandBack,
    Outcome,
    Superseded,
    outcome_if_cancelled,
    outcome_if_skipped,
    outcome_of_failure,
    record_for_tracing,
)
from django_pgbus.tasks.execution.runnable import Call, Runnable, load
from django_pgbus.tasks.execution.running_result import history
from django_pgbus.tasks.execution.timeouts import Watch
from django_pgbus.tasks.outcomes import GaveUp, PutOff, Success

__all__ = ["NOT_NOW", "Done", "Executor", "HandBack", "Outcome", "Run", "Superseded", "announce"]

# A stored traceback omits its leading frames in these modules, so that it starts in the project's code.
_OWN_MODULES: Final = (__name__, await_with_timeout.__module__, asend_safely.__module__)

CONFLICT_TRIES: Final = 3
NOT_NOW: Final = 5.0  # seconds until a job is tried again that could not be started, through no fault of its own


class Executor:
    """Runs deliveries for one worker; holds nothing of a run."""

    def __init__(self, *, worker: str, watch: Watch, armed: Callable[[], None] = lambda: None) -> None:
        self._worker = worker
        self._watch = watch
        self._armed = armed  # called when a run with a timeout begins

    # --- the steps ------------------------------------------------------------------------------------

    def prepare(self, delivery: Delivery) -> Run | Outcome:
        """Return a run ready to be called, or the outcome of a delivery that cannot run."""
        limit = get_settings().MAX_ATTEMPTS
        try:
            runnable = load(delivery)
        except BaseException as error:
            if (spent := self._spent(delivery, limit)) is not None:
                return spent
            return self._failed_before(Run(self, delivery, Call(delivery, None, time.monotonic())), error, limit)
        limit = runnable.policy.max_attempts
        if (spent := self._spent(delivery, limit)) is not None:
            return spent
        call = Call(delivery, runnable, time.monotonic())
        run = Run(self, delivery, call)
        try:
            if delivery.not_picked_up is not None:
                if is_server_trouble(delivery.not_picked_up):
                    return self.not_now(run, "pick-up", delivery.not_picked_up)
                raise delivery.not_picked_up
            runnable.open(call, self._worker)
            constraints.of(delivery.constraints)  # What cannot be read cannot have been kept: a failed attempt.
        except BaseException as error:
            return self._failed_before(run, error, limit)
        delivery.started_at = call.began
        delivery.started = True
        return run

    def run(self, run: Run) -> Outcome:
        """Call a sync function and return what it came to."""
        if (instead := outcome_if_skipped(run.delivery)) is not None:
            return instead
        if not tracing.hooks:
            return self._run(run)
        with tracing.running_delivery(run.delivery) as about:
            return record_for_tracing(about, self._run(run))

    def _run(self, run: Run) -> Outcome:
        runnable, call = run.runnable, run.call
        if run.delivery.batch is not None:
            batch.running.set(run.delivery.batch)
        runnable.enter(call)
        send_safely(runnable.begins, call)
        call.began = time.monotonic()
        try:
            if runnable.policy.transactional:
                return self._run_transactional(run)
            value = self._call(run)
            if type(value) is CoroutineType:
                value = self._await_returned(run, value)
            encoded = "null" if value is None else _encoded(run, value)
        except BaseException as error:
            return self._after(run, error)
        return self._succeeded(run, value, encoded)

    async def arun(self, run: Run) -> Outcome:
        """Await an async function and return what it came to; being cancelled once it has ended changes nothing."""
        if (instead := outcome_if_skipped(run.delivery)) is not None:
            return instead
        if not tracing.hooks:
            return await self._arun(run)
        with tracing.running_delivery(run.delivery) as about:
            return record_for_tracing(about, await self._arun(run))

    async def _arun(self, run: Run) -> Outcome:
        runnable, call = run.runnable, run.call
        if run.delivery.batch is not None:
            batch.running.set(run.delivery.batch)
        runnable.enter(call)
        try:
            await asend_safely(runnable.abegins(call))
            value = await self._acall(run)
            encoded = "null" if value is None else _encoded(run, value)
        except BaseException as error:
            # Cancelled, whatever it raises then: a clean-up may fail, a library raise an error of its own instead.
            if (instead := outcome_if_cancelled(run.call)) is not None:
                return instead
            return await await_uncancelled(sync_to_async(self._after)(run, error))
        ended = time.monotonic()
        with contextlib.suppress(asyncio.CancelledError):
            await asend_safely(runnable.asucceeds(call, value))
        return Success(delivery=run.delivery, result=encoded, ran_for=ended - run.began, ended=ended)

    # --- calling --------------------------------------------------------------------------------------

    def _call(self, run: Run) -> Any:
        runnable, call = run.runnable, run.call
        positional, timeout = runnable.positional(call), runnable.policy.timeout
        if timeout is None and run.delivery.constraints is None:
            return runnable.func(*positional, **call.kwargs)
        self._watch.arm(run.delivery, timeout)
        try:
            self._armed()
            return runnable.func(*positional, **call.kwargs)
        finally:
            try:
                self._watch.disarm()
            except (TaskTimeout, TaskSuperseded):  # At the last moment, perhaps before anything was disarmed.
                self._watch.disarm()  # It is raised once at most.
                raise

    async def _acall(self, run: Run) -> Any:
        runnable, call = run.runnable, run.call
        call.began = time.monotonic()
        positional, timeout = runnable.positional(call), runnable.policy.timeout
        calls = sync_calls.noted()
        with self._watch.awaiting(run.delivery, timeout, self._armed):
            async with scope.stoppable(timeout):
                try:
                    return await await_with_timeout(timeout, runnable.func(*positional, **call.kwargs))
                finally:
                    if calls:
                        await await_uncancelled(sync_calls.ended(calls))

    def _await_returned(self, run: Run, coroutine: Awaitable[Any]) -> Any:
        """
        Await what a sync function returned, as a plain decorator around an async function does.

        Its ORM calls come back to this thread, and so into the transaction of a transactional task.
        """
        timeout = run.runnable.policy.timeout
        left = None if timeout is None else max(0.0, run.began + timeout - time.monotonic())
        with self._watch.awaiting(run.delivery, left, self._armed):
            return async_to_sync(await_while_leased)(
                run.delivery, await_with_timeout(left, coroutine, declared=timeout)
            )

    def _run_transactional(self, run: Run) -> Outcome:
        """
        Call the function and settle its message in one transaction: its effects happen exactly once, or not at all.

        A conflict rolls back and runs again without costing an attempt. After a lost connection the outcome is
        looked up and the function never run blindly again. What fails after the commit takes nothing back.
        """
        for tries in range(1, CONFLICT_TRIES + 1):
            committed = threading.Event()
            try:
                with contextlib.ExitStack() as hooks, transaction.atomic(using=database()):
                    transaction.on_commit(partial(self._committed, run, committed, hooks), using=database())
                    with as_it_was(database()):
                        value = self._call(run)
                        if type(value) is CoroutineType:
                            value = self._await_returned(run, value)
                    encoded = _encoded(run, value)
                    ended = time.monotonic()
                    success = Success(delivery=run.delivery, result=encoded, ran_for=ended - run.began, ended=ended)
                    if not _archived(run, success):
                        raise TaskSuperseded("Another delivery took over; this transaction is rolled back.")
                    run.delivery.ended = True  # A beat that finds it gone has not lost it.
            except BaseException as error:
                if committed.is_set():
                    announce(f"on_commit() of {run.delivery.task}", describe(error, scrub=_scrub_of(run)).exc_info)
                    break
                if not isinstance(error, OperationalError):
                    raise
                if is_conflict(error) and tries < CONFLICT_TRIES:
                    self._begin_anew(run)
                    continue
                if is_connection_loss(error) and self._settled_before(run):
                    break
                raise
            break
        send_safely(run.runnable.succeeds, run.call, value)
        return Done(delivery=run.delivery, ran_for=time.monotonic() - run.began)

    def _committed(self, run: Run, committed: threading.Event, hooks: contextlib.ExitStack) -> None:
        """Be the first hook of the commit; those of the function, which follow, get as much time as it had."""
        committed.set()
        hooks.enter_context(self._watch.awaiting(run.delivery, run.runnable.policy.timeout, self._armed))

    def _begin_anew(self, run: Run) -> None:
        """Read the message once more: a rollback does not take back what the function did to its arguments."""
        run.delivery.ended = False
        run.call.subject = None
        run.runnable.open(run.call, self._worker)
        run.runnable.enter(run.call)

    @staticmethod
    def _settled_before(run: Run) -> bool:
        for _ in range(10):
            connections[database()].close()
            try:
                return bool(lifecycle.settled_before([run.delivery]))
            except OperationalError:
                time.sleep(1.0)  # Unknown until the database is back; the lease bounds how long this may matter.
        return False

    # --- outcomes -------------------------------------------------------------------------------------

    def _succeeded(self, run: Run, value: Any, encoded: str) -> Outcome:
        ended = time.monotonic()
        send_safely(run.runnable.succeeds, run.call, value)
        return Success(delivery=run.delivery, result=encoded, ran_for=ended - run.began, ended=ended)

    def _after(self, run: Run, error: BaseException) -> Outcome:
        """Return the outcome of a run that raised."""
        if isinstance(error, TaskSuperseded):
            return Superseded(delivery=run.delivery, ran_for=time.monotonic() - run.began)
        if isinstance(error, Snooze):
            ended = time.monotonic()
            send_safely(signals.task_snoozed.send_robust, sender=type(self), delivery=run.delivery, delay=error.seconds)
            return PutOff(
                delivery=run.delivery,
                delay=error.seconds,
                reason="snoozed",
                error=None,
                ran_for=ended - run.began,
                ended=ended,
            )
        if isinstance(error, TaskTimeout):
            send_safely(signals.task_timed_out.send_robust, sender=type(self), delivery=run.delivery, hard=False)
        return self._failed(run, error, run.runnable.policy.max_attempts)

    def _failed_before(self, run: Run, error: BaseException, limit: int) -> Outcome:
        """Return what an attempt leads to that failed before its function could be called."""
        if not tracing.hooks:
            return self._failed(run, error, limit)
        with tracing.running_delivery(run.delivery) as about:
            return record_for_tracing(about, self._failed(run, error, limit))

    def _failed(self, run: Run, error: BaseException, limit: int) -> Outcome:
        """Return what a failed attempt leads to, whatever else fails meanwhile: another one, or a dead letter."""
        try:
            scrub = _scrub_of(run)
            failure = describe(error, *_OWN_MODULES, scrub=scrub)
            # Django's log line, and that of a receiver which raises, print the exception being handled.
            return while_handling(failure.exc_info, partial(self._judged, run, error, failure, limit))
        except BaseException as worse:  # What an exception or an argument is to say of itself is the job's own code.
            announce("handling of a failed attempt", worse)
            return self._plainly_failed(run, error)

    def _judged(self, run: Run, error: BaseException, failure: Described, limit: int) -> Outcome:
        """Return what a failed attempt leads to, as the job's own code wants it, and say so."""
        ended = time.monotonic()
        delivery, runnable, call = run.delivery, run.call.runnable, run.call
        if runnable is not None:
            runnable.remember(call, failure.path, failure.traceback)
        delay: float | None = None
        reason = "exhausted"
        if delivery.attempts < limit:
            delay = None if run.returned else self._delay(run, error)
            reason = "retry" if delay is not None else "gave_up"
        if delay is not None:
            report_failed_attempt(type(self), call, error, failure, delay)
        else:
            report_dead_letter(type(self), call, error, failure, reason)
        return outcome_of_failure(run.call, self._entry(run, error, failure.traceback), delay, reason, ended)

    def _plainly_failed(self, run: Run, error: BaseException) -> Outcome:
        """Return what a failed attempt leads to by the defaults alone: nothing of the job's own code is called again."""
        delivery, runnable = run.delivery, run.call.runnable
        limit = runnable.policy.max_attempts if runnable is not None else get_settings().MAX_ATTEMPTS
        # Not its traceback: nobody can tell any more what in it is sensitive.
        text = f"{path_of(error)} (traceback omitted: a second error occurred while recording it; see the worker log)"
        entry = self._entry(run, error, text)
        if delivery.attempts >= limit or run.returned:
            return outcome_of_failure(
                run.call, entry, None, "exhausted" if delivery.attempts >= limit else "gave_up", time.monotonic()
            )
        return outcome_of_failure(run.call, entry, backoff.default_delay(delivery.attempts), "retry", time.monotonic())

    def not_now(self, run: Run, part: str, error: Exception) -> Outcome:
        """Return a snooze for a run that `part` could not start: handed back, it would be claimed again at once."""
        announce(part, error)
        return self._after(run, Snooze(NOT_NOW))

    def without_outcome(self, run: Run, error: BaseException) -> Outcome:
        """Return what a run comes to that was ended by `error` before anybody could say what it had come to."""
        announce("end of a run", error)
        if isinstance(error, TaskSuperseded):
            return Superseded(delivery=run.delivery, ran_for=time.monotonic() - run.began)
        return outcome_if_cancelled(run.call) or self._plainly_failed(run, error)

    @staticmethod
    def _delay(run: Run, error: BaseException) -> float | None:
        runnable = run.call.runnable
        own = runnable.policy.backoff if runnable is not None else None
        failures = run.delivery.attempts
        try:
            subject = runnable.subject_of(run.call) if own is not None and runnable is not None else None
            return backoff.delay(own, error, subject, failures, path=run.delivery.task, scrub=_scrub_of(run))
        except BaseException as left:  # Who heard that it is broken has exited.
            announce(signals.RECEIVER, left)
            return backoff.default_delay(failures)

    def _spent(self, delivery: Delivery, limit: int) -> GaveUp | None:
        """Return the outcome of a message that has no attempt left: it is not run once more."""
        if delivery.attempts <= limit:
            return None
        lost = WorkerLost(f"{delivery.task} has no attempts left, and no worker recorded its final failure.")
        with sentry.reported_once(lost, sentry.about_job(delivery)):
            send_safely(
                signals.task_dead_lettered.send_robust,
                sender=type(self),
                delivery=delivery,
                exception=None,
                reason="exhausted",
                traceback=_last_traceback(delivery),
                exc_info=None,
                logged=False,
            )
        return GaveUp(
            delivery=delivery, reason="exhausted", error=None, ran_for=0.0, ended=time.monotonic(), not_run=True
        )

    # --- what is said of a run ------------------------------------------------------------------------

    def _entry(self, run: Run, error: BaseException, text: str) -> dict[str, Any]:
        return {
            "exception": path_of(error),
            "traceback": text,
            "worker": self._worker,
            "attempt": run.delivery.attempts,
        }


@dataclass(slots=True)
class Run:
    """One delivery on its way through the steps."""

    executor: Executor
    delivery: Delivery
    call: Call
    returned: bool = False  # The function returned, but its result cannot be stored: a retry would repeat its effects.

    @property
    def runnable(self) -> Runnable:
        """Return what the code says of it; only once it is loaded."""
        assert self.call.runnable is not None
        return self.call.runnable

    @property
    def began(self) -> float:
        """Return the monotonic time at which it began."""
        return self.call.began

    def sync(self) -> Outcome:
        """Run it in this thread, with nothing left over from another run in its context."""
        try:
            return scope.fresh_context().run(self.executor.run, self)
        except BaseException as error:  # An interrupt at the last moment, or a mistake here: never the thread's end.
            return self.executor.without_outcome(self, error)


def _encoded(run: Run, value: Any) -> str:
    """Return the result as JSON, or raise InvalidPayload and rule out another attempt."""
    try:
        return run.runnable.encoded(value)
    except BaseException as error:  # A lazy value or a custom mapping runs the project's code here.
        problem = unstorable.bad_result(error)
    run.returned = True
    raise problem


def _archived(run: Run, success: Success) -> bool:
    """Archive a transactional run and return whether it still had its lease. Raises InvalidPayload as `_encoded` does."""
    try:
        return bool(lifecycle.succeed([success], success.ended))
    except DatabaseError as error:
        if not unstorable.is_refusal(error):
            raise
        run.returned = True
        raise unstorable.refused_result(error) from None


def _scrub_of(run: Run) -> Scrub | None:
    """Return the function that masks the secrets of a run, or None if it declares none."""
    runnable = run.call.runnable
    return partial(runnable.scrubbed, call=run.call) if runnable is not None and runnable.policy.sensitive else None


def _last_traceback(delivery: Delivery) -> str:
    errors = history(delivery.errors).errors
    return f"{errors[-1].exception_class_path}: {errors[-1].traceback}" if errors else ""
