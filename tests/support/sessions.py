"""Run code on several database connections, in an order that the test controls."""

from __future__ import annotations

import os
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any, TypeVar
from unittest import mock
from weakref import WeakKeyDictionary

import psycopg
from django.db import connection, connections, transaction
from django.db.backends.postgresql.psycopg_any import IsolationLevel

from django_pgbus.storage.postgres.unpooled import unpooled
from tests.support.waiting import TIMEOUT_SECONDS, until

T = TypeVar("T")
POLL_SECONDS = 0.002  # Without a pause, polling takes the CPU from the session that it waits for.
POOLED = "PGBUS_TEST_DIRECT_URL" in os.environ  # Behind a pooler, sessions are identified by name instead of pid.
BLOCKED = """
    SELECT EXISTS (
        SELECT
        FROM pg_stat_activity
        WHERE CASE WHEN %s THEN application_name = %s AND state = 'active' ELSE pid = %s END
          AND cardinality(pg_blocking_pids(pid)) > 0
    )
"""
NAMED = """
    SELECT pid
    FROM pg_stat_activity
    WHERE application_name = %s
      AND state <> 'idle'
      AND pid <> pg_backend_pid()
"""


class SpareConnections:
    """
    Keep healthy connections of the default alias for the next test.

    A new PostgreSQL backend must fill its catalog caches, which costs more than the statements of most tests. A kept
    connection has its session state discarded, and passes through Django's `connect()` like a new one.
    """

    def __init__(self) -> None:
        self._idle: list[psycopg.Connection] = []
        self._opened_with: WeakKeyDictionary[psycopg.Connection, str] = WeakKeyDictionary()

    def connect(self) -> None:
        """Connect the current thread, with a spare connection if one was opened with the current settings."""
        wrapper = connections["default"]
        if POOLED or wrapper.pool or wrapper.in_atomic_block:
            return
        if wrapper.connection is not None and self._is_reusable(wrapper.connection):
            return
        wrapper.close()
        with suppress(IndexError):
            spare = self._idle.pop()
            if self._reset(spare):
                wrapper.isolation_level = spare.isolation_level or IsolationLevel.READ_COMMITTED
                with mock.patch.object(wrapper, "get_new_connection", return_value=spare):
                    wrapper.connect()
                return
            spare.close()
        wrapper.connect()
        self._opened_with[wrapper.connection] = _configuration(wrapper.connection)

    def keep(self) -> bool:
        """Take over the current thread's connection if it is reusable, and return whether it was."""
        wrapper = connections["default"]
        if wrapper.connection is None or wrapper.in_atomic_block or not self._reset(wrapper.connection):
            return False
        self._idle.append(wrapper.connection)
        wrapper.connection = None
        return True

    def close(self) -> None:
        """Close the spare connections."""
        while self._idle:
            self._idle.pop().close()

    def _is_reusable(self, raw: psycopg.Connection) -> bool:
        return self._opened_with.get(raw) == _configuration(raw)

    def _reset(self, raw: psycopg.Connection) -> bool:
        """Discard the session's state, and return whether the connection is as good as new."""
        if not self._is_reusable(raw):
            return False
        try:
            raw.execute("DISCARD ALL")
        except psycopg.Error:
            return False
        return True


def _configuration(raw: psycopg.Connection) -> str:
    """Describe the settings and the client-side state of a connection, which `DISCARD ALL` does not reset."""
    options = (raw.autocommit, raw.isolation_level, raw.read_only, raw.prepare_threshold, raw.cursor_factory)
    return repr((connection.settings_dict, options, raw.pgconn.transaction_status, sorted(vars(raw))))


