"""The log line for each signal about inboxes."""

from __future__ import annotations

from logging import ERROR, INFO, WARNING
from typing import Any

from django_pgbus import signals
from django_pgbus.runtime.log import error_label, log_line, logger, logs_signal

log_line(
    signals.message_refused,
    ERROR,
    "Inbox %(inbox)s refused the message %(message_id)r, which is now dead letter #%(job)s: %(reason)s",
)
log_line(
    signals.messages_dropped,
    WARNING,
    "Inbox %(inbox)s may have missed up to %(count)s {message|messages}, which its broker deleted before the inbox "
    "reached {it|them}. "
    "The number includes messages for other databases. If any are missing here, rewind the senders' relays and raise the "
    "broker's retention.",
)
log_line(
    signals.broker_data_lost,
    ERROR,
    "Inbox %(inbox)s may have missed messages, because its broker's stream was recreated or has lost its newest "
    "messages. New messages still arrive. To get the lost ones, rewind the senders' relays to before the loss.",
)
log_line(signals.broker_lost, WARNING, "Inbox %(inbox)s cannot use its broker and will keep trying: %(reason)s")
log_line(signals.broker_back, INFO, "Inbox %(inbox)s reached its broker again after %(seconds).1f s.")


@logs_signal(signals.message_rejected)
def _message_rejected(*, inbox: str, message_id: str, task: str, exception: Exception, **kwargs: Any) -> None:
    logger.info("Inbox %s did not enqueue %s for the message %r (%s).", inbox, task, message_id, error_label(exception))
