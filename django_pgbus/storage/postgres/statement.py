"""The `Statement` class, which holds and runs one SQL statement."""

from __future__ import annotations

import re
from collections import namedtuple
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache, lru_cache, partial
from typing import Any, Final, TypeVar

from django.db import DEFAULT_DB_ALIAS, ProgrammingError, connections
from django.db.backends.postgresql.base import ServerBindingCursor
from psycopg import RawCursor

from django_pgbus.conf import database

T = TypeVar("T")

UNDEFINED_OBJECT_SQLSTATES: Final = frozenset({"42P01", "42703", "42883"})  # table, column, function
# The longest SQL whose parsed form psycopg caches. It parses a longer statement again every time it is sent.
MAX_CACHED_CHARACTERS: Final = 4096


@dataclass(frozen=True, slots=True, kw_only=True)
class Statement:
    """
    An SQL statement and the tables whose rows it locks.

    `locks` lists the tables in locking order. `again` lists those whose rows the transaction may already have locked
    earlier, in the correct order. Locking such rows again never waits.

    The statement runs on this thread's connection for the pgbus alias, and so in the caller's transaction. Cast every
    parameter in the SQL, so that server-side binding can infer its type. Write % as %%.

    Two idioms keep the planner from scanning a whole table that was empty at its last vacuum: `OFFSET 0`, and `id = ANY
    (ARRAY[other.id])` in place of `id = other.id`. Use the latter only on a worker's dedicated connections, or for a
    single row. See docs/architecture/plans.md.
    """

    sql: str
    locks: tuple[str, ...] = ()
    again: tuple[str, ...] = ()

    @property
    def sent(self) -> str:
        """Return the SQL to send to the server. Indentation and comment lines are removed from a long statement."""
        return self.sql if len(self.sql) <= MAX_CACHED_CHARACTERS else _compact(self.sql)

    def tuples(self, **params: Any) -> list[tuple[Any, ...]]:
        """Run the statement and return all rows as plain tuples, which is faster than `rows()`."""
        return self._run(params, _tuples)

    def rows(self, **params: Any) -> list[Any]:
        """Run the statement and return all rows as named tuples."""
        return self._run(params, _rows)

    def row(self, **params: Any) -> Any:
        """Run the statement and return the first row, or None."""
        return next(iter(self.rows(**params)), None)

    def execute(self, **params: Any) -> int:
        """Run the statement and return the number of affected rows."""
        return self._run(params, lambda cursor: int(cursor.rowcount))

    def _run(self, params: dict[str, Any], read: Callable[[Any], T]) -> T:
        """Run the statement, and return what `read` takes from its cursor."""
        connection = connections[database()]
        # Only a worker's dedicated connections have cached cursors.
        cursors: CursorCache | None = getattr(connection, "pgbus_cursors", None)
        if cursors is not None and cursors.is_usable():
            return cursors.run(self.sent, params or None, read)

        with connection.cursor() as cursor:
            try:
                execute(cursor, self.sent, params or None)
            except ProgrammingError as error:
                _suggest_migrate(error, connection.alias)
                raise
            return read(cursor)


class _HiddenParameters(dict[str, Any]):
    """Parameters of which Sentry records only the names, because the values include payloads, keys and results."""

    __slots__ = ()

    def __sentry_repr__(self) -> str:
        return f"<parameters: {', '.join(self)}>"


def execute(cursor: Any, sql: str, params: dict[str, Any] | None = None) -> None:
    """
    Execute SQL of pgbus on a Django cursor.

    On the dedicated connection of a worker's background thread, this skips the cursor's `execute()`, where Sentry would
    start a trace for every poll and heartbeat. The connection's execute wrappers still apply, in Django's order.
    """
    connection = cursor.db
    is_dedicated = hasattr(connection, "pgbus_stall_detector")
    if not is_dedicated:
        cursor.execute(sql, params and _HiddenParameters(params))
        return
    send: Callable[..., Any] = partial(_send_to_driver, cursor)
    for wrapper in reversed(connection.execute_wrappers):
        send = partial(wrapper, send)
    many = False
    send(sql, params, many, {"connection": connection, "cursor": cursor})


def _send_to_driver(cursor: Any, sql: str, params: Any, *wrapper_arguments: Any) -> Any:
    cursor.db.validate_no_broken_transaction()
    with cursor.db.wrap_database_errors:
        return cursor.cursor.execute(sql, params)


def statements_are_prepared() -> bool:
    """Return whether this thread's connection prepares its statements, as a dedicated one does without a pooler."""
    connection = connections[database()]
    cursors: CursorCache | None = getattr(connection, "pgbus_cursors", None)
    return cursors is not None and cursors.is_usable()


