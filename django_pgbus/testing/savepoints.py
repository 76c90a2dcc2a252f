"""Keep the test's transactions usable when a task's or a handler's SQL fails."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, TypeVar

from django.db import connections, transaction
from django.db.transaction import TransactionManagementError
from psycopg.pq import TransactionStatus

T = TypeVar("T")


def call_in_savepoints(call: Callable[[], T]) -> T:
    """
    Run `call` inside a savepoint of each open transaction, so that an SQL error cannot break the test's transactions.

    As in a worker, the writes of `call` are kept even if it raises. They are rolled back only after an SQL error, when
    PostgreSQL requires it.
    """
    in_transaction = [connection for connection in connections.all(initialized_only=True) if connection.in_atomic_block]
    result: Any = None
    error: BaseException | None = None
    with ExitStack() as savepoints:
        for connection in in_transaction:
            savepoints.enter_context(_savepoint(connection.alias))
        try:
            result = call()
        except BaseException as raised:
            error = raised  # Raise it after the savepoints have ended, or it would roll them back.

        for connection in in_transaction:
            if _is_broken(connection):
                connection.set_rollback(True)  # The savepoint is then rolled back when its block ends.
                error = error or TransactionManagementError(
                    "The task caught a database error that aborted the test's transaction, so its writes were rolled "
                    "back. Wrap the statement that may fail in atomic(), or use a TransactionTestCase."
                )
    if error is not None:
        raise error
    return result  # type: ignore[no-any-return]


def _savepoint(alias: str) -> Any:
    block: Any = transaction.atomic(using=alias)
    block._from_testcase = True  # Allow `atomic(durable=True)` inside, which works in a worker.
    # `runtime/isolation/between_tests.py` takes the innermost block with `_from_testcase` for that of the running test. This
    # attribute makes it ignore the savepoint, whose end is not the end of the test.
    block.pgbus_savepoint = True
    return block


def _is_broken(connection: Any) -> bool:
    """Return whether an error has aborted the transaction. Django does not notice every one, so psycopg is asked too."""
    if connection.needs_rollback:
        return True
    return (
        connection.vendor == "postgresql"
        and connection.connection is not None
        and connection.connection.info.transaction_status == TransactionStatus.INERROR
    )
