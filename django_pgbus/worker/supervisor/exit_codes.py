"""
Work out why a worker process exited, and whether `runworker` should stop restarting it.

The exit code alone is not enough, because a job can call os._exit() with any number. A pgbus exit code is trusted only
if other evidence agrees: the process holds no jobs, it reported the reason, or the supervisor asked it to stop.

The supervisor's main loop calls `exit_reason()` after each exit. It also tells `StartFailures`, which ends `runworker`
with an error if the worker processes keep exiting before they have started, for example because of a broken import.
"""

from __future__ import annotations

import contextlib
import errno
import signal
from collections import Counter
from collections.abc import Callable, Iterator
from enum import StrEnum
from typing import Final, NamedTuple

from django_pgbus.storage.postgres import is_connection_loss
from django_pgbus.storage.postgres.retrying import is_login_failure
from django_pgbus.worker.reports import Reports
from django_pgbus.worker.shutdown import ShutdownStage
from django_pgbus.worker.supervisor.reported_state import ReportedState

# The exit codes of a worker process.
DONE: Final = 0  # all running jobs finished before a shutdown, or a --burst worker found its queues empty
SOME_FAILED: Final = 1  # a --burst worker found its queues empty, but jobs had failed or wait for a broken module
RUNS_LEFT_AT_STOP: Final = 64  # sync jobs were still running when the grace period ended
HARD_TIMEOUT: Final = 65  # a job or stream handler did not stop after its timeout
RECYCLE: Final = 66  # the process wants to be replaced, for example because it has reached `--max-jobs`
THREAD_FAILED: Final = 67  # a thread that the process needs has died or could not start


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
    code: int,
    *,
    requested_stage: ShutdownStage,
    is_killed_for_shutdown: bool,
    announced_code: int | None,
    holds_jobs: bool,
    timed_out: bool,
) -> ExitReason:
    """
    Weigh an exit code against what the supervisor has requested and what the process has reported.

    `code` is negative if a signal has killed the process. A process announces its code just before a planned exit, so
    `announced_code` is None after a crash. Either the process or the supervisor may have found that a run has timed out.
    """
    # For each code that a requested stop can produce: whether there is evidence of such a stop.
    is_requested_stop = {
        # The signal arrived before the process had installed its handlers.
        -signal.SIGTERM: requested_stage >= ShutdownStage.DRAIN,
        -signal.SIGHUP: requested_stage >= ShutdownStage.DRAIN,
        -signal.SIGQUIT: requested_stage >= ShutdownStage.NOW,
        # A job that has timed out must fail, even if the supervisor was also shutting the process down.
        -signal.SIGKILL: is_killed_for_shutdown and not timed_out,
        # The announcement covers a stop signal that somebody else has sent straight to the worker process.
        RUNS_LEFT_AT_STOP: requested_stage >= ShutdownStage.DRAIN or announced_code == RUNS_LEFT_AT_STOP,
    }
    if is_requested_stop.get(code):
        return ExitReason.STOPPED

    # After a hard timeout, either the process exits by itself or the supervisor kills it.
    if code in {HARD_TIMEOUT, -signal.SIGKILL} and timed_out:
        return ExitReason.TIMED_OUT
    # A job could exit with this code too, so it counts only if the process has announced it.
    if code == announced_code == THREAD_FAILED:
        return ExitReason.FAILED

    # The remaining codes promise that no job is left. If one is, a job has probably called `os._exit()`.
    if holds_jobs:
        return ExitReason.DIED
    if code == RECYCLE:
        return ExitReason.RECYCLED
    # Python exits with 1 after an uncaught exception too, so `SOME_FAILED` counts only if the process announced it.
    if code == DONE or code == announced_code == SOME_FAILED:
        return ExitReason.DONE
    return ExitReason.DIED


# --- Make `runworker` exit with an error when its worker processes cannot start, instead of restarting them forever

MAX_FAILED_STARTS_IN_A_ROW: Final = 5
MAX_CAUSE_CHARACTERS: Final = 1000
# The errors with which the system refuses a new process for lack of processes, memory, file descriptors or disk space.
_SHORTAGE_ERRNOS: Final = {errno.EAGAIN, errno.ENOMEM, errno.EMFILE, errno.ENFILE, errno.ENOSPC}
# The exit codes of a process that was killed from outside, for example by an operator or for lack of memory.
_KILLED_CODES: Final = {-signal.SIGKILL, -signal.SIGTERM, -signal.SIGINT, -signal.SIGQUIT, -signal.SIGHUP}