def migrate_command(alias: str) -> str:
    """Return the command that applies the migrations to a database."""
    option = "" if alias == DEFAULT_DB_ALIAS else f" --database {alias}"
    return f"python manage.py migrate{option}"


def _suggest_migrate(error: ProgrammingError, alias: str) -> None:
    """Add a hint to the message if one of our tables, columns or functions does not exist."""
    if getattr(error.__cause__, "sqlstate", None) in UNDEFINED_OBJECT_SQLSTATES:
        error.args = (f"{error}\nAre the migrations of pgbus applied? Run `{migrate_command(alias)}`.",)


@lru_cache(maxsize=256)
def _compact(sql: str) -> str:
    return "\n".join(line for line in map(str.strip, sql.splitlines()) if not line.startswith("--"))


def _tuples(cursor: Any) -> list[tuple[Any, ...]]:
    rows: list[tuple[Any, ...]] = cursor.fetchall()
    return rows


def _rows(cursor: Any) -> list[Any]:
    result = cursor.pgresult  # `cursor.description` is slower, because it also looks up each column's type.
    column_names = tuple(map(result.fname, range(result.nfields)))
    row_type = _row_type(column_names)
    return list(map(row_type._make, cursor.fetchall()))


@cache
def _row_type(columns: tuple[bytes, ...]) -> Any:
    return namedtuple("Row", [column.decode() for column in columns])


# --- Reuse one cursor per statement on a worker's dedicated connections -------------------------------------
# For each new cursor, psycopg works out again how to convert the parameters and columns. Cursors are never reused on the
# application's connections, because checks and debugging tools hook into `cursor()` there.

# A session needs a limit, because each stream has its own table, and so its own SQL.
MAX_CURSORS: Final = 200
# A cursor keeps its last result in memory, so cursors with larger results are not cached. Creating a cursor costs little
# compared with reading many rows.
MAX_CACHED_ROWS: Final = 10


class _LongStatementCursor(RawCursor[Any]):
    """Sends a statement with PostgreSQL's own placeholders, which psycopg does not have to parse."""

    def execute(self, query: Any, params: Any = None, **options: Any) -> Any:
        if params is None:
            return super().execute(query, **options)
        text, names = _with_numbered_placeholders(query)
        return super().execute(text, [params[name] for name in names], **options)


@lru_cache(maxsize=MAX_CURSORS)
def _with_numbered_placeholders(sql: str) -> tuple[str, list[str]]:
    """Return the SQL with $1, $2 and so on in place of its named placeholders, and the names in that order."""
    matches = re.findall(r"%%|%\((\w+)\)s", sql)  # An escaped percent sign yields "".
    names = list(dict.fromkeys(name for name in matches if name))
    placeholders = {name: f"${number}" for number, name in enumerate(names, 1)}
    return sql % placeholders, names


class CursorCache:
    """The cached cursors of one database session. Use it only in the thread that owns the session."""

    def __init__(self, connection: Any) -> None:
        self.session = connection.connection
        self._connection = connection
        self._lasting_wrappers = list(connection.execute_wrappers)
        self._cursors: dict[str, Any] = {}

    def is_usable(self) -> bool:
        """
        Return False after a reconnect, and under an execute wrapper that the session did not begin with.

        A signal receiver may enter a wrapper that adds a command, and PostgreSQL cannot prepare two commands as one.
        """
        is_same_session = self.session is self._connection.connection
        return is_same_session and self._connection.execute_wrappers == self._lasting_wrappers

    def run(self, text: str, params: dict[str, Any] | None, read: Callable[[Any], T]) -> T:
        """
        Run the statement on its cached cursor, and return what `read` takes from that cursor.

        The cursor leaves the cache while it runs, so one that has failed is not used again. Nor is one with a large
        result, which it would keep in memory.
        """
        cursor = self._cursors.pop(text, None) or self._new_cursor(text)
        execute(cursor, text, params)
        answer = read(cursor)
        if cursor.rowcount <= MAX_CACHED_ROWS and len(self._cursors) < MAX_CURSORS:
            self._cursors[text] = cursor
        else:
            cursor.close()
        return answer

    def _new_cursor(self, text: str) -> Any:
        """
        Return a cursor that binds parameters on the server, as prepared statements require.

        The project's receivers use this connection too, so other cursors keep the binding that the project has chosen.
        """
        factory = ServerBindingCursor if len(text) <= MAX_CACHED_CHARACTERS else _LongStatementCursor
        project_factory = self.session.cursor_factory
        self.session.cursor_factory = factory
        try:
            return self._connection.cursor()
        finally:
            self.session.cursor_factory = project_factory
