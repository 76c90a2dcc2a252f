"""
Run one claimed job and return its outcome.

`Executor.prepare()` takes the steps up to the start, and `Executor.run()` those from there to the outcome. They are apart
because an async job moves to the event loop between them, where `Executor.arun()` takes the same steps as `run()`.

A failure in any step fails this attempt, and does not affect other jobs. Even an error in the worker's own code leads to an
outcome, because a job without one would have its lease renewed forever.

On a `Delivery`, `discard` says that the job has a cancel request, and `interrupt` that this request has `force=True`.
An invocation's `observers` are the middleware that defines `on_outcome()`. A token is a rate limit's permission for one
start. The watch (`TimeoutWatch`) interrupts a job's thread when the job times out or loses its lease.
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
from django.db import Error, OperationalError, connections, transaction

from django_pgbus.conf import database
from django_pgbus.exceptions import JobCancelled, TaskSuperseded, TaskTimeout, WorkerLost
from django_pgbus.runtime.execution import (
    aborting,
    awaiting,
    concluding,
    deciding,
    endings,
    outcomes,
    scope,
    shortages,
    thread_calls,
    threads,
    waiting,
    wrapping,
)
from django_pgbus.runtime.execution.awaiting import (
    await_uncancelled,
    await_while_leased,
    await_with_timeout,
    caught_cancellation,
)
from django_pgbus.runtime.execution.failures import describe
from django_pgbus.runtime.execution.job_run import JobRun
from django_pgbus.runtime.execution.outcomes import (
    Committed,
    Outcome,
    Requeued,
    Superseded,
    outcome_if_skipped,
    outcome_if_stopped,
    record_for_tracing,
)
from django_pgbus.runtime.execution.reporting import asend_safely, masked
from django_pgbus.runtime.execution.runnable import Fate, Invocation, Runnable, RunnableTask, load
from django_pgbus.runtime.execution.timeouts import TimeoutWatch, aborting_queries
from django_pgbus.signals import call_safely, report_error, send_safely
from django_pgbus.storage.formats.document import PLAIN_PREFIX
from django_pgbus.storage.jobs import end, hooks
from django_pgbus.storage.jobs.constraints import parse_or_empty
from django_pgbus.storage.jobs.outcomes import Rescheduled, Success
from django_pgbus.storage.postgres.cleanup import restore_connections
from django_pgbus.storage.postgres.pinning import pinned_connection
from django_pgbus.storage.postgres.retrying import is_conflict, is_connection_loss, is_server_trouble
from django_pgbus.storage.queues.message import Delivery, StartGate, Stop
from django_pgbus.storage.releases.needs import Need
from django_pgbus.tasks import late_binding, tracing

__all__ = ["START_RETRY_SECONDS", "Committed", "Executor", "JobRun", "Outcome", "Requeued", "Superseded"]

# How often one attempt calls a transactional function whose transaction ends in a deadlock or a serialization failure.
MAX_CONFLICT_TRIES: Final = 3
# While the database is unreachable, a run keeps asking whether its commit has happened.
COMMIT_CHECK_TRIES: Final = 10
COMMIT_CHECK_PAUSE_SECONDS: Final = 1.0
# Seconds to delay a job that could not start for a reason outside the job, such as a database error.
START_RETRY_SECONDS: Final = 5.0
_NO_SPAN: Final = contextlib.nullcontext()


class Executor:
    """Runs the jobs of one worker. It keeps no per-job state, so all job threads share it."""

    # Whether a job whose code this process lacks may wait for a worker with another release. The test helpers turn it off.
    waits_for_code = True

    def __init__(self, *, worker: str, watch: TimeoutWatch, on_deadline_set: Callable[[], None] = lambda: None) -> None:
        """`on_deadline_set` wakes the thread that enforces the time limits in `watch`."""
        self.worker_id = worker
        self._watch = watch
        self._wake_watch = on_deadline_set

        threads.install()

    # --- A whole run ----------------------------------------------------------------------------------

    def prepare(self, delivery: Delivery) -> JobRun | Outcome:
        """Return a `JobRun` that is ready to be called, or the outcome of the first step that stops the job."""
        run = JobRun(self, delivery, Invocation(delivery, runnable=None, began=time.monotonic()))
        try:
            # Each step returns None to go on, or an outcome that stops the job. The last one returns the run itself.
            prepared = (
                self._load_function(run)
                or deciding.after_earlier_attempts(run)
                or self._build_invocation(run)
                or self._check_may_start(run)
                or self._mark_started(run)
            )
            if isinstance(prepared, JobRun):
                return prepared
            return self._conclude_in_fresh_context(run, prepared)
        except BaseException as error:
            return self.outcome_after_internal_error(run, error)

    def run(self, run: JobRun) -> Outcome:
        """Call a sync function and return the outcome."""
        # The job may have lost its lease, or been cancelled, while it waited for this thread.
        skipped = outcome_if_skipped(run.delivery)
        if skipped is not None:
            return skipped

        threads.job_began(run.delivery)
        try:
            if not tracing.hooks:
                return self._run_steps(run)
            with tracing.running_delivery(run.delivery) as trace:
                outcome = self._run_steps(run)
                return record_for_tracing(trace, outcome) if trace else outcome
        finally:
            threads.job_ended(run.delivery)

    def _run_steps(self, run: JobRun) -> Outcome:
        self._announce_start(run)

        invocation = run.invocation
        try:
            # Keep the layers out of local variables: error trackers show those, and the layers hold captured context.
            returned = self._attempt_in_middleware(run) if invocation.layers else self._attempt(run)
        except BaseException as error:
            outcome = run.record_outcome(deciding.after_exception(run, error))
        else:
            outcome = self._succeed(run, returned)

        # A plain success, which no receiver or middleware waits for, has nothing left to report.
        if invocation.send_ending or invocation.observers:
            self.conclude(run, outcome)
        return outcome

    async def arun(self, run: JobRun) -> Outcome:
        """
        Await an async function and return the outcome. Cancellation has no effect once the function has ended.

        This is the twin of `run()` and `_run_steps()`. It differs because the event loop must not block, and because the
        worker stops an async job by cancelling its asyncio task, which can happen at any `await`.
        """
        # The job may have lost its lease, or been cancelled, while it waited for the event loop.
        skipped = outcome_if_skipped(run.delivery)
        if skipped is not None:
            return skipped

        threads.job_began(run.delivery)
        try:
            # Async jobs share this thread, so only the asyncio task tells them apart.
            threads.move_to_task(run.delivery)
            span = tracing.running_delivery(run.delivery) if tracing.hooks else _NO_SPAN
            with span as trace:
                run.runnable.enter(run.invocation)
                try:
                    # The start is announced inside the `try`, because the job can be cancelled while a receiver runs.
                    await asend_safely(run.runnable.asend_started(run.invocation))
                    value, encoded = await self._aattempt(run)
                except BaseException as error:
                    outcome = run.record_outcome(await self._aafter_exception(run, error))
                else:
                    outcome = await self._asucceed(run, value, encoded)

                # Send what is left to report from a thread, because receivers and middleware may query the database.
                if run.invocation.send_ending or run.invocation.observers:
                    await await_uncancelled(sync_to_async(self.conclude)(run, outcome))
                return record_for_tracing(trace, outcome) if trace else outcome
        finally:
            threads.job_ended(run.delivery)

    def conclude(self, run: JobRun, outcome: Outcome) -> Outcome:
        """Record, report and return the run's outcome. This never raises, and reports a run only once."""
        invocation = run.invocation
        run.record_outcome(outcome)

        # `concluding.conclude()` clears these three attributes, so concluding the run again finds nothing to do.
        if invocation.send_ending or invocation.send_timeout or invocation.observers:
            try:
                with self.middleware_limit(run):
                    concluding.conclude(invocation, outcome)
            except BaseException as error:
                report_error(concluding.REPORT_PART_IN_LOG, masked(error, run.delivery))
        return outcome

    def _conclude_in_fresh_context(self, run: JobRun, outcome: Outcome) -> Outcome:
        """
        Conclude a run whose function was not called, or whose context is gone.

        Receivers expect `current_job()` to work as it does after any other run, so this sets it first.
        """
        context = scope.fresh_context()
        if run.invocation.runnable is not None:  # Otherwise the function could not be imported.
            with contextlib.suppress(BaseException):  # `enter()` may be the step whose error is being reported.
                context.run(run.invocation.runnable.enter, run.invocation)
        return context.run(self.conclude, run, outcome)

    def middleware_limit(self, run: JobRun) -> contextlib.AbstractContextManager[None]:
        """
        Apply the job's hard time limit to a report or a backoff function that runs in middleware.

        Both enter the middleware again, after the function's own timeout has ended. A job without middleware gets no limit.
        """
        runnable = run.invocation.runnable
        timeout = None
        if runnable is not None and runnable.has_middleware:
            timeout = runnable.policy.timeout
        return self._watch.under_hard_limit(run.delivery, timeout, self._wake_watch)

    # --- The steps of prepare(), which return None to go on ---------------------------------------------

    def _load_function(self, run: JobRun) -> Outcome | None:
        try:
            run.invocation.runnable = load(run.delivery)
        except BaseException as error:
            run.invocation.began = time.monotonic()  # The time of an import is not part of the job's run time.

            # During a deployment, another worker may have the code, so waiting comes before failing.
            return (
                self._wait_for_code(run, waiting.need_after_load_error(error, run.delivery))
                or deciding.after_earlier_attempts(run)
                or deciding.after_error_outside_function(run, error)
            )
        return None

    def _build_invocation(self, run: JobRun) -> Outcome | None:
        delivery = run.delivery
        runnable = run.runnable
        run.invocation.began = time.monotonic()  # The time of an import is not part of the job's run time.
        try:
            if delivery.not_picked_up is not None:
                return self._after_failed_pick_up(run, delivery.not_picked_up)

            outcome = self._wait_for_middleware(run) or self._decode_arguments(run, runnable)
            if outcome is not None:
                return outcome

            # Say a deployment has given the task a limit or `on_failure`, which jobs enqueued earlier lack. A job's
            # stored constraints can also say that its rules were left for the worker to add.
            if runnable.rules or runnable.has_failure_task or delivery.constraints is not None:
                outcome = self._add_new_rules(run, runnable)
                if outcome is not None:
                    return outcome

            if runnable.has_middleware:
                wrapping.attach(run.invocation, runnable)
        except BaseException as error:
            return deciding.after_error_outside_function(run, error)
        return None

    def _check_may_start(self, run: JobRun) -> Outcome | None:
        delivery = run.delivery
        invocation = run.invocation

        # A plain payload has only arguments, and so no deadline. Testing for that first spares most jobs the parsing.
        if not delivery.payload.startswith(PLAIN_PREFIX) and outcomes.expires_within(invocation, 0.0):
            invocation.observers = ()  # Middleware is told only of jobs that have run.
            return outcomes.expire(run.sender, invocation)

        # A feature may have begun to hold the job back while it waited for a thread.
        if delivery.constraints and parse_or_empty(delivery.constraints).rules and not all(hooks.may_start(delivery)):
            invocation.observers = ()
            return Requeued(delivery=delivery, ran_for=0.0)
        return None

    def _mark_started(self, run: JobRun) -> JobRun:
        # The heartbeat and the supervisor learn of the start from these, so that a crash counts as an attempt.
        run.delivery.started_at = run.invocation.began
        run.delivery.started = True

        run.invocation.has_reached_function = True
        return run

    def _decode_arguments(self, run: JobRun, runnable: Runnable) -> Outcome | None:
        """Return an outcome if only another release can take the arguments, and the job waits for it."""
        try:
            runnable.open(run.invocation, self.worker_id)
        except Exception as error:
            # The payload may be valid for another release. If the job cannot wait for one, the error fails the attempt.
            need = runnable.missing_code(run.invocation, error)
            if need:
                outcome = self._wait_for_code(run, need)
                if outcome is not None:
                    return outcome
            raise

        # Say a newer release has added a parameter to the task. The payload is valid, but this function would reject it.
        need = runnable.missing_code(run.invocation, error=None)
        if need:
            return self._wait_for_code(run, need)
        return None

    def _wait_for_middleware(self, run: JobRun) -> Outcome | None:
        """Return an outcome if the job has context that only the middleware of another release can restore."""
        for need in waiting.missing_middleware(run.delivery):
            outcome = self._wait_for_code(run, need)
            if outcome is not None:
                return outcome
        return None

    def _add_new_rules(self, run: JobRun, runnable: Runnable) -> Outcome | None:
        """
        Requeue a job that lacks a rule of its task, such as a new concurrency limit. Return None if the job may run.

        The claim has not enforced that rule, so the job must not run until it has been checked against it. Raise if a
        stored rule is unreadable, because the job may then exceed that limit. Also raise if adding has failed too often.
        """
        try:
            new_constraints = runnable.bind_new_rules(run.invocation)
            if not new_constraints:
                # The job may still lack the task's `on_failure`. That holds no job back, so it is stored without a requeue.
                _add_failure_task(run)
        except OperationalError as error:
            return self._delay_after_rules_error(run, "binding of new rules", error)
        if not new_constraints:
            return None

        expired = self._expire_or_raise_if_out_of_tries(run)
        if expired is not None:
            return expired
        return Requeued(delivery=run.delivery, ran_for=0.0, gained=new_constraints)

    def _after_failed_pick_up(self, run: JobRun, error: Exception) -> Outcome:
        """
        A job without its slot, uniqueness key or event claim must not run.

        If the server is at fault, for example with a full disk, delay the job. Otherwise raise, which fails the attempt.
        """
        # The arguments have not been decoded yet, nor the middleware attached, and a report needs both.
        run.invocation = concluding.rebuild_invocation(run.delivery, self.worker_id)
        if not is_server_trouble(error):
            raise error

        outcome = self._delay_after_rules_error(run, "pick-up", error)
        run.invocation.observers = ()  # Middleware is told only of jobs that have run.
        return outcome

    def _delay_after_rules_error(self, run: JobRun, failed_step: str, error: Exception) -> Outcome:
        """Delay a job, without using an attempt, because a database error has kept its rules from being applied."""
        report_error(failed_step, error)

        expired = self._expire_or_raise_if_out_of_tries(run)
        if expired is not None:
            return expired

        # `delayed` is the outcome to store, because it counts the failed tries. `snoozed()` is called only to prepare the
        # report and to check the deadline: it ends a job that would expire during the delay.
        delayed = deciding.after_failed_binding(run.delivery, error)
        snoozed_or_expired = outcomes.snoozed(run.sender, run.invocation, delayed.delay)
        if isinstance(snoozed_or_expired, Rescheduled):
            return delayed
        return snoozed_or_expired

    def _expire_or_raise_if_out_of_tries(self, run: JobRun) -> Outcome | None:
        """
        Keep a job whose rules cannot be applied from coming back forever. Return None if it may be tried again.

        Return an outcome if the job has expired meanwhile. Raise, which fails the attempt, after too many tries.
        """
        # Each failure to apply the rules was stored as an uncounted retry, and shares its count with those of shortages.
        failed_tries = shortages.uncounted_retries_used(run.delivery)

        # A job whose rules keep failing never reaches the check of its deadline in `_check_may_start()`.
        if failed_tries > 0 and outcomes.expires_within(run.invocation, 0.0):
            return outcomes.expire(run.sender, run.invocation)

        if failed_tries > shortages.MAX_UNCOUNTED_RETRIES:
            raise OperationalError(f"The job's rules could not be applied in {failed_tries} tries; see the worker log.")
        return None

    def _wait_for_code(self, run: JobRun, need: Need) -> Outcome | None:
        """
        Return an outcome that leaves the job to a release with the code that this one lacks, or None if it cannot wait.

        `need` names that code, such as a task that cannot be imported here or a parameter that it does not take.
        """
        if not self.waits_for_code:
            return None
        try:
            return waiting.outcome_if_job_waits(run.sender, run.invocation, need)
        except Error as error:
            # The database could not say whether another release has the code. That must not cost the job an attempt.
            return self.snooze_unstarted(run, "look-up of the releases", error)

    # --- The steps of run() and arun() ----------------------------------------------------------------

    def _announce_start(self, run: JobRun) -> None:
        runnable = run.runnable
        runnable.enter(run.invocation)
        send_safely(runnable.send_started, run.invocation)
        # The receivers' time counts towards neither the run time nor the timeout.
        run.invocation.began = time.monotonic()

    def _attempt_in_middleware(self, run: JobRun) -> tuple[Any, str] | Outcome:
        """The middleware encloses the whole attempt, and thus also a transactional job's commit."""
        return wrapping.run_inside(run.invocation, partial(self._attempt, run), self._watch, self._wake_watch)

    def _attempt(self, run: JobRun) -> tuple[Any, str] | Outcome:
        """Call a sync function. Return its value and the value's JSON, or the outcome of a transactional job."""
        delivery = run.delivery
        if run.runnable.policy.transactional:
            return self._run_transactional(run)

        if (gate := delivery.start) is not None:
            _wait_for_token(run.invocation, gate)

        value = self._call(run)
        if type(value) is CoroutineType:  # A sync decorator on an async function returns its coroutine.
            value = self._await_returned(run, value)

        # Say the step `sleep()` has raised to suspend the run, and the function has caught that and returned. The
        # exception still decides the outcome.
        if delivery.halt is not None:
            raise delivery.halt

        # A function that has learned of its cancellation may have returned early, so its value is no success.
        if delivery.cancel_seen:
            raise JobCancelled

        return value, run.encode(value)

    async def _aattempt(self, run: JobRun) -> tuple[Any, str]:
        """
        Await an async function. Return its value and the value's JSON.

        The sync twin is `_attempt()`. Comments below explain two differences from it, and these are the others:

        - An async task cannot be transactional, because Django's transactions are sync.
        - A coroutine that the function returns is not awaited. It means a missing `await`, so `encode()` rejects it.
        - The middleware encloses only the function, because it must run under the function's asyncio timeout. It is
          therefore entered after the wait for a token, which must not count towards that timeout.
        """
        delivery = run.delivery
        if (gate := delivery.start) is not None:
            await _await_token(run.invocation, gate)

        value = await self._acall(run)

        # The function may have caught the exception with which a step ends the run. It still decides the outcome.
        if delivery.halt is not None:
            raise delivery.halt

        # A function that has learned of its cancellation may have returned early, so its value is no success. An async
        # function may have caught CancelledError instead. That error has other causes too, so a cancel request must exist.
        if delivery.discard and (delivery.cancel_seen or caught_cancellation()):
            raise JobCancelled

        # In a chain, `encode()` builds the next link, whose key functions may query the database. That needs a thread.
        if run.is_in_chain:
            return value, await await_uncancelled(sync_to_async(run.encode)(value))
        return value, run.encode(value)

    async def _aafter_exception(self, run: JobRun, error: BaseException) -> Outcome:
        # The worker cancels an async job's task after a cancel request, a lost lease or a shutdown. Check for those
        # whatever the exception is: a cancelled job's cleanup can fail, or a library can wrap the error.
        stopped = outcome_if_stopped(run.invocation)
        if stopped is not None:
            return stopped

        # Use a thread, because the decision calls the project's backoff function, which may query the database.
        return await await_uncancelled(sync_to_async(deciding.after_exception)(run, error))

    def _succeed(self, run: JobRun, returned: tuple[Any, str] | Outcome) -> Outcome:
        """`returned` is the function's value with its JSON, or a transactional job's outcome."""
        if not isinstance(returned, tuple):
            # A transactional job has already reported its success, after its commit.
            return run.record_outcome(returned)

        value, encoded = returned
        invocation = run.invocation
        now = time.monotonic()
        if run.delivery.ended:  # The function has stored the job's outcome itself.
            run.outcome = Committed(delivery=run.delivery, ran_for=now - invocation.began)
        else:
            run.outcome = Success(run.delivery, encoded, now - invocation.began, now)

        if invocation.observers or run.runnable.has_success_receivers():
            # The project must hear only of a success that will be stored, which `conclude()` checks first.
            invocation.defer_ending(endings.succeeded, invocation, value)
        elif invocation.result_or_event is not None and not aborting.is_in_doubt(run.delivery, now):
            # The signal can at most lead to a log line about the TaskResult or Event. That is not worth a query, so it is
            # enough that this process believes it still has the lease. If no such object was built, nothing is sent.
            endings.succeeded(invocation, value)
        return run.outcome

    async def _asucceed(self, run: JobRun, value: Any, encoded: str) -> Outcome:
        """
        Record and report the success of an async function.

        The sync twin, `_succeed()`, leaves the report to `conclude()`. That runs in a thread, whereas this sends the signal
        from the event loop, inside the middleware's `awrap()`. No async function stores its own outcome.
        """
        invocation = run.invocation
        now = time.monotonic()
        success = run.record_outcome(Success(run.delivery, encoded, now - invocation.began, now))

        # The work is done, so a cancellation may cut the report short, but must not change the outcome.
        with contextlib.suppress(asyncio.CancelledError):
            if invocation.observers or run.runnable.has_success_receivers():
                # The project must hear only of a success that will be stored.
                if await concluding.afate_of(invocation, success) is Fate.STORED:
                    # Enter the job's middleware again, under a hard limit, so that receivers see its context.
                    with self.middleware_limit(run):
                        async with wrapping.acontext_suppressing_errors(invocation):
                            await endings.asucceeded(invocation, value)
            elif invocation.result_or_event is not None and not aborting.is_in_doubt(run.delivery, now):
                # The signal can at most lead to a log line about the TaskResult or Event, which is not worth a query. It is
                # enough that this process believes it still has the lease. If no such object was built, nothing is sent.
                await endings.asucceeded(invocation, value)
        return success

    # --- Call the function ----------------------------------------------------------------------------

    def _call(self, run: JobRun) -> Any:
        """
        Call a sync function, and let other threads interrupt it meanwhile.

        An interrupt is an exception that can arrive between any two statements, so their order here matters.
        """
        runnable = run.runnable
        invocation = run.invocation
        delivery = run.delivery
        positional = runnable.positional(invocation)
        timeout = runnable.policy.timeout

        # A task can have a soft timeout without a hard one.
        has_deadline = timeout is not None or runnable.policy.soft_timeout is not None
        # A job with constraints is watched even without a deadline. It may hold a slot or a key, and must then be
        # interrupted if it loses its lease.
        is_watched = has_deadline or delivery.constraints is not None
        try:
            if is_watched:
                # Entering the job's middleware has used part of the timeout. If it has used all, the job times out at once.
                seconds_left = timeout - invocation.seconds_entering_middleware if timeout else timeout
                self._watch.arm(delivery, seconds_left, runnable.policy)
            delivery.thread = threading.get_ident()  # From here on, `cancel(force=True)` can interrupt this thread.

            # The watch sleeps until the next deadline that it knows of. Wake it for a new one, or for a lease that was lost
            # before it could interrupt this thread.
            if has_deadline or delivery.superseded:
                self._wake_watch()

            # A cancellation that came before `thread` was set could not interrupt this thread, so act on it here.
            if delivery.discard:
                raise JobCancelled

            value = awaiting.call_with_steps(delivery, runnable.func, *positional, **invocation.kwargs)
            self._watch.raise_if_timed_out()
            return value
        finally:
            # Clear `thread` before reading `interrupt`. A thread that cancels this job sets `interrupt` before reading
            # `thread`, so at least one of the two threads sees the other's write.
            delivery.thread = 0
            if is_watched or delivery.interrupt:  # A forced cancellation arms the watch even for a job without limits.
                try:
                    if delivery.interrupt:
                        # The cancelling thread may be arming the watch at this moment.
                        self._watch.disarm_forced()
                    else:
                        self._watch.disarm()
                except BaseException:
                    # The timeout or cancellation was raised just as the function ended, and may have cut the disarming
                    # short. Another interrupt is seconds away, so this second try completes. Plain `disarm()` is enough,
                    # because only an armed thread is interrupted, so there is no arming left to wait for.
                    self._watch.disarm()
                    raise

    async def _acall(self, run: JobRun) -> Any:
        """
        Await an async function, which `wrapping.attach()` has put inside its middleware, and apply its timeout.

        Unlike `_call()`, this arms nothing, because a coroutine is stopped by cancelling its asyncio task.
        """
        runnable = run.runnable
        invocation = run.invocation
        # Neither the receivers of the start nor the wait for a token count as run time.
        invocation.began = time.monotonic()
        positional = runnable.positional(invocation)
        timeout = runnable.policy.timeout

        # The hard limit catches a coroutine that ignores its timeout or blocks the event loop.
        with self._watch.under_hard_limit(run.delivery, timeout, self._wake_watch):
            # Cancelling a coroutine does not stop its calls in threads.
            async with thread_calls.waiting_for_calls(run.delivery, timeout, always_records_calls=True):
                coroutine = awaiting.await_with_steps(run.delivery, runnable.func(*positional, **invocation.kwargs))
                return await await_with_timeout(run.delivery, timeout, coroutine)

    def _await_returned(self, run: JobRun, coroutine: Awaitable[Any]) -> Any:
        """
        Await a coroutine that a sync function returned. A sync decorator on an async function does that.

        The coroutine's ORM queries run in this thread, and so inside the transaction of a transactional task.
        """
        timeout = run.runnable.policy.timeout
        remaining = None
        if timeout is not None:
            remaining = max(0.0, run.invocation.began + timeout - time.monotonic())

        async def awaited() -> Any:
            # A sample of the job's stack must show the coroutine, and not the thread that waits for it.
            threads.move_to_task(run.delivery)

            async with thread_calls.waiting_for_calls(run.delivery, remaining):
                with_steps = awaiting.await_with_steps(run.delivery, coroutine)
                return await await_with_timeout(run.delivery, remaining, with_steps, declared=timeout)

        # The worker neither interrupts this thread nor cancels this coroutine. If the job loses its lease,
        # `await_while_leased()` cancels the coroutine, and `aborting_queries()` stops its queries in this thread.
        with self._watch.under_hard_limit(run.delivery, remaining, self._wake_watch), aborting_queries(run.delivery):
            try:
                return async_to_sync(await_while_leased)(run.delivery, awaited())
            finally:
                threads.job_began(run.delivery)  # The rest of the run is in this thread again.

    def _run_transactional(self, run: JobRun) -> Outcome:
        """
        Call the function and archive its job in one transaction, so that its writes happen at most once.

        After a deadlock or serialization failure, the function runs again without using an attempt. After a lost
        connection, the database is asked whether the commit happened. An error after the commit does not fail the job.
        """
        gate = run.delivery.start
        for try_number in range(1, MAX_CONFLICT_TRIES + 1):
            committed = threading.Event()  # Only a flag, which `_on_commit()` sets. Nobody waits for it.
            success = None
            try:
                if try_number == 1 and gate is not None:  # One token covers all tries.
                    # Connect first. Connecting after the token is spent would make the job start too late for its limit.
                    connections[database()].cursor().close()
                    _wait_for_token(run.invocation, gate)

                # The task's on_commit hooks run when `atomic()` exits. `hook_limit` holds their time limit until then.
                with contextlib.ExitStack() as hook_limit, transaction.atomic(using=database()):
                    transaction.on_commit(partial(self._on_commit, run, committed, hook_limit), using=database())
                    with restore_connections(database()), pinned_connection(database()):
                        value = self._call(run)
                        if type(value) is CoroutineType:  # A sync decorator on an async function returns its coroutine.
                            value = self._await_returned(run, value)

                    # A function that has learned of its cancellation may have returned early, so roll it back. Unlike
                    # `_attempt()`, this need not check for a suspended run: steps are refused inside a transaction.
                    if run.delivery.cancel_seen:
                        raise JobCancelled

                    encoded = run.encode(value)
                    ended = time.monotonic()
                    success = Success(
                        delivery=run.delivery, result=encoded, ran_for=ended - run.invocation.began, ended=ended
                    )
                    if not run.archive(success):
                        raise TaskSuperseded("The job lost its lease, so its transaction is rolled back.")
                    # The job's row was archived on purpose: the heartbeat must not report a lost lease.
                    run.delivery.ended = True
            except BaseException as error:
                # One of the task's on_commit hooks has raised. The job has succeeded all the same.
                if committed.is_set():
                    report_error(
                        f"on_commit() of {run.delivery.task}", describe(error, scrub=run.invocation.scrub).exc_info
                    )
                    break

                if not isinstance(error, OperationalError):
                    raise

                if is_conflict(error) and try_number < MAX_CONFLICT_TRIES:
                    self._reload_arguments(run)
                    continue

                # Say the connection broke during the COMMIT. Then only the reply may be lost, and the job has succeeded.
                # A shortage, such as a refused connection, can raise the same kind of error, but is left to `deciding.py`.
                if is_connection_loss(error) and not shortages.behind(error) and self._had_stored_outcome(run):
                    break

                # The function had returned, so the archiving or the commit has failed, which need not cost an attempt.
                if success is not None:
                    shortages.mark_bookkeeping_error(error)
                raise
            break

        # Every `break` above means that the success is stored, so send its signals at once.
        endings.succeeded(run.invocation, value)
        return Committed(delivery=run.delivery, ran_for=time.monotonic() - run.invocation.began)

    def _had_stored_outcome(self, run: JobRun) -> bool:
        """
        Reconnect, and return whether the run had stored its own outcome before its connection or its child was lost.

        Return False if the database stays unreachable, so that the caller handles the loss as a failure.
        """
        for _ in range(COMMIT_CHECK_TRIES):
            connections[database()].close()
            try:
                return bool(end.settled_before([run.delivery]))
            except OperationalError:
                # The tries are limited, because the answer no longer matters once the job's lease has expired.
                time.sleep(COMMIT_CHECK_PAUSE_SECONDS)
        return False

    def _on_commit(self, run: JobRun, committed: threading.Event, hook_limit: contextlib.ExitStack) -> None:
        """
        This is the first on_commit hook of a transactional job's transaction.

        The task's own hooks run next, after the function's timeout has ended. If the task has a timeout, they get a new
        hard limit, which lasts until the caller closes `hook_limit`.
        """
        committed.set()
        hook_limit.enter_context(
            self._watch.under_hard_limit(run.delivery, run.runnable.policy.timeout, self._wake_watch)
        )

    def _reload_arguments(self, run: JobRun) -> None:
        """Decode the arguments again for a rerun after a rollback, because the function may have mutated them."""
        run.delivery.ended = False  # If it was the commit that failed, the rollback has undone the archiving.
        run.invocation.result_or_event = None  # The TaskResult or Event refers to the old arguments.
        run.runnable.open(run.invocation, self.worker_id)
        run.runnable.enter(run.invocation)  # A handler's context variable must point to the new Event.

    # --- Failures that a pool has noticed -------------------------------------------------------------

    def snooze_unstarted(self, run: JobRun, failed_step: str, error: Exception) -> Outcome:
        """Log why the job could not be started, and delay the job so that it is not claimed again at once."""
        report_error(failed_step, error)
        run.invocation.observers = ()  # Middleware is told only of jobs that have run.

        outcome = deciding.after_exception(run, outcomes.NotCalled(START_RETRY_SECONDS))
        return self._conclude_in_fresh_context(run, outcome)

    def outcome_after_child_ended(self, delivery: Delivery, error: WorkerLost | TaskTimeout) -> Outcome:
        """
        Return the outcome of a job whose child of the process pool has died, or was killed, while it ran the job.

        `error` is WorkerLost for a crash, and TaskTimeout if the child was killed after a timeout or a forced cancellation.
        The run's state is gone with the child, so the worker process builds it again in order to report the failure.
        """
        invocation = Invocation(delivery, runnable=None, began=delivery.started_at)
        run = JobRun(self, delivery, invocation)
        was_killed = isinstance(error, TaskTimeout)
        try:
            runnable = load(delivery)
            invocation.runnable = runnable

            # The job may have committed its outcome just before its child died.
            if (runnable.policy.transactional or runnable.may_commit_outcome) and self._had_stored_outcome(run):
                return Committed(delivery=delivery, ran_for=time.monotonic() - invocation.began)

            runnable.open(invocation, self.worker_id)
            # `open()` may have set this for a routine expiry. The end of a child is not routine, and must be logged.
            invocation.is_failure_logged = False
            if runnable.has_middleware:
                wrapping.attach(invocation, runnable)

            # A timeout counts as an error of the function. A crash does not, so the job is retried whatever `retry_on` says,
            # unless the task turns off `repeats_crashes`.
            invocation.has_reached_function = was_killed or not runnable.policy.repeats_crashes

            # A job that had to stop anyway, as after a forced cancellation, has not timed out.
            if was_killed and aborting.stop_of(delivery) is None:
                invocation.defer_timeout(endings.timed_out, run.sender, delivery, hard=True)

            # The child may have added the task's `on_failure` to the job. This process would have learned of that only with
            # the child's outcome, so it adds it too.
            call_safely("binding of new rules", _add_failure_task, run)

            runnable.enter(invocation)  # Receivers expect `current_job()` to work.

            outcome = outcome_if_stopped(invocation) or deciding.after_error_outside_function(run, error)
            return self.conclude(run, outcome)
        except BaseException as second_error:
            return self.outcome_after_internal_error(run, second_error)

    def outcome_after_internal_error(self, run: JobRun, error: BaseException) -> Outcome:
        """Return the outcome of a run in which `error` escaped the normal error handling. This never raises."""
        return self._conclude_in_fresh_context(run, deciding.after_internal_error(run, error))

    def note_failure(self, error: BaseException) -> None:
        """Receive the exception that fails an attempt. The test helpers override this, to raise it in the test."""


