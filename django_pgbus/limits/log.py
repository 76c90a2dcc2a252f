"""Log lines about uniqueness keys and concurrency limits."""

from __future__ import annotations

import logging
from typing import Any

from django_pgbus import signals
from django_pgbus.log import logger, logs_signal


@logs_signal(signals.job_not_unique)
def _job_not_unique(*, task: str, key: str, holder: Any, policy: str, **kwargs: Any) -> None:
    level = logging.WARNING if policy == "log" else logging.DEBUG
    by = f"job or batch {holder}" if holder else "another job"
    logger.log(level, "%s was dropped: %s holds the uniqueness key %.200r.", task, by, key)


@logs_signal(signals.limit_reached)
def _limit_reached(*, task: str, key: str, limit: int, **kwargs: Any) -> None:
    logger.debug("%s was dropped: the key %.200r has reached its concurrency limit of %d.", task, key, limit)


@logs_signal(signals.jobs_parked)
def _jobs_parked(*, count: int, **kwargs: Any) -> None:
    logger.debug("Parked %d jobs until a concurrency slot or uniqueness key is free.", count)


@logs_signal(signals.jobs_promoted)
def _jobs_promoted(*, count: int, **kwargs: Any) -> None:
    logger.debug("Promoted %d parked jobs to their queues.", count)


@logs_signal(signals.holders_presumed_dead)
def _holders_presumed_dead(*, count: int, **kwargs: Any) -> None:
    logger.warning("Freed the concurrency slots of %d jobs whose workers stopped sending heartbeats.", count)


@logs_signal(signals.promotion_failed)
def _promotion_failed(*, key: str, exception: BaseException, **kwargs: Any) -> None:
    logger.error("Could not promote the parked jobs of the key %.200r.", _masked(key), exc_info=exception)


@logs_signal(signals.key_taken_over)
def _key_taken_over(*, key: str, **kwargs: Any) -> None:
    logger.warning("Released the uniqueness key %.200r: its job's lease expired.", _masked(key))


def _masked(key: str) -> str:
    from django_pgbus.limits.secret_keys import for_log

    return for_log(key)
