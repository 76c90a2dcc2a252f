"""A loop with a database connection of its own, opened before a step and dropped when it is lost."""

from __future__ import annotations

import time
from typing import Any, Final

from django.db import OperationalError

from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.own_connection import SETTLED_IN, close, own_connection, prepare_statements
from django_pgbus.worker.loops.base import Loop

BLOCKED_AFTER: Final = 30.0  # seconds in one statement after which the process is not ready


class ConnectedLoop(Loop):
    """Connects in the thread that runs it; `connected()` is called after each opening."""

    def __init__(self, **options: Any) -> None:
        super().__init__()
        self._options = options  # of the connection
        self._connection: Any = None
        self._session: Any = None

    def step(self) -> float:
        """Connect if need be, and work."""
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
            SETTLED_IN.hold()
            prepare_statements(connection)
            self.connected()
        except BaseException:
            close(connection)
            raise
        self._connection, self._session = connection, connection.connection
        self.connected_since = began

    def connected(self) -> None:
        """Do what a fresh connection needs."""

    def work(self) -> float:
        """Do what there is to do; return the seconds to wait before the next step."""
        raise NotImplementedError

    def on_error(self, error: BaseException) -> float:
        """Drop a lost connection; anything else leaves it as it is."""
        if self._connection is not None and (self.is_loss(error) or isinstance(error, OperationalError)):
            self.disconnect()
        wait = super().on_error(error)
        if self._connection is None:
            self.connected_since = float("inf")
        return wait

    def trouble(self) -> str | None:
        """Report a statement that blocks this loop too; a sweep of the dispatcher may take long and delays no job."""
        answers = getattr(self._connection, "pgbus_answers", None)
        if answers is not None and (waited := answers.silent_for) > BLOCKED_AFTER and self.part != "dispatcher":
            return f"{self.part} has waited {waited:.0f} s for a statement"
        return super().trouble()

    def is_loss(self, error: BaseException) -> bool:
        """Return whether the session is to blame for an error, and not what was asked of it."""
        return is_connection_loss(error) or self.is_cut_off

    @property
    def is_cut_off(self) -> bool:
        """
        Return whether our session is closed, whatever was raised: Django would open another one, without settings.

        It may have done so: where a hook after a commit loses the session, it logs that and nothing else.
        """
        session = self._connection and self._connection.connection
        return session is None or session is not self._session or session.closed

    def disconnect(self) -> None:
        """Drop the connection; the next step opens a new one."""
        connection, self._connection = self._connection, None
        if connection is not None:
            close(connection)

    def run(self) -> None:
        """Step and wait until `stop`, then disconnect."""
        try:
            super().run()
        finally:
            self.disconnect()
