"""
Stop a sync job that exceeds its timeout, loses its lease or is cancelled by force, by raising an exception in its thread.

Such an exception, an interrupt, appears at the thread's next bytecode. That can be on any line of the job or of this module,
but not inside a C function. A job's thread allows interrupts from `TimeoutWatch.arm()` until `disarm()`, and another thread
keeps calling `interrupt()`, which sends those that are due. A timeout fails the attempt even if the job catches it, unless
the job then passes its work on (`continuations.py`).

A job that is still running at its hard limit, `HARD_MARGIN_SECONDS` after its timeout, is stuck: only ending the process
can stop it. The supervisor knows these limits too, because C code that holds the GIL blocks the thread that enforces them.

A lost lease sets no hard limit, because ending the process would hit other jobs. A run that catches `TaskSuperseded` and
goes on gets `Aborted` every `HARD_MARGIN_SECONDS` instead, unless `aborting.py` spares it. All times are monotonic.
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

from django_pgbus.exceptions import JobCancelled, TaskSuperseded, TaskTimeout
from django_pgbus.runtime.execution import aborting, continuations, scope
from django_pgbus.runtime.execution.aborting import LeasedWork
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.tasks.policy import Policy
from django_pgbus.utils import interrupts
from django_pgbus.utils.locking import InterruptSafeLock

HARD_MARGIN_SECONDS: Final = 10.0
TIME_TO_EXIT_SECONDS: Final = 10.0
INTERRUPTS: Final = (TaskTimeout, TaskSuperseded, JobCancelled)
PAUSE_SECONDS: Final = 1e7  # `paused()` puts a job's limits out of reach by moving them this far, about four months
NEVER: Final = float("inf")
CAUGHT_TIMEOUT: Final = "The function caught its timeout and returned, so its work may be incomplete."

# The watch whose limits `paused()` moves. It is None if the job has no time limit, or is paused already.
_pausable_watch: Final[ContextVar[TimeoutWatch | None]] = ContextVar("pgbus_timeout_watch", default=None)
# The watch of each run that is inside `TimeoutWatch.under_hard_limit()`, for `allow_until()`.
_watches_of_coroutines: Final[dict[LeasedWork, TimeoutWatch]] = {}


class Aborted(BaseException):
    """
    The interrupt that `except Exception` does not catch.

    It can follow a `TaskSuperseded` that has not ended the run. With `Policy.aborts`, it replaces all `INTERRUPTS`.
    """

    def reason(self, job: Delivery) -> BaseException:
        """
        Return the ordinary interrupt that says why the job was aborted, with the same traceback.

        Only an exception's class can be sent to another thread, so the reason has to be read from the job.
        """
        # Even a lease that is valid now can be the reason, because it may have been renewed just after the abort was sent.
        if aborting.may_have_been_aborted(job):
            return TaskSuperseded().with_traceback(self.__traceback__)
        if job.cancel_seen:
            return JobCancelled().with_traceback(self.__traceback__)
        return TaskTimeout().with_traceback(self.__traceback__)


class HardLimits(Protocol):
    """
    The shared memory from which the supervisor reads each job's hard limit: the time at which to kill its process.

    `key` identifies a run: it is the thread's id for a sync function, and `held` for a coroutine. See
    `worker/shared_memory.py`.
    """

    def publish(self, key: object, held: object, due_at: float) -> None:
        """Tell the supervisor when to kill the process if the job that begins in this thread is still running."""

    def postpone(self, key: object, due_at: float) -> None:
        """Move the time at which the supervisor kills the process for this job."""

    def withdraw(self, key: object) -> None:
        """Remove a job's hard limit, so that the supervisor no longer kills the process for that job."""


@dataclass(slots=True)
class _TimedRun:
    held: LeasedWork
    deadline: float
    hard_limit: float
    was_reprieved: bool = False  # The hard limit was moved once, because the process had been suspended.
    is_stuck: bool = False


