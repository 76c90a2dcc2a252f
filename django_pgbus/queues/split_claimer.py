"""
Claim for a process that has child processes beside its threads, so that neither pool's backlog holds up the other.

One statement claims for both pools. Each passes over the tasks that are known to belong to the other, and has its own
floors and rescan (see `claimer.py`). Either may claim a task that is not known yet. Learning where a task belongs
therefore only narrows a pool's choice, and its floors stay valid.

A serial queue group passes over nothing, so it has a third set of floors and claims alone. It uses the children's half
of the statement. `as_children` names the pool that has this half: `Pool.CHILDREN`, or `Pool.EITHER` for a serial group.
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
from django_pgbus.queues.message import Delivery, Level, Token


class StartMarks(NamedTuple):
    """
    How a feature records starts in the claim. Both statements get the claim's parameters and `task_sets`.

    claim: extends `claim_sql.claim_for_pools()` to also mark the claimed jobs as started. It marks none if it claims
        more jobs than there are ready child processes (`ready_children`).
    find: returns the fencing token of each job that this worker has leased and that `claim` may have marked as started.
    """

    claim: Statement
    find: Statement
    task_sets: Mapping[str, Collection[str]]  # see `claim_sql.with_task_sets()`


class _LostClaim(NamedTuple):
    """A claim with `StartMarks` that raised an error, but may have committed."""

    leased_until: float  # monotonic time
    params: dict[str, Any]


def _of_other_pool(pool: Pool, needs_child: Mapping[str, bool]) -> list[str]:
    """Return the tasks that this pool skips because they run in the other pool."""
    if pool is Pool.EITHER:
        return []
    if pool is Pool.THREADS:
        return [task for task in needs_child if needs_child[task]]
    return [task for task in needs_child if not needs_child[task]]


def _last_ready(row: Any, pool: Pool, levels: list[Level]) -> dict[Level, int]:
    """Return {level: position of its last ready job, of any task}, omitting empty levels. `row` is any row of the claim."""
    positions = row.threads_ends if pool is Pool.THREADS else row.children_ends
    return {level: position for level, position in zip(levels, positions, strict=True) if position is not None}


def _includes_all(deliveries: list[Delivery], positions: Collection[int]) -> bool:
    return {job.position for job in deliveries}.issuperset(positions)


class SplitClaimer:
    """Drives one `Claimer` for each `Pool` that is in use."""

    def __init__(
        self,
        needs_child: dict[str, bool],
        marks: StartMarks | None,
        pools: Collection[Pool],
        serves: Callable[[Pool, str], bool],
    ) -> None:
        """
        Create a claimer for each of the `pools`.

        needs_child: for each known task, whether it runs in a child. Any thread may add tasks, but no entry may change.
        serves: returns whether a pool serves a queue.
        """
        self._needs_child = needs_child
        self._marks = marks
        self._serves = serves
        server = LastServer()
        self._claimers = {pool: Claimer(partial(self._skipped_by, pool), server) for pool in Pool if pool in pools}
        self._known_at_start = needs_child.copy()
        self._statements: dict[tuple[Statement, Pool], Statement] = {}  # the cache of `_bound()`
        self._skipped: dict[Pool, str] = {}  # an SQL array of the tasks that each pool passes over
        self._learned: dict[Pool, str] = {}  # the part of `_skipped` that was not known at the start
        self._known_tasks = -1  # the size of `needs_child` when `_skipped` was built
        self._lost: list[_LostClaim] = []
        # The `claimed_at` of the claims whose replies have arrived. They tell the jobs of a lost claim from the others.
        self._answered_before_loss = 0  # the latest one before the lost claims
        self._answered_since_loss: list[int] = []

    def _skipped_by(self, pool: Pool) -> str:
        """Return an array of the tasks that are known to belong to the other pool."""
        self._update_arrays()
        return self._skipped[pool]

    def _update_arrays(self) -> None:
        """Rebuild `_skipped` and `_learned` if more tasks have become known."""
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
        is_serial = Pool.EITHER in wanted
        pools = [Pool.EITHER] if is_serial else [Pool.THREADS, Pool.CHILDREN]
        as_children = Pool.EITHER if is_serial else Pool.CHILDREN
        claimers = {pool: start or self._claimers[pool] for pool in pools}
        params: dict[str, Any] = {
            "worker": worker,
            "lease": f"{lease} seconds",
            "free_children": children.free,
            "ready_children": children.ready,
            "ahead_tasks": texts(children.ahead_tasks),
        }
        self._update_arrays()
        params |= self._pool_params("threads", Pool.THREADS, wanted, claimers)
        params |= self._pool_params("children", as_children, wanted, claimers)
        may_mark = as_children in wanted and (children.ready > 0 or bool(children.ahead_tasks))
        rows = self._send(params, lease, as_children, may_mark=may_mark)
        claimed = self._read_claim(rows, wanted, claimers, as_children, began, lease)
        if rows[0].id is not None:  # An empty claim returns one row without a job.
            self._record_answer(rows[0].claimed_at)
        return claimed

    def _pool_params(
        self, prefix: str, pool: Pool, wanted: Mapping[Pool, Wanted], claimers: dict[Pool, Claimer]
    ) -> dict[str, Any]:
        """Return a pool's parameters, prefixed "threads" or "children". A pool that is not in `wanted` gets no levels."""
        levels, limit = wanted.get(pool) or Wanted(levels=[], limit=0)
        claimer = claimers.get(pool) or Claimer()
        params = claimer.level_arrays(levels) | {"limit": limit, "learned": self._learned[pool]}
        return {f"{prefix}_{name}": value for name, value in params.items()}

    def _read_claim(
        self,
        rows: list[Any],
        wanted: Mapping[Pool, Wanted],
        claimers: dict[Pool, Claimer],
        as_children: Pool,
        began: float,
        lease: float,
    ) -> dict[Pool, Claimed]:
        """
        Divide the rows of a claim among the pools, and advance each pool's floors.

        `as_children` is the pool that gets the `for_child` rows: `Pool.CHILDREN`, or `Pool.EITHER` for a serial group.
        """
        summary = rows[0]  # Every row repeats the columns that describe the whole claim.
        jobs = {row.id: row for row in rows if row.id is not None}
        found = {
            Pool.THREADS: [row for row in jobs.values() if not row.for_child],
            as_children: [row for row in jobs.values() if row.for_child],
        }
        limits = {pool: wanted[pool].limit for pool in wanted}
        if summary.is_cut:  # The scan stopped at a job that needs a free child. Treat that like reaching the limit.
            limits[as_children] = len(found[as_children])
        all_had_room = all(len(found[pool]) < limits.get(pool, 0) for pool in claimers)
        claimed_positions = {row.position for row in rows}

        result = {}
        for pool, limit in limits.items():
            is_cut = pool is as_children and summary.is_cut
            if is_cut and not found[pool]:
                result[pool] = Claimed([], has_more=True, is_cut=True)
                continue
            levels = wanted[pool].levels
            deliveries = claimers[pool].read_claim(found[pool], levels, limit, began, lease)
            for job in deliveries:
                start_marks.note(job, is_marked=jobs[job.id].is_marked)
            last_ready = _last_ready(summary, pool, levels)
            has_more = len(deliveries) >= limit and not _includes_all(deliveries, last_ready.values())
            result[pool] = Claimed(deliveries, has_more, is_cut)

            # In the levels that the claim has read to their end, let the floor rise past the other pool's jobs.
            for level in levels:
                if has_more and level == deliveries[-1].level:
                    break
                if level not in last_ready:
                    continue
                # A job that no pool took, although all had room, was locked. The next claim must find it.
                was_locked = all_had_room and last_ready[level] not in claimed_positions
                if not was_locked:
                    claimers[pool].floors[level].record_claim(began, last_ready[level])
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
        # Without prepared statements, as behind a pooler, every claim sends the task names anyway. Passing them as
        # parameters keeps the SQL short enough for psycopg to cache the parsed text.
        tasks = {"threads_learned": self._skipped[Pool.THREADS], "children_learned": self._skipped[as_children]}
        return claim_sql.CLAIM_FOR_POOLS.rows(**params | tasks, threads_skipped="{}", children_skipped="{}")

    def requeue_lost(self, requeue: Callable[[list[Token]], object]) -> None:
        """
        Call `requeue` with the jobs that a claim may have marked as started, although that claim's reply never arrived.

        Such a claim can still commit later, so each call looks again until the claim's leases would have expired.
        """
        now = time.monotonic()
        for lost in self._lost:
            assert self._marks is not None
            leased = self._bound(self._marks.find, Pool.CHILDREN).rows(**lost.params)
            requeue([(job.id, job.delivery, job.claimed_at) for job in leased if self._is_unanswered(job.claimed_at)])
        self._lost = [lost for lost in self._lost if lost.leased_until > now]

    def _record_answer(self, claimed_at: int) -> None:
        """Record that a claim's reply has arrived, so that `requeue_lost()` leaves its jobs alone."""
        if self._lost:
            self._answered_since_loss.append(claimed_at)
        else:
            self._answered_before_loss = max(self._answered_before_loss, claimed_at, *self._answered_since_loss)
            self._answered_since_loss.clear()

    def _is_unanswered(self, claimed_at: int) -> bool:
        return claimed_at > self._answered_before_loss and claimed_at not in self._answered_since_loss

    def rescan_soon(self) -> None:
        """Make the next poll also search the queues for jobs. The first pool's claimer schedules this for all pools."""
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
        if not polled.looked:  # Only a rescan differs between the pools.
            return polled
        for pool in others:
            self._claimers[pool].rescan_soon()
            more = poll_for(pool)
            if more.new_server:
                return more
            self._claimers[first].postpone_rescan(self._claimers[pool].next_rescan)
            polled.free |= more.free
            polled.expired_leases += more.expired_leases
        return polled
