"""
The memory that a worker process shares with its supervisor. Unlike a report through the pipe, a write to it is immediate.

The scoreboard has the ids of the running jobs. A job can crash its process before its start is reported, but the scoreboard
survives the crash. The supervisor therefore marks only the jobs that were really running as suspects.

The vitals let the supervisor act for a worker process in which a C call holds the GIL. Such a process can neither renew its
leases nor enforce timeouts. It therefore writes the hard limit of each run beforehand, and the supervisor writes when it has
renewed the process's leases. All times are by the monotonic clock, which the processes of a host share.
"""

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

from django_pgbus.runtime.execution.runnable import runnable_if_loaded
from django_pgbus.storage.queues.message import Delivery


class SharedArray:
    """
    An array of numbers that is shared with a process if it is among the arguments that start the process.

    The arrays of `multiprocessing` need a writable folder, which a container may not have.
    """

    def __init__(self, code: Literal["B", "q", "d"], length: int, descriptor: int | None = None) -> None:
        """
        Map `length` numbers of the `struct` type `code`: bytes, 64-bit integers or floats.

        `descriptor` is the file of an array that another process has created. Without one, a new array holds zeros.
        """
        size = struct.calcsize(code) * length
        self._descriptor = _unnamed_file() if descriptor is None else descriptor
        closer = weakref.finalize(self, os.close, self._descriptor)
        closer.atexit = False  # The exit of the process closes the file anyway.
        os.set_inheritable(self._descriptor, False)  # The programs that jobs start must not get it.

        os.ftruncate(self._descriptor, size)
        self.view: memoryview[Any] = memoryview(mmap.mmap(self._descriptor, size)).cast(code)

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the file's descriptor instead of the numbers, so that the new process maps the same memory."""
        return _inherited_array, (self.view.format, len(self), reduction.DupFd(self._descriptor))

    def fileno(self) -> int:
        """Return the descriptor by which a running process can be given the array. The array keeps owning it."""
        return self._descriptor

    def __len__(self) -> int:
        return len(self.view)

    def __getitem__(self, index: int) -> Any:
        return self.view[index]

    def __setitem__(self, index: int, value: float) -> None:
        self.view[index] = value


def _inherited_array(code: Literal["B", "q", "d"], length: int, inherited: Any) -> SharedArray:
    """Unpickle an array in a new process. `inherited` wraps the descriptor that `multiprocessing` has passed to it."""
    return SharedArray(code, length, inherited.detach())


def _unnamed_file() -> int:
    """Return the descriptor of a new file that has no path, and that is only in memory if possible."""
    # Portable builds of Python, such as those of uv, lack `os.memfd_create()` even if the C library has it.
    memfd_create = getattr(ctypes.CDLL(None), "memfd_create", None)
    if memfd_create is not None:
        descriptor = int(memfd_create(b"pgbus", 0))
        if descriptor >= 0:
            return descriptor

    # macOS lacks the function, and a sandbox may make it fail.
    with tempfile.TemporaryFile() as file:
        return os.dup(file.fileno())


# --- The scoreboard: which jobs are running ----------------------------------------------------------------

COROUTINES_PER_THREAD: Final = 10  # A queue group may run this many async jobs at once for each of its threads.
# The most claimed jobs that may wait for a thread in one queue group. Any of them may turn out to be async and start at
# once, so the shared array of running job ids has room for all of them.
MAX_BUFFERED_JOBS: Final = 400

# The scoreboard's first number is a flag, which is 1 while every running job is being recorded. The jobs' cells follow.
_IS_RELIABLE: Final = 0
_FIRST_JOB_CELL: Final = 1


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
        return cls(SharedArray("q", _scoreboard_length(thread_counts)))

    @classmethod
    def private(cls, thread_counts: Sequence[int]) -> Scoreboard:
        """Return a scoreboard in ordinary memory, for a process without a supervisor."""
        return cls(memoryview(array("q", [0]) * _scoreboard_length(thread_counts)))

    def open(self) -> None:
        """Mark the scoreboard as reliable: from now on every running job is recorded."""
        self._cells[_IS_RELIABLE] = 1

    def disable(self) -> None:
        """Mark the scoreboard as incomplete. After a crash, any job that the process held may then have been running."""
        self._cells[_IS_RELIABLE] = 0

    def writer(self, first: int, count: int) -> Callable[[int, int], None]:
        """Return a function `write(number, id)` for the `count` cells that start at `first`. An id of 0 clears a cell."""
        cells = self._view
        start = _FIRST_JOB_CELL + first
        assert start + count <= len(cells)
        return cells[start : start + count].__setitem__  # Every job writes twice, so this avoids Python calls.

    def running(self) -> frozenset[int] | None:
        """Return the ids of the running jobs, or None if some running jobs may not have been recorded."""
        cells: list[int] = self._view.tolist()
        if not cells[_IS_RELIABLE]:
            return None
        return frozenset(cells[_FIRST_JOB_CELL:]) - {0}  # 0 is an empty cell.