@dataclass(slots=True)
class _ArmedRun(_TimedRun):
    """The run of a sync function, whose thread may be interrupted."""

    was_told_to_stop: bool = False
    got_task_timeout: bool = False
    transaction_depth: int = 0  # before the function began, if the run has a timeout
    # The programs and SQL statements that the run has started. None outside a worker's job threads.
    run_scope: scope.Scope | None = field(default_factory=scope.current)
    # If set, the run gets `Aborted` in place of each of the `INTERRUPTS`, so that `except Exception` cannot keep it going.
    always_aborts: bool = False
    # A soft timeout raises `soft_exception` once. The job may catch it and go on until `deadline`.
    soft_deadline: float = NEVER
    soft_exception: type[Exception] | None = None
    # When the next `Aborted` is due. It is NEVER unless the run was interrupted for a lost lease.
    abort_at: float = NEVER

    @property
    def next_deadline(self) -> float:
        """Return the time at which this run next needs an interrupt, or becomes stuck."""
        if self.was_told_to_stop:  # No timeout follows an interrupt that should end the run.
            return min(self.hard_limit, self.abort_at)
        return min(self.deadline, self.soft_deadline, self.abort_at)

    @property
    def was_told_of_lost_lease(self) -> bool:
        return self.abort_at != NEVER

    @property
    def must_stop_for_lease(self) -> bool:
        if self.always_aborts:
            # The job is not meant to catch `Aborted`, so even its first interrupt needs the stricter condition: the
            # lease is known to be lost, or the run holds a key that forbids an overlap.
            return aborting.must_abort(self.held)
        # A job can catch `TaskSuperseded`, so it is enough that another worker may have taken over an overdue lease.
        return aborting.may_be_repeated(self.held)

    def stop_programs_and_statements(self) -> None:
        """
        Start to terminate the programs and SQL statements that the run has at this moment.

        Call this only after interrupting the thread. Otherwise the job could see a program exit, and carry on as if
        that had finished normally.
        """
        if self.run_scope is not None:
            self.run_scope.stop(again=True)  # Also stop what the run has started since an earlier interrupt.