class StartError(NamedTuple):
    """The exception that ended a worker process, as `reporting_errors()` has reported it."""

    cause: str
    database_unreachable: bool  # An outage may pass, so it does not count as a failed start.


@contextlib.contextmanager
def reporting_errors(reports: Reports) -> Iterator[None]:
    """In a worker process, report to the supervisor any exception that ends the process."""
    try:
        yield
    except (Exception, SystemExit) as error:
        cause = f"{type(error).__name__}: {error}"[:MAX_CAUSE_CHARACTERS]
        # A refused login is a connection error too, but waiting does not mend it.
        database_unreachable = is_connection_loss(error) and not is_login_failure(error)
        reports.send(("start_error", (cause, database_unreachable)))  # the fields of a `StartError`
        raise


class StartFailures:
    """
    Counts failed starts of worker processes and decides when `runworker` gives up.

    - After an exception, it gives up at once if no process has ever started, and otherwise after
      `MAX_FAILED_STARTS_IN_A_ROW` failures.
    - It also gives up after that many crashes without an exception, or failures to create the process. Once a process
      has started, kills from outside and shortages of resources do not count, because they may pass.
    - If code queries an unreachable database on import, the start is retried for as long as the outage lasts.
    """

    def __init__(self, request_shutdown: Callable[[], object]) -> None:
        self.failure: str | None = None  # the error with which `runworker` exits, once it has given up
        self._request_shutdown = request_shutdown
        self._failures_in_a_row_by_name: Counter[str] = Counter()
        self._any_has_started = False

    @property
    def has_given_up(self) -> bool:
        """Return whether `runworker` is shutting down because of failed starts, so that no process may be replaced."""
        return bool(self.failure)

    def ended(self, name: str, reported: ReportedState, code: int, others: list[ReportedState]) -> None:
        """Record that a process exited without being asked to. `others` are the states of the processes still running."""
        # One process that has got through its start-up shows that the project can be loaded.
        self._any_has_started |= any(map(_has_started, [reported, *others]))
        if _has_started(reported):  # Whatever has ended this process, it was not a failed start.
            del self._failures_in_a_row_by_name[name]  # A `Counter` ignores a missing key.
            return

        if reported.start_error:
            # The process raised an exception. An outage of the database may pass, so it does not count. Any other error
            # is taken for a fault in the project, and is retried only if some process has been able to start.
            error = StartError(*reported.start_error)
            if not error.database_unreachable:
                self._count_failure(name, error.cause, give_up_at_once=not self._any_has_started)
            return

        # The process crashed or was killed. If the project is known to start, a kill from outside may not happen again.
        is_temporary = self._any_has_started and code in _KILLED_CODES
        if not is_temporary:
            cause = f"it ended with exit code {code} before its first heartbeat."
            self._count_failure(name, cause, give_up_at_once=False)

    def not_created(self, name: str, error: OSError, others: list[ReportedState]) -> None:
        """Record that the system could not create a process. `others` are the states of the running processes."""
        self._any_has_started |= any(map(_has_started, others))

        # If there were enough resources for a process before, a shortage of them may pass.
        is_temporary = self._any_has_started and error.errno in _SHORTAGE_ERRNOS
        if not is_temporary:
            self._count_failure(name, f"{type(error).__name__}: {error}", give_up_at_once=False)

    def _count_failure(self, name: str, cause: str, *, give_up_at_once: bool) -> None:
        self._failures_in_a_row_by_name[name] += 1
        if give_up_at_once or self._failures_in_a_row_by_name[name] >= MAX_FAILED_STARTS_IN_A_ROW:
            self.give_up(f"Worker process {name} cannot start: {cause}")

    def give_up(self, message: str) -> None:
        """Make `runworker` stop and exit with this error, unless it already has one."""
        self.failure = self.failure or message
        self._request_shutdown()


def _has_started(reported: ReportedState) -> bool:
    # The phase normally leaves "starting" with the first heartbeat's report. A process may claim work, or finish and
    # announce its exit, before it has sent one.
    return reported.phase != "starting" or reported.announced_exit_code is not None or reported.has_had_work
