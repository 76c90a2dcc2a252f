"""
Decide what follows a failure: a retry, an uncounted retry, or a dead letter.

Whoever notices the failure calls one of the `after_...()` functions. Each returns the outcome to store, and leaves the
signals for `concluding.py` to send. A `delay` of None stands for a dead letter.

An uncounted retry is for a failure that was not the job's fault: a shortage, such as a full disk, or one that a feature,
such as a circuit breaker, excuses. It uses no attempt, and is stored like a snooze, with the reason "snoozed", but
together with its error. That error's entry in the job's history has the key "excused" if a feature has granted the retry,
and otherwise "shortages", the number of such retries in a row.

Handling a failure runs the project's code, and so can fail too. There are three tries, and each relies on less:

1. `_fail_by_policy()` applies all of the job's options, and asks the features for an uncounted retry.
2. `_fail_with_defaults()` uses the default backoff, and asks no feature.
3. `_last_resort()` does not even read the job's payload.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
from dataclasses import replace
from functools import partial
from typing import Any, Final, Literal

from django_pgbus import signals
from django_pgbus.conf import get_settings
from django_pgbus.exceptions import JobCancelled, Snooze, TaskSuperseded, TaskTimeout, WorkerLost
from django_pgbus.runtime.execution import (
    aborting,
    backoff,
    concluding,
    endings,
    outcomes,
    shortages,
    stop_signal,
    wrapping,
)
from django_pgbus.runtime.execution.failures import FailureDescription, describe, explain_exit, path_of, while_handling
from django_pgbus.runtime.execution.job_run import JobRun
from django_pgbus.runtime.execution.outcomes import (
    Outcome,
    Requeued,
    StepPending,
    Superseded,
    WorkerStopping,
    outcome_if_stopped,
    outcome_of_failure,
    record_for_tracing,
    snoozed,
)
from django_pgbus.runtime.execution.reporting import masked
from django_pgbus.runtime.execution.runnable import Invocation
from django_pgbus.runtime.execution.timeouts import Aborted
from django_pgbus.signals import report_error, send_safely
from django_pgbus.storage.formats.document import max_attempts_entry, options_in
from django_pgbus.storage.jobs import hooks
from django_pgbus.storage.jobs.outcomes import EXPECTED, DeadLettered, Rescheduled, UncountedRetry
from django_pgbus.storage.queues.message import Delivery, Stop
from django_pgbus.tasks import tracing
from django_pgbus.tasks.masking import Masked
from django_pgbus.tasks.results import history

# A stored traceback omits its leading frames in these modules, so that it starts in the project's code.
_MODULES_OMITTED_FROM_TRACEBACK: Final = tuple(
    f"django_pgbus.runtime.execution.{name}"
    for name in ("executor", "job_run", "deciding", "wrapping", "awaiting", "reporting")
)

# What follows a failed attempt. The value is stored as the reason of the retry or the dead letter. A job is "exhausted" if
# it has used all its attempts, and "gave_up" if something else rules out a retry.
NextStep = Literal["retry", "exhausted", "gave_up"]


def next_step(
    attempts_used: int, max_attempts: int, *, is_retry_forbidden: bool = False, result_is_unstorable: bool = False
) -> NextStep:
    """`_last_resort()` relies on this when everything else has raised, so it must use only its arguments."""
    if is_retry_forbidden:
        return "gave_up"
    if attempts_used >= max_attempts:
        return "exhausted"
    # A function whose result could not be stored has done its work, which a retry would repeat.
    return "gave_up" if result_is_unstorable else "retry"


# --- The ways in which a failure is noticed -----------------------------------------------------------------


def after_exception(run: JobRun, error: BaseException) -> Outcome:
    """Return the outcome of a run that raised. Not every exception is a failure: some stop the job, or make it wait."""
    delivery = run.delivery

    # Say the step sleep() raises to end the run, and the job's code catches that and raises something else. The
    # step's exception still decides.
    if delivery.halt is not None:
        error = delivery.halt
    # The worker raises the same `Aborted` for a lost lease, a cancellation and a timeout.
    if isinstance(error, Aborted):
        error = error.reason(delivery)

    if isinstance(error, outcomes.RetryAs):
        run.requested_retry = error
        return _fail(run, error.error)

    if (stopped := _outcome_if_lease_lost_or_cancelled(run, error)) is not None:
        return stopped

    if (seconds := backoff.snooze_seconds(error, deliveries=delivery.delivery)) is not None:
        return _after_snooze(run, error, seconds)

    # A step has failed, and a feature has already granted an uncounted retry. Go on with the step's own error.
    if isinstance(error, outcomes.UncountedStepRetry):
        run.uncounted_retry = error.uncounted_retry
        error = error.error

    if isinstance(error, StepPending):  # The job waits at a step, such as sleep().
        return _after_suspension(run, error)

    # The successor must not be enqueued if the run was stopped meanwhile.
    if isinstance(error, outcomes.Restarting):
        return outcome_if_stopped(run.invocation) or outcomes.restarted(run.invocation, error.successor)

    # A shutdown is not the job's failure, so requeue the job, unless it was also cancelled or has lost its lease.
    if _was_ended_by_shutdown(run, error):
        if (stopped := outcome_if_stopped(run.invocation)) is not None:
            return stopped
        return Requeued(delivery=delivery, ran_for=time.monotonic() - run.invocation.began)

    if isinstance(error, TaskTimeout):
        run.invocation.defer_timeout(endings.timed_out, run.sender, delivery, hard=False)
    return _fail(run, error)


def _outcome_if_lease_lost_or_cancelled(run: JobRun, error: BaseException) -> Outcome | None:
    delivery = run.delivery
    if isinstance(error, TaskSuperseded) or _hides_lost_lease(delivery, error):
        return Superseded(delivery=delivery, ran_for=time.monotonic() - run.invocation.began)

    # Once the job's code has been told of its cancellation, any exception counts as that cancellation and not as a
    # failure, because a library can wrap JobCancelled in another exception.
    if not (delivery.cancel_seen or isinstance(error, JobCancelled)):
        return None

    # If nobody has cancelled the job, and the worker is only shutting down, the exception is treated like any other.
    if aborting.stop_of(delivery) is Stop.SHUTDOWN:
        return None

    # This is None too if nothing has stopped the job, whose own code has then raised JobCancelled.
    return outcome_if_stopped(run.invocation)


def _hides_lost_lease(delivery: Delivery, error: BaseException) -> bool:
    """
    Return whether `error` has replaced the exception with which the worker interrupted a job that had lost its lease.

    Say the interrupt arrives while Django rolls back a transaction. Django then raises an error of its own, and the
    interrupt is left in that error's chain of `__context__`. The job has not failed, so this searches the chain.
    """
    if delivery.stop is not Stop.LEASE_LOST:
        return False

    # The worker interrupts an async job by cancelling its coroutine. A timeout does that too, and so does a step
    # that ends the run. A CancelledError in their chain proves nothing.
    has_other_reason_to_cancel = isinstance(error, TaskTimeout) or error is delivery.halt

    for _ in range(shortages.MAX_CAUSES_FOLLOWED):  # The chain may be a cycle, so the search is limited.
        if isinstance(error, asyncio.CancelledError) and not has_other_reason_to_cancel:
            return True
        if error.__context__ is None:
            break
        error = error.__context__
        if isinstance(error, TaskSuperseded | Aborted):  # These are what the worker raises in a sync job.
            return True
    return False


def _after_snooze(run: JobRun, error: BaseException, seconds: float) -> Outcome:
    if isinstance(error, Snooze):
        # A function that snoozes has worked as intended. The worker's own Snooze, `NotCalled`, says nothing about that.
        if not isinstance(error, outcomes.NotCalled):
            run.note_work_done()
        return snoozed(run.sender, run.invocation, seconds)

    # The error is a TryLater, so a service is down. A feature may count that, and choose the delay instead.
    uncounted_retry = _uncounted_retry_of_run(run, error)
    delay = seconds if uncounted_retry is None else uncounted_retry.delay
    return snoozed(run.sender, run.invocation, delay)


def _after_suspension(run: JobRun, pending: StepPending) -> Outcome:
    step_state = run.delivery.step_state
    if step_state and step_state.has_finished_step and not step_state.has_failed_step:
        run.note_work_done()

    return snoozed(run.sender, run.invocation, pending.seconds, pending.wait)


def _was_ended_by_shutdown(run: JobRun, error: BaseException) -> bool:
    if isinstance(error, WorkerStopping):  # The job has stopped between two steps.
        return True

    # The function has returned, but its result could not be stored. Running it again would repeat its work.
    if run.result_is_unstorable:
        return False

    # The signal that stops the worker may also have killed a program of the job.
    return stop_signal.is_to_blame(run.delivery, error)


def after_error_outside_function(run: JobRun, error: BaseException) -> Outcome:
    """Return the outcome of an attempt that failed before its function was called, or whose child has died."""
    if not tracing.hooks:
        return _fail(run, error)

    # The executor traces only a run that reaches its function, so trace this failure here. Report it while the trace is
    # open.
    with tracing.running_delivery(run.delivery) as trace:
        outcome = run.executor.conclude(run, _fail(run, error))
        return record_for_tracing(trace, outcome)


def after_internal_error(run: JobRun, error: BaseException) -> Outcome:
    """
    Return the outcome for a run in which `error` escaped the normal error handling. This never raises.

    An outcome that was already decided stands. Say a tracing hook raises after the function has succeeded: the job must
    not run again for that. Otherwise the attempt fails with `error`.
    """
    masked_error = masked(error, run.delivery)
    report_error("end of a run", masked_error)
    if run.outcome is not None:
        return run.outcome

    # The error may have cut a decision short after it had prepared its report, which would now be untrue.
    run.invocation.send_ending = None
    if run.invocation.observers:
        run.invocation.error = error

    try:
        if isinstance(error, TaskSuperseded):
            return Superseded(delivery=run.delivery, ran_for=time.monotonic() - run.invocation.began)
        if (stopped := outcome_if_stopped(run.invocation)) is not None:
            return stopped

        # A further error gets the masked one as its context, and so cannot reveal the original.
        return while_handling(masked_error, partial(_fail_with_defaults, run, error, describe(masked_error)))
    except BaseException as second_error:
        report_error("handling of a failed attempt", masked(second_error, run.delivery))
        # `_fail_with_defaults()` may have recorded its outcome before it raised.
        return run.outcome or _last_resort(run, error, masked_error)


def after_earlier_attempts(run: JobRun) -> DeadLettered | None:
    """
    Return a dead letter if the job had used all its attempts before this claim, otherwise None.

    Say a job crashes its worker. Recovery then requeues it without knowing its `max_attempts`: recovery must not load the
    job, because loading may be what has crashed the worker. So the next worker, which calls this before each run, either
    ends the job or reports the lost attempt.
    """
    delivery = run.delivery
    earlier_attempts = delivery.attempts - 1
    if earlier_attempts == 0:
        return None

    runnable = run.invocation.runnable
    if next_step(earlier_attempts, run.max_attempts) == "retry":
        # If the last attempt was lost with its worker, report it as a failure that is retried. That would be untrue of a
        # task that runs at most once: the run that follows finds that it has started before, and reports how it ends.
        if runnable is not None and not runnable.policy.at_most_once:
            concluding.lost_attempt(run.sender, delivery)
        return None

    # Say the task has `max_attempts=1`, and workers with older code have failed twice to import it. The function has
    # never run, and this worker has it, so the job gets one real attempt.
    if runnable is not None and _was_never_loaded(delivery):
        return None

    return _dead_letter_without_running(run, earlier_attempts)


def _dead_letter_without_running(run: JobRun, earlier_attempts: int) -> DeadLettered:
    delivery = run.delivery
    error = WorkerLost(f"{delivery.task} has no attempts left, and no worker recorded its final failure.")

    # The report needs the job's arguments and middleware, so build an invocation for the last attempt. A TaskResult
    # lists a worker for each attempt, so min() keeps a corrupt, huge count from reaching it.
    last_attempt = replace(delivery, attempts=min(earlier_attempts, run.max_attempts))
    invocation = run.invocation = concluding.rebuild_invocation(last_attempt, run.executor.worker_id)
    invocation.error = error
    invocation.defer_ending(endings.found_exhausted, run.sender, delivery, invocation, error)

    # This claim has run nothing, so it adds no error and does not count as an attempt.
    return DeadLettered(
        delivery=delivery, reason="exhausted", error=None, ran_for=0.0, ended=time.monotonic(), not_run=True
    )


def after_failed_binding(delivery: Delivery, error: BaseException) -> Rescheduled:
    """
    Return an uncounted retry for a job that has not run, because a database error kept its rules from being applied.

    Either a rule that the task has gained since the enqueue, such as a concurrency limit, could not be added to the job, or
    the job's slot or key could not be acquired.
    """
    retry_number = shortages.uncounted_retries_used(delivery) + 1

    # A job with no uncounted retries left must fail its attempt. That runs the project's code, which the completer, one
    # of the callers, must not do. So the job is due at once, and the executor fails it after its next claim.
    delay = shortages.delay_after(retry_number) if retry_number <= shortages.MAX_UNCOUNTED_RETRIES else 0.0

    # Store only the class of the error, because its message may quote the job's arguments.
    text = f"The job's rules could not be applied ({path_of(error)}); see the worker log."

    entry = outcomes.error_entry(delivery, error, traceback=text, worker="") | {"shortages": retry_number}

    return Rescheduled(
        delivery=delivery,
        delay=delay,
        cause="shortage",
        error=json.dumps(entry),
        ran_for=0.0,
        ended=time.monotonic(),
        shortage=shortages.Shortage.NEW_RULES.value,  # This only makes the worker's status show the trouble.
    )


def after_worker_killed(
    invocation: Invocation, error: TaskTimeout, traceback: str, *, max_attempts: int, ran_for: float, worker: str
) -> Rescheduled | DeadLettered:
    """
    Return the outcome of a job whose worker process was killed at the job's hard time limit. The caller reports it.

    This runs in the supervisor. `max_attempts` is the task's limit, which the job's own options override.
    """
    delivery = invocation.delivery
    is_retry_forbidden = _forbids_retry_after_kill(invocation, error)
    limit = options_in(delivery.payload).max_attempts or max_attempts
    step = next_step(delivery.attempts, limit, is_retry_forbidden=is_retry_forbidden)

    def ask_features_and_backoff() -> tuple[float | None, str]:
        uncounted_retry = _ask_features(
            delivery, error, may_retry=not is_retry_forbidden, is_last_attempt=step == "exhausted"
        )
        if uncounted_retry is not None:
            return uncounted_retry.delay, "snoozed"
        return _apply_backoff(invocation, error, step)

    # The project's code must not block the supervisor, so it runs in another thread. If it raises or takes too long, the
    # default backoff applies.
    default_delay = _default_delay(delivery) if step == "retry" else None
    answer = concluding.call_in_own_thread("handling of a failed attempt", invocation, ask_features_and_backoff)
    delay, reason = answer or (default_delay, step)

    entry = outcomes.error_entry(delivery, error, traceback, worker)
    is_excused = reason == "snoozed"
    if is_excused:
        entry["excused"] = True
    error_json = json.dumps(entry)

    # `ended` serves only to shorten the delay by the time until the write. The caller writes at once, so any value will do.
    if delay is None:
        return DeadLettered(delivery=delivery, reason=reason, error=error_json, ran_for=ran_for, ended=0.0)
    return Rescheduled(
        delivery=delivery,
        delay=delay,
        cause="excused_failure" if is_excused else "failure",
        error=error_json,
        ran_for=ran_for,
        ended=0.0,
    )


def _forbids_retry_after_kill(invocation: Invocation, error: TaskTimeout) -> bool:
    """Return whether the task's options rule out a retry after a timeout. If they cannot be read, allow the retry."""
    runnable = invocation.runnable
    if runnable is None:
        return False

    # A task that may commit its own outcome gets its timeout and retry options with its payload. If the timeout is missing,
    # the supervisor could not decode that. The job is then retried, and the next worker decides whether it may run.
    if runnable.may_commit_outcome and runnable.policy.timeout is None:
        return False

    return not runnable.policy.retries(error)