class TimeoutWatch:
    """
    Tracks the deadlines of running jobs, and interrupts a job's thread between `arm` and `disarm`.

    A coroutine is cancelled by its event loop instead, and only its hard limit is enforced here. That catches a coroutine
    that ignores the cancellation or blocks the loop.
    """

    def __init__(self, limits: HardLimits | None = None) -> None:
        # Once this is set, a child of the process pool exits after its job, because that job's threads may still be working.
        self.has_stopped_a_run = False
        self._limits = limits  # None if no supervisor reads the hard limits
        # Guards both dicts. Interrupts are sent under it, so none is sent to a thread that has left `_armed`.
        self._lock = InterruptSafeLock()
        self._armed: dict[int, _ArmedRun] = {}  # by thread id
        self._awaited: dict[LeasedWork, _TimedRun] = {}  # the runs inside `under_hard_limit()`

    def arm(self, held: LeasedWork, timeout: float | None = None, policy: Policy | None = None) -> None:
        """
        Allow this thread to be interrupted after `timeout` seconds, or when `held` loses its lease.

        `policy` supplies the job's `soft_timeout` and `aborts`. An interrupt can arrive before this returns, so call it
        inside the `try` whose `finally` calls `disarm()`. For a coroutine, use `under_hard_limit()`.
        """
        deadline = time.monotonic() + timeout if timeout is not None else NEVER
        hard_limit = deadline + HARD_MARGIN_SECONDS
        thread_id = threading.get_ident()

        run = _ArmedRun(held, deadline, hard_limit, always_aborts=policy is not None and policy.aborts)
        if timeout is not None:
            run.transaction_depth = continuations.transaction_depth()
        if run.run_scope is not None:
            run.run_scope.held = held  # The job's calls in other threads check the lease through the scope.
        if policy is not None and policy.soft_timeout is not None:
            soft_seconds, run.soft_exception = policy.soft_timeout
            run.soft_deadline = time.monotonic() + soft_seconds

        with self._lock:
            if timeout is not None and self._limits is not None:
                # Have the supervisor kill this process at the hard limit, in case no thread here can act by then.
                self._limits.publish(thread_id, held, hard_limit)
            self._armed[thread_id] = run

        if min(deadline, run.soft_deadline) < NEVER:
            _pausable_watch.set(self)

    def shift(self, seconds: float) -> None:
        """Move the time limits of this thread's job by `seconds`, unless it has already been told to stop."""
        with self._lock:
            thread_id = threading.get_ident()
            run = self._armed.get(thread_id)
            if run is not None and not run.was_told_to_stop:
                run.deadline += seconds
                run.soft_deadline += seconds
                run.hard_limit += seconds
                self._move_supervisor_kill(thread_id, run.hard_limit)

    def raise_if_timed_out(self) -> None:
        """Call this when the function has returned, before `disarm()`. One that caught its timeout may have skipped work."""
        run = self._armed.get(threading.get_ident())
        if run is None or not run.got_task_timeout:
            return
        if not continuations.has_stored_one(run.held, run.transaction_depth):
            raise TaskTimeout(CAUGHT_TIMEOUT)

    def disarm(self) -> None:
        """
        Stop enforcing the timeout of this thread's job.

        An interrupt that was already on its way may still be raised from this method, and can cut it short. The caller
        must then call it again.
        """
        thread_id = threading.get_ident()

        # Say the job returns just as it times out. The interrupt can then arrive here, while this thread waits for the
        # lock. Try again and raise it at the end, or the run would stay armed and its hard limit would end the process.
        late_interrupt: BaseException | None = None
        while thread_id in self._armed:
            try:
                with self._lock:
                    if self._limits is not None:
                        self._limits.withdraw(thread_id)
                    self._armed.pop(thread_id, None)
            except BaseException as error:  # A soft timeout can have any class.
                late_interrupt = error

        # Withdraw an interrupt that was sent but has not been raised, so that it cannot hit this thread's next job.
        self._raise_in(thread_id, None)
        # Also drop one that was waiting for the thread to finish logging, and free any lock of `logging` that an interrupt
        # has left.
        interrupts.end_run(thread_id)
        scope.finish()  # A stopped job's programs and statements must not overlap its retry.

        if late_interrupt is not None:
            raise late_interrupt

    def force(self, job: Delivery) -> None:
        """
        Raise JobCancelled in the job's sync function if it is running, and give it `HARD_MARGIN_SECONDS` to stop.

        This also works for a job for which `arm` was not called. `job.interrupt` must already be set, so that the
        job's thread calls `disarm_forced` when its function ends.
        """
        with self._lock:
            thread_id = job.thread
            if not thread_id:  # No thread is inside the job's sync function.
                return

            run = self._armed.get(thread_id)
            now = time.monotonic()
            if run is None:
                # A job without a timeout or rules (such as a concurrency limit) does not arm its thread, so do that on its
                # behalf. Its hard limit is set below.
                run_scope = scope.of_thread(thread_id, job.started_at)
                run = _ArmedRun(job, deadline=now, hard_limit=NEVER, run_scope=run_scope)
                self._armed[thread_id] = run

            job.cancel_seen = True  # If the job catches the interrupt and returns, that is not a success.
            # Treat the job as if it had timed out now, so that it becomes stuck if it does not stop.
            run.deadline = min(run.deadline, now)
            run.hard_limit = min(run.hard_limit, now + HARD_MARGIN_SECONDS)
            if not run.was_told_to_stop:  # A second interrupt would only break the job's cleanup code.
                self._tell_to_stop(thread_id, run, JobCancelled)

    def disarm_forced(self) -> None:
        """
        Do the same as `disarm`, for a job that was cancelled by force.

        `force` may be about to arm this thread from another one. `disarm` would find nothing to remove yet, and the
        thread would be interrupted after its job. So first wait for the lock, which `force` holds throughout.
        """
        with self._lock:
            pass
        self.disarm()

    @contextlib.contextmanager
    def under_hard_limit(
        self, held: LeasedWork, timeout: float | None, wake_watch: Callable[[], None]
    ) -> Iterator[None]:
        """
        End the process if a `with` block runs `HARD_MARGIN_SECONDS` past `timeout`.

        Unlike `arm()`, this sends no interrupt, because the thread of an event loop also runs other jobs. The thread that
        enforces the hard limit learns of it only through `wake_watch()`.
        """
        if timeout is None:
            yield
            return

        deadline = time.monotonic() + timeout
        hard_limit = deadline + HARD_MARGIN_SECONDS
        with self._lock:
            if self._limits is not None:
                # Coroutines share a thread, so `held` is also the key, where a sync function has its thread's id.
                self._limits.publish(held, held, hard_limit)
            self._awaited[held] = _TimedRun(held, deadline, hard_limit)

        try:
            _watches_of_coroutines[held] = self
            wake_watch()
            yield
        finally:
            _watches_of_coroutines.pop(held, None)
            with self._lock:
                if self._limits is not None:
                    self._limits.withdraw(held)
                self._awaited.pop(held, None)

    def extend(self, held: LeasedWork, hard_limit: float) -> None:
        """Move the hard limit of an `under_hard_limit()` block, but never to an earlier time."""
        with self._lock:
            run = self._awaited.get(held)
            if run is None or run.is_stuck:  # The block has ended, or the process is already ending because of it.
                return

            if run.hard_limit < hard_limit:
                run.hard_limit = hard_limit
                self._move_supervisor_kill(held, hard_limit)

    def reprieve(self, now: float) -> None:
        """
        Give each job that is past its timeout another `HARD_MARGIN_SECONDS` seconds to stop, at most once per run.

        Call this after the process was suspended, because its jobs could not react to their timeouts meanwhile.
        """
        with self._lock:
            for key, run in self._all_runs():
                has_timed_out = run.deadline <= now
                # It is too late for a stuck run: the process has already begun to end.
                if has_timed_out and not run.was_reprieved and not run.is_stuck:
                    run.was_reprieved = True
                    run.hard_limit = max(run.hard_limit, now + HARD_MARGIN_SECONDS)
                    self._move_supervisor_kill(key, run.hard_limit)

    def interrupt(self, now: float) -> list[LeasedWork]:
        """
        Interrupt the threads whose jobs timed out or lost their lease.

        Return the jobs that are past their hard limit, which only ending the process can stop.
        """
        with self._lock:
            stuck_work = []
            for key, timed_run in self._all_runs():
                if timed_run.hard_limit <= now:
                    stuck_work.append(timed_run.held)
                    if not timed_run.is_stuck:
                        # This process has noticed the job itself, so give it time to exit before it is killed.
                        timed_run.is_stuck = True
                        self._move_supervisor_kill(key, now + TIME_TO_EXIT_SECONDS)

            for thread_id, run in self._armed.items():
                # An earlier interrupt waits while the thread is logging. If the logging is broken off for taking too long,
                # also stop what it has started since, such as a log handler's query.
                if interrupts.break_off_if_overdue(thread_id, now):
                    run.stop_programs_and_statements()
                self._interrupt_if_due(thread_id, run, now)
        return stuck_work

    def _interrupt_if_due(self, thread_id: int, run: _ArmedRun, now: float) -> None:
        """Send a thread the most urgent interrupt that is due, if any. The caller holds the lock."""
        # Say the lease was overdue while the database restarted, and has since been renewed. The run may then go on, so
        # call off its `Aborted`.
        if not aborting.may_be_lost(run.held):
            run.abort_at = NEVER

        if run.abort_at <= now:
            # The run was interrupted for a lost lease, and is still running. Keep repeating `Aborted`, because failing
            # cleanup code can replace it with an error that the job catches.
            run.abort_at = now + HARD_MARGIN_SECONDS
            # A lease that is only overdue may yet be renewed. Such a run is spared, unless its key forbids an overlap.
            if aborting.must_abort(run.held):
                self._tell_to_stop(thread_id, run, Aborted)
            return

        if run.is_stuck or run.was_told_to_stop:  # Another interrupt would only break the job's cleanup code.
            return

        if run.deadline <= now:
            run.got_task_timeout = not run.always_aborts
            continuations.note_timeout(run.held)
            self._tell_to_stop(thread_id, run, TaskTimeout)
            return

        if run.must_stop_for_lease and not run.was_told_of_lost_lease:
            run.abort_at = now + HARD_MARGIN_SECONDS
            self._tell_to_stop(thread_id, run, TaskSuperseded)
            # `_tell_to_stop()` has set this flag, which turns the timeout off. But if the lease is only overdue, a job may
            # catch `TaskSuperseded` and never be aborted. Such a job must still time out, so it gets False again.
            run.was_told_to_stop = run.always_aborts or aborting.is_gone(run.held)
            return

        if run.soft_exception is not None and run.soft_deadline <= now:
            # A soft timeout is raised once. The job may catch it and go on, so it does not count as told to stop.
            run.soft_deadline = NEVER
            interrupts.send(thread_id, run.soft_exception, self._raise_in)
            run.stop_programs_and_statements()

    def stuck(self) -> dict[LeasedWork, float]:
        """Return the running jobs that `interrupt` has found past their hard limit, each with that limit."""
        with self._lock:
            return {run.held: run.hard_limit for _, run in self._all_runs() if run.is_stuck}

    def delay_kill(self, now: float) -> None:
        """Keep the supervisor from killing this process for its stuck jobs during the next `TIME_TO_EXIT_SECONDS`."""
        with self._lock:
            for key, run in self._all_runs():
                if run.is_stuck:
                    self._move_supervisor_kill(key, now + TIME_TO_EXIT_SECONDS)

    def next_deadline(self) -> float:
        """Return the monotonic time at which `interrupt` must next be called."""
        with self._lock:
            thread_deadlines = [run.next_deadline for run in self._armed.values()]
            coroutine_deadlines = [run.hard_limit for run in self._awaited.values()]
            # `interrupt` also breaks off logging that has held up an interrupt for too long.
            logging_deadline = interrupts.next_break_off()
            return min([logging_deadline, *thread_deadlines, *coroutine_deadlines])

    def _tell_to_stop(self, thread_id: int, run: _ArmedRun, interrupt: type[BaseException]) -> None:
        """Send an interrupt that should end the run, and stop the program or statement that it may be waiting for."""
        self.has_stopped_a_run = True
        run.was_told_to_stop = True
        run.soft_deadline = NEVER  # A soft timeout must not break the job's cleanup code.
        interrupts.send(thread_id, Aborted if run.always_aborts else interrupt, self._raise_in)
        run.stop_programs_and_statements()

    def _raise_in(self, thread_id: int, exception: type[BaseException] | None) -> None:
        """
        Raise `exception` in a thread soon. None withdraws an exception that has not been raised yet.

        `SignalWatch` overrides this to use a signal.
        """
        _raise_in(thread_id, exception)

    def _all_runs(self) -> list[tuple[object, _TimedRun]]:
        """Return the sync and async runs, each after the key under which the supervisor knows its hard limit."""
        return [*self._armed.items(), *self._awaited.items()]

    def _move_supervisor_kill(self, key: object, kill_at: float) -> None:
        if self._limits is not None:
            self._limits.postpone(key, kill_at)


