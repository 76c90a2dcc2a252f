"""
Claim jobs for the queue groups that have a reason to claim.

A group spends its free capacity in this order:

1. one suspect (see `suspects.py`);
2. the rate-limited jobs that may start and that precede its ready jobs;
3. its ready jobs or, every other time, the jobs that an older worker has parked.

In a process with children, each group has a *sibling* that serves the same queues with the other pool. One statement
claims the ready jobs of both.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final
from uuid import UUID

from django_pgbus.jobs import claim
from django_pgbus.limits.rate import pacing
from django_pgbus.queues import requirements
from django_pgbus.queues.claimer import Children, Claimed, Claimer, Floor, Wanted
from django_pgbus.queues.message import Delivery, Level
from django_pgbus.queues.split_claimer import SplitClaimer
from django_pgbus.worker.claiming.demand import Demand
from django_pgbus.worker.claiming.idleness import Idleness
from django_pgbus.worker.claiming.intake import Intake
from django_pgbus.worker.claiming.levels import KnownLevels
from django_pgbus.worker.claiming.notifications import Notifications
from django_pgbus.worker.claiming.rate_pacer import RatePacer
from django_pgbus.worker.claiming.requeuer import Requeuer
from django_pgbus.worker.pools.queue_group import QueueGroup

MAX_JOBS_PER_CLAIM: Final = 200


@dataclass(kw_only=True, eq=False, repr=False)
class Claims:
    """Decides how many jobs of which kind to claim, has the claimer claim them, and passes them to the intake."""

    worker: UUID
    lease: float
    claimer: Claimer | SplitClaimer
    levels: KnownLevels
    demand: Demand
    pacer: RatePacer
    intake: Intake
    requeuer: Requeuer
    idleness: Idleness
    notifications: Notifications

    _is_turn_of_parked: bool = False  # alternates, so that neither parked nor ready jobs starve
    # What the current call of `claim()` has found so far.
    _has_more: bool = False
    _suspects_left: bool = False

    def claim(self) -> bool:
        """Claim for the queue groups. Return True if more jobs may be ready and there is capacity for them."""
        self._is_turn_of_parked = not self._is_turn_of_parked
        self._has_more = False
        self._suspects_left = False
        with_siblings: dict[QueueGroup, Wanted] = {}
        for group, levels in self.demand.start_claim().items():
            wanted = self._claim_before_ready(group, levels)
            if wanted is None:
                continue
            if group.sibling is None:
                self._claim_ready({group: wanted})
            else:
                with_siblings[group] = wanted
        while with_siblings:
            self._claim_ready(self._pop_siblings(with_siblings))
        self.demand.end_claim(has_more=self._has_more, suspects_left=self._suspects_left)
        return self._has_more

    def floors(self, group: QueueGroup, levels: Iterable[Level]) -> dict[Level, int]:
        """Return the position in each level above which the group's next claim will look. Any thread may call this."""
        floors = self.claimer.floors_of(group.pool)
        return {level: floors.get(level, Floor()).floor for level in levels}

    def _free_capacity(self, group: QueueGroup) -> int:
        """Return how many jobs a group can take. Asking a full group makes it call `on_capacity` once it has room."""
        return max(0, group.capacity() - self.intake.reserved(group))

    # --- the kinds of jobs ------------------------------------------------------------------------------

    def _claim_before_ready(self, group: QueueGroup, levels: list[Level]) -> Wanted | None:
        """Claim the jobs that go before a group's ready jobs. Return which ready jobs to claim, or None to skip them."""
        capacity = self._free_capacity(group)
        if capacity and group.suspects and self.demand.suspects.may_claim():
            if group.threads.buffered:
                # Claim nothing until the buffer is empty, or one of its jobs could start unnoticed beside the suspect.
                self._suspects_left = True
                return None
            capacity -= self._claim_suspect(group)
        elif group.suspects:
            self._suspects_left = True

        limit = min(capacity, MAX_JOBS_PER_CLAIM)
        if room := min(self.pacer.room(group), MAX_JOBS_PER_CLAIM):
            limit = max(0, limit - self._claim_rate_limited(group, levels, room))
            levels = group.levels(set(levels))  # The claim may have changed which queue is next.

        if limit and self.demand.parked_keys.get(group):
            self._has_more = True
            if self._is_turn_of_parked:
                self._claim_parked_by_older_worker(group, limit)
                return None
        return Wanted(levels, limit)

    def _claim_suspect(self, group: QueueGroup) -> int:
        """Claim one suspect, if there is any. Return how much of the group's capacity that has used."""
        deliveries, _, is_cut = self._claim_from_queues({group: Wanted(group.suspects, 1)})[group]
        if not deliveries:
            self._suspects_left |= is_cut
            return 0
        self._suspects_left = True  # More may be queued behind it.
        return 1 if self.demand.suspects.admit(deliveries[0]) else 0

    def _claim_rate_limited(self, group: QueueGroup, levels: list[Level], limit: int) -> int:
        """Claim the jobs whose rate limit lets them start, straight from the parked jobs. Return their number."""
        chosen = self.pacer.choose(group, limit, self.floors(group, levels), self.levels.paused_queues)
        if not chosen:
            return 0
        with self.idleness.sending_claim():
            deliveries = pacing.claim_waiting(chosen, limit, self.worker, self.lease, accepts=group.accepts)
        self._pass_on({group: deliveries})
        self.pacer.on_claimed(group, chosen, len(deliveries))
        return len(deliveries)

    def _claim_parked_by_older_worker(self, group: QueueGroup, limit: int) -> None:
        """Claim jobs that an older worker could not run. They skip their queue, where that worker would find them again."""
        key = self.demand.parked_keys[group].pop(0)
        queue, _ = requirements.parse_key(key)
        if queue in self.levels.paused_queues or not claim.is_supported(key):
            return
        start = Claimer()  # Its floors lie just below the promoted jobs.
        for row in claim.promote_supported(key, limit):
            level = Level(row.queue, row.priority, row.suspect)
            if not row.suspect:  # A suspect must be claimed alone, which the notification below arranges.
                start.floors.setdefault(level, Floor(floor=row.position - 1))
            self.notifications.unread.append(["ready", *level, row.position])
        levels = list(start.floors)
        wanted = {group: Wanted(levels, limit)}
        if levels and group.sibling and not group.is_throttled:  # The jobs may be for either pool.
            wanted[group.sibling] = Wanted(levels, min(limit, self._free_capacity(group.sibling)))
        # The claim parks the jobs again if this worker's first heartbeat is not stored yet. The next poll then finds them.
        claimed = self._claim_from_queues(wanted, start)
        if sum(len(one.deliveries) for one in claimed.values()) == limit:
            self.demand.parked_keys[group].append(key)

    def _claim_ready(self, wanted: dict[QueueGroup, Wanted]) -> None:
        """Claim the ready jobs of one group or two siblings, and record whether any may be left."""
        claimed = self._claim_from_queues(wanted)
        for group, (levels, limit) in wanted.items():
            if not levels or (limit and not claimed[group].has_more):
                self.demand.on_emptied(group, levels)
                continue
            if limit and self._free_capacity(group):
                self._has_more = True
            self.demand.on_limit_reached(group)

    def _pop_siblings(self, wanted: dict[QueueGroup, Wanted]) -> dict[QueueGroup, Wanted]:
        """Remove and return the first group and its sibling. Throttled groups share their room, so they claim singly."""
        first = next(iter(wanted))
        siblings = {}
        for group in [first] if first.is_throttled else [first, first.sibling]:
            if group in wanted:
                levels, limit = wanted.pop(group)
                # Another group's claim may have used up the throttle's room in the meantime.
                siblings[group] = Wanted(levels, min(limit, self._free_capacity(group)))
        return siblings

    # --- from the statement to the queue group ----------------------------------------------------------

    def _claim_from_queues(
        self, wanted: dict[QueueGroup, Wanted], start: Claimer | None = None
    ) -> dict[QueueGroup, Claimed]:
        """Claim for one group or two siblings, and pass the jobs on. A group without levels or room is left out."""
        groups = [group for group, (levels, limit) in wanted.items() if levels and limit]
        if not groups:
            return {}
        by_pool = {group.pool: wanted[group] for group in groups}
        offers = (group.offer_children(self.intake.reserved(group)) for group in groups)
        children = next(filter(None, offers), Children(free=0, ready=0))
        with self.idleness.sending_claim():
            claimed = self.claimer.claim_for_pools(by_pool, children, self.worker, self.lease, start)
        for group in groups:
            group.after_claim(claimed[group.pool])
        self._pass_on({group: claimed[group.pool].deliveries for group in groups})
        return {group: claimed[group.pool] for group in groups}

    def _pass_on(self, claimed: dict[QueueGroup, list[Delivery]]) -> None:
        """Pass the jobs of one statement to the intake. After an error, the jobs of the remaining group are requeued."""
        for group in list(claimed):
            deliveries = claimed.pop(group)
            if not deliveries:
                continue
            self.idleness.found_nothing = False
            siblings_jobs = [job for jobs in claimed.values() for job in jobs]
            with self.requeuer.on_error(siblings_jobs):
                admitted = self.intake.admit(group, deliveries)
                self.demand.on_claimed(admitted)
        self.idleness.end_claim()
