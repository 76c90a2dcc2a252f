"""Cancel the statement that a database session is running."""

from __future__ import annotations

import contextlib
import select
import time
from typing import Any, Final

import psycopg
from psycopg.pq import TransactionStatus

CANCEL_TIMEOUT_SECONDS: Final = 2.0  # how long to wait for the server to accept a cancel request
# Seconds between cancel requests. They are repeated because the server ignores one that arrives before the statement.
CANCEL_RETRY_SECONDS: Final = 0.2
MAX_CANCEL_SECONDS: Final = 5.0  # seconds after which no more cancel requests are sent
CLIENT_CHECK_MS: Final = 100

# Make the server check during a statement whether the client is still connected. Comparing the pids skips sessions
# behind a connection pooler, where the setting would also affect other clients.
_CHECK_CLIENT: Final = """
    SELECT set_config('client_connection_check_interval', '%d', false)
    WHERE pg_backend_pid() = %d AND current_setting('client_connection_check_interval') = '0'
"""


def is_running(session: Any) -> bool:
    """Return whether a statement was sent and its result has not been read."""
    return bool(session.pgconn.transaction_status == TransactionStatus.ACTIVE)


def cancel(session: Any) -> None:
    """Ask the server to cancel the running statement. May be called from any thread."""
    with contextlib.suppress(psycopg.Error):
        session.cancel_safe(timeout=CANCEL_TIMEOUT_SECONDS)


def cancel_abandoned(session: Any) -> None:
    """Cancel a statement whose caller was interrupted, and wait up to `MAX_CANCEL_SECONDS` for the server to end it."""
    pgconn, deadline = session.pgconn, time.monotonic() + MAX_CANCEL_SECONDS
    with contextlib.suppress(psycopg.Error):
        readable = select.poll()
        readable.register(pgconn.socket, select.POLLIN)
        pgconn.consume_input()
        while pgconn.is_busy() and time.monotonic() < deadline:
            cancel(session)
            again = time.monotonic() + CANCEL_RETRY_SECONDS
            while pgconn.is_busy() and time.monotonic() < again:
                readable.poll(CANCEL_RETRY_SECONDS * 1000)
                pgconn.consume_input()


def abort_on_disconnect(session: Any) -> None:
    """Make the server abort the session's statement if this process dies. By default it keeps running and may commit."""
    # Sent directly through libpq, so that no transaction begins and nothing is raised if the server rejects the setting.
    session.pgconn.exec_((_CHECK_CLIENT % (CLIENT_CHECK_MS, session.pgconn.backend_pid)).encode())
