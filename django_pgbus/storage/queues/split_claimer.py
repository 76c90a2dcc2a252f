"""
Claim for a process that has child processes beside its threads, so that neither pool's backlog holds up the other.

One statement claims for both pools, threads and children, with a set of parameters for each. A pool skips the tasks that
are known to run in the other pool, so it needs its own floors and rescans (see `claimer.py`). Until the process has learned
where a task runs, either pool may claim its jobs. A pool's list of skipped tasks therefore only grows, so it never has to go
back for a job.

A serial queue group (`Pool.EITHER`) runs one sync job at a time, in either pool. It skips no tasks, has a third set of
floors, and uses only the children's parameters. `child_pool` is whichever pool uses those parameters.

A claim can also record in advance that its jobs have started (see `start_marks.py`). If its reply is lost, they would count
as started without having run, so `requeue_lost()` finds and requeues them.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from itertools import takewhile
from typing import Any, NamedTuple
from uuid import UUID

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.postgres.statement import statements_are_prepared
from django_pgbus.storage.postgres.values import texts
from django_pgbus.storage.queues import claim_sql, start_marks
from django_pgbus.storage.queues.claimer import Children, Claimed, Claimer, Floor, LastServer, PollResult, Pool, Wanted
from django_pgbus.storage.queues.message import Delivery, DeliveryIdentity, Level


class StartMarkStatements(NamedTuple):
    """
    The SQL to claim jobs and mark them as started in one step, which saves each run a statement.

    A feature supplies both statements. They take the parameters of `claim_sql.claim_for_pools()`.

    claim_and_mark: claims jobs and marks them. It marks none if it claims more jobs than there are idle, running children.
    find_marked: after a lost reply, returns the id, delivery number and claim time of this worker's jobs that may have
        been marked.
    task_sets: further parameters of both statements, each a fixed set of task names.
    """

    claim_and_mark: Statement
    find_marked: Statement
    task_sets: Mapping[str, Collection[str]]


class _LostClaim(NamedTuple):
    """A claim that raised an error, but may still have committed and recorded its jobs as started."""

    leased_until: float  # the monotonic time at which its leases would expire, and the search for its jobs ends
    params: dict[str, Any]  # its statement's parameters, which say where to search


def _tasks_of_other_pool(pool: Pool, needs_child: Mapping[str, bool]) -> list[str]:
    """Return the tasks that this pool skips because they run in the other pool."""
    if pool is Pool.EITHER:
        return []  # A serial group claims the jobs of all tasks, to keep them in order.
    if pool is Pool.THREADS:
        return [task for task in needs_child if needs_child[task]]
    return [task for task in needs_child if not needs_child[task]]


def _last_ready_positions(row: Any, pool: Pool, levels: list[Level]) -> dict[Level, int]:
    """Return {level: position of its last ready job, of any task}, omitting empty levels. `row` is any row of the claim."""
    positions = row.threads_last_ready if pool is Pool.THREADS else row.children_last_ready
    return {level: position for level, position in zip(levels, positions, strict=True) if position is not None}


def _took_last_jobs(deliveries: list[Delivery], last_ready: Mapping[Level, int]) -> bool:
    """Return whether the claimed jobs include the last ready job of every level."""
    claimed_positions = {job.position for job in deliveries}
    return claimed_positions.issuperset(last_ready.values())


def _emptied_levels(levels: list[Level], claimed: Claimed) -> list[Level]:
    """Return the levels that the claim has emptied for one pool. A claim reads the levels in the given order."""
    if not claimed.has_more:
        return levels

    # The claim stopped in the level of its last job, so only the earlier levels are empty.
    return list(takewhile(lambda level: level != claimed.deliveries[-1].level, levels))


def _let_floors_rise(claimer: Claimer, levels: list[Level], up_to: Mapping[Level, int], began: float) -> None:
    """
    Let a pool's floors rise above the other pool's jobs, so that its later claims do not reread them.

    For example, if the threads took position 5 and skipped the children's 6 to 9, record 9 as claimed for the threads.
    Their floor then rises to 9 after the usual delay. A level that is missing from `up_to` is left as it is.
    """
    for level in levels:
        if level in up_to:
            claimer.floors[level].record_claim(began, up_to[level])


class SplitClaimer:
    """Has the methods of a `Claimer` that the consumer calls, and keeps one `Claimer` for each pool. Not thread-safe."""

    def __init__(
        self,
        needs_child: dict[str, bool],
        marks: StartMarkStatements | None,
        pools: Collection[Pool],
        serves: Callable[[Pool, str], bool],
    ) -> None:
        """
        Create a claimer for each of the `pools`.

        needs_child: for each known task, whether it runs in a child. Any thread may add tasks, but no entry may change.
        marks: the statements for claims that also record their jobs as started, or None if no task needs that.
        serves: returns whether a pool serves a queue.
        """
        self._needs_child = needs_child
        self._start_mark_sql = marks
        self._pool_serves_queue = serves

        # The claimers share the record of the database server, so that a failover is reported only once.
        server = LastServer()
        self._claimers = {pool: Claimer(partial(self._skipped_by, pool), server) for pool in Pool if pool in pools}

        # The tasks that are known now are written into the SQL text. Those that become known later are sent as a parameter.
        self._inlined_tasks = needs_child.copy()
        self._statements: dict[tuple[Statement, Pool], Statement] = {}  # the cache of `_with_task_names()`

        # The tasks that each pool skips, as SQL arrays.
        self._skipped: dict[Pool, str] = {}  # all of them
        self._skipped_not_inlined: dict[Pool, str] = {}  # only those that are missing from the SQL text
        self._known_task_count = -1  # the size of `needs_child` when those arrays were built; -1 until then

        # The time `claimed_at` identifies a claim, so a leased job with a time that no reply has contained belongs to a
        # claim whose reply was lost.
        self._lost_claims: list[_LostClaim] = []
        self._answered_before_loss = 0  # the `claimed_at` of the last answered claim before the lost claims
        self._answered_since_loss: list[int] = []  # the `claimed_at` of each answered claim since then

    def _skipped_by(self, pool: Pool) -> str:
        """Return the tasks that this pool skips because they are known to run in the other pool, as an SQL array."""
        self._refresh_skipped_tasks()
        return self._skipped[pool]

    def _refresh_skipped_tasks(self) -> None:
        """Rebuild the arrays of tasks that each pool skips, if the process has learned where more tasks run."""
        # Tasks are only ever added to `_needs_child`, so the same size means the same content.
        if self._known_task_count == len(self._needs_child):
            return

        needs_child = self._needs_child.copy()  # Other threads may add tasks meanwhile.
        self._skipped = {pool: texts(_tasks_of_other_pool(pool, needs_child)) for pool in Pool}

        not_inlined = {task: needs_child[task] for task in needs_child if task not in self._inlined_tasks}
        self._skipped_not_inlined = {pool: texts(_tasks_of_other_pool(pool, not_inlined)) for pool in Pool}

        self._known_task_count = len(needs_child)

    def _with_task_names(self, statement: Statement, child_pool: Pool) -> Statement:
        """
        Return the statement with the initially known task names written into its SQL, so that claims need not send them.

        The result is cached. It depends on `child_pool`, because a serial group skips no tasks.
        """
        cache_key = (statement, child_pool)
        if cache_key not in self._statements:
            task_sets: dict[str, Collection[str]] = {
                "threads_skipped_inlined": _tasks_of_other_pool(Pool.THREADS, self._inlined_tasks),
                "children_skipped_inlined": _tasks_of_other_pool(child_pool, self._inlined_tasks),
            }
            if self._start_mark_sql is not None:
                task_sets.update(self._start_mark_sql.task_sets)
            self._statements[cache_key] = claim_sql.inline_task_sets(statement, task_sets)
        return self._statements[cache_key]

    def forget(self) -> None:
        """Make all pools scan from the head of each queue again. After a reconnect, their floors may be invalid."""
        for claimer in self._claimers.values():
            claimer.forget()

    def lower(self, level: Level, position: int) -> None:
        """Lower the floors of all pools, so that the job at this position is found whichever pool runs its task."""
        for claimer in self._claimers.values():
            claimer.lower(level, position)

    def has_claimed(self, level: Level, position: int) -> bool:
        """
        Return whether all pools that serve this job's queue have recently claimed or passed over it.

        The job's notification then needs no further claim. One pool is not enough: it may have passed over the job because
        the job is for the other pool.
        """
        serving = [claimer for pool, claimer in self._claimers.items() if self._pool_serves_queue(pool, level.queue)]
        if not serving:
            return False
        return all(claimer.has_claimed(level, position) for claimer in serving)

    def any_pool_has_claimed(self, level: Level, position: int) -> bool:
        """Return whether either pool has recently claimed or passed over this job, which shows that a claim has seen it."""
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
        scan_from: Claimer | None = None,
    ) -> dict[Pool, Claimed]:
        """
        Claim jobs for each pool in `wanted`, in one statement.

        scan_from: a temporary claimer whose floors replace those of all pools, for example to scan only promoted jobs.

        Locks: messages (skipping), and the rows that the `StartMarkStatements` lock (skipping).
        """
        began = time.monotonic()

        is_serial = Pool.EITHER in wanted
        pools = [Pool.EITHER] if is_serial else [Pool.THREADS, Pool.CHILDREN]
        child_pool = Pool.EITHER if is_serial else Pool.CHILDREN
        claimers = {pool: scan_from or self._claimers[pool] for pool in pools}

        params: dict[str, Any] = {
            "worker": worker,
            "lease": f"{lease} seconds",
            # The children get one job for each free child, and beyond that only jobs of the tasks that may be prefetched.
            "children_free": children.free,
            "children_free_and_up": children.free_and_up,
            "prefetch_tasks": texts(children.prefetch_tasks),
        }

        self._refresh_skipped_tasks()
        params |= self._pool_params("threads", Pool.THREADS, wanted, claimers)
        params |= self._pool_params("children", child_pool, wanted, claimers)

        children_can_take_jobs = children.free_and_up > 0 or bool(children.prefetch_tasks)
        may_record_starts = child_pool in wanted and children_can_take_jobs
        rows = self._send(params, lease, child_pool, may_record_starts=may_record_starts)
        claimed = self._read_claim(rows, wanted, claimers, child_pool, began, lease)

        first_row = rows[0]
        if first_row.id is not None:  # An empty claim returns one row without a job.
            self._record_reply(first_row.claimed_at)
        return claimed

    def _pool_params(
        self, prefix: str, pool: Pool, wanted: Mapping[Pool, Wanted], claimers: dict[Pool, Claimer]
    ) -> dict[str, Any]:
        """
        Return the claim's parameters for one pool, with their names prefixed by "threads" or "children".

        The statement always needs both sets. A pool that is not in `wanted` gets no levels, and so claims nothing.
        """
        levels, limit = wanted.get(pool) or Wanted(levels=[], limit=0)
        # A serial group has no claimer for the threads. A blank one supplies the empty arrays.
        claimer = claimers.get(pool) or Claimer()

        params = claimer.level_arrays(levels)
        params["limit"] = limit
        params["skipped_not_inlined"] = self._skipped_not_inlined[pool]
        return {f"{prefix}_{name}": value for name, value in params.items()}

    def _read_claim(
        self,
        rows: list[Any],
        wanted: Mapping[Pool, Wanted],
        claimers: dict[Pool, Claimer],
        child_pool: Pool,
        began: float,
        lease: float,
    ) -> dict[Pool, Claimed]:
        """
        Divide the rows of a claim among the pools, and advance each pool's floors.

        claimers: has every pool of the queue group, whereas `wanted` has only those that asked for jobs.
        """
        summary = rows[0]  # Every row repeats the columns that describe the whole claim.
        rows_by_id = {row.id: row for row in rows if row.id is not None}  # An empty claim has one row without a job.
        rows_by_pool = {
            Pool.THREADS: [row for row in rows_by_id.values() if not row.for_child],
            child_pool: [row for row in rows_by_id.values() if row.for_child],
        }

        limits = {pool: wanted[pool].limit for pool in wanted}
        if summary.ran_out_of_children:
            # The claim stopped at a job for which no child was free. Count the limit as reached, so that the short result
            # is not mistaken for an empty queue.
            limits[child_pool] = len(rows_by_pool[child_pool])

        # A pool that asked for no jobs has a limit of 0, and so had no room.
        all_pools_had_room = all(len(rows_by_pool[pool]) < limits.get(pool, 0) for pool in claimers)
        claimed_positions = {row.position for row in rows}

        result = {}
        for pool, limit in limits.items():
            ran_out_of_children = pool is child_pool and summary.ran_out_of_children
            if ran_out_of_children and not rows_by_pool[pool]:
                # The very first job had to stay in the queue. The claim has read nothing beyond it, so no floor moves.
                result[pool] = Claimed([], has_more=True, ran_out_of_children=True)
                continue

            levels = wanted[pool].levels
            deliveries = claimers[pool].read_claim(rows_by_pool[pool], levels, limit, began, lease)
            for job in deliveries:
                start_marks.note(job, is_marked=rows_by_id[job.id].is_marked)

            # A claim that has reached its limit has probably left jobs behind, unless it took the last one of each level.
            last_ready = _last_ready_positions(summary, pool, levels)
            has_more = len(deliveries) >= limit and not _took_last_jobs(deliveries, last_ready)
            result[pool] = Claimed(deliveries, has_more, ran_out_of_children)

            # Later claims need not reread an emptied level, so its floor may rise to its last ready job. That skips the
            # other pool's jobs, which that pool finds through its own floors.
            new_floors = last_ready
            if all_pools_had_room:
                # No limit stopped the claim, so it left a ready job only if another transaction had locked it. Keep the
                # floor below such a job, so that the next claim tries it again.
                new_floors = {level: last for level, last in last_ready.items() if last in claimed_positions}
            emptied_levels = _emptied_levels(levels, result[pool])
            _let_floors_rise(claimers[pool], emptied_levels, up_to=new_floors, began=began)
        return result

    def _send(self, params: dict[str, Any], lease: float, child_pool: Pool, *, may_record_starts: bool) -> list[Any]:
        """Run the claim's statement. If a claim that records job starts fails, remember it for `requeue_lost()`."""
        if self._start_mark_sql is None or not may_record_starts:
            return self._send_plain_claim(params, child_pool)

        try:
            return self._with_task_names(self._start_mark_sql.claim_and_mark, child_pool).rows(**params)
        except BaseException:
            # Say the connection broke after the commit. The jobs are then marked as started, but nobody runs them.
            self._lost_claims.append(_LostClaim(leased_until=time.monotonic() + lease, params=params))
            raise

    def _send_plain_claim(self, params: dict[str, Any], child_pool: Pool) -> list[Any]:
        """Run the claim that only leases jobs, without recording their starts."""
        if statements_are_prepared():
            return self._with_task_names(claim_sql.CLAIM_FOR_POOLS, child_pool).rows(**params)

        # Inlining the task names saves nothing without prepared statements, as behind a pooler. Sending them as parameters
        # keeps the SQL short enough for psycopg to cache its parsed form.
        skipped_tasks = {
            "threads_skipped_inlined": "{}",
            "children_skipped_inlined": "{}",
            "threads_skipped_not_inlined": self._skipped[Pool.THREADS],
            "children_skipped_not_inlined": self._skipped[child_pool],
        }
        return claim_sql.CLAIM_FOR_POOLS.rows(**(params | skipped_tasks))

    def requeue_lost(self, requeue: Callable[[list[DeliveryIdentity]], object]) -> None:
        """
        Call `requeue` with the jobs that a claim may have marked as started, although that claim's reply never arrived.

        Such a claim can still commit later, so each call looks again until the claim's leases would have expired.
        """
        now = time.monotonic()
        for lost_claim in self._lost_claims:
            assert self._start_mark_sql is not None  # Only claims that write start marks are recorded as lost.
            # This statement skips no pool's tasks, so `Pool.CHILDREN` also does for a serial group.
            find_marked = self._with_task_names(self._start_mark_sql.find_marked, Pool.CHILDREN)
            leased_jobs = find_marked.rows(**lost_claim.params)

            # The rows include the jobs of this worker's answered claims, which it is running or about to run.
            lost_jobs = [job for job in leased_jobs if self._is_reply_missing(job.claimed_at)]
            requeue([(job.id, job.delivery, job.claimed_at) for job in lost_jobs])

        self._lost_claims = [lost_claim for lost_claim in self._lost_claims if lost_claim.leased_until > now]

    def _record_reply(self, claimed_at: int) -> None:
        """
        Record that a claim's reply has arrived, so that `requeue_lost()` leaves its jobs alone.

        `claimed_at` is the database's time of the claim. All its jobs have that time, so it identifies the claim.
        """
        if self._lost_claims:
            # A lost claim can commit before or after this one, so each answered claim has to be listed.
            self._answered_since_loss.append(claimed_at)
        else:
            # No lost claim is left to look for, and any future one will have a later time. The newest time is enough.
            self._answered_before_loss = max(self._answered_before_loss, claimed_at, *self._answered_since_loss)
            self._answered_since_loss.clear()

    def _is_reply_missing(self, claimed_at: int) -> bool:
        """Return whether the claim made at this time, by the database's clock, is one whose reply never arrived."""
        if claimed_at <= self._answered_before_loss:
            return False  # It is older than the lost claims that are being looked for.
        return claimed_at not in self._answered_since_loss

    def rescan_soon(self) -> None:
        """Make the next poll also search the queues for jobs. The first pool's claimer schedules this for all pools."""
        first_claimer = next(iter(self._claimers.values()))
        first_claimer.rescan_soon()

    def poll(self, levels: Sequence[Level], queues: Sequence[str], lease: float) -> PollResult:
        """Poll as `Claimer` does. When a rescan is due, run it for each pool."""

        def poll_for(pool: Pool) -> PollResult:
            served_levels = [level for level in levels if self._pool_serves_queue(pool, level.queue)]
            result = self._claimers[pool].poll(served_levels, queues, lease)
            if result.new_server:
                self.forget()  # The database has restarted or failed over, so the other pools' floors are invalid too.
            return result

        # Any pool can do an ordinary poll. The first one does, and also decides when a rescan is due.
        first_pool, *other_pools = self._claimers
        combined = poll_for(first_pool)
        if not combined.was_rescan:  # Only the results of a rescan differ between the pools.
            return combined

        for pool in other_pools:
            self._claimers[pool].rescan_soon()  # This pool rescans whenever the first one does.
            pool_result = poll_for(pool)
            if pool_result.new_server:
                return pool_result  # The earlier results came from the previous server.

            # The first pool schedules the rescans of all pools, so it must wait for the one with the longest pause.
            self._claimers[first_pool].postpone_rescan(self._claimers[pool].next_rescan)
            combined.ready_levels |= pool_result.ready_levels
            combined.expired_leases += pool_result.expired_leases
        return combined
