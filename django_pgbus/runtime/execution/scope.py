"""
Track the programs, SQL statements and helper threads that a job started, so that they can be stopped with the job.

Say a job times out while it waits for `ffmpeg` or a slow query. An exception in the job's thread ends neither, and they
would overlap the job's retry. So they are recorded in the run's `Scope`, which passes through up to three stages:

    stopped     The run has timed out, lost its lease or been cancelled. Background threads terminate the programs and
                statements that it had at that moment. Its `except` and `finally` blocks may start new ones.
    finished    The function of a stopped run has ended. Whatever its cleanup code has left running is terminated too.
    closed      The run is over, whether or not it was stopped. Threads that still have the scope work for the process.

An async job finds its scope in a context variable, because it shares its thread with other jobs. Other code finds it in
`thread_state`. A sync job gets a scope only when it first needs one. Outside a worker, this module's functions do nothing.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
import time
import uuid
from collections.abc import AsyncIterator, Callable
from contextvars import Context, ContextVar
from typing import Any, Final, NamedTuple, TypeVar

from django_pgbus import signals
from django_pgbus.runtime.execution import programs
from django_pgbus.runtime.execution.aborting import LeasedWork
from django_pgbus.storage.postgres import cancelling
from django_pgbus.storage.queues.message import Delivery, current_job, handler_job
from django_pgbus.utils.locking import InterruptSafeLock

T = TypeVar("T")

STOP_POLL_SECONDS: Final = 0.01
# A statement is recorded just before it is sent, so libpq may not report it as running yet. A stop asks this many times
# before it gives up. A deadline would not do: it could pass while the process is suspended, before the job's thread runs.
MAX_POLLS_UNTIL_SENT: Final = 100
# The most programs that are tracked, per job and per worker process. Beyond that the oldest are forgotten.
MAX_PROGRAMS: Final = 10_000

# Maps the pid of each recent program to the `programs` dict of the scope that has started it.
_program_owners: Final[dict[int, dict[int, float]]] = {}


class Scope:
    """The programs, SQL statements, threads and connections that one run of a task or handler has started."""

    def __init__(self, thread: threading.Thread | None = None) -> None:
        """An async job shares its thread with other jobs, and so passes no `thread`."""
        # Whose scope this is. Threads that the job starts look here, because they do not inherit context variables.
        self.job: Delivery | None = None  # None in the run of an event handler or a stream handler
        self.handler_job: Delivery | None = None
        self.held: LeasedWork | None = None  # set for a run that is interrupted if it loses its lease

        # What a stop terminates.
        self.threads = {thread: time.monotonic()} if thread else {}  # the job's threads, and when each joined it
        self.executor_thread_ids: set[int] = set()  # `timeouts.abort_calls()` interrupts these before an exit.
        self.programs: dict[int, float] = {}  # the pids of its programs, and when each was started
        # Maps each database session to a unique object that identifies the statement it is running.
        self.statements: dict[Any, object] = {}
        # Held while a statement is being cancelled, so that the cancel request cannot hit the session's next statement.
        self.cancel_lock = InterruptSafeLock()

        # What `runtime/isolation/helper_threads.py` keeps for the job. The dicts of connections and django-tenants tenants
        # are keyed by alias.
        # The connections that threads shared by several jobs have reserved for this one:
        self.reserved_connections: dict[threading.Thread, dict[str, Any]] = {}
        self.event_loop_connections: list[Any] = []
        self.tenants_of_calls: dict[str, Any] = {}

        # How far the run has come.
        self.stoppable = False  # While it is set, the pool also stops this scope when it cancels the job's coroutine.
        self.stopped = False
        self.first_stopped_at: float | None = None  # monotonic
        self.timed_out = False
        self.has_failed = False  # The job's coroutine has ended without success, but its calls in threads may go on.
        self.finished = False  # Once it is set, a call that was submitted before the stop raises at its next query.
        self.closed = False  # `of_process()` sets it too, for a scope that never belongs to a run.

        self._mark: str | None = None
        self._marks_before_stop: list[str] = []
        self._stopper_threads: list[threading.Thread] = []

    def mark(self) -> str:
        """
        Return the value that a program which starts now gets in its environment, and passes on to its descendants.

        A stop finds them by this random value. Programs that start after a stop get a new one.
        """
        self._mark = self._mark or uuid.uuid4().hex
        return self._mark

    def add_program(self, pid: int) -> None:
        """A patch in `runtime/isolation/` calls this when the job has started a program."""
        self.programs[pid] = time.monotonic()
        for delivery in (self.job, self.handler_job):
            if delivery is not None:
                # A shutdown signal can also hit the program. A flagged job that then fails normally keeps its attempt.
                programs.Programs.of(delivery).were_started = True

        # Another job's stop must spare this pid. The system reuses pids, so remove an earlier entry first, to make this one
        # the newest in the dict's order.
        _program_owners.pop(pid, None)
        _program_owners[pid] = self.programs

        # Nothing removes a pid when its process exits, so forget the oldest tenth of a full dict.
        for by_pid in (self.programs, _program_owners):
            if len(by_pid) > MAX_PROGRAMS:
                for old_pid in list(by_pid)[: MAX_PROGRAMS // 10]:
                    by_pid.pop(old_pid, None)

    def stop(self, *, again: bool = False) -> None:
        """
        Start terminating the job's current programs and statements. Its cleanup code may still start new ones.

        A second stop does nothing, so that it spares that cleanup code, unless `again` is true.
        """
        if again or not self.stopped:
            self._terminate_running()

    def time_out(self) -> None:
        """The timer of `stoppable()` calls this when the job's coroutine reaches its timeout."""
        self.timed_out = True
        self.stop()

    def note_failure(self) -> None:
        """If the coroutine has timed out, `isolation/interception.py` refuses its abandoned calls' queries from now on."""
        self.has_failed = True
        if self.timed_out:
            # The coroutine's calls in threads have gone on since the timeout, and may have started more statements.
            self.stop(again=True)

    def finish(self) -> None:
        """
        If the job was stopped, also terminate what its cleanup code started, and wait until everything has ended.

        This is called when a sync function ends, and again when its thread is cleaned up. It acts only the first time, so
        what the rest of the run starts in between is left alone.
        """
        if self.stopped and not self.finished:
            self.finished = True
            self._terminate_running()
            for stopper in self._stopper_threads:
                stopper.join()

    async def afinish(self) -> None:
        """
        Do the same as `finish()` without blocking the event loop. Cancellation does not interrupt the wait.

        Unlike `finish()`, it acts every time. `thread_calls.py` calls this before it waits for the run's calls in threads,
        and `stoppable()` after that wait, during which those calls may have started more.
        """
        if self.stopped:
            self.finished = True
            self._terminate_running()
            while any(stopper.is_alive() for stopper in self._stopper_threads):
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.sleep(STOP_POLL_SECONDS)

    def _terminate_running(self) -> None:
        """Background threads end the statements and programs that the scope has at this moment."""
        # List what to terminate before asking the system anything. That releases the GIL, and the job's thread could then
        # start cleanup statements or programs, which must be left running.
        statements = self.statements.copy()
        seen_at_by_pid = self.programs.copy()
        now = time.monotonic()

        if self.first_stopped_at is None:
            self.first_stopped_at = now
        self.stopped = True

        # The programs of the cleanup code must get another mark, which this stop does not look for.
        if self._mark is not None:
            self._marks_before_stop.append(self._mark)
            self._mark = None
        marks = self._marks_before_stop.copy()

        # No patch sees the programs that os.system(), os.fork() or C code starts, so ask the system for them. Leave
        # out the pids in `_program_owners`: a patch has recorded those, for this scope or for another.
        for thread, joined_at in self.threads.copy().items():
            thread_pids = programs.started_by_thread(thread.native_id, joined_at)
            seen_at_by_pid |= {pid: now for pid in thread_pids if pid not in _program_owners}

        # Say a program of this job has exited, and the system has given its pid to another job's. That one must live.
        seen_at_by_pid = {
            pid: seen_at for pid, seen_at in seen_at_by_pid.items() if not self._belongs_to_another_run(pid)
        }

        if statements:
            self._in_background(lambda: self._cancel_statements(statements))
        if seen_at_by_pid or marks:
            self._in_background(lambda: programs.end(seen_at_by_pid, marks))

    def _belongs_to_another_run(self, pid: int) -> bool:
        # A pid without an owner counts as this scope's.
        return _program_owners.get(pid, self.programs) is not self.programs

    def _in_background(self, terminate: Callable[[], None]) -> None:
        """Terminating can take seconds, and the caller may be watching over other jobs too."""

        def run() -> None:
            try:
                terminate()
            except Exception as error:
                signals.loop_failed.send_robust(sender=Scope, part="stopping of a job", exception=error)

        stopper = threading.Thread(target=run, name="pgbus-stop-job", daemon=True)
        try:
            outside_job(stopper.start)  # The caller may be a job, which this thread must not join.
        except RuntimeError:  # No thread could be started, so do the work in this one.
            run()
        else:
            self._stopper_threads.append(stopper)

    def _cancel_statements(self, statements: dict[Any, object]) -> None:
        """Keep cancelling statements until they have ended. `statements` is the copy of `self.statements` at the stop."""
        cancellations = {session: cancelling.Cancellation(session) for session in statements}
        polls = 0
        while cancellations:
            for session, cancellation in list(cancellations.items()):
                # The job's thread needs this lock to leave a statement, so a cancel request cannot hit its next one.
                with self.cancel_lock:
                    # Each statement has its own marker object, so another marker means that the session has moved on.
                    if self.statements.get(session) is not statements[session]:
                        try_again = False
                    elif cancelling.is_running(session):
                        # This repeats the cancel request when it is due. At last it shuts the socket, and returns False.
                        try_again = cancellation.advance()
                    else:  # The job's thread has recorded the statement, but may not have sent it yet.
                        try_again = polls < MAX_POLLS_UNTIL_SENT

                    if not try_again:
                        del cancellations[session]

            polls += 1
            time.sleep(STOP_POLL_SECONDS)


