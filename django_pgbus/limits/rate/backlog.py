"""What one worker process knows about the jobs that wait for rate limits, and which of them it should claim next."""

from __future__ import annotations

import heapq
import time
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from typing import Final

from django_pgbus.limits.rate.pacing import Head
from django_pgbus.queues.message import Delivery, Level

KEYS_PER_PAGE: Final = 500
RETRY_SECONDS: Final = 0.02  # before a key is tried again that was locked, or gave no job
NEVER: Final = float("inf")


class Backlog:
    """
    The first waiting job (*head*) of each rate limit key in each queue that one queue group serves.

    This is only a hint: a claim reads the rows again. `rank` gives a queue's place in the group's claim order, or None.
    `lead` gives the number of jobs by which a level is ahead of those that it takes turns with. `accepts` tells whether
    the group's pool runs a task.
    """

    def __init__(
        self,
        rank: Callable[[str], int | None],
        lead: Callable[[Level], int] = lambda level: 0,
        accepts: Callable[[str], bool] = lambda task: True,
    ) -> None:
        self._rank, self._lead, self._accepts = rank, lead, accepts
        self._heads: dict[str, list[Head]] = {}
        self._count = 0  # of all heads
        # Heaps, by time and by age. An entry whose head is no longer in `_heads` is dropped when it reaches the top.
        self._later: list[tuple[float, Head]] = []
        self._due: dict[Level, list[Head]] = {}

    @property
    def has_due(self) -> bool:
        """Return whether a job could be claimed when `next_due()` was last called. Any thread may read this."""
        return bool(self._due)

    def keys(self) -> list[str]:
        """Return the keys that jobs are known to wait for."""
        return list(self._heads)

    def update(self, heads: Mapping[str, Sequence[Head]]) -> None:
        """Replace what is known about these keys."""
        for key, found in heads.items():
            self._count -= len(self._heads.pop(key, ()))
            if served := [head for head in found if self._rank(head.queue) is not None and self._accepts(head.task)]:
                self._heads[key] = served
                self._count += len(served)
                for head in served:
                    heapq.heappush(self._later, (head.due, head))
        if len(self._later) + sum(map(len, self._due.values())) > 2 * self._count + KEYS_PER_PAGE:
            self._due, self._later = {}, sorted((head.due, head) for some in self._heads.values() for head in some)

    def next_due(self) -> float:
        """Return the monotonic time from which a job can be claimed, which may have passed."""
        now = time.monotonic()
        while self._later and (self._later[0][0] <= now or not self._is_current(self._later[0][1])):
            head = heapq.heappop(self._later)[1]
            heapq.heappush(self._due.setdefault(Level(head.queue, head.priority), []), head)
        while self._due and self._oldest(next(iter(self._due))) is None:
            pass
        return 0.0 if self._due else self._later[0][0] if self._later else NEVER

    def precedes(self, job: Delivery) -> bool:
        """Return whether a head is due that should start before this claimed job."""
        own, turn = Level(job.queue, job.priority), self._turn(job.level)
        return any(
            head.id < job.id if level == own else self._turn(level) <= turn for level, head in self._due_levels()
        )

    def choose(self, limit: int, queued: Mapping[Level, int], paused: Container[str]) -> dict[Head, int | None]:
        """
        Return up to `limit` due heads that precede the ready jobs, in order. Pass the result of the claim to `update()`.

        Levels take turns, whether their jobs are ready or waiting. `queued` has the id of the first ready job of each level.
        Within a level, the older job goes first, so each head is returned with the id at which its claim must stop.
        """
        first_ready = min(map(self._turn, queued), default=None)
        chosen: dict[Head, int | None] = {}
        for turn, _, level in sorted((self._turn(level), head.id, level) for level, head in self._due_levels()):
            if level.queue in paused:
                del self._due[level]  # The scan finds its heads again once the queue is resumed.
            elif first_ready is None or turn <= first_ready:
                before, taken = queued.get(level), []
                while len(chosen) < limit and (head := self._oldest(level)) and (before is None or head.id < before):
                    taken.append(heapq.heappop(self._due[level]))
                    chosen[head] = before
                for head in taken:
                    heapq.heappush(self._due.setdefault(level, []), head)
        return chosen

    def postpone(self, keys: Iterable[str]) -> None:
        """Leave these keys alone for a moment."""
        soonest = time.monotonic() + RETRY_SECONDS
        self.update(
            {key: [head._replace(due=max(head.due, soonest)) for head in self._heads.get(key, ())] for key in keys}
        )

    def _turn(self, level: Level) -> tuple[int | None, int, int]:
        return self._rank(level.queue), -level.priority, self._lead(level)

    def _due_levels(self) -> list[tuple[Level, Head]]:
        self.next_due()
        return [(level, head) for level in list(self._due) if (head := self._oldest(level))]

    def _oldest(self, level: Level) -> Head | None:
        """Return the oldest due head of a level, or forget the level if it has none."""
        heap = self._due[level]
        while heap and not self._is_current(heap[0]):
            heapq.heappop(heap)
        if not heap:
            del self._due[level]
        return heap[0] if heap else None

    def _is_current(self, head: Head) -> bool:
        return any(head is one for one in self._heads.get(head.key, ()))
