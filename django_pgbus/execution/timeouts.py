"""
Stop a sync job that exceeds its timeout, loses its lease or is cancelled by force, by raising an exception in its thread.

Python raises the exception at the thread's next bytecode, so a long C call is not interrupted. A job that is still running
at its hard limit (the timeout plus `HARD_MARGIN_SECONDS`) can only be stopped by ending the process. The hard limits are
also published to the supervisor, because a C call that holds the GIL blocks the thread that enforces them.

A timeout is a failed attempt, recorded as `TaskTimeout`. As after any other failure, the job is retried after its
backoff, or becomes a dead letter if it has no attempts left. If the process had to be ended, the supervisor records the
failure (`killed.py`).

A run that has lost its lease has no hard limit for that reason, because ending the process would hit other jobs. If it
catches `TaskSuperseded` and goes on, it gets `Aborted` every `HARD_MARGIN_SECONDS`, unless `aborting.py` spares it.
"""

from __future__ import annotations

import contextlib
import ctypes
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from types import FrameType
from typing import Final, Protocol

from django_pgbus import interrupts
from django_pgbus.exceptions import JobCancelled, TaskSuperseded, TaskTimeout
from django_pgbus.execution import aborting, scope
from django_pgbus.execution.aborting import LeasedWork
from django_pgbus.locking import InterruptSafeLock
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.policy import Policy

HARD_MARGIN_SECONDS: Final = 10.0  # seconds between a job's timeout and its hard limit
EXIT_SECONDS: Final = 10.0  # how long a process gets to exit by itself after it finds a stuck job
INTERRUPTS: Final = (TaskTimeout, TaskSuperseded, JobCancelled)  # the exceptions that are raised in a job's thread
PAUSE_SECONDS: Final = 1e7  # how far `paused()` moves a job's limits
_watch: Final[ContextVar[TimeoutWatch | None]] = ContextVar("pgbus_timeout_watch", default=None)
_watches_of_coroutines: Final[dict[LeasedWork, TimeoutWatch]] = {}


class Aborted(BaseException):
    """
    The interrupt that `except Exception` does not catch.

    It follows a `TaskSuperseded` that has not ended the run, and replaces all `INTERRUPTS` if the policy has `aborts`.
    """

    def reason(self, job: Delivery) -> BaseException:
        """Return the interrupt that this stands for, with the same traceback."""
        is_lost = aborting.may_have_been_aborted(job)
        kind = TaskSuperseded if is_lost else JobCancelled if job.cancel_seen else TaskTimeout
        return kind().with_traceback(self.__traceback__)


class HardLimits(Protocol):
    """
    The shared memory from which the supervisor reads each job's hard limit: the time at which to kill its process.

    See `worker/shared_memory.py`.
    """

    def publish(self, key: object, held: object, due_at: float) -> None:
        """Tell the supervisor when to kill the process if the job that begins in this thread is still running."""

    def postpone(self, key: object, due_at: float) -> None:
        """Move the time at which the supervisor kills the process for this job."""

    def withdraw(self, key: object) -> None:
        """Remove a job's hard limit, so that the supervisor no longer kills the process for that job."""


@dataclass(slots=True)
class _Timed:
    held: LeasedWork
    deadline: float
    hard_limit: float
    reprieved: bool = False
    stuck: bool = False


@dataclass(slots=True)
class _Armed(_Timed):
    raised: bool = False
    started: scope.Scope | None = field(default_factory=scope.current)  # the job's subprocesses and statements
    aborts: bool = False
    soft_deadline: float = float("inf")
    soft_exception: type[Exception] | None = None
    abort_at: float = float("inf")  # set once the run was interrupted for a lost lease

    @property
    def next_deadline(self) -> float:
        if self.raised:
            return min(self.hard_limit, self.abort_at)
        return min(self.deadline, self.soft_deadline, self.abort_at)

    @property
    def is_lost(self) -> bool:
        """Return whether another worker may repeat the work, so that this run must stop."""
        return aborting.must_abort(self.held) if self.aborts else aborting.may_be_repeated(self.held)

    def stop_started(self) -> None:
        # Kill subprocesses only after interrupting the thread. Otherwise the job could see one exit and carry on as if it
        # had finished normally.
        if self.started is not None:
            self.started.stop(again=True)


