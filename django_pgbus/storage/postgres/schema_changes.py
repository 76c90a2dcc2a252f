"""
Change the schema without making the application queue behind the change.

A statement that waits for a table lock blocks every later statement on that table. A change therefore waits only briefly,
releases all its locks, reports the sessions that are in its way, and tries again.

The SQL here runs on the connection that is being migrated, which need not be the pgbus alias.

Timeouts that the project has set for the role or database are turned off ("0") during a change, because they are meant
for the application.
"""

from __future__ import annotations

import re
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any, Final, NamedTuple, TypeVar

from django.core.management import CommandError
from django.db import OperationalError, transaction
from psycopg.errors import LockNotAvailable, QueryCanceled

from django_pgbus.storage.postgres.pooler import BACKEND_PID
from django_pgbus.storage.postgres.retrying import is_conflict, sqlstate
from django_pgbus.storage.postgres.sql_text import SAVEPOINT_COMMANDS, command_of, without_comments

T = TypeVar("T")

# The time that one transaction may wait for all its locks together. It is below PostgreSQL's default `deadlock_timeout`,
# so that in a deadlock the migration gives way before the application's transaction is cancelled.
LOCK_MILLISECONDS: Final = 500
# The first timeout for locks that block no reader or writer. It is above `deadlock_timeout`, after which PostgreSQL cancels
# an autovacuum that is in the way.
WEAK_LOCK_MILLISECONDS: Final = 2000
PAUSE_SECONDS: Final = 2.0
REPORT_SECONDS: Final = 15.0
MAX_WAIT_SECONDS: Final = 600.0

# `transaction_timeout` exists from PostgreSQL 17.
TIMEOUTS: Final = """
    SELECT name, setting FROM pg_settings WHERE name IN ('lock_timeout', 'statement_timeout', 'transaction_timeout')
"""
SET_TIMEOUT: Final = "SELECT set_config(%s::text, %s::text, %s::boolean)"
# List the oldest transactions that have locked one of the named tables, or the table of a named index. A concurrent index
# build also waits for every older snapshot in the database. A prepared transaction has no pid. Each row is a `_Blocker`.
#
# Vacuum takes ShareUpdateExclusiveLock, so that mode marks a blocker that may be an autovacuum. `IS DISTINCT FROM` leaves
# out this session but keeps the prepared transactions, whose pid is NULL.
BLOCKERS: Final = """
    WITH wanted AS (
        SELECT DISTINCT coalesce(pg_index.indrelid, pg_class.oid) AS relation
        FROM pg_class
        LEFT JOIN pg_index ON pg_index.indexrelid = pg_class.oid
        WHERE pg_class.relname = ANY (%(names)s::text[]) AND pg_table_is_visible(pg_class.oid)
    ), held AS (
        SELECT relation, pid, mode = 'ShareUpdateExclusiveLock' AS is_maintenance
        FROM pg_locks
        JOIN wanted USING (relation)
        WHERE granted AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
        UNION ALL
        SELECT relation, pid, false
        FROM pg_stat_activity, wanted
        WHERE %(snapshots)s::boolean AND datname = current_database() AND backend_xmin IS NOT NULL
          AND usename IS NOT NULL  -- The build does not wait for autovacuum's snapshot.
    )
    SELECT relation::regclass::text, bool_or(is_maintenance),
           coalesce(extract(epoch FROM clock_timestamp() - xact_start) * 1000, 0),
           coalesce('pid ' || pid, 'a prepared transaction') || coalesce(' (' || nullif(concat_ws(
               ', ', usename, nullif(application_name, ''), state,
               'open for ' || round(extract(epoch FROM clock_timestamp() - xact_start)) || ' s'
           ), '') || ')', '')
    FROM held
    LEFT JOIN pg_stat_activity USING (pid)
    WHERE pid IS DISTINCT FROM pg_backend_pid()
    GROUP BY relation, pid, usename, application_name, state, xact_start
    ORDER BY xact_start NULLS FIRST, pid
    LIMIT 5
"""


class _Blocker(NamedTuple):
    """A transaction that is in the way of a change."""

    table: str
    holds_vacuum_lock: bool
    age_milliseconds: float
    session: str  # such as "pid 42 (shop, gunicorn, idle in transaction, open for 90 s)"


