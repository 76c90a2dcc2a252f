"""
The outcomes that a run can have, and the functions that build them.

`storage/jobs/outcomes.py` defines the outcomes that the completer stores. This module adds `Committed`, `Superseded` and
`Requeued`, and the exceptions by which a run asks for a certain outcome.

In an outcome, `ran_for` is the length of the run in seconds, and `ended` is the monotonic time of its end. An `entry` is one
error in the job's stored history.
"""

from __future__ import annotations

import contextlib
import json
import time
from dataclasses import dataclass, field, replace
from typing import Any, Final

from django_pgbus.exceptions import InvalidPayload, Snooze
from django_pgbus.runtime.execution import aborting, endings
from django_pgbus.runtime.execution.failures import FailureDescription, describe, path_of
from django_pgbus.runtime.execution.runnable import Invocation
from django_pgbus.storage.formats.document import max_attempts_entry, options_in
from django_pgbus.storage.jobs.outcomes import (
    EXPECTED,
    EXPIRED,
    AwaitedStep,
    BareOutcome,
    Cancelled,
    DeadLettered,
    NewJob,
    Rescheduled,
    StoredOutcome,
    Success,
    UncountedRetry,
)
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.storage.queues.message import Delivery, Stop
from django_pgbus.storage.queues.run_state import LOCAL, RunState
from django_pgbus.tasks import tracing

MICROSECONDS_PER_SECOND: Final = 1e6


class Committed(BareOutcome):
    """A transactional job succeeded. Its own transaction archived it, so there is nothing left to write."""


class Superseded(BareOutcome):
    """The job lost its lease, and another worker may have claimed it. Nothing is written for this run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Requeued(BareOutcome):
    """The run was stopped by a shutdown, or a feature kept it from starting. It does not count as an attempt."""

    # Say a deploy has added a concurrency limit to the task since the job was enqueued. These are then the job's new
    # constraints, as JSON. They are stored first, so that the limit applies before the job runs.
    gained: str | None = None


Outcome = StoredOutcome | Requeued | Committed | Superseded

_OUTCOME_OF_STOP: Final[dict[Stop, type[Superseded | Cancelled | Requeued]]] = {
    Stop.LEASE_LOST: Superseded,
    Stop.CANCELLED: Cancelled,
    Stop.SHUTDOWN: Requeued,
}


class NotCalled(Snooze):
    """The worker postpones a job before calling its function, for example because its rate limit has no token for it."""


class RetryAs(BaseException):
    """
    Fails the attempt with `error`, and retries the job after `delay` seconds whatever its policy says.

    A task that retries itself may do so with other arguments or in another queue. The job takes the payload, queue and
    priority of `replacement` in the transaction that stores the failure.
    """

    def __init__(self, error: BaseException, replacement: NewJob, delay: float) -> None:
        super().__init__("The job is retried.")
        self.error = error
        self.replacement = replacement
        self.delay = delay


def is_failure(outcome: Outcome) -> bool:
    """Return whether the run has used an attempt and failed, in a way that its task does not expect."""
    if isinstance(outcome, DeadLettered):
        if outcome.not_run:  # A job that has expired before its run, for example, has used no attempt.
            return False
        return outcome.reason != EXPECTED

    return isinstance(outcome, Rescheduled) and outcome.uses_attempt


def outcome_if_skipped(delivery: Delivery) -> Superseded | Cancelled | None:
    """Return an outcome if the job lost its lease or was cancelled while it waited to start, otherwise None."""
    # The lease may have expired unnoticed, for example while this process was suspended.
    if delivery.may_be_taken_over(time.monotonic()):
        return Superseded(delivery=delivery, ran_for=0.0)
    if delivery.discard:
        return Cancelled(delivery=delivery, ran_for=0.0)
    return None


def outcome_if_stopped(invocation: Invocation) -> Superseded | Cancelled | Requeued | None:
    """Return an outcome if a lost lease, a cancel request or a shutdown stopped the run, otherwise None."""
    stop = aborting.stop_of(invocation.delivery)
    if stop is None:
        return None

    outcome_class = _OUTCOME_OF_STOP[stop]
    return outcome_class(delivery=invocation.delivery, ran_for=time.monotonic() - invocation.began)


class ErrorDetails(RunState):
    """The JSON members that features add to the entry of a failed run, to read them back from the job's errors later."""

    members: dict[str, Any] = field(default_factory=dict, metadata=LOCAL)