class TimeoutWatch:
    """
    Tracks the deadlines of running jobs, and interrupts a job's thread between `arm` and `disarm`.

    A coroutine is cancelled by its event loop instead, and `awaiting` only enforces its hard limit, the time at which
    the whole process is ended. That catches a coroutine that ignores the cancellation or blocks the loop.
    """

    def __init__(self, limits: HardLimits | None = None) -> None:
        self.has_stopped_a_run = False  # The threads of that run may still be working.
        self._limits = limits
        self._lock = InterruptSafeLock()
        self._armed: dict[int, _Armed] = {}
        self._awaited: dict[LeasedWork, _Timed] = {}

    def arm(self, held: LeasedWork, timeout: float | None = None, policy: Policy | None = None) -> None:
        """
        Allow this thread to be interrupted after `timeout` seconds, or when `held` loses its lease.

        `policy` supplies the job's `soft_timeout` and `aborts`.
        """
        deadline = time.monotonic() + timeout if timeout is not None else float("inf")
        thread_id, hard_limit = threading.get_ident(), deadline + HARD_MARGIN_SECONDS
        armed = _Armed(held, deadline, hard_limit, aborts=policy is not None and policy.aborts)
        if armed.started is not None:
            armed.started.held = held
        if policy is not None and policy.soft_timeout is not None:
            seconds, armed.soft_exception = policy.soft_timeout
            armed.soft_deadline = time.monotonic() + seconds
        with self._lock:
            if timeout is not None and self._limits is not None:
                self._limits.publish(thread_id, held, hard_limit)
            self._armed[thread_id] = armed
        if min(deadline, armed.soft_deadline) < float("inf"):
            _watch.set(self)

    def shift(self, seconds: float) -> None:
        """Move the time limits of this thread's job, unless it has already been told to stop."""
        with self._lock:
            if (armed := self._armed.get(thread_id := threading.get_ident())) and not armed.raised:
                armed.deadline += seconds
                armed.soft_deadline += seconds
                armed.hard_limit += seconds
                self._postpone(thread_id, armed.hard_limit)

    def disarm(self) -> None:
        """
        Stop enforcing the timeout of this thread's job.

        A timeout or cancellation exception that was already on its way may still be raised from this call.
        """
        thread_id = threading.get_ident()
        pending: BaseException | None = None
        while thread_id in self._armed:
            try:
                with self._lock:
                    if self._limits is not None:
                        self._limits.withdraw(thread_id)
                    self._armed.pop(thread_id, None)
            except BaseException as error:  # A soft timeout can have any class.
                pending = error
        self._raise_in(thread_id, None)
        interrupts.end_run(thread_id)
        scope.finish()
        if pending is not None:
            raise pending

    def force(self, job: Delivery) -> None:
        """
        Raise JobCancelled in the job's sync function if it is running, and give it `HARD_MARGIN_SECONDS` to stop.

        This also works for a job for which `arm` was not called. `job.interrupt` must already be set, so that its
        thread calls `disarm_forced`.
        """
        with self._lock:
            if not (thread_id := job.thread):
                return
            armed, now = self._armed.get(thread_id), time.monotonic()
            if armed is None:
                started = scope.of_thread(thread_id, job.started_at)
                armed = self._armed[thread_id] = _Armed(job, now, float("inf"), started=started)
            job.cancel_seen = True
            armed.deadline = min(armed.deadline, now)
            armed.hard_limit = min(armed.hard_limit, now + HARD_MARGIN_SECONDS)
            if not armed.raised:
                self._stop(thread_id, armed, JobCancelled)

    def disarm_forced(self) -> None:
        """
        Stop enforcing this thread's time limits, as `disarm` does.

        First wait for any `force` call in another thread, which may still be setting those limits to cancel the job.
        """
        with self._lock:
            pass
        self.disarm()

    @contextlib.contextmanager
    def awaiting(self, held: LeasedWork, timeout: float | None, armed: Callable[[], None]) -> Iterator[None]:
        """
        End the process if a `with` block runs far past its timeout, without raising in its thread at the timeout.

        The process is ended if the block runs `HARD_MARGIN_SECONDS` seconds past `timeout`. `armed` is called once that
        time limit is set.
        """
        if timeout is None:
            yield
            return
        deadline = time.monotonic() + timeout
        with self._lock:
            if self._limits is not None:
                self._limits.publish(held, held, deadline + HARD_MARGIN_SECONDS)
            self._awaited[held] = _Timed(held, deadline, deadline + HARD_MARGIN_SECONDS)
        try:
            _watches_of_coroutines[held] = self
            armed()
            yield
        finally:
            _watches_of_coroutines.pop(held, None)
            with self._lock:
                if self._limits is not None:
                    self._limits.withdraw(held)
                self._awaited.pop(held, None)

    def extend(self, held: LeasedWork, hard_limit: float) -> None:
        """Move the hard limit of an `awaiting` block to the monotonic time `hard_limit`, if that is later."""
        with self._lock:
            run = self._awaited.get(held)
            if run is not None and not run.stuck and run.hard_limit < hard_limit:
                run.hard_limit = hard_limit
                self._postpone(held, hard_limit)

    def reprieve(self, now: float) -> None:
        """
        Give each job that is past its timeout another `HARD_MARGIN_SECONDS` seconds to stop, at most once per run.

        Call this after the process was suspended, because its jobs could not react to their timeouts meanwhile.
        """
        with self._lock:
            for key, run in self._timed():
                if run.deadline <= now and not (run.reprieved or run.stuck):
                    run.reprieved, run.hard_limit = True, max(run.hard_limit, now + HARD_MARGIN_SECONDS)
                    self._postpone(key, run.hard_limit)

    def interrupt(self, now: float) -> list[LeasedWork]:
        """
        Interrupt the threads whose jobs timed out or lost their lease.

        Return the jobs that are past their hard limit, which only ending the process can stop.
        """
        with self._lock:
            stuck = []
            for key, run in self._timed():
                if run.hard_limit <= now:
                    stuck.append(run.held)
                    if not run.stuck:
                        run.stuck = True
                        self._postpone(key, now + EXIT_SECONDS)
            for thread, armed in self._armed.items():
                if interrupts.break_off_if_overdue(thread, now):
                    armed.stop_started()
                self._interrupt_if_due(thread, armed, now)
        return stuck

    def _interrupt_if_due(self, thread: int, armed: _Armed, now: float) -> None:
        if not aborting.may_be_lost(armed.held):
            armed.abort_at = float("inf")
        if armed.abort_at <= now:
            # Repeat it, because failing cleanup code can replace it with an error that the job catches.
            armed.abort_at = now + HARD_MARGIN_SECONDS
            if aborting.must_abort(armed.held):
                self._stop(thread, armed, Aborted)
        elif armed.stuck or armed.raised:
            return
        elif armed.deadline <= now:
            self._stop(thread, armed, TaskTimeout)
        elif armed.is_lost and armed.abort_at == float("inf"):
            armed.abort_at = now + HARD_MARGIN_SECONDS
            self._stop(thread, armed, TaskSuperseded)
            armed.raised = armed.aborts or aborting.is_gone(armed.held)  # A run that may go on keeps its timeout.
        elif armed.soft_exception is not None and armed.soft_deadline <= now:
            armed.soft_deadline = float("inf")
            interrupts.send(thread, armed.soft_exception, self._raise_in)
            armed.stop_started()

    def stuck(self) -> dict[LeasedWork, float]:
        """Return the running jobs that `interrupt` has found past their hard limit, each with that limit."""
        with self._lock:
            return {run.held: run.hard_limit for _, run in self._timed() if run.stuck}

    def delay_kill(self, now: float) -> None:
        """Keep the supervisor from killing this process for its stuck jobs during the next `EXIT_SECONDS`."""
        with self._lock:
            for key, run in self._timed():
                if run.stuck:
                    self._postpone(key, now + EXIT_SECONDS)

    def next_deadline(self) -> float:
        """Return the monotonic time at which `interrupt` must next be called."""
        with self._lock:
            of_threads = [armed.next_deadline for armed in self._armed.values()]
            of_coroutines = [run.hard_limit for run in self._awaited.values()]
            return min([interrupts.next_break_off(), *of_threads, *of_coroutines])

    def _stop(self, thread: int, armed: _Armed, interrupt: type[BaseException]) -> None:
        self.has_stopped_a_run = True
        armed.raised = True
        armed.soft_deadline = float("inf")
        interrupts.send(thread, Aborted if armed.aborts else interrupt, self._raise_in)
        armed.stop_started()

    def _raise_in(self, thread: int, exception: type[BaseException] | None) -> None:
        """Raise `exception` in a thread soon. None withdraws an exception that has not been raised yet."""
        _raise_in(thread, exception)

    def _timed(self) -> list[tuple[object, _Timed]]:
        return [*self._armed.items(), *self._awaited.items()]

    def _postpone(self, key: object, due_at: float) -> None:
        if self._limits is not None:
            self._limits.postpone(key, due_at)


