"""
Run one claimed job and return its outcome.

    check attempts -> import the function -> decode the arguments -> call -> outcome

A failure in any step fails this attempt, with a readable reason, and does not affect other jobs. The outcome is a value
such as `Success`, `Rescheduled` (run again later) or `DeadLettered` (dead letter), which another thread of the worker, the
completer, writes to the database.

An error in the worker's own code, at any step, goes to `Executor.outcome_after_internal_error()`, which always returns an
outcome. A job without one would have its lease renewed forever.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import threading
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from functools import partial
from types import CoroutineType
from typing import Any, Final

from asgiref.sync import async_to_sync, sync_to_async
from django.db import DatabaseError, Error, OperationalError, connections, transaction

from django_pgbus import signals
from django_pgbus.conf import database, get_settings
from django_pgbus.exceptions import JobCancelled, Snooze, TaskSuperseded, TaskTimeout, WorkerLost
from django_pgbus.execution import (
    awaiting,
    backoff,
    outcomes,
    reporting,
    scope,
    shortages,
    stop_signal,
    threads,
    waiting,
    wrapping,
)
from django_pgbus.execution.awaiting import (
    await_uncancelled,
    await_while_leased,
    await_with_timeout,
    caught_cancellation,
)
from django_pgbus.execution.failures import FailureDescription, describe, path_of, while_handling
from django_pgbus.execution.outcomes import (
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
from django_pgbus.execution.reporting import asend_safely, masked, report_failure
from django_pgbus.execution.runnable import Call, Runnable, RunnableTask, load
from django_pgbus.execution.timeouts import Aborted, TimeoutWatch
from django_pgbus.formats.document import PLAIN_PREFIX, for_error_entry, has_chain, options_in
from django_pgbus.jobs import end, hooks
from django_pgbus.jobs.outcomes import EXPECTED, DeadLettered, Rescheduled, Success
from django_pgbus.postgres.cleanup import restore_connections
from django_pgbus.postgres.early_commit import has_reached_commit
from django_pgbus.postgres.retrying import is_conflict, is_connection_loss, is_server_trouble
from django_pgbus.queues.message import Delivery, StartGate, Stop
from django_pgbus.releases.needs import Need
from django_pgbus.signals import report_error, send_safely
from django_pgbus.tasks import late_binding, tracing
from django_pgbus.tasks.masking import Masked
from django_pgbus.tasks.results import history

__all__ = ["START_RETRY_SECONDS", "Committed", "Executor", "JobRun", "Outcome", "Requeued", "Superseded"]

# A stored traceback omits its leading frames in these modules, so that it starts in the project's code.
_OWN_MODULES: Final = (
    __name__,
    wrapping.__name__,
    await_with_timeout.__module__,
    asend_safely.__module__,
)

MAX_CONFLICT_TRIES: Final = 3
# Seconds to delay a job that could not start for a reason outside the job, such as a database error.
START_RETRY_SECONDS: Final = 5.0


@dataclass(slots=True)
class JobRun:
    """A job that is ready to be called."""

    executor: Executor
    delivery: Delivery
    call: Call
    # True if the function returned a result that cannot be stored. The job is then not retried, because a retry would
    # repeat its effects.
    returned: bool = False
    retry: outcomes.RetryAs | None = None
    is_excused: bool = False  # whether a feature has already excused this run's failure
    outcome: Outcome | None = None  # set by `decide()`

    @classmethod
    def unprepared(cls, executor: Executor, delivery: Delivery) -> JobRun:
        """Return the run of a job whose function is not loaded yet."""
        return cls(executor, delivery, Call(delivery, None, time.monotonic()))

    def decide(self, outcome: Outcome) -> Outcome:
        """Record and return the run's outcome, so that a later error, for example in tracing, cannot repeat the job."""
        self.outcome = outcome
        return outcome

    @property
    def runnable(self) -> Runnable:
        """Return the task or handler. It must already be loaded."""
        assert self.call.runnable is not None
        return self.call.runnable

    def sync(self) -> Outcome:
        """Run the job in this thread, in a fresh context that holds no variables of earlier jobs."""
        try:
            return scope.fresh_context().run(self.executor.run, self)
        except BaseException as error:  # A late timeout, or a bug in the executor, must not end the thread.
            return self.executor.outcome_after_internal_error(self, error)

    @property
    def max_attempts(self) -> int:
        """Return the job's limit on attempts, even if its function could not be imported."""
        if self.call.runnable is not None:
            return self.call.runnable.policy.max_attempts
        return options_in(self.delivery.payload).max_attempts or get_settings().MAX_ATTEMPTS

    @property
    def is_link(self) -> bool:
        """Return whether the job belongs to a chain."""
        return self.delivery.topic is None and has_chain(self.delivery.payload)

    def encode(self, value: Any) -> str:
        """
        Return the return value as JSON, and build the next link if the job is in a chain.

        If the value cannot be stored or passed to that link, raise InvalidPayload and prevent a retry.
        """
        if self.call.observers:
            self.call.value = value
        if self.delivery.constraints is not None:
            hooks.on_returned(self.delivery)
        try:
            text = "null" if value is None else self.runnable.encoded(value)
            if self.is_link:
                hooks.on_link_returned(self.delivery, text)
            return text
        except BaseException as error:
            # Encoding a lazy value or a custom mapping runs the project's code, which may raise anything.
            problem = outcomes.bad_result(error)
        self.returned = True
        raise problem

    def note_work_done(self) -> None:
        """Tell the features that the job's function has done its work for now, and asks to wait."""
        if self.delivery.constraints is not None:
            self.delivery.waits_after_work = True
            hooks.on_returned(self.delivery)

    def forbids_retry(self, error: BaseException) -> bool:
        """
        Return whether `error` rules out a retry, because it is GiveUp or `retry_on` and `no_retry_on` exclude it.

        An error that was raised before the job's function was called never rules out a retry. A workflow is not retried
        either once a step has used its own `max_attempts`.
        """
        if self.delivery.workflow is not None and self.delivery.workflow.gives_up:
            return True
        return self.call.started and not self.runnable.policy.retries(error)

    def ask_for_excuse(self, error: BaseException, *, may_retry: bool = True) -> bool:
        """Tell the features that the job's function has raised `error`, and return whether the job keeps its attempt."""
        if self.is_excused or self.delivery.constraints is None or not self.call.started or self.returned:
            return self.is_excused
        return any(hooks.excuses(self.delivery, error, may_retry=may_retry))

    def archive(self, success: Success) -> bool:
        """Archive a transactional job and return whether it still had its lease. Raises InvalidPayload like `encode`."""
        try:
            return end.complete_transactional(success, may_commit=True)
        except DatabaseError as error:
            # A deferred constraint fails at the commit, and is about the task's own writes.
            if not outcomes.is_rejected_data(error) or has_reached_commit():
                raise
            self.returned = True
            raise outcomes.refused_result(error) from None