def error_entry(delivery: Delivery, error: BaseException, traceback: str, worker: str) -> dict[str, Any]:
    """Return the entry for a failed attempt, with the keys that features have set during the run."""
    entry = {"exception": path_of(error), "traceback": traceback, "worker": worker, "attempt": delivery.attempts}

    # Lists of jobs read the errors but never the payload, so the entry gets the job's own `max_attempts`, if any.
    entry |= max_attempts_entry(delivery.payload)

    return entry | ErrorDetails.of(delivery).members


def outcome_of_failure(
    invocation: Invocation,
    entry: dict[str, Any],
    delay: float | None,
    reason: str,
    ended: float,
    retry: RetryAs | None = None,
    *,
    is_excused: bool = False,
) -> Rescheduled | DeadLettered:
    """
    Return a retry after `delay` seconds, or a dead letter with `reason` if `delay` is None.

    If the task has retried itself, pass its request as `retry`, because that may change the job's arguments or queue.
    """
    delivery = invocation.delivery
    ran_for = ended - invocation.began
    if delay is not None:
        return Rescheduled(
            delivery=delivery,
            delay=delay,
            cause="excused_failure" if is_excused else "failure",
            error=json.dumps(entry),
            ran_for=ran_for,
            ended=ended,
            replacement=retry.replacement if retry else None,
        )

    # Say the worker died in attempt 1, and the task must not run again. This claim was counted as attempt 2 but has run
    # nothing, so the error belongs to attempt 1, and `not_run` undoes the count.
    if invocation.ends_lost_attempt:
        entry = entry | {"attempt": delivery.attempts - 1}
    return DeadLettered(
        delivery=delivery,
        reason=reason,
        error=json.dumps(entry),
        ran_for=ran_for,
        ended=ended,
        not_run=invocation.ends_lost_attempt,
    )


def record_for_tracing(trace: tracing.Running, outcome: Outcome) -> Outcome:
    """Copy the outcome into the record that tracing hooks read, and return the outcome."""
    match outcome:
        case Success() | Committed():
            trace.outcome = "succeeded"
        case Superseded():
            trace.outcome = "superseded"
        case Requeued() | Cancelled():
            # Traces have one documented value for every run that was stopped without a result, whether by a shutdown or
            # by a cancel request. So a cancelled job gets "handed_back" too, although it is not requeued.
            trace.outcome = "handed_back"
        case DeadLettered():
            trace.outcome = "dead"
        case Rescheduled():
            trace.outcome = "snoozed" if outcome.counts_as_snooze else "failed"

    # Take the error from its stored form, in which the job's secrets are masked.
    if isinstance(outcome, (Rescheduled, DeadLettered)) and outcome.error is not None:
        entry = json.loads(outcome.error)
        trace.exception = entry["exception"]
        trace.traceback = entry["traceback"]
    return outcome


# --- Decide whether a claimed job has expired, and end it if so ---------------------------------------------
# A job is checked before each run, and when a retry or a snooze would delay it past its deadline. A run is never
# interrupted.


def expires_within(invocation: Invocation, delay: float) -> bool:
    """Return whether the job's deadline, from its `expires` option, has passed or will have passed in `delay` seconds."""
    remaining = seconds_left(invocation)
    return remaining is not None and delay >= remaining