class SignalWatch(TimeoutWatch):
    """
    Interrupts the main thread of a child of the process pool with a signal, which also ends a blocking call.

    The worker process enforces the hard limit, by killing the child.
    """

    def __init__(self, number: signal.Signals) -> None:
        super().__init__()
        self._number = number
        self._pending: type[BaseException] | None = None
        signal.signal(number, self._on_signal)

    def interrupt(self, now: float) -> list[LeasedWork]:
        """Also repeat an unanswered signal. One that arrives just before a blocking call does not end that call."""
        if self._pending is not None:
            signal.pthread_kill(threading.main_thread().ident or 0, self._number)
        return super().interrupt(now)

    def times_out_at(self) -> float:
        """Return the monotonic time of the running job's timeout."""
        with self._lock:
            return min((run.deadline for _, run in self._timed()), default=float("inf"))

    def _raise_in(self, thread: int, exception: type[BaseException] | None) -> None:
        self._pending = exception
        if exception is not None:
            signal.pthread_kill(thread, self._number)

    def _on_signal(self, number: int, frame: FrameType | None) -> None:
        pending, self._pending = self._pending, None
        if pending is not None:
            raise pending
        # The worker process signals a child that is overdue. A C call that checks for signals, such as a regular
        # expression, then releases the GIL here, so that the thread which calls `interrupt()` can run.
        time.sleep(0.001)


