"""
Claim for a process that has children beside its threads, so that neither pool's backlog holds up the other.

One statement claims for both pools. Each passes over the tasks that are known to belong to the other, and has its own
floors and rescan (see `claimer.py`). Either may claim a task that is not known yet. Learning where a task belongs
therefore only narrows a pool's choice, and its floors stay valid.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple
from uuid import UUID

from django_pgbus.postgres import Statement
from django_pgbus.postgres.values import texts
from django_pgbus.queues import claim_sql
from django_pgbus.queues.claimer import Claimer, PollResult
from django_pgbus.queues.message import Delivery, Level, Token

POOLS: Final = ("threads", "children")  # A pool is identified by whether it has children, which indexes this.


class StartMarks(NamedTuple):
    """
    How a feature records starts in the claim. Both statements get the claim's parameters and `params`.

    `claim` extends `claim_sql.claim_for_pools()`, and marks nothing if it takes more jobs than there are `ready_children`.
    `find` returns the `Token` of each job that the worker has leased and that `claim` may have marked.
    """

    claim: Statement
    find: Statement
    params: dict[str, str]


class Claimed(NamedTuple):
    """What a claim has returned for one pool."""

    deliveries: list[Delivery]
    has_more: bool  # the pool's limit may have left jobs behind


class SplitClaimer(Claimer):
    """The claimer of the threads, which also drives that of the children."""

    def __init__(self, needs_child: dict[str, bool], marks: StartMarks | None) -> None:
        """Any thread may add tasks to `needs_child`, but no entry may change."""
        self.children = Claimer(lambda: self._tasks(needs_child=False))
        super().__init__(lambda: self._tasks(needs_child=True))
        self._needs_child, self._marks = needs_child, marks
        self._arrays: dict[bool, tuple[int, str]] = {}
        self._in_doubt: list[tuple[float, dict[str, Any]]] = []  # for each failed claim: its lease's end and parameters
        self._answered = [0]  # `claimed_at` of the latest claim before those, and of each successful claim since

    def _tasks(self, *, needs_child: bool) -> str:
        if self._arrays.get(needs_child, (-1, ""))[0] != len(self._needs_child):
            known = self._needs_child.copy()
            self._arrays[needs_child] = len(known), texts(task for task in known if known[task] == needs_child)
        return self._arrays[needs_child][1]

    def forget(self) -> None:
        """Make both pools scan from the head of each queue again."""
        super().forget()
        self.children.forget()

    def lower(self, level: Level, position: int) -> None:
        """Make both pools find the job at this position."""
        super().lower(level, position)
        self.children.lower(level, position)

    def has_claimed(self, level: Level, position: int, by: Callable[[Any], bool] = all) -> bool:
        """Return whether both pools, or with `by=any` one of them, have recently claimed or passed over this job."""
        return by((super().has_claimed(level, position), self.children.has_claimed(level, position)))

    def claim_for_pools(
        self,
        wanted: Mapping[bool, tuple[Sequence[Level], int]],
        ready_children: int,
        worker: UUID,
        lease: float,
        start: Claimer | None = None,
    ) -> dict[bool, Claimed]:
        """
        Claim for each pool in `wanted`, which gives its levels and limit. `start` replaces the floors of both.

        Locks: messages (skipping), and the rows that the `StartMarks` lock (skipping).
        """
        began, claimers = time.monotonic(), (start or self, start or self.children)
        params: dict[str, Any] = {"worker": worker, "lease": f"{lease} seconds", "ready_children": ready_children}
        for pool, name in enumerate(POOLS):
            levels, limit = wanted.get(bool(pool), ((), 0))
            own = claimers[pool].level_arrays(levels) | {"limit": limit, "skipped": self._tasks(needs_child=not pool)}
            params |= {f"{name}_{key}": value for key, value in own.items()}
        marks = self._marks if ready_children > 0 and True in wanted else None
        try:
            rows = marks.claim.tuples(**params, **marks.params) if marks else claim_sql.CLAIM_FOR_POOLS.tuples(**params)
        except BaseException:
            self._in_doubt += [(time.monotonic() + lease, params | marks.params)] if marks else []
            raise
        jobs = {row[1]: row for row in rows if row[1] is not None}
        positions, result = {row[0] for row in rows}, {}
        found = {pool: [row[:-4] for row in jobs.values() if row[-4] == pool] for pool in wanted}
        is_any_full = len(wanted) < len(POOLS) or any(len(found[pool]) >= wanted[pool][1] for pool in wanted)
        for pool, (levels, limit) in wanted.items():
            deliveries = claimers[pool].read_claim(found[pool], levels, limit, began, lease)
            for one in deliveries:
                one.is_checked, one.is_marked = jobs[one.id][-3] is not None, bool(jobs[one.id][-3])
            ends = {level: end for level, end in zip(levels, rows[0][pool - 2], strict=True) if end is not None}
            has_more = len(deliveries) >= limit and not {one.position for one in deliveries}.issuperset(ends.values())
            for level in levels[: levels.index(deliveries[-1].level)] if has_more else levels:
                # The scan has passed over the other pool's jobs. But if that pool has room, a job that is left is locked.
                if level in ends and (is_any_full or ends[level] in positions):
                    claimers[pool].floors[level].record_claim(began, ends[level])
            result[pool] = Claimed(deliveries, has_more)
        if jobs:
            claimed_at = rows[0][-6]
            self._answered = [*self._answered, claimed_at] if self._in_doubt else [max(*self._answered, claimed_at)]
        return result

    def requeue_lost(self, requeue: Callable[[list[Token]], object]) -> None:
        """
        Pass on the jobs whose start a claim may have marked although its reply was lost.

        Such a claim can still commit later, so each call looks again until the claim's leases would have expired.
        """
        now, answered = time.monotonic(), self._answered
        for _, params in self._in_doubt:
            assert self._marks is not None
            requeue(
                [job for job in self._marks.find.tuples(**params) if job[2] > answered[0] and job[2] not in answered]
            )
        self._in_doubt = [claim for claim in self._in_doubt if claim[0] > now]

    def poll(self, levels: Sequence[Level], queues: Sequence[str], lease: float) -> PollResult:
        """Poll as `Claimer` does. A rescan takes a second statement, for the children."""
        polled = super().poll(levels, queues, lease)
        if polled.looked:
            self.children._server, self.children._next_rescan = self._server, 0.0
            if (more := self.children.poll(levels, queues, lease)).new_server:
                self._server = self.children._server
                return more
            self._next_rescan = max(self._next_rescan, self.children._next_rescan)
            polled.free |= more.free
            polled.expired_leases += more.expired_leases
        return polled
