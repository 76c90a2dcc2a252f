"""Find the templates and children of the workers' process pools, and those that outlive their worker process."""

from __future__ import annotations

import contextlib
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import Final

from tests.processes.support.harness import alive

MARGIN: Final = 5.0  # seconds that a template or child may take to follow its worker process


class Pools:
    """The process pools of the worker processes that `workers()` returns."""

    def __init__(self, workers: Callable[[], list[int]]) -> None:
        self._workers = workers
        self._worker_of: dict[int, int] = {}  # Remembered, because an orphan no longer shows whose it was.
        self._orphaned_at: dict[int, float] = {}
        self.templates: dict[int, int] = {}  # the worker process of each
        self.children: dict[int, int] = {}  # the worker process of each
        self.orphans: list[str] = []
        self.followed = (
            0  # templates and children that were seen to end after their worker process was killed or had exited
        )

    def look(self) -> None:
        """Update the attributes."""
        below = defaultdict(list)
        for stat in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                state, parent, *_ = stat.read_text().rpartition(")")[2].split()
                if state not in "ZX":
                    below[int(parent)].append(int(stat.parent.name))
        templates = {pid: worker for worker in self._workers() for pid in below[worker]}
        self.templates = templates
        self.children = {pid: worker for template, worker in templates.items() for pid in below[template]}
        self._worker_of |= templates | self.children
        for pid, worker in list(self._worker_of.items()):
            if not alive(pid):
                self.followed += not alive(self._worker_of.pop(pid))
            elif not alive(worker) and time.monotonic() > self._orphaned_at.setdefault(pid, time.monotonic()) + MARGIN:
                self.orphans.append(
                    f"process {pid} outlived worker process {self._worker_of.pop(pid)} by {MARGIN:.0f} s"
                )

    def left_at_the_end(self) -> list[str]:
        """Return a sentence for each process that outlived its worker process. Call this after the workers have stopped."""
        self.look()
        while any(not alive(worker) for worker in self._worker_of.values()):
            time.sleep(0.1)
            self.look()
        return self.orphans
