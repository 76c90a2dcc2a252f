"""
Track whether jobs have changed a database session, by reading the statements that they send.

A changed session (after SET, for example) is closed, so that it cannot affect the next job. Asking the server about
changes would cost every job a round trip, whereas wrongly assuming a change costs only one reconnect.
"""

from __future__ import annotations

import contextlib
import re
import time
from dataclasses import dataclass, field
from functools import lru_cache
from operator import attrgetter
from typing import Any, Final

from django_pgbus.storage.postgres.cancelling import is_direct, is_running
from django_pgbus.storage.postgres.sql_text import LITERAL_OR_COMMENT, command_of, without_comments

MAX_CACHED_CHARACTERS: Final = 8192

_FLAGS: Final = re.IGNORECASE | re.DOTALL
_START_OF_ORM_STATEMENT: Final = re.compile(
    r'SELECT "[^"]*"\."|(?:INSERT INTO|UPDATE|DELETE FROM|SAVEPOINT|RELEASE SAVEPOINT) "'
)
# Matches SQL whose effect stays with the session after the commit, such as a setting, a temporary table, a cursor WITH
# HOLD or a session-level advisory lock. DO and CALL count too, because they can run anything.
_OUTLASTS_TRANSACTION: Final = re.compile(
    r"""(?:^|;)\s*+(?:
        SET\s++(?!LOCAL\s|TRANSACTION\s|CONSTRAINTS\s)
        | (?:RESET|DISCARD|LISTEN|PREPARE|LOAD|DO|CALL)\b
        | DECLARE\s[^;]*?\bWITH\s+HOLD\b
        | CREATE\s+(?:OR\s+REPLACE\s+)?(?:(?:GLOBAL|LOCAL)\s+)?TEMP(?:ORARY)?\s(?![^;]*\bON\s+COMMIT\s+DROP\b)
        | UPDATE\s+(?:pg_catalog\.)?pg_settings\b
    )
    | \bINTO\s+(?:(?:GLOBAL|LOCAL)\s+)?TEMP(?:ORARY)?\s
    | \bpg_temp\b
    | \b(?:pg_(?:try_)?advisory_lock(?:_shared)?|setseed|set_limit|dblink_connect)"?\s*\(
    """,
    _FLAGS | re.VERBOSE,
)
_SET_CONFIG: Final = re.compile(r'\bset_config"?\s*\(', _FLAGS)
_PARENTHESIS: Final = re.compile(r"[()]")
# Matches the arguments of `set_config(name, value, true)`, whose setting ends with the transaction.
_IS_LOCAL: Final = re.compile(r",\s*true\s*$", _FLAGS)
# Matches a SELECT that only calls a function, such as `SELECT set_tenant(7)`. That function may change the session.
_LONE_CALL: Final = re.compile(r'(?:^|;)\s*+SELECT\s+(?:\*\s+FROM\s+)?([\w."]++)\s*\((?![^;]*\bFROM\b)', _FLAGS)
_HARMLESS_FUNCTION: Final = re.compile(
    r"""(?:pg_catalog\.)?(?:
        (?:pg|pgbus|txid|current|to|json|jsonb|array)_\w+ | \w+_timestamp | set_config | now | version | nextval | currval
        | setval | lastval | coalesce | cast | exists | count | random | gen_random_uuid | generate_series | unnest
    )""",
    _FLAGS | re.VERBOSE,
)
_ONLY_SEARCH_PATH: Final = re.compile(r"SET search_path = [^;]*")

# Reads the attributes of a psycopg connection that change how later queries behave. Setting one sends no statement.
driver_options: Final = attrgetter("read_only", "deferrable", "isolation_level", "row_factory", "cursor_factory")


@dataclass(slots=True)
class SessionState:
    """The changes that jobs have made to one database session."""

    alias: str = ""
    changed: bool = False
    # Server-side cursors, each with the `Scope` of the job that opened it.
    cursors: list[tuple[Any, Any]] = field(default_factory=list)
    # django-tenants sends `SET search_path` before its queries, so that statement then does not count as a change.
    has_tenants: bool = False
    search_path: str | None = None  # the whole statement, such as "SET search_path = shop,public"
    search_path_changed: bool = False  # The cleanup after the job then selects the public schema again.
    # The `DATABASES` entry and `driver_options()` are kept as they were at the start, to notice later changes.
    settings: dict[str, Any] = field(default_factory=dict)
    options: tuple[Any, ...] = ()
    taken_at: float = field(default_factory=time.monotonic)  # A session is pinged before reuse if this is long ago.

    @property
    def is_pooled(self) -> bool:
        """Whether the session comes from Django's connection pool."""
        return bool(self.settings.get("OPTIONS", {}).get("pool"))

    def is_change(self, sql: str) -> bool:
        """Return whether a statement changes the session in a way that only a new session undoes."""
        # The cleanup after the job selects the public schema again, so the search path needs no new session.
        if self.has_tenants and command_of(sql) == "SET":
            code = without_comments(sql)
            if _ONLY_SEARCH_PATH.fullmatch(code):
                self._note_search_path(code)
                return False
        return changes_session(sql)

    def _note_search_path(self, statement: str) -> None:
        if self.search_path is not None and self.search_path != statement:
            self.search_path_changed = True
        self.search_path = statement

    def has_open_cursors(self) -> bool:
        """Return whether a job that is still running has a server-side cursor open."""
        return any(not cursor.closed and not scope.closed for cursor, scope in self.cursors)

    def close_cursors(self) -> None:
        """Close the server-side cursors of jobs that have ended."""
        cursors = self.cursors
        self.cursors = []
        for cursor, scope in cursors:
            if scope.closed:
                with contextlib.suppress(Exception):  # The session is broken, and its cursors are gone.
                    cursor.close()
            elif not cursor.closed:
                self.cursors.append((cursor, scope))


