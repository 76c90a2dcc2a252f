"""
Manage the database connections of helper threads: threads that a job starts, and executor threads that it uses.

An executor thread serves many jobs in turn, and asgiref's thread serves all async jobs of the process. When a call
changes a session or leaves a transaction open, that connection is reserved for the same job's later calls and closed
when the job ends. Other jobs get a new connection. With IDLE_CONNECTION_TIMEOUT = 0, every connection is reserved.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import CancelledError
from dataclasses import dataclass, field
from typing import Any, Final, TypeVar

from django.db import connections

from django_pgbus.execution.scope import Scope, thread_state
from django_pgbus.isolation import kept_sessions
from django_pgbus.locking import InterruptSafeLock
from django_pgbus.postgres import cleanup
from django_pgbus.postgres.session_state import state_of
from django_pgbus.postgres.tenants import has_tenants
from django_pgbus.postgres.unpooled import unpooled

T = TypeVar("T")


@dataclass(slots=True)
class HelperThread:
    """A thread that was started by a job or belongs to an executor, and that has opened database connections."""

    # Locked while the thread runs an executor call, so that its connections are not closed meanwhile. None for a thread
    # outside an executor, which may use its connections at any time.
    in_use: threading.Lock | None
    scope: Scope
    connections: set[Any] = field(default_factory=set)
    pid: int = field(default_factory=os.getpid)


class _Executing(threading.local):
    def __init__(self) -> None:
        self.in_use = threading.Lock()
        self.in_call = False
        self.cleans_itself = False


helpers: Final[dict[threading.Thread, HelperThread]] = {}
retired: Final[deque[Any]] = deque()  # connections that no thread can reach any more, to be closed
sync_thread_users: Final[set[Scope]] = set()  # jobs that have used asgiref's thread; see `cleanup.reset_sync_thread()`

_executing: Final = _Executing()
_lock: Final = InterruptSafeLock()  # guards `helpers` and `Scope.set_aside`


def in_call() -> bool:
    """Return whether this thread runs a call that a job has submitted to an executor."""
    return _executing.in_call


def note_connected(connection: Any, scope: Scope) -> None:
    """Record a connection that this helper thread has opened for a job."""
    # With DJANGO_ALLOW_ASYNC_UNSAFE, each asyncio task opens its own connection.
    if asyncio._get_running_loop() is not None:
        if not scope.closed:
            scope.connections.append(connection)
        return
    if _executing.cleans_itself or connections[connection.alias] is not connection:
        return
    with _lock:
        new = HelperThread(_executing.in_use if _executing.in_call else None, scope)
        helpers.setdefault(threading.current_thread(), new).connections.add(connection)


def run_for(scope: Scope, call: Callable[[], T], *, before_stop: bool, cleans_itself: bool) -> T:
    """
    Run a call that a job has submitted to an executor, in the executor's thread.

    before_stop: the job had not been stopped when it submitted the call.
    cleans_itself: this thread cleans up its own connections with `cleanup.reset_thread()`.
    """
    if before_stop and scope.stopped:
        raise CancelledError("The job that submitted this call was stopped.")
    thread = threading.current_thread()
    with _executing.in_use:
        _executing.in_call, _executing.cleans_itself = True, cleans_itself
        if helper := helpers.get(thread):
            helper.scope = scope
        if cleans_itself:
            sync_thread_users.add(scope)
        kept_sessions.close_outdated()
        with _lock:
            own = scope.set_aside.pop(thread, {})
        displaced = {alias: connections[alias] for alias in own}
        for alias, connection in own.items():
            connections[alias] = connection
        tenants = _enter_tenants(scope)
        thread_state.scope, thread_state.before_stop = scope, before_stop
        scope.threads[thread] = time.monotonic()
        try:
            return call()
        finally:
            del scope.threads[thread]
            thread_state.scope, thread_state.before_stop, _executing.in_call = None, False, False
            _set_aside(scope, thread, displaced, tenants)


def run_for_no_job(call: Callable[[], T]) -> T:
    """Run an executor call that belongs to no job, and keep `sweep()` from closing this thread's connections meanwhile."""
    with _executing.in_use:
        return call()


def _enter_tenants(scope: Scope) -> dict[str, tuple[Any, bool]]:
    """Switch this thread's connections to the job's django-tenants tenants, and return the previous tenants."""
    before = {each.alias: _tenant(each) for each in connections.all(initialized_only=True) if has_tenants(each)}
    for alias, tenant in scope.tenants.copy().items():
        connection: Any = connections[alias]
        connection.set_tenant(*tenant)
    return before


