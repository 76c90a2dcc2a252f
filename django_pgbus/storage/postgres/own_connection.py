"""
Dedicated database connections for a worker's background threads.

These connections bypass Django's pool and are never used by task code. Their session settings are applied once per
connection. Behind a transaction pooler the server session is shared with other clients, so the settings are sent with
each statement instead, and statements are not prepared.

Each connection is opened by the project's database backend with the current settings, and sends `connection_created`.
"""

from __future__ import annotations

import contextlib
import re
from collections import deque
from typing import Any, Final

from django.db import connections
from django.db.backends.base.base import BaseDatabaseWrapper

from django_pgbus.conf import database, get_settings
from django_pgbus.storage.postgres import idle_transactions, optional_settings
from django_pgbus.storage.postgres.pooler import pooler_wrapper
from django_pgbus.storage.postgres.stall_detection import STALL_SECONDS, StallDetector
from django_pgbus.storage.postgres.statement import CursorCache, Statement
from django_pgbus.storage.postgres.unpooled import unpooled

CONNECT_TIMEOUT_SECONDS: Final = 5
# TCP options that detect an unreachable server: after 25 seconds without traffic, or when sent data is not acknowledged
# for 10 seconds. With the system's defaults, the client would retry for 15 minutes and the server would keep the session
# for two hours.
TCP_OPTIONS: Final = {
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "keepalives_count": 3,
    "tcp_user_timeout": 10_000,
}
# The same for the server, so that it soon releases the locks of an unreachable worker. Unix sockets ignore them.
# The server's names all start with "tcp_", as in `tcp_keepalives_idle`.
SERVER_TCP_SETTINGS: Final = {f"tcp_{name.removeprefix('tcp_')}": value for name, value in TCP_OPTIONS.items()}
# Matches `set_config('name', 'value', false)`, or the same with a parameter. Its groups are name, value and parameter.
_SETTING: Final = re.compile(r"set_config\('(\w+)', (?:'(.*?)'|%\((\w+)\)s::text), false\)")


class SessionSettings(Statement):
    """A statement of `set_config` calls that configures a dedicated connection."""

    def apply(self, **params: str) -> None:
        """Apply the settings to all later statements on this thread's connection, which must be open."""
        wrapper = pooler_wrapper(connections[database()])
        if wrapper is None:
            self.tuples(**params)
            return

        # Behind a pooler, the wrapper sends the same settings with each statement, as SET LOCAL. So read them from the
        # SQL, where each `set_config` call has either a literal value or the name of one of `params`.
        calls = _SETTING.findall(self.sql)
        wrapper.add_settings({name: params.get(parameter, value) for name, value, parameter in calls})


# Force the index plans that the queue statements are written for. With stale or empty statistics, the planner would sort
# while holding row locks, or scan the whole messages table. Never use this on a connection that task code uses.
PIN_PLANS = SessionSettings(
    sql="""
    SELECT set_config('enable_seqscan', 'off', false),
           set_config('enable_bitmapscan', 'off', false),
           set_config('enable_sort', 'off', false),
           set_config('enable_hashjoin', 'off', false),
           set_config('enable_mergejoin', 'off', false),
           set_config('plan_cache_mode', 'force_generic_plan', false)
    """
)
# Planner settings for maintenance queries, which need to sort and group. Only sequential scans are disabled. A plan that
# chose one while a table was empty would otherwise stay in use as the table grows.
BY_INDEX = SessionSettings(sql="SELECT set_config('enable_seqscan', 'off', false)")
# Planner settings for the scheduler, which force plain index scans. With stale statistics, a bitmap scan would read and
# sort all due schedules for each batch.
IN_INDEX_ORDER = SessionSettings(
    sql="SELECT set_config('enable_seqscan', 'off', false), set_config('enable_bitmapscan', 'off', false)"
)
LOCK_WAITS = SessionSettings(sql="SELECT set_config('lock_timeout', %(lock_timeout)s::text, false)")
IDLE_TRANSACTIONS = SessionSettings(
    sql="SELECT set_config('idle_in_transaction_session_timeout', %(milliseconds)s::text, false)"
)
# Settings for every dedicated connection, overriding the defaults of the database or role:
# - No idle timeout, because these sessions can be idle for a long time.
# - No JIT. Before PostgreSQL 18 a forced plan looks so expensive that a sub-millisecond statement would be compiled for
#   half a second.
# - READ COMMITTED, which the statements are written for.
BASE_SETTINGS = SessionSettings(
    sql="""
    SELECT set_config('idle_session_timeout', '0', false),
           set_config('jit', 'off', false),
           set_config('default_transaction_isolation', 'read committed', false)
    """
)
STATEMENT_TIMEOUT = SessionSettings(sql="SELECT set_config('statement_timeout', %(milliseconds)s::text, false)")
# Commit without waiting for the WAL flush. Use this only for work that may be repeated, as after a worker crash,
# because a PostgreSQL crash can lose the latest commits.
ASYNC_COMMIT = SessionSettings(sql="SELECT set_config('synchronous_commit', 'off', false)")