class _ThreadState(threading.local):
    """The job, if any, that this thread is working for."""

    # True in a worker's own thread for sync jobs, and False in the threads that a job starts or borrows from a pool.
    runs_jobs = False
    scope: Scope | None = None
    # Once a stopped job's function has ended, a call that it submitted before the stop raises at its next query. Later
    # calls are the job's cleanup, and go on.
    is_call_from_before_stop = False
    # Called before each query of a call that no interrupt reaches; see `timeouts.QueryGuard`.
    query_guard: Callable[[], None] | None = None
    context = Context()  # Each job of this thread runs in a copy of this context.


class JobOfChild:
    """The job of a child of the process pool. All of the child's threads work for it. In other processes it is None."""

    running: Delivery | None = None  # Like `current_job`, this is None while the job is an event handler's.
    task_or_handler: Delivery | None = None


class _JobThread(NamedTuple):
    """A worker's thread for sync jobs, as other threads see it."""

    thread: threading.Thread
    thread_state_dict: dict[str, Any]  # A `threading.local` shows each thread only its own attributes.


thread_state: Final = _ThreadState()
of_async_job: Final[ContextVar[Scope | None]] = ContextVar("pgbus_scope", default=None)
_job_threads_by_id: Final[dict[int, _JobThread]] = {}


