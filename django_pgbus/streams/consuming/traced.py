"""Report the handling of new and retried stream entries to the tracing hooks. Entries carry no trace headers."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any, Concatenate, Final, ParamSpec, TypeVar

from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming.leases import Range
from django_pgbus.streams.retry_entries import RetryEntry, RetryOutcome
from django_pgbus.tasks import tracing

P = ParamSpec("P")
R = TypeVar("R")
H = TypeVar("H", Range, RetryEntry)

TRACED_OUTCOMES: Final = {
    RetryOutcome.DONE: "succeeded",
    RetryOutcome.RESCHEDULED: "failed",
    RetryOutcome.DEAD: "dead",
    RetryOutcome.WAITING: "handed_back",
    RetryOutcome.LOST: "superseded",
    RetryOutcome.UNKNOWN: "unknown",
}


def traced(handle: Callable[Concatenate[Consumer, H, P], R]) -> Callable[Concatenate[Consumer, H, P], R]:
    """Decorate a function that handles stream entries, so that it runs inside the tracing hooks."""

    @wraps(handle)
    def wrapper(consumer: Consumer, held: H, /, *args: P.args, **kwargs: P.kwargs) -> R:
        if not tracing.hooks:
            return handle(consumer, held, *args, **kwargs)
        with tracing.running(_new_span(consumer, held)) as span:
            outcome = handle(consumer, held, *args, **kwargs)
            _record_outcome(span, held, outcome)
        return outcome

    return wrapper


def _new_span(consumer: Consumer, held: Range | RetryEntry) -> tracing.Running:
    span = tracing.Running(task=consumer.path, topic=consumer.stream, group=consumer.group)
    if isinstance(held, Range):
        span.count, span.delivery = len(held.rows), held.reclaims + 1
    else:
        span.message, span.attempt = str(held.position), held.attempts
    return span


def _record_outcome(span: tracing.Running, held: Range | RetryEntry, outcome: Any) -> None:
    if isinstance(held, RetryEntry) and held.backlog:
        span.count = len(held.backlog)
    if isinstance(outcome, RetryOutcome):
        span.outcome = TRACED_OUTCOMES[outcome]
        return
    # Ignore entries with no attempts. They did not fail, but wait for an earlier entry with the same key.
    failed = [failure for failure in outcome.failures if failure.attempts]
    otherwise = "failed" if failed else "succeeded" if outcome.backoff is None else "snoozed"
    span.outcome = "superseded" if outcome.lost else "unknown" if outcome.unknown else otherwise
    if failed:
        span.exception, span.traceback = failed[0].exception, failed[0].traceback
