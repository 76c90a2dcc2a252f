"""
Manage the database connections of helper threads: threads that a job starts, and executor threads that it uses.

Django gives each thread its own connections, and closes only those of the thread that has served a request. `sweep()` closes
those of helper threads once their thread or their job has ended. `cleanup.py` closes the shared connections of the sync
thread, asgiref's one thread for the `sync_to_async()` calls of all async jobs.

An executor thread serves many jobs in turn. Say one job's call sends `SET statement_timeout`, or leaves a transaction open.
The job's next call needs that state, and other jobs must not get it. So the connection is reserved in the job's `Scope`,
put back for the same job's later calls, and closed when the job ends. If IDLE_CONNECTION_TIMEOUT and CONN_MAX_AGE are both
0, jobs must not share connections, so even an unchanged one is reserved.

A job's `Scope` records what the job has started. It is `stopped` after a timeout, a cancellation or a lost lease, and
`closed` once the job has ended.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import CancelledError, wait
from contextvars import copy_context
from dataclasses import dataclass, field
from typing import Any, Final, TypeVar

from django.db import connections

from django_pgbus.runtime.execution.scope import Scope, thread_state
from django_pgbus.runtime.isolation import kept_sessions
from django_pgbus.storage.postgres import cleanup
from django_pgbus.storage.postgres.session_state import state_of
from django_pgbus.storage.postgres.tenants import has_tenants, selection
from django_pgbus.storage.postgres.unpooled import unpooled
from django_pgbus.utils.locking import InterruptSafeLock

T = TypeVar("T")

TIME_FOR_STOP_SECONDS: Final = 0.2
MAX_WAIT_FOR_LOOP_SECONDS: Final = 1.0  # The event loop may be blocked.

# What django-tenants has selected on a connection: the arguments of its `set_tenant()`.
TenantChoice = tuple[Any, bool]


@dataclass(slots=True)
class HelperThread:
    """The record of a helper thread that has opened database connections."""

    # Locked while the thread runs an executor call, so that its connections are not closed meanwhile. None for a thread
    # outside an executor, which may use its connections at any time.
    call_lock: threading.Lock | None
    last_scope: Scope
    connections: set[Any] = field(default_factory=set)
    pid: int = field(default_factory=os.getpid)  # A forked process inherits this record, but not the thread.


class _ExecutorThreadState(threading.local):
    def __init__(self) -> None:
        self.call_lock = threading.Lock()
        self.in_job_call = False
        self.is_sync_thread = False


connected_threads: Final[dict[threading.Thread, HelperThread]] = {}
retired: Final[deque[Any]] = deque()  # the connections that no thread can reach, and that wait to be closed
sync_thread_users: Final[set[Scope]] = set()  # `cleanup.reset_sync_thread()` removes the scopes of ended jobs.

_this_thread: Final = _ExecutorThreadState()
_lock: Final = InterruptSafeLock()  # guards `connected_threads` and `Scope.reserved_connections`


def in_job_call() -> bool:
    """Return True during an executor's call for a job, even if that job has ended since."""
    return _this_thread.in_job_call


def note_connected(connection: Any, scope: Scope) -> None:
    """Arrange for a connection that this helper thread has opened to be closed after its job or its thread."""
    # Django lets a coroutine connect only with DJANGO_ALLOW_ASYNC_UNSAFE, and then gives each asyncio task a connection of
    # its own. The event loop's thread never ends, so such a connection is closed with the job.
    if asyncio._get_running_loop() is not None:
        if not scope.closed:  # An asyncio task that has outlived its job keeps its connection.
            scope.event_loop_connections.append(connection)
        return

    if _this_thread.is_sync_thread:  # Other async jobs share the connection, so it must not be closed with this job.
        return
    if connections[connection.alias] is not connection:  # The project has created this object itself, and closes it.
        return

    with _lock:
        # `sweep()` takes `call_lock` to close an executor thread's connections between two calls. Any other thread may use
        # its connections at any time, so it gets None, and they are closed only after it has ended.
        call_lock = _this_thread.call_lock if _this_thread.in_job_call else None
        helper = connected_threads.setdefault(threading.current_thread(), HelperThread(call_lock, scope))
        helper.connections.add(connection)


