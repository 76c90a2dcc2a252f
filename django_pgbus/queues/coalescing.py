"""
Decide which commits a producer sends a notification for.

While jobs are rare, every commit sends a *calm* notification, and a worker claims once for it. When jobs arrive so fast
that polling is cheaper, the producer sends a *busy* notification, which makes workers poll for a little longer than
`COALESCE_SECONDS`. Only after it has sent one does the producer skip notifications, and only for that long.

All jobs draw their positions from one sequence, so the distance between two of a producer's positions counts the jobs
of every producer. Many moderately busy producers therefore coalesce like one very busy producer.
"""

from __future__ import annotations

import enum
import threading
from collections.abc import Hashable
from dataclasses import dataclass
from typing import Final

COALESCE_SECONDS: Final = 0.050
# The rate is measured with a leaky bucket: each job adds one, and the bucket drains at CALM_JOBS_PER_SECOND. Traffic is
# busy while it holds more than BURST_JOBS. Random arrivals at half that rate almost never get there, while a loop that
# enqueues jobs gets there after about a dozen.
CALM_JOBS_PER_SECOND: Final = 200
BURST_JOBS: Final = 10
# A producer whose commits are further apart stays calm however busy the others are, since it would skip almost nothing.
MAX_BUSY_PAUSE_SECONDS: Final = 2 * COALESCE_SECONDS
MAX_KEYS: Final = 10_000


class Send(enum.Enum):
    """The notification to send for a commit."""

    NOTHING = enum.auto()
    CALM = enum.auto()
    BUSY = enum.auto()


@dataclass(slots=True)
class _Traffic:
    """The recent commits of this process for one key. Times are monotonic."""

    committed_at: float
    position: int
    bucket: float = 0.0
    silent_until: float = 0.0


class Coalescer:
    """Tracks the traffic per key, such as a queue and priority. Thread-safe. Losing its state only adds notifications."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self.traffic: dict[Hashable, _Traffic] = {}

    def decide(self, key: Hashable, position: int, now: float) -> Send:
        """Count a commit whose lowest position is `position`, and return the notification to send for it."""
        with self._lock:
            traffic = self.traffic.get(key)
            if traffic is None:
                if len(self.traffic) >= MAX_KEYS:
                    self.traffic.clear()
                self.traffic[key] = _Traffic(now, position)
                return Send.CALM
            pause = max(0.0, now - traffic.committed_at)
            jobs = max(1, position - traffic.position)  # Positions can go back: threads commit in any order.
            # The upper limit lets the bucket drain quickly when a burst has ended.
            traffic.bucket = min(max(0.0, traffic.bucket + jobs - pause * CALM_JOBS_PER_SECOND), 1.5 * BURST_JOBS)
            traffic.committed_at, traffic.position = now, position
            if now < traffic.silent_until:
                return Send.NOTHING
            return Send.BUSY if traffic.bucket > BURST_JOBS and pause < MAX_BUSY_PAUSE_SECONDS else Send.CALM

    def record_busy(self, key: Hashable, began: float) -> None:
        """Start skipping notifications. Call this once a busy one has been sent, with a time from before it was sent."""
        if traffic := self.traffic.get(key):
            traffic.silent_until = began + COALESCE_SECONDS
