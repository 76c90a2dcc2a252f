"""
Recognize a job that has failed because the signal that stops the worker also reached the job's subprocesses.

Heroku and systemd signal every process. Programs report that in many ways, so any failure of a job that has started one
is blamed on the stop. The job is requeued, and a failure of its own repeats on the next worker.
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
from django_pgbus.execution.programs import Programs
from django_pgbus.execution.shortages import Excuses
from django_pgbus.queues.message import Delivery
from django_pgbus.queues.run_state import FLAG_TO_WORKER, RunState

# How long a job whose program was terminated waits for the same signal to reach this process.
ARRIVAL_SECONDS: Final = 0.5
# The same for any other failure of a job with programs. A busy main thread may run the signal's handler after the job fails.
HANDLER_SECONDS: Final = 0.1
# How long such a job then waits for a main thread that is starved, or that sleeps because another thread got the signal.
MAIN_THREAD_SECONDS: Final = 2.0


class StopSignal:
    """Whether this worker process has received a stop signal. The signal handler sets it, and so cannot use a lock."""

    received = False
    waker: tuple[int, Callable[[], None]] | None = None  # a process id, and what wakes the main thread of that process
    wakeups = 0  # Python runs pending signal handlers before the main thread counts one.


class Grace(RunState):
    """How long a stopping process waits for a run."""

    # The job is running, and the process waits for its end unless a grace period was given.
    is_extended: bool = field(default=False, metadata=FLAG_TO_WORKER)


def is_to_blame(delivery: Delivery, error: BaseException) -> bool:
    """Return whether the run that raised `error` is to be requeued without using an attempt."""
    if not Excuses.of(delivery).are_allowed or isinstance(error, GiveUp | TaskTimeout):
        return False
    programs = Programs.of(delivery)
    codes = {code for number in (signal.SIGTERM, signal.SIGHUP) for code in (-number, 128 + number)}
    is_terminated = isinstance(error, BrokenExecutor) or (
        isinstance(error, CalledProcessError) and error.returncode in codes
    )
    deadline = time.monotonic() + (ARRIVAL_SECONDS if is_terminated else HANDLER_SECONDS * programs.were_started)
    while not StopSignal.received and time.monotonic() < deadline:
        time.sleep(0.01)
    return (is_terminated or programs.were_started) and _has_received()


def _has_received() -> bool:
    """Return whether a stop signal has arrived, after letting the main thread run its handler."""
    if not StopSignal.received and StopSignal.waker and StopSignal.waker[0] == os.getpid():
        seen, deadline = StopSignal.wakeups, time.monotonic() + MAIN_THREAD_SECONDS
        StopSignal.waker[1]()
        while StopSignal.wakeups == seen and time.monotonic() < deadline:
            time.sleep(0.002)
    return StopSignal.received