def run_for(
    scope: Scope,
    call: Callable[[], T],
    *,
    subtask: asyncio.Task[Any] | None,
    is_call_from_before_stop: bool,
    is_sync_thread: bool,
) -> T:
    """
    Run a call in the executor's thread, with the scope, the reserved connections and the tenants of its job.

    `subtask` is the asyncio task that has submitted the call, if that is one which the job has started.
    """
    # Say the job submitted this call, and was stopped (as by a timeout) while the call waited in the executor's queue. Drop
    # the call, or it could overlap the job's retry. A call that was submitted after the stop is cleanup, and may run.
    if is_call_from_before_stop and scope.stopped:
        if subtask is None or not _subtask_outlives_stop(subtask, scope):
            raise CancelledError("The job that submitted this call was stopped.")
        # The stop has not ended that task. It may belong to a client that other jobs use too, so let its call run.
        is_call_from_before_stop = False

    thread = threading.current_thread()
    with _this_thread.call_lock:  # This keeps `sweep()` from closing the thread's connections during the call.
        _this_thread.in_job_call = True
        _this_thread.is_sync_thread = is_sync_thread
        if helper := connected_threads.get(thread):
            helper.last_scope = scope  # `sweep()` leaves the thread's connections alone until this job has ended.
        if (
            is_sync_thread
        ):  # Until this job ends, CONN_MAX_AGE must not close the connections that it shares with others.
            sync_thread_users.add(scope)

        # Say the job has pointed an alias at another database. Its call must not use a session to the earlier one.
        kept_sessions.close_outdated()

        # The call gets the connections that the job has reserved in this thread, and the tenants of its earlier calls.
        with _lock:
            job_connections = scope.reserved_connections.pop(thread, {})
        displaced_connections = {alias: connections[alias] for alias in job_connections}
        for alias, connection in job_connections.items():
            connections[alias] = connection
        # In a copy of the context, so that it does not count as a selection by the call.
        earlier_tenants = copy_context().run(_enter_tenants, scope)

        # During the call, whatever this thread starts belongs to the job, and is stopped with it.
        thread_state.scope = scope
        thread_state.is_call_from_before_stop = is_call_from_before_stop
        scope.threads[thread] = time.monotonic()
        scope.executor_thread_ids.add(threading.get_ident())  # Just before its exit, the process may interrupt these.
        try:
            return call()
        finally:
            scope.executor_thread_ids.discard(threading.get_ident())
            del scope.threads[thread]
            thread_state.scope = None
            thread_state.is_call_from_before_stop = False
            _this_thread.in_job_call = False
            _reserve_connections(scope, thread, displaced_connections, earlier_tenants)


def _subtask_outlives_stop(subtask: asyncio.Task[Any], scope: Scope) -> bool:
    """Give the stop time to cancel the job's own tasks and to end its statements, and return whether `subtask` is left."""
    if subtask.done() or subtask.get_loop().is_closed():
        return False
    seconds_left = (scope.first_stopped_at or 0.0) + TIME_FOR_STOP_SECONDS - time.monotonic()
    pause = asyncio.run_coroutine_threadsafe(asyncio.sleep(seconds_left), subtask.get_loop())
    wait([pause], timeout=MAX_WAIT_FOR_LOOP_SECONDS)
    return not subtask.done() and not subtask.cancelling()


def run_for_no_job(call: Callable[[], T]) -> T:
    """Keep `sweep()` from closing this executor thread's connections while it works for code outside any job."""
    with _this_thread.call_lock:
        return call()


def _enter_tenants(scope: Scope) -> dict[str, TenantChoice]:
    """Switch this thread's connections to the job's django-tenants tenants, and return the previous tenants by alias."""
    earlier_tenants = {
        connection.alias: selection(connection)
        for connection in connections.all(initialized_only=True)
        if has_tenants(connection)
    }

    # These are the tenants that the job's earlier calls have selected. Copy them, because other threads may add more.
    for alias, tenant in scope.tenants_of_calls.copy().items():
        connection: Any = connections[alias]
        connection.set_tenant(*tenant)
    return earlier_tenants


def _leave_tenant(scope: Scope, connection: Any, earlier_tenant: TenantChoice | None) -> None:
    """
    After a call, remember the tenant that it selected for the job's next call, and restore the thread's earlier tenant.

    `earlier_tenant` is None if the thread had no such connection before the call.
    """
    state = state_of(connection.connection)
    tenant = selection(connection)
    # A call can also send its own `SET search_path`, without selecting a tenant. The next job must not inherit that either.
    has_changed_search_path = state is not None and state.search_path_changed
    if tenant != earlier_tenant:
        scope.tenants_of_calls[connection.alias] = tenant
    elif not has_changed_search_path:
        return

    # After the switch below, django-tenants sends another `SET search_path`. Forget the path that was last seen, or the
    # difference would count as a change by the next job.
    if state is not None:
        state.search_path = None
        state.search_path_changed = False
    if earlier_tenant is None:
        connection.set_schema_to_public()
    else:
        connection.set_tenant(*earlier_tenant)


def _reserve_connections(
    scope: Scope,
    thread: threading.Thread,
    displaced_connections: dict[str, Any],
    earlier_tenants: dict[str, TenantChoice],
) -> None:
    """
    After a call, take the connections that other jobs must not get away from the thread, and keep them in the job's scope.

    `displaced_connections` holds the thread's shared connections that made way for the job's own during the call, by alias.
    """
    job_connections = {}
    for connection in connections.all(initialized_only=True):
        alias = connection.alias
        if has_tenants(connection):
            # The tenant is an attribute of the connection object, so the next job's call would run in this job's tenant.
            # A tenant alone is no reason to reserve the connection.
            copy_context().run(_leave_tenant, scope, connection, earlier_tenants.get(alias))

        if (
            alias in displaced_connections  # An earlier call has reserved it, which lasts until the job ends.
            or kept_sessions.is_for_one_job(connection)
            or cleanup.is_changed(connection)
            or cleanup.is_left_open(connection)
        ):
            job_connections[alias] = connection
            # Other jobs get the thread's shared connection back, or a new one if this was the shared connection.
            connections[alias] = displaced_connections.get(alias) or _unpooled_connection(alias)

    if not job_connections:
        return
    with _lock:
        if helper := connected_threads.get(thread):
            # From here on they are closed with the job, and not with the thread.
            helper.connections.difference_update(job_connections.values())
        scope.reserved_connections[thread] = job_connections

    # The job has ended during the call, so no one else will retire these connections.
    if scope.closed:
        release(scope)


