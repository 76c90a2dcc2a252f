"""
Cursors that a connection of our own keeps, one for each statement.

The driver works out anew for each cursor how to write the parameters and read the columns. Never on a caller's
connection, where `cursor()` is what checks and tools hook into.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, TypeVar

T = TypeVar("T")

MOST: Final = 200  # cursors; statements about logs have a text for each stream
FEW_ROWS: Final = 10  # A cursor holds on to its last answer, and beside many rows a new one costs nothing.


class KeptCursors:
    """The cursors of one session, in the thread that owns it."""

    def __init__(self, connection: Any) -> None:
        self.session = connection.connection
        self._connection = connection
        self._cursors: dict[str, Any] = {}

    def run(self, text: str, params: dict[str, Any] | None, read: Callable[[Any], T]) -> T:
        """Return what `read` makes of the cursor after the statement; one that has failed is not kept."""
        cursor = self._cursors.pop(text, None) or self._connection.cursor()
        cursor.execute(text, params)
        answer = read(cursor)
        if cursor.rowcount <= FEW_ROWS and len(self._cursors) < MOST:
            self._cursors[text] = cursor
        else:
            cursor.close()
        return answer
