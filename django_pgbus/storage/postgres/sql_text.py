"""Read a statement that has passed through the project's execute wrappers, which may add comments or settings."""

from __future__ import annotations

import re
from typing import Final

# Matches E'a string with escapes', 'a string', "a quoted name", and both forms of comment.
LITERAL_OR_COMMENT: Final = re.compile(
    r"""\bE'(?:[^'\\]|\\.)*+'|'[^']*+'|"[^"]*+"|--[^\n]*+|/\*.*?\*/""", re.IGNORECASE | re.DOTALL
)
SAVEPOINT_COMMANDS: Final = frozenset({"SAVEPOINT", "RELEASE", "ROLLBACK"})

_GAP: Final = r"(?:\s++|--[^\n]*+|/\*.*?\*/)*+"  # whitespace and comments
_UP_TO_SEMICOLON: Final = rf"(?:{LITERAL_OR_COMMENT.pattern}|[^;])*+;"
# A whole `SET LOCAL ...;` or `SELECT set_config(...);`.
_SETTING: Final = rf"(?:SET\b{_GAP}LOCAL|SELECT\b{_GAP}set_config)\b{_UP_TO_SEMICOLON}"
_COMMAND: Final = re.compile(rf"(?:{_GAP}{_SETTING})*{_GAP}(\w+)", re.IGNORECASE | re.DOTALL)


def command_of(sql: object) -> str:
    """
    Return the first keyword of a statement in upper case, or "" if it starts with none.

    A wrapper may have put settings in front of the statement, as django-pghistory's does. These are skipped.
    """
    match = _COMMAND.match(str(sql))
    return match[1].upper() if match else ""


def without_comments(sql: str) -> str:
    """Return a statement without its comments, and with single spaces. The result is for comparing, not for running."""
    code = LITERAL_OR_COMMENT.sub(lambda match: " " if match[0].startswith(("--", "/*")) else match[0], sql)
    return " ".join(code.split())
