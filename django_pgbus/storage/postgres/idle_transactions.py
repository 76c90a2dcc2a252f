"""
Make the server end the transactions of a frozen worker after one lease, so that their locks are released.

This uses `idle_in_transaction_session_timeout`. The dedicated connection of a background thread has the setting for its
whole session. A job's connection gets it for one transaction at a time, and never while the job's own function runs.

The server cannot tell a frozen process from a slow key function or signal receiver that runs inside such a transaction.
So while a transaction is idle, another thread pings the server with an empty query, which restarts the server's timer.
That thread cannot tell slow code from code that hangs, so it stops after `MAX_PAUSE_SECONDS`.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, Final, TypeVar

import psycopg
from django.db import connections, transaction
from psycopg.pq import TransactionStatus

from django_pgbus.conf import database, get_settings
from django_pgbus.storage.postgres.cleanup import atomic_depth
from django_pgbus.storage.postgres.local_settings import PREFIXED_COMMANDS, LocalSettings
from django_pgbus.storage.postgres.retrying import retrying
from django_pgbus.storage.postgres.sql_text import command_of

T = TypeVar("T")

MAX_MILLISECONDS: Final = 2**31 - 1  # the most that PostgreSQL accepts
PINGS_PER_LEASE: Final = 3
MAX_PAUSE_SECONDS: Final = 300.0
PING: Final = b"-- pgbus is waiting for the project's code"
PING_THREAD: Final = "pgbus-ping"
_IDLE_IN_TRANSACTION: Final = (TransactionStatus.INTRANS, TransactionStatus.INERROR)

_pingers: Final[set[IdlePinger]] = set()


class Process:
    """What this process knows about its calls of `keep_alive()`. Times are monotonic."""

    # Only a process that runs jobs sets this. Elsewhere, as in a job's fork, nothing would ping a healthy transaction.
    worker_pid = 0
    last_call_at = float("inf")  # infinite before the first call, so that no gap is seen
    dangerous_gap_ended_at = 0.0


def timeout_milliseconds() -> str:
    """Return the length of a lease, as a value for `idle_in_transaction_session_timeout`."""
    return str(min(round(get_settings().VISIBILITY_TIMEOUT * 1000), MAX_MILLISECONDS))


def _ping_interval() -> float:
    return get_settings().VISIBILITY_TIMEOUT / PINGS_PER_LEASE


def _dangerous_gap() -> float:
    """
    Return how long `keep_alive()` may go uncalled before the server might end a healthy transaction.

    This is less than a lease, because the transaction's last ping may already be old when the gap begins.
    """
    return get_settings().VISIBILITY_TIMEOUT / 2


class IdlePinger:
    """Pings a session while it stays idle in a transaction, until `close()` is called."""

    def __init__(self, session: Any) -> None:
        self._session = session
        self._pinging = threading.Lock()
        self._timer_reset_at = time.monotonic()  # A ping restarts the server's timer, which runs only while idle.
        self.last_progress_at = self._timer_reset_at
        _pingers.add(self)

    def check(self, now: float) -> None:
        """Start a ping if one is due. It gets its own thread, because the server may not answer."""
        if self._pinging.locked():
            return
        # The session is running a statement or has no transaction, so the server's timer is not running.
        if self._session.pgconn.transaction_status not in _IDLE_IN_TRANSACTION:
            self._timer_reset_at = now
            self.last_progress_at = now
            return

        is_due = now >= self._timer_reset_at + _ping_interval()
        seems_hung = now >= self.last_progress_at + MAX_PAUSE_SECONDS
        if is_due and not seems_hung:
            with contextlib.suppress(RuntimeError):  # No thread can be started, so the next check tries again.
                threading.Thread(target=self._ping, name=PING_THREAD, daemon=True).start()
                self._timer_reset_at = now

    @property
    def paused_for(self) -> float:
        """Return the seconds from the transaction's last progress to its last ping, or 0 if no ping has followed it."""
        return max(0.0, self._timer_reset_at - self.last_progress_at)

    def close(self) -> None:
        """Send no further ping, and wait for one that is under way."""
        _pingers.discard(self)
        with self._pinging:
            pass

    def _ping(self) -> None:
        # psycopg lets one thread at a time use a session. After an error, the session's owner finds it closed.
        with self._pinging, contextlib.suppress(psycopg.Error):
            if self in _pingers:
                psycopg.Cursor(self._session).execute(PING, prepare=False)


