"""
Clean up after every job, so that the next job in the thread starts as a new request would.

A connection is closed if the job left a transaction open or changed its session. A pooled connection goes back after each
job. CONN_MAX_AGE = 0 closes when the thread goes idle, not between two jobs.
"""

from __future__ import annotations

import asyncio
import contextlib
import select
import threading
from contextvars import Context
from typing import Any, Final

from django.core.cache import caches
from django.db import connections
from django.db.backends.signals import connection_created

from django_pgbus.postgres.cleanup import abandon, is_left_open
from django_pgbus.postgres.session_state import state_of
from django_pgbus.tasks.execution.scope import here
from django_pgbus.worker.isolation import helper_threads, interception


class _Mine(threading.local):
    """The connections of this thread, those not opened yet too: asking Django before each job would take longer than it."""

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
            with contextlib.suppress(Exception):  # An engine that cannot be loaded opens no connection either.
                self.found[alias] = connections[alias]


_mine: Final = _Mine()


def _note_connected(*, connection: Any, **kwargs: Any) -> None:
    """Take note of one that somebody put in the place of another; one that stands in no place is its maker's own."""
    with contextlib.suppress(Exception):
        if connections[connection.alias] is connection:
            _mine.found[connection.alias] = connection


connection_created.connect(_note_connected, dispatch_uid="pgbus.hygiene")


class JobContext:
    """A context that holds only cache backends. Jobs run in copies of it: in an empty one, each would connect anew."""

    def __init__(self) -> None:
        """Create it in the thread that runs the jobs, since asgiref hides its values from other threads."""
        self.context = Context()
        self._backends: list[Any] = []
        for alias in caches:
            with contextlib.suppress(Exception):  # The job that uses a misconfigured cache gets the error.
                self._backends.append(self.context.run(caches.__getitem__, alias))

    def close_caches(self) -> None:
        """Close the backends' connections, as the end of a request does. They reconnect on their next use."""
        for backend in self._backends:
            with contextlib.suppress(Exception):
                backend.close()


def adopt_thread() -> JobContext:
    """Declare that this thread runs sync jobs, one after the other."""
    interception.install()
    jobs = JobContext()
    here.runs_jobs, here.context = True, jobs.context
    return jobs


def tidy(*, idle: bool, in_use: bool = False) -> None:
    """
    Leave this thread and its connections as a fresh request would find them.

    `in_use`: async jobs that share them are still running, perhaps over a cursor; only what is broken is closed then.
    """
    _end_job(idle=idle)
    if idle:
        _mine.find()
    for connection in list(_mine.found.values()):
        if connection.queries_log:
            connection.queries_log.clear()
        if hasattr(connection, "set_schema_to_public"):
            _reset_tenant(connection)
        if connection.connection is None and not connection.in_atomic_block:
            continue
        if is_left_open(connection) or (not idle and _was_ended(connection)) or not _reset_session(connection):
            abandon(connection)
            _mine.find()
        elif in_use:
            _close_if_broken(connection)
        elif connection.connection is not None:
            _refresh(connection, idle=idle)
    if idle and helper_threads.drop_stand_ins():
        _mine.find()


def tidy_after_call() -> None:
    """Clean up between two calls of a stream handler, which may share a transaction that has to stay open."""
    _end_job(idle=False)
    for connection in list(_mine.found.values()):
        if hasattr(connection, "set_schema_to_public"):
            _reset_tenant(connection)
        if not connection.in_atomic_block and not _reset_session(connection):
            abandon(connection)
            _mine.find()


def find_connections() -> list[Any]:
    """Look up this thread's connections again, after some may have been replaced, and return them."""
    _mine.find()
    return list(_mine.found.values())


def _end_job(*, idle: bool) -> None:
    if asyncio._get_running_loop() is not None and here.runs_jobs:
        _forget_running_loop()
    # asyncio has no public way to read a thread's loop that does not raise or create one.
    policy = asyncio.events._event_loop_policy  # type: ignore[attr-defined]
    if policy is not None and (loop := getattr(getattr(policy, "_local", None), "_loop", None)) and loop.is_closed():
        asyncio.set_event_loop(None)
    if here.runs_jobs and (scope := here.scope) is not None:
        here.scope = None
        scope.finish()
        helper_threads.release(scope)
    if helper_threads.helpers or helper_threads.retired:
        helper_threads.sweep(idle=idle)


def _forget_running_loop() -> None:
    """Unset a loop that a job left running, as Playwright's sync API does. Django refuses queries in such a thread."""
    asyncio._set_running_loop(None)
    # While the loop was set, Django gave the job other connections than the thread's own.
    seen = list(_mine.found.values())
    for connection in set(seen) - set(find_connections()):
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
    """Close the cursors that ended jobs left open. Return False if only a new session undoes their changes."""
    if (state := state_of(connection.connection)) is None:
        return True
    if state.cursors and not state.changed:
        state.close_cursors()
    return not state.changed


def _was_ended(connection: Any) -> bool:
    """Return whether the server has spoken meanwhile: to a session that asks nothing it says only goodbye."""
    if connection.connection is None or connection.vendor != "postgresql":
        return False
    socket = select.poll()
    socket.register(connection.connection.fileno(), select.POLLIN)
    return bool(socket.poll(0))


def _refresh(connection: Any, *, idle: bool) -> None:
    settings = connection.settings_dict
    connection.health_check_done = False
    if settings["CONN_MAX_AGE"] != 0 or connection.errors_occurred or idle or settings["OPTIONS"].get("pool"):
        connection.close_if_unusable_or_obsolete()


def _close_if_broken(connection: Any) -> None:
    connection.health_check_done = False
    if connection.errors_occurred and not connection.is_usable():
        connection.close()
    connection.errors_occurred = False
