"""
End a worker's own transactions within a lease of its process going silent, so that their locks hold up nobody for longer.

The server does that, with `idle_in_transaction_session_timeout`. A dedicated connection has the setting for its whole
session. A job's connection gets it for one transaction at a time, and never while the job's own function is running.

The server cannot tell a frozen process from a slow key function or signal receiver that runs inside such a transaction.
So while a transaction is idle, another thread of the process sends an empty query, which restarts the server's timer.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, Final, TypeVar

import psycopg
from django.db import connections, transaction
from psycopg.pq import TransactionStatus

from django_pgbus.conf import database, get_settings
from django_pgbus.postgres.cleanup import depth
from django_pgbus.postgres.pooler import PREFIXED_COMMANDS
from django_pgbus.postgres.retrying import retrying
from django_pgbus.postgres.sql_text import command_of

T = TypeVar("T")

MAX_MILLISECONDS: Final = 2**31 - 1  # the most that PostgreSQL accepts
PINGS_PER_LEASE: Final = 3
PING: Final = b"-- pgbus is waiting for the project's code"
PING_THREAD: Final = "pgbus-ping"
_IDLE_IN_TRANSACTION: Final = (TransactionStatus.INTRANS, TransactionStatus.INERROR)

# Whether this process runs jobs, and so calls `keep_alive()`. Elsewhere a limit could end a healthy transaction.
is_worker = False
_watched: Final[set[Watch]] = set()


def milliseconds() -> str:
    """Return the value of `idle_in_transaction_session_timeout`."""
    return str(min(round(get_settings().VISIBILITY_TIMEOUT * 1000), MAX_MILLISECONDS))


class Watch:
    """Pings a session while it stays idle in a transaction, until `close()` is called."""

    def __init__(self, session: Any) -> None:
        self._session = session
        self._pinging = threading.Lock()
        self._active_at = time.monotonic()
        _watched.add(self)

    def check(self, now: float) -> None:
        """Start a ping if one is due. It gets its own thread, because the server may not answer."""
        if self._session.pgconn.transaction_status not in _IDLE_IN_TRANSACTION:
            self._active_at = now
        elif now >= self._active_at + get_settings().VISIBILITY_TIMEOUT / PINGS_PER_LEASE:
            with contextlib.suppress(RuntimeError):  # No thread can be started, so the next check tries again.
                threading.Thread(target=self._ping, name=PING_THREAD, daemon=True).start()
                self._active_at = now

    def close(self) -> None:
        """Send no further ping, and wait for one that is under way."""
        _watched.discard(self)
        with self._pinging:
            pass

    def _ping(self) -> None:
        # psycopg lets one thread at a time use a session. After an error, the session's owner finds it closed.
        with self._pinging, contextlib.suppress(psycopg.Error):
            if self in _watched:
                psycopg.Cursor(self._session).execute(PING, prepare=False)


def keep_alive() -> None:
    """Keep the server from ending this process's transactions. Call this at least `PINGS_PER_LEASE` times in a lease."""
    for watch in _watched.copy():
        watch.check(time.monotonic())


def is_late_ping(pgconn: Any) -> bool:
    """Return whether the caller is a ping whose transaction has just ended. psycopg would begin a new one for it."""
    return threading.current_thread().name == PING_THREAD and pgconn.transaction_status == TransactionStatus.IDLE


@contextlib.contextmanager
def bounded() -> Iterator[None]:
    """
    Limit the current transaction from the block's first statement on. Use this last in an `atomic()` block of pgbus.

    It does nothing outside a worker, or in a savepoint, because that transaction is the project's.
    """
    connection: Any = connections[database()]
    is_dedicated = hasattr(connection, "pgbus_answers")
    if not is_worker or is_dedicated or depth(connection) != 1 or not connection.commit_on_exit:
        yield
        return
    with contextlib.closing(Watch(connection.connection)), connection.execute_wrapper(_LimitCarrier()):
        yield


def atomically(transition: Callable[[], T]) -> T:
    """Call `transition` in a bounded transaction, or in a savepoint of the caller's, and retry it as `retrying` does."""
    return retrying(transaction.atomic(using=database())(bounded()(transition)))


class _LimitCarrier:
    """A Django execute wrapper that sends the limit in the same round trip as the next statement."""

    def __init__(self) -> None:
        self._is_sent = False

    def __call__(self, execute: Any, sql: Any, params: Any, many: bool, context: Any) -> Any:  # noqa: FBT001
        # Other commands stay as they are, because django-tenants' `SET search_path` is recognised by its text.
        if self._is_sent or (command := command_of(sql)) not in {*PREFIXED_COMMANDS, "SAVEPOINT"}:
            return execute(sql, params, many, context)
        self._is_sent = True
        limit = f"SET LOCAL idle_in_transaction_session_timeout = {milliseconds()}"
        if many or not isinstance(context["cursor"].cursor, psycopg.ClientCursor):
            with context["connection"].cursor() as cursor:  # Server-side binding allows only one statement at a time.
                cursor.execute(limit)
        elif command == "SAVEPOINT":  # A rollback to the savepoint would undo a later SET.
            sql = f"{limit}; {sql}"
        else:  # The caller reads the first result.
            sql = f"{sql}\n; {limit}"
        return execute(sql, params, many, context)