def run_with_retries(
    connection: Any,
    title: str,
    change: Callable[[], T],
    *,
    concurrently: bool = False,
    pause: Callable[[float], None] = time.sleep,
) -> T:
    """
    Call `change` in a transaction until it gets its locks, and return its result. Raise CommandError after ten minutes.

    title: such as "Migration pgbus.0014_interrupt_requested".
    concurrently: `change` builds or drops indexes concurrently. It runs outside a transaction and must be repeatable.
    pause: called with the seconds to wait between two tries.
    """
    started_at = time.monotonic()
    report_at = started_at
    index_lock_milliseconds = WEAK_LOCK_MILLISECONDS
    tables_being_vacuumed: set[str] = set()
    while True:
        locked_names: list[str] = []
        try:
            with ExitStack() as stack:
                stack.enter_context(_recording_names_on_error(connection, locked_names))
                if not concurrently:
                    stack.enter_context(_short_transaction(connection, tables_being_vacuumed))
                elif _is_pooled(connection):  # A timeout for the session would reach other clients.
                    stack.enter_context(_raising_if_blocked(connection, index_lock_milliseconds))
                else:
                    stack.enter_context(_session_timeouts(connection, index_lock_milliseconds))
                return change()
        except OperationalError as error:
            if not is_conflict(error):
                raise
            blockers = _blockers(connection, locked_names, snapshots=concurrently)
            # Autovacuum may be the blocker of these tables. The next try first makes PostgreSQL cancel it.
            tables_being_vacuumed = {blocker.table for blocker in blockers if blocker.holds_vacuum_lock}
            obstacle = _describe_obstacle(locked_names, blockers)

            now = time.monotonic()
            seconds_left = started_at + MAX_WAIT_SECONDS - now
            if seconds_left <= 0:
                raise CommandError(
                    f"{title} gave up after waiting {now - started_at:.0f} seconds for {obstacle}. End those transactions, "
                    "or stop the processes that keep the table busy, and run migrate again."
                ) from error

        if now >= report_at:
            report_at = now + REPORT_SECONDS
            sys.stderr.write(f"\n{title} is waiting for {obstacle}. Retrying for up to {seconds_left:.0f} seconds.\n")
        # Each try builds a concurrent index from the start, so double its timeout to need fewer tries. Stay above 0,
        # which would turn the timeout off.
        index_lock_milliseconds = max(1, min(index_lock_milliseconds * 2, int(seconds_left * 1000)))
        pause(PAUSE_SECONDS)


def _blockers(connection: Any, names: list[str], *, snapshots: bool) -> list[_Blocker]:
    """Return the oldest blockers of these tables or indexes. With `snapshots`, an open snapshot counts as blocking too."""
    rows = _query(connection, BLOCKERS, {"names": names, "snapshots": snapshots})
    return [_Blocker(*row) for row in rows]


def _describe_obstacle(names: list[str], blockers: list[_Blocker]) -> str:
    if not blockers:
        return f"a lock on {', '.join(names) or 'a table'}, held by transactions that have since ended"

    tables = sorted({blocker.table for blocker in blockers})
    sessions = dict.fromkeys(blocker.session for blocker in blockers)
    return f"a lock on {', '.join(tables)}, blocked by {', '.join(sessions)}"


