"""Classify PostgreSQL errors, and retry transactions that failed because of a conflict."""

from __future__ import annotations

import random
import re
import time
from collections.abc import Callable
from typing import TypeVar

import psycopg
from django.db import InterfaceError, OperationalError, connections

from django_pgbus.conf import database

T = TypeVar("T")

DISK_FULL = "53100"
LOCK_NOT_AVAILABLE = "55P03"
SERIALIZATION_FAILURE = "40001"
DEADLOCK = "40P01"
CONFLICTS = frozenset({SERIALIZATION_FAILURE, DEADLOCK, LOCK_NOT_AVAILABLE})
MAX_ATTEMPTS = 5
# The SQLSTATEs of `idle_in_transaction_session_timeout` and `transaction_timeout`, which end the session.
TRANSACTION_TIMEOUTS = frozenset({"25P03", "25P04"})
# A job's thread gives up storing its finished work after this long of `is_busy()`: a huge result may time out every time.
MAX_BUSY_SECONDS = 3600.0
CONNECTION_ERRORS = (OperationalError, InterfaceError, psycopg.OperationalError, psycopg.InterfaceError)
# Matches the error messages of a failed login, which libpq reports only as text, without a SQLSTATE. A message that is
# not in English does not match this pattern, and is treated as a temporary outage.
LOGIN_FAILURE = re.compile(
    r"authentication failed|no password supplied|pg_hba\.conf|(database|role) .* does not exist|no such (database|user)"
    r"|permission denied for database|not permitted to log in|invalid \w+ value"
)


def sqlstate(error: BaseException) -> str | None:
    """Return the SQLSTATE behind an error of Django or psycopg, or None."""
    state = getattr(error, "sqlstate", None) or getattr(error.__cause__, "sqlstate", None)
    return state if isinstance(state, str) else None


def is_conflict(error: BaseException) -> bool:
    """Return whether another transaction was in the way, so that trying again may succeed."""
    return sqlstate(error) in CONFLICTS


def is_lock_timeout(error: BaseException) -> bool:
    """Return whether the statement gave up waiting for a lock."""
    return sqlstate(error) == LOCK_NOT_AVAILABLE


def is_connection_loss(error: BaseException) -> bool:
    """Return whether the connection was lost. If so, the statement may or may not have taken effect."""
    state = sqlstate(error)
    if state is not None:
        # SQLSTATE 08: connection exception. 57P: shutdown, start-up or idle session timeout. 25006: the server has
        # become a standby. 25P03 and 25P04: transaction timeouts. 53300: too many clients.
        return state.startswith(("08", "57P")) or state in {"25006", "25P03", "25P04", "53300"}
    return isinstance(error, CONNECTION_ERRORS)


def is_login_failure(error: BaseException) -> bool:
    """Return whether a connection failed for a reason that waiting does not fix, such as a wrong password."""
    return isinstance(error, CONNECTION_ERRORS) and LOGIN_FAILURE.search(str(error)) is not None


def is_server_trouble(error: BaseException) -> bool:
    """Return whether the error is a temporary problem of the server, and not a fault in the statement or its data."""
    # SQLSTATE 53: out of memory or disk. 57: cancelled. 58: I/O error. Internal errors (XX) are excluded: they may be
    # permanent.
    return (sqlstate(error) or "").startswith(("53", "57", "58"))


def is_busy(error: BaseException) -> bool:
    """Return whether the connection works, but the statement timed out or the server lacked a resource."""
    return is_lock_timeout(error) or (is_server_trouble(error) and not is_connection_loss(error))


def is_outage(error: BaseException) -> bool:
    """Return whether the connection or the server has failed, rather than the statement or its transaction."""
    return is_connection_loss(error) or is_server_trouble(error)


def is_temporary(error: BaseException) -> bool:
    """Return whether repeating the same transaction may succeed."""
    return is_outage(error) or is_conflict(error)


def none_on_conflict(run: Callable[[], T]) -> T | None:
    """Return `run()`, or None if another transaction was in the way. A conflict aborts an open transaction."""
    try:
        return run()
    except OperationalError as error:
        if is_conflict(error):
            return None
        raise


def retrying(transition: Callable[[], T], *, attempts: int = MAX_ATTEMPTS) -> T:
    """
    Call `transition` and return its result, retrying after a serialization failure, a deadlock or a lock timeout.

    There is no retry inside the caller's `atomic()` block, because only the caller can repeat the whole transaction.
    """
    for attempt in range(1, attempts + 1):
        try:
            return transition()
        except Exception as error:
            is_callers_transaction = connections[database()].in_atomic_block
            if is_callers_transaction or attempt == attempts or not is_conflict(error):
                raise
            time.sleep(random.uniform(0, 0.01 * 2**attempt))  # noqa: S311
    raise AssertionError("unreachable")
