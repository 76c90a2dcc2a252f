"""Log lines about events and their handlers."""

from __future__ import annotations

import logging
from typing import Any

from django_pgbus import signals
from django_pgbus.log import error_label, job_label, logger, logs_signal, with_traceback

MAX_WARNED_TOPICS = 1000
_warned_topics: set[str] = set()  # topics that have already caused a "no subscription matches" warning


@logs_signal(signals.event_published)
def _event_published(*, topic: str, event_id: Any, handlers: int, **kwargs: Any) -> None:
    logger.debug("Event %s on %s was published to %d handlers.", event_id, topic, handlers)


@logs_signal(signals.event_unrouted)
def _event_unrouted(*, topic: str, event_id: Any, **kwargs: Any) -> None:
    # Warn only once per topic. An event without subscribers can be intended, but it can also mean a misspelled topic.
    level = logging.DEBUG
    if topic not in _warned_topics and len(_warned_topics) < MAX_WARNED_TOPICS:
        _warned_topics.add(topic)
        level = logging.WARNING
    logger.log(level, "Event %s on %s was not delivered: no subscription matches.", event_id, topic)


@logs_signal(signals.event_processed)
def _event_processed(*, delivery: Any, seconds: float, **kwargs: Any) -> None:
    logger.debug("%s succeeded in %.3f s.", job_label(delivery), seconds)


@logs_signal(signals.event_failed)
def _event_failed(*, delivery: Any, exception: BaseException, delay: float | None, **kwargs: Any) -> None:
    label, failure = job_label(delivery), with_traceback(**kwargs)
    if delay is None:
        logger.error("%s failed.", label, **failure)
    else:
        logger.warning("%s failed: %s. Next attempt in %.1f s.", label, error_label(exception), delay, **failure)


@logs_signal(signals.event_skipped)
def _event_skipped(*, delivery: Any, reason: str, age: float | None, **kwargs: Any) -> None:
    since = "" if age is None else f", claimed {age:.1f} s ago"
    logger.info("%s was skipped as a duplicate: %s%s.", job_label(delivery), reason, since)


@logs_signal(signals.event_waits)
def _event_waits(*, delivery: Any, delay: float, **kwargs: Any) -> None:
    logger.info("%s was delayed by %.1f s: an earlier delivery may still be running.", job_label(delivery), delay)


@logs_signal(signals.claim_taken_over)
def _claim_taken_over(*, delivery: Any, age: float, **kwargs: Any) -> None:
    logger.warning("%s took over a %.1f s old idempotency claim from an unresponsive worker.", job_label(delivery), age)


@logs_signal(signals.handlers_not_loaded)
def _handlers_not_loaded(*, app: str, module: str, exception: BaseException, **kwargs: Any) -> None:
    logger.error(
        "Could not import %s.%s; this process ignores the module's declarations.", app, module, exc_info=exception
    )


@logs_signal(signals.subscriptions_declared)
def _subscriptions_declared(*, count: int, **kwargs: Any) -> None:
    logger.log(logging.INFO if count else logging.DEBUG, "Registered %d subscriptions.", count)


@logs_signal(signals.subscription_removed)
def _subscription_removed(*, handler: str, patterns: Any, by: str, **kwargs: Any) -> None:
    logger.info("Handler %s was unsubscribed from %s by %s.", handler, ", ".join(patterns), by or "code")
