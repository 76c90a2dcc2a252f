"""Announce a dead letter that was made outside its run, so that the log and Sentry report it like any other."""

from __future__ import annotations

from django_pgbus import signals
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.execution import sentry
from django_pgbus.tasks.execution.failures import describe


def announce(delivery: Delivery, error: BaseException, reason: str) -> None:
    """Send `task_dead_lettered`. `error` is one of ours, and must not quote the job's arguments."""
    with sentry.reported_once(error, sentry.about_job(delivery)):
        signals.task_dead_lettered.send_robust(
            sender=None,
            delivery=delivery,
            exception=error,
            reason=reason,
            traceback=describe(error).traceback,
            exc_info=error,
            logged=False,
        )