def _scoreboard_length(thread_counts: Sequence[int]) -> int:
    return _FIRST_JOB_CELL + sum(cells_for(threads) for threads in thread_counts)


def coroutine_cells(threads: int) -> int:
    """Return the most async jobs that a queue group with this many threads can run at once."""
    async_limit = threads * COROUTINES_PER_THREAD
    # A group that is just below its limit may claim once more, for its threads and its buffer. All those jobs may be async.
    largest_claim = threads + MAX_BUFFERED_JOBS
    return async_limit + largest_claim


def cells_for(threads: int) -> int:
    """Return how many running job ids a queue group may need to store: one per thread and one per possible async job."""
    return threads + coroutine_cells(threads)


# --- The vitals: hard limits, signs of life and lease renewals ----------------------------------------------

# The vitals have room for the hard limits of this many stream handlers, besides those of the jobs. If more run at once,
# some runs get no record, and the supervisor cannot enforce their hard limits.
MAX_STREAM_HANDLERS: Final = 1000

# The indexes in the array of times.
_PING_ANSWERED: Final = 0
_FIRST_RENEWAL: Final = 1  # of the latest series; see `Vitals.renewals()`
_LAST_RENEWAL: Final = 2
_GRACE_EXTENDED: Final = 3
_DISMISSED: Final = 4
_RELEASE_KEPT: Final = 5
_TIME_COUNT: Final = 6

_HARD_LIMIT_RECORD: Final = struct.Struct("ddqqqq")  # the fields of `HardLimit`, in their order
_DUE_AT: Final = struct.Struct("d")  # only the first field of such a record, which is 0 if the record is free


class HardLimit(NamedTuple):
    """A running job or stream handler, and the time (`due_at`) at which its process must be ended if it is still running."""

    due_at: float
    began: float
    native_thread_id: int
    id: int  # the job's id, or 0 for a stream handler
    claimed_at: int  # tells this claim of the job from earlier ones; 0 for a stream handler
    max_attempts: int  # 0 if it is not known


