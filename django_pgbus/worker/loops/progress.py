"""Store the progress that this process's jobs report. Errors here never block storing outcomes."""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Final

from django_pgbus import signals
from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.retrying import LOCK_NOT_AVAILABLE, sqlstate
from django_pgbus.queues.heartbeat import HeldDeliveries
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.control.progress import store_reports

PART: Final = "storing of progress"
INTERVAL_SECONDS: Final = 1.0
REPORT_ERRORS_SECONDS: Final = 60.0  # the shortest time between two logged errors


class ProgressWriter:
    """
    Stores the progress that jobs report.

    It uses the connection of the thread that stores job outcomes, not the job's own connection. Progress is therefore
    visible even while the job's transaction is open.
    """

    def __init__(self, held: HeldDeliveries) -> None:
        self._held = held
        self._due = 0.0  # monotonic time of the next write
        self._quiet_until = 0.0

    def write_if_due(self) -> float:
        """Store the new progress reports of running jobs if it is time, and return the seconds until the next write."""
        now = time.monotonic()
        if now >= self._due:
            self._due = now + INTERVAL_SECONDS
            self.write(self._held.all())
        return self._due - now

    def write(self, deliveries: Iterable[Delivery]) -> None:
        """Store these jobs' new progress reports. Re-raise a lost connection, and only log any other error."""
        try:
            store_reports(deliveries)
        except Exception as error:
            if is_connection_loss(error):
                raise
            if sqlstate(error) != LOCK_NOT_AVAILABLE and (now := time.monotonic()) >= self._quiet_until:
                self._quiet_until = now + REPORT_ERRORS_SECONDS
                signals.loop_failed.send_robust(sender=type(self), part=PART, exception=error)
