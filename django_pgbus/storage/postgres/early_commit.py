"""
Send the COMMIT of an `atomic()` block together with its last statement, which saves a round trip.

psycopg sends nothing when the block then ends, because no transaction is open.

Only do this with a statement that reports its outcome by raising an error. Its rows and row count cannot be read,
because an execute wrapper, such as django-pghistory's, may move the cursor to the result of the COMMIT.
"""

from __future__ import annotations

from django.db import connections
from psycopg import ClientCursor
from psycopg.pq import TransactionStatus

from django_pgbus.conf import database


def can_append_commit() -> bool:
    """Return whether the current block is the one that commits, and its connection can send two statements at once."""
    connection = connections[database()]
    is_committing_block = connection.in_atomic_block and connection.commit_on_exit and not connection.savepoint_ids
    # With server-side binding, a message can hold only one statement.
    return is_committing_block and issubclass(connection.connection.cursor_factory, ClientCursor)


def has_reached_commit() -> bool:
    """After an error, return whether the COMMIT raised it. Any other error leaves the transaction open."""
    return bool(connections[database()].connection.info.transaction_status == TransactionStatus.IDLE)