# --- Fail an attempt ----------------------------------------------------------------------------------------


def _fail(run: JobRun, error: BaseException) -> Outcome:
    """Return a retry or a dead letter for a failed attempt, even if handling the failure raises too."""
    run.executor.note_failure(error)  # for the test helpers
    if run.invocation.observers:
        run.invocation.error = error

    try:
        explain_exit(error)
        invocation = run.invocation
        failure = describe(
            error, *_MODULES_OMITTED_FROM_TRACEBACK, scrub=invocation.scrub, readable=invocation.readable
        )

        # Say a backoff function or a hook raises. Python makes the exception that is being handled the context of that
        # error, and the log shows both. So the exception that is being handled must be the masked one.
        return while_handling(failure.exc_info, partial(_fail_by_policy, run, error, failure))
    except BaseException as second_error:
        # Formatting an exception or an argument runs the project's code, which may raise.
        masked_second_error = masked(second_error, run.delivery)
        while_handling(masked_second_error, partial(report_error, "handling of a failed attempt", masked_second_error))

        # Masking may be what has failed, so store and log only the class of the job's own error.
        placeholder = Masked(_text_without_traceback(error))
        failure = FailureDescription(path_of(error), _text_without_traceback(error), placeholder)
        return while_handling(placeholder, partial(_fail_with_defaults, run, error, failure))


