"""
Keep a thread's PostgreSQL sessions for a short time after a job, so that its next job does not have to connect.

`keep()` detaches psycopg's session from its Django connection, which then looks closed. When a job next uses that
connection, `connect()` checks the session and attaches it again, or opens a new one. The check is made at first use and not
when the job starts, because a job may run for minutes before its first query.

No thread can reach a detached session except through `_kept_by_connection`. Whichever thread pops it from there owns it, so
the main thread can close expired sessions without a lock and without waking their threads.
"""

from __future__ import annotations

import contextlib
import select
import time
from collections.abc import Callable, Iterator
from functools import partial, wraps
from typing import Any, Final, NamedTuple

import psycopg
from django.db import connections
from django.db.backends.postgresql.base import DatabaseWrapper
from django.db.backends.signals import connection_created
from psycopg.pq import ExecStatus

from django_pgbus.conf import get_settings
from django_pgbus.runtime.execution import scope, shortages
from django_pgbus.storage.postgres import cleanup
from django_pgbus.storage.postgres.session_state import keep_out_of_pool, settings_of, state_of

# A session is pinged if its last use began longer ago than this. A server that vanishes in a failover does not close its
# sockets, but a failover takes longer than this.
PING_AFTER_SECONDS: Final = 0.5
PING_TIMEOUT_SECONDS: Final = 1.0

# Any other option of psycopg's pool may supply the login, or prepare or reset a session.
_POOL_SIZES_AND_TIMES: Final = frozenset(
    {"name", "min_size", "max_size", "max_waiting", "num_workers"}
    | {"timeout", "max_lifetime", "max_idle", "reconnect_timeout"}
)
# A backend that overrides one of these may build its own pool, or prepare each session that it takes from it.
_CHECKOUT_METHODS: Final = ("pool", "get_new_connection", "init_connection_state")
_WAS_POOLED: Final = "PGBUS_WAS_POOLED"  # a key in an entry of DATABASES


class _KeptSession(NamedTuple):
    session: Any  # a psycopg connection with a `pgbus_state`
    expires_at: float


_kept_by_connection: Final[dict[Any, _KeptSession]] = {}
# Each running worker adds its IDLE_CONNECTION_TIMEOUT. Tests can run several workers in one process.
_idle_timeouts_of_workers: Final[list[float]] = []


def timeout() -> float:
    """Return the seconds for which an idle thread keeps its connections, or 0 if no worker is taking jobs."""
    return min(_idle_timeouts_of_workers, default=0.0)


@contextlib.contextmanager
def keeping(seconds: float) -> Iterator[None]:
    """Keep sessions during the block, which must call `close_expired()` regularly. Close all of them when it ends."""
    _idle_timeouts_of_workers.append(seconds)
    try:
        yield
    finally:
        _idle_timeouts_of_workers.remove(seconds)
        close_all()


def replace_pools() -> None:
    """
    In a child of the process pool, turn off each psycopg pool whose work the kept sessions can do.

    A pool hides the server's refusals, and repeats a connect after pauses that double. A job would thus go on waiting for up
    to a minute after a connection limit has ended.
    """
    if not get_settings().IDLE_CONNECTION_TIMEOUT:  # No session is kept, so each job would have to connect.
        return
    for alias, database in connections.settings.items():
        options = {**database["OPTIONS"]}  # Several aliases may share the dictionary.
        pool = options.pop("pool", None)
        if pool and _only_holds_sessions(pool, type(connections.create_connection(alias))):
            database.update({"OPTIONS": options, _WAS_POOLED: True})


def _only_holds_sessions(pool: Any, backend: type[Any]) -> bool:
    has_plain_options = pool is True or _POOL_SIZES_AND_TIMES.issuperset(pool)
    return has_plain_options and all(
        getattr(backend, name, None) is getattr(DatabaseWrapper, name) for name in _CHECKOUT_METHODS
    )


def close_all() -> None:
    """Any thread may call this. A session that a job is using is attached to its connection, and stays open."""
    for connection in _kept_by_connection.copy():
        _close_kept_session(connection)