def seconds_left(invocation: Invocation) -> float | None:
    """Return the seconds until the job's deadline, zero or less if it has passed, or None if the job has none."""
    delivery = invocation.delivery
    deadline = options_in(delivery.payload).deadline(delivery.enqueued_at)
    if deadline is None:
        return None

    # The job's limits would not let it start before its deadline, so it counts as expired already.
    if delivery.too_late:
        return 0.0

    # The deadline is a time on the database's clock, from which this machine's clock may differ. So start from the
    # database's time of the claim, and use this machine's clock only to measure how long ago the claim was sent. min()
    # keeps that span from being shorter than the run itself.
    elapsed = time.monotonic() - min(invocation.began, delivery.held_since)
    database_now = delivery.claimed_at / MICROSECONDS_PER_SECOND + elapsed
    return deadline - database_now


def expire(
    sender: type, invocation: Invocation, failure: FailureDescription | None = None, entry: dict[str, Any] | None = None
) -> DeadLettered:
    """
    Prepare the report of an expired job, and return the outcome that archives it.

    Pass `failure` and its `entry` if an attempt has just failed and its retry would come too late. Without them, the job
    has expired before a run or during a snooze, and no attempt is counted.
    """
    ended = time.monotonic()
    invocation.defer_ending(endings.expired, sender, invocation, failure)
    return DeadLettered(
        delivery=invocation.delivery,
        reason=EXPIRED,
        error=None if entry is None else json.dumps(entry),
        ran_for=ended - invocation.began,
        ended=ended,
        not_run=entry is None,
    )


# --- End a run between two steps ----------------------------------------------------------------------------
# Steps raise an exception and also save it in `Delivery.halt`. The executor takes the outcome from there,
# so it does not matter whether the job's code catches, replaces or groups the exception.


class Suspension(BaseException):
    """Ends the run of a job, which continues in a later run. `except Exception` does not catch it."""


class StepPending(Suspension):
    """The job waits at a step, for at most `seconds`. `wait` names the step, and the messages that end the wait."""

    def __init__(self, seconds: float, wait: AwaitedStep) -> None:
        super().__init__(f"The workflow waits at step {wait.step!r}.")
        self.seconds = seconds
        self.wait = wait


class WorkerStopping(Suspension):
    """The worker is stopping, so the job is requeued before its next step."""


class UncountedStepRetry(Suspension):
    """A step has raised `error`, and a feature lets it run again without using an attempt."""

    def __init__(self, error: BaseException, uncounted_retry: UncountedRetry) -> None:
        super().__init__("The step runs again later.")
        self.uncounted_retry = uncounted_retry
        self.error = error


class Restarting(Suspension):
    """The job has called restart(), so it succeeds and `successor` is enqueued."""

    def __init__(self, successor: NewJob) -> None:
        super().__init__("The workflow restarts.")
        self.successor = successor


def restarted(invocation: Invocation, successor: NewJob) -> Success:
    """Return the outcome of a job that has called restart(), and prepare its report."""
    ended = time.monotonic()
    result = {"restarted_as": str(successor.id)}

    # The transaction that stores the success also enqueues `next_link`, as it does for the next task of a chain.
    invocation.delivery.next_link = successor
    invocation.defer_ending(endings.succeeded, invocation, result)
    return Success(
        delivery=invocation.delivery, result=json.dumps(result), ran_for=ended - invocation.began, ended=ended
    )


def snoozed(
    sender: type, invocation: Invocation, seconds: float, wait: AwaitedStep | None = None
) -> Rescheduled | DeadLettered:
    """
    Return the outcome of a run that asked to continue after `seconds`, and prepare its report.

    `wait` is given for a job that waits at a step. A job that could not continue before its deadline expires instead.
    """
    until_deadline = seconds_left(invocation)
    if until_deadline is not None and seconds >= until_deadline:
        if until_deadline <= 0 or not _may_be_woken_by_message(wait):
            return expire(sender, invocation)
        # Say a job waits up to a day for a message, and expires in an hour. The message may still come in time, so
        # the job waits for that hour, and expires only then.
        seconds = until_deadline

    ended = time.monotonic()
    invocation.defer_ending(endings.snoozed, sender, invocation.delivery, seconds)
    return Rescheduled(
        delivery=invocation.delivery,
        delay=seconds,
        cause="snooze",
        error=None,
        ran_for=ended - invocation.began,
        ended=ended,
        wait=wait,
    )


