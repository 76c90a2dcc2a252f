"""
Claim jobs, and track where this process starts its scans so that they skip dead rows.

While an old snapshot blocks vacuum, a scan from the head of the index reads every dead row. A `Claimer` therefore keeps
two queue positions for each level (the jobs that share a queue, a priority and the suspect flag):

    looked up by id, if still leased | read by rescans | read by claims
    -------------------------------- base ------------ floor ----------> queue position

- Claims start above the floor. It is only a hint, since a slow transaction can commit a lower position later. Such a
  job is found through the producer's NOTIFY, which carries its lowest position, or by the next rescan. That is a poll,
  about once a second, which also reads the positions between base and floor.
- No new job can appear at or below the base. To advance it, a rescan saves the floors with a transaction id that is taken
  afterwards. Once all older transactions have ended, the base can move up to those floors. The snapshot's xmax is not
  enough, because a running producer's id can be >= xmax.
- A leased job may be requeued at its old position. If the base has passed it, the lookup by id finds it ready, and lowers
  the base again.

The proof is in docs/architecture/floor.md.
"""

from __future__ import annotations

import math
import random
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from operator import attrgetter
from typing import Any, Final, NamedTuple
from uuid import UUID

from django_pgbus.storage.postgres.values import from_microseconds, numbers, texts
from django_pgbus.storage.queues import claim_sql, poll_rows
from django_pgbus.storage.queues.message import Delivery, DeliveryIdentity, Level
from django_pgbus.storage.queues.poll_rows import LEASE_EXPIRED, READY, PollRows, SeenJob, Snapshot

# The floor moves up to a claimed job only after this delay, because a short transaction may still commit a job at a lower
# position without a NOTIFY (busy producers skip most of them).
FLOOR_DELAY_SECONDS: Final = 0.050
MAX_RESCAN_ROWS: Final = 5000  # for each level; must match the LIMIT in claim_sql.POLL
# After a slow rescan, the pause is a multiple of its duration, so that rescans take at most about 5% of the time.
MIN_RESCAN_PAUSE_SECONDS: Final = 0.95
RESCAN_PAUSE_FACTOR: Final = 20
# A long transaction keeps saved floors from becoming bases. No more are saved while this many are waiting.
MAX_SAVED_FLOORS: Final = 8


class Pool(StrEnum):
    """Where a claimed job will run. The value prefixes the pool's parameters in `claim_sql.claim_for_pools()`."""

    THREADS = "threads"  # in the worker process itself, on a thread or as a coroutine
    CHILDREN = "children"  # in a child process
    # For a serial queue group, which runs one sync job at a time. To keep the jobs in order, it claims those of all tasks
    # together, using the "children" parameters.
    EITHER = "either"


class Wanted(NamedTuple):
    """What to claim for one pool."""

    levels: list[Level]  # in claim order
    limit: int  # the most jobs to claim from all these levels together


class Children(NamedTuple):
    """What a claim needs to know about the child processes of a queue group."""

    # How many more jobs could start without waiting for a running job to end. A child may have to start up first.
    free: int
    # How many could start at once, in children that have finished starting up. A claim writes start marks only if it
    # takes no more jobs than this.
    free_and_up: int
    # The tasks whose jobs may be claimed although no child is free. Those jobs wait in the group's buffer.
    prefetch_tasks: Sequence[str] = ()


class Claimed(NamedTuple):
    """What a claim has returned for one pool."""

    deliveries: list[Delivery]
    has_more: bool  # the pool's limit may have left jobs behind
    ran_out_of_children: bool = False  # the claim stopped at a job for which no child process was free


class SavedFloors(NamedTuple):
    """
    The floors at one moment, and a transaction id that was taken afterwards.

    Only a transaction with a lower id can still commit a job at or below these floors. Once all those have ended, the
    floors can become the bases.
    """

    floors: dict[Level, int]
    xid: int


