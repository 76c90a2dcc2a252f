"""Log lines about circuit breakers."""

from __future__ import annotations

from logging import INFO, WARNING

from django_pgbus import signals
from django_pgbus.runtime.log import log_line

log_line(
    signals.breaker_opened,
    WARNING,
    "Opened the circuit breaker of the key %(key).200r after %(reason)s in %(task)s; first probe in %(delay).1f s.",
)
log_line(
    signals.breaker_closed,
    INFO,
    "Closed the circuit breaker of the key %(key).200r after %(seconds).1f s (%(reason)s).",
)
