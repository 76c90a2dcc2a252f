"""
Recognize a job that has failed because the signal that stops the worker also reached the job's programs (subprocesses).

Heroku and systemd signal every process. Programs report that in many ways, so any failure of a job that has started one
is blamed on the stop. The job is requeued, and a failure of its own repeats on the next worker.

A program may get the signal before this process does, and Python runs signal handlers only in the main thread. The job's
thread therefore waits a little before it decides that no signal has come.
"""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from concurrent.futures import BrokenExecutor
from dataclasses import field
from subprocess import CalledProcessError
from typing import Final

from django_pgbus.exceptions import GiveUp, TaskTimeout
from django_pgbus.runtime.execution.programs import Programs
from django_pgbus.runtime.execution.shortages import UncountedRetries
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.run_state import FLAG_TO_WORKER, RunState

WAIT_FOR_SIGNAL_SECONDS: Final = 0.5
WAIT_FOR_HANDLER_SECONDS: Final = 0.1
# The main thread can be slow to run the handler: it may be starved, or asleep because another thread got the signal.
WAIT_FOR_WAKEUP_SECONDS: Final = 2.0
SIGNAL_POLL_SECONDS: Final = 0.01
WAKEUP_POLL_SECONDS: Final = 0.002
# `subprocess` reports a program that signal N has ended as -N. A shell reports it as this number plus N.
SHELL_SIGNAL_OFFSET: Final = 128


class StopSignal:
    """Whether this worker process has received a stop signal. The signal handler sets it, and so cannot use a lock."""

    received = False
    # A process id, and the function that wakes the main thread of that process. `worker/shutdown.py` sets it.
    waker: tuple[int, Callable[[], None]] | None = None
    # How often the main thread has woken up. Python runs pending signal handlers before that thread can count a wake-up.
    wakeups = 0


class Grace(RunState):
    """How long a stopping process waits for a run."""

    # True while a job runs that may outlast the default grace period. The process then waits for the job's end, unless the
    # operator has given a grace period explicitly.
    is_extended: bool = field(default=False, metadata=FLAG_TO_WORKER)


def is_to_blame(delivery: Delivery, error: BaseException) -> bool:
    """Return whether a stop signal explains `error`, so that the job is to be requeued without using an attempt."""
    if not UncountedRetries.of(delivery).are_allowed:
        return False
    if isinstance(error, GiveUp | TaskTimeout):  # These have a known cause.
        return False

    programs = Programs.of(delivery)
    if _shows_terminated_program(error):
        # A stop signal is the likely cause, and may not have reached this process yet. So wait longer for it.
        _wait_for_signal(WAIT_FOR_SIGNAL_SECONDS)
    elif programs.were_started:
        # A signal may have ended one of them without the error saying so. Give the main thread time to run the handler.
        _wait_for_signal(WAIT_FOR_HANDLER_SECONDS)
    else:
        return False  # The job has no program that the signal could have reached.
    return _has_received()


def _shows_terminated_program(error: BaseException) -> bool:
    """Return whether `error` says that a pool has lost a process, or that a stop signal has ended a program."""
    if isinstance(error, BrokenExecutor):  # as from a ProcessPoolExecutor of the job's own
        return True
    if not isinstance(error, CalledProcessError):
        return False
    stop_signals = (signal.SIGTERM, signal.SIGHUP)
    return any(error.returncode in (-number, SHELL_SIGNAL_OFFSET + number) for number in stop_signals)


def _wait_for_signal(seconds: float) -> None:
    deadline = time.monotonic() + seconds
    while not StopSignal.received and time.monotonic() < deadline:
        time.sleep(SIGNAL_POLL_SECONDS)


def _has_received() -> bool:
    """Return whether a stop signal has arrived, after letting the main thread run its handler."""
    waker = StopSignal.waker
    if StopSignal.received or waker is None:  # Only a worker sets a waker.
        return StopSignal.received

    # A forked process inherits its parent's waker, which would wake the wrong process.
    waker_pid, wake_main_thread = waker
    if waker_pid == os.getpid():
        # Once the main thread has counted another wake-up, it has also run the handler of any pending signal.
        wakeups_before = StopSignal.wakeups
        deadline = time.monotonic() + WAIT_FOR_WAKEUP_SECONDS
        wake_main_thread()
        while StopSignal.wakeups == wakeups_before and time.monotonic() < deadline:
            time.sleep(WAKEUP_POLL_SECONDS)
    return StopSignal.received
