"""
The scope of a job: the programs, statements and helper threads that it started, so that they can be stopped with it.

`worker/isolation/interception.py` fills the scopes. A sync job gets one only when it first needs it. Outside a worker there are
no scopes, and the functions of this module do nothing.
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
from django_pgbus.postgres import cancelling
from django_pgbus.tasks.execution import programs

T = TypeVar("T")

POLL: Final = 0.01  # seconds
MOST_PROGRAMS: Final = 10_000  # remembered per job and per process; beyond that the oldest are forgotten

_owners: Final[dict[int, object]] = {}  # for each recently started program, the `programs` of its scope


class Scope:
    """What one run of a task or handler has started."""

    def __init__(self, thread: threading.Thread | None = None) -> None:
        """`thread` is the thread that runs a sync job."""
        self.threads = {thread: time.monotonic()} if thread else {}  # those that work for the job, and since when
        self.programs: dict[int, float] = {}
        self.statements: dict[Any, object] = {}  # by session, a token for the statement that is being waited for
        self.cancelling = threading.Lock()  # held during a cancel request, which must not hit a later statement
        self.set_aside: dict[threading.Thread, dict[str, Any]] = {}  # see worker/isolation/helper_threads.py
        self.connections: list[Any] = []  # opened in an event loop
        self.tenants: dict[str, Any] = {}
        self.stoppable = False
        self.stopped = False
        self.finished = False  # it was stopped, and its function has returned
        self.closed = False
        self._mark: str | None = None
        self._earlier_marks: list[str] = []
        self._stoppers: list[threading.Thread] = []

    def mark(self) -> str:
        """Return the value of `programs.MARK` for a program that starts now."""
        self._mark = self._mark or uuid.uuid4().hex
        return self._mark

    def add_program(self, pid: int) -> None:
        """Record a program that the job has started."""
        self.programs[pid] = time.monotonic()
        _owners.pop(pid, None)
        _owners[pid] = self.programs
        for record in (self.programs, _owners):
            if len(record) > MOST_PROGRAMS:
                for oldest in list(record)[: MOST_PROGRAMS // 10]:
                    record.pop(oldest, None)

    def stop(self) -> None:
        """Begin to end the programs and statements that run now. The job's clean-up code may start new ones."""
        if not self.stopped:
            self._end_what_runs()

    def finish(self) -> None:
        """If the job was stopped, end what it has started since then too, and wait until everything has ended."""
        if self.stopped and not self.finished:
            self.finished = True
            self._end_what_runs()
            for stopper in self._stoppers:
                stopper.join()

    async def afinish(self) -> None:
        """Do what `finish` does without blocking the event loop. Cancelling does not cut it short."""
        if self.stopped:
            self.finished = True
            self._end_what_runs()
            while any(stopper.is_alive() for stopper in self._stoppers):
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.sleep(POLL)

    def _end_what_runs(self) -> None:
        # Copied before any system call lets the job's thread go on to its clean-up code.
        statements, known, now = self.statements.copy(), self.programs.copy(), time.monotonic()
        self.stopped = True
        if self._mark is not None:
            self._earlier_marks.append(self._mark)
            self._mark = None
        marks = self._earlier_marks.copy()
        for thread, since in self.threads.copy().items():  # os.system(), os.fork() and C libraries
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
        except RuntimeError:  # The system has no thread left.
            run()
        else:
            self._stoppers.append(stopper)

    def _cancel(self, statements: dict[Any, object]) -> None:
        deadline, again = time.monotonic() + cancelling.CANCEL_FOR, 0.0
        while statements and (now := time.monotonic()) < deadline:
            for session, token in list(statements.items()):
                with self.cancelling:
                    if self.statements.get(session) is not token or not cancelling.is_running(session):
                        del statements[session]
                    elif now >= again:
                        cancelling.cancel(session)
            if now >= again:
                again = time.monotonic() + cancelling.CANCEL_AGAIN
            time.sleep(POLL)


class _Here(threading.local):
    """What this thread works for."""

    runs_jobs = False
    scope: Scope | None = None
    before_stop = False  # This thread runs a call that was submitted to an executor before its job was stopped.
    context = Context()  # Each job of this thread runs in a copy.


here: Final = _Here()
of_async_job: Final[ContextVar[Scope | None]] = ContextVar("pgbus_scope", default=None)


def current() -> Scope | None:
    """Return the scope of the job that the calling code works for, or None."""
    scope = of_async_job.get() or here.scope
    if scope is None and here.runs_jobs:
        scope = here.scope = Scope(threading.current_thread())
    return scope


def fresh_context() -> Context:
    """Return the context for a sync job: empty except for the cache backends of this thread."""
    return here.context.copy()


def stop() -> None:
    """Stop the programs and statements of the calling job."""
    if (scope := current()) is not None:
        scope.stop()


def finish() -> None:
    """If the job of this thread was stopped, wait until its programs and statements have ended."""
    if (scope := here.scope) is not None:
        scope.finish()


@contextlib.asynccontextmanager
async def stoppable(seconds: float | None) -> AsyncIterator[None]:
    """Stop what the async job inside has started after `seconds`. If it was stopped, wait at the end for all of that."""
    if (scope := current()) is None:
        yield
        return
    timer = None if seconds is None else asyncio.get_running_loop().call_later(seconds, scope.stop)
    scope.stoppable = True
    try:
        yield
    finally:
        scope.stoppable = False
        if timer is not None:
            timer.cancel()
        await scope.afinish()


def outside_job(call: Callable[[], T]) -> T:
    """Return what `call` returns. The threads that it starts belong to no job."""
    before, token = (here.scope, here.runs_jobs), of_async_job.set(None)
    try:
        _leave_job()
        return call()
    finally:
        here.scope, here.runs_jobs = before
        of_async_job.reset(token)


def of_process() -> Scope:
    """Return a scope for what all jobs share. It is closed from the start, and nothing stops it."""
    scope = Scope()
    scope.closed = True
    return scope


def for_process(call: Callable[[], T]) -> T:
    """Return what `call` returns. No job adopts the programs that it starts, although they are this thread's children."""

    def run() -> T:
        here.scope = of_process()
        return call()

    return outside_job(run)


def _leave_job() -> None:
    here.scope, here.runs_jobs = None, False
    of_async_job.set(None)


os.register_at_fork(after_in_child=_leave_job)