@dataclass(slots=True)
class LastServer:
    """The database server that answered the last poll. The claimers of one process share this."""

    identity: str | None = None  # None until the first poll


@dataclass(slots=True)
class Floor:
    """Where this process scans for jobs in one level. Queue positions start at 1, so a new `Floor` skips nothing."""

    base: int = 0  # Rescans start above this position. No new job can appear at or below it.
    floor: int = 0  # Claims start above this position.
    # The positions to which the floor will rise: (monotonic time at which a claim began, highest position that it took).
    # Both values ascend.
    recent_claims: deque[tuple[float, int]] = field(default_factory=deque)

    def record_claim(self, began: float, position: int) -> None:
        """Record that a claim, which started at the time `began`, took this position. The floor will rise to it later."""
        # A job that was committed late can lie below a recorded position. It adds nothing, since the floor will pass it.
        if not self.recent_claims or position > self._highest_claimed():
            self.recent_claims.append((began, position))

    def rise(self, began: float, read_up_to: float) -> None:
        """
        Advance the floor after a claim that started at the time `began` and scanned up to the position `read_up_to`.

        The floor moves only to positions that were claimed at least `FLOOR_DELAY_SECONDS` earlier. For example, a claim
        takes position 8 while 7 is still uncommitted. The floor stays where it is for that long, so the next claims find
        7 if it is committed in that time. Only then does the floor move to 8.
        """
        while self.recent_claims:
            claimed_at, position = self.recent_claims[0]
            is_too_recent = claimed_at > began - FLOOR_DELAY_SECONDS
            # If this claim reached its limit below the position, late jobs may still lie in the part that it did not read.
            was_not_reread = position > read_up_to
            if is_too_recent or was_not_reread:
                return

            self.recent_claims.popleft()
            self.floor = max(self.floor, position)

    def include_in_scans(self, position: int) -> None:
        """Make the next claim and the next rescan read this position, by lowering the floor and the base if necessary."""
        just_below = position - 1  # A scan starts above the floor or the base.
        self.floor = min(self.floor, just_below)
        self.base = min(self.base, just_below)

    def start_claims_above(self, position: int) -> None:
        """Raise the floor to this position, unless it is already higher."""
        self.floor = max(self.floor, position)

    def start_rescans_above(self, position: int) -> None:
        """Raise the base to this position, unless it is already higher."""
        self.base = max(self.base, position)

    def reached_position(self) -> int:
        """Return how far the claims have advanced: the highest recently claimed position, or the floor if that is higher."""
        if not self.recent_claims:
            return self.floor
        return max(self.floor, self._highest_claimed())

    def _highest_claimed(self) -> int:
        _began, position = self.recent_claims[-1]
        return position


@dataclass(slots=True)
class PollResult:
    """The result of one poll of the database: where jobs are ready, what is paused, and which leases have expired."""

    levels: dict[Level, bool]  # for each level in use: whether its queue is paused
    paused: set[str]  # names of all paused queues, including those that never held a job
    due_in: dict[str, float]  # seconds until the next delayed job, per queue
    expired_leases: list[int]  # ids of jobs whose leases have expired
    ready_levels: set[Level]  # the levels that may have a job to claim; complete only after a rescan
    was_rescan: bool = False  # whether this poll also searched the queues for jobs
    # True after a database failover or restart. The scan positions were then reset, and the other fields are empty.
    new_server: bool = False
    has_rate_limited_jobs: bool = False  # some parked job waits for a rate limit
    has_unsupported_jobs: bool = False  # some parked job waits for a worker with newer code