def _unpooled_connection(alias: str) -> Any:
    connection: Any = connections.create_connection(alias)
    # Waiting for Django's pool could deadlock, because the jobs that hold its connections may need this thread to finish.
    if connection.settings_dict["OPTIONS"].get("pool"):
        connection = unpooled(type(connection), connection.settings_dict, alias)
        connection.pgbus_bypasses_pool = True  # `drop_unpooled_connections()` finds it by this mark.
    return connection


def drop_unpooled_connections() -> bool:
    """Make the sync thread use Django's pool again, and return whether it had bypassed the pool."""
    if not _this_thread.is_sync_thread:  # In other executor threads, `sweep()` closes such connections.
        return False

    unpooled_connections = [
        connection
        for connection in connections.all(initialized_only=True)
        if hasattr(connection, "pgbus_bypasses_pool")
    ]
    for connection in unpooled_connections:
        cleanup.abandon(connection)
    return bool(unpooled_connections)


def release(scope: Scope) -> None:
    """Record that a job has ended, and retire its own connections, which the next `sweep()` closes."""
    scope.closed = True

    while scope.event_loop_connections:
        retired.append(scope.event_loop_connections.pop())

    if scope.reserved_connections:
        with _lock:
            for job_connections in scope.reserved_connections.values():
                retired.extend(job_connections.values())
                job_connections.clear()


def close_ended() -> None:
    """
    Close the connections of threads that have ended, while their job may still be running.

    Say a job starts one thread after another, and each opens a connection, until the server or the pool refuses the next.
    The job then waits for a connection, and `sweep()` would free the earlier ones only after the job.
    """
    for thread, helper in connected_threads.copy().items():
        # After a fork, the original process's threads appear to have ended, but that process still uses their sessions.
        if helper.pid != os.getpid() or thread.is_alive():
            continue
        if any(map(_may_be_used_by_another_thread, helper.connections)):
            continue

        with _lock:
            if connected_threads.pop(thread, None) is None:  # Another thread is closing these connections already.
                continue
        try:
            for connection in helper.connections:
                cleanup.close(connection)
        except BaseException:  # The calling job was interrupted, so leave the rest to `sweep()`.
            retired.extend(helper.connections)
            raise


def _may_be_used_by_another_thread(connection: Any) -> bool:
    state = state_of(connection.connection)
    if connection.allow_thread_sharing:
        return True
    # The thread may have returned a `QuerySet.iterator()`, from which its job is still reading.
    return state is not None and state.has_open_cursors()


def sweep(*, idle: bool) -> None:
    """
    Close the connections of finished jobs and threads, and the obsolete connections of idle executor threads.

    A thread calls this after each of its jobs. `idle` says that it has no further job to run right now.
    """
    for thread, helper in connected_threads.copy().items():
        if not thread.is_alive():
            with _lock:
                if connected_threads.pop(thread, None):  # Otherwise another thread has taken its connections first.
                    retired.extend(helper.connections)
            continue

        # A living thread's connections are safe to touch only in an executor, between two calls and after its last job.
        if helper.call_lock is None or not helper.last_scope.closed:
            continue
        if helper.call_lock.acquire(blocking=False):
            try:
                _close_obsolete_connections(thread, helper, idle=idle)
            finally:
                helper.call_lock.release()

    # Look at each retired connection only once, because one that cannot be closed yet is appended again.
    for _ in range(len(retired)):
        try:
            connection = retired.popleft()
        except IndexError:  # Another thread has emptied the deque.
            return

        state = state_of(connection.connection)
        if state and state.has_open_cursors():
            retired.append(connection)  # Another async job is still reading from a cursor on this connection.
        else:
            cleanup.close(connection)


def _close_obsolete_connections(thread: threading.Thread, helper: HelperThread, *, idle: bool) -> None:
    """Treat the connections of an executor thread that is between two calls as Django does after a request."""
    for connection in helper.connections:
        if state := state_of(connection.connection):
            state.close_cursors()
            if state.cursors:  # A cursor stays open if its job is still running, and may read from it.
                continue
        connection.queries_log.clear()  # With DEBUG, Django records queries, and only a request would clear them.

        if not kept_sessions.should_stay_open(connection, idle=idle):
            # Django lets only the owning thread close a connection, unless that is marked as shared.
            with contextlib.suppress(Exception), cleanup.shared(connection):
                connection.close_if_unusable_or_obsolete()

    if all(connection.connection is None for connection in helper.connections):
        with _lock:
            connected_threads.pop(thread, None)  # `note_connected()` records the thread again when it next connects.
