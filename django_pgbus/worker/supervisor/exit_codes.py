"""
Work out why a worker process exited.

The exit code alone is not enough, because a job can call os._exit() with any number. A pgbus exit code is trusted only
if other evidence agrees: the process holds no jobs, it reported the reason, or the supervisor asked it to stop.
"""

from __future__ import annotations

import contextlib
import errno
import signal
from collections import Counter
from collections.abc import Callable, Iterator
from enum import StrEnum
from typing import Any, Final, NamedTuple

from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.retrying import is_login_failure
from django_pgbus.worker.reports import Reports
from django_pgbus.worker.shutdown import ShutdownStage
from django_pgbus.worker.supervisor.reported_state import ReportedState

DONE: Final = 0  # all running jobs finished before a shutdown, or a --burst worker found its queues empty
SOME_FAILED: Final = 1  # a --burst worker found its queues empty, but jobs had failed or wait for a broken module
HELD_AT_STOP: Final = 64  # sync jobs were still running when the grace period ended
HARD_TIMEOUT: Final = 65
RECYCLE: Final = 66
THREAD_FAILED: Final = 67


class ExitReason(StrEnum):
    """Why a worker process exited. This decides what happens to its jobs and when the process is replaced."""

    DONE = "done"  # finished normally and holds no jobs
    RECYCLED = "recycled"  # reached a job, memory or age limit and holds no jobs
    STOPPED = "stopped"  # stopped on request; its jobs are requeued without counting an attempt
    # A job did not stop after its timeout, so the process was ended. That job fails. The other jobs are requeued without
    # counting an attempt.
    TIMED_OUT = "timed out"
    # A thread that the process needs died or could not start. Its jobs are requeued without counting an attempt,
    # except for a suspect that was running on a dead event loop.
    FAILED = "failed"
    # The process crashed. Each job that had started uses up an attempt, and the process's jobs are marked as possible
    # causes of the crash.
    DIED = "died"


def exit_reason(
    code: int, *, asked: ShutdownStage, killed: bool, leaving: int | None, holds: bool, timed_out: bool
) -> ExitReason:
    """
    Return why a worker process exited.

    code: the exit code, or the negative number of the signal that killed the process.
    asked: the shutdown stage that the supervisor requested.
    killed: the supervisor sent SIGKILL to shut the process down.
    leaving: the code with which the process said it would exit, if it did. It tells a planned exit from a crash.
    holds: the process still held jobs.
    timed_out: the process or the supervisor found a run that exceeded its hard timeout.
    """
    ours = {
        -signal.SIGTERM: asked >= ShutdownStage.DRAIN,  # SIGTERM arrived before the process had installed its handler.
        -signal.SIGHUP: asked >= ShutdownStage.DRAIN,
        -signal.SIGQUIT: asked >= ShutdownStage.NOW,
        -signal.SIGKILL: killed and not timed_out,
        HELD_AT_STOP: asked >= ShutdownStage.DRAIN or leaving == HELD_AT_STOP,
    }
    if ours.get(code):
        return ExitReason.STOPPED
    if code in {HARD_TIMEOUT, -signal.SIGKILL} and timed_out:
        return ExitReason.TIMED_OUT
    if code == leaving == THREAD_FAILED:
        return ExitReason.FAILED
    if holds:
        return ExitReason.DIED
    if code == RECYCLE:
        return ExitReason.RECYCLED
    if code == DONE or (code == SOME_FAILED and leaving == SOME_FAILED):
        return ExitReason.DONE
    return ExitReason.DIED


# --- Make `runworker` exit with an error when its worker processes cannot start, instead of restarting them forever

MAX_FAILED_STARTS: Final = 5
MAX_CAUSE_CHARACTERS: Final = 1000
_SHORTAGES: Final = {errno.EAGAIN, errno.ENOMEM, errno.EMFILE, errno.ENFILE, errno.ENOSPC}
_KILLS: Final = {-signal.SIGKILL, -signal.SIGTERM, -signal.SIGINT, -signal.SIGQUIT, -signal.SIGHUP}


class StartError(NamedTuple):
    """The exception that ended a worker process."""

    cause: str
    database_unreachable: bool


@contextlib.contextmanager
def reporting_errors(reports: Reports) -> Iterator[None]:
    """Report to the supervisor any exception that ends this process."""
    try:
        yield
    except (Exception, SystemExit) as error:
        cause = f"{type(error).__name__}: {error}"[:MAX_CAUSE_CHARACTERS]
        reports.send(("start_error", (cause, is_connection_loss(error) and not is_login_failure(error))))
        raise


class StartFailures:
    """
    Counts failed starts of worker processes and decides when `runworker` gives up.

    - After an exception, it gives up at once if no process has ever started, and otherwise after `MAX_FAILED_STARTS`
      consecutive failures.
    - It also gives up after that many crashes without an exception, or failures to create the process. Once a process
      has started, kills from outside and shortages of resources do not count, because they may pass.
    - If code queries an unreachable database on import, the start is retried for as long as the outage lasts.
    """

    def __init__(self, give_up: Callable[[], Any]) -> None:
        self.failure: str | None = None
        self._give_up = give_up
        self._failed: Counter[str] = Counter()
        self._one_started = False

    def ended(self, name: str, reported: ReportedState, code: int, others: list[ReportedState]) -> None:
        """Record that a process exited without being asked to. `others` are the states of the processes still running."""
        self._one_started |= any(map(_has_started, [reported, *others]))
        error = reported.start_error and StartError(*reported.start_error)
        is_temporary = error.database_unreachable if error else self._one_started and code in _KILLS
        if _has_started(reported):
            del self._failed[name]
        elif not is_temporary:
            cause = error.cause if error else f"it ended with exit code {code} before its first heartbeat."
            self._count(name, cause, at_once=bool(error) and not self._one_started)

    def not_created(self, name: str, error: OSError, others: list[ReportedState]) -> None:
        """Record that the system could not create a process."""
        self._one_started |= any(map(_has_started, others))
        if not (self._one_started and error.errno in _SHORTAGES):
            self._count(name, f"{type(error).__name__}: {error}", at_once=False)

    def _count(self, name: str, cause: str, *, at_once: bool) -> None:
        self._failed[name] += 1
        if at_once or self._failed[name] >= MAX_FAILED_STARTS:
            self.give_up(f"Worker process {name} cannot start: {cause}")

    def give_up(self, message: str) -> None:
        """Make `runworker` stop and exit with this error, unless it already has one."""
        self.failure = self.failure or message
        self._give_up()


def _has_started(reported: ReportedState) -> bool:
    has_worked = bool(reported.done or len(reported) or reported.ranges)
    return reported.phase != "starting" or reported.leaving is not None or has_worked
