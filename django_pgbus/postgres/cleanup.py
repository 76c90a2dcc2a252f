"""Clean up connections that user code leaves open or broken, and keep its failed queries from aborting a transaction."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

from django.db import connections, transaction
from psycopg.pq import TransactionStatus

from django_pgbus.postgres.session_state import discard, driver_options, mark_changed, state_of
from django_pgbus.postgres.sql_text import SAVEPOINT_COMMANDS, command_of


def is_left_open(connection: Any) -> bool:
    """Return whether a connection was left in a transaction, closed, or with autocommit changed. Sends no query."""
    session = connection.connection
    if connection.in_atomic_block or session is None:
        return bool(connection.in_atomic_block)
    if connection.autocommit != connection.settings_dict["AUTOCOMMIT"]:
        return True
    if connection.vendor != "postgresql":
        return False
    # Code that uses the driver's connection directly can change autocommit without Django's knowledge.
    return bool(
        session.autocommit != connection.autocommit or session.pgconn.transaction_status != TransactionStatus.IDLE
    )


def is_changed(connection: Any) -> bool:
    """Return whether a job has changed the state of the connection's session, for example with SET."""
    session = connection.connection
    if (state := state_of(session)) is None:
        return False
    if driver_options(session) != state.options:
        mark_changed(session)
    return state.changed


def close(connection: Any) -> None:
    """Close a connection that no thread is using, whatever state it is in and whichever thread opened it."""
    if is_changed(connection):
        discard(connection.connection)
    with contextlib.suppress(Exception), shared(connection):
        connection.close()


@contextlib.contextmanager
def shared(connection: Any) -> Iterator[None]:
    """Allow this thread to use a database connection that belongs to another thread."""
    connection.inc_thread_sharing()
    try:
        yield
    finally:
        connection.dec_thread_sharing()


def abandon(connection: Any) -> None:
    """Close and discard one of this thread's connections, whatever its state. Django opens a new one on the next use."""
    close(connection)
    with contextlib.suppress(AttributeError):
        del connections[connection.alias]


def depth(connection: Any) -> int:
    """Return the number of open `atomic()` blocks."""
    return len(connection.savepoint_ids) + int(connection.in_atomic_block)


@contextlib.contextmanager
def restore_connections(alias: str) -> Iterator[None]:
    """
    Clean up this thread's connections after a block of user code.

    Outside a transaction, close the connections that the block left broken or in a transaction. Inside a transaction,
    roll back any `atomic()` blocks that it left open and raise RuntimeError.
    """
    outer = depth(connections[alias])
    try:
        yield
    except BaseException:
        _close(alias, outer)
        raise
    if _close(alias, outer):
        raise RuntimeError(
            "The handler or hook left a transaction open (an unclosed atomic() block). It was rolled back."
        )


def _close(alias: str, outer: int) -> bool:
    connection: Any = connections[alias]
    if not outer:
        for django_connection in connections.all(initialized_only=True):
            if is_left_open(django_connection):
                abandon(django_connection)
            elif django_connection.errors_occurred:
                django_connection.close_if_unusable_or_obsolete()
        return False
    left = depth(connection) > outer
    while depth(connection) > outer:
        with contextlib.suppress(Exception):
            transaction.atomic(using=alias).__exit__(RuntimeError, RuntimeError(), None)
    return left


@contextlib.contextmanager
def savepoint_per_query(alias: str) -> Iterator[None]:
    """Run each query of the block in a separate savepoint, so that a failed query does not abort the transaction."""
    connection = connections[alias]
    busy = False

    def guard(execute: Any, sql: Any, params: Any, many: bool, context: Any) -> Any:  # noqa: FBT001
        nonlocal busy
        if busy or not connection.in_atomic_block or command_of(sql) in SAVEPOINT_COMMANDS:
            return execute(sql, params, many, context)
        busy = True
        try:
            with transaction.atomic(using=alias):
                return execute(sql, params, many, context)
        finally:
            busy = False

    with connection.execute_wrapper(guard):
        yield
