"""
Notice that one of the project's tests has ended, in the cases for which Django sends no signal.

django-pgbus remembers some things in memory that must be forgotten when a test's data is removed. A `TestCase` removes its
data by rolling back an atomic block, and a `TransactionTestCase` by flushing the database.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from django.db import connections
from django.db.backends.signals import connection_created

from django_pgbus.conf import database_alias
from django_pgbus.storage.postgres.after_commit import blocks_of_test_case


class _Watch(NamedTuple):
    """A request to call `check` whenever a connection reopens."""

    connection: Any
    test_database: str  # After the last test, the same connection leads to the real database.
    check: Callable[[], None]


_watches_by_alias: dict[str, _Watch] = {}


def current_test_block() -> object | None:
    """Return the atomic block that the running `TestCase` will roll back, if this thread is in one."""
    connection: Any = connections[database_alias()]

    # `blocks_of_test_case()` also counts the savepoints in which our test helpers run jobs. Leave those out, because the
    # end of one is not the end of the test.
    inline_savepoints = sum(hasattr(block, "pgbus_savepoint") for block in connection.atomic_blocks)
    depth = blocks_of_test_case(connection) - inline_savepoints

    # The outer block belongs to the test class, and the innermost one to the running test. A depth of 0 means that
    # no `TestCase` is running.
    return connection.atomic_blocks[depth - 1] if depth else None


def watch_for_flush(using: str, check: Callable[[], None]) -> None:
    """
    Call `check` whenever this thread's connection reopens, until `stop_watching()`. Inside a `TestCase`, do nothing.

    The flush after a test with `serialized_rollback` sends no signal, but Django then closes the connection. A connection
    also reopens for other reasons, so `check` must find out whether the test's data is really gone.
    """
    if current_test_block() is None:  # A `TestCase` ends with a rollback, not a flush.
        connection = connections[using]
        _watches_by_alias[using] = _Watch(connection, connection.settings_dict["NAME"], check)
        connection_created.connect(_on_connected)


def stop_watching(using: str) -> None:
    """Cancel `watch_for_flush()` for an alias. This does nothing if the alias is not watched."""
    _watches_by_alias.pop(using, None)


def catch_up() -> None:
    """Call this before reading what was cached in memory. That needs no query, so a flush would otherwise go unnoticed."""
    connection = connections[database_alias()]
    if _is_watched(connection):
        with suppress(Exception):  # This test may not be allowed to use the database.
            connection.ensure_connection()  # Reopening sends `connection_created`, which triggers the check.


def _is_watched(connection: Any) -> bool:
    watch = _watches_by_alias.get(connection.alias)
    if watch is None or watch.connection is not connection:
        return False
    return bool(watch.test_database == connection.settings_dict["NAME"])


def _on_connected(*, connection: Any, **kwargs: Any) -> None:
    if _is_watched(connection):
        # Django closes the connection after a flush, so a test may have ended.
        _watches_by_alias[connection.alias].check()