def state_of(session: Any) -> SessionState | None:
    """Return the state of a psycopg connection, or None if no job has used it through Django."""
    return getattr(session, "pgbus_state", None)


def settings_of(connection: Any) -> dict[str, Any]:
    """Return a copy of a Django connection's settings, to detect later changes to them."""
    settings = connection.settings_dict
    # django-tenants writes SCHEMA whenever any thread selects a tenant. It does not affect how a session is opened.
    return {**settings, "OPTIONS": {**settings["OPTIONS"]}, "SCHEMA": None}


def mark_changed(session: Any) -> None:
    """Record that a job has changed this database session, so that no other job uses it."""
    session.pgbus_state.changed = True
    # Mark the connection as expired, so that psycopg's pool replaces it when it is returned, even by the job itself.
    if hasattr(session, "_expire_at"):
        session._expire_at = 0.0


def keep_out_of_pool(session: Any) -> None:
    """
    Close a changed session that is about to return to Django's pool, where the next job would get it.

    This is a fallback. `mark_changed()` normally makes the pool replace the session, by setting psycopg's private
    `_expire_at`, but another version of psycopg may lack that attribute.
    """
    state = state_of(session)
    if state and state.changed and state.is_pooled and not hasattr(session, "_expire_at"):
        session.pgconn.finish()  # close() may return the session to its pool.


def reset_session(session: Any) -> None:
    """
    Reset the session to release its locks now. Closing the connection would release them only after a delay.

    Behind a pooler the reset would reach a server session that other clients use, so only roll back there.
    """
    with contextlib.suppress(Exception):
        if not is_running(session):
            session.rollback()
            if is_direct(session):
                session.pgconn.exec_(b"DISCARD ALL")


def changes_session(sql: str) -> bool:
    """Return whether a statement may change session state that outlasts the transaction."""
    if _is_plain_orm_statement(sql):  # Nearly all are, and this check is much faster.
        return False
    if len(sql) <= MAX_CACHED_CHARACTERS:
        return _cached_changes_session(sql)
    return _changes_session(sql)


def _is_plain_orm_statement(sql: str) -> bool:
    """Return whether this is a single statement in the ORM's style that takes no advisory lock and changes no setting."""
    if not _START_OF_ORM_STATEMENT.match(sql) or ";" in sql:
        return False
    lower_sql = sql.lower()
    return "advisory" not in lower_sql and "set_config" not in lower_sql


def _changes_session(sql: str) -> bool:
    """
    Look for a command with a lasting effect, such as SET or LISTEN, or for a `set_config()` that is not local.

    A SELECT that only calls a function also counts as a change, unless the function is known to be harmless.
    """
    code = LITERAL_OR_COMMENT.sub(_blank_unless_name, sql)
    if _OUTLASTS_TRANSACTION.search(code):
        return True

    for call in _SET_CONFIG.finditer(code):
        if not _IS_LOCAL.search(_arguments(code, call.end())):
            return True

    function_names = (name.replace('"', "") for name in _LONE_CALL.findall(code))
    return any(not _HARMLESS_FUNCTION.fullmatch(name) for name in function_names)


_cached_changes_session: Final = lru_cache(maxsize=512)(_changes_session)


def _blank_unless_name(match: re.Match[str]) -> str:
    """Return a space for a string or comment, whose text could look like a command. Keep a quoted name."""
    return match[0] if match[0].startswith('"') else " "


def _arguments(code: str, start: int) -> str:
    """Return the text from `start` to the parenthesis that closes the call."""
    depth = 1
    for parenthesis in _PARENTHESIS.finditer(code, start):
        depth += 1 if parenthesis[0] == "(" else -1
        if depth == 0:
            return code[start : parenthesis.start()]
    return ""
