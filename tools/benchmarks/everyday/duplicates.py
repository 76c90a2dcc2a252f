"""An installation whose turns measure refused enqueue calls instead of a drain."""

from __future__ import annotations

import time
from typing import Final

from tools.benchmarks.everyday.installation import ACKNOWLEDGE_SECONDS, Installation, Turn

PROBING_CALLS: Final = 50


class Duplicates(Installation):
    """Enqueue one unique job again and again while no worker runs."""

    def prepare(self) -> None:
        """Send the job that holds the key. Before that, let `faults()` show with another key that duplicates do not run."""
        self._repeat(time.time(), PROBING_CALLS)
        self._sent = 1
        self.start_worker()
        time.sleep(ACKNOWLEDGE_SECONDS)
        self.kill_worker()
        self._holder = time.time()
        self._repeat(self._holder, 1)

    def hold_backlog(self, jobs: int) -> None:
        self._calls = jobs

    def take_turn(self) -> Turn:
        began = time.perf_counter()
        self._repeat(self._holder, self._calls)
        return Turn(jobs=self._calls, seconds=time.perf_counter() - began)

    def _repeat(self, sent: float, calls: int) -> None:
        self._request(arguments=[sent] * calls)
        self._await_producer()
