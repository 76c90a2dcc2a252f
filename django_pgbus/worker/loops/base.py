"""
The base class of a worker's background threads.

`Loop` calls `step()` repeatedly, and each step returns the number of seconds to wait before the next one. `wake()` ends
the wait early and `stop()` ends the loop. An exception never ends a loop: `on_error()` decides when to retry. Subclasses
return a wait instead of sleeping.
"""

from __future__ import annotations

import contextlib
import random
import threading
from typing import ClassVar, Final

from django_pgbus import signals
from django_pgbus.postgres import is_connection_loss
from django_pgbus.worker.loops.outage import Outage

MAX_WAIT_SECONDS: Final = 3600.0  # the longest wait between steps; a lock rejects an infinite timeout
FIRST_BACKOFF_SECONDS: Final = 0.1
# The longest wait after an error, chosen so that a loop reconnects within 2 s of the database's return.
MAX_BACKOFF_SECONDS: Final = 1.5
# The readiness probe fails after this many consecutive errors in a loop. A single error is ignored, because a lost
# connection is usually replaced at once.
FAILURES_UNTIL_NOT_READY: Final = 2


class Loop:
    """Calls `step()` repeatedly in one thread."""

    part: ClassVar[str] = "worker"  # the name of this loop in logs and signals

    def __init__(self) -> None:
        # Released to wake the loop. A threading.Event would do the same in Python code, on the path of every job.
        self._asleep = threading.Lock()
        self._asleep.acquire()
        self._stopping = False
        self._failures = 0
        # Monotonic time at which the database connection was opened, or infinity while there is none.
        self.connected_since = float("inf")
        # Tracks lost database connections. A worker process replaces this instance with one that all its background
        # threads share.
        self.outage = Outage()

    def step(self) -> float:
        """Do one round of work and return the seconds to wait before the next."""
        raise NotImplementedError

    def on_error(self, error: BaseException) -> float:
        """
        Send a signal about `error` and return the seconds to wait, which grow with each consecutive failure.

        A lost connection is reported once per outage and process. Any other error is reported every time.
        """
        if not is_connection_loss(error):
            signals.loop_failed.send_robust(type(self), part=self.part, exception=error)
        else:
            self.outage.begins(self, error)
        return backoff(self._failures, first=FIRST_BACKOFF_SECONDS, longest=MAX_BACKOFF_SECONDS)

    def run(self) -> None:
        """Run steps until `stop()` is called. Steps can run user code, so SystemExit is caught too."""
        while not self._stopping:
            try:
                wait = self.step()
            except (Exception, SystemExit) as error:
                self._failures += 1
                wait = self.on_error(error)
            else:
                self._on_success()
            # After a wake() during the step, the lock is free and the next step starts at once.
            self._asleep.acquire(timeout=min(max(wait, 0.0), MAX_WAIT_SECONDS))

    def wake(self) -> None:
        """End the current wait, so that the next step starts at once."""
        if self._asleep.locked():
            with contextlib.suppress(RuntimeError):  # Another thread has just released it.
                self._asleep.release()

    def stop(self) -> None:
        """End the loop after its current step."""
        self._stopping = True
        self.wake()

    @property
    def stopping(self) -> bool:
        """Return whether `stop` was called."""
        return self._stopping

    def trouble(self) -> str | None:
        """Return why this loop is not working, or None if it is healthy. The readiness probe uses this. Thread-safe."""
        failures = self._failures
        return f"{self.part} failed {failures} times in a row" if failures >= FAILURES_UNTIL_NOT_READY else None

    def _on_success(self) -> None:
        self._failures = 0
        self.outage.ends(self)


def backoff(failures: int, *, first: float, longest: float) -> float:
    """Return an exponential backoff in seconds, capped at `longest` and reduced by up to half at random."""
    wait = min(longest, first * 2.0 ** min(failures - 1, 30))
    return wait * random.uniform(0.5, 1.0)  # noqa: S311  (jitter, not cryptography)
