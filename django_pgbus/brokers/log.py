"""Log lines about inboxes."""

from __future__ import annotations

from typing import Any

from django_pgbus import signals
from django_pgbus.log import error_label, logger, logs_signal


@logs_signal(signals.message_refused)
def _message_refused(*, inbox: str, message_id: str, job: int, reason: str, **kwargs: Any) -> None:
    logger.error("Inbox %s refused the message %r, which is now dead letter #%s: %s", inbox, message_id, job, reason)


@logs_signal(signals.message_rejected)
def _message_rejected(*, inbox: str, message_id: str, task: str, exception: Exception, **kwargs: Any) -> None:
    logger.info("Inbox %s did not enqueue %s for the message %r (%s).", inbox, task, message_id, error_label(exception))


@logs_signal(signals.messages_dropped)
def _messages_dropped(*, inbox: str, count: int, **kwargs: Any) -> None:
    logger.warning(
        "Inbox %s may have missed up to %s messages, which its broker deleted before the inbox reached them. The "
        "number includes messages for other databases. If any are missing here, rewind the senders' relays and raise "
        "the broker's retention.",
        inbox,
        count,
    )


@logs_signal(signals.broker_data_lost)
def _broker_data_lost(*, inbox: str, **kwargs: Any) -> None:
    logger.error(
        "Inbox %s may have missed messages, because its broker's stream was recreated or has lost its newest messages. "
        "New messages still arrive. To get the lost ones, rewind the senders' relays to before the loss.",
        inbox,
    )


@logs_signal(signals.broker_lost)
def _broker_lost(*, inbox: str, reason: str, **kwargs: Any) -> None:
    logger.warning("Inbox %s cannot use its broker and will keep trying: %s", inbox, reason)


@logs_signal(signals.broker_back)
def _broker_back(*, inbox: str, seconds: float, **kwargs: Any) -> None:
    logger.info("Inbox %s reached its broker again after %.1f s.", inbox, seconds)
