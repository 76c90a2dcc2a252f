"""The outcomes that a run can have, and the functions that build them."""

from __future__ import annotations

import contextlib
import json
import time
from dataclasses import dataclass, field, replace
from typing import Any, Final

from django_pgbus.exceptions import InvalidPayload, Snooze
from django_pgbus.execution import aborting, endings
from django_pgbus.execution.failures import FailureDescription, describe, path_of
from django_pgbus.execution.runnable import Call
from django_pgbus.formats.document import for_error_entry, options_in
from django_pgbus.jobs.outcomes import (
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
from django_pgbus.postgres.retrying import sqlstate
from django_pgbus.queues.message import Delivery, Stop
from django_pgbus.queues.run_state import LOCAL, RunState
from django_pgbus.tasks import tracing


class Committed(BareOutcome):
    """A transactional job succeeded. Its own transaction archived it, so there is nothing left to write."""


class Superseded(BareOutcome):
    """The job lost its lease, and another worker may have claimed it. Nothing is written for this run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Requeued(BareOutcome):
    """The run was stopped by a shutdown, or a feature kept it from starting. It does not count as an attempt."""

    gained: str | None = None  # the constraints to store first, if the task has rules that the job lacks


Outcome = StoredOutcome | Requeued | Committed | Superseded

_OUTCOME_OF_STOP: Final[dict[Stop, type[Superseded | Cancelled | Requeued]]] = {
    Stop.LEASE_LOST: Superseded,
    Stop.CANCELLED: Cancelled,
    Stop.SHUTDOWN: Requeued,
}


class NotCalled(Snooze):
    """The worker postpones a job before calling its function."""


class RetryAs(BaseException):
    """
    Fails the attempt with `error`, and retries the job after `delay` seconds whatever its policy says.

    The job takes the payload, queue and priority of `replacement` in the transaction that stores the failure.
    """

    def __init__(self, error: BaseException, replacement: NewJob, delay: float) -> None:
        super().__init__("The job is retried.")
        self.error, self.replacement, self.delay = error, replacement, delay


def is_failure(outcome: Outcome) -> bool:
    """Return whether the run has used an attempt and failed, in a way that its task does not expect."""
    if isinstance(outcome, DeadLettered):
        return not outcome.not_run and outcome.reason != EXPECTED
    return isinstance(outcome, Rescheduled) and outcome.reason == "retry"


def outcome_if_skipped(delivery: Delivery) -> Superseded | Cancelled | None:
    """Return an outcome if the job lost its lease or was cancelled while it waited to start, otherwise None."""
    # The lease may have expired unnoticed, for example while this process was suspended.
    if delivery.may_be_taken_over(time.monotonic()):
        return Superseded(delivery=delivery, ran_for=0.0)
    if delivery.discard:
        return Cancelled(delivery=delivery, ran_for=0.0)
    return None


def outcome_if_cancelled(call: Call) -> Superseded | Cancelled | Requeued | None:
    """Return an outcome if a lost lease, a cancel request or a shutdown stopped the run, otherwise None."""
    if (stop := aborting.stop_of(call.delivery)) is None:
        return None
    return _OUTCOME_OF_STOP[stop](delivery=call.delivery, ran_for=time.monotonic() - call.began)


class ErrorDetails(RunState):
    """What features add to the stored error of a run."""

    members: dict[str, Any] = field(default_factory=dict, metadata=LOCAL)


def error_entry(delivery: Delivery, error: BaseException, traceback: str, worker: str) -> dict[str, Any]:
    """Return the entry for a failed attempt in its job's error history."""
    entry = {"exception": path_of(error), "traceback": traceback, "worker": worker, "attempt": delivery.attempts}
    return entry | for_error_entry(delivery.payload) | ErrorDetails.of(delivery).members


def outcome_of_failure(
    call: Call, entry: dict[str, Any], delay: float | None, reason: str, ended: float, retry: RetryAs | None = None
) -> Rescheduled | DeadLettered:
    """Return a retry after `delay` seconds, or a dead letter if `delay` is None. `entry` is the error to store."""
    not_run = call.ends_lost_attempt and delay is None
    if not_run:
        entry = entry | {"attempt": call.delivery.attempts - 1}
    delivery, ran_for, error_json = call.delivery, ended - call.began, json.dumps(entry)
    if delay is None:
        return DeadLettered(
            delivery=delivery, reason=reason, error=error_json, ran_for=ran_for, ended=ended, not_run=not_run
        )
    return Rescheduled(
        delivery=delivery,
        delay=delay,
        reason=reason,
        error=error_json,
        ran_for=ran_for,
        ended=ended,
        replacement=retry.replacement if retry else None,
    )


def record_for_tracing(trace: tracing.Running, outcome: Outcome) -> Outcome:
    """Copy the outcome into the record that tracing hooks read, and return the outcome."""
    match outcome:
        case Success() | Committed():
            trace.outcome = "succeeded"
        case Superseded():
            trace.outcome = "superseded"
        case Requeued() | Cancelled():
            trace.outcome = "handed_back"
        case DeadLettered():
            trace.outcome = "dead"
        case Rescheduled():
            trace.outcome = "snoozed" if outcome.is_snooze else "failed"
    if isinstance(outcome, (Rescheduled, DeadLettered)) and outcome.error is not None:
        entry = json.loads(outcome.error)
        trace.exception, trace.traceback = entry["exception"], entry["traceback"]
    return outcome


# --- Decide whether a claimed job has expired, and end it if so ---------------------------------------------
# A job is checked before each run, and when a retry or a snooze would delay it past its deadline. A run is never
# interrupted.


def expires_within(call: Call, delay: float) -> bool:
    """Return whether the job's deadline has passed, or will have passed in `delay` seconds."""
    left = seconds_left(call)
    return left is not None and delay >= left


def seconds_left(call: Call) -> float | None:
    """Return the seconds until the job's deadline, zero or less if it has passed, or None if the job has none."""
    delivery = call.delivery
    deadline = options_in(delivery.payload).deadline(delivery.enqueued_at)
    if deadline is None:
        return None
    if delivery.too_late:
        return 0.0
    # `claimed_at` comes from the database's clock. This machine's clock only measures the time since the claim.
    elapsed = time.monotonic() - min(call.began, delivery.held_since)
    return deadline - (delivery.claimed_at / 1e6 + elapsed)


def expire(
    sender: type, call: Call, failure: FailureDescription | None = None, entry: dict[str, Any] | None = None
) -> DeadLettered:
    """
    Prepare the report of an expired job, and return the outcome that archives it.

    `failure` and its stored `entry` describe an attempt that has just failed. Without them, no attempt is counted.
    """
    ended = time.monotonic()
    call.defer_ending(endings.expired, sender, call, failure)
    return DeadLettered(
        delivery=call.delivery,
        reason=EXPIRED,
        error=None if entry is None else json.dumps(entry),
        ran_for=ended - call.began,
        ended=ended,
        not_run=entry is None,
    )


# --- End a run between two steps of a workflow --------------------------------------------------------------
# The workflow functions raise an exception and also save it in `Delivery.halt`. The executor takes the outcome from there,
# so it does not matter whether the job's code catches, replaces or groups the exception.


class Suspension(BaseException):
    """Ends the run of a workflow, which continues in a later run. `except Exception` does not catch it."""


class StepPending(Suspension):
    """The workflow waits at a step, for at most `seconds`."""

    def __init__(self, seconds: float, wait: AwaitedStep) -> None:
        super().__init__(f"The workflow waits at step {wait.step!r}.")
        self.seconds = seconds
        self.wait = wait


class WorkerStopping(Suspension):
    """The worker is stopping, so the workflow is requeued before its next step."""


class StepExcused(Suspension):
    """A step has raised `error`, and a feature has excused the failure. See `hooks.excuses`."""

    def __init__(self, error: BaseException, excuse: UncountedRetry) -> None:
        super().__init__("The step runs again later.")
        self.excuse = excuse
        self.error = error


class Restarting(Suspension):
    """The workflow has called restart(), so it succeeds and `successor` is enqueued."""

    def __init__(self, successor: NewJob) -> None:
        super().__init__("The workflow restarts.")
        self.successor = successor


def restarted(call: Call, successor: NewJob) -> Success:
    """Return the outcome of a run that has called restart(), and prepare its report."""
    ended, result = time.monotonic(), {"restarted_as": str(successor.id)}
    call.delivery.next_link = successor
    call.defer_ending(endings.succeeded, call, result)
    return Success(call.delivery, json.dumps(result), ended - call.began, ended)


def snoozed(sender: type, call: Call, seconds: float, wait: AwaitedStep | None = None) -> Rescheduled | DeadLettered:
    """Return the outcome of a run that asked to continue after `seconds`, and prepare its report."""
    if (left := seconds_left(call)) is not None and seconds >= left:
        if left <= 0 or wait is None or not (wait.key or any(key for _, key in wait.also)):
            return expire(sender, call)
        seconds = left  # A message may wake the job in time. Otherwise the job expires at its deadline.
    ended = time.monotonic()
    call.defer_ending(endings.snoozed, sender, call.delivery, seconds)
    return Rescheduled(
        delivery=call.delivery,
        delay=seconds,
        reason="snoozed",
        error=None,
        ran_for=ended - call.began,
        ended=ended,
        wait=wait,
    )


# --- Replace the outcome of a finished run when it cannot be stored, so that the job's work is not repeated -

NOT_RETRIED: Final = "The function has already returned, so the job is not retried."


def is_rejected_data(error: BaseException) -> bool:
    """Return whether the database rejected the values of a statement."""
    # SQLSTATE classes: 22 invalid data, 23 constraint violation, 54 size limit, P0 raised by a trigger.
    return (sqlstate(error) or "").startswith(("22", "23", "54", "P0"))


def bad_result(error: BaseException) -> InvalidPayload:
    """Return the error to record for a return value that could not be encoded."""
    if isinstance(error, InvalidPayload):
        error.args = (f"{error} {NOT_RETRIED}",)
        return error
    wrapped = InvalidPayload(f"Encoding the return value raised {type(error).__name__}. {NOT_RETRIED}", path="result")
    wrapped.__cause__ = error
    return wrapped


def refused_result(error: BaseException) -> InvalidPayload:
    """Return the error to record for a result that the database refused."""
    return InvalidPayload(f"The database refused to store the result ({_reason(error)}). {NOT_RETRIED}", path="result")


def substitute(outcome: StoredOutcome, error: BaseException) -> StoredOutcome:
    """
    Return the outcome to write after the database rejected `outcome` with `error`.

    A success becomes a dead letter. A retry or a dead letter is kept, but without its traceback.
    """
    delivery = outcome.delivery
    if isinstance(outcome, Success):
        described = describe(refused_result(error))
        refused = {"exception": described.path, "traceback": described.traceback, "attempt": delivery.attempts}
        return DeadLettered(
            delivery=delivery, reason="gave_up", error=json.dumps(refused), ran_for=outcome.ran_for, ended=outcome.ended
        )
    if isinstance(outcome, Cancelled) or outcome.error is None:
        return outcome
    entry: dict[str, Any] = {"exception": "", "attempt": delivery.attempts}
    with contextlib.suppress(ValueError):
        entry |= json.loads(outcome.error)
    entry["exception"] = _ascii(str(entry["exception"]))
    entry["traceback"] = _ascii(f"The database refused to store the traceback ({_reason(error)}); see the worker log.")
    return replace(outcome, error=json.dumps(entry))


def _reason(error: BaseException) -> str:
    """Return only the database's primary message, because DETAIL and CONTEXT can quote the job's arguments."""
    primary = getattr(getattr(error.__cause__ or error, "diag", None), "message_primary", None)
    return f"{sqlstate(error)}: {primary[:300]}" if primary else path_of(error)


def _ascii(text: str) -> str:
    return text.encode("ascii", "backslashreplace").decode()
