"""Log lines about workflows."""

from __future__ import annotations

from logging import WARNING

from django_pgbus import signals
from django_pgbus.runtime.log import log_line

log_line(
    signals.workflow_messages_expired,
    WARNING,
    "Deleted %(count)d workflow {message|messages} that expired before any job received {it|them}.",
)
