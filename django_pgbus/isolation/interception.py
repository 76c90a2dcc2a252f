"""
Track the subprocesses, threads and SQL statements that each job starts, and record them in the job's `Scope`.

Python and psycopg have no hooks for this, so `patches.py` installs this module's wrappers in worker processes. Calls from
outside a job pass through unchanged. `execution/threads.py` has the wrappers that start threads and submit calls.
"""

from __future__ import annotations

import inspect
import os
import sys
from collections.abc import Callable
from concurrent.futures import CancelledError
from functools import partial, wraps
from typing import Any

import psycopg
from asgiref.sync import SyncToAsync
from django.db import connections
from django.db.backends.signals import connection_created

from django_pgbus import internals, interrupts, patches
from django_pgbus.exceptions import TaskTimeout
from django_pgbus.execution import programs, shortages, threads
from django_pgbus.execution.scope import Scope, current, of_process, thread_state
from django_pgbus.execution.timeouts import QueryGuard
from django_pgbus.isolation import helper_threads, imports, kept_sessions
from django_pgbus.postgres import cancelling
from django_pgbus.postgres.session_state import SessionState, driver_options, mark_changed, settings_of, state_of


def install() -> None:
    """Install the wrappers, once per process."""
    threads.prepare_pool_call = _prepare_pool_call
    shortages.releasers.add(helper_threads.close_ended)
    connection_created.connect(_connected, dispatch_uid="pgbus.interception")
    threads.install()
    if patches.install(patches.When.WORKER):
        internals.has(*internals.SHARED_SERVERS)  # Warn before a job needs them.
        os.register_at_fork(after_in_child=kept_sessions.forget_in_child)
        for when, library in patches.OPTIONAL.items():
            imports.after_import(library, partial(interrupts.shielded(patches.install), when))


def _in_scope(handler: Callable[..., Any]) -> Callable[[Any], Any]:
    """Make a patch that calls `handler(scope, original, ...)` in a job's scope, and only the original elsewhere."""

    def replace(original: Any) -> Any:
        @wraps(original)
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            scope = current()
            return original(*args, **kwargs) if scope is None else handler(scope, original, *args, **kwargs)

        return wrapper

    return replace


def _raise_if_job_stopped(scope: Scope) -> None:
    """Raise an exception in an executor call whose job was interrupted, so that it cannot overlap the job's retry."""
    if scope.finished and thread_state.before_stop:
        raise CancelledError("The job that submitted this call was stopped.")
    if thread_state.query_guard is not None:
        thread_state.query_guard()
        if scope.timed_out and scope.has_failed and _is_abandoned_work(scope):
            raise TaskTimeout("The coroutine that made this call has timed out.")


def _is_abandoned_work(scope: Scope) -> bool:
    """Return whether this thread goes on with a call from before the timeout, and is neither cleaning up nor connecting."""
    # A thread that waits for a coroutine runs its `sync_to_async()` calls itself.
    is_earlier_call = thread_state.before_stop or thread_state.runs_jobs
    return is_earlier_call and sys.exception() is None and _belongs_to_job(scope)


# --- programs and threads -------------------------------------------------------------------------------


@_in_scope
def start_program(scope: Scope, original: Any, popen: Any, /, *args: Any, **kwargs: Any) -> None:
    """Mark and record a program that the job starts."""
    _raise_if_job_stopped(scope)
    if len(args) < 11 and (scope.stopped or not scope.closed):  # `env` is Popen's eleventh parameter.
        kwargs["env"] = programs.marked_environment(kwargs.get("env"), scope.mark())
    try:
        original(popen, *args, **kwargs)
    finally:
        if pid := getattr(popen, "pid", None):
            scope.add_program(pid)


