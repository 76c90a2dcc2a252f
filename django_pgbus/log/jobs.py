"""Log lines about jobs and queues."""

from __future__ import annotations

from logging import ERROR, INFO, WARNING
from typing import Any

from django_pgbus import signals
from django_pgbus.log import (
    attempts_run,
    django_reaches_our_handlers,
    error_label,
    job_label,
    log_line,
    logger,
    logs_signal,
    with_traceback,
)

log_line(
    signals.task_superseded, WARNING, "%(delivery)s was superseded: its lease expired, so its result was not stored."
)
log_line(signals.task_discarded, INFO, "%(delivery)s was cancelled or discarded.")
log_line(
    signals.backoff_broken, ERROR, "The backoff function of %(task)s failed; using the default backoff.", exc_info=True
)
log_line(signals.leases_released, WARNING, "Requeued %(count)d jobs whose leases expired.")
log_line(signals.server_changed, INFO, "The database server was restarted or replaced; rescanning all queues.")
log_line(signals.jobs_handed_back, INFO, "Requeued %(count)d jobs without counting an attempt.")
log_line(
    signals.wake_failed, ERROR, "Could not notify workers; they will find the jobs at their next poll.", exc_info=True
)
log_line(signals.queue_resumed, INFO, "Queue %(queue)s resumed by %(by)s.")


@logs_signal(signals.attempt_failed)
def _attempt_failed(*, delivery: Any, exception: BaseException, delay: float, **kwargs: Any) -> None:
    logger.warning(
        "%s failed: %s. Next attempt in %.1f s.",
        job_label(delivery),
        error_label(exception),
        delay,
        **with_traceback(**kwargs),
    )


@logs_signal(signals.task_dead_lettered)
def _task_dead_lettered(
    *, delivery: Any, exception: BaseException | None, reason: str, logged: bool = False, **kwargs: Any
) -> None:
    # Do not repeat a traceback that was already logged. The event_failed log line shows an event handler's traceback, and
    # Django logs a task's.
    shown = logged and (delivery.topic is not None or django_reaches_our_handlers())
    label = job_label(delivery, attempts_run(delivery, exception))
    logger.error("%s was dead-lettered: %s.", label, reason, **({} if shown else with_traceback(**kwargs)))


@logs_signal(signals.job_expired)
def _job_expired(*, delivery: Any, **kwargs: Any) -> None:
    logger.warning("%s #%s expired and was discarded.", delivery.task, delivery.id, **with_traceback(**kwargs))


@logs_signal(signals.task_snoozed)
def _task_snoozed(*, delivery: Any, delay: float, **kwargs: Any) -> None:
    # The delay of a receive() or a gather() is only an upper limit. The step's name is omitted: it may contain a secret.
    wait = getattr(delivery.halt, "wait", None)
    step = delivery.workflow.known_steps.get(wait.step) if wait else None
    if step is None or step.kind == "sleep":
        logger.info("%s snoozed for %.1f s.", job_label(delivery), delay)
    else:
        awaited = "a message" if step.kind == "receive" else "its child jobs"
        logger.info("%s is waiting for %s.", job_label(delivery), awaited)


@logs_signal(signals.task_timed_out)
def _task_timed_out(*, delivery: Any, hard: bool, **kwargs: Any) -> None:
    logger.warning("%s exceeded its timeout%s.", job_label(delivery), " and did not stop" if hard else "")


@logs_signal(signals.queue_paused)
def _queue_paused(*, queue: str, by: str, until: object = None, **kwargs: Any) -> None:
    if until is None:
        logger.info("Queue %s paused by %s.", queue, by or "code")
    else:
        logger.info("Queue %s paused by %s until %s.", queue, by or "code", until)