@contextmanager
def _short_transaction(connection: Any, tables_being_vacuumed: set[str]) -> Iterator[None]:
    """Run the block in a transaction whose statements share one lock timeout. First stop the autovacuum of these tables."""
    deadline: float | None = None
    is_setting_timeout = False  # The statement that sets it passes through the wrapper too.

    def with_remaining_timeout(execute: Any, sql: str, *arguments: Any) -> Any:
        nonlocal deadline, is_setting_timeout
        command = command_of(sql)
        if not is_setting_timeout and command not in SAVEPOINT_COMMANDS:
            now = time.monotonic()
            wait_until = deadline or now + LOCK_MILLISECONDS / 1000
            # The shared deadline starts at the first statement that may lock a whole table, such as ALTER TABLE. A slow
            # SELECT or UPDATE before that does not block the table, and so must not use up the time.
            if command not in {"SELECT", "UPDATE"}:
                deadline = wait_until
            # The minimum lets the last statements of a long migration wait for a lock that is about to be released.
            milliseconds = max(round((wait_until - now) * 1000), LOCK_MILLISECONDS // 10)
            is_setting_timeout = True
            try:
                _set(connection, {"lock_timeout": str(milliseconds)}, local=True)
            finally:
                is_setting_timeout = False
        return execute(sql, *arguments)

    with transaction.atomic(using=connection.alias):
        project_timeouts = dict(_query(connection, TIMEOUTS))
        _set(
            connection, dict.fromkeys(project_timeouts, "0") | {"lock_timeout": str(WEAK_LOCK_MILLISECONDS)}, local=True
        )
        for table in sorted(tables_being_vacuumed):  # Waiting for this weak lock makes PostgreSQL cancel an autovacuum.
            _query(connection, f"LOCK TABLE {table} IN SHARE UPDATE EXCLUSIVE MODE")
        with connection.execute_wrapper(with_remaining_timeout):
            yield
        # If this block is only a savepoint, the caller's transaction continues and needs its own timeouts back.
        _set(connection, project_timeouts, local=True)


def _is_pooled(connection: Any) -> bool:
    """Return whether the connection goes through a pooler, which reports a different pid than the server."""
    ((backend,),) = _query(connection, BACKEND_PID.sql)
    return bool(backend != connection.connection.info.backend_pid)


@contextmanager
def _raising_if_blocked(connection: Any, lock_milliseconds: int) -> Iterator[None]:
    """
    Stand in for `lock_timeout` behind a pooler, where a session setting would reach other clients.

    Before each concurrent index statement, fail as a lock timeout would if a blocker is older than `lock_milliseconds`.
    """

    def check(execute: Any, sql: str, *arguments: Any) -> Any:
        if "CONCURRENTLY" in without_comments(sql).upper():
            blockers = _blockers(connection, _names_in(sql), snapshots=True)
            if any(blocker.age_milliseconds > lock_milliseconds for blocker in blockers):
                # With this cause, `run_with_retries()` takes the error for a lock timeout.
                raise OperationalError("An old transaction is open.") from LockNotAvailable()
        return execute(sql, *arguments)

    try:
        with connection.execute_wrapper(check):
            yield
    except OperationalError as error:
        if sqlstate(error) != QueryCanceled.sqlstate:
            raise
        raise CommandError(
            "PostgreSQL cancelled a concurrent index build. Behind a pooler, migrate cannot lift the statement_timeout "
            "of the role or database. Run migrate again on a direct connection."
        ) from error


@contextmanager
def _session_timeouts(connection: Any, lock_milliseconds: int) -> Iterator[None]:
    """Set the timeouts for the whole session, because a concurrent index build cannot run in a transaction."""
    project_timeouts = dict(_query(connection, TIMEOUTS))
    _set(connection, dict.fromkeys(project_timeouts, "0") | {"lock_timeout": str(lock_milliseconds)}, local=False)
    try:
        yield
    finally:
        if connection.is_usable():
            _set(connection, project_timeouts, local=False)


@contextmanager
def _recording_names_on_error(connection: Any, names: list[str]) -> Iterator[None]:
    """Store the pgbus tables and indexes of a failing statement in `names`, since a lock timeout does not name its table."""

    def track(execute: Any, sql: str, *arguments: Any) -> Any:
        try:
            return execute(sql, *arguments)
        except OperationalError:
            names[:] = _names_in(sql)
            raise

    with connection.execute_wrapper(track):
        yield


def _names_in(sql: str) -> list[str]:
    return list(dict.fromkeys(re.findall(r"\bpgbus_\w+", without_comments(sql))))


def _set(connection: Any, settings: dict[str, str], *, local: bool) -> None:
    for name, value in settings.items():
        _query(connection, SET_TIMEOUT, [name, value, local])


def _query(connection: Any, sql: str, params: Any = None) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(sql, params)
        return list(cursor.fetchall()) if cursor.description else []
