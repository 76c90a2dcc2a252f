"""
Clean up after every job, so that the next job in the thread starts in the same state as a new request.

A connection is Django's object, and its session is the driver's, in `connection.connection`. After a job:

- A connection is abandoned (closed, and replaced on its next use) if the job left a transaction open or changed the
  session, for example with SET.
- A pooled session returns to Django's pool.
- With CONN_MAX_AGE = 0, Django would close the other sessions. To save the next job a reconnect, `kept_sessions` keeps
  those to PostgreSQL, and those to other databases stay open until the thread goes idle. If IDLE_CONNECTION_TIMEOUT is 0
  as well, all are closed after each job.

All async jobs share the connections of the sync thread, asgiref's one thread for `sync_to_async()`.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Callable
from contextvars import Context
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from asgiref.sync import SyncToAsync
from django.core.cache import caches
from django.db import connections
from django.db.backends.signals import connection_created

from django_pgbus.runtime.execution import shortages
from django_pgbus.runtime.execution.scope import outside_job, register_job_thread, thread_state
from django_pgbus.runtime.isolation import helper_threads, interception, kept_sessions
from django_pgbus.storage.postgres.cleanup import abandon, is_changed, is_left_open
from django_pgbus.storage.postgres.session_state import state_of

if TYPE_CHECKING:
    from django.core.cache.backends.base import BaseCache


class _ThreadConnections(threading.local):
    """
    A cache of this thread's connections, including unopened ones.

    Looking them up in `django.db.connections` can take longer than running a short job.
    """

    def __init__(self) -> None:
        self._by_alias: dict[str, Any] | None = None
        self.has_replacement = False  # The job may put the earlier connection back, which sends no signal.

    @property
    def by_alias(self) -> dict[str, Any]:
        """The cache is filled on first use, since doing so at import would read Django's settings."""
        if self._by_alias is None:
            self._by_alias = {}
            self.refresh()
        return self._by_alias

    def refresh(self) -> None:
        """Call this whenever Django may have replaced a connection."""
        self.has_replacement = False
        for alias in connections:
            with contextlib.suppress(Exception):  # A database backend that fails to load has no connection.
                self.by_alias[alias] = connections[alias]


_thread_connections: Final = _ThreadConnections()


def _note_connected(*, connection: Any, **kwargs: Any) -> None:
    """
    Update this thread's cached connections if user code has replaced an entry of `django.db.connections`.

    A connection that is not registered in `django.db.connections` is ignored.
    """
    with contextlib.suppress(Exception):  # The alias may not be in DATABASES.
        cached = _thread_connections.by_alias
        if cached.get(connection.alias) is not connection and connections[connection.alias] is connection:
            cached[connection.alias] = connection
            _thread_connections.has_replacement = True


connection_created.connect(_note_connected, dispatch_uid="pgbus.hygiene")


class JobContext:
    """
    A `contextvars` context that holds only Django's cache backends, and the values of `base`.

    Each job runs in a copy of it. In an empty context, every job would open new connections to the caches.
    """

    def __init__(self, base: Context | None = None) -> None:
        """Call this in the thread that runs the jobs, because asgiref hides a context's values from other threads."""
        self.context = Context() if base is None else base
        self._backends: list[BaseCache] = []
        for alias in caches:
            with contextlib.suppress(Exception):  # Skip a misconfigured cache. A job that uses it will get the error.
                self._backends.append(self.context.run(caches.__getitem__, alias))

    def close_caches(self) -> None:
        """Close the connections of the cache backends, as Django does after a request. They reconnect on their next use."""
        for backend in self._backends:
            with contextlib.suppress(Exception):
                backend.close()


def adopt_thread(base: Context | None = None) -> JobContext:
    """Prepare this thread to run sync jobs one after another, and return the `JobContext` that they run in."""
    interception.install()
    job_context = JobContext(base)

    thread_state.runs_jobs = True  # From now on, `scope.current()` gives each job of this thread a `Scope`.
    thread_state.context = job_context.context
    register_job_thread()  # A forced cancellation, which comes from another thread, must be able to find that scope.
    return job_context