def register_job_thread() -> None:
    """Let other threads find the scope of this thread's job, with `of_thread()`."""
    _job_threads_by_id[threading.get_ident()] = _JobThread(threading.current_thread(), thread_state.__dict__)


def of_thread(thread_id: int, job_started_at: float) -> Scope | None:
    """
    Return the scope of the sync job that runs in another thread, in order to cancel that job by force.

    This is `current()` as seen from outside. `job_started_at` is a monotonic time.
    """
    if thread_id not in _job_threads_by_id:  # It is not one of a worker's threads for sync jobs.
        return None

    thread, its_thread_state = _job_threads_by_id[thread_id]
    scope: Scope | None = its_thread_state.get("scope")
    if scope is None and its_thread_state.get("runs_jobs"):  # The job has not needed a scope so far.
        scope = Scope(thread)
        its_thread_state["scope"] = scope
    if scope is None or scope.closed:  # The thread is doing work that all jobs share, as in `outside_job()`.
        return None

    # A stop looks only for the programs that a thread has started since this time, and os.system() may have started one
    # before the scope existed.
    scope.threads[thread] = job_started_at
    return scope


def running_job() -> Delivery | None:
    """Return the task's job that the caller runs in, or None. A thread that a job has started belongs to that job."""
    job = current_job.get() or JobOfChild.running
    if job is not None:
        return job

    # A thread that the job has started does not inherit `current_job`, but it shares the job's scope.
    scope = of_async_job.get() or thread_state.scope
    if scope is None or scope.closed:
        return None
    return scope.job


