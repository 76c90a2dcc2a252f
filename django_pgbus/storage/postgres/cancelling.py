"""Cancel the statement that a database session, which is a psycopg connection, is running."""

from __future__ import annotations

import contextlib
import os
import select
import socket
import time
from typing import Any, Final

import psycopg
from psycopg.pq import TransactionStatus

from django_pgbus.storage.postgres import optional_settings

REQUEST_TIMEOUT_SECONDS: Final = 2.0
# Cancel requests are repeated, because the server ignores one that arrives before the statement.
CANCEL_RETRY_SECONDS: Final = 0.2
MAX_CANCEL_SECONDS: Final = 5.0
# A pooler accepts and ignores cancel requests while the statement waits for a server connection. After this many
# requests, the socket is shut down without waiting for `MAX_CANCEL_SECONDS`.
MAX_POOLER_REQUESTS: Final = 5
_JOB_SETTINGS: Final = {
    # Check during a statement whether the client is still connected. PostgreSQL on Windows refuses this.
    "client_connection_check_interval": 100,
    # End the session after a minute without a sign of the client's host. TCP sends keepalives only while no data awaits
    # an acknowledgement, so the timeout is needed too. It is longer than on dedicated connections, because Linux also
    # applies it to a job that pauses in the middle of a large result.
    "tcp_keepalives_idle": 30,
    "tcp_keepalives_interval": 10,
    "tcp_keepalives_count": 3,
    "tcp_user_timeout": 60_000,
    # This timeout would fail a job that pauses before a query.
    "idle_session_timeout": 0,
}
# For a job that calls `Cursor.stream()`, and so may pause between rows for any time.
RESET_TCP_TIMEOUT: Final = b"RESET tcp_user_timeout"


def is_direct(session: Any) -> bool:
    """Return whether `abort_on_disconnect()` has found that no pooler lies between the session and the server."""
    return getattr(session, "pgbus_direct", False)


def is_running(session: Any) -> bool:
    """Return whether a statement was sent and its result has not been read."""
    return bool(session.pgconn.transaction_status == TransactionStatus.ACTIVE)


class Cancellation:
    """Ends one running statement with cancel requests or, if those have no effect, by shutting down its socket."""

    def __init__(self, session: Any) -> None:
        self._session = session
        self._deadline = time.monotonic() + MAX_CANCEL_SECONDS
        self._next_request_at = 0.0
        self._accepted_requests = 0

    def advance(self) -> bool:
        """
        Send another cancel request if one is due, or shut down the socket if the requests have had no effect.

        Return True if the caller should call again while the statement runs, and False once the socket is shut down.
        Any thread may call this.
        """
        now = time.monotonic()
        if now < self._next_request_at:
            return True

        is_ignored_by_pooler = self._accepted_requests >= MAX_POOLER_REQUESTS and not is_direct(self._session)
        if now >= self._deadline or is_ignored_by_pooler:
            _shut_down_socket(self._session)
            return False

        with contextlib.suppress(psycopg.Error):
            self._session.cancel_safe(timeout=REQUEST_TIMEOUT_SECONDS)
            self._accepted_requests += 1
        self._next_request_at = time.monotonic() + CANCEL_RETRY_SECONDS
        return True


def _shut_down_socket(session: Any) -> None:
    """
    Shut down the session's socket, so that the thread that waits for it gets an OperationalError.

    Closing the session would not be safe from another thread. It would also send a Terminate message, after which
    PgBouncer still runs the waiting statement.
    """
    with contextlib.suppress(psycopg.Error, OSError), socket.socket(fileno=os.dup(session.fileno())) as duplicate:
        duplicate.shutdown(socket.SHUT_RDWR)


def cancel_abandoned(session: Any) -> None:
    """End a statement whose caller was interrupted, and wait for that for up to `MAX_CANCEL_SECONDS`."""
    pgconn = session.pgconn
    cancellation = Cancellation(session)
    with contextlib.suppress(psycopg.Error):
        socket_poll = select.poll()
        socket_poll.register(pgconn.socket, select.POLLIN)
        pgconn.consume_input()
        while pgconn.is_busy() and cancellation.advance():
            socket_poll.poll(CANCEL_RETRY_SECONDS * 1000)
            pgconn.consume_input()


def abort_on_disconnect(session: Any) -> None:
    """
    Make the server end the session if this process dies or its host vanishes. Only a session's first call does anything.

    By default, a statement keeps running and may commit, and a vanished host's transaction keeps its locks for two hours.
    """
    if not isinstance(session, psycopg.Connection) or hasattr(session, "pgbus_direct"):
        return

    vars(session)["pgbus_direct"] = False  # If the statement fails, it is not tried again.
    with contextlib.suppress(psycopg.DatabaseError):
        # Behind a pooler, this applies nothing and returns False. The project's own values stay, unless overridden here.
        vars(session)["pgbus_direct"] = optional_settings.apply(
            session, _JOB_SETTINGS, overriding={"idle_session_timeout"}
        )