def reset_thread(*, idle: bool, in_use: bool = False) -> None:
    """
    Reset this thread and its database connections to the state in which a new request would find them.

    idle: the thread has no further job to run right now, so its sessions are closed or passed to `kept_sessions` where the
        settings ask for that. Otherwise a healthy session with CONN_MAX_AGE = 0 is normally saved for the next job.
    in_use: this is the sync thread, and other jobs that share its connections are still running. They may be reading from
        a cursor, so a session is closed only if it is broken, changed or left in a transaction, and never for its age.
    """
    _clear_job_leftovers(idle=idle)

    # The job may have replaced a connection object, which the cache would then lack. A refresh is slow, so it is skipped
    # between two sync jobs that follow at once. `_note_connected()` still caches any replacement that has connected.
    if idle or in_use:
        _thread_connections.refresh()

    for connection in list(_thread_connections.by_alias.values()):
        if connection.queries_log:  # With DEBUG, Django records queries, and only a request would clear them.
            connection.queries_log.clear()
        if hasattr(connection, "set_schema_to_public"):
            _reset_tenant(connection)

        if connection.connection is None and not connection.in_atomic_block:
            continue

        # The next job must not inherit an open transaction or a changed setting. If it follows at once, it must not get a
        # session that the server has closed either, as after a restart.
        if is_left_open(connection) or (not idle and _closed_by_server(connection)) or is_changed(connection):
            _replace_connection(connection)
            continue

        _close_cursors_of_ended_jobs(connection)
        if in_use:
            _close_if_broken(connection)
        elif connection.connection is not None and not _close_or_keep_session(connection, idle=idle):
            _close_as_after_request(connection, idle=idle)

    # When a job reserves a pooled connection of the sync thread, the thread gets a substitute that bypasses Django's pool.
    # After the substitutes are dropped, Django creates pooled connections in their place.
    if idle and helper_threads.drop_unpooled_connections():
        _thread_connections.refresh()


def reset_sync_thread() -> None:
    """Call this in the sync thread, after an async job or after a sync job that has run an event loop."""
    scopes = helper_threads.sync_thread_users
    scopes_of_ended_jobs = [scope for scope in scopes.copy() if scope.closed]
    scopes.difference_update(scopes_of_ended_jobs)

    serves_running_jobs = bool(scopes)
    reset_thread(idle=not serves_running_jobs, in_use=serves_running_jobs)


def call_in_sync_thread(function: Callable[[], None]) -> None:
    """Queue a call in the sync thread, ahead of the calls of later jobs, without waiting for it."""
    with contextlib.suppress(RuntimeError):  # The thread cannot be started, or the interpreter is exiting.
        outside_job(partial(SyncToAsync.single_thread_executor.submit, function))


def reset_between_calls() -> None:
    """
    Clean up after a call of a stream handler that is not transactional, before the next call of the same range.

    Unlike `reset_thread()`, this leaves a connection in a transaction alone. The code around the handler's call deals with
    that, through `restore_connections()`.
    """
    _clear_job_leftovers(idle=False)  # Each call of a handler counts as a job here.

    for connection in list(_thread_connections.by_alias.values()):
        if hasattr(connection, "set_schema_to_public"):
            _reset_tenant(connection)
        if connection.in_atomic_block or connection.connection is None:
            continue

        if is_changed(connection):
            _replace_connection(connection)
            continue

        _close_cursors_of_ended_jobs(connection)
        if not is_left_open(connection):  # A transaction can also be open without `atomic()`, as after a raw BEGIN.
            _close_or_keep_session(connection, idle=False)


def thread_connections() -> list[Any]:
    """Return the cached connections, which is faster than `connections.all()` but may include a replaced one."""
    return list(_thread_connections.by_alias.values())


def _clear_job_leftovers(*, idle: bool) -> None:
    if asyncio._get_running_loop() is not None and thread_state.runs_jobs:
        _forget_running_loop()
    if _thread_connections.has_replacement:
        _thread_connections.refresh()

    # Say the job has set an event loop for this thread and closed it. The next job's `get_event_loop()` would return it.
    loop = _thread_loop()
    if loop and loop.is_closed():
        asyncio.set_event_loop(None)

    # A sync job gets a scope only once something needs one, such as a query, a program or a timeout.
    if thread_state.runs_jobs and (scope := thread_state.scope) is not None:
        thread_state.scope = None
        scope.finish()  # If the job was stopped, this waits until its programs and statements have ended.
        helper_threads.release(scope)
        # A sync job that calls `asyncio.run()` makes the queries of its coroutines in the sync thread.
        if scope in helper_threads.sync_thread_users:
            call_in_sync_thread(reset_sync_thread)

    if helper_threads.connected_threads or helper_threads.retired:
        helper_threads.sweep(idle=idle)


