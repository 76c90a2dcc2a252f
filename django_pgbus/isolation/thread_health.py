"""
Record that a thread which the worker needs has died or cannot start.

The main thread of the worker process reads these records. While one shows trouble, the readiness probe fails. The process
exits, so that the supervisor replaces it, if a thread has died or has been unable to start for `START_PATIENCE_SECONDS`.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from typing import Any, Final

from django_pgbus.execution import shortages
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
        self._start_error: tuple[float, Exception] | None = None  # the first in a row, with its monotonic time
        self._refused_until = 0.0  # the monotonic time until which the worker's status shows a failed start

    def run(self, target: Callable[..., None], *args: Any) -> None:
        """Call the thread's main function, and record any exception that ends it."""
        try:
            target(*args)
        except BaseException as error:
            self.died(error)

    def died(self, error: BaseException) -> None:
        """Record and report that the thread is gone for good."""
        try:
            report_error(self._part, error)  # This comes first, because the process may exit at once.
        finally:
            self._fatal_error = error
            self.on_trouble()  # This wakes the main thread, which ends the process.

    def start_failed(self, error: Exception, *, is_needed: bool = True) -> None:
        """
        Record that the thread could not start. The caller reports the error.

        `is_needed` is False if the pool has other threads and so can go on. The failure then only shows in the status.
        """
        # For this long, `is_refused` is true and the worker's status shows the failure.
        self._refused_until = time.monotonic() + shortages.SHOW_SECONDS

        # Keep the first error in a row, because its time decides when the process gives up.
        if is_needed and self._start_error is None:
            self._start_error = time.monotonic(), error
            self.on_trouble()  # This wakes the main thread.

    def started(self) -> None:
        """Record that the thread has started."""
        self._start_error = None
        self._refused_until = 0.0

    def retry_start(self) -> None:
        """Repeat a failed start. The next job would do that too, but other workers may get all the jobs."""
        if self._start_error is not None:
            with contextlib.suppress(Exception):  # `start` records its own failure.
                self._start()

    @property
    def is_dead(self) -> bool:
        """Return whether the thread is gone for good."""
        return self._fatal_error is not None

    @property
    def is_refused(self) -> bool:
        """Return whether the latest start has failed, and was recent."""
        return time.monotonic() < self._refused_until

    def trouble(self) -> str | None:
        """Return why the worker is not ready, or None. The probe is public, so this omits the error's message."""
        if self.is_dead:
            return f"the {self._part} failed"
        return f"the {self._part} could not start" if self._start_error else None

    def reason_to_exit(self) -> str | None:
        """Return why the process must be replaced, or None."""
        if self._fatal_error is not None:
            return f"the {self._part} failed with {self._fatal_error!r}"

        start_error = self._start_error  # Read it once, because another thread may clear it.
        if start_error is not None:
            failing_since, error = start_error
            if time.monotonic() - failing_since >= START_PATIENCE_SECONDS:
                return f"the {self._part} could not start because of {error!r}"
        return None
