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
# The most claimed jobs that may wait for a thread in one queue group. All of them may turn out to be async, so the
# scoreboard has a coroutine cell for each.
MAX_BUFFERED_JOBS: Final = 400
_IN_USE: Final = 0  # index of the flag that shows whether the scoreboard is reliable


class Scoreboard:
    """The scoreboard: an array of cells, each holding a running job's id or 0. A cell has one writer at a time."""

    def __init__(self, cells: Any) -> None:
        self._cells = cells

    @classmethod
    def shared(cls, context: Any, thread_counts: Sequence[int]) -> Scoreboard:
        """Return a scoreboard for queue groups with these thread counts, shared with a process that `context` starts."""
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
        """Return the ids of the running jobs, or None if the scoreboard is not reliable."""
        cells: Sequence[int] = self._cells[:]
        return frozenset(cells[1:]) - {0} if cells[_IN_USE] else None


def coroutine_cells(threads: int) -> int:
    """Return the maximum number of coroutines in a queue group: its limit plus the jobs of one more claim."""
    return threads * (1 + COROUTINES_PER_THREAD) + MAX_BUFFERED_JOBS


def cells_for(threads: int) -> int:
    """Return the number of cells that a queue group needs: one per thread and one per possible coroutine."""
    return threads + coroutine_cells(threads)
