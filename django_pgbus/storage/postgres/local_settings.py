"""
Send SET LOCAL commands in the same message as a statement, which saves a round trip.

The commands come first, so that the message ends with the statement's result. Other execute wrappers rely on that:
django-pghistory's, for example, puts its own command in front and then moves the cursor to the last result.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

PREFIXED_COMMANDS: Final = ("SELECT", "WITH", "INSERT", "UPDATE", "DELETE")


class LocalSettings:
    """Settings that last until the end of a transaction. Their names and values are trusted SQL."""

    def __init__(self, settings: Mapping[str, str]) -> None:
        self._count = len(settings)
        # The text is kept short, because psycopg caches only statements of a limited length.
        self.sql = "".join(f"SET LOCAL {name}={_literal(value)};" for name, value in settings.items())

    def send_before(self, execute: Any, sql: str, params: Any, context: Any) -> Any:
        """In an execute wrapper, send the settings and the statement, and move the cursor to the statement's result."""
        many = False
        result = execute(self.sql + sql, params, many, context)

        # If an inner wrapper has already moved the cursor to the last result, it stays there.
        for _ in range(self._count):
            context["cursor"].cursor.nextset()
        return result


def _literal(value: str) -> str:
    return value if value.isalpha() or value.isdigit() else f"'{value}'"
