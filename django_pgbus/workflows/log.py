"""Log lines about workflows."""

from __future__ import annotations

from typing import Any

from django_pgbus import signals
from django_pgbus.log import logger, logs_signal


@logs_signal(signals.workflow_messages_expired)
def _workflow_messages_expired(*, count: int, **kwargs: Any) -> None:
    logger.warning("Deleted %d workflow messages that expired before any job received them.", count)
