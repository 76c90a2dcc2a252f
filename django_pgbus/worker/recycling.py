"""
Decide when to recycle a process, which is to replace it because of its job count, memory use or age.

The limits are `--max-jobs`, `--max-memory` and `--max-age`. A worker process checks them in `exit_watch.py`. A child of the
process pool checks its own job count and memory in `pools/child.py`.
"""

from __future__ import annotations

import resource
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Final

from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.worker.config import ProcessPlan

# Shorten the age limit by up to this fraction, so that processes that started together do not all exit together.
AGE_JITTER: Final = 0.1
MEBIBYTE: Final = 1 << 20


class JobBudget:
    """Counts the jobs that a worker process starts in threads and coroutines, and refuses those beyond `--max-jobs`."""

    def __init__(self, size: int, held: HeldDeliveries, on_spent: Callable[[], None]) -> None:
        """Allow `size` jobs. The thread that starts the last of them calls `on_spent`."""
        self.size = size
        self.left = size
        self._held = held
        self._on_spent = on_spent
        self._lock = threading.Lock()

    def room(self) -> int:
        """Return how many more jobs are worth claiming. Claims can overlap, so only `take()` is exact."""
        # A job that is claimed and has not started has yet to be counted.
        return self.left - sum(not delivery.started for delivery in self._held.all())

    def take(self) -> bool:
        """Count a job that is about to start. Return False if it must be left to another process."""
        with self._lock:
            if self.left == 0:
                return False
            self.left -= 1

        if self.left == 0:
            self._on_spent()
        return True


def reason_to_recycle(plan: ProcessPlan, *, jobs: int, memory: int, age: float, spread: float = 0.0) -> str | None:
    """
    Return which limit this process has reached, as a phrase for the log, or None.

    `memory` is in bytes and `age` in seconds. `spread` is a random number from 0 to 1, chosen once per process, that
    lowers the age limit by up to 10%.
    """
    if plan.max_jobs is not None and jobs >= plan.max_jobs:
        return f"{jobs} jobs done"
    if plan.max_memory is not None and memory >= plan.max_memory:
        return f"{memory / MEBIBYTE:.0f} MiB of memory in use"
    if plan.max_age is not None and age >= plan.max_age * (1 - AGE_JITTER * spread):
        return f"{age:.0f} s old"
    return None


def resident_memory() -> int:
    """Return this process's resident memory in bytes. Without /proc, return its peak memory instead."""
    if memory := resident_memory_of("self"):
        return memory

    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss  # in bytes on macOS, and in KiB elsewhere
    return peak if sys.platform == "darwin" else peak * 1024


def resident_memory_of(pid: int | str) -> int:
    """Return a process's resident memory in bytes, or 0 if it is unknown."""
    try:
        page_counts = Path(f"/proc/{pid}/statm").read_text(encoding="ascii").split()
        resident_pages = int(page_counts[1])  # The first number is the size of the virtual memory.
        return resident_pages * resource.getpagesize()
    except (OSError, ValueError, IndexError):
        return 0
