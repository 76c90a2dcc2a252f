"""The base class for loops that need a dedicated database connection."""

from __future__ import annotations

import time
from typing import Any, Final

from django.db import OperationalError

from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.own_connection import BASE_SETTINGS, close, own_connection, prepare_statements
from django_pgbus.worker.loops.base import Loop

BLOCKED_AFTER_SECONDS: Final = 30.0  # a statement that runs longer makes the readiness probe fail


class ConnectedLoop(Loop):
    """A loop that opens its connection in its own thread, and reconnects when the connection is lost."""

    def __init__(self, **options: Any) -> None:
        super().__init__()
        self._options = options  # connection options
        self._connection: Any = None
        self._session: Any = None

    def step(self) -> float:
        """Connect if necessary, then call `work()`."""
        if self._connection is not None and self.is_cut_off:
            self.disconnect()
        if self._connection is None:
            self.connect()
        return self.work()

    def connect(self) -> None:
        """Open the connection."""
        began = time.monotonic()
        connection = own_connection(self.part, **self._options)
        try:
            connection.connect()
            BASE_SETTINGS.hold()
            prepare_statements(connection)
            self.connected()
        except BaseException:
            close(connection)
            raise
        self._connection, self._session = connection, connection.connection
        self.connected_since = began

    def connected(self) -> None:
        """Set up a newly opened connection. Subclasses override this."""

    def work(self) -> float:
        """Do one round of work and return the seconds to wait before the next."""
        raise NotImplementedError

    def on_error(self, error: BaseException) -> float:
        """Close the connection if it was lost or the error is an OperationalError. Otherwise keep it."""
        if self._connection is not None and (self.is_loss(error) or isinstance(error, OperationalError)):
            self.disconnect()
        wait = super().on_error(error)
        if self._connection is None:
            self.connected_since = float("inf")
        return wait

    def trouble(self) -> str | None:
        """
        Return why this loop is not working, or None if it is healthy.

        A long-running statement counts as a problem, except in the loop that runs the maintenance sweeps, because no
        job waits for that loop.
        """
        answers = getattr(self._connection, "pgbus_answers", None)
        if answers is not None and (waited := answers.silent_for) > BLOCKED_AFTER_SECONDS and self.part != "dispatcher":
            return f"{self.part} has waited {waited:.0f} s for a statement"
        return super().trouble()

    def is_loss(self, error: BaseException) -> bool:
        """Return whether `error` was caused by a lost connection rather than by the statement."""
        return is_connection_loss(error) or self.is_cut_off

    @property
    def is_cut_off(self) -> bool:
        """
        Return whether the database session that this loop opened has been closed or replaced.

        Django reopens a closed connection automatically, but without this loop's session settings. That can happen
        without an exception reaching the loop: if an on-commit hook loses the connection, Django only logs the error.
        """
        session = self._connection and self._connection.connection
        return session is None or session is not self._session or session.closed

    def disconnect(self) -> None:
        """Close the connection. The next step opens a new one."""
        connection, self._connection = self._connection, None
        if connection is not None:
            close(connection)

    def run(self) -> None:
        """Run steps until `stop()` is called, then disconnect."""
        try:
            super().run()
        finally:
            self.disconnect()
