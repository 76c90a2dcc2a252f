"""Log lines about jobs, their keys and limits, batches and queues."""

from __future__ import annotations

import logging
from typing import Any

from django_pgbus import signals
from django_pgbus.log.records import attempts_run, error_label, job_label, line, logger
from django_pgbus.log.tracebacks import django_reaches_our_handlers, with_traceback
from django_pgbus.tasks.redaction import secret_keys


@line(signals.attempt_failed)
def _attempt_failed(*, delivery: Any, exception: BaseException, delay: float, **kwargs: Any) -> None:
    logger.warning(
        "%s failed: %s. Next attempt in %.1f s.",
        job_label(delivery),
        error_label(exception),
        delay,
        **with_traceback(**kwargs),
    )


@line(signals.task_dead_lettered)
def _task_dead_lettered(
    *, delivery: Any, exception: BaseException | None, reason: str, logged: bool = False, **kwargs: Any
) -> None:
    # An earlier line may have shown the traceback: that of event_failed, or Django's own for a task.
    shown = logged and (delivery.topic is not None or django_reaches_our_handlers())
    label = job_label(delivery, attempts_run(delivery, exception))
    logger.error("%s is a dead letter: %s.", label, reason, **({} if shown else with_traceback(**kwargs)))


@line(signals.task_snoozed)
def _task_snoozed(*, delivery: Any, delay: float, **kwargs: Any) -> None:
    logger.info("%s snoozed for %.1f s.", job_label(delivery), delay)


@line(signals.task_superseded)
def _task_superseded(*, delivery: Any, **kwargs: Any) -> None:
    logger.warning("%s was superseded: its lease lapsed and its result is not stored.", job_label(delivery))


@line(signals.task_timed_out)
def _task_timed_out(*, delivery: Any, hard: bool, **kwargs: Any) -> None:
    logger.warning("%s outlived its timeout%s.", job_label(delivery), " and did not stop" if hard else "")


@line(signals.task_discarded)
def _task_discarded(*, delivery: Any, **kwargs: Any) -> None:
    logger.info("%s was discarded.", job_label(delivery))


@line(signals.job_not_unique)
def _job_not_unique(*, task: str, key: str, holder: Any, policy: str, **kwargs: Any) -> None:
    level = logging.WARNING if policy == "log" else logging.DEBUG
    by = f"job or batch {holder}" if holder else "another job"
    logger.log(level, "%s was dropped: %s holds the key %.200r.", task, by, key)


@line(signals.limit_reached)
def _limit_reached(*, task: str, key: str, limit: int, **kwargs: Any) -> None:
    logger.debug("%s was dropped: the key %.200r has its %d jobs.", task, key, limit)


@line(signals.jobs_parked)
def _jobs_parked(*, count: int, **kwargs: Any) -> None:
    logger.debug("%d jobs were parked: their slot or key is taken.", count)


@line(signals.jobs_promoted)
def _jobs_promoted(*, count: int, **kwargs: Any) -> None:
    logger.debug("%d parked jobs were promoted.", count)


@line(signals.holders_presumed_dead)
def _holders_presumed_dead(*, count: int, **kwargs: Any) -> None:
    logger.warning("%d holders of slots were silent for too long: presumed dead, their slots are free.", count)


@line(signals.promotion_failed)
def _promotion_failed(*, key: str, exception: BaseException, **kwargs: Any) -> None:
    logger.error(
        "The parked jobs of the key %.200r could not be promoted.", secret_keys.for_log(key), exc_info=exception
    )


@line(signals.key_taken_over)
def _key_taken_over(*, key: str, **kwargs: Any) -> None:
    logger.warning("The key %.200r was freed: the run that held it has lost its lease.", secret_keys.for_log(key))


@line(signals.batch_finished)
def _batch_finished(*, id: int, total: int, failed: int, **kwargs: Any) -> None:
    logger.info("Batch %d is finished; members: %d, of which failed: %d.", id, total, failed)


@line(signals.batch_not_finished)
def _batch_not_finished(*, id: int, exception: BaseException, **kwargs: Any) -> None:
    logger.error("Batch %d could not be finished; it is tried again.", id, exc_info=exception)


@line(signals.batch_repaired)
def _batch_repaired(*, id: int, count: int, **kwargs: Any) -> None:
    logger.error("Batch %d: members that are nowhere, and count as failed: %d. Were jobs deleted by hand?", id, count)


@line(signals.backoff_broken)
def _backoff_broken(*, task: str, exception: BaseException, **kwargs: Any) -> None:
    logger.error("The backoff function of %s failed, the default is used.", task, exc_info=exception)


@line(signals.leases_released)
def _leases_released(*, count: int, **kwargs: Any) -> None:
    logger.warning("%d jobs of silent workers went back into the line.", count)


@line(signals.server_changed)
def _server_changed(**kwargs: Any) -> None:
    logger.info("The database server was restarted or replaced; rescanning all queues.")


@line(signals.jobs_handed_back)
def _jobs_handed_back(*, count: int, **kwargs: Any) -> None:
    logger.info("%d jobs handed back.", count)


@line(signals.wake_failed)
def _wake_failed(*, exception: BaseException, **kwargs: Any) -> None:
    logger.error("Workers could not be woken; they find the jobs with their next poll.", exc_info=exception)


@line(signals.queue_paused)
def _queue_paused(*, queue: str, by: str, **kwargs: Any) -> None:
    logger.info("Queue %s paused by %s.", queue, by or "code")


@line(signals.queue_resumed)
def _queue_resumed(*, queue: str, by: str, **kwargs: Any) -> None:
    logger.info("Queue %s resumed by %s.", queue, by or "code")
