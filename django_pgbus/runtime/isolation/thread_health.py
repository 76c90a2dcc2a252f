"""
Record that a thread which the worker needs has died or cannot start.

The main thread of the worker process reads these records. While one shows trouble, the health check for readiness fails.
The process exits, so that the supervisor replaces it, if a thread has died or has been unable to start for
`START_PATIENCE_SECONDS`.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from typing import Any, Final

from django_pgbus.runtime.execution import shortages
from django_pgbus.signals import report_error

# How long a process keeps trying to start a thread. If it has leaked threads or files, only a new process helps.
START_PATIENCE_SECONDS: Final = 10.0


class ThreadHealth:
    """The state of one thread, or of the threads of one pool."""

    def __init__(self, part: str, start: Callable[[], object] = lambda: None) -> None:
        """`part` names the thread in messages. `start` starts it unless it is running, and must be thread-safe."""
        self.on_trouble: Callable[[], None] = lambda: None  # The worker process sets this, to wake its main thread.
        self._part = part
        self._start = start
        self._fatal_error: BaseException | None = None
        self._first_start_failure: tuple[float, Exception] | None = None
        self._show_refusal_until = 0.0

    def run(self, target: Callable[..., None], *args: Any) -> None:
        """Serve as the thread's target, so that an exception from `target` makes the process exit."""
        try:
            target(*args)
        except BaseException as error:
            self.died(error)

    def died(self, error: BaseException) -> None:
        """Report the error, and make the process exit."""
        try:
            report_error(self._part, error)  # This comes first, because the process may exit at once.
        finally:
            self._fatal_error = error
            self.on_trouble()

    def start_failed(self, error: Exception, *, is_needed: bool = True) -> None:
        """
        Record that the thread could not start. The caller reports the error.

        `is_needed` is False if the pool has other threads and so can go on. The failure then only shows in the status.
        """
        self._show_refusal_until = time.monotonic() + shortages.SHOW_IN_STATUS_SECONDS

        # Keep the first error in a row, because its time decides when the process gives up.
        if is_needed and self._first_start_failure is None:
            self._first_start_failure = time.monotonic(), error
            self.on_trouble()

    def started(self) -> None:
        """Forget earlier failures to start, so that the worker is ready again."""
        self._first_start_failure = None
        self._show_refusal_until = 0.0

    def retry_start(self) -> None:
        """
        The main thread calls this regularly, to repeat a failed start.

        A job that needs the thread would start it too. But if no such job came, the process would exit needlessly.
        """
        if self._first_start_failure is not None:
            with contextlib.suppress(Exception):  # `start` records its own failure.
                self._start()

    @property
    def is_dead(self) -> bool:
        """Once True, this stays True: only a new process gets a new thread."""
        return self._fatal_error is not None

    @property
    def is_refused(self) -> bool:
        """Return whether the worker's status should show that the latest start has failed."""
        return time.monotonic() < self._show_refusal_until

    def trouble(self) -> str | None:
        """Return why the worker is not ready, or None. The health check is public, so this omits the error's message."""
        if self.is_dead:
            return f"the {self._part} failed"
        return f"the {self._part} could not start" if self._first_start_failure else None

    def reason_to_exit(self) -> str | None:
        """Return a text for the log once only a new process can help, or else None."""
        if self._fatal_error is not None:
            return f"the {self._part} failed with {self._fatal_error!r}"

        start_failure = self._first_start_failure  # Read it once, because another thread may clear it.
        if start_failure is not None:
            failing_since, error = start_failure
            if time.monotonic() - failing_since >= START_PATIENCE_SECONDS:
                return f"the {self._part} could not start because of {error!r}"
        return None
