"""Log lines about batches."""

from __future__ import annotations

from logging import ERROR, INFO

from django_pgbus import signals
from django_pgbus.runtime.log import log_line

log_line(
    signals.batch_finished, INFO, "Batch %(id)d finished: %(total)d {job|jobs}, %(failed)d failed.", counts="total"
)
log_line(signals.batch_not_finished, ERROR, "Could not finish batch %(id)d; it will be tried again.", exc_info=True)
log_line(
    signals.batch_repaired,
    ERROR,
    "Batch %(id)d: %(count)d member {job no longer exists and was|jobs no longer exist and were} counted as failed. "
    "{Was it|Were they} deleted manually?",
)
