"""
Send a statement, its commit and a follow-up statement in one round trip.

If one statement of a message fails, psycopg's `execute()` drops the results of the others. The caller could then not tell
a failed commit from a failed follow-up. The cursor in this module therefore reads the results itself. It lies below the
project's cursor class, so execute wrappers and tracers see the first statement, its duration and its error as usual.
"""

from __future__ import annotations

import logging
from collections.abc import Generator
from contextvars import ContextVar
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, ClassVar, Final

from django.db import connections
from psycopg import ClientCursor, errors
from psycopg.adapt import Transformer
from psycopg.pq import ExecStatus, TransactionStatus

from django_pgbus.conf import database
from django_pgbus.postgres.sql_text import without_comments
from django_pgbus.postgres.statement import Statement

# psycopg does not document these functions. If a version lacks or changes them, an enqueue takes a second round trip.
try:
    from psycopg.errors import error_from_result
    from psycopg.generators import fetch, send
except ImportError:
    CAN_READ_RESULTS = False
else:
    CAN_READ_RESULTS = True

UP_TO_COMMIT: Final = 3  # the number of results for the statement, BEGIN and COMMIT
logger: Final = logging.getLogger("django_pgbus")


@dataclass(slots=True)
class _Request:
    """A call of `row_then()`. The cursor stores the follow-up's row in `answer`."""

    first: str
    follow_up: str
    params: dict[str, Any]
    answer: tuple[Any, ...] | None = None


_request: Final[ContextVar[_Request | None]] = ContextVar("pgbus_follow_up", default=None)


def row_then(statement: Statement, follow_up: Statement, /, **params: Any) -> tuple[Any, tuple[Any, ...] | None]:
    """
    Run `statement` and, if it commits at once, `follow_up` in a second transaction. Return the first row of each.

    An error of the statement or its commit is raised. The second row is None if the follow-up has failed or was not sent,
    and the caller must then do that work separately. Both run in one server session, also behind a transaction pooler.
    """
    connection = connections[database()]
    if not (CAN_READ_RESULTS and _can_follow_up(connection)):
        return statement.row(**params), None
    session, request = connection.connection, _Request(statement.sent, follow_up.sent, params)
    usual, token = session.cursor_factory, _request.set(request)
    try:
        session.cursor_factory = _with_follow_ups(usual)
        return statement.row(**params), request.answer
    finally:
        session.cursor_factory = usual
        _request.reset(token)


def _can_follow_up(connection: Any) -> bool:
    """Return whether a statement on this connection is its own transaction, and can share a message with others."""
    # Django's query log reads state that only psycopg's `execute()` sets. Dedicated connections have their own cursors.
    if connection.in_atomic_block or connection.queries_logged or hasattr(connection, "pgbus_answers"):
        return False
    # With server-side binding, a message holds only one statement.
    return connection.get_autocommit() and ClientCursor in getattr(connection.connection.cursor_factory, "__mro__", ())


@lru_cache(maxsize=64)  # OpenTelemetry makes a cursor class for each connection.
def _with_follow_ups(factory: type) -> type:
    if factory is ClientCursor:
        return _Cursor
    return factory if issubclass(factory, _Cursor) else type(factory.__name__, (factory, _Cursor), {})


class _Cursor(ClientCursor[Any]):
    """Adds the follow-up to the statement of the current request. Any other statement runs as usual."""

    is_supported: ClassVar[bool | None] = None  # None until this process has rehearsed an exchange
    _fetched: list[Any] | None = None

    def execute(self, query: Any, params: Any = None, **options: Any) -> Any:
        self._fetched, request = None, _request.get()
        if request is None or not self._is_alone(query, request.first) or not self._check_driver():
            return super().execute(query, params, **options)
        # BEGIN adopts the statement before it. In this order, a failure of that statement leaves no transaction open.
        results = self._exchange(
            f"{self.mogrify(query, params)}\n; BEGIN; COMMIT; {self.mogrify(request.follow_up, request.params)}"
        )
        for result in results[:UP_TO_COMMIT]:
            if result.status == ExecStatus.FATAL_ERROR:
                raise error_from_result(result, encoding=self.connection.info.encoding)
        self.pgresult, self._fetched = results[0], self._load(results[0])
        if results[-1].status == ExecStatus.TUPLES_OK:
            [request.answer] = self._load(results[-1])
        return self

    def fetchall(self) -> list[Any]:
        return super().fetchall() if self._fetched is None else self._fetched

    @property
    def rowcount(self) -> int:
        return super().rowcount if self._fetched is None else len(self._fetched)

    def _is_alone(self, query: Any, wanted: str) -> bool:
        """Return whether this is the wanted statement, and nothing has put statements or a transaction around it."""
        pgconn = self.connection.pgconn
        is_idle = pgconn.transaction_status == TransactionStatus.IDLE and not pgconn.pipeline_status
        is_wanted = isinstance(query, str) and _is_only(query, wanted)
        return is_wanted and is_idle and self.connection.autocommit

    def _check_driver(self) -> bool:
        """
        Return whether psycopg's undocumented parts work as this cursor expects.

        Decide before anything is sent. Afterwards the statement may have committed, and a fallback would run it twice.
        """
        if _Cursor.is_supported is None:
            try:
                self._rehearse()
            except (AttributeError, LookupError, NotImplementedError, TypeError, ValueError) as error:
                _Cursor.is_supported = False
                logger.warning("Each enqueue takes a second round trip, because psycopg has changed (%r).", error)
            else:
                _Cursor.is_supported = True
        return _Cursor.is_supported

    def _rehearse(self) -> None:
        """Make the undocumented calls of an exchange on the idle connection. Nothing reaches the server."""
        session = self.connection
        with session.lock:
            session.wait(send(session.pgconn))
            if (result := session.wait(fetch(session.pgconn))) is not None:
                raise TypeError(f"Expected None from fetch() on an idle connection, got {result!r}.")
        error_from_result(session.pgconn.make_empty_result(ExecStatus.FATAL_ERROR), encoding=session.info.encoding)
        self._load(session.pgconn.make_empty_result(ExecStatus.TUPLES_OK))
        self.pgresult = None  # execute() assigns it.

    def _exchange(self, message: str) -> list[Any]:
        """Send a message, and return the result of each statement up to the first that fails."""
        session = self.connection
        try:
            with session.lock:
                session.pgconn.send_query(message.encode(session.info.encoding))
                return session.wait(_results(session.pgconn))
        finally:
            if session.pgconn.transaction_status == TransactionStatus.INERROR:  # cancelled between BEGIN and COMMIT
                session.rollback()

    def _load(self, result: Any) -> list[Any]:
        transformer = Transformer(self)
        transformer.set_pgresult(result)
        return transformer.load_rows(0, result.ntuples, tuple)


def _is_only(query: str, wanted: str) -> bool:
    """Return whether `query` is the wanted statement, apart from comments. A rewritten one gets no follow-up."""
    if wanted.strip() in query and query.count(";") == wanted.count(";"):  # The usual case needs no parsing.
        return True
    return without_comments(query) == without_comments(wanted)


def _results(pgconn: Any) -> Generator[Any, Any, list[Any]]:
    """Read the results of a message. A lost connection raises only while the outcome of the commit is unknown."""
    results: list[Any] = []
    yield from send(pgconn)
    try:
        while (result := (yield from fetch(pgconn))) is not None:
            results.append(result)
    except errors.DatabaseError:
        if len(results) < UP_TO_COMMIT and all(one.status != ExecStatus.FATAL_ERROR for one in results):
            raise
    return results