def current() -> Scope | None:
    """
    Return the scope of the job that is calling, or None outside a job.

    The scope is closed in a thread that has outlived its job, or that works for all jobs.
    """
    scope = of_async_job.get() or thread_state.scope
    if scope is None and thread_state.runs_jobs:  # A sync job needs its scope for the first time.
        scope = thread_state.scope = Scope(threading.current_thread())

    # A scope can exist before the job's context variables are set. So keep copying them until the job is known, for the
    # threads that the job starts, which do not inherit them. A task sets `current_job`, and an event handler `handler_job`.
    if scope is not None and scope.job is None and not scope.closed:
        scope.job = current_job.get()
        scope.handler_job = scope.handler_job or handler_job.get()
    return scope


def fresh_context() -> Context:
    """Return the context for a sync job: empty except for the cache backends of this thread."""
    return thread_state.context.copy()


def stop() -> None:
    """Stop the programs and SQL statements of the calling job, if there is one."""
    if (scope := current()) is not None:
        scope.stop()


def finish() -> None:
    """If this thread's job was stopped, wait until its programs and SQL statements have ended."""
    if (scope := thread_state.scope) is not None:
        scope.finish()


@contextlib.asynccontextmanager
async def stoppable(seconds: float | None) -> AsyncIterator[asyncio.TimerHandle | None]:
    """
    Stop the programs and SQL statements of an async job after `seconds`, unless the block cancels the timer.

    This yields that timer, or None if there is none. If the job was stopped, leaving the block waits until its
    programs and statements have ended. For a sync job, `timeouts.TimeoutWatch` does both.
    """
    scope = current()
    if scope is None:
        yield None
        return

    timer = None if seconds is None else asyncio.get_running_loop().call_later(seconds, scope.time_out)
    # While this flag is set, the pool also stops the scope when it cancels the job's asyncio task. Before and after, the
    # job is in the worker's own steps, whose statements must not be cancelled.
    scope.stoppable = True
    # After a timeout, `has_failed` makes `runtime/isolation/interception.py` refuse the queries of the job's abandoned
    # calls. An earlier coroutine in the same scope may have left it set.
    scope.has_failed = False
    try:
        yield timer
    finally:
        scope.stoppable = False
        if timer is not None:
            timer.cancel()
        await scope.afinish()


def outside_job(function: Callable[[], T]) -> T:
    """Return `function()`, called outside the job's scope, so that its threads do not join that. `current_job` stays set."""
    job_scope = thread_state.scope
    runs_jobs = thread_state.runs_jobs
    reset_token = of_async_job.set(None)  # `_leave_job()` clears it too, but gives no way to restore it.
    try:
        _leave_job()
        return function()
    finally:
        thread_state.scope = job_scope
        thread_state.runs_jobs = runs_jobs
        of_async_job.reset(reset_token)


def of_process() -> Scope:
    """Return a `Scope` that belongs to no job, for programs and threads that all jobs share. It is never stopped."""
    scope = Scope()
    scope.closed = True
    return scope


def for_process(function: Callable[[], T]) -> T:
    """Call `function` and return its result. Programs that it starts are not stopped with this thread's job."""

    def run() -> T:
        # Without a scope, nothing would record the programs. A stop would then take them for the job's, as it does
        # with every unrecorded program of the job's thread.
        thread_state.scope = of_process()
        return function()

    return outside_job(run)


def _leave_job() -> None:
    """Make `current()` return None in this thread."""
    thread_state.scope = None
    thread_state.runs_jobs = False  # Otherwise `current()` would create a new scope.
    of_async_job.set(None)


# A process that a job forks gets a copy of the job's scope, whose programs and sessions belong to the parent.
if hasattr(os, "register_at_fork"):  # Windows has no fork.
    os.register_at_fork(after_in_child=_leave_job)
