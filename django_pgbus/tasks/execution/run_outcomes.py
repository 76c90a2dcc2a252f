"""The outcomes that a run can have, and the functions that choose between them."""

from __future__ import annotations

import json
import time
from dataclasses import dataclass
from typing import Any

from django_pgbus.queues.message import Delivery
from django_pgbus.tasks import tracing
from django_pgbus.tasks.execution.runnable import Call
from django_pgbus.tasks.outcomes import GaveUp, PutOff, Success


@dataclass(frozen=True, slots=True, kw_only=True)
class Done:
    """A transactional run, whose settlement was part of its own transaction."""

    delivery: Delivery
    ran_for: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Superseded:
    """A run whose delivery is no longer the newest: there is nothing to write."""

    delivery: Delivery
    ran_for: float


@dataclass(frozen=True, slots=True, kw_only=True)
class HandBack:
    """A run that was cancelled because its process stops: no attempt."""

    delivery: Delivery
    ran_for: float


Outcome = HandBack | Success | PutOff | GaveUp | Done | Superseded


def outcome_if_skipped(delivery: Delivery) -> Superseded | HandBack | None:
    """Return the outcome of a delivery that must not start: it waited in the buffer while something happened to it."""
    if delivery.may_be_taken_over(time.monotonic()):  # This process may have stood still for longer than a lease.
        return Superseded(delivery=delivery, ran_for=0.0)
    if delivery.discard:  # Given back, it is settled.
        return HandBack(delivery=delivery, ran_for=0.0)
    return None


def outcome_if_cancelled(call: Call) -> Superseded | HandBack | None:
    """Return the outcome of a run that had to end for a reason that is not its own, and None for any other."""
    if call.delivery.superseded:
        return Superseded(delivery=call.delivery, ran_for=time.monotonic() - call.began)
    if call.delivery.hand_back or call.delivery.discard:
        return HandBack(delivery=call.delivery, ran_for=time.monotonic() - call.began)
    return None


def outcome_of_failure(
    call: Call, entry: dict[str, Any], delay: float | None, reason: str, ended: float
) -> PutOff | GaveUp:
    """Return the outcome of a failed attempt: the next one after `delay` seconds, or none."""
    delivery, ran_for, told = call.delivery, ended - call.began, json.dumps(entry)
    if delay is None:
        return GaveUp(delivery=delivery, reason=reason, error=told, ran_for=ran_for, ended=ended)
    return PutOff(delivery=delivery, delay=delay, reason=reason, error=told, ran_for=ran_for, ended=ended)


def record_for_tracing(about: tracing.Running, outcome: Outcome) -> Outcome:
    """Return the outcome of a run, having told whoever traces it."""
    match outcome:
        case Success() | Done():
            about.outcome = "succeeded"
        case Superseded():
            about.outcome = "superseded"
        case HandBack():
            about.outcome = "handed_back"
        case GaveUp():
            about.outcome = "dead"
        case PutOff():
            about.outcome = "snoozed" if outcome.reason == "snoozed" else "failed"
    if isinstance(outcome, (PutOff, GaveUp)) and outcome.error is not None:
        entry = json.loads(outcome.error)
        about.exception, about.traceback = entry["exception"], entry["traceback"]
    return outcome
