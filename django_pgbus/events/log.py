"""Log lines about events and their handlers."""

from __future__ import annotations

from logging import DEBUG, ERROR, INFO, WARNING
from typing import Any

from django_pgbus import signals
from django_pgbus.runtime.log import error_label, inflect, job_label, log_line, logger, logs_signal, with_traceback

log_line(
    signals.event_published,
    DEBUG,
    "Event %(event_id)s on %(topic)s was published to %(handlers)d {handler|handlers}.",
    counts="handlers",
)
log_line(signals.event_processed, DEBUG, "%(delivery)s succeeded in %(seconds).3f s.")
log_line(
    signals.event_waits, INFO, "%(delivery)s was delayed by %(delay).1f s: an earlier delivery may still be running."
)
log_line(
    signals.claim_taken_over,
    WARNING,
    "%(delivery)s took over a %(age).1f s old idempotency claim from an unresponsive worker.",
)
log_line(
    signals.handlers_not_loaded,
    ERROR,
    "Could not import %(app)s.%(module)s; this process ignores the module's declarations.",
    exc_info=True,
)


# A process warns once for each topic that no handler matches, for up to this many topics.
MAX_WARNED_TOPICS = 1000
_warned_topics: set[str] = set()


@logs_signal(signals.event_unrouted)
def _event_unrouted(*, topic: str, event_id: Any, **kwargs: Any) -> None:
    # Warn only once per topic. An event without subscribers can be intended, but it can also mean a misspelled topic.
    level = DEBUG
    if topic not in _warned_topics and len(_warned_topics) < MAX_WARNED_TOPICS:
        _warned_topics.add(topic)
        level = WARNING
    # The message cannot say whether the project declares a handler. Finding out would import code that is meant for workers,
    # in the middle of the caller's transaction.
    logger.log(
        level,
        "Event %s on %s was not delivered: no subscription matches. If the project declares a handler for it, run "
        "`manage.py migrate` to store the subscription.",
        *(event_id, topic),
    )


@logs_signal(signals.event_failed)
def _event_failed(*, delivery: Any, exception: BaseException, delay: float | None, **kwargs: Any) -> None:
    label = job_label(delivery)
    traceback_kwargs = with_traceback(**kwargs)
    if delay is None:  # No retry follows.
        logger.error("%s failed.", label, **traceback_kwargs)
    else:
        logger.warning(
            "%s failed: %s. Next attempt in %.1f s.", label, error_label(exception), delay, **traceback_kwargs
        )


@logs_signal(signals.event_skipped)
def _event_skipped(*, delivery: Any, reason: str, age: float | None, **kwargs: Any) -> None:
    verb = "finished" if reason == "completed" else "claimed"
    since = "" if age is None else f", {verb} {age:.1f} s ago"
    logger.info("%s was skipped as a duplicate: %s%s.", job_label(delivery), reason, since)


@logs_signal(signals.subscriptions_declared)
def _subscriptions_declared(*, count: int, **kwargs: Any) -> None:
    logger.log(INFO if count else DEBUG, inflect("Registered %d {subscription|subscriptions}.", count), count)


@logs_signal(signals.subscription_removed)
def _subscription_removed(*, handler: str, patterns: Any, by: str, **kwargs: Any) -> None:
    logger.info("Handler %s was unsubscribed from %s by %s.", handler, ", ".join(patterns), by or "code")
