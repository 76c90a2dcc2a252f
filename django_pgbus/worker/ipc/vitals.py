"""
Shared memory that lets the supervisor act for a worker process in which a C call holds the GIL.

No Python code runs in such a process, so it can neither renew its leases nor enforce timeouts. It therefore writes the hard
limit of each run beforehand: the time at which the process must be ended if the run is still going. All times are by the
monotonic clock, which the processes of a host share.
"""

from __future__ import annotations

import ctypes
import struct
import threading
import time
from typing import Any, Final, NamedTuple

from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.execution.runnable import known

# The number of running stream handlers for which the shared memory has room, in addition to the jobs.
MAX_STREAM_HANDLERS: Final = 1000
_ANSWERED, _FIRST_RENEWAL, _LAST_RENEWAL = range(3)
_LIMIT: Final = struct.Struct("ddqqqq")
_DUE_AT: Final = struct.Struct("d")


class HardLimit(NamedTuple):
    """A running job or stream handler, and the time (`due_at`) at which its process must be ended if it is still running."""

    due_at: float
    began: float
    thread: int  # the operating system's thread id
    id: int  # the job's id, or 0 for a stream handler
    claimed_at: int
    max_attempts: int  # 0 if it is not known


class Vitals:
    """
    Memory shared by a worker process and its supervisor.

    The worker process writes the deadlines of its runs and its replies to liveness probes. The supervisor writes when it
    renewed the leases on the worker's behalf.
    """

    def __init__(self, context: Any, runs: int) -> None:
        """
        Allocate shared memory for the deadlines of `runs` concurrent jobs.

        `context` is the `multiprocessing` context that starts the worker process.
        """
        self._times = context.RawArray(ctypes.c_double, 3)
        self._limits = context.RawArray(ctypes.c_char, _LIMIT.size * (runs + MAX_STREAM_HANDLERS))
        self._free = list(range(0, len(self._limits), _LIMIT.size))
        self._offsets: dict[object, int] = {}

    # --- in the worker process; `TimeoutWatch` calls the first three under its lock ----------------------------

    def publish(self, key: object, held: object, due_at: float) -> None:
        """Record that a job or stream handler starts in this thread. If it still runs at `due_at`, the process must end."""
        if key not in self._offsets:
            if not self._free:
                return
            self._offsets[key] = self._free.pop()
        job = (0, 0, 0)
        if isinstance(held, Delivery):
            runnable = known(held)
            job = (held.id, held.claimed_at, (runnable.policy.max_attempts or 0) if runnable else 0)
        thread = threading.current_thread().native_id or 0
        _LIMIT.pack_into(self._limits, self._offsets[key], due_at, time.monotonic(), thread, *job)

    def postpone(self, key: object, due_at: float) -> None:
        """Move the deadline of a running job or stream handler to `due_at`."""
        if key in self._offsets:
            _DUE_AT.pack_into(self._limits, self._offsets[key], due_at)

    def withdraw(self, key: object) -> None:
        """Remove the deadline of a job or stream handler that has finished."""
        if key in self._offsets:
            _DUE_AT.pack_into(self._limits, self._offsets[key], 0.0)
            self._free.append(self._offsets.pop(key))

    def answer(self) -> None:
        """Reply to the supervisor's liveness check, to show that this process can still run Python code."""
        self._times[_ANSWERED] = time.monotonic()

    def renewals(self) -> tuple[float, float]:
        """
        Return when the supervisor first and last renewed this worker's leases, in its latest series of renewals.

        A series lasts as long as this process's leases do not expire between two renewals.
        """
        # The supervisor writes the time of its first lease renewal and then that of its last. Read them in the opposite
        # order, so that a read between the two writes never makes a lease look longer than it is.
        last = self._times[_LAST_RENEWAL]
        return self._times[_FIRST_RENEWAL], last

    # --- in the supervisor ------------------------------------------------------------------------------

    @property
    def answered_at(self) -> float:
        """Return when the worker process last replied to the supervisor's liveness check."""
        return float(self._times[_ANSWERED])

    def overdue(self, now: float) -> set[HardLimit]:
        """Return the jobs and stream handlers that are still running at the deadline for ending their process."""
        return {HardLimit(*fields) for fields in _LIMIT.iter_unpack(self._limits.raw) if 0.0 < fields[0] <= now}

    def renewed(self, sent: float, committed: float, lease: float) -> None:
        """Record that the supervisor renewed the worker's leases. If they had expired, this renewal starts a new series."""
        if committed > self._times[_LAST_RENEWAL] + lease:
            self._times[_FIRST_RENEWAL] = committed
        self._times[_LAST_RENEWAL] = sent
