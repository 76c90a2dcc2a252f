"""
The successes that the completer has set aside after a temporary error, so that other outcomes can pass them.

Say a transaction has locked a finished job's row, and each write of its success times out. The job must not run again, so
the completer keeps trying, one success at a time and with a backoff. Meanwhile the job stays held, and the heartbeat goes
on renewing its lease where it can.
"""

from __future__ import annotations

import math
import time
from dataclasses import field
from typing import Final

from django_pgbus.runtime.execution import shortages
from django_pgbus.runtime.plugins.loops import FIRST_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS, backoff
from django_pgbus.storage.jobs.outcomes import Success
from django_pgbus.storage.queues.leases import is_overdue
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.run_state import LOCAL, RunState

# A failing write occupies the completer until it times out. If other successes get through, its retry yields to them: it
# pauses this many times as long as the last write took, which leaves them nine tenths of the completer's time.
YIELD_FACTOR: Final = 9
MAX_YIELD_SECONDS: Final = 300.0


class _Delay(RunState):
    """Attached to a job whose success has been set aside."""

    first_failed_at: float = field(default=math.inf, metadata=LOCAL)


def was_delayed(delivery: Delivery) -> bool:
    """Return whether the job's success has ever been set aside."""
    return _Delay.find(delivery) is not None


class DelayedSuccesses:
    """The successes that wait to be written again, in rotation. All times are monotonic."""

    def __init__(self) -> None:
        self._waiting: dict[Delivery, Success] = {}  # the one that was tried longest ago comes first
        self._last_stored_at = -math.inf

        # These two describe the present trouble, which ends when a success is stored and none is left waiting.
        self._failing_since = math.inf
        self._failed_writes = 0

        self._backoff_until = 0.0
        self._yield_until = 0.0  # the end of the longer pause that leaves the completer to other outcomes
        self.general_failures = 0  # consecutive failures while no success is stored at all, as with a full disk

    def __len__(self) -> int:
        return len(self._waiting)

    def __contains__(self, delivery: Delivery) -> bool:
        return delivery in self._waiting

    def add(self, success: Success, tried_at: float) -> None:
        """Set aside a success whose write began at the monotonic time `tried_at`, and has just failed."""
        now = time.monotonic()
        delay = _Delay.of(success.delivery)  # This stays with the job from one try to the next.
        delay.first_failed_at = min(delay.first_failed_at, now)
        self._waiting[success.delivery] = success

        # If writes keep failing, the worker's status shows it, and the backoff grows.
        self._failing_since = min(self._failing_since, tried_at)
        self._failed_writes += 1
        self._backoff_until = now + backoff(
            self._failed_writes, first=FIRST_BACKOFF_SECONDS, longest=MAX_BACKOFF_SECONDS
        )

        others_get_through = self._last_stored_at > delay.first_failed_at
        if others_get_through:  # This job's retries must not keep the completer from them.
            write_seconds = now - tried_at
            self._yield_until = now + min(YIELD_FACTOR * write_seconds, MAX_YIELD_SECONDS)
        else:
            self.general_failures += 1  # If this repeats, the worker's readiness check fails.

    def note_stored(self) -> None:
        """Record that some job's success has been settled, which shows that the database accepts writes."""
        self._last_stored_at = time.monotonic()
        self.general_failures = 0
        if not self._waiting:  # The trouble is over, so the next failure starts with the shortest backoff.
            self._failing_since = math.inf
            self._failed_writes = 0

    def due_in(self, *, is_urgent: bool) -> float:
        """
        Return the seconds until the caller should ask again, or 0 if the next success is due.

        is_urgent: the process is waiting to exit, so the retry must not yield.
        """
        if not self._waiting:
            return math.inf

        # The heartbeat cannot renew the lease of a job whose row is locked. Once that lease has run out, another worker
        # could requeue the job as soon as the lock is released. The retry then skips the longer pause.
        next_job = next(iter(self._waiting))
        may_yield = not is_urgent and not is_overdue(next_job.confirmed_at, next_job.lease)
        due_at = max(self._backoff_until, self._yield_until) if may_yield else self._backoff_until

        # Have the caller ask again during a long pause, because `may_yield` can change.
        seconds_left = max(due_at - time.monotonic(), 0.0)
        return min(seconds_left, MAX_BACKOFF_SECONDS)

    def take(self) -> Success:
        """Remove and return the success that was tried longest ago."""
        return self._waiting.pop(next(iter(self._waiting)))

    @property
    def is_lasting(self) -> bool:
        """Return whether writes have been failing for so long that the worker's status should say so. Thread-safe."""
        # `_failing_since` is infinity while no write fails, which gives False.
        return time.monotonic() - self._failing_since >= shortages.LASTING_SECONDS
