"""
Track the subprocesses, SQL statements and helper threads that a job started, so that they can be stopped with the job.

`isolation/interception.py` records them in the job's `Scope`. A sync job gets a scope only when it first needs
one. Outside a worker there are no scopes, and the functions of this module do nothing.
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
from typing import Any, Final, TypeVar

from django_pgbus import signals
from django_pgbus.execution import programs
from django_pgbus.execution.aborting import LeasedWork
from django_pgbus.locking import InterruptSafeLock
from django_pgbus.postgres import cancelling
from django_pgbus.queues.message import Delivery, current_job, handler_job

T = TypeVar("T")

POLL_SECONDS: Final = 0.01
# How often a stop asks libpq about a statement that the job is just sending. A deadline could pass while the process is
# suspended, before the job's thread has had a turn.
SEND_POLLS: Final = 100
# The most subprocesses that are tracked, per job and per worker process. Beyond that the oldest are forgotten.
MAX_PROGRAMS: Final = 10_000

# Maps the pid of each recent subprocess to the `programs` dict of the scope that started it.
_owners: Final[dict[int, object]] = {}


class Scope:
    """The subprocesses, SQL statements, threads and connections that one run of a task or handler has started."""

    def __init__(self, thread: threading.Thread | None = None) -> None:
        """`thread` is the thread that runs a sync job."""
        self.threads = {thread: time.monotonic()} if thread else {}  # the job's threads, and when each joined it
        # The running job, for threads that it starts, which do not inherit `current_job`.
        self.job: Delivery | None = None
        self.handler: Delivery | None = None  # the same for `handler_job`
        self.programs: dict[int, float] = {}
        # Maps each database session to a unique object that identifies the statement it is running.
        self.statements: dict[Any, object] = {}
        # Held while a statement is being cancelled, so that the cancel request cannot hit the session's next statement.
        self.cancelling = InterruptSafeLock()
        # The database connections that threads shared by several jobs have reserved for this job; see
        # isolation/helper_threads.py.
        self.set_aside: dict[threading.Thread, dict[str, Any]] = {}
        self.connections: list[Any] = []  # database connections that the job opened in an event loop
        self.tenants: dict[str, Any] = {}
        self.stoppable = False
        self.stopped = False
        self.stopped_at: float | None = None  # the monotonic time of the first stop
        self.timed_out = False  # the job's coroutine has reached its timeout
        self.has_failed = False  # the job's coroutine has ended without success, but its calls in threads may go on
        self.held: LeasedWork | None = None  # set for a run that is interrupted if it loses its lease
        self.finished = False  # the job was stopped, and its function has returned
        self.closed = False
        self._mark: str | None = None
        self._earlier_marks: list[str] = []
        self._stoppers: list[threading.Thread] = []

    def mark(self) -> str:
        """Return the value of the environment variable `programs.MARKER_VARIABLE` for a subprocess that starts now."""
        self._mark = self._mark or uuid.uuid4().hex
        return self._mark

    def add_program(self, pid: int) -> None:
        """Record a subprocess that the job has started."""
        self.programs[pid] = time.monotonic()
        for delivery in (self.job, self.handler):
            if delivery is not None:
                programs.Programs.of(delivery).were_started = True
        _owners.pop(pid, None)
        _owners[pid] = self.programs
        for record in (self.programs, _owners):
            if len(record) > MAX_PROGRAMS:
                for oldest in list(record)[: MAX_PROGRAMS // 10]:
                    record.pop(oldest, None)

    def stop(self, *, again: bool = False) -> None:
        """Start terminating the job's current subprocesses and statements. Its cleanup code may still start new ones."""
        if again or not self.stopped:
            self._terminate_running()

    def time_out(self) -> None:
        """Stop the job because its coroutine has reached its timeout."""
        self.timed_out = True
        self.stop()

    def note_failure(self) -> None:
        """Record that the job's coroutine has failed. After a timeout, also terminate what its calls have started since."""
        self.has_failed = True
        if self.timed_out:
            self.stop(again=True)

    def finish(self) -> None:
        """If the job was stopped, also terminate what its cleanup code started, and wait until everything has ended."""
        if self.stopped and not self.finished:
            self.finished = True
            self._terminate_running()
            for stopper in self._stoppers:
                stopper.join()

    async def afinish(self) -> None:
        """Do the same as `finish` without blocking the event loop. Cancellation does not interrupt the wait."""
        if self.stopped:
            self.finished = True
            self._terminate_running()
            while any(stopper.is_alive() for stopper in self._stoppers):
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.sleep(POLL_SECONDS)

    def _terminate_running(self) -> None:
        # List what to terminate before making any system call. Such a call releases the GIL, and the job's thread could
        # then start cleanup statements or subprocesses, which must be left running.
        statements, known, now = self.statements.copy(), self.programs.copy(), time.monotonic()
        self.stopped_at = self.stopped_at or now
        self.stopped = True
        if self._mark is not None:
            self._earlier_marks.append(self._mark)
            self._mark = None
        marks = self._earlier_marks.copy()
        for thread, since in self.threads.copy().items():  # Find children started by os.system(), os.fork() or C code.
            known |= {pid: now for pid in programs.children_of(thread.native_id, since) if pid not in _owners}
        known = {pid: at for pid, at in known.items() if _owners.get(pid, self.programs) is self.programs}
        if statements:
            self._in_background(lambda: self._cancel(statements))
        if known or marks:
            self._in_background(lambda: programs.end(known, marks))

    def _in_background(self, work: Callable[[], None]) -> None:
        def run() -> None:
            try:
                work()
            except Exception as error:
                signals.loop_failed.send_robust(sender=Scope, part="stopping of a job", exception=error)

        stopper = threading.Thread(target=run, name="pgbus-stop-job", daemon=True)
        try:
            outside_job(stopper.start)
        except RuntimeError:  # No thread could be started, so do the work in this one.
            run()
        else:
            self._stoppers.append(stopper)

    def _cancel(self, statements: dict[Any, object]) -> None:
        pending = {session: cancelling.Cancellation(session) for session in statements}
        polls = 0
        while pending:
            for session, cancellation in list(pending.items()):
                with self.cancelling:
                    if self.statements.get(session) is not statements[session] or not (
                        cancellation.advance() if cancelling.is_running(session) else polls < SEND_POLLS
                    ):
                        del pending[session]
            polls += 1
            time.sleep(POLL_SECONDS)