def keep(connection: Any) -> bool:
    """
    Detach and keep a connection's session between two jobs. Return False if Django's own rules apply to it instead.

    The caller must have checked that the session is unchanged and outside a transaction.
    """
    session = connection.connection
    idle_timeout = timeout()
    max_age = connection.settings_dict["CONN_MAX_AGE"]  # With None, Django itself keeps the session for ever.
    if not idle_timeout or max_age is None or connection.errors_occurred:
        return False

    state = state_of(session)
    if state is None:  # Without a state we cannot tell what jobs did to the session.
        return False
    if state.cursors:  # A running job is still reading from a server-side cursor.
        return False
    # The session is from Django's pool, or from another of psycopg's pools, where other threads may be waiting for it.
    if state.is_pooled or getattr(session, "_pool", None):
        return False

    # A positive CONN_MAX_AGE wins over the idle timeout. Django has counted it from the connect, and stored the end in
    # `close_at`. A session that is past that end is left for Django to close.
    now = time.monotonic()
    expires_at = connection.close_at if max_age else now + idle_timeout
    if expires_at is None or expires_at <= now:
        return False

    connection.connection = None
    _kept_by_connection[connection] = _KeptSession(session, expires_at)
    if not _idle_timeouts_of_workers:  # The worker has stopped meanwhile, and would not close this session.
        _close_kept_session(connection)
    return True


def is_for_one_job(connection: Any) -> bool:
    """Return whether a job has opened this connection, and the project's settings forbid passing it to another job."""
    if get_settings().IDLE_CONNECTION_TIMEOUT or connection.settings_dict["CONN_MAX_AGE"] != 0:
        return False

    session = connection.connection
    if session is None:
        return False
    # A PostgreSQL session gets a state when a job first uses it. For other databases, assume that a job has used it.
    return connection.vendor != "postgresql" or state_of(session) is not None


def should_stay_open(connection: Any, *, idle: bool) -> bool:
    """
    Return whether a session should stay open after a job, although Django would close it after a request.

    With CONN_MAX_AGE = 0, Django closes even a healthy session, and the job that follows at once would have to reconnect.
    `idle` says that no job follows. A pooled session never stays open, because closing only returns it to the pool.
    """
    settings = connection.settings_dict
    return (
        not idle
        and settings["CONN_MAX_AGE"] == 0
        and not connection.errors_occurred
        and not settings["OPTIONS"].get("pool")
        and _WAS_POOLED not in settings  # The next job must get its own `connection_created`.
    )


def close_outdated() -> None:
    """
    Close this thread's sessions whose settings have changed, if a new request would get a new session.

    An executor thread calls this before each call of a job. Say that job has pointed an alias at another database. Its
    call must not reach the earlier database through a session that is still open from another job.
    """
    for connection in connections.all(initialized_only=True):
        state = state_of(connection.connection)
        if state is None or state.cursors:  # No job has used the session, or one is still reading from it.
            continue

        settings = connection.settings_dict
        if settings["CONN_MAX_AGE"] != 0 or settings["OPTIONS"].get("pool"):  # A request would reuse the session too.
            continue

        # `state.settings` are those with which the session was opened. Closing it in a transaction would lose work.
        if state.settings != settings_of(connection) and not cleanup.is_left_open(connection):
            cleanup.close(connection)


def close_expired() -> None:
    """Any thread may call this, and one must do so regularly inside `keeping()`."""
    now = time.monotonic()
    for connection, kept in _kept_by_connection.copy().items():
        if kept.expires_at <= now:
            _close_kept_session(connection)


