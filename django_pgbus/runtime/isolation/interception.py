"""
Record the programs (subprocesses), threads and SQL statements that each job starts in the job's `Scope`.

The record lets the worker stop them with the job, as after a timeout. It also shows whether the job has changed a database
session, which the next job must then not get. A scope is `stopped` from the moment of a stop, `finished` once the stopped
job's function has ended, and `closed` once any job is over.

Python and psycopg have no hooks for this, so `runtime/patches.py` installs this module's wrappers in worker processes. A
function with `@_in_scope` replaces the function that it receives as `original`, but only inside a job.
"""

from __future__ import annotations

import inspect
import os
import sys
from collections.abc import Callable
from concurrent.futures import CancelledError
from functools import partial, wraps
from typing import Any, Final

import psycopg
from asgiref.sync import SyncToAsync
from django.db import connections
from django.db.backends.signals import connection_created

from django_pgbus.exceptions import TaskTimeout
from django_pgbus.runtime import patches
from django_pgbus.runtime.execution import programs, shortages, thread_calls, threads
from django_pgbus.runtime.execution.scope import Scope, current, of_process, thread_state
from django_pgbus.runtime.execution.timeouts import QueryGuard
from django_pgbus.runtime.isolation import helper_threads, imports, kept_sessions
from django_pgbus.storage.postgres import cancelling
from django_pgbus.storage.postgres.session_state import (
    SessionState,
    driver_options,
    mark_changed,
    settings_of,
    state_of,
)
from django_pgbus.utils import internals, interrupts
from django_pgbus.utils.event_loops import in_event_loop

_POPEN_ARGUMENTS_THROUGH_ENV: Final = 11


def install() -> None:
    """Call this before a thread runs its first job. Calling it again does no harm."""
    # `execution` lies below this package and cannot import it, so it is given two functions. It passes a job's executor
    # calls through the first, and calls the second to free connections when the server or a pool may have none left.
    threads.prepare_pool_call = _prepare_pool_call
    shortages.unused_connection_closers.add(helper_threads.close_ended)

    connection_created.connect(_connected, dispatch_uid="pgbus.interception")
    threads.install()

    is_first_install = patches.install(patches.When.WORKER)
    if is_first_install:
        # A stop must spare the server processes that `multiprocessing` shares between jobs, whose pids are private names.
        # `has()` is called only for the warning that it logs if this Python lacks them.
        internals.has(*internals.SHARED_SERVERS)
        # A process that a job forks must not use the sessions that are kept for this process's next jobs.
        os.register_at_fork(after_in_child=kept_sessions.forget_after_fork)

        # A job may be the first to import an optional library. Its timeout must not leave that library half patched.
        for when, library in patches.OPTIONAL.items():
            imports.after_import(library, partial(interrupts.shielded(patches.install), when))


def _in_scope(patch: Callable[..., Any]) -> Callable[[Any], Any]:
    """Replace a function with `patch(scope, original, ...)` if the caller has a scope, even a closed one."""

    def replace(original: Any) -> Any:
        @wraps(original)
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            scope = current()
            return original(*args, **kwargs) if scope is None else patch(scope, original, *args, **kwargs)

        return wrapper

    return replace


def _raise_if_call_outlives_stop(scope: Scope) -> None:
    """
    Raise an exception in a call that a job has passed to another thread, if it could otherwise overlap the job's retry.

    No interrupt reaches a call, so it is ended here, when it next starts a statement or a program. The cleanup code of a
    stopped job is let through, so the scope may still be `stopped` when this returns.
    """
    # A call that the job has submitted since the stop is its cleanup, and may go on.
    if scope.finished and thread_state.is_call_from_before_stop:
        raise CancelledError("The job that submitted this call was stopped.")

    # Only a thread that runs a call for a coroutine or an executor has a guard (`timeouts.QueryGuard`).
    if thread_state.query_guard is not None:
        thread_state.query_guard()  # This raises if the job has lost its lease and has had its time to clean up.

        # Say a coroutine has timed out in `await sync_to_async(work)()`. Cancelling it has not ended `work()`.
        # End that too, once `has_failed` shows that the coroutine, including its cleanup code, is over.
        if scope.timed_out and scope.has_failed and _is_abandoned_work(scope):
            raise TaskTimeout("The coroutine that made this call has timed out.")


def _is_abandoned_work(scope: Scope) -> bool:
    """Return whether this thread goes on with a call from before the timeout, and is neither cleaning up nor connecting."""
    # A job's own thread counts too, because it runs the `sync_to_async()` calls of a coroutine for which it waits.
    is_earlier_call = thread_state.is_call_from_before_stop or thread_state.runs_jobs
    is_cleaning_up = sys.exception() is not None  # as in an `except` or `finally` block
    return is_earlier_call and not is_cleaning_up and _belongs_to_job(scope)


# --- programs and threads -------------------------------------------------------------------------------