class QueryGuard:
    """
    Aborts a lost run's call in `sync_to_async()` or an executor at its next query, because no interrupt reaches it.

    Like the run's own thread, the call gets `HARD_MARGIN_SECONDS` to clean up, and again after each `Aborted`.
    """

    def __init__(self, started: scope.Scope) -> None:
        self._started = started
        self._margin_began = time.monotonic()
        self._noticed_at: float | None = None

    @contextlib.contextmanager
    def applied(self) -> Iterator[None]:
        """Guard this thread's queries during the block."""
        outer = scope.thread_state.query_guard
        try:
            scope.thread_state.query_guard = self._check
            yield
        finally:
            scope.thread_state.query_guard = outer

    def _check(self) -> None:
        held = self._started.held
        if held is None or not held.superseded:
            return
        now = time.monotonic()
        self._noticed_at = self._noticed_at or self._started.stopped_at or now
        if not aborting.must_abort(held):
            self._margin_began = now
        elif now >= max(self._margin_began, self._noticed_at) + HARD_MARGIN_SECONDS:
            self._margin_began = now
            raise Aborted


def allow_until(held: LeasedWork, moment: float) -> None:
    """Let a run whose coroutine has ended wait until the monotonic time `moment` without reaching its hard limit."""
    if (watch := _watches_of_coroutines.get(held)) is not None:
        watch.extend(held, moment + HARD_MARGIN_SECONDS)


def aborting_queries(held: LeasedWork) -> contextlib.AbstractContextManager[None]:
    """Apply a `QueryGuard` to this thread, while it waits for a coroutine and runs its `sync_to_async()` calls."""
    if (started := scope.current()) is None:
        return contextlib.nullcontext()
    started.held = held
    return QueryGuard(started).applied()


@contextlib.contextmanager
def paused() -> Iterator[None]:
    """Do not count the block towards the time limits of this thread's job. A forced cancellation still interrupts it."""
    if (watch := _watch.get()) is None:
        yield
        return
    began = time.monotonic()
    watch.shift(PAUSE_SECONDS)
    token = _watch.set(None)  # A nested block must not add its time again.
    try:
        yield
    finally:
        _watch.reset(token)
        watch.shift(time.monotonic() - began - PAUSE_SECONDS)


def _raise_in(thread: int, exception: type[BaseException] | None) -> None:
    ctypes.pythonapi.PyThreadState_SetAsyncExc(
        ctypes.c_ulong(thread), ctypes.py_object(exception) if exception else None
    )
