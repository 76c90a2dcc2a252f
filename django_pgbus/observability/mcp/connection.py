"""
Open a dedicated, read-only database connection for each MCP tool call.

PostgreSQL rejects every write until the transaction ends. The connection is not pooled, so its settings cannot affect
other code, and it is closed when the call finishes.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from django.db import connections, transaction
from django.utils import translation

from django_pgbus.conf import database
from django_pgbus.postgres import Statement
from django_pgbus.postgres.own_connection import close, own_connection

STATEMENT_TIMEOUT_MS: Final = 5_000  # used as both statement_timeout and lock_timeout
CONNECT_TIMEOUT_SECONDS: Final = 5

READ_ONLY = Statement(
    sql="""
    SELECT set_config('transaction_read_only', 'on', true),
           set_config('statement_timeout', %(milliseconds)s::text, true),
           set_config('lock_timeout', %(milliseconds)s::text, true)
    """
)


@contextmanager
def reading() -> Iterator[None]:
    """Run the block in a read-only transaction on a new connection, with translations turned off."""
    alias = database()
    before = connections[alias]
    connection = own_connection("mcp", connect_timeout=CONNECT_TIMEOUT_SECONDS)
    try:
        with translation.override(None), transaction.atomic(using=alias):
            READ_ONLY.tuples(milliseconds=str(STATEMENT_TIMEOUT_MS))
            yield
    finally:
        close(connection)
        connections[alias] = before