def _fail_by_policy(run: JobRun, error: BaseException, failure: FailureDescription) -> Outcome:
    ended = time.monotonic()
    invocation = run.invocation

    # A backoff function and the receivers read the error from the TaskResult.
    if invocation.runnable is not None:
        invocation.runnable.record_failure(invocation, failure.path, failure.traceback)

    # The task has asked for a retry with its own delay and payload. The stored error gets the `max_attempts` of that new
    # payload, which is the one that lists of jobs must show.
    if (retry := run.requested_retry) is not None:
        invocation.defer_ending(endings.failed, run.sender, invocation, error, failure, retry.delay, "retry")
        entry = _error_entry(run, error, failure) | max_attempts_entry(retry.replacement.payload)
        return outcome_of_failure(invocation, entry, retry.delay, "retry", ended, retry)

    # A routine error is archived with the job, and is not reported.
    if invocation.is_expected:
        entry = _error_entry(run, error, failure)
        return outcome_of_failure(invocation, entry, delay=None, reason=EXPECTED, ended=ended)

    # A shortage, such as a full database, is not the job's fault, so the job keeps its attempt.
    if (outcome := _retry_if_shortage(run, error, failure)) is not None:
        return outcome

    # The next two cases depend on what would follow if the attempt counted.
    is_retry_forbidden = _forbids_retry(run, error)
    step = next_step(
        run.delivery.attempts,
        run.max_attempts,
        is_retry_forbidden=is_retry_forbidden,
        result_is_unstorable=run.result_is_unstorable,
    )

    # The job has done its work, but the database could not record that, as when the commit timed out.
    if shortages.is_uncounted_bookkeeping_error(run.delivery, error, would_dead_letter=step != "retry"):
        return _retry_after_failed_bookkeeping(run, error, failure)

    uncounted_retry = _uncounted_retry_of_run(
        run, error, may_retry=not is_retry_forbidden, is_last_attempt=step == "exhausted"
    )
    if uncounted_retry is not None:
        return _retry_granted_by_feature(run, error, failure, uncounted_retry.delay, ended)

    return _count_attempt(run, error, failure, step, ended)