class Vitals:
    """
    Memory shared by a worker process and its supervisor.

    The worker process writes the deadlines of its runs and its answers to pings. The supervisor writes when it
    renewed the leases on the worker's behalf.
    """

    def __init__(self, runs: int) -> None:
        """Allocate shared memory for the hard limits of `runs` concurrent jobs, and of the stream handlers."""
        self._times = SharedArray("d", _TIME_COUNT)
        self._limits = SharedArray("B", _HARD_LIMIT_RECORD.size * (runs + MAX_STREAM_HANDLERS))

        # Only the worker process allocates the records in `_limits`, so these two need not be shared.
        self._free_offsets = list(range(0, len(self._limits), _HARD_LIMIT_RECORD.size))
        self._offset_by_key: dict[object, int] = {}

    # --- in the worker process; `TimeoutWatch` calls the first three under its lock ----------------------------

    def publish(self, run_key: object, delivery_or_lease: object, due_at: float) -> None:
        """
        Record that a job or stream handler starts in this thread. If it still runs at `due_at`, the process must be ended.

        Pass the same `run_key` to `postpone()` and `withdraw()`. A sync function uses its thread's id. Coroutines share
        a thread, so each uses its `delivery_or_lease`.
        """
        if run_key not in self._offset_by_key:
            if not self._free_offsets:  # All records are in use, so only this process can enforce the run's timeout.
                return
            self._offset_by_key[run_key] = self._free_offsets.pop()

        # These stay 0 for a stream handler. `max_attempts` also does if the job's task is not loaded or does not set it.
        job_id = claimed_at = max_attempts = 0
        if isinstance(delivery_or_lease, Delivery):
            job_id = delivery_or_lease.id
            claimed_at = delivery_or_lease.claimed_at
            if runnable := runnable_if_loaded(delivery_or_lease):
                max_attempts = runnable.policy.max_attempts or 0

        thread = threading.current_thread().native_id or 0
        offset = self._offset_by_key[run_key]
        _HARD_LIMIT_RECORD.pack_into(
            self._limits.view, offset, due_at, time.monotonic(), thread, job_id, claimed_at, max_attempts
        )

    def postpone(self, run_key: object, due_at: float) -> None:
        """Delay a run's hard limit, so that the supervisor does not kill the process before `due_at`."""
        if run_key in self._offset_by_key:
            _DUE_AT.pack_into(self._limits.view, self._offset_by_key[run_key], due_at)

    def withdraw(self, run_key: object) -> None:
        """Free the record of a run that has finished. A run for which there was no room has none."""
        if run_key in self._offset_by_key:
            _DUE_AT.pack_into(self._limits.view, self._offset_by_key[run_key], 0.0)  # 0 marks the record as free.
            self._free_offsets.append(self._offset_by_key.pop(run_key))

    def answer_ping(self) -> None:
        """Answer the supervisor's ping, to show that this process can still run Python code."""
        self._times[_PING_ANSWERED] = time.monotonic()

    def extend_grace(self) -> None:
        """
        Keep the supervisor from killing this process although the grace period of its shutdown is over.

        The process calls this repeatedly while it waits for a job that must not be interrupted, such as an at-most-once job.
        """
        self._times[_GRACE_EXTENDED] = time.monotonic()

    @property
    def is_dismissed(self) -> bool:
        """Return whether no process will replace this one, because the supervisor is stopping or has died."""
        return bool(self._times[_DISMISSED])

    def note_release_kept(self) -> None:
        """Tell the supervisor that this process keeps its release live for a replacement, which may never start."""
        self._times[_RELEASE_KEPT] = time.monotonic()

    def renewals(self) -> tuple[float, float]:
        """
        Return when the supervisor first and last renewed this worker's leases, in its latest series of renewals.

        A series lasts as long as this process's leases do not expire between two renewals.
        """
        # When a new series begins, the supervisor writes its first time and then its last. Read them in the opposite
        # order. Otherwise the old first time could be paired with the new last one, which would hide that a lease expired.
        last = self._times[_LAST_RENEWAL]
        return self._times[_FIRST_RENEWAL], last

    # --- in the supervisor ------------------------------------------------------------------------------

    @property
    def ping_answered_at(self) -> float:
        """Return when the process last answered a ping, or 0. An earlier time than the ping's means no answer yet."""
        return float(self._times[_PING_ANSWERED])

    @property
    def grace_extended_at(self) -> float:
        """Return when the process last asked not to be killed at the end of its shutdown's grace period, or 0."""
        return float(self._times[_GRACE_EXTENDED])

    @property
    def has_kept_release(self) -> bool:
        """Return whether the process expected a replacement when it exited."""
        return bool(self._times[_RELEASE_KEPT])

    def dismiss(self) -> None:
        """Record that no process will replace this one. If the supervisor has died, the process calls this itself."""
        self._times[_DISMISSED] = time.monotonic()

    def overdue(self, now: float) -> set[HardLimit]:
        """Return the jobs and stream handlers that are still running at their hard limit."""
        records = _HARD_LIMIT_RECORD.iter_unpack(bytes(self._limits.view))
        # A record's first field is `due_at`. It is 0 in a free record, and most of them are free.
        return {HardLimit(*fields) for fields in records if 0.0 < fields[0] <= now}

    def renewed(self, sent_at: float, committed_at: float, lease: float) -> None:
        """
        Record that the supervisor has renewed the worker's leases for `lease` seconds.

        The renewal took effect between `sent_at` and `committed_at`. To be safe, a series is taken to begin at the later
        time, and the lease to run from the earlier one.
        """
        # A series of renewals must have no gap in which another worker could have claimed the jobs. If the previous
        # renewal may have expired before this one took effect, a new series begins.
        if committed_at > self._times[_LAST_RENEWAL] + lease:
            self._times[_FIRST_RENEWAL] = committed_at
        self._times[_LAST_RENEWAL] = sent_at
