"""
What one worker process knows about the jobs that wait for rate limits, and which of them it should claim next.

The process computes when a job is due from the limit in its own code. It claims a due job if that precedes the next
ready job by queue order, priority and its queue's turn. Age counts only within one queue and priority.
"""

from __future__ import annotations

import heapq
import time
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from typing import Final

from django_pgbus.limits.rate.pacing import Head
from django_pgbus.queues.message import Delivery, Level

KEYS_PER_PAGE: Final = 500
RETRY_SECONDS: Final = 0.02  # the wait after a claim has found a key locked, or has got no job from it
NEVER: Final = float("inf")


class Backlog:
    """
    The first waiting job (*head*) of each rate limit key in each queue that one queue group serves.

    This is only a hint: a claim reads the rows again. Three functions describe the queue group:

    rank: returns a queue's place in the claim order, or None if the group does not serve the queue.
    surplus: returns how many more jobs a level has supplied than others of equal rank and priority. Such levels take turns,
        so the one with the lowest number goes first.
    accepts: returns whether the group's pool runs a task.
    """

    def __init__(
        self,
        rank: Callable[[str], int | None],
        surplus: Callable[[Level], int] = lambda level: 0,
        accepts: Callable[[str], bool] = lambda task: True,
    ) -> None:
        self._queue_rank = rank
        self._surplus = surplus
        self._accepts = accepts
        self._heads: dict[str, list[Head]] = {}  # by key
        self._head_count = 0
        # Each head is also in one of these heaps. A stale entry, which is no longer in `_heads`, is dropped once it
        # reaches the top of its heap.
        self._not_yet_due: list[tuple[float, Head]] = []  # (due time, head), soonest first
        self._due: dict[Level, list[Head]] = {}  # oldest job first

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
            self._head_count -= len(self._heads.pop(key, ()))
            in_served_queues = [head for head in found if self._queue_rank(head.queue) is not None]
            if served := [head for head in in_served_queues if self._accepts(head.task)]:
                self._heads[key] = served
                self._head_count += len(served)
                for head in served:
                    heapq.heappush(self._not_yet_due, (head.due, head))
        # Removing an entry from a heap is expensive, so the replaced heads stay there as *stale* entries.
        entries = len(self._not_yet_due) + sum(map(len, self._due.values()))
        if entries > 2 * self._head_count + KEYS_PER_PAGE:  # Most entries are stale, so rebuild the heaps.
            self._not_yet_due = sorted((head.due, head) for of_key in self._heads.values() for head in of_key)
            self._due = {}

    def next_due(self) -> float:
        """Return the monotonic time from which a job can be claimed: 0 if one is due now, NEVER if none waits."""
        self._update_heaps()
        if self._due:
            return 0.0
        if not self._not_yet_due:
            return NEVER
        soonest, _ = self._not_yet_due[0]
        return soonest

    def _update_heaps(self) -> None:
        """Move due heads to `_due`, and keep stale heads from deciding the result of `next_due()`."""
        now = time.monotonic()
        # The top of `_not_yet_due` must be a current head, because it gives the next due time. So a stale head moves
        # too, even if it is not due. It is dropped from `_due` later.
        while self._not_yet_due:
            due, head = self._not_yet_due[0]
            if due > now and self._is_current(head):
                break
            heapq.heappop(self._not_yet_due)
            heapq.heappush(self._due.setdefault(Level(head.queue, head.priority), []), head)
        # Callers take a non-empty `_due` to mean that a job is due. So drop stale heads, which `update()` has replaced or
        # removed, until a current head is found or `_due` is empty.
        while self._due:
            level = next(iter(self._due))
            if self._oldest_or_forget(level) is not None:
                break

    def precedes(self, job: Delivery) -> bool:
        """Return whether a parked job is due that should start before this claimed job."""
        own_level = Level(job.queue, job.priority)  # without the suspect flag, like the levels of parked jobs
        own_order = self._claim_order(job.level)
        for level, head in self._due_levels():
            if level == own_level:
                if head.id < job.id:  # Within a level, the older job goes first.
                    return True
            elif self._claim_order(level) <= own_order:
                return True
        return False

    def choose(
        self, limit: int, first_ready_ids: Mapping[Level, int], paused: Container[str]
    ) -> dict[Head, int | None]:
        """
        Return up to `limit` due heads that precede the ready jobs, in order. Pass the result of the claim to `update()`.

        A head is the first parked job of a key in a queue. `first_ready_ids` has the first ready job of each level.

        Levels are served in claim order, whether their jobs are ready or parked. Within a level, the older job goes first.
        Each head maps to the id at which its claim must stop: that of its level's first ready job, or None.
        """
        # The claim order of the first level that has a ready job. The heads of later levels must wait.
        first_ready_order = min(map(self._claim_order, first_ready_ids), default=None)
        chosen: dict[Head, int | None] = {}
        by_order_and_age = sorted((self._claim_order(level), head.id, level) for level, head in self._due_levels())
        for order, _head_id, level in by_order_and_age:
            if level.queue in paused:
                del self._due[level]  # `Scanner` reads the level's heads again once the queue is resumed.
            elif first_ready_order is None or order <= first_ready_order:
                first_ready_id = first_ready_ids.get(level)
                for head in self._peek(level, limit - len(chosen), first_ready_id):
                    chosen[head] = first_ready_id
        return chosen

    def _peek(self, level: Level, limit: int, first_ready_id: int | None) -> list[Head]:
        """
        Return up to `limit` of a level's due heads, oldest first, without removing them.

        A *head* is the first parked job of one rate key in one queue. Only those older than `first_ready_id` are returned.
        """
        heads: list[Head] = []
        while len(heads) < limit:
            head = self._oldest_or_forget(level)
            if head is None or (first_ready_id is not None and head.id >= first_ready_id):
                break
            heads.append(heapq.heappop(self._due[level]))
        for head in heads:  # A heap can only be read in order by popping, so put the heads back.
            heapq.heappush(self._due.setdefault(level, []), head)
        return heads

    def postpone(self, keys: Iterable[str]) -> None:
        """Make the first parked jobs of these keys due no sooner than `RETRY_SECONDS` from now."""
        soonest = time.monotonic() + RETRY_SECONDS
        self.update(
            {key: [head._replace(due=max(head.due, soonest)) for head in self._heads.get(key, ())] for key in keys}
        )

    def _claim_order(self, level: Level) -> tuple[int | None, int, int]:
        """Return a sort key for levels. The queue group claims from the level with the lowest value first."""
        # Sort by the order of the group's queues, then by priority, then by which level has supplied the fewest jobs.
        return self._queue_rank(level.queue), -level.priority, self._surplus(level)

    def _due_levels(self) -> list[tuple[Level, Head]]:
        """Return each level that has a due head, with its oldest one."""
        self._update_heaps()
        return [(level, head) for level in list(self._due) if (head := self._oldest_or_forget(level))]

    def _oldest_or_forget(self, level: Level) -> Head | None:
        """Return the oldest due head of a level, or forget the level if it has none."""
        heap = self._due[level]
        while heap and not self._is_current(heap[0]):
            heapq.heappop(heap)
        if not heap:
            del self._due[level]
        return heap[0] if heap else None

    def _is_current(self, head: Head) -> bool:
        """Return whether this heap entry is still valid, that is, `update()` has not replaced or removed it."""
        return any(head is one for one in self._heads.get(head.key, ()))
