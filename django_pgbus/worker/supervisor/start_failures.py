"""Make `runworker` exit with an error when its worker processes cannot start, instead of restarting them forever."""

from __future__ import annotations

import contextlib
import errno
import signal
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.retrying import is_refusal
from django_pgbus.worker.ipc.reports import Reports
from django_pgbus.worker.supervisor.child_state import ChildState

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
        reports.send(("start_error", (cause, is_connection_loss(error) and not is_refusal(error))))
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

    def ended(self, name: str, reported: ChildState, code: int, others: list[ChildState]) -> None:
        """Record that a process exited without being asked to. `others` are the states of the processes still running."""
        self._one_started |= any(map(_has_started, [reported, *others]))
        error = reported.start_error and StartError(*reported.start_error)
        is_temporary = error.database_unreachable if error else self._one_started and code in _KILLS
        if _has_started(reported):
            del self._failed[name]
        elif not is_temporary:
            cause = error.cause if error else f"it ended with exit code {code} before its first heartbeat."
            self._count(name, cause, at_once=bool(error) and not self._one_started)

    def not_created(self, name: str, error: OSError, others: list[ChildState]) -> None:
        """Record that the system could not create a process."""
        self._one_started |= any(map(_has_started, others))
        if not (self._one_started and error.errno in _SHORTAGES):
            self._count(name, f"{type(error).__name__}: {error}", at_once=False)

    def _count(self, name: str, cause: str, *, at_once: bool) -> None:
        self._failed[name] += 1
        if at_once or self._failed[name] >= MAX_FAILED_STARTS:
            self.failure = self.failure or f"Worker process {name} cannot start: {cause}"
            self._give_up()


def _has_started(reported: ChildState) -> bool:
    has_worked = bool(reported.done or len(reported) or reported.ranges)
    return reported.phase != "starting" or reported.leaving is not None or has_worked