def own_connection(purpose: str, *, stall_seconds: float = STALL_SECONDS, **options: Any) -> BaseDatabaseWrapper:
    """
    Create an unopened, dedicated connection and make it this thread's connection for the pgbus alias.

    The connection bypasses Django's pool because it has different session settings. It uses LISTEN_DATABASE if that is
    set. If a statement gets no response for `stall_seconds`, `stall_detection.py` checks whether the connection is
    dead. To reconnect, call this again, because the project may have changed its settings, such as the password.

    `purpose` becomes part of the `application_name`, and `options` are added to the connection's OPTIONS.
    """
    alias = database()
    source_alias = get_settings().LISTEN_DATABASE or alias
    template = connections[alias]
    # On a reconnect, the thread's connection is the previous dedicated one, whose copy of the settings may be outdated.
    is_dedicated = hasattr(template, "pgbus_stall_detector")
    if source_alias != alias or is_dedicated:
        template = connections.create_connection(source_alias)

    options = {"application_name": f"pgbus {purpose}", **options}
    connection = _background_copy(template, options)
    open_session = connection.get_new_connection

    def open_probe(**overrides: Any) -> Any:
        """Open the second session, from which the detector looks at a stalled one."""
        # Skip Django's set-up. After `assume_role` or a receiver's SET ROLE, the probe could not see the stalled session.
        probe = _background_copy(template, options | overrides)
        return probe.get_new_connection(probe.get_connection_params())

    def open_watched_session(params: dict[str, Any]) -> Any:
        session = open_session(params)
        connection.pgbus_stall_detector = StallDetector(session, open_probe, stall_seconds)
        try:
            session.autocommit = True
            # Let the server detect an unreachable worker too. These values replace any that the project has configured.
            optional_settings.apply(session, SERVER_TCP_SETTINGS, overriding=SERVER_TCP_SETTINGS)
        except BaseException:
            session.close()
            raise
        return session

    connection.get_new_connection = open_watched_session
    connection.pgbus_stall_detector = None  # The attribute marks a connection as dedicated, even before it is opened.
    connections[alias] = connection
    return connection  # type: ignore[no-any-return]


def connect(connection: Any) -> None:
    """
    Open this thread's dedicated connection, and apply the settings that every such connection of a worker needs.

    The server then ends a transaction that is idle for a lease, but only if the process is frozen or its code hangs.
    End the connection with `close()`.
    """
    connection.connect()
    BASE_SETTINGS.apply()
    IDLE_TRANSACTIONS.apply(milliseconds=idle_transactions.timeout_milliseconds())
    connection.pgbus_pinger = idle_transactions.IdlePinger(connection.connection)


def spare_connection(purpose: str) -> BaseDatabaseWrapper:
    """Return an unopened connection to the pgbus database that belongs to no thread and to no pool."""
    connection = _background_copy(connections.create_connection(database()), {"application_name": f"pgbus {purpose}"})
    connection.inc_thread_sharing()
    return connection  # type: ignore[no-any-return]


def _background_copy(template: BaseDatabaseWrapper, options: dict[str, Any]) -> Any:
    """Return an unopened connection with the template's backend and current settings, adapted for a background thread."""
    settings: dict[str, Any] = {
        **template.settings_dict,
        "CONN_MAX_AGE": None,
        "CONN_HEALTH_CHECKS": False,
        "ATOMIC_REQUESTS": False,
        "AUTOCOMMIT": True,
    }
    # Statements are not prepared until `prepare_statements()` has found that there is no pooler.
    fixed_options = {"prepare_threshold": None, "connect_timeout": CONNECT_TIMEOUT_SECONDS, **TCP_OPTIONS}
    settings["OPTIONS"] = {**settings["OPTIONS"], **fixed_options, **options}
    # pgbus's statements are written for READ COMMITTED, whatever level the project uses.
    settings["OPTIONS"].pop("isolation_level", None)
    connection = unpooled(type(template), settings, database())
    connection.queries_log = deque(maxlen=0)  # Keep no query log, even with DEBUG: it would only use memory.
    return connection


def prepare_statements(connection: Any) -> None:
    """Prepare each statement on first use and reuse its cursor, unless the connection goes through a pooler."""
    if pooler_wrapper(connection) is None:
        connection.connection.prepare_threshold = 0
        connection.pgbus_cursors = CursorCache(connection)


def close(connection: BaseDatabaseWrapper) -> None:
    """Close a dedicated connection, which may be broken, and stop the pings that `connect()` has started."""
    if pinger := getattr(connection, "pgbus_pinger", None):
        pinger.close()
    with contextlib.suppress(Exception):
        connection.close()
    connection.connection = None
