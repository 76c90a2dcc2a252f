"""
The process pool, as the worker process sees it. `child.py` describes the other side.

A thread hands each job to an idle child and waits for its outcome, so that a large message or a child that holds its GIL
delays no other job. That thread also enforces the job's hard limit.
"""

from __future__ import annotations

import contextlib
import itertools
import math
import multiprocessing
import os
import pickle
import select
import signal
import threading
import time
from collections.abc import Callable
from typing import Any, Final

from django_pgbus.exceptions import TaskTimeout, WorkerLost
from django_pgbus.execution import killed, shortages, timeouts
from django_pgbus.execution.outcomes import Outcome
from django_pgbus.execution.stop_signal import StopSignal
from django_pgbus.joblogs import capturing
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.policy import Policy
from django_pgbus.worker.console import FLUSH_SECONDS
from django_pgbus.worker.pools import child as protocol
from django_pgbus.worker.pools.child import CHECK_SECONDS
from django_pgbus.worker.pools.template import Starter
from django_pgbus.worker.recycling import resident_memory_of
from django_pgbus.worker.supervisor import process_group

QUIET_SECONDS: Final = 1.0  # between two checks that have no news, and only show that the child is alive
START_SECONDS: Final = 300.0  # how long a child's start may take. Its hooks may load a large model.
STALLED_SECONDS: Final = 10.0  # how long a pool may have only starting children before the worker is not ready
EXIT_SECONDS: Final = 10.0  # how long a child gets for its shutdown hooks and its remaining threads
ABORT_MARGIN_SECONDS: Final = 1.0  # replaces `HARD_MARGIN_SECONDS` for a job that cannot catch its timeout
EXIT_CODE_SECONDS: Final = 1.0


class NotStarted(Exception):
    """The job has not reached a child."""


