"""A temporary `statement_timeout` for the queries of the admin and of monitoring tools."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from django_pgbus.postgres.statement import Statement

CANCELED: Final = "57014"  # the SQLSTATE of a statement that was cancelled or timed out

# Set `statement_timeout` for this transaction, unless the project has configured a shorter one.
LIMIT_TIME = Statement(
    sql="""
    SELECT setting AS before,
           set_config('statement_timeout',
                      CASE WHEN setting::int BETWEEN 1 AND %(most)s::int THEN setting ELSE %(most)s::text END,
                      true) AS now
    FROM pg_settings
    WHERE name = 'statement_timeout'
    """
)
RESTORE_TIME = Statement(sql="SELECT set_config('statement_timeout', %(before)s::text, true) AS now")


@contextmanager
def time_limited(milliseconds: int) -> Iterator[None]:
    """
    Limit each statement in the block to `milliseconds`.

    Use this inside a transaction. After an error, rolling back the transaction or savepoint restores the previous
    timeout.
    """
    before = LIMIT_TIME.row(most=milliseconds).before
    yield
    RESTORE_TIME.row(before=before)  # Restore the timeout, because the caller's transaction may continue.
