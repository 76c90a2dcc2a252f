"""Store the project's event subscriptions in the database, and store them again if a failover loses them."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.worker import sql
from django_pgbus.worker.loops.base import ConnectedLoop

DECLARE_RETRY_SECONDS: Final = 15.0  # between attempts to write the event subscriptions


class SubscriptionWriter:
    """Writes the event subscriptions by calling `declare`. Used only in the thread of `loop`."""

    def __init__(self, loop: ConnectedLoop, declare: Callable[[], Any]) -> None:
        self._loop = loop
        self._declare = declare
        self.due_at = 0.0  # when to write the event subscriptions; infinite once they are written
        # The time at which any process last stored its event subscriptions, read after storing ours. If the database
        # later reports an earlier time, a failover has lost them.
        self._last_declared = 0.0

    def check_if_lost(self) -> None:
        """Schedule the event subscriptions to be stored again if the database has lost them, as it can in a failover."""
        if self._last_declared and sql.LAST_DECLARED.row().seconds < self._last_declared:
            # A failover lost the event subscriptions, so write them again. They are not rewritten at every reconnect,
            # because a newer release may have replaced them.
            self.due_at = 0.0

    def write_if_due(self) -> None:
        """Write this code's event subscriptions once. A failure is retried later and does not stop jobs from running."""
        if time.monotonic() < self.due_at:
            return
        self.due_at = time.monotonic() + DECLARE_RETRY_SECONDS
        try:
            if self._declare():
                self._last_declared = sql.LAST_DECLARED.row().seconds
        except Exception as error:
            if self._loop.is_loss(error):
                raise
            signals.loop_failed.send_robust(sender=type(self._loop), part=self._loop.part, exception=error)
        else:
            self.due_at = float("inf")