class Executor:
    """Runs the jobs of one worker. It keeps no per-job state, so all job threads share it."""

    waits_for_code = True

    def __init__(self, *, worker: str, watch: TimeoutWatch, armed: Callable[[], None] = lambda: None) -> None:
        self._worker = worker
        self._watch = watch
        self._on_armed = armed  # called when a run with a timeout begins
        threads.install()

    # --- running ---------------------------------------------------------------------------------------

    def prepare(self, delivery: Delivery) -> JobRun | Outcome:
        """Load the job's function and decode its arguments. Return a `JobRun`, or the outcome if the job cannot run."""
        run = JobRun(self, delivery, Call(delivery, None, time.monotonic()))
        try:
            return self._prepare(run)
        except BaseException as error:
            return self.outcome_after_internal_error(run, error)

    def _prepare(self, run: JobRun) -> JobRun | Outcome:
        delivery, call = run.delivery, run.call
        try:
            runnable = call.runnable = load(delivery)
        except BaseException as error:
            call.began = time.monotonic()
            if (outcome := self._awaiting(run, waiting.need_after(error, delivery))) is not None:
                return outcome
            if delivery.attempts > run.max_attempts:
                return self._exhausted(delivery)
            return self._failed_before_call(run, error)
        if delivery.attempts > runnable.policy.max_attempts and not _was_never_loaded(delivery):
            return self._exhausted(delivery)
        call.began = time.monotonic()
        try:
            if delivery.not_picked_up is not None:
                if is_server_trouble(delivery.not_picked_up):
                    return self.snooze_unstarted(run, "pick-up", delivery.not_picked_up)
                raise delivery.not_picked_up
            if (outcome := self._open(run, runnable)) is not None:
                return outcome
            if (runnable.rules or delivery.constraints is not None) and (outcome := self._bind_late(run, runnable)):
                return outcome
            if runnable.has_middleware:
                wrapping.attach(call, runnable)
        except BaseException as error:
            return self._failed_before_call(run, error)
        if not delivery.payload.startswith(PLAIN_PREFIX) and outcomes.expires_within(call, 0.0):
            return outcomes.expire(type(self), call)
        if delivery.constraints is not None and not all(hooks.may_start(delivery)):
            return Requeued(delivery=delivery, ran_for=0.0)
        delivery.started_at = call.began
        delivery.started = call.started = True
        return run

    def _open(self, run: JobRun, runnable: Runnable) -> Outcome | None:
        """Decode the job's arguments. Return an outcome if the job must wait for another release."""
        try:
            runnable.open(run.call, self._worker)
        except Exception as error:
            if (need := runnable.lacks(run.call, error)) and (outcome := self._awaiting(run, need)):
                return outcome
            raise
        return self._awaiting(run, need) if (need := runnable.lacks(run.call, None)) else None

    def _bind_late(self, run: JobRun, runnable: Runnable) -> Outcome | None:
        """
        Give the job the rules that it lacks, and return an outcome if they must admit it first.

        This raises if a stored key or limit is unreadable. It was not enforced then, so the job must not run.
        """
        call, task = run.call, runnable.task if isinstance(runnable, RunnableTask) else None
        try:
            is_parked = late_binding.bind_late(run.delivery, call.args, call.kwargs, runnable.rules, task)
        except OperationalError as error:
            return self.snooze_unstarted(run, "binding of new rules", error)
        return Requeued(delivery=run.delivery, ran_for=0.0) if is_parked else None

    def _awaiting(self, run: JobRun, need: Need) -> Outcome | None:
        """Return the outcome of a job that waits for code which this process lacks, or None if it does not wait."""
        try:
            return waiting.outcome_if_awaited(type(self), run.call, need) if self.waits_for_code else None
        except Error as error:
            return self.snooze_unstarted(run, "look-up of the releases", error)

    def run(self, run: JobRun) -> Outcome:
        """Call a sync function and return the outcome."""
        if (outcome := outcome_if_skipped(run.delivery)) is not None:
            return outcome
        threads.job_began(run.delivery)
        attempt = self._run_observed if run.call.observers else self._run
        try:
            if not tracing.hooks:
                run.outcome = attempt(run)
                return run.outcome
            with tracing.running_delivery(run.delivery) as trace:
                return record_for_tracing(trace, run.decide(attempt(run)))
        finally:
            threads.job_ended(run.delivery)

    def _run_observed(self, run: JobRun) -> Outcome:
        outcome = run.decide(self._run(run))
        wrapping.send_outcome(run.call, outcome, self._watch, self._on_armed)
        return outcome

    def _run(self, run: JobRun) -> Outcome:
        runnable, call = run.runnable, run.call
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
        if run.delivery.ended:  # See `Runnable.may_commit_outcome`.
            run.outcome = Committed(delivery=run.delivery, ran_for=now - call.began)
        else:
            run.outcome = Success(run.delivery, ended[1], now - call.began, now)
        send_safely(runnable.send_succeeded, call, ended[0])
        return run.outcome

    def _attempt(self, run: JobRun) -> tuple[Any, str] | Outcome:
        """Call a sync function. Return its value and the value's JSON, or the outcome of a transactional job."""
        if run.runnable.policy.transactional:
            return self._run_transactional(run)
        if run.delivery.start is not None:
            _wait_for_token(run.call, run.delivery.start)
        value = self._call(run)
        if type(value) is CoroutineType:
            value = self._await_returned(run, value)
        if run.delivery.cancel_seen or run.delivery.halt is not None:
            raise run.delivery.halt or JobCancelled
        return value, run.encode(value)

    async def arun(self, run: JobRun) -> Outcome:
        """Await an async function and return the outcome. Cancellation has no effect once the function has ended."""
        if (outcome := outcome_if_skipped(run.delivery)) is not None:
            return outcome
        threads.job_began(run.delivery)
        attempt = self._arun_observed if run.call.observers else self._arun
        try:
            if not tracing.hooks:
                return run.decide(await attempt(run))
            with tracing.running_delivery(run.delivery) as trace:
                return record_for_tracing(trace, run.decide(await attempt(run)))
        finally:
            threads.job_ended(run.delivery)

    async def _arun_observed(self, run: JobRun) -> Outcome:
        outcome = run.decide(await self._arun(run))
        await await_uncancelled(sync_to_async(wrapping.send_outcome)(run.call, outcome, self._watch, self._on_armed))
        return outcome

    async def _arun(self, run: JobRun) -> Outcome:
        runnable, call = run.runnable, run.call
        runnable.enter(call)
        try:
            await asend_safely(runnable.asend_started(call))
            if run.delivery.start is not None:
                await _await_token(call, run.delivery.start)
            value = await self._acall(run)
            if run.delivery.discard and (run.delivery.cancel_seen or caught_cancellation()):
                raise JobCancelled
            if run.delivery.halt is not None:
                raise run.delivery.halt
            # A link uses a thread, because the next link's key functions may query the database.
            encoded = await await_uncancelled(sync_to_async(run.encode)(value)) if run.is_link else run.encode(value)
        except BaseException as error:
            # Check for cancellation whatever the exception is: a cancelled job's cleanup can fail, or a library can wrap
            # the error.
            if (outcome := outcome_if_cancelled(run.call)) is not None:
                return outcome
            return await await_uncancelled(sync_to_async(self._outcome_of_exception)(run, error))
        ended = time.monotonic()
        success = run.decide(Success(run.delivery, encoded, ended - call.began, ended))
        with contextlib.suppress(asyncio.CancelledError):
            await asend_safely(runnable.asend_succeeded(call, value))
        return success

    # --- calling --------------------------------------------------------------------------------------

    def _call(self, run: JobRun) -> Any:
        runnable, call = run.runnable, run.call
        positional, timeout = runnable.positional(call), runnable.policy.timeout
        delivery = run.delivery
        armed = timeout is not None or delivery.constraints is not None
        if armed:
            self._watch.arm(delivery, timeout and timeout - call.entered_in, runnable.policy)
        try:
            delivery.thread = threading.get_ident()
            if timeout is not None or runnable.policy.soft_timeout is not None or delivery.superseded:
                self._on_armed()
            # The job was cancelled before `thread` was set, when `TimeoutWatch.force` could not yet interrupt this
            # thread.
            if delivery.discard:
                raise JobCancelled
            return awaiting.call_with_steps(delivery, runnable.func, *positional, **call.kwargs)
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
                except BaseException:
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
                    coroutine = awaiting.await_with_steps(run.delivery, runnable.func(*positional, **call.kwargs))
                    return await await_with_timeout(timeout, coroutine)
                finally:
                    if calls:
                        await await_uncancelled(awaiting.wait_for_running(calls))

    def _await_returned(self, run: JobRun, coroutine: Awaitable[Any]) -> Any:
        """
        Await a coroutine that a sync function returned. A sync decorator on an async function does that.

        The coroutine's ORM calls run in this thread, and so inside the transaction of a transactional task.
        """
        timeout = run.runnable.policy.timeout
        remaining = None if timeout is None else max(0.0, run.call.began + timeout - time.monotonic())
        coroutine = awaiting.await_with_steps(run.delivery, coroutine)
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
                if tries == 1 and run.delivery.start is not None:
                    # Connect first. Connecting after the token is spent would make the job start too late for its limit.
                    connections[database()].cursor().close()
                    _wait_for_token(run.call, run.delivery.start)
                with contextlib.ExitStack() as limits, transaction.atomic(using=database()):
                    transaction.on_commit(partial(self._on_commit, run, committed, limits), using=database())
                    with restore_connections(database()):
                        value = self._call(run)
                        if type(value) is CoroutineType:
                            value = self._await_returned(run, value)
                    if run.delivery.cancel_seen:
                        raise JobCancelled
                    encoded = run.encode(value)
                    ended = time.monotonic()
                    success = Success(
                        delivery=run.delivery, result=encoded, ran_for=ended - run.call.began, ended=ended
                    )
                    if not run.archive(success):
                        raise TaskSuperseded("The job lost its lease, so its transaction is rolled back.")
                    # The job's row was archived on purpose: the heartbeat must not report a lost lease.
                    run.delivery.ended = True
            except BaseException as error:
                if committed.is_set():
                    report_error(f"on_commit() of {run.delivery.task}", describe(error, scrub=run.call.scrub).exc_info)
                    break
                if not isinstance(error, OperationalError):
                    raise
                if is_conflict(error) and tries < MAX_CONFLICT_TRIES:
                    self._reload_arguments(run)
                    continue
                if is_connection_loss(error) and not shortages.behind(error) and self._settled_before(run):
                    break
                raise
            break
        send_safely(run.runnable.send_succeeded, run.call, value)
        return Committed(delivery=run.delivery, ran_for=time.monotonic() - run.call.began)

    def _settled_before(self, run: JobRun) -> bool:
        """Reconnect and return whether the job was archived before the connection was lost."""
        for _ in range(10):
            connections[database()].close()
            try:
                return bool(end.settled_before([run.delivery]))
            except OperationalError:
                # Wait for the database to come back. The tries are limited, because the answer no longer matters once the
                # job's lease has expired.
                time.sleep(1.0)
        return False

    def _on_commit(self, run: JobRun, committed: threading.Event, limits: contextlib.ExitStack) -> None:
        """Record the commit, and restart the timeout for the task's on_commit hooks, which run after this one."""
        committed.set()
        limits.enter_context(self._watch.awaiting(run.delivery, run.runnable.policy.timeout, self._on_armed))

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
        if isinstance(error, Aborted):
            error = error.reason(run.delivery)
        if isinstance(error, outcomes.RetryAs):
            run.retry = error
            return self._failed(run, error.error)
        if isinstance(error, TaskSuperseded):
            return Superseded(delivery=run.delivery, ran_for=time.monotonic() - run.call.began)
        # Once the job has been told of its cancellation, treat any exception as that rather than as a failure, because a
        # library can wrap JobCancelled in another exception.
        is_told = run.delivery.cancel_seen or isinstance(error, JobCancelled)
        if is_told and run.delivery.stop is not Stop.SHUTDOWN and (stopped := outcome_if_cancelled(run.call)):
            return stopped
        if (seconds := backoff.snooze_seconds(error, run.delivery.delivery)) is not None:
            if isinstance(error, Snooze) and not isinstance(error, outcomes.NotCalled):
                run.note_work_done()
            is_excused = not isinstance(error, Snooze) and run.ask_for_excuse(error)
            return snoozed(type(self), run.call, 0.0 if is_excused else seconds)
        if isinstance(error, outcomes.StepExcused):
            run.is_excused, error = True, error.error
        if isinstance(error, StepPending):
            if (workflow := run.delivery.workflow) and workflow.has_finished_step and not workflow.has_failed_step:
                run.note_work_done()
            return snoozed(type(self), run.call, error.seconds, error.wait)
        if isinstance(error, outcomes.Restarting):
            return outcome_if_cancelled(run.call) or outcomes.restarted(run.call, error.successor)
        if isinstance(error, WorkerStopping) or (not run.returned and stop_signal.is_to_blame(run.delivery, error)):
            return outcome_if_cancelled(run.call) or Requeued(
                delivery=run.delivery, ran_for=time.monotonic() - run.call.began
            )
        if isinstance(error, TaskTimeout):
            send_safely(signals.task_timed_out.send_robust, sender=type(self), delivery=run.delivery, hard=False)
        return self._failed(run, error)

    def _failed_before_call(self, run: JobRun, error: BaseException) -> Outcome:
        """Return the outcome of an attempt that failed before its function could be called."""
        if not tracing.hooks:
            return self._failed(run, error)
        with tracing.running_delivery(run.delivery) as trace:
            return record_for_tracing(trace, run.decide(self._failed(run, error)))

    def _failed(self, run: JobRun, error: BaseException) -> Outcome:
        """Return a retry or a dead letter for a failed attempt, even if handling the failure raises too."""
        if run.call.observers:
            run.call.error = error
        try:
            failure = describe(error, *_OWN_MODULES, scrub=run.call.scrub)
            # Django logs sys.exc_info(), both for a failed task and for a receiver that raises.
            return while_handling(failure.exc_info, partial(self._retry_or_dead_letter, run, error, failure))
        except BaseException as second_error:
            # Formatting an exception or an argument runs the project's code, which may raise.
            shown = masked(second_error, run.delivery)
            while_handling(shown, partial(report_error, "handling of a failed attempt", shown))
            stand_in = Masked(_omitted(error))
            failure = FailureDescription(path_of(error), _omitted(error), stand_in)
            return while_handling(stand_in, partial(self._failed_with_defaults, run, error, failure))

    def _retry_or_dead_letter(self, run: JobRun, error: BaseException, failure: FailureDescription) -> Outcome:
        """Choose between a retry and a dead letter using the job's backoff function, and send the signals."""
        ended, call = time.monotonic(), run.call
        if call.runnable is not None:
            call.runnable.remember(call, failure.path, failure.traceback)
        if run.retry is not None:
            report_failure(type(self), call, error, failure, run.retry.delay, "retry")
            entry = self._error_entry(run, error, failure.traceback) | for_error_entry(run.retry.replacement.payload)
            return outcome_of_failure(call, entry, run.retry.delay, "retry", ended, run.retry)
        if run.delivery.is_expected:
            return outcome_of_failure(call, self._error_entry(run, error, failure.traceback), None, EXPECTED, ended)
        if not (run.returned or run.is_excused) and (shortage := shortages.excuse(run.delivery, error)):
            return self._postponed(run, shortage, self._error_entry(run, error, failure.traceback))
        forbidden, is_last = run.forbids_retry(error), run.delivery.attempts >= run.max_attempts
        if run.ask_for_excuse(error, may_retry=not forbidden):
            report_failure(type(self), call, error, failure, 0.0, "retry")
            entry = self._error_entry(run, error, failure.traceback) | {"excused": True}
            return outcome_of_failure(call, entry, 0.0, "snoozed", ended)
        delay = None if forbidden or is_last or run.returned else self._retry_delay(run, error)
        reason = "retry" if delay is not None else "exhausted" if is_last and not forbidden else "gave_up"
        entry = self._error_entry(run, error, failure.traceback)
        if delay is not None and outcomes.expires_within(call, delay):
            return outcomes.expire(type(self), call, failure, entry)
        report_failure(type(self), call, error, failure, delay, reason)
        return outcome_of_failure(call, entry, delay, reason, ended)

    def _postponed(self, run: JobRun, shortage: shortages.Shortage, entry: dict[str, Any]) -> Outcome:
        """Return the outcome of a run that is excused for a shortage. Its stored error counts the excuses."""
        count = shortages.excuses_used(run.delivery) + 1
        outcome = snoozed(type(self), run.call, shortages.delay_after(count))
        if not isinstance(outcome, Rescheduled):  # The job would expire before then.
            return outcome
        return replace(outcome, error=json.dumps(entry | {"shortages": count}), shortage=shortage.value)

    def _failed_with_defaults(self, run: JobRun, error: BaseException, failure: FailureDescription) -> Outcome:
        """Choose between a retry and a dead letter using the default backoff, and send the signals."""
        delivery, runnable = run.delivery, run.call.runnable
        limit = run.max_attempts
        delay, reason = None, "exhausted" if delivery.attempts >= limit else "gave_up"
        if run.retry is not None:
            delay, reason = run.retry.delay, "retry"
        elif not (delivery.attempts >= limit or run.returned or run.forbids_retry(error)):
            delay, reason = backoff.default_delay(delivery.attempts), "retry"
        entry = self._error_entry(run, error, failure.traceback)
        outcome = run.decide(outcome_of_failure(run.call, entry, delay, reason, time.monotonic(), run.retry))
        if runnable is not None:
            send_safely(runnable.remember, run.call, failure.path, failure.traceback)
        send_safely(report_failure, type(self), run.call, error, failure, delay, reason)
        return outcome

    def snooze_unstarted(self, run: JobRun, part: str, error: Exception) -> Outcome:
        """
        Log that the job could not be started, and return an outcome that delays it so that it is not claimed again at once.

        `part` names the step of the worker that failed.
        """
        report_error(part, error)
        return self._outcome_of_exception(run, outcomes.NotCalled(START_RETRY_SECONDS))

    def outcome_after_child_ended(self, delivery: Delivery, error: WorkerLost | TaskTimeout) -> Outcome:
        """Return the outcome of a job whose child of the process pool has died, or was killed, while it ran the job."""
        call = Call(delivery, None, delivery.started_at)
        run = JobRun(self, delivery, call)
        try:
            runnable = call.runnable = load(delivery)
            if (runnable.policy.transactional or runnable.may_commit_outcome) and self._settled_before(run):
                return Committed(delivery=delivery, ran_for=time.monotonic() - call.began)
            runnable.open(call, self._worker)
            delivery.is_logged = False  # The child could not log its own end.
            if runnable.has_middleware:
                wrapping.attach(call, runnable)
            # A crash is not an error of the function, so neither `retry_on` nor a breaker is asked about it.
            call.started = isinstance(error, TaskTimeout) or not runnable.policy.repeats_crashes
            if isinstance(error, TaskTimeout) and delivery.stop is None:
                send_safely(signals.task_timed_out.send_robust, sender=type(self), delivery=delivery, hard=True)
            outcome = run.decide(outcome_if_cancelled(call) or self._failed_before_call(run, error))
            if call.observers:
                wrapping.send_outcome(call, outcome, self._watch, self._on_armed)
        except BaseException as second_error:
            return self.outcome_after_internal_error(run, second_error)
        return outcome

    def outcome_after_internal_error(self, run: JobRun, error: BaseException) -> Outcome:
        """
        Return the outcome for a run in which `error` escaped the normal error handling. This never raises.

        An outcome that was already decided stands. Otherwise the attempt fails with `error`.
        """
        shown = masked(error, run.delivery)
        report_error("end of a run", shown)
        if run.outcome is not None:
            return run.outcome
        try:
            if isinstance(error, TaskSuperseded):
                return Superseded(delivery=run.delivery, ran_for=time.monotonic() - run.call.began)
            return outcome_if_cancelled(run.call) or while_handling(
                shown, partial(self._failed_with_defaults, run, error, describe(shown))
            )
        except BaseException as second_error:
            report_error("handling of a failed attempt", masked(second_error, run.delivery))
            return run.outcome or self._last_resort(run, error, shown)

    def _last_resort(self, run: JobRun, error: BaseException, shown: BaseException) -> Outcome:
        """Fail the attempt without the payload, the hooks or the retry rules, because one of them may be what raises."""
        delivery, runnable, settings, now = run.delivery, run.call.runnable, get_settings(), time.monotonic()
        entry = {"exception": path_of(error), "traceback": _omitted(error)}
        stored = json.dumps(entry | {"worker": self._worker, "attempt": delivery.attempts})
        ending: dict[str, Any] = {"delivery": delivery, "error": stored, "ran_for": now - run.call.began, "ended": now}
        is_last = delivery.attempts >= (runnable.policy.max_attempts if runnable else settings.MAX_ATTEMPTS)
        if not (is_last or run.returned):
            return Rescheduled(delay=settings.BACKOFF_BASE, reason="retry", **ending)
        reason = "exhausted" if is_last else "gave_up"
        send_safely(reporting.report_without_run, delivery, shown, reason)
        return DeadLettered(reason=reason, **ending)

    @staticmethod
    def _retry_delay(run: JobRun, error: BaseException) -> float | None:
        runnable = run.call.runnable
        declared = runnable.policy.backoff if runnable is not None else None
        failures = run.delivery.attempts
        try:
            subject = runnable.subject_of(run.call) if declared is not None and runnable is not None else None
            return backoff.delay(declared, error, subject, failures, path=run.delivery.task, scrub=run.call.scrub)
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
        entry = outcomes.error_entry(run.delivery, error, text, self._worker)
        return entry | ({"never_loaded": True} if run.call.runnable is None and _was_never_loaded(run.delivery) else {})


