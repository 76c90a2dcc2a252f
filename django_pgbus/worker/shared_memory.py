"""The memory that a worker process shares with its supervisor."""

from __future__ import annotations

import ctypes
import mmap
import os
import struct
import tempfile
import threading
import time
import weakref
from array import array
from collections.abc import Callable, Sequence
from multiprocessing import reduction
from typing import Any, Final, Literal, NamedTuple

from django_pgbus.execution.runnable import known
from django_pgbus.queues.message import Delivery


class SharedArray:
    """
    An array of numbers that is shared with a process if it is among the arguments that start the process.

    The arrays of `multiprocessing` need a writable folder, which a container may not have.
    """

    def __init__(self, code: Literal["B", "q", "d"], length: int, descriptor: int | None = None) -> None:
        size = struct.calcsize(code) * length
        self._descriptor = _unnamed_file() if descriptor is None else descriptor
        weakref.finalize(self, os.close, self._descriptor).atexit = False
        os.set_inheritable(self._descriptor, False)
        os.ftruncate(self._descriptor, size)
        self.view: memoryview[Any] = memoryview(mmap.mmap(self._descriptor, size)).cast(code)

    def __reduce__(self) -> tuple[Any, ...]:
        return _inherited_array, (self.view.format, len(self), reduction.DupFd(self._descriptor))

    def fileno(self) -> int:
        """Return the descriptor of the file that holds the numbers."""
        return self._descriptor

    def __len__(self) -> int:
        return len(self.view)

    def __getitem__(self, index: int) -> Any:
        return self.view[index]

    def __setitem__(self, index: int, value: float) -> None:
        self.view[index] = value


def _inherited_array(code: Literal["B", "q", "d"], length: int, inherited: Any) -> SharedArray:
    return SharedArray(code, length, inherited.detach())


def _unnamed_file() -> int:
    # Portable builds of Python, such as those of uv, lack `os.memfd_create()` even if the C library has it.
    create = getattr(ctypes.CDLL(None), "memfd_create", None)
    if create is not None and (descriptor := create(b"pgbus", 0)) >= 0:
        return int(descriptor)
    with tempfile.TemporaryFile() as file:  # on macOS, or in a sandbox that forbids the call
        return os.dup(file.fileno())


# --- The ids of the jobs that are running in a worker process, in memory shared with its supervisor ---------
# Reports through the pipe are delayed, so a job can crash its process before its start is reported. A write to shared
# memory is immediate and survives the crash. The supervisor therefore knows exactly which jobs were running, and marks
# only those as suspects (possible causes of the crash), not the jobs that were waiting for a thread or had ended.

COROUTINES_PER_THREAD: Final = 10
# The most claimed jobs that may wait for a thread in one queue group. Any of them may turn out to be async and start at
# once, so the shared array of running job ids has room for all of them.
MAX_BUFFERED_JOBS: Final = 400
_IN_USE: Final = 0  # index of the flag that shows whether every running job is being recorded


class Scoreboard:
    """An array in shared memory whose cells each hold a running job's id or 0. A cell has one writer at a time."""

    def __init__(self, cells: SharedArray | memoryview) -> None:
        self._cells = cells

    @property
    def _view(self) -> memoryview:
        return self._cells.view if isinstance(self._cells, SharedArray) else self._cells

    @classmethod
    def shared(cls, thread_counts: Sequence[int]) -> Scoreboard:
        """Return a scoreboard in shared memory, with room for the running jobs of queue groups with these thread counts."""
        return cls(SharedArray("q", 1 + sum(map(cells_for, thread_counts))))

    @classmethod
    def private(cls, thread_counts: Sequence[int]) -> Scoreboard:
        """Return a scoreboard in ordinary memory, for a process without a supervisor."""
        return cls(memoryview(array("q", [0]) * (1 + sum(map(cells_for, thread_counts)))))

    def open(self) -> None:
        """Mark the scoreboard as reliable: from now on every running job is recorded."""
        self._cells[_IN_USE] = 1

    def disable(self) -> None:
        """Mark the scoreboard as incomplete. After a crash, any job that the process held may then have been running."""
        self._cells[_IN_USE] = 0

    def writer(self, first: int, count: int) -> Callable[[int, int], None]:
        """Return a function `write(number, id)` for the `count` cells that start at `first`. An id of 0 clears a cell."""
        cells, start = self._view, 1 + first
        assert start + count <= len(cells)
        return cells[start : start + count].__setitem__  # Every job writes twice, so this avoids Python calls.

    def running(self) -> frozenset[int] | None:
        """Return the ids of the running jobs, or None if some running jobs may not have been recorded."""
        cells: list[int] = self._view.tolist()
        return frozenset(cells[1:]) - {0} if cells[_IN_USE] else None


