"""Find out whether an idle database session still works."""

from __future__ import annotations

import select
import time
from typing import Any

import psycopg
from psycopg.pq import ExecStatus


def is_closed(session: Any) -> bool:
    """Return whether either side has closed the session. An idle socket becomes readable when the server closes it."""
    return bool(session.closed) or _is_readable(session, 0)


def ping(session: Any, seconds: float) -> bool:
    """
    Return whether the server answers an empty query in time. If it does not, the caller must close the session.

    The query goes directly through libpq, so that no transaction begins and the wait has a limit.
    """
    pgconn, deadline = session.pgconn, time.monotonic() + seconds
    answered = False
    try:
        pgconn.send_query(b"")
        while True:
            while pgconn.is_busy():
                if not _is_readable(session, max(0.0, deadline - time.monotonic())):
                    return False
                pgconn.consume_input()
            if (result := pgconn.get_result()) is None:
                return answered
            answered = result.status == ExecStatus.EMPTY_QUERY
    except psycopg.Error:
        return False


def _is_readable(session: Any, seconds: float) -> bool:
    socket = select.poll()
    socket.register(session.fileno(), select.POLLIN)
    return bool(socket.poll(seconds * 1000))
