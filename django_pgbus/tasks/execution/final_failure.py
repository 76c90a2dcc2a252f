"""Report a job that became a dead letter outside a normal run, so that the log and Sentry show it like any other."""

from __future__ import annotations

from django_pgbus import signals
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.execution import sentry
from django_pgbus.tasks.execution.failures import describe


def report_dead_letter(delivery: Delivery, error: BaseException, reason: str) -> None:
    """Send `task_dead_lettered`. `error` is not masked, so it must not quote the job's arguments."""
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