def _retry_if_shortage(run: JobRun, error: BaseException, failure: FailureDescription) -> Outcome | None:
    # The function has returned, but its result could not be stored. Running it again would repeat its work.
    if run.result_is_unstorable:
        return None

    # A feature has already granted a failed step an uncounted retry, with its own delay.
    if run.uncounted_retry:
        return None

    # A refused connection is announced to the rest of the process when it happens, but a lack of file descriptors shows
    # only in the job's error, so announce it here.
    if shortages.behind(error) is shortages.Shortage.NO_DESCRIPTORS:
        shortages.announce(shortages.Shortage.NO_DESCRIPTORS, is_first=True)

    shortage = shortages.reason_for_uncounted_retry(run.delivery, error)
    if shortage is None:
        return None
    return _retry_as_for_shortage(run, shortage, _error_entry(run, error, failure) | {"shortage": shortage.value})


def _retry_after_failed_bookkeeping(run: JobRun, error: BaseException, failure: FailureDescription) -> Outcome:
    # One such failure is routine. `pgbus status` shows the trouble only once it has cost the job several runs.
    retry_number = shortages.uncounted_retries_used(run.delivery) + 1
    lasting_shortage = None
    if retry_number >= shortages.LASTING_UNCOUNTED_RETRIES:
        lasting_shortage = shortages.Shortage.DELAYED_WRITES

    return _retry_as_for_shortage(run, lasting_shortage, _error_entry(run, error, failure))