class Child:
    """The handle on one child. One thread at a time uses it."""

    def __init__(self, starter: Starter, index: int, predecessor: int | None) -> None:
        """Start the process, without waiting for it. Raise OSError if that fails."""
        self._starter, self.index = starter, index
        self._jobs, jobs = multiprocessing.Pipe()
        checks, self._checks = multiprocessing.Pipe(duplex=False)
        with jobs, checks:
            self._jobs.send((index, predecessor))
            self._process = starter.start(jobs, checks)
        self.pid = self._process.pid or 0
        self._arrival = select.poll()
        self._arrival.register(self._jobs, select.POLLIN)
        self.created_at = time.monotonic()
        self._is_ready = False
        self._is_checking = False  # a check is unanswered. Sending more could fill the pipe.
        self._last_check: protocol.Check | None = None
        self._repeat_check_at = 0.0
        self._memory = 0
        self.has_worked = False
        self.is_leaving = False

    @property
    def is_starting(self) -> bool:
        """Return whether the child has neither finished starting nor ended. Any thread may ask."""
        try:
            # Nothing reads a child's "ready" message before its first job.
            return not (self._jobs.poll() or self._is_ready)
        except (OSError, ValueError):  # Another thread has closed the channel.
            return False

    def wait_until_ready(self, job: Delivery) -> bool:
        """Return True once the child has started, or False if the job should no longer wait. Raises NotStarted."""
        deadline = time.monotonic() + START_SECONDS
        while not self._is_ready:
            try:
                message = self._receive(CHECK_SECONDS)
            except (EOFError, OSError):
                raise NotStarted(f"A child of the process pool ended while it started: it {self.kill()}.") from None
            if message is not None:
                self._is_ready = True
                self._starter.on_child_ready(threads=message[1])
            # Recycling is no reason to give up, because the next process may not live long enough either.
            if job.stop or StopSignal.received:
                return False
            if not self._is_ready and time.monotonic() > deadline:
                self.kill()
                raise NotStarted(f"A child of the process pool did not start within {START_SECONDS:.0f} s.")
        return True

    def run(self, job: Delivery, policy: Policy) -> Outcome | WorkerLost | TaskTimeout:
        """Return the job's outcome, or the error that says how the child has ended instead. Raises NotStarted."""
        try:
            self._jobs.send_bytes(pickle.dumps(protocol.assignment_of(job)))
            end = self._follow(job, ABORT_MARGIN_SECONDS if policy.aborts else timeouts.HARD_MARGIN_SECONDS)
        except ConnectionError:  # A socket reports this instead of its end if the peer has left data unread.
            raise NotStarted(f"A child of the process pool ended before its first job: it {self.kill()}.") from None
        except (EOFError, OSError):
            return WorkerLost(f"The job's process {self.kill()}.")
        self.has_worked = True
        if end is None:
            self.kill()
            return killed.timeout_error(time.monotonic() - job.started_at, was_forced=job.interrupt)
        self.is_leaving = end.is_last
        if end.is_stopped:
            self._wait_for_exit(FLUSH_SECONDS + 1)
            self.kill()
        outcome: Outcome = protocol.with_delivery(end.outcome, job)
        return outcome

    def _follow(self, job: Delivery, margin: float) -> protocol.End | None:
        """Serve the child until the run ends. Return None if it is still running `margin` seconds after it had to stop."""
        next_check = time.monotonic() + CHECK_SECONDS
        due_at = math.inf  # when the job is next to be interrupted
        times_out_at = math.inf
        forced_at = math.inf  # when this thread first saw a cancellation with `force=True`
        while True:
            match self._receive(next_check - time.monotonic()):
                case ("ended", packed):
                    end = protocol.End.unpacked(packed)
                    _apply(end.state, job)
                    return end
                case ("start", method):  # The child asks for the job's rate token.
                    self._jobs.send(getattr(job.start, method)())
                case (kind, state):
                    if kind == "checked":
                        self._is_checking = False
                    if state is None:  # The check has overtaken the job.
                        self._last_check = None
                    else:
                        _apply(state, job)
                        due_at = state.check_at
                        times_out_at = state.times_out_at
                        if due_at > time.monotonic():
                            next_check = min(next_check, due_at)
                case None:  # No message has arrived, and the next check is due.
                    now = time.monotonic()
                    if job.interrupt:
                        forced_at = min(forced_at, now)
                        job.cancel_seen = True
                    if now >= min(times_out_at, forced_at) + margin:
                        return None
                    self._check(job, is_overdue=now >= min(due_at, forced_at))
                    next_check = now + CHECK_SECONDS

    def _check(self, job: Delivery, *, is_overdue: bool) -> None:
        self._memory = resident_memory_of(self.pid) or self._memory
        if not self._is_checking:
            demand = (shortages.Demand.anyone, shortages.Demand.worker)
            check = protocol.Check(job.token, protocol.fields_for_child(job), demand)
            if check == self._last_check and not is_overdue and time.monotonic() < self._repeat_check_at:
                return
            self._last_check = check
            self._repeat_check_at = time.monotonic() + QUIET_SECONDS
            with contextlib.suppress(BrokenPipeError):  # The other channel shows how the child has ended.
                self._checks.send(check)
            self._is_checking = True
        elif self._process.exitcode is not None and not self._arrival.poll(0):
            raise EOFError  # A process that C code has forked keeps the channel open.
        elif is_overdue:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, protocol.INTERRUPT_SIGNAL)

    def _receive(self, seconds: float) -> Any:
        return self._jobs.recv() if self._arrival.poll(max(0.0, seconds) * 1000) else None

    def stop(self, seconds: float = EXIT_SECONDS) -> None:
        """Let the child exit in order. As with a worker process, the programs that have left its group keep running."""
        if self._jobs.closed:
            return
        with contextlib.suppress(OSError):
            self._jobs.send(None)
        self._wait_for_exit(seconds)
        self.kill(all_programs=False)

    def _wait_for_exit(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        with contextlib.suppress(EOFError, OSError):
            while self._receive(deadline - time.monotonic()) is not None:
                pass

    def kill(self, *, all_programs: bool = True) -> str:
        """End the child and its programs if they are running. Return how the child has ended, as a phrase."""
        self.is_leaving = True
        if self._process.exitcode is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGKILL)
        marker = process_group.marker_of(self._starter.setup.worker)
        process_group.end_programs(self.pid, process_group.marker_of_child(marker, self.pid) if all_programs else None)
        deadline = time.monotonic() + EXIT_CODE_SECONDS
        while (code := self._process.exitcode) is None and time.monotonic() < deadline and not self._starter.is_lost:
            time.sleep(0.005)
        self._jobs.close()
        self._checks.close()
        return _described(code, self._memory)


def _apply(state: protocol.State, job: Delivery) -> None:
    protocol.update(job, state.fields)
    job.progress = state.progress or job.progress
    if state.log:
        capturing.relay(job, state.log)
    for shortage, is_first in state.refusals:
        shortages.announce(shortage, is_first=is_first)