class SignalWatch(TimeoutWatch):
    """
    Interrupts the main thread of a child of the process pool with a signal, which also ends a blocking operation.

    The worker process enforces the hard limit, by killing the child.
    """

    def __init__(self, signal_number: signal.Signals) -> None:
        super().__init__()
        self._signal_number = signal_number
        self._pending_interrupt: type[BaseException] | None = None
        signal.signal(signal_number, self._on_signal)

    def interrupt(self, now: float) -> list[LeasedWork]:
        """Do the same as `TimeoutWatch.interrupt()`, and repeat the signal if its handler has not run yet."""
        # Say the signal arrived just before the job began to block, as in a read. Then it has not ended that read, and
        # Python cannot run the handler until the read returns. Another signal ends it.
        if self._pending_interrupt is not None:
            main_thread_id = threading.main_thread().ident or 0  # It is never None, although its type allows that.
            signal.pthread_kill(main_thread_id, self._signal_number)
        return super().interrupt(now)

    def times_out_at(self) -> float:
        """Return NEVER if no job is running, or if the job has no timeout."""
        with self._lock:
            return min((run.deadline for _, run in self._all_runs()), default=NEVER)

    def _raise_in(self, thread_id: int, exception: type[BaseException] | None) -> None:
        """Have `_on_signal()` raise `exception` in the main thread. None withdraws one that it has not raised yet."""
        self._pending_interrupt = exception
        if exception is not None:
            signal.pthread_kill(thread_id, self._signal_number)

    def _on_signal(self, signal_number: int, frame: FrameType | None) -> None:
        """Raise the pending interrupt, once. Python calls this in the main thread, in the middle of the job's code."""
        interrupt, self._pending_interrupt = self._pending_interrupt, None
        if interrupt is not None:
            raise interrupt

        # The worker process also sends this signal, to a child whose job should have been interrupted by now. Say the
        # job is in a long regular expression, which holds the GIL but runs signal handlers. Sleeping releases the GIL, so
        # that the thread which calls `interrupt()` can run.
        time.sleep(0.001)