def _retry_as_for_shortage(run: JobRun, shortage: shortages.Shortage | None, entry: dict[str, Any]) -> Outcome:
    """
    Return an uncounted retry whose delay doubles each time, up to a limit. It is reported as a snooze.

    The outcome carries `shortage` to the worker process, which shows it in `pgbus status`. With None, it carries none.
    """
    retry_number = shortages.uncounted_retries_used(run.delivery) + 1
    outcome = snoozed(run.sender, run.invocation, shortages.delay_after(retry_number))
    if not isinstance(outcome, Rescheduled):  # The job would expire before the retry, so it ends here.
        return outcome

    return replace(
        outcome,
        cause="shortage",
        error=json.dumps(entry | {"shortages": retry_number}),
        shortage=shortage.value if shortage else outcome.shortage,
    )


def _retry_granted_by_feature(
    run: JobRun, error: BaseException, failure: FailureDescription, delay: float, ended: float
) -> Outcome:
    invocation = run.invocation
    entry = _error_entry(run, error, failure) | {"excused": True}

    # Without a delay, the job is due at once and the feature holds it back, so the length of the wait is not known here.
    if delay and outcomes.expires_within(invocation, delay):
        return outcomes.expire(run.sender, invocation, failure, entry)

    invocation.defer_ending(endings.failed, run.sender, invocation, error, failure, delay, "retry")
    return outcome_of_failure(invocation, entry, delay, "retry", ended, is_excused=True)


