"""Track when the next delayed job of each queue is due."""

from __future__ import annotations

import time
from collections.abc import Iterable

from django_pgbus.worker.sql import NEXT_DUE


class DueTimes:
    """The monotonic time at which each queue's next delayed job is due, as far as this process knows."""

    def __init__(self) -> None:
        self._due_at: dict[str, float] = {}
        self.soonest = float("inf")
        self._queues_to_read: set[str] = set()  # the queues whose due times must be read from the database
        self.read_at = float("inf")  # when to read them
        # {queue: the time until which other processes may not know of its due jobs}.
        self._unannounced_until: dict[str, float] = {}

    def add(self, queue: str, seconds: float) -> None:
        """Record that a job is due in `seconds`."""
        at = time.monotonic() + seconds
        self._due_at[queue] = min(at, self._due_at.get(queue, at))
        self.soonest = min(at, self.soonest)

    def replace(self, due_in: dict[str, float]) -> None:
        """Replace all due times with the result of a poll: {queue: seconds until its next delayed job is due}."""
        now = time.monotonic()
        self._due_at = {queue: now + seconds for queue, seconds in due_in.items()}
        self.soonest = min(self._due_at.values(), default=float("inf"))
        self._unannounced_until = {queue: until for queue, until in self._unannounced_until.items() if until > now}

    def mark_unannounced(self, queue: str, seconds: float) -> None:
        """
        Record that other processes may not know of a queue's due jobs, until the first poll after `seconds` have passed.

        Normally a process lets the idle processes ahead of it move a due job. They cannot if they do not know of the job,
        for example because this process has delayed it since their last poll.
        """
        self._unannounced_until[queue] = max(time.monotonic() + seconds, self._unannounced_until.get(queue, 0.0))

    def is_unannounced(self, queue: str) -> bool:
        """Return whether this process must move a queue's due jobs at once, because other processes may not know of them."""
        return queue in self._unannounced_until

    def schedule_read(self, queues: Iterable[str], seconds: float) -> None:
        """Have `take()` read these queues' next due times from the database, in `seconds` at the latest."""
        self._queues_to_read.update(queues)
        self.read_at = min(self.read_at, time.monotonic() + seconds)

    def _read(self) -> None:
        """Read the due times that `schedule_read()` has asked for."""
        queues = sorted(self._queues_to_read)
        self._queues_to_read = set()
        self.read_at = float("inf")
        for queue, seconds in NEXT_DUE.tuples(queues=queues):
            self.add(queue, seconds)

    def take(self) -> dict[str, float]:
        """Remove and return {queue: due time} for the queues that have a due job."""
        if time.monotonic() >= self.read_at:
            self._read()
        if (now := time.monotonic()) < self.soonest:
            return {}
        due = {queue: at for queue, at in self._due_at.items() if at <= now}
        for queue in due:
            del self._due_at[queue]
        self.soonest = min(self._due_at.values(), default=float("inf"))
        return due
