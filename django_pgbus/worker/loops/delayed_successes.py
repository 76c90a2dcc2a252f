"""The successes that the completer has set aside after a temporary error, so that other outcomes can pass them."""

from __future__ import annotations

import math
import time
from dataclasses import field
from typing import Final

from django_pgbus.execution import shortages
from django_pgbus.jobs.outcomes import Success
from django_pgbus.plugins.loops import FIRST_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS, backoff
from django_pgbus.queues.leases import is_overdue
from django_pgbus.queues.message import Delivery
from django_pgbus.queues.run_state import LOCAL, RunState

# A try occupies the completer until it times out. While other successes can be stored, they get this many times as long.
YIELD_FACTOR: Final = 9
MAX_YIELD_SECONDS: Final = 300.0


class _Delay(RunState):
    """The monotonic time at which the write of a job's success first failed."""

    since: float = field(default=math.inf, metadata=LOCAL)


def was_delayed(delivery: Delivery) -> bool:
    """Return whether the job's success has ever been set aside."""
    return _Delay.find(delivery) is not None


class DelayedSuccesses:
    """Successes that take turns at being written again. Their jobs stay held, so their leases are renewed."""

    def __init__(self) -> None:
        self._waiting: dict[Delivery, Success] = {}
        self._since = math.inf
        self._stored_at = -math.inf
        self._retry_at = 0.0
        self._yield_until = 0.0
        self._tries = 0
        self.general_failures = 0  # consecutive failures without a sign that other successes can be stored

    def __len__(self) -> int:
        return len(self._waiting)

    def __contains__(self, delivery: Delivery) -> bool:
        return delivery in self._waiting

    def add(self, success: Success, tried_at: float) -> None:
        """Set aside a success whose write began at the monotonic time `tried_at`, and has just failed."""
        now = time.monotonic()
        delay = _Delay.of(success.delivery)
        delay.since = min(delay.since, now)
        self._waiting[success.delivery] = success
        self._since = min(self._since, tried_at)
        self._tries += 1
        self._retry_at = now + backoff(self._tries, first=FIRST_BACKOFF_SECONDS, longest=MAX_BACKOFF_SECONDS)
        if self._stored_at > delay.since:
            self._yield_until = now + min(YIELD_FACTOR * (now - tried_at), MAX_YIELD_SECONDS)
        else:
            self.general_failures += 1

    def note_stored(self) -> None:
        """Record that some job's success has been settled."""
        self._stored_at = time.monotonic()
        self.general_failures = 0
        if not self._waiting:
            self._since = math.inf
            self._tries = 0

    def due_in(self, *, is_urgent: bool) -> float:
        """Return the seconds until the caller should ask again, or 0 if the next success is due."""
        if not self._waiting:
            return math.inf
        job = next(iter(self._waiting))
        # The lease of a locked row is not renewed, so the job could be requeued as soon as the lock is released.
        may_yield = not is_urgent and not is_overdue(job.confirmed_at, job.lease)
        due_at = max(self._retry_at, self._yield_until) if may_yield else self._retry_at
        return min(max(due_at - time.monotonic(), 0.0), MAX_BACKOFF_SECONDS)

    def take(self) -> Success:
        """Remove and return the success that was tried longest ago."""
        return self._waiting.pop(next(iter(self._waiting)))

    @property
    def is_lasting(self) -> bool:
        """Return whether successes have been waiting for long enough to show it. Thread-safe."""
        return time.monotonic() - self._since >= shortages.LASTING_SECONDS
