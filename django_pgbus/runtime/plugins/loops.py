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
import time
from typing import Any, ClassVar, Final, Protocol

from django.db import OperationalError, connections

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.runtime.execution import shortages
from django_pgbus.storage.postgres import is_connection_loss
from django_pgbus.storage.postgres.own_connection import close, connect, own_connection, prepare_statements
from django_pgbus.storage.postgres.stall_detection import NoAnswer

MAX_WAIT_SECONDS: Final = 3600.0  # the longest wait between steps; a lock rejects an infinite timeout
FIRST_BACKOFF_SECONDS: Final = 0.1
# The longest wait after an error, chosen so that a loop reconnects within 2 s of the database's return.
MAX_BACKOFF_SECONDS: Final = 1.5
# The readiness probe fails after this many consecutive errors in a loop. A single error is ignored, because a lost
# connection is usually replaced at once.
FAILURES_UNTIL_NOT_READY: Final = 2


class LoopPlan(Protocol):
    """The part of a worker's configuration (`worker/config.py`) that the loops of the features read."""

    @property
    def lease(self) -> float:
        """Return the seconds that a lease lasts."""

    @property
    def beat(self) -> float:
        """Return the seconds between heartbeats."""

    @property
    def poll(self) -> float:
        """Return the seconds between polls."""

    @property
    def burst(self) -> bool:
        """Return whether the worker exits when no work is left."""

    @property
    def inboxes(self) -> tuple[str, ...]:
        """Return the names of the inboxes to read."""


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
        shortages.note_worker_error(error)
        if not is_connection_loss(error):
            signals.loop_failed.send_robust(type(self), part=self.part, exception=error)
        else:
            self.outage.begins(self, error)
        return backoff(self._failures, first=FIRST_BACKOFF_SECONDS, longest=MAX_BACKOFF_SECONDS)

    def run(self) -> None:
        """Run steps until `stop()` is called. Steps can run user code, which may raise anything."""
        while not self._stopping:
            try:
                wait = self.step()
            except BaseException as error:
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


# ------------------------------------------------------------------------------------------------------------
# Signal a database outage once per process: when the first thread loses its connection, and when the last reconnects.


class Outage:
    """Tracks which background threads (loops) have lost their database connection. A process has one shared instance."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._disconnected: set[Loop] = set()
        self._since = float("-inf")

    def begins(self, loop: Loop, error: BaseException) -> None:
        """
        Record that `loop` has lost its connection, and send `database_lost` if it is the first loop to do so.

        A loop that was idle may notice an outage only after it is over. So no new outage is reported for a connection
        that was opened before the previous outage began. The exception is a connection that hung without replying,
        because the hang has delayed the loop.
        """
        with self._lock:
            unanswered = isinstance(error.__cause__ or error, NoAnswer)
            if not self._disconnected and loop.connected_since < self._since and not unanswered:
                return
            first = not self._disconnected
            self._disconnected.add(loop)
            if first:
                self._since = time.monotonic()
        if first:
            signals.database_lost.send_robust(type(loop), part=loop.part, exception=error)

    def ends(self, loop: Loop) -> None:
        """Record that `loop` has reconnected, and send `database_back` if it was the last loop to do so."""
        with self._lock:
            if loop not in self._disconnected:
                return
            self._disconnected.discard(loop)
            last = not self._disconnected
            seconds = time.monotonic() - self._since
        if last:
            signals.database_back.send_robust(type(loop), part=loop.part, seconds=seconds)

    def leave(self, loop: Loop) -> None:
        """Stop tracking a loop that no longer needs a connection and would therefore never reconnect."""
        with self._lock:
            self._disconnected.discard(loop)


# --- The base class for loops that need a dedicated database connection -------------------------------------

BLOCKED_AFTER_SECONDS: Final = 30.0  # a statement that runs longer makes the readiness probe fail


class ConnectedLoop(Loop):
    """A loop that opens its connection in its own thread, and reconnects when the connection is lost."""

    def __init__(self, **options: Any) -> None:
        super().__init__()
        self._options = options  # connection options
        self._connection: Any = None
        self._session: Any = None

    def step(self) -> float:
        """Connect if necessary, then call `work()`."""
        if self._connection is not None and self.is_cut_off:
            self.disconnect()
        if self._connection is None:
            self.connect()
        return self.work()

    def connect(self) -> None:
        """Open the connection."""
        began = time.monotonic()
        connection = own_connection(self.part, **self._options)
        try:
            connect(connection)
            prepare_statements(connection)
            self.connected()
        except BaseException:
            close(connection)
            raise
        self._connection, self._session = connection, connection.connection
        self.connected_since = began

    def connected(self) -> None:
        """Set up a newly opened connection. Subclasses override this."""

    def work(self) -> float:
        """Do one round of work and return the seconds to wait before the next."""
        raise NotImplementedError

    def on_error(self, error: BaseException) -> float:
        """Close the connection if it was lost or the error is an OperationalError. Otherwise keep it."""
        if self._connection is not None and (self.is_loss(error) or isinstance(error, OperationalError)):
            self.disconnect()
        wait = super().on_error(error)
        if self._connection is None:
            self.connected_since = float("inf")
        return wait

    def trouble(self) -> str | None:
        """
        Return why this loop is not working, or None if it is healthy.

        A long-running statement counts as a problem, except in the loop that runs the maintenance sweeps, because no
        job waits for that loop.
        """
        if (waited := self.silent_for()) > BLOCKED_AFTER_SECONDS and self.part != "dispatcher":
            return f"{self.part} has waited {waited:.0f} s for a statement"
        if (watch := getattr(self._connection, "pgbus_pinger", None)) and watch.paused_for > BLOCKED_AFTER_SECONDS:
            return f"{self.part} has waited {watch.paused_for:.0f} s in a transaction for a key function or receiver"
        return super().trouble()

    def silent_for(self) -> float:
        """Return for how many seconds the running statement has had no response. Thread-safe."""
        detector = getattr(self._connection, "pgbus_stall_detector", None)
        return 0.0 if detector is None else float(detector.silent_for)

    def is_loss(self, error: BaseException) -> bool:
        """Return whether `error` was caused by a lost connection rather than by the statement."""
        return is_connection_loss(error) or self.is_cut_off

    @property
    def is_cut_off(self) -> bool:
        """
        Return whether the database session that this loop opened has been closed or replaced.

        Django reopens a closed connection automatically, but without this loop's session settings. That can happen
        without an exception reaching the loop: if an on-commit hook loses the connection, Django only logs the error.
        """
        session = self._connection and self._connection.connection
        return session is None or session is not self._session or session.closed

    def close_other_connections(self) -> None:
        """Close stale connections to other databases, which a key function or a signal receiver may have opened."""
        for connection in connections.all(initialized_only=True):
            if connection.alias != database():
                connection.close_if_unusable_or_obsolete()

    def disconnect(self) -> None:
        """Close the connection. The next step opens a new one."""
        connection, self._connection = self._connection, None
        if connection is not None:
            close(connection)

    def run(self) -> None:
        """Run steps until `stop()` is called, then disconnect."""
        try:
            super().run()
        finally:
            self.disconnect()