class Claimer:
    """
    Claims and polls for one pool, and remembers where in each queue to start scanning. Not thread-safe.

    A process with children has a `SplitClaimer` instead. The consumer calls the same methods on either.
    """

    def __init__(self, skipped_tasks: Callable[[], str] | None = None, server: LastServer | None = None) -> None:
        """
        Start with no floors. Only a `SplitClaimer`, which has one `Claimer` for each pool, passes the arguments.

        skipped_tasks: returns the tasks that polls ignore because they run in the other pool, as an SQL array literal.
        server: the record of the database server's identity, which the pools' claimers share.
        """
        self._skipped_tasks = skipped_tasks
        self._server = server or LastServer()
        self.forget()  # This creates the other attributes.

    def forget(self) -> None:
        """Make claims scan from the head of each queue again. After a reconnect, the saved positions may be invalid."""
        self.floors: dict[Level, Floor] = {}

        # Earlier floors, oldest first. They become the bases once the transactions that were open at the time have ended.
        self._saved_floors: deque[SavedFloors] = deque()
        # The newest of them, kept even after it has left that list, so that unchanged floors are not saved again.
        self._last_saved_floors: dict[Level, int] = {}

        # Each poll looks these jobs up by id, to see whether they are ready again or their leases have expired.
        self._leased_below_base: dict[int, Level] = {}

        self._last_issued_position = 0  # the database's highest queue position as of the previous rescan
        self.next_rescan = 0.0  # a monotonic time; 0 has passed, so the next poll is a rescan

    def lower(self, level: Level, position: int) -> None:
        """
        Lower a level's floor and base, so that the next claim finds the job at this queue position.

        Do not call this during a claim, which would raise the floor again without having read the position.
        """
        # A level without a floor is scanned from its start anyway.
        if floor := self.floors.get(level):
            floor.include_in_scans(position)

    def has_claimed(self, level: Level, position: int) -> bool:
        """
        Return True if a recent claim returned the job at this position, so that its notification needs no further claim.

        False means that this is not known, because only the highest position of each recent claim is remembered.
        """
        floor = self.floors.get(level)
        if floor is None:
            return False

        # Search from the highest position down, and stop as soon as the position is reached or passed.
        for _began, claimed_position in reversed(floor.recent_claims):
            if claimed_position <= position:
                return claimed_position == position
        return False

    def any_pool_has_claimed(self, level: Level, position: int) -> bool:
        """Return `has_claimed()`. The two differ only in a `SplitClaimer`, which has several pools."""
        return self.has_claimed(level, position)

    def floors_of(self, pool: Pool) -> dict[Level, Floor]:
        """Return the floors of the only pool. `pool` matters only to a `SplitClaimer`."""
        return self.floors

    def requeue_lost(self, requeue: Callable[[list[DeliveryIdentity]], object]) -> None:
        """
        Do nothing. If the database's reply to a claim is lost, the claimed jobs run once their leases have expired.

        Only a `SplitClaimer` has to requeue such jobs. Its claims can record in advance that a job has started, and a job
        that must not run twice would then never run.
        """

    def claim_for_pools(
        self,
        wanted: Mapping[Pool, Wanted],
        children: Children,
        worker: UUID,
        lease: float,
        scan_from: Claimer | None = None,
    ) -> dict[Pool, Claimed]:
        """
        Claim jobs for the thread pool, which is the only pool here, so `children` is ignored.

        scan_from: a temporary claimer whose floors say where this scan starts, for example just below newly promoted jobs.

        Locks: messages (skipping).
        """
        levels, limit = wanted[Pool.THREADS]
        claimer = scan_from or self
        deliveries = claimer.claim(levels, limit, worker, lease)
        # A claim that has reached its limit may have left ready jobs behind.
        return {Pool.THREADS: Claimed(deliveries, has_more=len(deliveries) >= limit)}

    def claim(self, levels: Sequence[Level], limit: int, worker: UUID, lease: float) -> list[Delivery]:
        """
        Claim up to `limit` jobs, in the order of `levels`, and then in queue order.

        Locks: messages (skipping).
        """
        began = time.monotonic()
        rows = claim_sql.CLAIM.rows(**self.level_arrays(levels), limit=limit, worker=worker, lease=f"{lease} seconds")
        return self.read_claim(rows, levels, limit, began, lease)

    def level_arrays(self, levels: Sequence[Level]) -> dict[str, Any]:
        """Return the parameters that tell a claim where to scan: arrays with one element for each level."""
        return {
            "queues": texts([level.queue for level in levels]),
            "priorities": numbers([level.priority for level in levels]),
            "suspects": numbers([int(level.suspect) for level in levels]),  # PostgreSQL reads 0 and 1 as booleans.
            # A level gets its floor here, on its first claim. `read_claim()` relies on that.
            "floors": numbers([self.floors.setdefault(level, Floor()).floor for level in levels]),
        }

    def read_claim(
        self, rows: Sequence[Any], levels: Sequence[Level], limit: int, began: float, lease: float
    ) -> list[Delivery]:
        """Turn the rows of a claim that started at the time `began` into jobs, in claim order, and advance the floors."""
        # A `Level` equals the plain tuple of its fields. Looking it up by that tuple saves building one for each job.
        by_level: dict[Level, tuple[Level, list[Delivery]]] = {level: (level, []) for level in levels}
        for row in rows:
            level, deliveries = by_level[(row.queue, row.priority, row.suspect)]  # type: ignore[index]
            # The arguments are positional because keywords cost a microsecond per job.
            deliveries.append(
                Delivery(
                    row.position,
                    row.id,
                    level,
                    row.delivery,  # the delivery number
                    row.attempts,
                    row.task,
                    row.backend,
                    row.payload,
                    row.errors,
                    from_microseconds(row.enqueued_at),
                    began,  # confirmed_at: the lease counts from here, by this process's clock
                    row.claimed_at,
                    lease,
                    row.constraints,
                    row.batch_id,
                    row.event_id,
                    row.topic,
                    row.server,
                    began - row.waited,  # ready_at: `waited` is the seconds since the job became ready
                    row.suspect,  # started: a suspect's attempt counts from its claim, in case it crashes at once
                )
            )

        claimed = []
        for level, deliveries in by_level.values():
            if deliveries:
                deliveries.sort(key=attrgetter("position"))  # RETURNING yields rows in page order.
                self.floors[level].record_claim(began, deliveries[-1].position)
                claimed += deliveries

        # A claim that has reached its limit stopped reading at its last job. Any other has read all levels to their ends.
        stopped_at = claimed[-1] if len(claimed) >= limit else None
        self._raise_floors(levels, began, stopped_at)
        return claimed

    def _raise_floors(self, levels: Sequence[Level], began: float, stopped_at: Delivery | None) -> None:
        """Advance the floors as far as a claim has read. `stopped_at` is the job at which it reached its limit, if any."""
        for level in levels:
            if stopped_at is not None and level == stopped_at.level:
                self.floors[level].rise(began, read_up_to=stopped_at.position)
                break  # The claim has not read the later levels.

            self.floors[level].rise(began, read_up_to=math.inf)  # The claim has read this level to its end.

    def poll(self, levels: Sequence[Level], queues: Sequence[str], lease: float) -> PollResult:
        """
        Read the queues and priorities in use, the paused queues and the next due times, in one statement.

        About once a second, the statement also searches `levels` for ready jobs and expired leases (a rescan). Its
        result also moves the positions at which later claims and rescans start.
        """
        began = time.monotonic()
        is_rescan = began >= self.next_rescan

        rescan_up_to: dict[Level, int] = {}
        if is_rescan:
            rescan_up_to = {level: self.floors.setdefault(level, Floor()).reached_position() for level in levels}

        # Saving these positions lets later rescans start above them.
        take_xid = is_rescan and self._should_save_floors(rescan_up_to)
        rows = self._send_poll(queues, rescan_up_to, lease, is_rescan=is_rescan, take_xid=take_xid)

        if self._is_new_server(rows.snapshot):
            # The poll has searched from positions that mean nothing on this server, so its rows are of no use.
            self.forget()
            return PollResult(
                levels={}, paused=set(), due_in={}, expired_leases=[], ready_levels=set(), new_server=True
            )

        result = _summarize_poll(rows)
        self._update_scan_state(rows, rescan_up_to, result.ready_levels)
        if is_rescan:
            result.was_rescan = True
            self._schedule_rescan(last_duration=time.monotonic() - began)
        return result

    def _should_save_floors(self, floors: dict[Level, int]) -> bool:
        """Return whether to save these floors as future bases. An idle worker saves none, and so uses no transaction ids."""
        have_moved = floors != self._last_saved_floors
        has_room = len(self._saved_floors) < MAX_SAVED_FLOORS
        return have_moved and has_room

    def _send_poll(
        self, queues: Sequence[str], rescan_up_to: dict[Level, int], lease: float, *, is_rescan: bool, take_xid: bool
    ) -> PollRows:
        """
        Run the poll's statement.

        queues: the queues for which to read the time of the next delayed job.
        rescan_up_to: the levels to rescan, each with the position that the claims have reached.
        take_xid: whether to return a new transaction id, with which those positions can be saved as future bases.
        """
        statement = claim_sql.POLL
        pool_params = {}
        if self._skipped_tasks is not None:
            # Only a rescan searches the levels for jobs, so other polls need no tasks to skip.
            statement = claim_sql.POLL_FOR_POOL
            pool_params["skipped"] = self._skipped_tasks() if is_rescan else "{}"

        rows = statement.rows(
            **pool_params,
            take_xid=take_xid,
            queues=list(queues),
            level_queues=[level.queue for level in rescan_up_to],
            priorities=[level.priority for level in rescan_up_to],
            suspects=[level.suspect for level in rescan_up_to],
            bases=[self.floors[level].base for level in rescan_up_to],
            floors=list(rescan_up_to.values()),
            below_base=list(self._leased_below_base),
            lease=f"{lease} seconds",
        )
        return poll_rows.parse(rows)

    def _schedule_rescan(self, last_duration: float) -> None:
        """Set the time of the next rescan. The longer the last one took, the longer the pause, which bounds their cost."""
        pause = max(MIN_RESCAN_PAUSE_SECONDS, RESCAN_PAUSE_FACTOR * last_duration)
        # Vary the pause a little, so that workers that started together do not all rescan at the same moment.
        jitter = random.uniform(0.95, 1.05)  # noqa: S311
        self.next_rescan = time.monotonic() + pause * jitter

    def rescan_soon(self) -> None:
        """Make the next poll search all of this worker's queues for ready jobs and expired leases."""
        self.next_rescan = 0.0

    def postpone_rescan(self, until: float) -> None:
        """Make the next rescan wait at least until this monotonic time."""
        self.next_rescan = max(self.next_rescan, until)

    def _is_new_server(self, snapshot: Snapshot) -> bool:
        """
        Return True if the database has restarted or failed over since the last poll. A pooler hides this from clients.

        A server restored from a machine snapshot keeps its identity, so also return True if the position sequence is
        behind a position that this process has already seen.
        """
        previous_identity = self._server.identity  # None at the first poll
        self._server.identity = snapshot.server
        identity_changed = previous_identity is not None and previous_identity != snapshot.server

        claimed_up_to = [floor.reached_position() for floor in self.floors.values()]
        highest_seen = max([self._last_issued_position, *claimed_up_to])
        sequence_went_back = snapshot.last_position < highest_seen

        return identity_changed or sequence_went_back

    def _update_scan_state(self, rows: PollRows, rescanned_up_to: dict[Level, int], ready_levels: set[Level]) -> None:
        """
        Use the rows of a poll to decide what later claims and polls must read.

        rescanned_up_to: how far the poll has searched each level for missed jobs. That is the floor, or the recently
            claimed position to which the floor is about to rise. It is empty unless the poll was a rescan.
        """
        # Keep looking up the jobs that are still leased. One that has ended has no row.
        self._leased_below_base = {job.id: job.level for job in rows.below_base if job.state != READY}

        if rescanned_up_to:
            self._move_scan_starts(rows, rescanned_up_to, ready_levels)

        # A requeued job may have kept its position. Lower the scans only now, or the rescan would raise them past it again.
        for requeued in rows.below_base:
            if requeued.state == READY:
                self.lower(requeued.level, requeued.position)

        xid = rows.snapshot.xid
        if xid is not None:
            self._saved_floors.append(SavedFloors(rescanned_up_to, xid))
            self._last_saved_floors = rescanned_up_to

    def _move_scan_starts(self, rows: PollRows, rescanned_up_to: dict[Level, int], ready_levels: set[Level]) -> None:
        """After a rescan, move each level's floor and base, so that later scans read fewer dead rows."""
        safe_floors = self._pop_safe_floors(rows.snapshot.xmin)
        for level, read_up_to in rescanned_up_to.items():
            scan_starts = self.floors[level]
            jobs = rows.below_floor[level]

            # Later rescans may skip only positions at which no new job can appear, and which this rescan has read.
            # For a level without a safe floor, nothing new is proven, so its base stays where it is.
            no_new_jobs_up_to = safe_floors.get(level, scan_starts.base)
            new_base = min(no_new_jobs_up_to, read_up_to)
            if len(jobs) >= MAX_RESCAN_ROWS:  # The rescan stopped early, at its row limit.
                new_base = min(new_base, jobs[-1].position)
            scan_starts.start_rescans_above(new_base)

            # The base may just have passed jobs that are ready or running. They must not be lost from sight.
            for job in jobs:
                self._keep_track_of(job)

            # If the level has no ready job, move the floor past the dead rows that other workers left. Move it only to the
            # last position issued before the previous rescan, since a job with a later position may not be committed yet.
            if level not in ready_levels:
                scan_starts.start_claims_above(self._last_issued_position)

        self._last_issued_position = rows.snapshot.last_position

    def _keep_track_of(self, job: SeenJob) -> None:
        """Make sure that a later claim or poll finds a job that a rescan has seen below the floor."""
        if job.state == READY:
            # The claims have missed this job, for example because its transaction committed late.
            self.lower(job.level, job.position)
        elif job.position <= self.floors[job.level].base:
            # Later scans start above this leased job, so remember its id. Do so even if its lease has expired:
            # requeueing skips a locked row, so the job may still be there at the next poll.
            self._leased_below_base[job.id] = job.level

    def _pop_safe_floors(self, xmin: int) -> dict[Level, int]:
        """
        Return, for each level, a position at or below which no new job can appear. The result is empty if none is proven.

        Floors are saved with a transaction id, and only older transactions can still commit a job below them. All
        transactions below `xmin` have ended. So remove the floors saved with an id up to `xmin`, and return the newest.
        """
        safe_floors: dict[Level, int] = {}
        while self._saved_floors and self._saved_floors[0].xid <= xmin:
            safe_floors = self._saved_floors.popleft().floors
        return safe_floors


def _summarize_poll(rows: PollRows) -> PollResult:
    """Work out from the rows of a poll which levels may have ready jobs, and which leases have expired."""
    below_floor = [job for jobs in rows.below_floor.values() for job in jobs]
    all_jobs = rows.above_floor + rows.below_base + below_floor

    ready_levels = {job.level for job in rows.below_base + below_floor if job.state == READY}
    # Above the floor, a job with a valid lease counts too. The poll returns such a job only if the scan hit its row limit
    # at that job, so ready jobs may follow it.
    ready_levels |= {job.level for job in rows.above_floor if job.state != LEASE_EXPIRED}

    return PollResult(
        levels=rows.levels,
        paused=rows.paused,
        due_in=rows.due_in,
        expired_leases=[job.id for job in all_jobs if job.state == LEASE_EXPIRED],
        ready_levels=ready_levels,
        has_rate_limited_jobs=rows.has_rate_limited_jobs,
        has_unsupported_jobs=rows.has_unsupported_jobs,
    )