def _may_be_woken_by_message(wait: AwaitedStep | None) -> bool:
    if wait is None:  # This is a plain snooze, and not a step.
        return False
    if wait.key:  # A step that only sleeps has no message key.
        return True

    # An async job can wait at several steps at once.
    return any(message_key for _step, message_key in wait.also)


# --- Replace the outcome of a finished run when it cannot be stored, so that the job's work is not repeated -

NOT_RETRIED: Final = "The function has already returned, so the job is not retried."
MAX_QUOTED_REFUSAL_CHARACTERS: Final = 300


def is_rejected_data(error: BaseException) -> bool:
    """Return whether the database rejected the values of a statement, so that repeating it would not help."""
    # SQLSTATE classes: 22 invalid data, 23 constraint violation, 54 size limit, P0 raised by a trigger.
    return (sqlstate(error) or "").startswith(("22", "23", "54", "P0"))


def unencodable_result_error(error: BaseException) -> InvalidPayload:
    """Return the exception that fails a job when encoding its return value has raised `error`."""
    if isinstance(error, InvalidPayload):  # Its message already says what is wrong with the value.
        error.args = (f"{error} {NOT_RETRIED}",)
        return error

    # Encoding a lazy value or a custom mapping runs the project's code, which may raise anything.
    wrapped = InvalidPayload(f"Encoding the return value raised {type(error).__name__}. {NOT_RETRIED}", path="result")
    wrapped.__cause__ = error
    return wrapped


def refused_result(error: BaseException) -> InvalidPayload:
    """Return the InvalidPayload to store when the database has refused a job's result with `error`."""
    message = f"The database refused to store the result ({_database_message(error)}). {NOT_RETRIED}"
    return InvalidPayload(message, path="result")


def substitute(outcome: StoredOutcome, error: BaseException) -> StoredOutcome:
    """
    Return the outcome to write after the database rejected the values in `outcome` with `error`.

    A success becomes a dead letter, because a retry would repeat the job's work. A retry or a dead letter is kept, but
    without its traceback.
    """
    if isinstance(outcome, Success):
        return _dead_letter_for_refused_result(outcome, error)
    if isinstance(outcome, Cancelled) or outcome.error is None:  # The outcome has no text that could be left out.
        return outcome

    # Keep the other keys of the stored error, unless its JSON is itself invalid.
    entry: dict[str, Any] = {"exception": "", "attempt": outcome.delivery.attempts}
    with contextlib.suppress(ValueError):
        entry |= json.loads(outcome.error)

    # The database may have refused a character that its encoding lacks, so use only ASCII.
    entry["exception"] = _escaped_to_ascii(str(entry["exception"]))
    entry["traceback"] = _escaped_to_ascii(
        f"The database refused to store the traceback ({_database_message(error)}); see the worker log."
    )
    return replace(outcome, error=json.dumps(entry))


def _dead_letter_for_refused_result(success: Success, error: BaseException) -> DeadLettered:
    delivery = success.delivery
    failure = describe(refused_result(error))
    entry = {"exception": failure.path, "traceback": failure.traceback, "attempt": delivery.attempts}
    return DeadLettered(
        delivery=delivery, reason="gave_up", error=json.dumps(entry), ran_for=success.ran_for, ended=success.ended
    )


def _database_message(error: BaseException) -> str:
    """Return the SQLSTATE and only the primary message, because DETAIL and CONTEXT can quote the job's arguments."""
    driver_error = error.__cause__ or error  # Django wraps psycopg's exception in one of its own.
    diagnostics = getattr(driver_error, "diag", None)
    primary_message = getattr(diagnostics, "message_primary", None)
    if not primary_message:  # The error has not come from the server.
        return path_of(error)
    return f"{sqlstate(error)}: {primary_message[:MAX_QUOTED_REFUSAL_CHARACTERS]}"


def _escaped_to_ascii(text: str) -> str:
    return text.encode("ascii", "backslashreplace").decode()