def _count_attempt(
    run: JobRun, error: BaseException, failure: FailureDescription, step: NextStep, ended: float
) -> Outcome:
    invocation = run.invocation

    # The backoff function runs inside the job's middleware, which may hang, so the job's hard time limit applies.
    with run.executor.middleware_limit(run):
        delay, step = _apply_backoff(invocation, error, step)

    entry = _error_entry(run, error, failure)

    if delay is not None and outcomes.expires_within(invocation, delay):
        return outcomes.expire(run.sender, invocation, failure, entry)

    invocation.defer_ending(endings.failed, run.sender, invocation, error, failure, delay, step)
    return outcome_of_failure(invocation, entry, delay, step, ended)


def _fail_with_defaults(run: JobRun, error: BaseException, failure: FailureDescription) -> Outcome:
    invocation = run.invocation

    step: NextStep
    delay: float | None
    if run.requested_retry is not None:  # A retry that the task asks for overrides the limits.
        step = "retry"
        delay = run.requested_retry.delay
    else:
        is_retry_forbidden = _forbids_retry(run, error)
        step = next_step(
            run.delivery.attempts,
            run.max_attempts,
            is_retry_forbidden=is_retry_forbidden,
            result_is_unstorable=run.result_is_unstorable,
        )
        delay = _default_delay(run.delivery) if step == "retry" else None

    entry = _error_entry(run, error, failure)
    outcome = outcome_of_failure(invocation, entry, delay, step, time.monotonic(), run.requested_retry)
    run.record_outcome(outcome)  # It must stand even if preparing the report raises.

    if invocation.runnable is not None:  # The receivers read the error from the TaskResult.
        send_safely(invocation.runnable.record_failure, invocation, failure.path, failure.traceback)
    invocation.defer_ending(endings.failed, run.sender, invocation, error, failure, delay, step)
    return outcome


