"""Log lines about batches."""

from __future__ import annotations

from typing import Any

from django_pgbus import signals
from django_pgbus.log import logger, logs_signal


@logs_signal(signals.batch_finished)
def _batch_finished(*, id: int, total: int, failed: int, **kwargs: Any) -> None:
    logger.info("Batch %d finished: %d jobs, %d failed.", id, total, failed)


@logs_signal(signals.batch_not_finished)
def _batch_not_finished(*, id: int, exception: BaseException, **kwargs: Any) -> None:
    logger.error("Could not finish batch %d; it will be tried again.", id, exc_info=exception)


@logs_signal(signals.batch_repaired)
def _batch_repaired(*, id: int, count: int, **kwargs: Any) -> None:
    logger.error(
        "Batch %d: %d member jobs no longer exist and were counted as failed. Were they deleted manually?", id, count
    )