def keep_alive() -> None:
    """Keep the server from ending this process's transactions. Call this at least `PINGS_PER_LEASE` times in a lease."""
    now = time.monotonic()
    if now - Process.last_call_at > _dangerous_gap():
        Process.dangerous_gap_ended_at = now
    Process.last_call_at = now
    for pinger in _pingers.copy():
        pinger.check(now)


def was_silent_since(began: float) -> bool:
    """
    Return whether this process was unable to ping for a dangerously long time after the monotonic time `began`.

    That happens when a C call holds the GIL, for example. The server may then have ended a healthy transaction, so a job
    that has lost its connection is not to blame. A process that is no worker sends no pings, and gets False.
    """
    if Process.worker_pid != os.getpid():
        return False
    now = time.monotonic()
    # The gap in the calls of `keep_alive()` either lasts until now, or the call that ended it has recorded the time.
    is_still_silent = now - Process.last_call_at > _dangerous_gap()
    silent_until = now if is_still_silent else Process.dangerous_gap_ended_at
    return silent_until - began > _dangerous_gap()


def note_progress() -> None:
    """Call this before each of the project's key or routing functions, so that many slow calls do not look like a hang."""
    if pinger := getattr(connections[database()], "pgbus_pinger", None):
        pinger.last_progress_at = time.monotonic()


def is_late_ping(pgconn: Any) -> bool:
    """Return whether the caller is a ping whose transaction has just ended. psycopg would begin a new one for it."""
    return threading.current_thread().name == PING_THREAD and pgconn.transaction_status == TransactionStatus.IDLE


@contextlib.contextmanager
def idle_timeout(alias: str | None = None) -> Iterator[None]:
    """
    Have the server end the current transaction if it is idle for a lease. Enter this right after pgbus's own `atomic()`.

    It does nothing in three cases, so a block can use it without knowing who calls it: outside a worker, where nothing
    would ping; on a dedicated connection, which has the timeout already; and in a savepoint, whose transaction is the
    project's.
    """
    connection: Any = connections[alias or database()]
    is_worker = Process.worker_pid == os.getpid()
    is_dedicated = hasattr(connection, "pgbus_stall_detector")
    is_own_transaction = atomic_depth(connection) == 1 and connection.commit_on_exit
    if not is_worker or is_dedicated or not is_own_transaction:
        yield
        return
    with contextlib.closing(IdlePinger(connection.connection)), connection.execute_wrapper(_IdleTimeoutSender()):
        yield


def atomically(transition: Callable[[], T]) -> T:
    """Call `transition` in an atomic block with `idle_timeout()`, and retry it as `retrying()` does."""
    with_idle_timeout = idle_timeout()(transition)
    atomic_transition = transaction.atomic(using=database())(with_idle_timeout)
    return retrying(atomic_transition)


class _IdleTimeoutSender:
    """A Django execute wrapper that sets the idle timeout once, in the same round trip as the next statement."""

    def __init__(self) -> None:
        self._is_sent = False

    def __call__(self, execute: Any, sql: Any, params: Any, many: bool, context: Any) -> Any:  # noqa: FBT001
        # Only a query, a write or a SAVEPOINT carries the timeout. Other commands stay as they are, because pgbus
        # recognises django-tenants' `SET search_path` by its text.
        if self._is_sent or command_of(sql) not in {*PREFIXED_COMMANDS, "SAVEPOINT"}:
            return execute(sql, params, many, context)
        self._is_sent = True

        timeout = LocalSettings({"idle_in_transaction_session_timeout": timeout_milliseconds()})
        if not many and isinstance(context["cursor"].cursor, psycopg.ClientCursor):
            return timeout.send_before(execute, sql, params, context)

        with context["connection"].cursor() as cursor:  # Server-side binding allows only one statement at a time.
            cursor.execute(timeout.sql)
        return execute(sql, params, many, context)
