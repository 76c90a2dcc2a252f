"""Apply session settings that a server may refuse, and that must not reach the other clients of a pooler."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Collection, Mapping
from typing import Any, Final

import psycopg
from psycopg.pq import TransactionStatus
from psycopg.rows import dict_row

from django_pgbus.storage.postgres.statement import Statement

# Apply `settings`, a JSON object of names and values, to the session. A setting that the project has configured stays as
# it is, unless it is named in `overriding`. The statement tests `source` and not the value, because a `tcp_*` setting that
# nobody has configured still shows a value: the operating system's.
#
# `pid` is the process id that the client was told at login. A pooler makes that up, so nothing is set behind one.
# `count()` makes the statement return one row even then.
APPLY = Statement(
    sql="""
    SELECT pg_backend_pid() = %(pid)s::bigint AS is_direct,
           count(set_config(name, %(settings)s::jsonb ->> name, false)) AS applied
    FROM pg_settings
    WHERE pg_backend_pid() = %(pid)s::bigint
      AND %(settings)s::jsonb ? name
      AND (source = 'default' OR name = ANY (%(overriding)s::text[]))
    """
)
_REFUSALS: Final = (psycopg.DataError, psycopg.NotSupportedError, psycopg.ProgrammingError)


def apply(session: Any, settings: Mapping[str, int], *, overriding: Collection[str]) -> bool:
    """
    Apply the settings that the server accepts, and return True. Behind a pooler, apply none and return False.

    A value that the project has set stays, unless its name is in `overriding`. This takes one statement if the server
    refuses nothing.
    """
    was_idle = session.pgconn.transaction_status == TransactionStatus.IDLE
    is_direct = False
    try:
        is_direct = _send(session, settings, overriding)
    except _REFUSALS:  # One refused setting fails the whole statement.
        for name, value in settings.items():
            with contextlib.suppress(*_REFUSALS):
                is_direct = _send(session, {name: value}, overriding)
    if was_idle and not session.autocommit:  # The statement has begun a transaction.
        session.commit()
    return is_direct


def _send(session: Any, settings: Mapping[str, int], overriding: Collection[str]) -> bool:
    """Send `APPLY`, and return whether the session has no pooler."""
    params = {"pid": session.pgconn.backend_pid, "settings": json.dumps(settings), "overriding": list(overriding)}
    # The statement may wait for a full pooler. It goes through psycopg, because a wait inside libpq could not be ended.
    with psycopg.ClientCursor(session, row_factory=dict_row) as cursor:
        if session.autocommit and session.pgconn.transaction_status == TransactionStatus.IDLE:
            cursor.execute(APPLY.sql.encode(), params)
        else:  # A refusal must not abort the transaction.
            try:
                cursor.execute(f"SAVEPOINT pgbus; {APPLY.sql}; RELEASE pgbus".encode(), params)
            except _REFUSALS:
                cursor.execute("ROLLBACK TO pgbus; RELEASE pgbus")
                raise
            cursor.nextset()  # Skip the result of SAVEPOINT.
        return any(row["is_direct"] for row in cursor.fetchall())
