"""
Decide how long the supervisor lets the reports of a worker process accumulate in their pipe.

Waking the supervisor for each report would cost about as much CPU time as storing the job's outcome. It needs the reports
only when it checks the process or the process has exited, and it always reads them first.
"""

from __future__ import annotations

from typing import Final

MIN_PAUSE_SECONDS: Final = 0.02
MAX_PAUSE_SECONDS: Final = 0.5
# A heartbeat is dated when its report is read, so a pause must be short compared with the heartbeat interval.
MAX_PAUSE_IN_HEARTBEATS: Final = 0.05
# The amount that should accumulate during a pause. It is far below the size of a pipe, because a full pipe blocks claiming.
BYTES_PER_READ: Final = 4096


class ReadPacing:
    """Sets the pause after each read of one report pipe, from the rate at which the reports arrive."""

    def __init__(self, beat: float, now: float) -> None:
        self._max_pause = min(MAX_PAUSE_SECONDS, beat * MAX_PAUSE_IN_HEARTBEATS)
        self._read_at = now
        self.paused_until = 0.0  # until this monotonic time, reports do not wake the supervisor

    def on_read(self, size: int, now: float, *, has_jobs: bool) -> None:
        """
        Start a pause if any bytes were read.

        The pause is minimal until the process has claimed work (`has_jobs`), so that its readiness is seen at once.
        """
        if size:
            pause = min(self._max_pause, (now - self._read_at) * BYTES_PER_READ / size) if has_jobs else 0.0
            self._read_at, self.paused_until = now, now + max(MIN_PAUSE_SECONDS, pause)