class QueryGuard:
    """
    Aborts a lost run's call in `sync_to_async()` or an executor at its next query, because no interrupt reaches it.

    Like the run's own thread, the call gets `HARD_MARGIN_SECONDS` to clean up, and again after each `Aborted`.
    """

    def __init__(self, run_scope: scope.Scope) -> None:
        self._run_scope = run_scope
        self._cleanup_began_at = time.monotonic()  # the earliest time from which the call's time to clean up counts
        self._lease_lost_at: float | None = None  # set by the first query after the loss

    @contextlib.contextmanager
    def applied(self) -> Iterator[None]:
        """Have `runtime/isolation/interception.py` check the lease before each query of this thread during the block."""
        outer_guard = scope.thread_state.query_guard
        try:
            scope.thread_state.query_guard = self._abort_if_due
            yield
        finally:
            scope.thread_state.query_guard = outer_guard

    def _abort_if_due(self) -> None:
        """Raise `Aborted` instead of a query, if the lease is lost and the call has had its time to clean up."""
        held = self._run_scope.held  # None for a run that may finish without its lease
        if held is None or not held.superseded:  # The lease has never been lost or overdue.
            return

        now = time.monotonic()
        if self._lease_lost_at is None:
            # Count from the stop of the run. If nothing has stopped it yet, count from this query.
            self._lease_lost_at = self._run_scope.first_stopped_at or now

        if not aborting.must_abort(held):
            # The run may go on, for example because its lease was renewed. A later loss gets the full time again.
            self._cleanup_began_at = now
            return

        cleanup_ends_at = max(self._cleanup_began_at, self._lease_lost_at) + HARD_MARGIN_SECONDS
        if now >= cleanup_ends_at:
            self._cleanup_began_at = now  # The `finally` blocks that `Aborted` reaches may run queries too.
            raise Aborted


