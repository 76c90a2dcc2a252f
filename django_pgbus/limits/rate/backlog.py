"""
What one worker process knows about the jobs that wait for rate limits, and which of them it should claim next.

Each queue group has a `Backlog`, which `scanner.py` fills. For each rate key and queue it holds only the first parked job,
the head. A head is due shortly before its token, under the limit in this process's code.

A due head is claimed if it precedes the next ready job by queue order, by priority, and then by which queue has supplied
fewer jobs. Age counts only within one level.
"""

from __future__ import annotations

import heapq
import time
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from typing import Final

from django_pgbus.limits.rate.pacing import Head
from django_pgbus.storage.queues.message import Delivery, Level

KEYS_PER_PAGE: Final = 500  # the most keys whose heads one statement reads
SPARE_HEAP_ENTRIES: Final = 500  # so many outdated entries are always tolerated, so that small heaps are not rebuilt
RETRY_SECONDS: Final = 0.02  # the wait after a claim has found a key locked, or has got no job from it

# These take the place of a monotonic time.
AT_ONCE: Final = 0.0
NEVER: Final = float("inf")


class Backlog:
    """
    The first waiting job (the head) of each rate limit key in each queue that one queue group serves.

    This is only a hint: a claim reads the rows again. Three functions describe the queue group:

    rank: returns a queue's place in the claim order, or None if the group does not serve the queue.
    surplus: returns how many more jobs a level has supplied than others of equal rank and priority. Of such levels, the
        one with the lowest number goes first.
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

        self._heads: dict[str, list[Head]] = {}  # the current heads, by key
        self._head_count = 0  # of all keys together

        # Each head is also in one of these heaps. Removing an entry from a heap is expensive, so a head that has been
        # replaced stays there, outdated, until it reaches the top.
        self._not_yet_due: list[tuple[float, Head]] = []  # (due time, head), soonest first
        self._due: dict[Level, list[Head]] = {}  # oldest job first, because a `Head` sorts by its id

    @property
    def has_due(self) -> bool:
        """Return whether a job could be claimed when `next_due()` was last called. Any thread may read this."""
        return bool(self._due)

    def keys(self) -> list[str]:
        """Return the keys that jobs are known to wait for."""
        return list(self._heads)

    def update(self, heads: Mapping[str, Sequence[Head]]) -> None:
        """Replace the heads of these keys. A key without a head that this queue group can run is forgotten."""
        for key, new_heads in heads.items():
            old_heads = self._heads.pop(key, ())
            self._head_count -= len(old_heads)

            in_served_queues = [head for head in new_heads if self._queue_rank(head.queue) is not None]
            runnable = [head for head in in_served_queues if self._accepts(head.task)]
            if runnable:
                self._heads[key] = runnable
                self._head_count += len(runnable)
                for head in runnable:  # `_update_heaps()` moves those that are already due.
                    heapq.heappush(self._not_yet_due, (head.due, head))

        # The replaced heads stay in the heaps as outdated entries. Once they clearly outnumber the current ones, rebuild.
        entry_count = len(self._not_yet_due) + sum(map(len, self._due.values()))
        outdated_count = entry_count - self._head_count
        if outdated_count > self._head_count + SPARE_HEAP_ENTRIES:
            # A sorted list is a valid heap.
            self._not_yet_due = sorted((head.due, head) for key_heads in self._heads.values() for head in key_heads)
            self._due = {}  # `_update_heaps()` moves the due heads here again.

    def next_due(self) -> float:
        """Return the monotonic time from which a job can be claimed: AT_ONCE (0) if one is due, NEVER if none waits."""
        self._update_heaps()
        if self._due:
            return AT_ONCE
        if not self._not_yet_due:
            return NEVER

        soonest, _head = self._not_yet_due[0]
        return soonest

    def _update_heaps(self) -> None:
        """Move due heads to `_due`, and keep outdated heads from deciding the result of `next_due()`."""
        now = time.monotonic()

        # The top of `_not_yet_due` must be a current head, because it gives the next due time. So an outdated head moves
        # too, even if it is not due. It is dropped from `_due` later.
        while self._not_yet_due:
            due, head = self._not_yet_due[0]
            if due > now and self._is_current(head):
                break
            heapq.heappop(self._not_yet_due)
            due_in_level = self._due.setdefault(Level(head.queue, head.priority), [])
            heapq.heappush(due_in_level, head)

        # Callers take a non-empty `_due` to mean that a job is due. So drop the levels that have only outdated heads,
        # until a current head is found or `_due` is empty.
        while self._due:
            level = next(iter(self._due))
            if self._oldest_or_drop_level(level) is not None:
                break

    def precedes(self, job: Delivery) -> bool:
        """Return whether a parked job is due that should start before `job`, an ordinary job that is already claimed."""
        job_level = Level(job.queue, job.priority)  # without the suspect flag, like the levels of parked jobs
        job_order = self._claim_order(job.level)

        for level, head in self._due_levels():
            if level == job_level:
                if head.id < job.id:  # Within a level, the older job goes first.
                    return True
            # Between levels, age does not count. The parked job wins a tie.
            elif self._claim_order(level) <= job_order:
                return True
        return False

    def choose(
        self, max_heads: int, first_ready_ids: Mapping[Level, int], paused_queues: Container[str]
    ) -> dict[Head, int | None]:
        """
        Return up to `max_heads` due heads that precede the ready jobs, in order. After the claim, `update()` their keys.

        `first_ready_ids` has the first ready job of each level that has one. Levels are served in claim order, whether
        their jobs are ready or parked. Within a level, the older job goes first.

        Each head maps to the id at which its claim must stop: that of its level's first ready job, or None. Say a level
        has the heads 5 and 12, and job 9 is ready. The result is {head 5: 9}, so that key's jobs 5 to 8 may be claimed.
        """
        # The claim order of the first level that has a ready job, or None if no job is ready. Later levels must wait.
        first_ready_order = min(map(self._claim_order, first_ready_ids), default=None)
        by_order_and_age = sorted((self._claim_order(level), head.id, level) for level, head in self._due_levels())

        chosen: dict[Head, int | None] = {}
        for order, _head_id, level in by_order_and_age:
            if level.queue in paused_queues:
                # Forget these heads, or `next_due()` would keep asking for a claim. `Scanner` reads them again once the
                # queue is resumed.
                del self._due[level]
                continue

            is_behind_ready_level = first_ready_order is not None and order > first_ready_order
            if is_behind_ready_level:
                continue

            first_ready_id = first_ready_ids.get(level)
            for head in self._peek(level, max_heads - len(chosen), first_ready_id):
                chosen[head] = first_ready_id
        return chosen

    def _peek(self, level: Level, max_heads: int, first_ready_id: int | None) -> list[Head]:
        """
        Return up to `max_heads` of a level's due heads, oldest first, without removing them.

        If the level has a ready job, `first_ready_id`, only the heads that are older than it are returned.
        """
        heads: list[Head] = []
        while len(heads) < max_heads:
            head = self._oldest_or_drop_level(level)
            if head is None:
                break
            is_behind_ready_job = first_ready_id is not None and head.id >= first_ready_id
            if is_behind_ready_job:
                break
            heads.append(heapq.heappop(self._due[level]))

        # A heap can only be read in order by popping, so put the heads back. If that emptied the heap, it was dropped.
        for head in heads:
            heapq.heappush(self._due.setdefault(level, []), head)
        return heads

    def postpone(self, keys: Iterable[str]) -> None:
        """
        Make the heads of these keys due no sooner than `RETRY_SECONDS` from now.

        The consumer calls this after a claim has returned no job, so that it does not try again in a tight loop.
        """
        soonest = time.monotonic() + RETRY_SECONDS
        postponed = {}
        for key in keys:
            postponed[key] = [head._replace(due=max(head.due, soonest)) for head in self._heads.get(key, ())]
        self.update(postponed)

    def _claim_order(self, level: Level) -> tuple[int | None, int, int]:
        """Return a sort key for levels. The queue group claims from the level with the lowest value first."""
        # Sort by the order of the group's queues, then by priority, then by which level has supplied the fewest jobs.
        return self._queue_rank(level.queue), -level.priority, self._surplus(level)

    def _due_levels(self) -> list[tuple[Level, Head]]:
        """Return each level that has a due head, with its oldest one."""
        self._update_heaps()
        levels = list(self._due)  # a copy, because levels may be dropped
        return [(level, head) for level in levels if (head := self._oldest_or_drop_level(level))]

    def _oldest_or_drop_level(self, level: Level) -> Head | None:
        """Return the oldest due head of a level. If it has only outdated ones, drop it from `_due` and return None."""
        heap = self._due[level]
        while heap and not self._is_current(heap[0]):
            heapq.heappop(heap)

        if not heap:
            del self._due[level]
            return None
        return heap[0]

    def _is_current(self, head: Head) -> bool:
        """Return whether this heap entry is still valid, that is, `update()` has not replaced or removed it."""
        # Compare by identity. Reading a key again can give an equal head, which has its own entry in the heaps.
        return any(head is current for current in self._heads.get(head.key, ()))