def _last_resort(run: JobRun, error: BaseException, masked_error: BaseException) -> Outcome:
    """Fail the attempt without the payload, the hooks or the retry rules, because one of them may be what raises."""
    delivery = run.delivery
    invocation = run.invocation
    settings = get_settings()
    ended = time.monotonic()
    ran_for = ended - invocation.began

    # `_error_entry()` and `run.max_attempts` may read the payload, so neither is used here.
    entry = {
        "exception": path_of(error),
        "traceback": _text_without_traceback(error),
        "worker": run.executor.worker_id,
        "attempt": delivery.attempts,
    }
    error_json = json.dumps(entry)
    limit = invocation.runnable.policy.max_attempts if invocation.runnable else settings.MAX_ATTEMPTS

    step = next_step(delivery.attempts, limit, result_is_unstorable=run.result_is_unstorable)
    if step == "retry":
        return Rescheduled(
            delivery=delivery,
            delay=settings.BACKOFF_BASE,
            cause="failure",
            error=error_json,
            ran_for=ran_for,
            ended=ended,
        )

    # This report does not use the task either.
    invocation.defer_ending(
        endings.dead_lettered_outside_run, delivery, masked_error, step, is_failure_logged=invocation.is_failure_logged
    )
    return DeadLettered(delivery=delivery, reason=step, error=error_json, ran_for=ran_for, ended=ended)


# --- Questions to the job's options and to the features -----------------------------------------------------


def _forbids_retry(run: JobRun, error: BaseException) -> bool:
    """Return whether the job must end even if it has attempts left."""
    # A job gives up once one of its steps has used its own `max_attempts`.
    step_state = run.delivery.step_state
    if step_state is not None and step_state.gives_up:
        return True

    # `retry_on` and `no_retry_on` apply only to the function's errors, and not to an earlier one such as a failed import.
    if not run.invocation.has_reached_function:
        return False
    return not run.runnable.policy.retries(error)


def _uncounted_retry_of_run(
    run: JobRun, error: BaseException, *, may_retry: bool = True, is_last_attempt: bool = False
) -> UncountedRetry | None:
    """Return the uncounted retry that a feature grants after `error`, if any."""
    # The features were already asked when a step failed. Asking again would count the failure twice.
    if run.uncounted_retry:
        return run.uncounted_retry

    # The features judge only what the function has raised. Here it was never called, or it has returned a result that
    # could not be stored.
    if not run.invocation.has_reached_function or run.result_is_unstorable:
        return None

    return _ask_features(run.delivery, error, may_retry=may_retry, is_last_attempt=is_last_attempt)


