"""
Claim jobs, and track where this process starts its claim scans so that it skips dead rows.

While an old snapshot blocks vacuum, a scan from the head of the index reads every dead row. The process therefore keeps
two positions for each level. A level is the jobs that share a queue, a priority and the `suspect` flag, which marks
jobs that were running during a crash. The positions are:

- `floor`: claims start above it. It is only a hint, since a slow transaction can commit a lower position later. Such
  rows are found through the producer's NOTIFY, which carries its lowest position, or by the rescan of (base, floor]
  that runs once a second.
- `base`: no row can appear at or below it. To advance it, we save the floors, with a transaction id taken
  afterwards. Once all older transactions have ended, the base can move up to those floors. The snapshot's xmax is not
  enough, because a running producer's id can be >= xmax.
"""

from __future__ import annotations

import random
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from operator import attrgetter
from typing import Any, Final, NamedTuple
from uuid import UUID

from django_pgbus.postgres.values import from_microseconds, numbers, texts
from django_pgbus.queues import claim_sql, poll_rows
from django_pgbus.queues.message import Delivery, Level, Token
from django_pgbus.queues.poll_rows import LEASE_EXPIRED, READY, PollRows, SeenJob, Snapshot

# Claims scan only above a position called the floor. The floor moves up to a claimed job only after this delay, because a
# short transaction may still commit a job at a lower position without a NOTIFY (busy producers skip most of them).
FLOOR_DELAY_SECONDS: Final = 0.050
# A poll also searches the positions that claims no longer scan, to find missed jobs and expired leases. It reads at
# most this many rows per queue and priority. The value must match the LIMIT in claim_sql.POLL.
MAX_RESCAN_ROWS: Final = 5000
# The pause between two such searches (rescans) is about a second. After a slow rescan it is a multiple of that rescan's
# duration, so that rescans take at most about 5% of the time.
MIN_RESCAN_PAUSE_SECONDS: Final = 0.95
RESCAN_PAUSE_FACTOR: Final = 20
# A saved floor becomes the lower bound of rescans (the base) once the transactions that were open when it was saved have
# ended. A long transaction makes saved floors pile up, so no more are saved while this many are waiting.
MAX_SAVED_FLOORS: Final = 8


class Pool(StrEnum):
    """Where a claimed job will run. The value prefixes the pool's parameters in `claim_sql.claim_for_pools()`."""

    THREADS = "threads"  # in the worker process itself, on a thread or as a coroutine
    CHILDREN = "children"  # in a child process
    # In either place. This is for a *serial* queue group, which runs one sync job at a time. To keep the jobs in order, it
    # claims those of all tasks together, using the "children" parameters.
    EITHER = "either"


class Wanted(NamedTuple):
    """What to claim for one pool."""

    levels: list[Level]  # in claim order
    limit: int


class Children(NamedTuple):
    """What a claim needs to know about the child processes of a queue group."""

    free: int  # how many more jobs could start without waiting for a running job to end
    free_and_up: int  # how many could start without waiting for a child process to start up, either
    prefetch_tasks: Sequence[str] = ()  # the tasks whose jobs may be claimed when no child is free


class Claimed(NamedTuple):
    """What a claim has returned for one pool."""

    deliveries: list[Delivery]
    has_more: bool  # the pool's limit may have left jobs behind
    ran_out_of_children: bool = False  # the claim stopped at a job for which no child process was free


class SavedFloors(NamedTuple):
    """The floors at one moment, and a transaction id that was taken afterwards."""

    floors: dict[Level, int]
    xid: int


@dataclass(slots=True)
class LastServer:
    """The database server that answered the last poll. The claimers of one process share this."""

    identity: str | None = None