def allow_until(held: LeasedWork, moment: float) -> None:
    """Let a run whose coroutine has ended wait until the monotonic time `moment` without reaching its hard limit."""
    watch = _watches_of_coroutines.get(held)
    if watch is not None:  # A run without a timeout has no hard limit.
        watch.extend(held, moment + HARD_MARGIN_SECONDS)


def abort_calls(run_scope: scope.Scope) -> None:
    """
    Raise `Aborted` in a run's calls in executors, and stop its statements and programs.

    Use this only just before the exit of the process. The calls may be those of a shared client, and an interrupt that
    comes too late for its call ends the executor's thread.
    """
    # Spare the calling thread, because async_to_sync() runs a sync decorator's event loop in an executor too.
    for thread_id in run_scope.executor_thread_ids - {threading.get_ident()}:
        interrupts.send(thread_id, Aborted, _raise_in)
    run_scope.stop(again=True)


def aborting_queries(held: LeasedWork) -> contextlib.AbstractContextManager[None]:
    """
    Return a context manager under which this thread's queries raise `Aborted` some time after `held` loses its lease.

    Use it while the thread waits for a coroutine. The thread is not armed then, but runs the `sync_to_async()` calls.
    """
    run_scope = scope.current()
    if run_scope is None:  # Nothing checks queries outside a worker's job threads.
        return contextlib.nullcontext()

    run_scope.held = held  # The guard reads the lease from the scope.
    return QueryGuard(run_scope).applied()


@contextlib.contextmanager
def paused() -> Iterator[None]:
    """Do not count the block towards the time limits of this thread's job. A forced cancellation still interrupts it."""
    watch = _pausable_watch.get()
    if watch is None:  # The job has no time limit, or an outer block has paused it.
        yield
        return

    # The block's duration is not known yet. So move the limits out of reach, and afterwards back to where they were
    # plus that duration.
    began = time.monotonic()
    watch.shift(PAUSE_SECONDS)
    reset_token = _pausable_watch.set(None)  # A nested block must not add its time again.
    try:
        yield
    finally:
        _pausable_watch.reset(reset_token)
        watch.shift(time.monotonic() - began - PAUSE_SECONDS)


def _raise_in(thread_id: int, exception: type[BaseException] | None) -> None:
    """
    Ask the interpreter to raise `exception` in a thread, through a function that only CPython's C API offers.

    This returns at once, and the thread raises the exception when it next runs Python code. A thread has at most one
    such pending exception: another replaces it, and None (NULL in C) withdraws it.
    """
    ctypes.pythonapi.PyThreadState_SetAsyncExc(
        ctypes.c_ulong(thread_id), None if exception is None else ctypes.py_object(exception)
    )