def _described(code: int | None, memory: int) -> str:
    if code is None:
        return "ended for an unknown reason"
    if code >= 0:
        return f"exited with code {code}"
    name = next((one.name for one in signal.Signals if one == -code), f"signal {-code}")
    if code != -signal.SIGKILL:
        return f"was killed by {name}"
    size = f", after it was last seen using {memory / (1 << 20):.0f} MiB" if memory else ""
    return f"was killed by {name}, which the kernel sends when memory runs out{size}"


class ProcessPool:
    """The children of one queue group. The caller's threads limit their number. The one that worked last goes first."""

    def __init__(self, starter: Starter) -> None:
        self._starter = starter
        self._idle: list[Child] = []
        self._leaving: set[Child] = set()
        self._is_draining = False
        self._indexes: dict[int, object] = {}  # those of the idle and the busy children
        self._children: set[Child] = set()  # the idle and the busy ones

    @property
    def ready(self) -> int:
        """Return how many idle children have certainly finished starting. They get the next jobs."""
        return sum(child.has_worked for child in self._idle.copy())

    @property
    def is_stalled(self) -> bool:
        """Return whether no job can run because every child is still starting, one of them for `STALLED_SECONDS`."""
        children = self._children.copy()
        is_overdue = any(time.monotonic() - child.created_at >= STALLED_SECONDS for child in children)
        return is_overdue and all(child.is_starting for child in children)

    def add_children(self, count: int) -> None:
        """Start children ahead of their jobs. If that fails, the next job tries again and reports the error."""
        with contextlib.suppress(OSError):
            for _ in range(count):
                self._idle.insert(0, self._new_child())
        if self._is_draining:  # The drain may have begun during a fork.
            self.stop_idle()

    def _new_child(self) -> Child:
        """Start a child with the lowest free index. Projects use it to choose a GPU, for example."""
        mine = object()  # setdefault() is atomic, so two threads cannot take one index.
        index = next(number for number in itertools.count() if self._indexes.setdefault(number, mine) is mine)
        predecessor = next((child.pid for child in self._leaving.copy() if child.index == index), None)
        try:
            child = Child(self._starter, index, predecessor)
        except BaseException:
            del self._indexes[index]
            raise
        self._children.add(child)
        return child

    def run(
        self, job: Delivery, policy: Policy, on_start: Callable[[], None]
    ) -> Outcome | WorkerLost | TaskTimeout | None:
        """Do as `Child.run()`. Return None if the job was stopped while it waited for a child to start."""
        while True:
            child, is_new = self._take()
            try:
                if not child.wait_until_ready(job):
                    return None
                on_start()
                return child.run(job, policy)
            except NotStarted:
                if is_new:  # An idle child may have ended long ago, which says nothing about the next one.
                    raise
            except BaseException:  # The child may be running the job.
                child.kill()
                raise
            finally:
                self._put_back(child)

    def _take(self) -> tuple[Child, bool]:
        """Return a child, and whether it was started just now."""
        with contextlib.suppress(IndexError):
            return self._idle.pop(), False
        try:
            return self._new_child(), True
        except OSError as error:
            raise NotStarted(f"A child of the process pool could not be started: {error}") from error

    def _put_back(self, child: Child) -> None:
        if child.is_leaving:
            self._stop(child)
            # Replace only a child that has worked, or one that cannot start would be replaced in a tight loop.
            if child.has_worked and not self._is_draining:
                self.add_children(1)
            return
        self._idle.append(child)
        if self._is_draining:
            self.stop_idle()

    def _stop(self, child: Child) -> None:
        def stop() -> None:
            try:
                child.stop()
            finally:
                self._leaving.discard(child)

        self._leaving.add(child)
        self._children.discard(child)
        del self._indexes[child.index]
        try:
            threading.Thread(target=stop, name="pgbus-stop-child", daemon=True).start()
        except RuntimeError:
            stop()

    def stop_idle(self) -> None:
        """Make the idle children exit, without waiting for them."""
        with contextlib.suppress(IndexError):
            while True:
                self._stop(self._idle.pop())

    def drain(self) -> None:
        """Make each child exit once it is idle."""
        self._is_draining = True
        self.stop_idle()

    @property
    def is_stopping_children(self) -> bool:
        """Return whether a child that was told to exit is still running."""
        return bool(self._leaving)
