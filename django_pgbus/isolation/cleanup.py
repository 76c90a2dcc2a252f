"""
Clean up after every job, so that the next job in the thread starts in the same state as a new request.

A connection is closed if the job left a transaction open or changed its session. A pooled connection is returned to the
pool after each job. With CONN_MAX_AGE = 0, `kept_sessions` takes over the clean PostgreSQL sessions, and connections to
other databases stay open until the thread goes idle. If IDLE_CONNECTION_TIMEOUT is 0 as well, all are closed after each job.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Callable
from contextvars import Context
from functools import partial
from typing import Any, Final

from asgiref.sync import SyncToAsync
from django.core.cache import caches
from django.db import connections
from django.db.backends.signals import connection_created

from django_pgbus.execution import shortages
from django_pgbus.execution.scope import outside_job, register_job_thread, thread_state
from django_pgbus.isolation import helper_threads, interception, kept_sessions
from django_pgbus.postgres.cleanup import abandon, is_changed, is_left_open
from django_pgbus.postgres.session_state import state_of


class _ThreadConnections(threading.local):
    """
    A cache of this thread's connections, including unopened ones.

    Looking them up in `django.db.connections` can take longer than running a short job.
    """

    def __init__(self) -> None:
        self._found: dict[str, Any] | None = None

    @property
    def found(self) -> dict[str, Any]:
        """The connections by alias. Looked up on first use, since doing so at import would read Django's settings."""
        if self._found is None:
            self._found = {}
            self.find()
        return self._found

    def find(self) -> None:
        for alias in connections:
            with contextlib.suppress(Exception):  # A database backend that fails to load has no connection.
                self.found[alias] = connections[alias]


_thread_connections: Final = _ThreadConnections()


def _note_connected(*, connection: Any, **kwargs: Any) -> None:
    """
    Update this thread's cached connections if user code has replaced an entry of `django.db.connections`.

    A connection that is not registered in `django.db.connections` is ignored.
    """
    with contextlib.suppress(Exception):
        if connections[connection.alias] is connection:
            _thread_connections.found[connection.alias] = connection


connection_created.connect(_note_connected, dispatch_uid="pgbus.hygiene")


class JobContext:
    """
    A `contextvars` context that holds only Django's cache backends, and the values of `base`.

    Each job runs in a copy of it. In an empty context, every job would open new connections to the caches.
    """

    def __init__(self, base: Context | None = None) -> None:
        """Call this in the thread that runs the jobs, because asgiref hides a context's values from other threads."""
        self.context = Context() if base is None else base
        self._backends: list[Any] = []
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
    jobs = JobContext(base)
    thread_state.runs_jobs, thread_state.context = True, jobs.context
    register_job_thread()
    return jobs


def reset_thread(*, idle: bool, in_use: bool = False) -> None:
    """
    Reset this thread and its database connections to the state in which a new request would find them.

    idle: the thread has no further job to run right now.
    in_use: jobs that share the connections are still running and may be reading from a cursor, so connections are
    not closed merely because of their age.
    """
    _end_job(idle=idle)
    if idle or in_use:
        _thread_connections.find()
    for connection in list(_thread_connections.found.values()):
        if connection.queries_log:
            connection.queries_log.clear()
        if hasattr(connection, "set_schema_to_public"):
            _reset_tenant(connection)
        if connection.connection is None and not connection.in_atomic_block:
            continue
        if is_left_open(connection) or (not idle and _closed_by_server(connection)) or not _reset_session(connection):
            abandon(connection)
            _thread_connections.find()
        elif in_use:
            _close_if_broken(connection)
        elif connection.connection is not None and not _put_away(connection, idle=idle):
            _refresh(connection, idle=idle)
    if idle and helper_threads.drop_unpooled_connections():
        _thread_connections.find()


def reset_sync_thread() -> None:
    """Reset asgiref's thread, in which this must run. It serves async jobs and the event loops that sync jobs start."""
    users = helper_threads.sync_thread_users
    users.difference_update([scope for scope in users.copy() if scope.closed])
    in_use = bool(users)
    reset_thread(idle=not in_use, in_use=in_use)


def call_in_sync_thread(function: Callable[[], None]) -> None:
    """Queue a call in asgiref's thread, ahead of the calls of later jobs, without waiting for it."""
    with contextlib.suppress(RuntimeError):  # The thread cannot be started, or the interpreter is exiting.
        outside_job(partial(SyncToAsync.single_thread_executor.submit, function))