def _wait_for_token(call: Call, gate: StartGate) -> None:
    """
    Return at a moment at which the job's rate limit lets it start, or else snooze the job.

    This comes after the signals and the middleware, whose duration would otherwise move the start.
    """
    while (wait := gate.spend()) != 0:
        if wait is not None:
            time.sleep(wait)
        elif not gate.reserve():
            raise outcomes.NotCalled(0)
        _require_runnable(call)
    call.began = time.monotonic()


async def _await_token(call: Call, gate: StartGate) -> None:
    """See _wait_for_token()."""
    while (wait := gate.spend()) != 0:
        if wait is not None:
            await asyncio.sleep(wait)
        elif not await await_uncancelled(sync_to_async(gate.reserve)()):
            raise outcomes.NotCalled(0)
        _require_runnable(call)


def _require_runnable(call: Call) -> None:
    """Raise if the job was cancelled, lost its lease or expired while it waited for a token."""
    if call.delivery.may_be_taken_over(time.monotonic()):
        raise TaskSuperseded("The job lost its lease while it waited for its rate limit.")
    if call.delivery.stop is Stop.CANCELLED:
        raise JobCancelled
    if outcomes.expires_within(call, 0.0):
        raise outcomes.NotCalled(0)


def _omitted(error: BaseException) -> str:
    """Return the text that replaces a traceback whose secrets could not be masked."""
    return f"{path_of(error)} (traceback omitted: a second error occurred while recording it; see the worker log)"


def _was_never_loaded(delivery: Delivery) -> bool:
    """
    Return whether every earlier attempt, if any, failed to import the job's function.

    A worker without the function cannot know its `max_attempts`, and may have retried the job beyond that limit.
    """
    before = delivery.attempts - 1
    entries = history(delivery.errors).entries
    return not before or any(entry.get("never_loaded") and entry.get("attempt") == before for entry in entries)


def _last_traceback(delivery: Delivery) -> str:
    errors = history(delivery.errors).errors
    return f"{errors[-1].exception_class_path}: {errors[-1].traceback}" if errors else ""