def reuse_or_connect(connect: Callable[..., Any]) -> Callable[..., Any]:
    """
    Make Django's `connect()` reuse a kept session.

    In a job, it also waits and tries again if the server or a pool has too many connections for a new session.
    """

    @wraps(connect)
    def wrapper(connection: Any, /, *args: Any, **kwargs: Any) -> Any:
        if _reuse(connection):
            # With a pool, Django sends this for each job, and a receiver may prepare the session for that job's user.
            if _WAS_POOLED in connection.settings_dict:
                connection_created.send(sender=type(connection), connection=connection)
            return None

        job_scope = scope.current()
        if job_scope is None and (job := scope.JobOfChild.running) is not None:
            # In a child of the process pool, a thread has no scope, but works for the child's only job. Make a
            # temporary scope, through which `connect_patiently()` finds that job.
            job_scope = scope.Scope()
            job_scope.job = job

        if job_scope is None or job_scope.closed:  # The caller works for no job, or its job has ended.
            return connect(connection, *args, **kwargs)
        return shortages.connect_patiently(job_scope, connection, partial(connect, connection, *args, **kwargs))

    return wrapper


def close_kept_too(close: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap Django's `close()`, which cannot see a kept session because that is detached from the connection."""

    @wraps(close)
    def wrapper(connection: Any, /, *args: Any, **kwargs: Any) -> Any:
        _close_kept_session(connection)
        keep_out_of_pool(connection.connection)  # A session that a job has changed must not return to Django's pool.
        return close(connection, *args, **kwargs)

    return wrapper


def _reuse(connection: Any) -> bool:
    """Attach the connection's kept session if it has one that still works. Return whether it did."""
    kept = _kept_by_connection.pop(connection, None)
    if kept is None:
        return False

    session = kept.session
    state = session.pgbus_state
    now = time.monotonic()
    # After a failover, a session to the old server still looks open, and only a round trip shows that it is dead.
    needs_ping = connection.health_check_enabled or now - state.taken_at > PING_AFTER_SECONDS
    try:
        is_reusable = (
            now < kept.expires_at
            and state.settings == settings_of(connection)  # The alias may now point at another database or role.
            and not is_closed(session)
            and (not needs_ping or ping(session, PING_TIMEOUT_SECONDS))
        )
        if is_reusable:
            state.taken_at = now
            # Spare Django a second check. If a version of Django lacks this private flag, do not create it, because
            # `cleanup.py` would then set the useless flag instead of checking sessions in another way.
            if hasattr(connection, "health_check_done"):
                connection.health_check_done = True
            connection.connection = session
    finally:
        # The session is unfit, or the job's timeout has interrupted the ping. No other thread can reach it to close it.
        if connection.connection is not session:
            session.close()
    return connection.connection is session


def _close_kept_session(connection: Any) -> None:
    if (kept := _kept_by_connection.pop(connection, None)) is not None:  # Another thread may have taken it first.
        kept.session.close()


def forget_after_fork() -> None:
    """Keep a forked process from using the sessions that it has inherited. psycopg does not close them from there."""
    _idle_timeouts_of_workers.clear()
    _kept_by_connection.clear()


# --- Find out whether an idle database session still works --------------------------------------------------


def is_closed(session: psycopg.Connection[Any]) -> bool:
    """Return whether either side has closed the session. An idle socket becomes readable when the server closes it."""
    return bool(session.closed) or _is_readable(session, seconds=0)


def ping(session: psycopg.Connection[Any], seconds: float) -> bool:
    """
    Return whether the server answers an empty query in time. If it does not, the caller must close the session.

    The query goes directly through libpq, so that no transaction begins and the wait has a limit.
    """
    pgconn = session.pgconn
    deadline = time.monotonic() + seconds
    answered = False
    try:
        pgconn.send_query(b"")
        while True:
            while pgconn.is_busy():  # The next result has not arrived in full.
                seconds_left = max(0.0, deadline - time.monotonic())
                if not _is_readable(session, seconds_left):
                    return False
                pgconn.consume_input()

            # libpq ends a query's results with None, which must be read before the session can be used again.
            result = pgconn.get_result()
            if result is None:
                return answered
            answered = result.status == ExecStatus.EMPTY_QUERY
    except psycopg.Error:
        return False


def _is_readable(session: psycopg.Connection[Any], seconds: float) -> bool:
    poller = select.poll()
    poller.register(session.fileno(), select.POLLIN)
    return bool(poller.poll(seconds * 1000))