def reset_between_calls() -> None:
    """Clean up after a call of a stream handler that is not transactional."""
    _end_job(idle=False)
    for connection in list(_thread_connections.found.values()):
        if hasattr(connection, "set_schema_to_public"):
            _reset_tenant(connection)
        if connection.in_atomic_block or connection.connection is None:
            continue
        if not _reset_session(connection):
            abandon(connection)
            _thread_connections.find()
        elif not is_left_open(connection):
            _put_away(connection, idle=False)


def thread_connections() -> list[Any]:
    """Return this thread's database connections as of their last lookup."""
    return list(_thread_connections.found.values())


def _end_job(*, idle: bool) -> None:
    if asyncio._get_running_loop() is not None and thread_state.runs_jobs:
        _forget_running_loop()
    if (loop := _thread_loop()) and loop.is_closed():
        asyncio.set_event_loop(None)
    if thread_state.runs_jobs and (scope := thread_state.scope) is not None:
        thread_state.scope = None
        scope.finish()
        helper_threads.release(scope)
        if scope in helper_threads.sync_thread_users:
            call_in_sync_thread(reset_sync_thread)
    if helper_threads.helpers or helper_threads.retired:
        helper_threads.sweep(idle=idle)


def _thread_loop() -> asyncio.AbstractEventLoop | None:
    """Return the event loop that is set for this thread, without creating one."""
    try:
        policy = asyncio.events._event_loop_policy  # type: ignore[attr-defined]
    except AttributeError:  # Python 3.16 has no policies. Only a policy makes the public function create a loop.
        with contextlib.suppress(RuntimeError):
            return asyncio.get_event_loop()
        return None
    return getattr(getattr(policy, "_local", None), "_loop", None)


def _forget_running_loop() -> None:
    """Unset a loop that a job left running, as Playwright's sync API does. Django refuses queries in such a thread."""
    asyncio._set_running_loop(None)
    # Django uses separate database connections while an event loop is running. Schedule the ones that the job opened
    # during that time for closing.
    seen = thread_connections()
    _thread_connections.find()
    for connection in set(seen) - set(thread_connections()):
        helper_threads.retired.append(connection)


def _reset_tenant(connection: Any) -> None:
    """Select the public schema of django-tenants, which keeps the tenant on the connection object."""
    state = state_of(connection.connection)
    if connection.tenant is not getattr(connection, "pgbus_public", None) or (state and state.search_path_changed):
        connection.set_schema_to_public()
        connection.pgbus_public = connection.tenant
        if state is not None:
            state.search_path, state.search_path_changed = None, False


def _reset_session(connection: Any) -> bool:
    """
    Close any cursors left open by finished jobs.

    Return False if a job changed the database session, so that the connection must be replaced.
    """
    if is_changed(connection):
        return False
    if (state := state_of(connection.connection)) is not None and state.cursors:
        state.close_cursors()
    return True


def _put_away(connection: Any, *, idle: bool) -> bool:
    """Close or detach a clean session after a job. Return False if Django's own rules apply to it instead."""
    if kept_sessions.is_for_one_job(connection) or (idle and shortages.is_awaited()):
        connection.close()
        return True
    # A busy thread detaches its session too, because the next job may point the alias elsewhere before its first query.
    return (idle or connection.settings_dict["CONN_MAX_AGE"] == 0) and kept_sessions.keep(connection)


def _closed_by_server(connection: Any) -> bool:
    session = connection.connection
    return session is not None and connection.vendor == "postgresql" and kept_sessions.is_closed(session)


def _request_health_check(connection: Any) -> None:
    if hasattr(connection, "health_check_done"):
        connection.health_check_done = False
    elif connection.settings_dict["CONN_HEALTH_CHECKS"]:  # Django has dropped its private flag, so check at once.
        connection.errors_occurred = True


def _refresh(connection: Any, *, idle: bool) -> None:
    settings = connection.settings_dict
    _request_health_check(connection)
    if settings["CONN_MAX_AGE"] != 0 or connection.errors_occurred or idle or settings["OPTIONS"].get("pool"):
        connection.close_if_unusable_or_obsolete()


def _close_if_broken(connection: Any) -> None:
    _request_health_check(connection)
    if connection.errors_occurred and not connection.is_usable():
        connection.close()
    connection.errors_occurred = False
