"""
Track the subprocesses, threads and SQL statements that each job starts, and record them in the job's `Scope`.

Python and psycopg have no hooks for this, so their functions are wrapped. The wrappers are installed only in processes
that run jobs. Calls from outside a job pass through unchanged.
"""

from __future__ import annotations

import inspect
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import CancelledError, ProcessPoolExecutor, ThreadPoolExecutor
from functools import partial, wraps
from multiprocessing.process import BaseProcess
from typing import Any, Final

import psycopg
from asgiref.sync import SyncToAsync
from django.db import connections
from django.db.backends.base import base
from django.db.backends.signals import connection_created

from django_pgbus.postgres import cancelling
from django_pgbus.postgres.session_state import SessionState, driver_options, mark_changed, settings_of, state_of
from django_pgbus.tasks.execution import programs, threads
from django_pgbus.tasks.execution.scope import Scope, current, for_process, of_process, outside_job, thread_state
from django_pgbus.worker.isolation import helper_threads, kept_sessions

_installed: Final = threading.Event()
_installing: Final = threading.Lock()


def install() -> None:
    """Install the wrappers, once per process."""
    with _installing:
        if _installed.is_set():
            return
        _installed.set()
        threads.install()
        _wrap(subprocess.Popen, "__init__", _start_program)
        _wrap(BaseProcess, "start", _start_process)
        _wrap(ProcessPoolExecutor, "__init__", _create_process_pool)
        _wrap(ProcessPoolExecutor, "submit", _submit_to_process_pool)
        _wrap(threading.Thread, "__init__", _create_thread)
        _watch_daemon_flag()
        _wrap(threading.Thread, "start", _start_thread)
        _wrap(ThreadPoolExecutor, "submit", _submit)
        _wrap(psycopg.Connection, "wait", _wait)
        _wrap(psycopg.Cursor, "execute", _execute)
        _wrap(psycopg.Cursor, "executemany", _execute)
        _wrap(psycopg.Cursor, "stream", _execute)
        _wrap(psycopg.ServerCursor, "execute", _declare)
        connection_created.connect(_connected, dispatch_uid="pgbus.interception")
        kept_sessions.install()


def _wrap(owner: type, name: str, in_job: Callable[..., Any]) -> None:
    original = getattr(owner, name)

    @wraps(original)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        scope = current()
        return original(*args, **kwargs) if scope is None else in_job(scope, original, *args, **kwargs)

    setattr(owner, name, wrapper)


def _raise_if_job_stopped(scope: Scope) -> None:
    """Raise CancelledError in an executor call whose job was interrupted, so that it cannot overlap the job's retry."""
    if scope.finished and thread_state.before_stop:
        raise CancelledError("The job that submitted this call was stopped.")


# --- programs and threads -------------------------------------------------------------------------------


def _start_program(scope: Scope, original: Any, popen: Any, /, *args: Any, **kwargs: Any) -> None:
    _raise_if_job_stopped(scope)
    if len(args) < 11 and (scope.stopped or not scope.closed):  # `env` is Popen's eleventh parameter.
        kwargs["env"] = programs.marked_environment(kwargs.get("env"), scope.mark())
    try:
        original(popen, *args, **kwargs)
    finally:
        if pid := getattr(popen, "pid", None):
            scope.add_program(pid)


def _start_process(scope: Scope, original: Any, process: Any, /) -> None:
    _raise_if_job_stopped(scope)
    original(process)
    scope.add_program(process.pid)


def _create_process_pool(scope: Scope, original: Any, executor: Any, /, *args: Any, **kwargs: Any) -> None:
    original(executor, *args, **kwargs)
    executor.pgbus_scope = None if threads.is_importing() else scope


def _submit_to_process_pool(scope: Scope, original: Any, executor: Any, /, *args: Any, **kwargs: Any) -> Any:
    submit = partial(original, executor, *args, **kwargs)  # submit() starts the pool's processes on demand.
    return submit() if getattr(executor, "pgbus_scope", None) is scope else for_process(submit)


