"""
The ids of the jobs that are running in a worker process, in memory shared with its supervisor.

Reports through the pipe are delayed, so a job can crash its process before its start is reported. A write to shared
memory is immediate and survives the crash. The supervisor therefore knows exactly which jobs were running, and marks
only those as suspects (possible causes of the crash), not the jobs that were waiting for a thread or had ended.
"""

from __future__ import annotations

import ctypes
from collections.abc import Callable, Sequence
from typing import Any, Final

COROUTINES_PER_THREAD: Final = 10
# The most claimed jobs that may wait for a thread in one queue group. Any of them may turn out to be async and start at
# once, so the shared array of running job ids has room for all of them.
MAX_BUFFERED_JOBS: Final = 400
_IN_USE: Final = 0  # index of the flag that shows whether every running job is being recorded


class Scoreboard:
    """An array in shared memory whose cells each hold a running job's id or 0. A cell has one writer at a time."""

    def __init__(self, cells: Any) -> None:
        self._cells = cells

    @classmethod
    def shared(cls, context: Any, thread_counts: Sequence[int]) -> Scoreboard:
        """
        Return a scoreboard in shared memory, with room for the running jobs of queue groups with these thread counts.

        `context` is the `multiprocessing` context that starts the worker process.
        """
        return cls(context.RawArray(ctypes.c_int64, 1 + sum(map(cells_for, thread_counts))))

    @classmethod
    def private(cls, thread_counts: Sequence[int]) -> Scoreboard:
        """Return a scoreboard in ordinary memory, for a process without a supervisor."""
        return cls([0] * (1 + sum(map(cells_for, thread_counts))))

    def open(self) -> None:
        """Mark the scoreboard as reliable: from now on every running job is recorded."""
        self._cells[_IN_USE] = 1

    def disable(self) -> None:
        """Mark the scoreboard as incomplete. After a crash, any job that the process held may then have been running."""
        self._cells[_IN_USE] = 0

    def writer(self, first: int, count: int) -> Callable[[int, int], None]:
        """Return a function `write(number, id)` for the `count` cells that start at `first`. An id of 0 clears a cell."""
        cells, start = self._cells, 1 + first
        assert start + count <= len(cells)

        def write(number: int, id: int) -> None:
            cells[start + number] = id

        return write

    def running(self) -> frozenset[int] | None:
        """Return the ids of the running jobs, or None if some running jobs may not have been recorded."""
        cells: Sequence[int] = self._cells[:]
        return frozenset(cells[1:]) - {0} if cells[_IN_USE] else None


def coroutine_cells(threads: int) -> int:
    """Return the most async jobs that a queue group can run at once: its limit, plus one more batch of claimed jobs."""
    return threads * (1 + COROUTINES_PER_THREAD) + MAX_BUFFERED_JOBS


def cells_for(threads: int) -> int:
    """Return how many running job ids a queue group may need to store: one per thread and one per possible async job."""
    return threads + coroutine_cells(threads)