@_in_scope
def start_program(scope: Scope, original: Any, popen: Any, /, *args: Any, **kwargs: Any) -> None:
    """Wrap `Popen.__init__()`, so that a stop terminates the program."""
    _raise_if_call_outlives_stop(scope)

    # A mark in the environment lets a stop find the program's descendants too. No mark is needed if the job has already
    # ended without being stopped, because no stop can follow.
    needs_mark = scope.stopped or not scope.closed
    if needs_mark and len(args) < _POPEN_ARGUMENTS_THROUGH_ENV:  # An `env` that was passed by position is left alone.
        kwargs["env"] = programs.marked_environment(kwargs.get("env"), scope.mark())

    try:
        original(popen, *args, **kwargs)
    finally:
        # The job's timeout may interrupt `Popen()` after the program has started.
        if pid := getattr(popen, "pid", None):
            scope.add_program(pid)


@_in_scope
def start_process(scope: Scope, original: Any, process: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Wrap `start()` of a `multiprocessing` process, so that a stop terminates the process."""
    _raise_if_call_outlives_stop(scope)
    result = original(process, *args, **kwargs)
    scope.add_program(process.pid)
    return result


@_in_scope
def create_process_pool(scope: Scope, original: Any, executor: Any, /, *args: Any, **kwargs: Any) -> None:
    """Record which job has created a `ProcessPoolExecutor`, so that its processes are stopped only with that job."""
    original(executor, *args, **kwargs)
    # A pool that a module creates while it is imported serves all jobs, even if one job has caused the import.
    # `threads.submit_to_processes()` reads this attribute, in which None stands for all jobs.
    executor.pgbus_scope = None if threads.is_importing() else scope


@_in_scope
def create_thread(scope: Scope, original: Any, thread: Any, /, *args: Any, **kwargs: Any) -> None:
    """Wrap `Thread.__init__()`, to decide whether the thread is stopped with the job."""
    original(thread, *args, **kwargs)
    # A daemon thread, or one that a module starts on import, is a library's background thread and serves all jobs.
    # `thread.daemon` cannot be used for this, because it is inherited from the worker's thread.
    # When the thread starts, `runtime/execution/threads.py` gives it the job's scope only if this attribute is True.
    thread.pgbus_of_job = not kwargs.get("daemon") and not threads.is_importing()


def watch_daemon_flag(flag: Any) -> property:
    """Return a `Thread.daemon` property, so that `thread.daemon = True` counts as `daemon=True` does in `create_thread`."""

    def set_flag(thread: Any, daemon: object) -> None:
        flag.__set__(thread, daemon)
        if hasattr(thread, "pgbus_of_job"):  # Only a thread whose creator had a scope has this attribute.
            thread.pgbus_of_job = not daemon and not threads.is_importing()

    return property(flag.__get__, set_flag, doc=flag.__doc__)


def _prepare_pool_call(scope: Scope, executor: Any, call: Callable[[], Any]) -> Callable[[], Any]:
    """
    Wrap an executor's call so that the connections that it uses are cleaned up after its job.

    This runs in the thread that submits the call. The executor's thread later runs the result in place of `call`.
    """
    if scope.closed:  # The submitter has outlived its job, or never had one, so there is no job to clean up after.
        return partial(helper_threads.run_for_no_job, call)

    # Track session changes only if the executor has no initializer. A changed connection is replaced, which would lose
    # the settings that an initializer has applied to it.
    if getattr(executor, "_initializer", None) is None:
        call = partial(_with_tracked_sessions, call)

    return partial(
        helper_threads.run_for,
        scope,
        partial(_guarded, QueryGuard(scope), call),
        subtask=thread_calls.current_subtask(),
        is_call_from_before_stop=not scope.stopped,
        is_sync_thread=executor is SyncToAsync.single_thread_executor,
    )


def _guarded(guard: QueryGuard, call: Callable[[], Any]) -> Any:
    """Abort the call at a query if its job has lost the lease, once the call has had its time to clean up."""
    with guard.applied():
        return call()


# --- statements -----------------------------------------------------------------------------------------


def _connected(*, connection: Any, **kwargs: Any) -> None:
    """
    Receive `connection_created`, and prepare a session that a job has opened.

    The session is closed after the job if necessary, and the server ends its statement if this process dies.
    """
    scope = current()
    if scope is None:
        # A child of the process pool gives its threads no scope. But they work for its only job, so the child must close
        # their connections. `of_process()` is a closed scope, so the cleanup has no job to wait for before it does that.
        if patches.is_pool_child:
            helper_threads.note_connected(connection, of_process())
            cancelling.abort_on_disconnect(connection.connection)
        return

    # A job's own thread cleans up its connections itself, but cannot reach those of an event loop that has ended.
    if not thread_state.runs_jobs or in_event_loop():
        helper_threads.note_connected(connection, scope)
    _track_session_changes(connection)
    cancelling.abort_on_disconnect(connection.connection)


def _with_tracked_sessions(call: Callable[[], Any]) -> Any:
    """Make an executor's call for a job, after preparing the sessions that code outside any job has opened in its thread."""
    for connection in connections.all(initialized_only=True):
        if connection.connection is not None and state_of(connection.connection) is None:
            # The executor's initializer may have set this session up. If a job changes a tracked session, it is replaced,
            # and that setup is lost. Such executors normally skip this function, but on Python 3.14 they cannot be
            # recognized. `has()` is called only to log a warning about that, once, on such a Python.
            internals.has(internals.INITIALIZER)

        # Have the server end the session if this process dies. That changes the session's settings, so it comes before
        # the tracking, or it would count as the job's change. Both functions skip a session that they have seen before.
        cancelling.abort_on_disconnect(connection.connection)
        _track_session_changes(connection)
    return call()


def _track_session_changes(connection: Any) -> None:
    session = connection.connection
    if isinstance(session, psycopg.Connection) and state_of(session) is None:
        # `state_of()` reads this attribute. The settings and options are copied so that a later change can be noticed.
        vars(session)["pgbus_state"] = SessionState(
            alias=connection.alias,
            has_tenants=hasattr(connection, "set_schema_to_public"),
            settings=settings_of(connection),
            options=driver_options(session),
        )


@_in_scope
def wait(scope: Scope, original: Any, session: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Wrap psycopg's `Connection.wait()`, to record that the job waits for a statement, which a stop must cancel."""
    try:
        scope.statements[session] = object()  # A new object tells this statement from the session's next one.
        return original(session, *args, **kwargs)
    except BaseException as error:
        if isinstance(error, psycopg.Error):
            # If the cause is a full disk or a read-only server, the failure must not cost the job an attempt.
            shortages.mark_statement_error(error, session)
        elif cancelling.is_running(session):
            # An exception such as a timeout interrupts only the client's wait. The server keeps running the statement,
            # even after the connection is closed, so cancel it.
            cancelling.cancel_abandoned(session)
        raise
    finally:
        # Wait for a cancel request that is on its way, or it could hit the session's next statement.
        with scope.cancel_lock:
            scope.statements.pop(session, None)


def _execute(scope: Scope, original: Any, cursor: Any, /, query: Any, *args: Any, **kwargs: Any) -> Any:
    """Wrap a cursor's statement, to notice one that changes the session, such as SET. Such a session is not reused."""
    _raise_if_call_outlives_stop(scope)

    session = cursor.connection
    state = state_of(session)  # None if the job has opened the session without Django
    is_first_change = state and not state.changed and state.is_change(_sql_text(query, session))
    if is_first_change and _belongs_to_job(scope):
        mark_changed(session)
    return original(cursor, query, *args, **kwargs)


execute = _in_scope(_execute)


@_in_scope
def stream(scope: Scope, original: Any, cursor: Any, /, *args: Any, **kwargs: Any) -> Any:
    """
    Wrap `Cursor.stream()`, and lift the session's TCP timeout for the rest of the job.

    The job may pause between the rows for any time. The server would take its unread data for a sign of a vanished host.
    Nothing restores the timeout: the RESET counts as a change, so the session is closed after the job.
    """
    if cancelling.is_direct(cursor.connection):  # Behind a pooler, the worker has set no such timeout.
        psycopg.Cursor(cursor.connection).execute(cancelling.RESET_TCP_TIMEOUT, prepare=False)
    return _execute(scope, original, cursor, *args, **kwargs)


@_in_scope
def declare(scope: Scope, original: Any, cursor: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Record a server-side cursor that the job opens, as `QuerySet.iterator()` does, so that it is closed after the job."""
    state = state_of(cursor.connection)  # None if the job has opened the session without Django
    if state is not None:
        # Jobs can share a session, so each cursor is listed with its job's scope.
        open_cursors = [(other, its_scope) for other, its_scope in state.cursors if not other.closed]
        state.cursors = [*open_cursors, (cursor, scope)]
    return _execute(scope, original, cursor, *args, **kwargs)


def _sql_text(query: Any, session: Any) -> str:
    if isinstance(query, str):
        return query
    if isinstance(query, bytes):
        return query.decode(errors="replace")
    if hasattr(query, "as_string"):  # an object from `psycopg.sql`
        return str(query.as_string(session))
    return "%s".join(getattr(query, "strings", ()))  # a template string, t"..."


def _belongs_to_job(scope: Scope) -> bool:
    """
    Return whether the statement that this thread is sending is the job's own work.

    That of a background thread is not. Nor is that of a `connection_created` receiver, which works for all jobs.
    """
    # A background thread has outlived its job, or never had one. A call counts as its job's even after the job has ended.
    if scope.closed and not helper_threads.in_job_call():
        return False

    # A receiver of `connection_created` runs inside Django's `connect()`. Search the stack for our own wrapper of that
    # function, because Django may rename or move the function behind it.
    frame = inspect.currentframe()
    while frame is not None:
        if frame.f_globals is vars(kept_sessions) and frame.f_code.co_qualname.startswith("reuse_or_connect."):
            return False
        frame = frame.f_back
    return True
