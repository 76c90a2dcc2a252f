"""
The pipe through which a worker process reports to its supervisor.

The reports list the jobs that the process holds, so that the supervisor can requeue them if it dies:

    ("claimed", ClaimReport)          sent before any of the jobs starts
    ("ranges", {group: [lease, ...]}) a consumer group's stream leases, sent whenever it gets a new one
    ("started", [id, ...])            the running jobs, within 0.5 s of a start; for a suspect, before the start
    ("ended", [id, ...])              sent after the jobs' outcomes were stored, or the jobs were requeued
    ("timed_out", fields)             the `TimedOut` job whose hard timeout ends the process (exit code 65)
    ("handler_timed_out", True)       the hard timeout of a stream handler ends the process (exit code 65)
    ("state", {...})                  sent with each heartbeat; see `STATE`
    ("declared", True)                the event subscriptions are written
    ("leaving", code)                 the process is about to exit deliberately

A suspect is a job that was running during an earlier crash.

The reader never blocks, so a worker process that is stopped or killed in the middle of a message cannot keep the
supervisor from handling signals.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import pickle
import struct
import threading
from multiprocessing.connection import Connection
from typing import Any, Final

from django_pgbus.worker.ipc.scoreboard import Scoreboard
from django_pgbus.worker.ipc.vitals import Vitals

# The keys of a "state" report. All are optional.
STATE: Final = {
    "state": "starting, running, draining or stopping",
    "running": "jobs that are running",
    "buffered": "jobs claimed and not started",
    "done": "jobs ended since the process began",
    "failed": "runs that failed since the process began",
    "database": "False while the database is unreachable",
    "listening": "whether notifications arrive",
}

# One claimed job: (id, delivery number, whether it was running during an earlier crash, kind of constraint). `HeldJob`
# explains the fields. It is a plain tuple because that pickles fastest.
ClaimedJob = tuple[int, int, bool, str | None]
# Claimed jobs, grouped by `claimed_at`. The jobs of one claim share that value, so it is sent only once.
ClaimReport = dict[int | None, list[ClaimedJob]]

HEADER: Final = struct.Struct("!I")
PIPE_BYTES: Final = 1 << 20
MAX_READ_BYTES: Final = 1 << 18  # per read, so that one worker process cannot starve the others


class Reports:
    """The worker process's end of the pipe. Thread-safe. Reports are dropped if the supervisor has died."""

    def __init__(
        self, connection: Connection, scoreboard: Scoreboard | None = None, vitals: Vitals | None = None
    ) -> None:
        self._connection = connection
        self.scoreboard = scoreboard
        self.vitals = vitals
        self._lock = threading.Lock()
        with contextlib.suppress(OSError, AttributeError):
            # Enlarge the pipe, so that a briefly busy supervisor does not block claiming.
            fcntl.fcntl(connection.fileno(), fcntl.F_SETPIPE_SZ, PIPE_BYTES)

    def send(self, message: tuple[Any, ...]) -> None:
        """Send one message. This blocks only while the pipe is full."""
        body = pickle.dumps(message, pickle.HIGHEST_PROTOCOL)
        view = memoryview(HEADER.pack(len(body)) + body)
        with self._lock, contextlib.suppress(BrokenPipeError):
            while view:
                view = view[os.write(self._connection.fileno(), view) :]


class ReportReader:
    """The supervisor's end of the pipe."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._buffer = bytearray()
        self.bytes_read = 0
        self.ended = False  # the other end of the pipe is closed
        os.set_blocking(connection.fileno(), False)

    def fileno(self) -> int:
        """Return the descriptor to wait on."""
        return self._connection.fileno()

    def read(self) -> list[tuple[Any, ...]]:
        """Return the messages that have arrived completely, without blocking."""
        self._fill()
        return self._complete()

    def read_to_the_end(self) -> list[tuple[Any, ...]]:
        """Return all remaining messages of a worker process that has exited."""
        while self._fill():
            pass
        return self._complete()

    def close(self) -> None:
        """Close the pipe."""
        self._connection.close()

    def _complete(self) -> list[tuple[Any, ...]]:
        messages = []
        at = 0
        while at + HEADER.size <= len(self._buffer):
            (length,) = HEADER.unpack_from(self._buffer, at)
            if at + HEADER.size + length > len(self._buffer):
                break
            at += HEADER.size
            with memoryview(self._buffer) as view, view[at : at + length] as body:
                messages.append(pickle.loads(body))  # noqa: S301  (written by our own child)
            at += length
        del self._buffer[:at]
        return messages

    def _fill(self) -> bool:
        """Read up to `MAX_READ_BYTES` into the buffer. Return whether there may be more."""
        try:
            chunk = os.read(self._connection.fileno(), MAX_READ_BYTES)
        except BlockingIOError:
            return False
        self._buffer += chunk
        self.bytes_read += len(chunk)
        self.ended = not chunk
        return bool(chunk)