@_in_scope
def start_process(scope: Scope, original: Any, process: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Record a `multiprocessing` process that the job starts."""
    _raise_if_job_stopped(scope)
    result = original(process, *args, **kwargs)
    scope.add_program(process.pid)
    return result


@_in_scope
def create_process_pool(scope: Scope, original: Any, executor: Any, /, *args: Any, **kwargs: Any) -> None:
    """Record which job has created a process pool."""
    original(executor, *args, **kwargs)
    executor.pgbus_scope = None if threads.is_importing() else scope


@_in_scope
def create_thread(scope: Scope, original: Any, thread: Any, /, *args: Any, **kwargs: Any) -> None:
    """Record that a thread belongs to the job, unless it is created with `daemon=True` or during an import."""
    original(thread, *args, **kwargs)
    # `thread.daemon` cannot be used for this, because it is inherited from the worker's thread.
    thread.pgbus_of_job = not kwargs.get("daemon") and not threads.is_importing()


def watch_daemon_flag(flag: Any) -> property:
    """Return a `Thread.daemon` that updates the record of `create_thread`."""

    def set_flag(thread: Any, daemon: object) -> None:
        flag.__set__(thread, daemon)
        if hasattr(thread, "pgbus_of_job"):
            thread.pgbus_of_job = not daemon and not threads.is_importing()

    return property(flag.__get__, set_flag, doc=flag.__doc__)


def _prepare_pool_call(scope: Scope, executor: Any, call: Callable[[], Any]) -> Callable[[], Any]:
    """Wrap an executor's call so that the connections that it uses are cleaned up after its job."""
    if scope.closed:  # The caller is a background thread or task, so there is no job to clean up after.
        return partial(helper_threads.run_for_no_job, call)
    # Track session changes only if the executor has no initializer. A changed connection is replaced, which would lose
    # the settings that an initializer has applied to it.
    if getattr(executor, "_initializer", None) is None:
        call = partial(_with_tracked_sessions, call)
    return partial(
        helper_threads.run_for,
        scope,
        partial(_guarded, QueryGuard(scope), call),
        before_stop=not scope.stopped,
        cleans_itself=executor is SyncToAsync.single_thread_executor,
    )


def _guarded(guard: QueryGuard, call: Callable[[], Any]) -> Any:
    with guard.applied():
        return call()


# --- statements -----------------------------------------------------------------------------------------


def _connected(*, connection: Any, **kwargs: Any) -> None:
    if (scope := current()) is None:
        # A child does not track its threads, but they work for its job, and it must close their connections.
        if patches.is_child:
            helper_threads.note_connected(connection, of_process())
            cancelling.abort_on_disconnect(connection.connection)
        return
    if not thread_state.runs_jobs:
        helper_threads.note_connected(connection, scope)
    _track(connection)
    cancelling.abort_on_disconnect(connection.connection)


def _with_tracked_sessions(call: Callable[[], Any]) -> Any:
    for connection in connections.all(initialized_only=True):  # Code outside any job may have opened these connections.
        if connection.connection is not None and state_of(connection.connection) is None:
            internals.has(internals.INITIALIZER)  # Warn if that code may have been an initializer.
        cancelling.abort_on_disconnect(connection.connection)  # first, so that it does not count as the job's change
        _track(connection)
    return call()


def _track(connection: Any) -> None:
    """Start tracking changes to a connection's session, unless it is tracked already."""
    session = connection.connection
    if isinstance(session, psycopg.Connection) and state_of(session) is None:
        vars(session)["pgbus_state"] = SessionState(
            alias=connection.alias,
            has_tenants=hasattr(connection, "set_schema_to_public"),
            settings=settings_of(connection),
            options=driver_options(session),
        )


@_in_scope
def wait(scope: Scope, original: Any, session: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Record the statement for which the job waits."""
    try:
        scope.statements[session] = object()
        return original(session, *args, **kwargs)
    except BaseException as error:
        if isinstance(error, psycopg.Error):
            shortages.mark_statement_error(error, session)
        elif cancelling.is_running(session):
            # An exception such as a timeout interrupts only the client's wait. The server keeps running the statement,
            # even after the connection is closed, so cancel it.
            cancelling.cancel_abandoned(session)
        raise
    finally:
        with scope.cancelling:
            scope.statements.pop(session, None)


def _execute(scope: Scope, original: Any, cursor: Any, /, query: Any, *args: Any, **kwargs: Any) -> Any:
    _raise_if_job_stopped(scope)
    session = cursor.connection
    state = state_of(session)
    if state and not state.changed and state.is_change(_text(query, session)) and _belongs_to_job(scope):
        mark_changed(session)
    return original(cursor, query, *args, **kwargs)


execute = _in_scope(_execute)


@_in_scope
def stream(scope: Scope, original: Any, cursor: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Lift the TCP timeout for the rest of the job, which may pause between the rows for any time."""
    if cancelling.is_direct(cursor.connection):
        psycopg.Cursor(cursor.connection).execute(cancelling.RESET_TCP_TIMEOUT, prepare=False)
    return _execute(scope, original, cursor, *args, **kwargs)


@_in_scope
def declare(scope: Scope, original: Any, cursor: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Record a server-side cursor that the job opens."""
    if (state := state_of(cursor.connection)) is not None:
        state.cursors = [*(pair for pair in state.cursors if not pair[0].closed), (cursor, scope)]
    return _execute(scope, original, cursor, *args, **kwargs)


def _text(query: Any, session: Any) -> str:
    if isinstance(query, str):
        return query
    if isinstance(query, bytes):
        return query.decode(errors="replace")
    if hasattr(query, "as_string"):
        return str(query.as_string(session))
    return "%s".join(getattr(query, "strings", ()))  # a template string


def _belongs_to_job(scope: Scope) -> bool:
    """
    Return whether the current statement belongs to the job.

    Statements from a `connection_created` receiver or a background thread do not: they prepare the session for all
    jobs.
    """
    if scope.closed and not helper_threads.in_call():
        return False
    frame = inspect.currentframe()
    while frame is not None:
        # Look for our own wrapper of connect(), because Django may rename or move the function behind it.
        if frame.f_globals is vars(kept_sessions) and frame.f_code.co_qualname.startswith("reuse_or_connect."):
            return False
        frame = frame.f_back
    return True
