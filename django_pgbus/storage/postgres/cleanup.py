"""
Clean up connections that user code leaves open or broken, and keep its failed queries from aborting a transaction.

`connection` is Django's wrapper, and `session` is the psycopg connection inside it.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

from django.db import connections, transaction
from psycopg.pq import TransactionStatus

from django_pgbus.storage.postgres.session_state import driver_options, mark_changed, reset_session, state_of
from django_pgbus.storage.postgres.sql_text import SAVEPOINT_COMMANDS, command_of


def is_left_open(connection: Any) -> bool:
    """Return whether a connection was left in a transaction, closed, or with autocommit changed. Sends no query."""
    session = connection.connection
    if connection.in_atomic_block:
        return True
    if session is None:
        return False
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
    state = state_of(session)
    if state is None:  # No job has used the session.
        return False
    # Most changes are noticed in the statements that a job sends. Setting an attribute of the session, such as
    # `read_only`, sends none, so compare the attributes with their values at the start.
    if driver_options(session) != state.options:
        mark_changed(session)
    return state.changed


def close(connection: Any) -> None:
    """Close a connection that no thread is using, whatever state it is in and whichever thread opened it."""
    # The server releases a closed session's advisory locks only after a delay, so the next job could find them held.
    if is_changed(connection):
        reset_session(connection.connection)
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


def atomic_depth(connection: Any) -> int:
    """Return the number of open `atomic()` blocks."""
    return len(connection.savepoint_ids) + int(connection.in_atomic_block)


@contextlib.contextmanager
def restore_connections(alias: str) -> Iterator[None]:
    """
    Clean up this thread's connections after a block of user code.

    Outside a transaction, close the connections that the block left broken or in a transaction. Inside a transaction,
    roll back any `atomic()` blocks that it left open and raise RuntimeError.
    """
    depth_before = atomic_depth(connections[alias])
    try:
        yield
    except BaseException:
        _restore(alias, depth_before)
        raise

    has_rolled_back = _restore(alias, depth_before)
    if has_rolled_back:
        raise RuntimeError(
            "The handler or hook left a transaction open (an unclosed atomic() block). It was rolled back."
        )


def _restore(alias: str, depth_before: int) -> bool:
    """Clean up after user code, and return whether an `atomic()` block inside the caller's had to be rolled back."""
    # The caller has no transaction to preserve, so whatever the code has left open can simply be closed.
    if depth_before == 0:
        _close_unusable_connections()
        return False

    connection = connections[alias]
    has_open_blocks = atomic_depth(connection) > depth_before
    while atomic_depth(connection) > depth_before:
        # `Atomic` keeps its state on the connection, so a new instance can end the innermost block, as an error would.
        with contextlib.suppress(Exception):
            transaction.atomic(using=alias).__exit__(RuntimeError, RuntimeError(), None)
    return has_open_blocks


def _close_unusable_connections() -> None:
    for connection in connections.all(initialized_only=True):
        if is_left_open(connection):
            abandon(connection)
        elif connection.errors_occurred:
            connection.close_if_unusable_or_obsolete()


@contextlib.contextmanager
def savepoint_per_query(alias: str) -> Iterator[None]:
    """Run each query of the block in a separate savepoint, so that a failed query does not abort the transaction."""
    connection = connections[alias]
    is_in_wrapper = False  # The statements of the savepoint pass through the wrapper too.

    def in_savepoint(execute: Any, sql: Any, params: Any, many: bool, context: Any) -> Any:  # noqa: FBT001
        nonlocal is_in_wrapper
        # Outside a transaction, a failure has nothing to abort. A savepoint command must not be wrapped in another
        # savepoint, because releasing that one would also release a savepoint that was created inside it.
        if is_in_wrapper or not connection.in_atomic_block or command_of(sql) in SAVEPOINT_COMMANDS:
            return execute(sql, params, many, context)
        is_in_wrapper = True
        try:
            with transaction.atomic(using=alias):
                return execute(sql, params, many, context)
        finally:
            is_in_wrapper = False

    with connection.execute_wrapper(in_savepoint):
        yield