@dataclass(slots=True)
class Floor:
    """
    Where this process scans for jobs in one level (a combination of queue, priority and suspect flag).

    Claims scan the queue positions above `floor`. No new job can appear at or below `base`. `claimed` holds (monotonic
    time, position) for the recent claims.
    """

    base: int = 0
    floor: int = 0
    claimed: deque[tuple[float, int]] = field(default_factory=deque)

    def record_claim(self, began: float, position: int) -> None:
        """Record that a claim, which started at the time `began`, returned a job at this queue position."""
        if not self.claimed or position > self._highest_claimed():
            self.claimed.append((began, position))

    def rise(self, began: float, read_up_to: float) -> None:
        """
        Advance the floor after a claim that started at the time `began` and scanned up to the position `read_up_to`.

        The floor moves only to positions that were claimed at least `FLOOR_DELAY_SECONDS` earlier. For example, a claim
        takes position 8 while 7 is still uncommitted. The floor stays where it is for that long, so the next claims find
        7 if it is committed in that time. Only then does the floor move to 8.
        """
        while self.claimed:
            claimed_at, position = self.claimed[0]
            is_too_recent = claimed_at > began - FLOOR_DELAY_SECONDS
            if is_too_recent or position > read_up_to:
                return
            self.claimed.popleft()
            self.floor = max(self.floor, position)

    def lower(self, below: int) -> None:
        """Make the next claim scan all positions greater than `below`, by lowering the floor if necessary."""
        self.floor = min(self.floor, below)

    def start_claims_above(self, position: int) -> None:
        """Raise the floor to this position, unless it is already higher."""
        self.floor = max(self.floor, position)

    def start_rescans_above(self, position: int) -> None:
        """Raise the base to this position, unless it is already higher."""
        self.base = max(self.base, position)

    def reach(self) -> int:
        """Return how far the claims have advanced: the highest recently claimed position, or the floor if that is higher."""
        return max(self.floor, self._highest_claimed()) if self.claimed else self.floor

    def _highest_claimed(self) -> int:
        """Return the highest position among the recent claims."""
        _, position = self.claimed[-1]
        return position


@dataclass(slots=True)
class PollResult:
    """The result of one poll of the database: where jobs are ready, what is paused, and which leases have expired."""

    levels: dict[Level, bool]  # for each known (queue, priority, suspect flag): whether the queue is paused
    paused: set[str]  # names of all paused queues, including those that never held a job
    due_in: dict[str, float]  # seconds until the next delayed job, per queue
    expired_leases: list[int]  # ids of jobs whose leases have expired
    ready_levels: set[Level]  # the levels that may have a job to claim; complete only after a rescan
    was_rescan: bool = False  # whether this poll also searched the queues for jobs
    # True after a database failover or restart. The scan positions were then reset, and the other fields are empty.
    new_server: bool = False
    has_rate_limited_jobs: bool = False  # some parked job waits for a rate limit
    has_unsupported_jobs: bool = False  # some parked job waits for a worker that supports its features


