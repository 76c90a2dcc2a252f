"""
Run one claimed job and return its outcome.

    check attempts -> import the function -> decode the arguments -> call -> outcome

A failure in any step fails this attempt, with a readable reason, and does not affect other jobs. The outcome is a value
such as `Success`, `Rescheduled` (run again later) or `DeadLettered` (dead letter), which another thread of the worker, the
completer, writes to the database.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections.abc import Awaitable, Callable
from functools import partial
from types import CoroutineType
from typing import Any, Final

from asgiref.sync import async_to_sync, sync_to_async
from django.db import OperationalError, transaction

from django_pgbus import signals
from django_pgbus.batches import batch
from django_pgbus.conf import database, get_settings
from django_pgbus.exceptions import JobCancelled, Snooze, TaskSuperseded, TaskTimeout, WorkerLost
from django_pgbus.jobs import constraints
from django_pgbus.jobs.document import NO_OPTIONS, PLAIN_PREFIX, for_error_entry, options_in
from django_pgbus.jobs.outcomes import Cancelled, DeadLettered, Success
from django_pgbus.postgres.cleanup import restore_connections
from django_pgbus.postgres.retrying import is_conflict, is_connection_loss, is_server_trouble
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks import tracing
from django_pgbus.tasks.execution import awaiting, backoff, outcomes, reporting, scope, threads, wrapping
from django_pgbus.tasks.execution.awaiting import (
    await_uncancelled,
    await_while_leased,
    await_with_timeout,
    caught_cancellation,
)
from django_pgbus.tasks.execution.failures import FailureDescription, describe, path_of, while_handling
from django_pgbus.tasks.execution.job_run import (
    JobRun,
    aencoded_result,
    archived,
    encoded_result,
    forbids_retry,
    scrub_of,
    settled_before,
)
from django_pgbus.tasks.execution.outcomes import (
    Committed,
    Outcome,
    Requeued,
    StepPending,
    Superseded,
    WorkerStopping,
    outcome_if_cancelled,
    outcome_if_skipped,
    outcome_of_failure,
    record_for_tracing,
    snoozed,
)
from django_pgbus.tasks.execution.reporting import (
    asend_safely,
    masked,
    report_dead_letter,
    report_error,
    report_failed_attempt,
    send_safely,
)
from django_pgbus.tasks.execution.runnable import Call, load
from django_pgbus.tasks.execution.running_result import history
from django_pgbus.tasks.execution.timeouts import INTERRUPTS, TimeoutWatch
from django_pgbus.tasks.masking import Masked

__all__ = ["START_RETRY_SECONDS", "Committed", "Executor", "JobRun", "Outcome", "Requeued", "Superseded"]

# A stored traceback omits its leading frames in these modules, so that it starts in the project's code.
_OWN_MODULES: Final = (
    __name__,
    JobRun.__module__,
    wrapping.__name__,
    await_with_timeout.__module__,
    asend_safely.__module__,
)

MAX_CONFLICT_TRIES: Final = 3
# Seconds to delay a job that could not start for a reason outside the job, such as a database error.
START_RETRY_SECONDS: Final = 5.0


class Executor:
    """Runs the jobs of one worker. It keeps no per-job state, so all job threads share it."""

    def __init__(self, *, worker: str, watch: TimeoutWatch, armed: Callable[[], None] = lambda: None) -> None:
        self._worker = worker
        self._watch = watch
        self._on_armed = armed  # called when a run with a timeout begins
        threads.install()

    # --- running ---------------------------------------------------------------------------------------

    def prepare(self, delivery: Delivery) -> JobRun | Outcome:
        """Load the job's function and decode its arguments. Return a `JobRun`, or the outcome if the job cannot run."""
        options = NO_OPTIONS if delivery.payload.startswith(PLAIN_PREFIX) else options_in(delivery.payload)
        try:
            runnable = load(delivery)
        except BaseException as error:
            limit = options.max_attempts or get_settings().MAX_ATTEMPTS
            if delivery.attempts > limit:
                return self._exhausted(delivery)
            return self._failed_before_call(
                JobRun(self, delivery, Call(delivery, None, time.monotonic())), error, limit
            )
        if options is not NO_OPTIONS:
            runnable = runnable.for_options(options)
        limit = runnable.policy.max_attempts
        if delivery.attempts > limit:
            return self._exhausted(delivery)
        call = Call(delivery, runnable, time.monotonic())
        run = JobRun(self, delivery, call)
        try:
            if delivery.not_picked_up is not None:
                if is_server_trouble(delivery.not_picked_up):
                    return self.snooze_unstarted(run, "pick-up", delivery.not_picked_up)
                raise delivery.not_picked_up
            runnable.open(call, self._worker)
            if delivery.constraints is not None:
                # Raises if the stored key or limit is unreadable. It was not enforced then, so the job must not run.
                constraints.read(delivery.constraints)
            if runnable.has_middleware:
                wrapping.attach(call, runnable)
        except BaseException as error:
            return self._failed_before_call(run, error, limit)
        if options is not NO_OPTIONS and outcomes.expires_within(call, 0.0):
            return outcomes.expire(type(self), call)
        delivery.started_at = call.began
        delivery.started = True
        return run

    def run(self, run: JobRun) -> Outcome:
        """Call a sync function and return the outcome."""
        if (outcome := outcome_if_skipped(run.delivery)) is not None:
            return outcome
        threads.job_began(run.delivery)
        try:
            if not tracing.hooks:
                return self._run(run)
            with tracing.running_delivery(run.delivery) as trace:
                return record_for_tracing(trace, self._run(run))
        finally:
            threads.job_ended(run.delivery)

    def _run(self, run: JobRun) -> Outcome:
        runnable, call = run.runnable, run.call
        if run.delivery.batch is not None:
            batch.running.set(run.delivery.batch)
        runnable.enter(call)
        send_safely(runnable.send_started, call)
        call.began = time.monotonic()
        try:
            if call.layers:
                ended = wrapping.run_inside(call, partial(self._attempt, run), self._watch, self._on_armed)
            else:
                ended = self._attempt(run)
        except BaseException as error:
            return self._outcome_of_exception(run, error)
        if not isinstance(ended, tuple):
            return ended
        now = time.monotonic()
        send_safely(runnable.send_succeeded, call, ended[0])
        return Success(run.delivery, ended[1], now - call.began, now)

    def _attempt(self, run: JobRun) -> tuple[Any, str] | Outcome:
        """Call a sync function. Return its value and the value's JSON, or the outcome of a transactional job."""
        if run.runnable.policy.transactional:
            return self._run_transactional(run)
        value = self._call(run)
        if type(value) is CoroutineType:
            value = self._await_returned(run, value)
        if run.delivery.cancel_seen or run.delivery.halt is not None:
            raise run.delivery.halt or JobCancelled
        return value, encoded_result(run, value)

    async def arun(self, run: JobRun) -> Outcome:
        """Await an async function and return the outcome. Cancellation has no effect once the function has ended."""
        if (outcome := outcome_if_skipped(run.delivery)) is not None:
            return outcome
        threads.job_began(run.delivery)
        try:
            if not tracing.hooks:
                return await self._arun(run)
            with tracing.running_delivery(run.delivery) as trace:
                return record_for_tracing(trace, await self._arun(run))
        finally:
            threads.job_ended(run.delivery)

    async def _arun(self, run: JobRun) -> Outcome:
        runnable, call = run.runnable, run.call
        if run.delivery.batch is not None:
            batch.running.set(run.delivery.batch)
        runnable.enter(call)
        try:
            await asend_safely(runnable.asend_started(call))
            value = await self._acall(run)
            if run.delivery.discard and (run.delivery.cancel_seen or caught_cancellation()):
                raise JobCancelled
            if run.delivery.halt is not None:
                raise run.delivery.halt
            encoded = await aencoded_result(run, value)
        except BaseException as error:
            # Check for cancellation whatever the exception is: a cancelled job's cleanup can fail, or a library can wrap
            # the error.
            if (outcome := outcome_if_cancelled(run.call)) is not None:
                return outcome
            return await await_uncancelled(sync_to_async(self._outcome_of_exception)(run, error))
        ended = time.monotonic()
        with contextlib.suppress(asyncio.CancelledError):
            await asend_safely(runnable.asend_succeeded(call, value))
        return Success(delivery=run.delivery, result=encoded, ran_for=ended - run.began, ended=ended)

    # --- calling --------------------------------------------------------------------------------------

    def _call(self, run: JobRun) -> Any:
        runnable, call = run.runnable, run.call
        positional, timeout = runnable.positional(call), runnable.policy.timeout
        delivery = run.delivery
        armed = timeout is not None or delivery.constraints is not None
        if armed:
            self._watch.arm(delivery, timeout and timeout - call.entered_in)
        try:
            delivery.thread = threading.get_ident()
            if armed:
                self._on_armed()
            # The job was cancelled before `thread` was set, when `TimeoutWatch.force` could not yet interrupt this
            # thread.
            if delivery.discard:
                raise JobCancelled
            return runnable.func(*positional, **call.kwargs)
        finally:
            # Clear `thread` before reading `interrupt`. A thread that cancels this job sets `interrupt` before reading
            # `thread`, so at least one of the two threads sees the other's write.
            delivery.thread = 0
            if armed or delivery.interrupt:
                try:
                    if delivery.interrupt:
                        self._watch.disarm_forced()
                    else:
                        self._watch.disarm()
                except INTERRUPTS:
                    # The timeout or cancellation was raised just as the function ended, and may have cut the disarm()
                    # call short.
                    self._watch.disarm()  # A run is interrupted at most once, so this second call completes.
                    raise

    async def _acall(self, run: JobRun) -> Any:
        runnable, call = run.runnable, run.call
        call.began = time.monotonic()
        positional, timeout = runnable.positional(call), runnable.policy.timeout
        calls = awaiting.start_recording()
        with self._watch.awaiting(run.delivery, timeout, self._on_armed):
            async with scope.stoppable(timeout):
                try:
                    return await await_with_timeout(timeout, runnable.func(*positional, **call.kwargs))
                finally:
                    if calls:
                        await await_uncancelled(awaiting.wait_for_running(calls))

    def _await_returned(self, run: JobRun, coroutine: Awaitable[Any]) -> Any:
        """
        Await a coroutine that a sync function returned. A sync decorator on an async function does that.

        The coroutine's ORM calls run in this thread, and so inside the transaction of a transactional task.
        """
        timeout = run.runnable.policy.timeout
        remaining = None if timeout is None else max(0.0, run.began + timeout - time.monotonic())
        with self._watch.awaiting(run.delivery, remaining, self._on_armed):
            return async_to_sync(await_while_leased)(
                run.delivery, await_with_timeout(remaining, coroutine, declared=timeout)
            )

    def _run_transactional(self, run: JobRun) -> Outcome:
        """
        Call the function and archive its job in one transaction, so that its writes happen at most once.

        After a deadlock or serialization failure, the function runs again without using an attempt. After a lost
        connection, the database is asked whether the commit happened. An error after the commit does not fail the job.
        """
        for tries in range(1, MAX_CONFLICT_TRIES + 1):
            committed = threading.Event()
            try:
                with contextlib.ExitStack() as hooks, transaction.atomic(using=database()):
                    transaction.on_commit(partial(self._on_commit, run, committed, hooks), using=database())
                    with restore_connections(database()):
                        value = self._call(run)
                        if type(value) is CoroutineType:
                            value = self._await_returned(run, value)
                    if run.delivery.cancel_seen:
                        raise JobCancelled
                    encoded = encoded_result(run, value)
                    ended = time.monotonic()
                    success = Success(delivery=run.delivery, result=encoded, ran_for=ended - run.began, ended=ended)
                    if not archived(run, success):
                        raise TaskSuperseded("The job lost its lease, so its transaction is rolled back.")
                    # The job's row was archived on purpose: the heartbeat must not report a lost lease.
                    run.delivery.ended = True
            except BaseException as error:
                if committed.is_set():
                    report_error(f"on_commit() of {run.delivery.task}", describe(error, scrub=scrub_of(run)).exc_info)
                    break
                if not isinstance(error, OperationalError):
                    raise
                if is_conflict(error) and tries < MAX_CONFLICT_TRIES:
                    self._reload_arguments(run)
                    continue
                if is_connection_loss(error) and self._settled_before(run):
                    break
                raise
            break
        send_safely(run.runnable.send_succeeded, run.call, value)
        return Committed(delivery=run.delivery, ran_for=time.monotonic() - run.began)

    _settled_before = staticmethod(settled_before)  # The test helpers override it.

    def _on_commit(self, run: JobRun, committed: threading.Event, hooks: contextlib.ExitStack) -> None:
        """Record the commit, and restart the timeout for the task's on_commit hooks, which run after this one."""
        committed.set()
        hooks.enter_context(self._watch.awaiting(run.delivery, run.runnable.policy.timeout, self._on_armed))

    def _reload_arguments(self, run: JobRun) -> None:
        """Decode the arguments again for a rerun after a rollback, because the function may have mutated them."""
        run.delivery.ended = False
        run.call.subject = None
        run.runnable.open(run.call, self._worker)
        run.runnable.enter(run.call)

    # --- outcomes -------------------------------------------------------------------------------------

    def _outcome_of_exception(self, run: JobRun, error: BaseException) -> Outcome:
        """Return the outcome of a run that raised."""
        if run.delivery.halt is not None:
            error = run.delivery.halt
        if isinstance(error, TaskSuperseded):
            return Superseded(delivery=run.delivery, ran_for=time.monotonic() - run.began)
        if run.delivery.discard and (run.delivery.cancel_seen or isinstance(error, JobCancelled)):
            # The job was cancelled. Once it has been told so, treat any exception as the cancellation rather than as a
            # failure, because a library can wrap JobCancelled in another exception.
            return Cancelled(delivery=run.delivery, ran_for=time.monotonic() - run.began)
        if (seconds := backoff.snooze_seconds(error, run.delivery.delivery)) is not None:
            return snoozed(type(self), run.call, seconds)
        if isinstance(error, StepPending):
            return snoozed(type(self), run.call, error.seconds, error.wait)
        if isinstance(error, WorkerStopping):
            return outcome_if_cancelled(run.call) or Requeued(
                delivery=run.delivery, ran_for=time.monotonic() - run.began
            )
        if isinstance(error, TaskTimeout):
            send_safely(signals.task_timed_out.send_robust, sender=type(self), delivery=run.delivery, hard=False)
        return self._failed(run, error, run.runnable.policy.max_attempts)

    def _failed_before_call(self, run: JobRun, error: BaseException, limit: int) -> Outcome:
        """Return the outcome of an attempt that failed before its function could be called."""
        if not tracing.hooks:
            return self._failed(run, error, limit)
        with tracing.running_delivery(run.delivery) as trace:
            return record_for_tracing(trace, self._failed(run, error, limit))

    def _failed(self, run: JobRun, error: BaseException, limit: int) -> Outcome:
        """Return a retry or a dead letter for a failed attempt, even if handling the failure raises too."""
        try:
            scrub = scrub_of(run)
            failure = describe(error, *_OWN_MODULES, scrub=scrub)
            # Django logs sys.exc_info(), both for a failed task and for a receiver that raises.
            return while_handling(failure.exc_info, partial(self._retry_or_dead_letter, run, error, failure, limit))
        except BaseException as second_error:
            # Formatting an exception or an argument runs the project's code, which may raise.
            shown = masked(second_error, run.delivery)
            while_handling(shown, partial(report_error, "handling of a failed attempt", shown))
            stand_in = Masked(_omitted(error))
            failure = FailureDescription(path_of(error), _omitted(error), stand_in)
            return while_handling(stand_in, partial(self._failed_with_defaults, run, error, failure))

    def _retry_or_dead_letter(
        self, run: JobRun, error: BaseException, failure: FailureDescription, limit: int
    ) -> Outcome:
        """Choose between a retry and a dead letter using the job's backoff function, and send the signals."""
        ended = time.monotonic()
        delivery, runnable, call = run.delivery, run.call.runnable, run.call
        if runnable is not None:
            runnable.remember(call, failure.path, failure.traceback)
        delay: float | None = None
        reason = "exhausted"
        if forbids_retry(run, error):
            reason = "gave_up"
        elif delivery.attempts < limit:
            delay = None if run.returned else self._retry_delay(run, error)
            reason = "retry" if delay is not None else "gave_up"
        if delay is not None and outcomes.expires_within(call, delay):
            return outcomes.expire(type(self), call, failure, self._error_entry(run, error, failure.traceback))
        if delay is not None:
            report_failed_attempt(type(self), call, error, failure, delay)
        else:
            report_dead_letter(type(self), call, error, failure, reason)
        return outcome_of_failure(run.call, self._error_entry(run, error, failure.traceback), delay, reason, ended)

    def _failed_with_defaults(
        self, run: JobRun, error: BaseException, failure: FailureDescription | None = None
    ) -> Outcome:
        """Choose between a retry and a dead letter using the default backoff. Send the signals if given a `failure`."""
        delivery, runnable = run.delivery, run.call.runnable
        limit = runnable.policy.max_attempts if runnable is not None else get_settings().MAX_ATTEMPTS
        delay, reason = None, "exhausted" if delivery.attempts >= limit else "gave_up"
        if not (delivery.attempts >= limit or run.returned or forbids_retry(run, error)):
            delay, reason = backoff.default_delay(delivery.attempts), "retry"
        if failure is not None:
            if runnable is not None:
                send_safely(runnable.remember, run.call, failure.path, failure.traceback)
            if delay is not None:
                send_safely(report_failed_attempt, type(self), run.call, error, failure, delay)
            else:
                send_safely(report_dead_letter, type(self), run.call, error, failure, reason)
        entry = self._error_entry(run, error, _omitted(error))
        return outcome_of_failure(run.call, entry, delay, reason, time.monotonic())

    def snooze_unstarted(self, run: JobRun, part: str, error: Exception) -> Outcome:
        """
        Log that the job could not be started, and return an outcome that delays it so that it is not claimed again at once.

        `part` names the step of the worker that failed.
        """
        report_error(part, error)
        return self._outcome_of_exception(run, Snooze(START_RETRY_SECONDS))

    def outcome_after_internal_error(self, run: JobRun, error: BaseException) -> Outcome:
        """Return the outcome for a run in which `error` escaped the normal error handling."""
        report_error("end of a run", masked(error, run.delivery))
        if isinstance(error, TaskSuperseded):
            return Superseded(delivery=run.delivery, ran_for=time.monotonic() - run.began)
        return outcome_if_cancelled(run.call) or self._failed_with_defaults(run, error)

    @staticmethod
    def _retry_delay(run: JobRun, error: BaseException) -> float | None:
        runnable = run.call.runnable
        declared = runnable.policy.backoff if runnable is not None else None
        failures = run.delivery.attempts
        try:
            subject = runnable.subject_of(run.call) if declared is not None and runnable is not None else None
            return backoff.delay(declared, error, subject, failures, path=run.delivery.task, scrub=scrub_of(run))
        except BaseException as receiver_error:  # A receiver of the `backoff_broken` signal raised SystemExit.
            report_error(signals.RECEIVER, receiver_error)
            return backoff.default_delay(failures)

    def _exhausted(self, delivery: Delivery) -> DeadLettered:
        """Return the outcome of a job that had already used all its attempts when it was claimed."""
        lost = WorkerLost(f"{delivery.task} has no attempts left, and no worker recorded its final failure.")
        with reporting.reported_once(lost, reporting.about_job(delivery)):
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
        return DeadLettered(
            delivery=delivery, reason="exhausted", error=None, ran_for=0.0, ended=time.monotonic(), not_run=True
        )

    def _error_entry(self, run: JobRun, error: BaseException, text: str) -> dict[str, Any]:
        return {
            "exception": path_of(error),
            "traceback": text,
            "worker": self._worker,
            "attempt": run.delivery.attempts,
            **for_error_entry(run.delivery.payload),
        }


def _omitted(error: BaseException) -> str:
    """Return the text that replaces a traceback whose secrets could not be masked."""
    return f"{path_of(error)} (traceback omitted: a second error occurred while recording it; see the worker log)"


def _last_traceback(delivery: Delivery) -> str:
    errors = history(delivery.errors).errors
    return f"{errors[-1].exception_class_path}: {errors[-1].traceback}" if errors else ""
