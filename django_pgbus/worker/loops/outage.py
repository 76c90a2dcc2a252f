"""Signal a database outage once per process: when the first thread loses its connection, and when the last reconnects."""

from __future__ import annotations

import threading
import time
from typing import TYPE_CHECKING

from django_pgbus import signals
from django_pgbus.postgres.stall_detection import NoAnswer

if TYPE_CHECKING:
    from django_pgbus.worker.loops.base import Loop


class Outage:
    """Tracks which background threads (loops) have lost their database connection. A process has one shared instance."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._disconnected: set[Loop] = set()
        self._since = float("-inf")

    def begins(self, loop: Loop, error: BaseException) -> None:
        """
        Record that `loop` has lost its connection, and send `database_lost` if it is the first loop to do so.

        A loop that was idle may notice an outage only after it is over. So no new outage is reported for a connection
        that was opened before the previous outage began. The exception is a connection that hung without replying,
        because the hang has delayed the loop.
        """
        with self._lock:
            unanswered = isinstance(error.__cause__ or error, NoAnswer)
            if not self._disconnected and loop.connected_since < self._since and not unanswered:
                return
            first = not self._disconnected
            self._disconnected.add(loop)
            if first:
                self._since = time.monotonic()
        if first:
            signals.database_lost.send_robust(type(loop), part=loop.part, exception=error)

    def ends(self, loop: Loop) -> None:
        """Record that `loop` has reconnected, and send `database_back` if it was the last loop to do so."""
        with self._lock:
            if loop not in self._disconnected:
                return
            self._disconnected.discard(loop)
            last = not self._disconnected
            seconds = time.monotonic() - self._since
        if last:
            signals.database_back.send_robust(type(loop), part=loop.part, seconds=seconds)

    def leave(self, loop: Loop) -> None:
        """Stop tracking a loop that no longer needs a connection and would therefore never reconnect."""
        with self._lock:
            self._disconnected.discard(loop)
