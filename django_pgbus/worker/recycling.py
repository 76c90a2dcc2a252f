"""Decide when to replace a process because of its job count, memory use or age."""

from __future__ import annotations

import resource
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Final

from django_pgbus.queues.leases import HeldDeliveries
from django_pgbus.worker.config import ProcessPlan

# Shorten the age limit by up to this fraction, so that processes that started together do not all exit together.
JITTER: Final = 0.1


class JobBudget:
    """Counts the jobs that a worker process starts in threads and coroutines, and refuses those beyond `--max-jobs`."""

    def __init__(self, size: int, held: HeldDeliveries, on_spent: Callable[[], None]) -> None:
        self.size = self.left = size
        self._held = held
        self._on_spent = on_spent
        self._lock = threading.Lock()

    def room(self) -> int:
        """Return how many more jobs are worth claiming. Claims can overlap, so only `take()` is exact."""
        return self.left - sum(not delivery.started for delivery in self._held.all())

    def take(self) -> bool:
        """Count a job that is about to start. Return False if it must be left to another process."""
        with self._lock:
            if not self.left:
                return False
            self.left -= 1
        if not self.left:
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
        return f"{memory / (1 << 20):.0f} MiB of memory in use"
    if plan.max_age is not None and age >= plan.max_age * (1 - JITTER * spread):
        return f"{age:.0f} s old"
    return None


def resident_memory() -> int:
    """Return this process's resident memory in bytes. Without /proc, return its peak memory instead."""
    if memory := resident_memory_of("self"):
        return memory
    most = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return most if sys.platform == "darwin" else most * 1024


def resident_memory_of(pid: int | str) -> int:
    """Return a process's resident memory in bytes, or 0 if it is unknown."""
    try:
        return int(Path(f"/proc/{pid}/statm").read_text(encoding="ascii").split()[1]) * resource.getpagesize()
    except (OSError, ValueError, IndexError):
        return 0
