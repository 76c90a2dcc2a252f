"""The outcomes that a run can have, and the functions that choose between them."""

from __future__ import annotations

import json
import time
from dataclasses import dataclass
from typing import Any

from django_pgbus.queues.message import Delivery
from django_pgbus.tasks import tracing
from django_pgbus.tasks.execution.runnable import Call
from django_pgbus.tasks.outcomes import DeadLettered, Rescheduled, Success


@dataclass(frozen=True, slots=True, kw_only=True)
class Committed:
    """A transactional job succeeded. Its own transaction archived it, so there is nothing left to write."""

    delivery: Delivery
    ran_for: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Superseded:
    """The job lost its lease, and another worker may have claimed it. Nothing is written for this run."""

    delivery: Delivery
    ran_for: float


@dataclass(frozen=True, slots=True, kw_only=True)
class HandBack:
    """The run was cancelled by a shutdown or a discard request. It does not count as an attempt."""

    delivery: Delivery
    ran_for: float


Outcome = HandBack | Success | Rescheduled | DeadLettered | Committed | Superseded


def outcome_if_skipped(delivery: Delivery) -> Superseded | HandBack | None:
    """Return an outcome if the job lost its lease or was discarded while it waited to start, otherwise None."""
    # The lease may have expired unnoticed, for example while this process was suspended.
    if delivery.may_be_taken_over(time.monotonic()):
        return Superseded(delivery=delivery, ran_for=0.0)
    # An operator asked to discard the job. With that request, `HandBack` archives the job as discarded instead of
    # requeueing it.
    if delivery.discard:
        return HandBack(delivery=delivery, ran_for=0.0)
    if delivery.start is not None and time.monotonic() > delivery.start.latest:
        return HandBack(delivery=delivery, ran_for=0.0)  # Starting this late could exceed the job's rate limit.
    return None


def outcome_if_cancelled(call: Call) -> Superseded | HandBack | None:
    """Return an outcome if a lost lease, a shutdown or a discard request cancelled the run, otherwise None."""
    if call.delivery.superseded:
        return Superseded(delivery=call.delivery, ran_for=time.monotonic() - call.began)
    if call.delivery.hand_back or call.delivery.discard:
        return HandBack(delivery=call.delivery, ran_for=time.monotonic() - call.began)
    return None


def outcome_of_failure(
    call: Call, entry: dict[str, Any], delay: float | None, reason: str, ended: float
) -> Rescheduled | DeadLettered:
    """Return a retry after `delay` seconds, or a dead letter if `delay` is None. `entry` is the error to store."""
    delivery, ran_for, error_json = call.delivery, ended - call.began, json.dumps(entry)
    if delay is None:
        return DeadLettered(delivery=delivery, reason=reason, error=error_json, ran_for=ran_for, ended=ended)
    return Rescheduled(delivery=delivery, delay=delay, reason=reason, error=error_json, ran_for=ran_for, ended=ended)


def record_for_tracing(trace: tracing.Running, outcome: Outcome) -> Outcome:
    """Copy the outcome into the record that tracing hooks read, and return the outcome."""
    match outcome:
        case Success() | Committed():
            trace.outcome = "succeeded"
        case Superseded():
            trace.outcome = "superseded"
        case HandBack():
            trace.outcome = "handed_back"
        case DeadLettered():
            trace.outcome = "dead"
        case Rescheduled():
            trace.outcome = "snoozed" if outcome.reason == "snoozed" else "failed"
    if isinstance(outcome, (Rescheduled, DeadLettered)) and outcome.error is not None:
        entry = json.loads(outcome.error)
        trace.exception, trace.traceback = entry["exception"], entry["traceback"]
    return outcome
