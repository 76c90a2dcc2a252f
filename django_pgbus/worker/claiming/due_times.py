"""Track when the next delayed job of each queue is due."""

from __future__ import annotations

import time
from collections.abc import Iterable

from django_pgbus.worker.sql import NEXT_DUE


class DueTimes:
    """The monotonic time at which each queue's next delayed job is due, as far as this process knows."""

    def __init__(self) -> None:
        self._at: dict[str, float] = {}
        self.soonest = float("inf")
        self._unknown: set[str] = set()  # the queues whose due times must be read from the database
        self.read_at = float("inf")  # when to read them
        self._own_until: dict[str, float] = {}  # until when a queue may have a due job unknown to other processes

    def add(self, queue: str, seconds: float) -> None:
        """Record that a job is due in `seconds`."""
        at = time.monotonic() + seconds
        self._at[queue] = min(at, self._at.get(queue, at))
        self.soonest = min(at, self.soonest)

    def replace(self, due_in: dict[str, float]) -> None:
        """Store the result of a poll."""
        now = time.monotonic()
        self._at = {queue: now + seconds for queue, seconds in due_in.items()}
        self.soonest = min(self._at.values(), default=float("inf"))
        self._own_until = {queue: until for queue, until in self._own_until.items() if until > now}

    def own(self, queue: str, seconds: float) -> None:
        """Record that for `seconds`, a queue may have a due job of which no other process knows."""
        self._own_until[queue] = max(time.monotonic() + seconds, self._own_until.get(queue, 0.0))

    def is_own(self, queue: str) -> bool:
        """Return whether this process must move a queue's due jobs at once, because other processes may not know of them."""
        return queue in self._own_until

    def read_in(self, queues: Iterable[str], seconds: float) -> None:
        """Read the next due times of these queues in `seconds` at the latest."""
        self._unknown.update(queues)
        self.read_at = min(self.read_at, time.monotonic() + seconds)

    def take(self) -> dict[str, float]:
        """Remove and return the times that have passed. First make the read that `read_in()` has planned, if it is due."""
        if time.monotonic() >= self.read_at:
            queues = sorted(self._unknown)
            self._unknown = set()
            self.read_at = float("inf")
            for queue, seconds in NEXT_DUE.tuples(queues=queues):
                self.add(queue, seconds)
        if (now := time.monotonic()) < self.soonest:
            return {}
        due = {queue: at for queue, at in self._at.items() if at <= now}
        for queue in due:
            del self._at[queue]
        self.soonest = min(self._at.values(), default=float("inf"))
        return due