def _leave_tenant(scope: Scope, connection: Any, before: tuple[Any, bool] | None) -> None:
    state = state_of(connection.connection)
    if (tenant := _tenant(connection)) != before:
        scope.tenants[connection.alias] = tenant
    elif not (state and state.search_path_changed):
        return
    if state is not None:
        state.search_path, state.search_path_changed = None, False
    if before is None:
        connection.set_schema_to_public()
    else:
        connection.set_tenant(*before)


def _tenant(connection: Any) -> tuple[Any, bool]:
    return connection.tenant, connection.include_public_schema


def _set_aside(scope: Scope, thread: threading.Thread, displaced: dict[str, Any], tenants: dict[str, Any]) -> None:
    own = {}
    for connection in connections.all(initialized_only=True):
        alias = connection.alias
        if has_tenants(connection):
            _leave_tenant(scope, connection, tenants.get(alias))
        is_private = alias in displaced or kept_sessions.is_for_one_job(connection)
        if is_private or cleanup.is_changed(connection) or cleanup.is_left_open(connection):
            own[alias] = connection
            connections[alias] = displaced.get(alias) or _unpooled_connection(alias)
    if own:
        with _lock:
            if helper := helpers.get(thread):
                helper.connections.difference_update(own.values())
            scope.set_aside[thread] = own
        if scope.closed:
            release(scope)


def _unpooled_connection(alias: str) -> Any:
    """
    Return a new connection that bypasses Django's pool.

    Waiting for the pool could deadlock, because the jobs that hold its connections may need this thread in order to
    finish.
    """
    connection: Any = connections.create_connection(alias)
    if connection.settings_dict["OPTIONS"].get("pool"):
        connection = unpooled(type(connection), connection.settings_dict, alias)
        connection.pgbus_stand_in = True
    return connection


def drop_unpooled_connections() -> bool:
    """
    Close the connections that this thread got from `_unpooled_connection()`, so that it uses Django's pool again.

    Return whether it had any.
    """
    if not _executing.cleans_itself:
        return False
    stand_ins = [each for each in connections.all(initialized_only=True) if hasattr(each, "pgbus_stand_in")]
    for connection in stand_ins:
        cleanup.abandon(connection)
    return bool(stand_ins)


def release(scope: Scope) -> None:
    """Record that a job has ended. The next `sweep()` closes the connections that were reserved for that job."""
    scope.closed = True
    while scope.connections:
        retired.append(scope.connections.pop())
    if scope.set_aside:
        with _lock:
            for own in scope.set_aside.values():
                retired.extend(own.values())
                own.clear()


def close_ended() -> None:
    """Close the connections of threads that have ended. Their job may be waiting for one, so `sweep()` would be too late."""
    for thread, helper in helpers.copy().items():
        # After a fork, the parent's threads appear to have ended, but the parent still uses their sessions.
        if helper.pid != os.getpid() or thread.is_alive() or any(map(_is_handed_on, helper.connections)):
            continue
        with _lock:
            if helpers.pop(thread, None) is None:
                continue
        try:
            for connection in helper.connections:
                cleanup.close(connection)
        except BaseException:  # The calling job was interrupted.
            retired.extend(helper.connections)
            raise


def _is_handed_on(connection: Any) -> bool:
    """Return whether a thread other than its owner may be using the connection."""
    state = state_of(connection.connection)
    return bool(connection.allow_thread_sharing or (state and state.has_open_cursors()))


def sweep(*, idle: bool) -> None:
    """Close the connections of finished jobs and threads, and the obsolete connections of idle executor threads."""
    for thread, helper in helpers.copy().items():
        if not thread.is_alive():
            with _lock:
                if helpers.pop(thread, None):
                    retired.extend(helper.connections)
        elif helper.scope.closed and helper.in_use is not None and helper.in_use.acquire(blocking=False):
            try:
                _refresh(thread, helper, idle=idle)
            finally:
                helper.in_use.release()
    for _ in range(len(retired)):
        try:
            connection = retired.popleft()
        except IndexError:  # Another thread has emptied the deque.
            return
        if (state := state_of(connection.connection)) and state.has_open_cursors():
            retired.append(connection)  # Another async job is still reading from a cursor on this connection.
        else:
            cleanup.close(connection)


def _refresh(thread: threading.Thread, helper: HelperThread, *, idle: bool) -> None:
    for connection in helper.connections:
        if state := state_of(connection.connection):
            state.close_cursors()
            if state.cursors:
                continue
        connection.queries_log.clear()
        settings = connection.settings_dict
        if idle or settings["CONN_MAX_AGE"] != 0 or connection.errors_occurred or settings["OPTIONS"].get("pool"):
            with contextlib.suppress(Exception), cleanup.shared(connection):
                connection.close_if_unusable_or_obsolete()
    if all(connection.connection is None for connection in helper.connections):
        with _lock:
            helpers.pop(thread, None)
