"""Log lines about events and their handlers."""

from __future__ import annotations

import logging
from typing import Any

from django_pgbus import signals
from django_pgbus.log.records import error_label, job_label, line, logger
from django_pgbus.log.tracebacks import with_traceback

MOST_TOPICS = 1000
_for_nobody: set[str] = set()  # topics of which it was said that no subscription matches


@line(signals.event_published)
def _event_published(*, topic: str, event_id: Any, handlers: int, **kwargs: Any) -> None:
    logger.debug("Event %s on %s is for %d handlers.", event_id, topic, handlers)


@line(signals.event_unrouted)
def _event_unrouted(*, topic: str, event_id: Any, **kwargs: Any) -> None:
    # Once aloud for each topic: that nobody wants to know is no fault, unless the topic has one.
    level = logging.DEBUG
    if topic not in _for_nobody and len(_for_nobody) < MOST_TOPICS:
        _for_nobody.add(topic)
        level = logging.WARNING
    logger.log(level, "Event %s on %s is for nobody: no subscription matches.", event_id, topic)


@line(signals.event_processed)
def _event_processed(*, delivery: Any, seconds: float, **kwargs: Any) -> None:
    logger.debug("%s is done in %.3f s.", job_label(delivery), seconds)


@line(signals.event_failed)
def _event_failed(*, delivery: Any, exception: BaseException, delay: float | None, **kwargs: Any) -> None:
    label, failure = job_label(delivery), with_traceback(**kwargs)
    if delay is None:
        logger.error("%s failed.", label, **failure)
    else:
        logger.warning("%s failed: %s. Next attempt in %.1f s.", label, error_label(exception), delay, **failure)


@line(signals.event_skipped)
def _event_skipped(*, delivery: Any, reason: str, age: float | None, **kwargs: Any) -> None:
    since = "" if age is None else f", claim of {age:.1f} s ago"
    logger.info("%s is skipped: %s%s.", job_label(delivery), reason, since)


@line(signals.event_waits)
def _event_waits(*, delivery: Any, delay: float, **kwargs: Any) -> None:
    logger.info("%s waits for %.1f s: an earlier delivery may still run.", job_label(delivery), delay)


@line(signals.claim_taken_over)
def _claim_taken_over(*, delivery: Any, age: float, **kwargs: Any) -> None:
    logger.warning("%s takes over a claim of %.1f s ago, whose holder has fallen silent.", job_label(delivery), age)


@line(signals.handlers_not_loaded)
def _handlers_not_loaded(*, app: str, module: str, exception: BaseException, **kwargs: Any) -> None:
    logger.error("Could not import %s.%s; this process ignores what it declares.", app, module, exc_info=exception)


@line(signals.subscriptions_declared)
def _subscriptions_declared(*, count: int, **kwargs: Any) -> None:
    logger.log(logging.INFO if count else logging.DEBUG, "%d subscriptions declared.", count)


@line(signals.subscription_removed)
def _subscription_removed(*, handler: str, patterns: Any, by: str, **kwargs: Any) -> None:
    logger.info("%s does not get %s any more, removed by %s.", handler, ", ".join(patterns), by or "code")