def _thread_loop() -> asyncio.AbstractEventLoop | None:
    """Unlike `asyncio.get_event_loop()`, never create a loop if none is set."""
    try:
        policy = asyncio.events._event_loop_policy  # type: ignore[attr-defined]
    except AttributeError:  # Python 3.16 has no policies. Only a policy makes the public function create a loop.
        with contextlib.suppress(RuntimeError):
            return asyncio.get_event_loop()
        return None

    policy_state = getattr(policy, "_local", None)  # The policy is None until asyncio has been used.
    return getattr(policy_state, "_loop", None)


def _forget_running_loop() -> None:
    """Unset a loop that a job left running, as Playwright's sync API does. Django refuses queries in such a thread."""
    asyncio._set_running_loop(None)

    # Django uses separate database connections while an event loop is running. Those that the job opened during that time
    # are now out of reach, so the next `helper_threads.sweep()` must close them.
    connections_with_loop = thread_connections()
    _thread_connections.refresh()
    for connection in set(connections_with_loop) - set(thread_connections()):
        helper_threads.retired.append(connection)


def _reset_tenant(connection: Any) -> None:
    """Keep the next job from starting in this job's tenant, which django-tenants stores on the connection object."""
    state = state_of(connection.connection)

    # A reset costs the next job a `SET search_path`. So skip it if the connection still has the tenant object from the last
    # reset, unless the job has sent a `SET search_path` of its own.
    has_switched_tenant = connection.tenant is not getattr(connection, "pgbus_tenant_after_reset", None)
    if has_switched_tenant or (state and state.search_path_changed):
        connection.set_schema_to_public()
        connection.pgbus_tenant_after_reset = connection.tenant
        if state is not None:
            # django-tenants will send `SET search_path` again, which must not count as a change by the next job.
            state.search_path = None
            state.search_path_changed = False


def _replace_connection(connection: Any) -> None:
    abandon(connection)
    _thread_connections.refresh()  # Django creates a new object in place of an abandoned connection.


def _close_cursors_of_ended_jobs(connection: Any) -> None:
    state = state_of(connection.connection)
    if state is not None and state.cursors:  # An unfinished `QuerySet.iterator()` leaves one open on the server.
        state.close_cursors()


def _close_or_keep_session(connection: Any, *, idle: bool) -> bool:
    """Return whether the clean session was closed or passed to `kept_sessions`. If not, Django's own rules decide."""
    # Say the server has refused another job a connection because it has too many. An idle thread then gives up its own.
    is_needed_elsewhere = idle and shortages.is_connection_awaited()
    if kept_sessions.is_for_one_job(connection) or is_needed_elsewhere:
        connection.close()
        return True

    # An idle thread passes its session on, so that the main thread can close it when it expires.
    # With CONN_MAX_AGE = 0, a busy thread does so too. Its next job may point the alias at another database, and a kept
    # session is reused only if the settings still match. With another CONN_MAX_AGE, Django would reuse it regardless.
    if idle or connection.settings_dict["CONN_MAX_AGE"] == 0:
        return kept_sessions.keep(connection)
    return False


def _closed_by_server(connection: Any) -> bool:
    session = connection.connection
    return session is not None and connection.vendor == "postgresql" and kept_sessions.is_closed(session)


def _request_health_check(connection: Any) -> None:
    """Make CONN_HEALTH_CHECKS check the session before its next use, as it does once in each request."""
    if hasattr(connection, "health_check_done"):
        connection.health_check_done = False
    elif connection.settings_dict["CONN_HEALTH_CHECKS"]:
        # This version of Django lacks the private flag. Pretend an error, so that the rest of the cleanup tests the session.
        connection.errors_occurred = True


def _close_as_after_request(connection: Any, *, idle: bool) -> None:
    """Close a session that is broken, too old or pooled, as Django does at the end of a request."""
    _request_health_check(connection)
    if not kept_sessions.should_stay_open(connection, idle=idle):
        connection.close_if_unusable_or_obsolete()


def _close_if_broken(connection: Any) -> None:
    """Running jobs share this session, so it must not be closed for its age."""
    _request_health_check(connection)
    if connection.errors_occurred and not connection.is_usable():
        connection.close()
    connection.errors_occurred = False  # The error has been dealt with, so the next reset need not test the session.