class Claimer:
    """
    Claims and polls for one pool, and remembers where in each queue to start scanning. Not thread-safe.

    A process with children has a `SplitClaimer` instead. The consumer calls the same methods on either.
    """

    def __init__(self, skipped: Callable[[], str] | None = None, server: LastServer | None = None) -> None:
        """`skipped` returns the tasks that polls ignore because they run in another pool, as an SQL array literal."""
        self._skipped_tasks = skipped
        self._server = server or LastServer()
        self.forget()

    def forget(self) -> None:
        """Make claims scan from the head of each queue again. After a reconnect, the saved positions may be invalid."""
        self.floors: dict[Level, Floor] = {}
        self._saved_floors: deque[SavedFloors] = deque()
        # Ids of leased jobs at queue positions that are no longer scanned (at or below `Floor.base`). Each poll looks
        # them up by id to see whether their leases have expired.
        self._leased_below_base: dict[int, Level] = {}
        self._last_issued_position = 0  # the database's highest queue position as of the previous rescan
        self._last_saved_floors: dict[Level, int] = {}
        self.next_rescan = 0.0

    def lower(self, level: Level, position: int) -> None:
        """
        Make the next claim scan from early enough to find the job at this queue position.

        Do not call this during a claim.
        """
        if floor := self.floors.get(level):
            floor.lower(position - 1)
            floor.base = min(floor.base, position - 1)

    def has_claimed(self, level: Level, position: int) -> bool:
        """Return True if a recent claim returned the job at this position. False means that this is not known."""
        floor = self.floors.get(level)
        if floor is None:
            return False
        for _, claimed_position in reversed(floor.claimed):  # from the highest position down
            if claimed_position <= position:
                return claimed_position == position
        return False

    def any_pool_has_claimed(self, level: Level, position: int) -> bool:
        """Return `has_claimed()`, as there is only one pool."""
        return self.has_claimed(level, position)

    def floors_of(self, pool: Pool) -> dict[Level, Floor]:
        """Return the floors of the only pool."""
        return self.floors

    def requeue_lost(self, requeue: Callable[[list[Token]], object]) -> None:
        """
        Do nothing. If the database's reply to a claim is lost, the claimed jobs run once their leases have expired.

        Only a `SplitClaimer` has to requeue such jobs, because its claims can write start marks for them.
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
        deliveries = (scan_from or self).claim(levels, limit, worker, lease)
        return {Pool.THREADS: Claimed(deliveries, has_more=len(deliveries) >= limit)}

    def claim(self, levels: Sequence[Level], limit: int, worker: UUID, lease: float) -> list[Delivery]:
        """
        Claim up to `limit` jobs, in the order of `levels` (queues and priorities), and then in queue order.

        Locks: messages (skipping).
        """
        began = time.monotonic()
        rows = claim_sql.CLAIM.rows(**self.level_arrays(levels), limit=limit, worker=worker, lease=f"{lease} seconds")
        return self.read_claim(rows, levels, limit, began, lease)

    def level_arrays(self, levels: Sequence[Level]) -> dict[str, Any]:
        """Return the parameters that tell a claim where to scan."""
        return {
            "queues": texts([level.queue for level in levels]),
            "priorities": numbers([level.priority for level in levels]),
            "suspects": numbers([int(level.suspect) for level in levels]),
            "floors": numbers([self.floors.setdefault(level, Floor()).floor for level in levels]),
        }

    def read_claim(
        self, rows: Sequence[Any], levels: Sequence[Level], limit: int, began: float, lease: float
    ) -> list[Delivery]:
        """Return the jobs of a claim that started at the time `began`, and advance the floors."""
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
                    row.delivery,
                    row.attempts,
                    row.task,
                    row.backend,
                    row.payload,
                    row.errors,
                    from_microseconds(row.enqueued_at),
                    began,  # confirmed_at
                    row.claimed_at,
                    lease,
                    row.constraints,
                    row.batch_id,
                    row.event_id,
                    row.topic,
                    row.server,
                    began - row.waited,  # ready_at
                    row.suspect,  # started: the claim marks a suspect as started
                )
            )
        claimed = []
        for level, deliveries in by_level.values():
            if deliveries:
                deliveries.sort(key=attrgetter("position"))  # RETURNING yields rows in page order.
                self.floors[level].record_claim(began, deliveries[-1].position)
                claimed += deliveries
        self._raise_floors(levels, began, stopped_at=claimed[-1] if len(claimed) >= limit else None)
        return claimed

    def _raise_floors(self, levels: Sequence[Level], began: float, stopped_at: Delivery | None) -> None:
        """Advance the floors as far as a claim has read. `stopped_at` is the job at which it reached its limit, if any."""
        for level in levels:
            if stopped_at is not None and level == stopped_at.level:
                self.floors[level].rise(began, read_up_to=stopped_at.position)
                break  # The claim has not read the later levels.
            self.floors[level].rise(began, read_up_to=float("inf"))

    def poll(self, levels: Sequence[Level], queues: Sequence[str], lease: float) -> PollResult:
        """
        Read the queues and priorities in use, the paused queues and the next due times, in one statement.

        About once a second, the statement also searches `levels` for ready jobs and expired leases (a rescan). Its
        result also moves the positions at which later claims and rescans start.
        """
        began = time.monotonic()
        is_rescan = began >= self.next_rescan
        rescanned = list(levels) if is_rescan else []
        for level in rescanned:
            self.floors.setdefault(level, Floor())
        # How far the claims have advanced in each level. The rescan looks for missed jobs up to these positions.
        reached = {level: self.floors[level].reach() for level in rescanned}
        take_xid = is_rescan and self._should_save_floors(reached)
        found = self._send_poll(queues, reached, lease, is_rescan=is_rescan, take_xid=take_xid)
        if self._is_new_server(found.snapshot):
            self.forget()
            return PollResult(
                levels={}, paused=set(), due_in={}, expired_leases=[], ready_levels=set(), new_server=True
            )
        polled = _result_of(found)
        self._update_scan_state(found, reached, polled.ready_levels)
        if is_rescan:
            polled.was_rescan = True
            self._schedule_rescan(last_duration=time.monotonic() - began)
        return polled

    def _should_save_floors(self, reached: dict[Level, int]) -> bool:
        """Return whether these positions differ from the last saved ones, and there is room to save them."""
        return reached != self._last_saved_floors and len(self._saved_floors) < MAX_SAVED_FLOORS

    def _send_poll(
        self, queues: Sequence[str], reached: dict[Level, int], lease: float, *, is_rescan: bool, take_xid: bool
    ) -> PollRows:
        """Run the poll's statement. `reached` has the levels to rescan, each with the position that claims have reached."""
        statement = claim_sql.POLL
        pool_params = {}
        if self._skipped_tasks:
            statement = claim_sql.POLL_FOR_POOL
            # Only a rescan searches the levels for jobs, so other polls send an empty array of tasks to skip.
            pool_params["skipped"] = self._skipped_tasks() if is_rescan else "{}"
        rows = statement.rows(
            **pool_params,
            take_xid=take_xid,
            queues=list(queues),
            level_queues=[level.queue for level in reached],
            priorities=[level.priority for level in reached],
            suspects=[level.suspect for level in reached],
            bases=[self.floors[level].base for level in reached],
            floors=list(reached.values()),
            below_base=list(self._leased_below_base),
            lease=f"{lease} seconds",
        )
        return poll_rows.parse(rows)

    def _schedule_rescan(self, last_duration: float) -> None:
        """Set the time of the next rescan. The longer the last one took, the longer the pause."""
        pause = max(MIN_RESCAN_PAUSE_SECONDS, RESCAN_PAUSE_FACTOR * last_duration)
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
        before = self._server.identity
        self._server.identity = snapshot.server
        highest_seen = max([self._last_issued_position, *(floor.reach() for floor in self.floors.values())])
        identity_changed = before not in {None, snapshot.server}
        sequence_went_back = snapshot.last_position < highest_seen
        return identity_changed or sequence_went_back

    def _update_scan_state(self, found: PollRows, rescanned_floors: dict[Level, int], ready_levels: set[Level]) -> None:
        """
        Use the rows of a poll to decide what later claims and polls must read.

        rescanned_floors: how far the poll has searched each level for missed jobs. That is the floor, or the recently
            claimed position to which the floor is about to rise.
        """
        self._leased_below_base = {job.id: job.level for job in found.below_base if job.state != READY}
        if rescanned_floors:
            self._move_scan_starts(found, rescanned_floors, ready_levels)
        if found.snapshot.xid is not None:
            # Let later rescans skip these positions. No new job can appear there once all transactions older than `xid`
            # have ended, and `_pop_safe_floors()` then returns them.
            self._saved_floors.append(SavedFloors(rescanned_floors, found.snapshot.xid))
            self._last_saved_floors = rescanned_floors

    def _move_scan_starts(self, found: PollRows, rescanned_floors: dict[Level, int], ready_levels: set[Level]) -> None:
        """
        After a rescan, move each level's two scan starts, so that later scans read fewer dead rows.

        Claims start at the *floor*. Rescans start at the *base*, an earlier floor below which no new job can appear.
        """
        safe_floors = self._pop_safe_floors(found.snapshot.xmin)
        for level, read_up_to in rescanned_floors.items():
            scan_starts = self.floors[level]
            jobs = found.below_floor[level]
            # Later rescans may skip only positions at which no new job can appear, and which this rescan has read.
            new_base = min(safe_floors.get(level, scan_starts.base), read_up_to)
            if len(jobs) >= MAX_RESCAN_ROWS:  # The rescan stopped early, at its row limit.
                new_base = min(new_base, jobs[-1].position)
            scan_starts.start_rescans_above(new_base)
            for job in jobs:
                self._keep_track_of(job)
            # If the level has no ready job, move the floor past the dead rows that other workers left. Move it only to the
            # last position issued before the previous rescan, so that jobs committed since then are not skipped.
            if level not in ready_levels:
                scan_starts.start_claims_above(self._last_issued_position)
        self._last_issued_position = found.snapshot.last_position

    def _keep_track_of(self, job: SeenJob) -> None:
        """Make sure that a later claim or poll finds a job that lies below the floor."""
        if job.state == READY:
            self.lower(job.level, job.position)
        elif job.position <= self.floors[job.level].base:
            # Later scans start above this leased job, so remember its id. Do so even if its lease has expired:
            # requeueing skips a locked row, so the job may still be there at the next poll.
            self._leased_below_base[job.id] = job.level

    def _pop_safe_floors(self, xmin: int) -> dict[Level, int]:
        """
        Return, for each queue and priority, a position at or below which no new job can appear.

        Remove the saved floors whose older transactions have all ended, and return the newest of them.
        """
        safe_floors: dict[Level, int] = {}
        while self._saved_floors and self._saved_floors[0].xid <= xmin:
            safe_floors = self._saved_floors.popleft().floors
        return safe_floors


def _result_of(found: PollRows) -> PollResult:
    """Summarize the rows of a poll: which levels may have ready jobs, and which leases have expired."""
    below_floor = [job for jobs in found.below_floor.values() for job in jobs]
    all_jobs = found.above_floor + found.below_base + below_floor
    ready_levels = {job.level for job in below_floor if job.state == READY}
    # Above the floor, a job with a valid lease counts too. The poll returns such a job only if the scan hit its row limit
    # at that job, so ready jobs may follow it.
    ready_levels |= {job.level for job in found.above_floor if job.state != LEASE_EXPIRED}
    return PollResult(
        levels=found.levels,
        paused=found.paused,
        due_in=found.due_in,
        expired_leases=[job.id for job in all_jobs if job.state == LEASE_EXPIRED],
        ready_levels=ready_levels,
        has_rate_limited_jobs=found.has_rate_limited_jobs,
        has_unsupported_jobs=found.has_unsupported_jobs,
    )