class Session:
    """A thread with its own database connection. It runs the calls that it is given one at a time."""

    spares: SpareConnections | None = None  # Set only for tests that do not count the server's sessions.

    def __init__(self) -> None:
        self._thread = ThreadPoolExecutor(1)
        if self.spares:
            self.do(self.spares.connect)
        self._atomic: Any = None
        # The name must be new. PgBouncer learns it only if it differs from the one that was left on the backend.
        self.name = uuid.uuid4().hex
        if POOLED:
            self.sql("SELECT set_config('application_name', %s, false)", self.name)
        self._pid = self.do(_backend_pid)

    @property
    def pid(self) -> int:
        """Return the session's backend pid. Behind a pooler, this is the backend of its current transaction."""
        if not POOLED:
            return self._pid
        found = _execute(NAMED, [self.name])
        return int(found[0][0]) if found else self.do(_backend_pid)

    def do(self, call: Callable[..., T], *args: Any, **kwargs: Any) -> T:
        """Run a call in the session's thread and return its result."""
        return self.begin(call, *args, **kwargs).result(TIMEOUT_SECONDS)

    def begin(self, call: Callable[..., T], *args: Any, **kwargs: Any) -> Future[T]:
        """Start a call in the session's thread and return a future. Use this for calls that may block."""
        return self._thread.submit(call, *args, **kwargs)

    def sql(self, text: str, *params: Any) -> list[Any]:
        """Run a statement on the session's connection and return its rows."""
        return self.do(_execute, text, params)

    def open(self) -> None:
        """Begin a transaction."""
        self._atomic = transaction.atomic()
        self.do(self._atomic.__enter__)

    def commit(self) -> None:
        """Commit the transaction."""
        self.do(self._atomic.__exit__, None, None, None)

    def roll_back(self) -> None:
        """Roll back the transaction."""
        self.do(transaction.set_rollback, True)
        self.commit()

    def wait_until_blocked(self) -> None:
        """Wait until the session's statement is blocked by another session's lock."""
        until(self.is_blocked, pause=POLL_SECONDS)

    def is_blocked(self) -> bool:
        """Return whether the session's statement is blocked by another session's lock."""
        if POOLED:
            # PostgreSQL caches pg_stat_activity for the rest of a transaction.
            _execute("SELECT pg_stat_clear_snapshot()")
        return bool(_execute(BLOCKED, [POOLED, self.name, self._pid])[0][0])

    def close(self) -> None:
        """Roll back an open transaction, close the connection and stop the thread."""
        self.do(_roll_back_if_open)
        if self.spares:
            self.do(self.spares.keep)
        self.do(close_connections)
        self._thread.shutdown()


def exceed_statement_timeout(at_most_ms: int) -> None:
    """
    Run a statement that times out, provided that a `statement_timeout` of at most `at_most_ms` is in force.

    The timeout is shortened for this statement only. A short timeout for the whole test would also cancel ordinary
    statements on a busy machine.
    """
    ((in_force,),) = _execute("SELECT setting::int FROM pg_settings WHERE name = 'statement_timeout'")
    assert 0 < in_force <= at_most_ms, f"Expected a statement_timeout of 1 to {at_most_ms} ms, got {in_force}."
    _execute("SET LOCAL statement_timeout = 10")
    _execute("SELECT pg_sleep(10)")


@contextmanager
def sessions(number: int = 1) -> Iterator[Any]:
    """Yield one session, or a tuple of them."""
    them = [Session() for _ in range(number)]
    try:
        yield them[0] if number == 1 else tuple(them)
    finally:
        for one in them:
            one.close()


@contextmanager
def repeatable_read_session() -> Iterator[Session]:
    """Yield a session that uses REPEATABLE READ, which a project can configure in `OPTIONS`."""
    with mock.patch.dict(connection.settings_dict["OPTIONS"], isolation_level=IsolationLevel.REPEATABLE_READ):
        one = Session()
        try:
            yield one
        finally:
            one.close()


def close_connections() -> None:
    if connection.connection is not None:
        connection.connection.close()  # Do not return a connection with changed settings to a pool.
    connections.close_all()


def _roll_back_if_open() -> None:
    # Closing a connection does not wait for the server, so the test's next query could still find the transaction open.
    if connection.connection is not None:
        with suppress(psycopg.Error):  # The test may have broken the connection.
            connection.connection.rollback()


def _backend_pid() -> int:
    return int(_execute("SELECT pg_backend_pid()")[0][0])


def _execute(text: str, params: Any = ()) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(text, params)
        return cursor.fetchall() if cursor.description is not None else []


execute = _execute


@contextmanager
def connected(**changes: Any) -> Iterator[None]:
    """Replace the default connection with a new one, which has no options unless they are given."""
    usual = connections["default"]
    new = connections["default"] = unpooled(type(usual), {**usual.settings_dict, "OPTIONS": {}, **changes}, "default")
    try:
        yield
    finally:
        new.close()
        connections["default"] = usual
