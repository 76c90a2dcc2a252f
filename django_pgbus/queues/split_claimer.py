"""
Claim for a process that has children beside its threads, so that neither pool's backlog holds up the other.

One statement claims for both pools. Each passes over the tasks that are known to belong to the other, and has its own
floors and rescan (see `claimer.py`). Either may claim a task that is not known yet. Learning where a task belongs
therefore only narrows a pool's choice, and its floors stay valid.

A serial queue group passes over nothing, so it has a third set of floors and claims alone.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple
from uuid import UUID

from django_pgbus.postgres import Statement
from django_pgbus.postgres.statement import statements_are_prepared
from django_pgbus.postgres.values import texts
from django_pgbus.queues import claim_sql, start_marks
from django_pgbus.queues.claimer import Children, Claimed, Claimer, Floor, LastServer, PollResult, Pool, Wanted
from django_pgbus.queues.message import Level, Token


class StartMarks(NamedTuple):
    """
    How a feature records starts in the claim. Both statements get the claim's parameters and `task_sets`.

    `claim` extends `claim_sql.claim_for_pools()`, and marks nothing if it takes more jobs than there are `ready_children`.
    `find` returns the `Token` of each job that the worker has leased and that `claim` may have marked.
    """

    claim: Statement
    find: Statement
    task_sets: Mapping[str, Collection[str]]  # see `claim_sql.with_task_sets()`


class _LostClaim(NamedTuple):
    """A claim with `StartMarks` that raised an error, but may have committed."""

    leased_until: float  # monotonic time
    params: dict[str, Any]


def _of_other_pool(pool: Pool, needs_child: Mapping[str, bool]) -> list[str]:
    """Return those of the tasks that this pool passes over."""
    if pool is Pool.EITHER:
        return []
    return [task for task in needs_child if needs_child[task] == (pool is Pool.THREADS)]


class SplitClaimer:
    """Drives one `Claimer` for each `Pool` that is in use."""

    def __init__(
        self,
        needs_child: dict[str, bool],
        marks: StartMarks | None,
        pools: Collection[Pool],
        serves: Callable[[Pool, str], bool],
    ) -> None:
        """Any thread may add tasks to `needs_child`, but no entry may change. `serves` is given a pool and a queue."""
        self._needs_child = needs_child
        self._marks = marks
        self._serves = serves
        server = LastServer()
        self._claimers = {pool: Claimer(partial(self._skipped_by, pool), server) for pool in Pool if pool in pools}
        self._known_at_start = needs_child.copy()
        self._statements: dict[tuple[Statement, Pool], Statement] = {}
        self._skipped: dict[Pool, str] = {}
        self._learned: dict[Pool, str] = {}  # the part of `_skipped` that was not known at the start
        self._known_tasks = -1  # the size of `needs_child` when `_skipped` was built
        self._lost: list[_LostClaim] = []
        self._answered = [
            0
        ]  # `claimed_at` of the latest claim before the lost ones, and of each successful claim since

    def _skipped_by(self, pool: Pool) -> str:
        """Return an array of the tasks that are known to belong to the other pool."""
        self._update_arrays()
        return self._skipped[pool]

    def _update_arrays(self) -> None:
        if self._known_tasks != len(self._needs_child):
            known = self._needs_child.copy()
            learned = {task: known[task] for task in known if task not in self._known_at_start}
            self._skipped = {pool: texts(_of_other_pool(pool, known)) for pool in Pool}
            self._learned = {pool: texts(_of_other_pool(pool, learned)) for pool in Pool}
            self._known_tasks = len(known)

    def _bound(self, statement: Statement, as_children: Pool) -> Statement:
        """Return the statement with the tasks that were known at the start, so that no claim has to send them."""
        if (statement, as_children) not in self._statements:
            task_sets = {
                "threads_skipped": _of_other_pool(Pool.THREADS, self._known_at_start),
                "children_skipped": _of_other_pool(as_children, self._known_at_start),
                **(self._marks.task_sets if self._marks else {}),
            }
            self._statements[statement, as_children] = claim_sql.with_task_sets(statement, task_sets)
        return self._statements[statement, as_children]

    def forget(self) -> None:
        """Make both pools scan from the head of each queue again."""
        for claimer in self._claimers.values():
            claimer.forget()

    def lower(self, level: Level, position: int) -> None:
        """Make both pools find the job at this position."""
        for claimer in self._claimers.values():
            claimer.lower(level, position)

    def has_claimed(self, level: Level, position: int) -> bool:
        """Return whether all pools that serve this job's queue have recently claimed or passed over it."""
        serving = [claimer for pool, claimer in self._claimers.items() if self._serves(pool, level.queue)]
        return bool(serving) and all(claimer.has_claimed(level, position) for claimer in serving)

    def any_pool_has_claimed(self, level: Level, position: int) -> bool:
        """Return whether either pool has recently claimed or passed over this job."""
        return any(claimer.has_claimed(level, position) for claimer in self._claimers.values())

    def floors_of(self, pool: Pool) -> dict[Level, Floor]:
        """Return the floors of one pool."""
        return self._claimers[pool].floors

    def claim_for_pools(
        self,
        wanted: Mapping[Pool, Wanted],
        children: Children,
        worker: UUID,
        lease: float,
        start: Claimer | None = None,
    ) -> dict[Pool, Claimed]:
        """
        Claim for each pool in `wanted`. With `start`, both scan from that claimer's floors instead of their own.

        Locks: messages (skipping), and the rows that the `StartMarks` lock (skipping).
        """
        began = time.monotonic()
        pools = [Pool.EITHER] if Pool.EITHER in wanted else [Pool.THREADS, Pool.CHILDREN]
        as_children = pools[-1]
        claimers = {pool: start or self._claimers[pool] for pool in pools}
        params: dict[str, Any] = {
            "worker": worker,
            "lease": f"{lease} seconds",
            "free_children": children.free,
            "ready_children": children.ready,
            "ahead_tasks": texts(children.ahead_tasks),
        }
        self._update_arrays()
        for prefix, pool in ((Pool.THREADS, Pool.THREADS), (Pool.CHILDREN, as_children)):
            levels, limit = wanted.get(pool) or Wanted([], 0)
            arrays = (claimers.get(pool) or Claimer()).level_arrays(levels)
            own = arrays | {"limit": limit, "learned": self._learned[pool]}
            params |= {f"{prefix}_{name}": value for name, value in own.items()}
        may_mark = as_children in wanted and (children.ready > 0 or bool(children.ahead_tasks))
        rows = self._send(params, lease, as_children, may_mark=may_mark)

        jobs = {row.id: row for row in rows if row.id is not None}
        found = {
            Pool.THREADS: [row for row in jobs.values() if not row.for_child],
            as_children: [row for row in jobs.values() if row.for_child],
        }
        last_ready = {Pool.THREADS: rows[0].threads_ends, as_children: rows[0].children_ends}
        claimed_positions = {row.position for row in rows}
        if rows[0].is_cut:  # The claim has read only as far as one with this limit.
            wanted = {**wanted, as_children: wanted[as_children]._replace(limit=len(found[as_children]))}
        is_any_full = any(pool not in wanted or len(found[pool]) >= wanted[pool].limit for pool in claimers)
        result = {}
        for pool, (levels, limit) in wanted.items():
            is_cut = pool is as_children and rows[0].is_cut
            if is_cut and not limit:
                result[pool] = Claimed([], has_more=True, is_cut=True)
                continue
            deliveries = claimers[pool].read_claim(found[pool], levels, limit, began, lease)
            for one in deliveries:
                start_marks.note(one, is_marked=jobs[one.id].is_marked)
            ends = {level: end for level, end in zip(levels, last_ready[pool], strict=True) if end is not None}
            has_more = len(deliveries) >= limit and not {one.position for one in deliveries}.issuperset(ends.values())
            read_to_end = levels[: levels.index(deliveries[-1].level)] if has_more else levels
            for level in read_to_end:
                # Let the floor rise past the other pool's jobs. But if both pools had room, a job that is left was locked,
                # and the next claim must find it.
                if level in ends and (is_any_full or ends[level] in claimed_positions):
                    claimers[pool].floors[level].record_claim(began, ends[level])
            result[pool] = Claimed(deliveries, has_more, is_cut)
        if jobs:
            claimed_at = rows[0].claimed_at
            self._answered = [*self._answered, claimed_at] if self._lost else [max(*self._answered, claimed_at)]
        return result

    def _send(self, params: dict[str, Any], lease: float, as_children: Pool, *, may_mark: bool) -> list[Any]:
        """Run the claim's statement. If it marks starts and fails, remember it for `requeue_lost()`."""
        if self._marks is None or not may_mark:
            return self._send_unmarked(params, as_children)
        try:
            return self._bound(self._marks.claim, as_children).rows(**params)
        except BaseException:
            self._lost.append(_LostClaim(time.monotonic() + lease, params))
            raise

    def _send_unmarked(self, params: dict[str, Any], as_children: Pool) -> list[Any]:
        if statements_are_prepared():
            return self._bound(claim_sql.CLAIM_FOR_POOLS, as_children).rows(**params)
        # Behind a pooler, the names are sent each time anyway. As parameters, they let psycopg cache the parsed text.
        tasks = {"threads_learned": self._skipped[Pool.THREADS], "children_learned": self._skipped[as_children]}
        return claim_sql.CLAIM_FOR_POOLS.rows(**params | tasks, threads_skipped="{}", children_skipped="{}")

    def requeue_lost(self, requeue: Callable[[list[Token]], object]) -> None:
        """
        Pass on the jobs whose start a claim may have marked although its reply was lost.

        Such a claim can still commit later, so each call looks again until the claim's leases would have expired.
        """
        now = time.monotonic()
        for lost in self._lost:
            assert self._marks is not None
            leased = self._bound(self._marks.find, Pool.CHILDREN).rows(**lost.params)
            requeue([(job.id, job.delivery, job.claimed_at) for job in leased if self._is_unanswered(job.claimed_at)])
        self._lost = [lost for lost in self._lost if lost.leased_until > now]

    def _is_unanswered(self, claimed_at: int) -> bool:
        return claimed_at > self._answered[0] and claimed_at not in self._answered

    def rescan_soon(self) -> None:
        """Make the next poll a rescan. The first claimer keeps the time for all."""
        next(iter(self._claimers.values())).rescan_soon()

    def poll(self, levels: Sequence[Level], queues: Sequence[str], lease: float) -> PollResult:
        """Poll as `Claimer` does. A rescan takes one statement for each pool."""

        def poll_for(pool: Pool) -> PollResult:
            own = [level for level in levels if self._serves(pool, level.queue)]
            result = self._claimers[pool].poll(own, queues, lease)
            if result.new_server:
                self.forget()
            return result

        first, *others = self._claimers
        polled = poll_for(first)
        for pool in others if polled.looked else ():
            self._claimers[pool].rescan_soon()
            more = poll_for(pool)
            if more.new_server:
                return more
            self._claimers[first].postpone_rescan(self._claimers[pool].next_rescan)
            polled.free |= more.free
            polled.expired_leases += more.expired_leases
        return polled