class _ThreadState(threading.local):
    """Per-thread state: the job, if any, that this thread is working for."""

    runs_jobs = False
    scope: Scope | None = None
    # True while this pool thread runs a call that its job submitted before the job was stopped.
    before_stop = False
    # Called before each query of a call that no interrupt reaches; see `timeouts.QueryGuard`.
    query_guard: Callable[[], None] | None = None
    context = Context()  # Each job of this thread runs in a copy of this context.


class OnlyJob:
    """The job of a child of the process pool. All of the child's threads work for it."""

    running: Delivery | None = None
    task_or_handler: Delivery | None = None


thread_state: Final = _ThreadState()
of_async_job: Final[ContextVar[Scope | None]] = ContextVar("pgbus_scope", default=None)
# Each thread that runs sync jobs, with the attributes of its `thread_state`, by thread id.
_job_threads: Final[dict[int, tuple[threading.Thread, dict[str, Any]]]] = {}


def register_job_thread() -> None:
    """Register this thread as one that runs jobs, so that other threads can find its job's `Scope` with `of_thread`."""
    _job_threads[threading.get_ident()] = (threading.current_thread(), thread_state.__dict__)


def of_thread(thread_id: int, since: float) -> Scope | None:
    """
    Return the `Scope` (subprocesses, statements and threads) of the sync job that runs in another thread.

    `since` is the monotonic time at which that job started.
    """
    if thread_id not in _job_threads:
        return None
    thread, state = _job_threads[thread_id]
    scope: Scope | None = state.get("scope")
    if scope is None and state.get("runs_jobs"):
        scope = state["scope"] = Scope(thread)
    if scope is None or scope.closed:  # The thread is doing work that all jobs share.
        return None
    scope.threads[thread] = since  # os.system() may have started a subprocess before the scope existed.
    return scope


def running_job() -> Delivery | None:
    """Return the job that the caller runs in, or None. A thread that a job has started belongs to that job."""
    if (job := current_job.get() or OnlyJob.running) is not None:
        return job
    scope = of_async_job.get() or thread_state.scope
    return None if scope is None or scope.closed else scope.job


def current() -> Scope | None:
    """Return the `Scope` (subprocesses, statements and threads) of the job that is calling, or None outside a job."""
    scope = of_async_job.get() or thread_state.scope
    if scope is None and thread_state.runs_jobs:
        scope = thread_state.scope = Scope(threading.current_thread())
    if scope is not None and scope.job is None and not scope.closed:
        scope.job = current_job.get()
        scope.handler = scope.handler or handler_job.get()
    return scope


def fresh_context() -> Context:
    """Return the context for a sync job: empty except for the cache backends of this thread."""
    return thread_state.context.copy()


def stop() -> None:
    """Stop the subprocesses and SQL statements of the calling job."""
    if (scope := current()) is not None:
        scope.stop()


def finish() -> None:
    """If this thread's job was stopped, wait until its subprocesses and SQL statements have ended."""
    if (scope := thread_state.scope) is not None:
        scope.finish()


@contextlib.asynccontextmanager
async def stoppable(seconds: float | None) -> AsyncIterator[asyncio.TimerHandle | None]:
    """
    Stop the subprocesses and SQL statements of an async job after `seconds`, unless the block cancels the timer.

    If the job was stopped, leaving the block waits until they have ended.
    """
    if (scope := current()) is None:
        yield None
        return
    timer = None if seconds is None else asyncio.get_running_loop().call_later(seconds, scope.time_out)
    scope.stoppable, scope.has_failed = True, False
    try:
        yield timer
    finally:
        scope.stoppable = False
        if timer is not None:
            timer.cancel()
        await scope.afinish()


def outside_job(call: Callable[[], T]) -> T:
    """Run `call` and return its result. Threads that it starts do not belong to any job."""
    before, token = (thread_state.scope, thread_state.runs_jobs), of_async_job.set(None)
    try:
        _leave_job()
        return call()
    finally:
        thread_state.scope, thread_state.runs_jobs = before
        of_async_job.reset(token)


def of_process() -> Scope:
    """Return a `Scope` that belongs to no job, for subprocesses and threads that all jobs share. It is never stopped."""
    scope = Scope()
    scope.closed = True
    return scope


def for_process(call: Callable[[], T]) -> T:
    """Run `call` and return its result. Subprocesses that it starts are not stopped with this thread's job."""

    def run() -> T:
        thread_state.scope = of_process()
        return call()

    return outside_job(run)


def _leave_job() -> None:
    thread_state.scope, thread_state.runs_jobs = None, False
    of_async_job.set(None)


if hasattr(os, "register_at_fork"):  # Windows has no fork.
    os.register_at_fork(after_in_child=_leave_job)
