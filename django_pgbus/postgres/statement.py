"""A statement: SQL text, and the tables whose rows it locks."""

from __future__ import annotations

from collections import namedtuple
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache, lru_cache
from typing import Any, Final, TypeVar

from django.db import DEFAULT_DB_ALIAS, ProgrammingError, connections

from django_pgbus.conf import database
from django_pgbus.postgres.cursors import KeptCursors

T = TypeVar("T")

UNDEFINED_OBJECT: Final = frozenset({"42P01", "42703", "42883"})  # SQLSTATE: table, column, function
LONGEST_CACHED: Final = 4096  # psycopg searches a longer text for its parameters each time it is sent


@dataclass(frozen=True, slots=True, kw_only=True)
class Statement:
    """
    SQL text, and the tables whose rows it locks, in the order it locks them.

    `again` names those of them whose rows the transaction may have locked before, in their place: it waits for nobody then.

    Runs on the connection this thread holds for the pgbus alias, hence in the caller's transaction.
    Every parameter is cast in the text, so that server-side binding finds its type; write % as %%.

    `id = ANY (ARRAY[other.id])` means `id = other.id`, and `OFFSET 0` means nothing. Both keep the planner from reading
    all of a table that was empty at its last vacuum. The first is for a worker's own connections, or for one row: see
    docs/architecture/plans.md.
    """

    sql: str
    locks: tuple[str, ...] = ()
    again: tuple[str, ...] = ()

    @property
    def sent(self) -> str:
        """Return the text as it goes to the server: a long one without indentation and lines of comment."""
        return self.sql if len(self.sql) <= LONGEST_CACHED else _compact(self.sql)

    def tuples(self, **params: Any) -> list[tuple[Any, ...]]:
        """Run and return all rows as plain tuples, for the hot paths."""
        return self._run(params, _tuples)

    def rows(self, **params: Any) -> list[Any]:
        """Run and return all rows, columns by name."""
        return self._run(params, _rows)

    def row(self, **params: Any) -> Any:
        """Run and return the first row, or None."""
        return next(iter(self.rows(**params)), None)

    def count(self, **params: Any) -> int:
        """Run and return how many rows it touched."""
        return self._run(params, lambda cursor: int(cursor.rowcount))

    def _run(self, params: dict[str, Any], read: Callable[[Any], T]) -> T:
        connection = connections[database()]
        kept: KeptCursors | None = getattr(connection, "pgbus_cursors", None)
        if kept is not None and kept.session is connection.connection:
            return kept.run(self.sent, params or None, read)
        with connection.cursor() as cursor:
            try:
                cursor.execute(self.sent, params or None)
            except ProgrammingError as error:
                _suggest_migrate(error, connection.alias)
                raise
            return read(cursor)


def _suggest_migrate(error: ProgrammingError, alias: str) -> None:
    """Add a hint to the message if one of our tables, columns or functions does not exist."""
    if getattr(error.__cause__, "sqlstate", None) in UNDEFINED_OBJECT:
        option = "" if alias == DEFAULT_DB_ALIAS else f" --database {alias}"
        error.args = (f"{error}\nAre the migrations of pgbus applied? Run `python manage.py migrate{option}`.",)


@lru_cache(maxsize=256)
def _compact(sql: str) -> str:
    return "\n".join(line for line in map(str.strip, sql.splitlines()) if not line.startswith("--"))


def _tuples(cursor: Any) -> list[tuple[Any, ...]]:
    rows: list[tuple[Any, ...]] = cursor.fetchall()
    return rows


def _rows(cursor: Any) -> list[Any]:
    result = cursor.pgresult  # `description` looks up the type of each column too.
    return list(map(_row_type(tuple(map(result.fname, range(result.nfields))))._make, cursor.fetchall()))


@cache
def _row_type(columns: tuple[bytes, ...]) -> Any:
    return namedtuple("Row", [column.decode() for column in columns])