def _ask_features(
    delivery: Delivery, error: BaseException, *, may_retry: bool, is_last_attempt: bool
) -> UncountedRetry | None:
    """
    Tell every feature that the job's function has raised `error`, and return the first uncounted retry that one grants.

    Without `may_retry`, a feature may count the failure, but grants nothing. On a last attempt it may grant a retry that it
    would otherwise refuse, so that a job which it has held back before does not become a dead letter.
    """
    if delivery.constraints is None:  # Without a rule, no feature is concerned.
        return None

    answers = hooks.grant_uncounted_retry(delivery, error, may_retry=may_retry, is_last=is_last_attempt)
    return next((answer for answer in answers if answer is not None), None)


def _apply_backoff(invocation: Invocation, error: BaseException, step: NextStep) -> tuple[float | None, NextStep]:
    """Return the delay and the step that finally follows, because the backoff function may give up."""
    if step != "retry":
        return None, step

    delay = _retry_delay(invocation, error)
    if delay is None:
        return None, "gave_up"
    return delay, step


def _retry_delay(invocation: Invocation, error: BaseException) -> float | None:
    """Return None if the backoff function gives up."""
    runnable = invocation.runnable
    backoff_function = runnable.policy.backoff if runnable is not None else None
    delivery = invocation.delivery

    delay: float | None = _default_delay(delivery)  # This stands if anything below raises, even SystemExit.
    try:
        # Only a backoff function needs the TaskResult or Event, and the context of the job's middleware.
        result_or_event = None
        if runnable is not None and backoff_function is not None:
            result_or_event = runnable.result_or_event_of(invocation)
        context = (
            contextlib.nullcontext() if result_or_event is None else wrapping.context_suppressing_errors(invocation)
        )

        with context:
            delay = backoff.delay(
                backoff_function,
                error,
                result_or_event,
                delivery.attempts,
                path=delivery.task,
                scrub=invocation.scrub,
                is_urgent=backoff.is_urgent(delivery),
            )
    except BaseException as second_error:
        report_error(signals.RECEIVER, second_error)
    return delay


def _default_delay(delivery: Delivery) -> float:
    return backoff.default_delay(delivery.attempts, is_urgent=backoff.is_urgent(delivery))


# --- The stored error ---------------------------------------------------------------------------------------


def _error_entry(run: JobRun, error: BaseException, failure: FailureDescription) -> dict[str, Any]:
    entry = outcomes.error_entry(run.delivery, error, failure.traceback, run.executor.worker_id)

    # Say no attempt so far could import the function. The mark lets a worker that can import it run the job once, even if
    # those failures have used all its attempts.
    if run.invocation.runnable is None and _was_never_loaded(run.delivery):
        entry["never_loaded"] = True
    return entry


def _text_without_traceback(error: BaseException) -> str:
    """This replaces the traceback after a second error, because masking its secrets may be what has failed."""
    return f"{path_of(error)} (traceback omitted: a second error occurred while recording it; see the worker log)"


def _was_never_loaded(delivery: Delivery) -> bool:
    """
    Return whether every earlier attempt, if any, failed to import the job's function.

    A worker without the function cannot know its `max_attempts`, and may have retried the job beyond that limit.
    """
    previous_attempt = delivery.attempts - 1
    entries = history(delivery.errors).entries
    if previous_attempt == 0:
        return True

    # `_error_entry()` marks a failed import as "never_loaded" only if the attempt before has that mark too, so the previous
    # attempt speaks for all.
    return any(entry.get("never_loaded") and entry.get("attempt") == previous_attempt for entry in entries)
