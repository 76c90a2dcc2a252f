"""
The thread that receives PostgreSQL notifications, on a dedicated connection.

A connection can be open and yet receive nothing, for example behind a pooler in transaction mode. The listener therefore
sends itself a test notification after each connect, and then once a minute. While the test fails, the worker finds its
jobs by polling. Web processes use this loop too, in `live/hub.py`.
"""

from __future__ import annotations

import contextlib
import socket
import time
import weakref
from collections.abc import Callable
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.runtime.plugins.loops import Loop
from django_pgbus.storage.postgres.listen import Listener as Session

SELF_TEST_INTERVAL_SECONDS: Final = 60.0
MAX_NOTIFICATION_WAIT_SECONDS: Final = 3600.0


class ListenLoop(Loop):
    """
    Passes notifications to `on_notifications`.

    `on_connected` is called after every connect, so that the other loops can poll for anything they missed.
    """

    part = "listener"

    def __init__(self, on_notifications: Callable[[list[Any]], None], on_connected: Callable[[], None]) -> None:
        super().__init__()
        self._session = Session()
        self._on_notifications = on_notifications
        self._on_connected = on_connected
        self._next_test_at = 0.0
        # None until the present connection has been tested. The consumer relies on notifications only while this is True.
        self.is_receiving: bool | None = None

        # The wait for notifications also watches `_stop_receiver`, so `stop()` can end it by shutting down `_stop_sender`.
        # These are sockets because Windows could not wait for a pipe.
        self._stop_receiver, self._stop_sender = socket.socketpair()
        for stop_socket in (self._stop_receiver, self._stop_sender):
            # Close the socket when this loop is garbage collected, because a web process creates many listeners over time.
            finalizer = weakref.finalize(self, stop_socket.close)
            finalizer.atexit = False

    def step(self) -> float:
        """Wait for notifications, and test periodically that they still arrive. Return 0, as the step itself waits."""
        if not self._session.connected:
            self.is_receiving = None
            self._session.open()
            self._on_connected()
            self._next_test_at = 0.0

        now = time.monotonic()
        if now >= self._next_test_at:
            self._self_test()
            self._next_test_at = now + SELF_TEST_INTERVAL_SECONDS
            # Return before waiting for notifications. After a reconnect, `Loop.run()` records that the database is back
            # only when step() returns, and the wait would delay that until the next notification.
            return 0.0

        timeout = min(MAX_NOTIFICATION_WAIT_SECONDS, self._next_test_at - time.monotonic())
        notifications = self._session.wait(timeout, self._stop_receiver.fileno())
        self._deliver(notifications)
        return 0.0

    def on_error(self, error: BaseException) -> float:
        """Close the connection. The next step opens a new one."""
        self._session.close()
        self.is_receiving = None
        return super().on_error(error)

    def stop(self) -> None:
        """Stop the loop and interrupt its wait for notifications."""
        super().stop()
        with contextlib.suppress(OSError):  # It may have been shut down before.
            self._stop_sender.shutdown(socket.SHUT_WR)

    def run(self) -> None:
        """Listen until `stop()` is called, then close the connection in the thread that owns it."""
        try:
            super().run()
        finally:
            self._session.close()

    def _self_test(self) -> None:
        has_arrived, other_notifications = self._session.self_test()
        self._deliver(other_notifications)  # These have arrived while the test was waiting for its own.

        previous_test_failed = self.is_receiving is False
        if has_arrived and previous_test_failed:
            signals.listener_hears.send_robust(sender=type(self))
        elif not has_arrived and not previous_test_failed:
            signals.listener_deaf.send_robust(sender=type(self))
        self.is_receiving = has_arrived

    def _deliver(self, notifications: list[Any]) -> None:
        if notifications:
            self._on_notifications(notifications)