def _create_thread(scope: Scope, original: Any, thread: Any, /, *args: Any, **kwargs: Any) -> None:
    original(thread, *args, **kwargs)
    # A thread belongs to the job unless it is created with `daemon=True` or during an import. `thread.daemon` cannot be
    # used for this, because it is inherited from the worker's thread.
    thread.pgbus_of_job = not kwargs.get("daemon") and not threads.is_importing()


def _watch_daemon_flag() -> None:
    flag = vars(threading.Thread)["daemon"]

    def set_flag(thread: Any, daemon: object) -> None:
        flag.fset(thread, daemon)
        if hasattr(thread, "pgbus_of_job"):
            thread.pgbus_of_job = not daemon and not threads.is_importing()

    setattr(threading.Thread, "daemon", flag.setter(set_flag))  # noqa: B010 - The type stubs declare a bool.


def _start_thread(scope: Scope, original: Any, thread: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Wrap `Thread.start()` to record whether each new thread belongs to the current job or to the whole process."""
    # A daemon thread, or a thread created outside a job, may serve other jobs too. Assign it to the process instead of
    # this job.
    if not getattr(thread, "pgbus_of_job", False):
        scope = of_process()

    def run_in_scope(run: Callable[[], None]) -> None:
        thread_state.scope = scope
        scope.threads[thread] = time.monotonic()
        try:
            run()
        finally:
            scope.threads.pop(thread, None)

    threads.run_through(thread, run_in_scope)
    return original(thread, *args, **kwargs)


def _submit(scope: Scope, original: Any, executor: Any, function: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Wrap an executor's `submit()` so that the connections that the call uses are cleaned up after its job."""
    # InterpreterPoolExecutor pickles the call, so pass the call on without a wrapper.
    if type(executor).__name__ == "InterpreterPoolExecutor":
        return original(executor, function, *args, **kwargs)
    call = partial(function, *args, **kwargs)
    if scope.closed:  # The caller is a background thread or task, so there is no job to clean up after.
        call = partial(helper_threads.run_for_no_job, call)
    else:
        # Track session changes only if the executor has no initializer. A changed connection is replaced, which would
        # lose the settings that an initializer has applied to it.
        if getattr(executor, "_initializer", None) is None:
            call = partial(_with_tracked_sessions, call)
        call = partial(
            helper_threads.run_for,
            scope,
            call,
            before_stop=not scope.stopped,
            cleans_itself=executor is SyncToAsync.single_thread_executor,
        )
    # Hide the current job while submitting the call. An executor thread that starts now will also serve other jobs, so it
    # must not be recorded as this job's thread.
    return outside_job(partial(original, executor, threads.bound(call)))


# --- statements -----------------------------------------------------------------------------------------


def _connected(*, connection: Any, **kwargs: Any) -> None:
    if (scope := current()) is None:
        return
    if not thread_state.runs_jobs:
        helper_threads.note_connected(connection, scope)
    if _track(connection):
        cancelling.abort_on_disconnect(connection.connection)


def _with_tracked_sessions(call: Callable[[], Any]) -> Any:
    for connection in connections.all(initialized_only=True):  # Code outside any job may have opened these connections.
        _track(connection)
    return call()


def _track(connection: Any) -> bool:
    """Start tracking changes to a connection's session. Return True if the session was not tracked before."""
    session = connection.connection
    if isinstance(session, psycopg.Connection) and state_of(session) is None:
        vars(session)["pgbus_state"] = SessionState(
            has_tenants=hasattr(connection, "set_schema_to_public"),
            settings=settings_of(connection),
            options=driver_options(session),
        )
        return True
    return False


def _wait(scope: Scope, original: Any, session: Any, /, *args: Any, **kwargs: Any) -> Any:
    try:
        scope.statements[session] = object()
        return original(session, *args, **kwargs)
    except BaseException as error:
        # An exception such as a timeout interrupts only the client's wait. The server keeps running the statement, even
        # after the connection is closed, so cancel it.
        if not isinstance(error, psycopg.Error) and cancelling.is_running(session):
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


def _declare(scope: Scope, original: Any, cursor: Any, /, *args: Any, **kwargs: Any) -> Any:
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
        if frame.f_code.co_name == "connect" and frame.f_globals is vars(base):
            return False
        frame = frame.f_back
    return True
