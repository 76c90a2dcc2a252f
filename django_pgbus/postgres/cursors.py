"""
Reuse one cursor per statement on a worker's dedicated connections.

For each new cursor, psycopg works out again how to convert the parameters and columns. Cursors are never reused on the
application's connections, because checks and debugging tools hook into `cursor()` there.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, TypeVar

from django.db.backends.postgresql.base import ServerBindingCursor

T = TypeVar("T")

# The most cursors cached per session. A limit is needed because each stream has its own table, and so its own SQL.
MAX_CURSORS: Final = 200
# A cursor keeps its last result in memory, so cursors with larger results are not cached. Creating a cursor costs little
# compared with reading many rows.
MAX_CACHED_ROWS: Final = 10


class CursorCache:
    """The cached cursors of one database session. Use it only in the thread that owns the session."""

    def __init__(self, connection: Any) -> None:
        self.session = connection.connection
        self._connection = connection
        self._cursors: dict[str, Any] = {}

    def run(self, text: str, params: dict[str, Any] | None, read: Callable[[Any], T]) -> T:
        """Execute the statement and return `read(cursor)`. If the statement fails, its cursor is not cached."""
        cursor = self._cursors.pop(text, None) or self._new_cursor()
        cursor.execute(text, params)
        answer = read(cursor)
        if cursor.rowcount <= MAX_CACHED_ROWS and len(self._cursors) < MAX_CURSORS:
            self._cursors[text] = cursor
        else:
            cursor.close()
        return answer

    def _new_cursor(self) -> Any:
        """
        Return a cursor that binds parameters on the server, as prepared statements require.

        The project's receivers use this connection too, so other cursors keep the binding that the project has chosen.
        """
        usual, self.session.cursor_factory = self.session.cursor_factory, ServerBindingCursor
        try:
            return self._connection.cursor()
        finally:
            self.session.cursor_factory = usual