def _add_failure_task(run: JobRun) -> None:
    """Store the task's `on_failure` with a job that was enqueued before the task declared it."""
    runnable = run.runnable
    if runnable.has_failure_task and isinstance(runnable, RunnableTask):
        late_binding.add_failure_task(run.delivery, runnable.task)


def _wait_for_token(invocation: Invocation, gate: StartGate) -> None:
    """
    Return at a moment at which the job's rate limit lets it start, or else snooze the job.

    This comes after the signals and the middleware, whose duration would otherwise move the start.
    """
    while (seconds_until_due := gate.spend()) != 0:  # 0 means that the token is spent.
        if seconds_until_due is not None:
            time.sleep(seconds_until_due)
        elif not gate.reserve():
            # The token has expired, and no other is due soon. A snooze of no length returns the job to its rate limit.
            raise outcomes.NotCalled(0)
        _raise_unless_may_start(invocation)

    invocation.began = time.monotonic()  # The wait is not part of the job's run time.


async def _await_token(invocation: Invocation, gate: StartGate) -> None:
    """
    Return at a moment at which the job's rate limit lets it start, or else snooze the job.

    Unlike its sync twin, `_wait_for_token()`, this reserves in a thread, because that may query the database. It leaves
    `invocation.began` alone, because `_acall()` sets that next.
    """
    while (seconds_until_due := gate.spend()) != 0:
        if seconds_until_due is not None:
            await asyncio.sleep(seconds_until_due)
        elif not await await_uncancelled(sync_to_async(gate.reserve)()):
            # The token has expired, and no other is due soon. A snooze of no length returns the job to its rate limit.
            raise outcomes.NotCalled(0)
        _raise_unless_may_start(invocation)


def _raise_unless_may_start(invocation: Invocation) -> None:
    """The job may have been cancelled, lost its lease or expired while it waited for a token."""
    if aborting.is_in_doubt(invocation.delivery, time.monotonic()):
        raise TaskSuperseded("The job lost its lease while it waited for its rate limit.")

    if aborting.stop_of(invocation.delivery) is Stop.CANCELLED:
        raise JobCancelled

    if outcomes.expires_within(invocation, 0.0):
        raise outcomes.NotCalled(0)  # A snooze checks the deadline, and so ends the job as expired.