def coroutine_cells(threads: int) -> int:
    """Return the most async jobs that a queue group can run at once: its limit, plus one more batch of claimed jobs."""
    return threads * (1 + COROUTINES_PER_THREAD) + MAX_BUFFERED_JOBS


def cells_for(threads: int) -> int:
    """Return how many running job ids a queue group may need to store: one per thread and one per possible async job."""
    return threads + coroutine_cells(threads)


# --- Shared memory that lets the supervisor act for a worker process in which a C call holds the GIL --------
# No Python code runs in such a process, so it can neither renew its leases nor enforce timeouts. It therefore writes the
# hard limit of each run beforehand: the time at which the process must be ended if the run is still going. All times are
# by the monotonic clock, which the processes of a host share.

# The number of running stream handlers for which the shared memory has room, in addition to the jobs.
MAX_STREAM_HANDLERS: Final = 1000
_ANSWERED, _FIRST_RENEWAL, _LAST_RENEWAL, _GRACE_EXTENDED = range(4)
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

    def __init__(self, runs: int) -> None:
        """Allocate shared memory for the deadlines of `runs` concurrent jobs."""
        self._times = SharedArray("d", 4)
        self._limits = SharedArray("B", _LIMIT.size * (runs + MAX_STREAM_HANDLERS))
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
        _LIMIT.pack_into(self._limits.view, self._offsets[key], due_at, time.monotonic(), thread, *job)

    def postpone(self, key: object, due_at: float) -> None:
        """Move the deadline of a running job or stream handler to `due_at`."""
        if key in self._offsets:
            _DUE_AT.pack_into(self._limits.view, self._offsets[key], due_at)

    def withdraw(self, key: object) -> None:
        """Remove the deadline of a job or stream handler that has finished."""
        if key in self._offsets:
            _DUE_AT.pack_into(self._limits.view, self._offsets[key], 0.0)
            self._free.append(self._offsets.pop(key))

    def answer(self) -> None:
        """Reply to the supervisor's liveness check, to show that this process can still run Python code."""
        self._times[_ANSWERED] = time.monotonic()

    def extend_grace(self) -> None:
        """Tell the supervisor that this process is still waiting, on purpose, for jobs that would not be run again."""
        self._times[_GRACE_EXTENDED] = time.monotonic()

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

    @property
    def grace_extended_at(self) -> float:
        """Return when the worker process last called `extend_grace()`, or 0."""
        return float(self._times[_GRACE_EXTENDED])

    def overdue(self, now: float) -> set[HardLimit]:
        """Return the jobs and stream handlers that are still running at the deadline for ending their process."""
        return {HardLimit(*fields) for fields in _LIMIT.iter_unpack(bytes(self._limits.view)) if 0.0 < fields[0] <= now}

    def renewed(self, sent: float, committed: float, lease: float) -> None:
        """Record that the supervisor renewed the worker's leases. If they had expired, this renewal starts a new series."""
        if committed > self._times[_LAST_RENEWAL] + lease:
            self._times[_FIRST_RENEWAL] = committed
        self._times[_LAST_RENEWAL] = sent
