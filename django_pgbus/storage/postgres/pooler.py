"""Detect a connection pooler such as PgBouncer, and apply session settings per transaction when there is one."""

from __future__ import annotations

from typing import Any

from django.db.backends.postgresql.base import Cursor
from psycopg import ServerCursor

from django_pgbus.storage.postgres.local_settings import PREFIXED_COMMANDS, LocalSettings
from django_pgbus.storage.postgres.sql_text import command_of
from django_pgbus.storage.postgres.statement import Statement

BACKEND_PID = Statement(sql="SELECT pg_backend_pid() AS backend")
# SET LOCAL ends with the transaction, so settings that matter between transactions would have no effect.
SKIPPED_SETTINGS = frozenset({"idle_session_timeout", "plan_cache_mode"})
TRANSACTION_EQUIVALENTS = {"default_transaction_isolation": "transaction_isolation"}


def is_pooled(connection: Any) -> bool:
    """Return whether this thread's connection goes through a pooler, which reports a different pid than the server."""
    backend = BACKEND_PID.row().backend
    return bool(connection.connection.info.backend_pid != backend)


class LocalSettingsWrapper:
    """
    A Django execute wrapper that prefixes each statement with SET LOCAL commands.

    The settings and the statement are sent as one message, so they share a transaction and a round trip. Parameters are
    bound on the client, because a message with several statements cannot have server-side parameters.
    """

    def __init__(self, connection: Any) -> None:
        self._settings: dict[str, str] = {}
        self._prefix = LocalSettings({})
        # This cursor binds parameters on the client, even if the project has chosen `server_side_binding`.
        connection.connection.cursor_factory = Cursor
        connection.execute_wrappers.append(self)

    def add_settings(self, settings: dict[str, str]) -> None:
        """Add session settings to those that are sent as SET LOCAL commands before each statement."""
        self._settings |= {
            TRANSACTION_EQUIVALENTS.get(name, name): value
            for name, value in settings.items()
            if name not in SKIPPED_SETTINGS
        }
        self._prefix = LocalSettings(self._settings)

    def __call__(self, execute: Any, sql: str, params: Any, many: bool, context: Any) -> Any:  # noqa: FBT001
        """Django calls this for every statement of the connection, including those of the project's signal receivers."""
        # For a receiver's `iterator()`, psycopg puts the text inside DECLARE, which accepts only a query.
        declares_cursor = isinstance(context["cursor"].cursor, ServerCursor)
        # Only a single query or write gets the settings. `executemany()` and commands such as SAVEPOINT are sent
        # unchanged.
        if many or declares_cursor or command_of(sql) not in PREFIXED_COMMANDS:
            return execute(sql, params, many, context)
        return self._prefix.send_before(execute, sql, params, context)


def pooler_wrapper(connection: Any) -> LocalSettingsWrapper | None:
    """Return the `LocalSettingsWrapper` of a pooled connection, installing it if needed, or None without a pooler."""
    for wrapper in connection.execute_wrappers:
        if isinstance(wrapper, LocalSettingsWrapper):
            return wrapper
    return LocalSettingsWrapper(connection) if is_pooled(connection) else None
