"""
The loop that claims jobs for this process, in one thread and on one connection.

Each round reads the notifications, moves due jobs into their queues, polls if the poll interval has passed, and claims
for every queue group with free capacity. `turns.py` decides which process acts on a notification, and `fast_poll.py` how
many claims follow. Those claims read only the notified levels, unless an earlier claim may have left jobs behind.

A *level* is one queue at one priority. *Suspects*, the jobs that were running when their process crashed, have separate
levels and are claimed one at a time.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, TypeVar
from uuid import UUID

from django_pgbus import signals
from django_pgbus.conf import PROCESS
from django_pgbus.events import claims
from django_pgbus.events.subscriptions import SubscriptionWriter
from django_pgbus.jobs import claim, constraints, hooks, recover
from django_pgbus.limits.rate import pacing
from django_pgbus.limits.rate.backlog import KEYS_PER_PAGE, Backlog
from django_pgbus.limits.rate.policy import BoundRate
from django_pgbus.limits.rate.scanner import Scanner
from django_pgbus.limits.rate.starts import PacedJobs, switch_interval
from django_pgbus.plugins.loops import ConnectedLoop
from django_pgbus.postgres.listen import Calm
from django_pgbus.postgres.own_connection import PIN_PLANS
from django_pgbus.postgres.retrying import is_connection_loss
from django_pgbus.queues import lease_sql, leases, requirements, sweeps, wake
from django_pgbus.queues.claimer import Claimer, Floor, PollResult
from django_pgbus.queues.leases import HeldDeliveries
from django_pgbus.queues.message import Delivery, Level
from django_pgbus.queues.queue import MAX_JOBS_PER_MOVE
from django_pgbus.queues.split_claimer import Claimed, SplitClaimer
from django_pgbus.tasks.task import default_pool_paths, process_paths
from django_pgbus.worker.config import ProcessPlan
from django_pgbus.worker.loops.fast_poll import FastPoll, NotifiedJobs
from django_pgbus.worker.loops.fetch_state import Cancellations, ContendedJobs, DueTimes, SuspectGate, try_acquire
from django_pgbus.worker.loops.turns import Due, Rates, Turns
from django_pgbus.worker.pools.queue_group import QueueGroup
from django_pgbus.worker.reports import Reporter

T = TypeVar("T")

MAX_JOBS_PER_CLAIM: Final = 200
POLL_AFTER_MOVE_SECONDS: Final = 0.05  # after delayed jobs have become ready, read the next due time this soon
CONTENDED_RETRY_SECONDS: Final = 0.25  # between retries for a job that needs a row locked by another transaction
STALL_CHECK_SECONDS: Final = 0.005  # seconds between checks for claimed jobs that wait for a thread behind a long job
RATE_CHECK_SECONDS: Final = 0.01  # between checks for free capacity while a rate-limited job could start
PACING_SECONDS: Final = 1.5  # a process prepares for a rate-limited job this long before it can claim it
BURST_WAITS_SECONDS: Final = 0.25  # a process is not idle if it can claim a rate-limited job this soon


def _split_claimer(plan: ProcessPlan, groups: Sequence[QueueGroup]) -> SplitClaimer:
    """Return the claimer of a process that has children. The groups tell it about the tasks that are imported later."""
    needs_child = dict.fromkeys(default_pool_paths, plan.pool == PROCESS)
    needs_child |= dict.fromkeys(plan.process_tasks | process_paths, True)
    for group in groups:
        group.needs_child = needs_child
    return SplitClaimer(needs_child, next(iter(hooks.start_marks(plan.process_tasks)), None))


class Consumer(ConnectedLoop):
    """Claims jobs and passes them to the queue groups."""

    part = "consumer"

    def __init__(
        self,
        *,
        plan: ProcessPlan,
        worker: UUID,
        held: HeldDeliveries,
        queue_groups: Sequence[QueueGroup],
        reporter: Reporter,
        stop_run: Callable[[Delivery], None],
        force_stop: Callable[[Delivery], None] = lambda delivery: None,
        declare: Callable[[], Any] = lambda: None,
        completer_is_behind: Callable[[], bool] = lambda: False,
        stand_in: Callable[[], None] = lambda: None,
        is_listening: Callable[[], bool] = lambda: False,
        find_peers: Callable[[], None] = lambda: None,
    ) -> None:
        super().__init__()
        self._plan = plan
        self._worker = worker
        self._held = held
        self._groups = queue_groups
        self._reporter = reporter
        self._stop_run = stop_run
        self._cancellations = Cancellations(held, stop_run, force_stop)
        self._subscriptions = SubscriptionWriter(self, declare)
        self._new_server = False  # a poll detected a failover, and the cached state is not yet reset
        self._completer_is_behind = completer_is_behind
        self._stand_in = stand_in  # sends the heartbeat while its own thread is refused a connection
        self._waits_for_completer = False
        self._split = _split_claimer(plan, queue_groups) if any(one.has_children for one in queue_groups) else None
        self._claimer = self._split or Claimer()
        self._levels: dict[Level, bool] = {}
        self._paused: set[str] = set()  # names of the paused queues, as of the last poll
        self._notified = NotifiedJobs()
        self._notifications: deque[Any] = deque()
        self._next_poll = 0.0
        self._polled_at = time.monotonic()
        self._spares_leases_until = 0.0
        self._due = DueTimes()
        self._is_listening = is_listening
        self._turns = Turns(worker, queue_groups, self._reserved, find_peers)
        self._peers: deque[list[list[str]]] = deque(maxlen=1)
        self._behind: set[QueueGroup] = set()  # the groups whose last claim may have left jobs, in any level
        self._fast_poll = FastPoll()
        self._draining = False
        self._to_requeue: list[Delivery] = []  # claimed jobs that will not run here and are not yet requeued
        self._next_requeue = 0.0
        self._suspects = SuspectGate(held, plan.lease)
        self._may_have_work = True  # False only if the queues are known to be empty
        self._contended = ContendedJobs()
        # The keys of the jobs that an older worker could not run and that each queue group can (see queues/requirements.py).
        self._parked_keys: dict[QueueGroup, list[str]] = {}
        self._is_turn_of_parked = False
        self._paced = PacedJobs(self.on_capacity)
        self._backlogs = {group: Backlog(group.spec.rank, group.lead, group.accepts) for group in queue_groups}
        self._passed_over: dict[QueueGroup, dict[Level, int]] = {}  # the ready jobs that last preceded waiting ones
        self._rates = Scanner(self._backlogs.values())
        self._last_held_at = time.monotonic()  # the last poll at which this process had claimed jobs
        self.may_claim = True  # False while heartbeats are failing
        self.drained = False
        self._found_nothing = False  # the last poll found no claimed, ready or due job
        self.empty_at = 0.0 if queue_groups else float("inf")  # start of the last poll that found nothing
        self._claim_in_progress = False
        # A statement that claims jobs may raise an error and still have committed, which leases jobs that this process
        # does not know about. This is the monotonic time at which those leases expire.
        self._in_doubt_until = 0.0
        self._poll_failed = False

    @property
    def idle(self) -> bool:
        """Return whether the last poll found no held, ready or due job, and no job has been claimed since."""
        return self._found_nothing and not self._claim_in_progress

    # --- called from other threads ----------------------------------------------------------------------

    @property
    def is_claiming(self) -> bool:
        """Return whether this process accepts more jobs."""
        return self.may_claim and not self._draining

    def needs_thread(self, group: QueueGroup) -> bool:
        """Return whether a rate-limited job needs the next free thread of `group`."""
        return self._backlogs[group].has_due or self._paced.count(group) >= max(1, group.free_threads())

    def floors(self, group: QueueGroup) -> dict[Level, int]:
        """Return the levels that `group` claims from, each with the position above which the next claim will look."""
        floors = self._floors_of(group)
        return {level: floors.get(level, Floor()).floor for level in (*group.levels(), *group.suspects)}

    def _floors_of(self, group: QueueGroup) -> dict[Level, Floor]:
        return (self._split.children if self._split and group.has_children else self._claimer).floors

    def on_notifications(self, notifications: list[Any]) -> None:
        """Queue notifications from other processes. The loop reads them between claims, never during one."""
        if wake.CANCELLED in notifications:
            self._cancellations.notified = True
            self.wake()
        if self._groups and not self._draining:  # A loop that is not claiming would never read them.
            self._notifications.extend(notifications)
            if not all(map(self._can_wait, notifications)):
                self.wake()

    def _can_wait(self, notification: Any) -> bool:
        match notification:
            case ["ready", str(queue), int(priority), False, _] if isinstance(notification, Calm):
                return self._turns.holds(Level(queue, priority))
        return False

    def on_peers(self, peers: list[list[str]]) -> None:
        """Pass on the live worker processes that a heartbeat has found."""
        self._peers.append(peers)
        self.wake()

    def catch_up(self) -> None:
        """Poll at once and look for overlooked jobs in all queues, because notifications may have been missed."""
        self.on_notifications([["look"]])

    def drain(self) -> None:
        """Stop claiming, and requeue the claimed jobs that have not started. `drained` becomes True when that is done."""
        self._draining = True
        self.wake()

    def on_capacity(self) -> None:
        """Claim again, because a queue group that was full has free capacity."""
        self._may_have_work = True
        self.wake()

    def on_settled(self) -> None:
        """Resume claiming if too many job outcomes were waiting to be written, or rejoin the line of idle processes."""
        if self._waits_for_completer or self._turns.could_rejoin:
            self.wake()

    def due_in(self, queue: str, seconds: float) -> None:
        """Record that a job which this process rescheduled will be due in `seconds`."""
        self._found_nothing = False
        self._notifications.append(["rescheduled", queue, seconds])
        if seconds < self._plan.poll * 2:
            self.wake()

    # --- the loop's own thread --------------------------------------------------------------------------

    def connected(self) -> None:
        """Apply the planner settings that keep query plans stable, and reset the cached state."""
        PIN_PLANS.hold()
        if (now := time.monotonic()) > self._polled_at + self._plan.poll + self._plan.lease / 2:
            # The outage has probably kept the other workers from renewing their leases too. Let them reconnect first.
            self._spares_leases_until = now + self._plan.beat
        self._reset()

    def _reset(self) -> None:
        """Renew the leases, rediscover the queues and forget the claim positions, as a failover may have lost commits."""
        renewal = leases.renew(self._held, self._plan.lease)
        for delivery in (*renewal.superseded, *renewal.discarded):
            self._stop_run(delivery)
        sweeps.find_levels()
        self._subscriptions.check_if_lost()
        self._claimer.forget()
        self._turns.forget()
        self._next_poll = 0.0
        self._may_have_work = True

    def work(self) -> float:
        """Read notifications, poll if a poll is due, and claim jobs. Return the seconds to wait before doing so again."""
        self._stand_in()
        self._cancellations.check_if_due()
        wait = min(self._round(), self._turns.announce(self._behind), self._cancellations.seconds_until_due())
        # A notification may have been left for a turn that this round has used up.
        return 0.0 if self._notifications and not self._draining else wait

    def _round(self) -> float:
        if self._draining:
            if not self.drained:
                self._turns.leave()
                switch_interval.shorten(self, wanted=False)
                # Empty the timer that holds rate-limited jobs first, or it could refill the pools after they are emptied.
                self._to_requeue += self._paced.take()
                self._next_requeue = 0.0
                self._requeue([delivery for group in self._groups for delivery in group.threads.take_back()])
                self._requeue(self._contended.take())
                self._paced.give_back()
                self._requeue_lost()
                self.drained = True
            self._requeue(self._paced.take_refused())
            self._paced.give_back()
            return CONTENDED_RETRY_SECONDS if self._to_requeue or self._paced.unspent else 3600.0
        self._subscriptions.write_if_due()
        if not self._groups:  # This process only consumes streams.
            self._found_nothing = True
            return max(0.0, self._subscriptions.due_at - time.monotonic())
        # This also retries the jobs that a lost connection or a row lock kept from being requeued.
        self._requeue(self._paced.take_refused())
        self._read_notifications()
        self._waits_for_completer = self._completer_is_behind()
        self._take_turn()
        for group in self._groups:
            self._requeue(group.take_stale())
        retry_in = self._retry_contended()
        self._fast_poll.start_round(self._groups)
        # Poll before claiming, to learn which queues are paused, including those paused while the connection was down. If
        # the last poll failed (for example on a locked table that claims do not need), claim first instead.
        if not self._poll_failed:
            self._poll_if_due()
        if self._paced.give_back():
            self._rates.on_parked()
        self._rates.read_if_due()
        for group, backlog in self._backlogs.items():
            group.is_pacing = backlog.next_due() < time.monotonic() + PACING_SECONDS
        switch_interval.shorten(self, wanted=bool(self._paced.purses) or any(one.is_pacing for one in self._groups))
        may_claim = self.may_claim and not self._waits_for_completer
        self._notified.add_due_rechecks()
        has_waiting = any(map(self._room_for_waiting, self._groups))
        if has_waiting and not self._is_listening():
            self._may_have_work = True  # No notification reports the ready jobs that precede the waiting ones.
        has_work = self._may_have_work or self._fast_poll.is_open or self._notified.pending or has_waiting
        if may_claim and has_work and self._claim():
            return 0.0
        if self._poll_failed and self._poll_if_due():
            return 0.0
        now = time.monotonic()
        next_rate = min(self._rates.next_due(), self._next_waiting() or now + RATE_CHECK_SECONDS)
        next_at = min(self._next_poll, self._due.soonest, self._due.read_at, next_rate, self._notified.next_recheck)
        wait = max(0.0, min(next_at - now, retry_in))
        if self._fast_poll.is_open and may_claim:
            place = min((self._turns.place(level.queue) for level in self._fast_poll.levels), default=0)
            pause = self._fast_poll.pause(0 if self._behind else place)
            if not (self._fast_poll.is_busy or place):
                return max(0.0, min(pause, next_rate - now, self._due.soonest - now))
            wait = min(wait, pause)
        if self._to_requeue or self._paced.unspent:
            wait = min(wait, CONTENDED_RETRY_SECONDS)
        stalled = [group.wake_if_stalled() for group in self._groups]
        return min(wait, STALL_CHECK_SECONDS) if any(stalled) else wait

    def _read_notifications(self) -> None:
        overridden: set[tuple[str, str]] = set()
        if self._peers:
            self._turns.set_peers(self._peers.pop())
        while self._notifications:
            match self._notifications.popleft():
                case ["ready", str(queue), int(priority), bool(suspect), int(position)] as notification:
                    self._on_ready(Level(queue, priority, suspect), position, calm=isinstance(notification, Calm))
                case ["turn", str(worker), list(idle), list(late), int(done), bool(needs_all), *_]:
                    self._turns.on_turn(worker, idle, late, done, needs_all=needs_all)
                case ["due", str(queue), float() | int() as seconds] if self._serves(queue):
                    self._due.add(queue, seconds)
                case ["rescheduled", str(queue), float() | int() as seconds]:
                    self._due.add(queue, seconds)
                    if seconds < self._plan.poll * 2:
                        self._due.own(queue, seconds + self._plan.poll)
                case ["rate"]:
                    self._turns.add(Rates())
                case ["limit", str(waits_for), str(key)]:
                    overridden.add((waits_for, key))
                case ["queue", str()] | ["look"] as notification:
                    if notification == ["look"]:
                        self._turns.forget()
                    self._claimer.rescan_soon()
                    self._rates.scan_soon()
                    self._next_poll = 0.0
        if overridden:  # The process that changed these limits may have died before it could promote their jobs.
            rates = [key for waits_for, key in overridden if waits_for == BoundRate.waits_for]
            self._rates.update(pacing.heads(rates[:KEYS_PER_PAGE]))
            hooks.promote(overridden)

    def _on_ready(self, level: Level, position: int, *, calm: bool) -> None:
        self._notified.remember(level)
        if level not in self._levels and self._serves(level.queue):
            self._set_levels({**self._levels, level: level.queue in self._paused})
        if level not in self._levels or (calm and self._claimer.has_claimed(level, position)):
            return
        self._claimer.lower(level, position)
        if calm and not level.suspect:
            self._turns.add(level, position)
        else:
            self._suspects.waiting |= level.suspect
            self._fast_poll.open(level)

    def _take_turn(self) -> None:
        """Act on the notifications and due times that this process does not leave to another."""
        due = set()
        for queue, at in self._due.take().items():
            if self._due.is_own(queue):
                due.add(queue)
            else:
                self._turns.add(Due(queue), since=at)
        takes_turns = self.may_claim and self._is_listening() and not (self._plan.burst or self._waits_for_completer)
        for work, position in self._turns.take(is_active=takes_turns).items():
            if isinstance(work, Level):
                self._notified.add(work, position)
            elif isinstance(work, Due):
                due.add(work.queue)
            else:
                self._rates.on_parked()
        if due:
            self._move_due(sorted(due))

    def _levels_to_claim(self) -> dict[QueueGroup, list[Level]]:
        """Return the groups that have a reason to claim, each with the levels in which it may find jobs."""
        if self._may_have_work or self._suspects.waiting:
            self._may_have_work = False  # Reset first, so that a concurrent on_capacity() call is not overwritten.
            return {group: group.levels() for group in self._groups}
        notified = {*self._notified.pending, *self._fast_poll.levels}
        possible = notified.union(self._turns.levels())
        return {
            group: group.levels(None if group in self._behind else possible)
            for group in self._groups
            if group in self._behind
            or any(group.spec.serves(level.queue) for level in notified)
            or self._room_for_waiting(group)
        }

    def _on_emptied(self, group: QueueGroup, levels: list[Level]) -> None:
        """Record that a claim for `group` has left no job in these levels."""
        self._behind.discard(group)
        if group.sibling not in self._behind:
            self._turns.on_emptied(levels, self._claimer.has_claimed)

    def _claim(self) -> bool:
        """Claim for the queue groups. Return True if more jobs may be ready and there is capacity for them."""
        self._fast_poll.start_claim()
        self._turns.before_claim()
        groups = self._levels_to_claim()
        self._behind.update(groups)
        full = suspects_wait = False
        shared: dict[QueueGroup, int] = {}  # the limits of the groups that claim together with their siblings
        self._is_turn_of_parked = not self._is_turn_of_parked  # Alternate, so that neither kind of job starves.
        for group, levels in groups.items():
            capacity = max(0, group.capacity() - self._reserved(group))
            if capacity and group.suspects and self._suspects.may_claim():
                if group.threads.buffered:
                    suspects_wait = True
                    # A suspect (a job that was running during a crash) is next. Claim nothing until the jobs that wait
                    # for a thread have started, or one of them could start unnoticed beside the suspect.
                    continue
                claimed, deliveries = self._take(group, group.suspects, 1)
                if claimed:
                    suspects_wait = True  # More suspects (jobs that were running during a crash) may be queued.
                # Run only one suspect at a time. One that still waits for a row lock counts too, as it will run later.
                if claimed and (suspect := deliveries[0] if deliveries else self._contended.newest_if_suspect()):
                    self._suspects.on_claimed(suspect)
                    capacity -= 1
            else:
                suspects_wait |= bool(group.suspects)
            limit = min(capacity, MAX_JOBS_PER_CLAIM)
            if room := self._room_for_waiting(group):
                limit = max(0, limit - self._take_waiting(group, levels, room))
                levels[:] = group.levels(set(levels))  # The claim may have changed which queue is next.
            if limit > 0 and self._parked_keys.get(group):
                full = True
                if self._is_turn_of_parked:
                    self._take_parked(group, limit)
                    continue
            if self._split:
                shared[group] = limit
                continue
            claimed = self._take(group, levels, limit)[0] if limit > 0 and levels else 0
            if claimed < limit or not levels:
                self._on_emptied(group, levels)
            else:
                full |= claimed > 0 and group.capacity() > self._reserved(group)
                if any(group.spec.serves(level.queue) for level in self._notified.pending):
                    self._fast_poll.open()  # Notified jobs may be left, and not every gain in capacity is reported.
        while shared:
            full |= self._take_with_sibling(shared, groups)
        self._notified.end_claim(partial(self._split.has_claimed, by=any) if self._split else self._claimer.has_claimed)
        self._suspects.waiting &= suspects_wait
        self._may_have_work |= full or self._suspects.waiting
        return full

    def _take_with_sibling(self, limits: dict[QueueGroup, int], levels: Mapping[QueueGroup, list[Level]]) -> bool:
        """Claim for the first of these groups and its sibling, and remove both. The result is that of `_claim()`."""
        first = next(iter(limits))
        wanted = {
            group: (levels[group], limit)
            for group in ([first] if first.is_throttled else [first, first.sibling])
            if group in limits
            # Another group's claim may have used up the throttle's room in the meantime.
            and (limit := min(limits.pop(group), group.capacity() - self._reserved(group))) > 0
            and levels[group]
        }
        taken = self._take_for_pools(wanted) if wanted else {}
        for group, read in levels.items():
            if not read or (group in taken and not taken[group].has_more):
                self._on_emptied(group, read)
        # If a group is full, `capacity()` has it report the next free thread.
        return any(taken[group].has_more and group.capacity() > self._reserved(group) for group in taken)

    def _reserved(self, group: QueueGroup) -> int:
        """Return the number of jobs that were claimed for `group` and have not been passed to it yet."""
        return self._contended.count(group) + self._paced.count(group)

    def _next_waiting(self) -> float:
        """Return the monotonic time from which a job that waits for a rate limit can be claimed, or 0 if one can be now."""
        return min(backlog.next_due() for backlog in self._backlogs.values())

    def _room_for_waiting(self, group: QueueGroup) -> int:
        """Return how many jobs that wait for a rate limit to claim now. Younger jobs in the buffer do not keep them out."""
        backlog = self._backlogs[group]
        if backlog.next_due():
            return 0
        buffered, places = group.threads.overtakable()
        if buffered and not backlog.precedes(
            buffered
        ):  # A rate-limited job would start before it, so let it start first.
            return 0
        room = max(group.capacity(), 0 if group.has_children else places)
        if group.threads.buffered_first > room:  # The threads have work until a larger claim is possible.
            return 0
        return min(max(0, room - self._reserved(group)), MAX_JOBS_PER_CLAIM)

    def _take_waiting(self, group: QueueGroup, levels: list[Level], limit: int) -> int:
        """Claim the jobs whose rate limit lets them start and that precede the group's ready jobs. Return their number."""
        backlog, floors = self._backlogs[group], self._floors_of(group)
        queued = pacing.first_queued({level: floors.get(level, Floor()).floor for level in levels}) if levels else {}
        if not (chosen := backlog.choose(limit, queued, self._paused)):
            # If the ready jobs are the same as last time, another transaction has locked them, so do not wait for them.
            are_locked, self._passed_over[group] = queued == self._passed_over.get(group), queued
            are_locked &= group.capacity() > self._reserved(group)
            if not (are_locked and (chosen := backlog.choose(limit, {}, self._paused))):
                return 0
        claimed, _ = self._receive(
            group, lambda: pacing.claim_waiting(chosen, limit, self._worker, self._plan.lease, accepts=group.accepts)
        )
        keys = {head.key for head in chosen}
        self._rates.update(pacing.heads(list(keys)))
        if not claimed:
            backlog.postpone(keys)
        return claimed

    def _take_parked(self, group: QueueGroup, limit: int) -> None:
        """Claim jobs that an older worker could not run. They skip their queue, where that worker would find them again."""
        key = self._parked_keys[group].pop(0)
        if requirements.parse_key(key)[0] in self._paused or not claim.is_supported(key):
            return
        rows = claim.promote_supported(key, limit)
        claimer = Claimer()
        for row in rows:
            level = Level(row.queue, row.priority, row.suspect)
            if not row.suspect:  # A suspect must be claimed alone, which the notification below arranges.
                claimer.floors.setdefault(level, Floor(floor=row.position - 1))
            self._notifications.append(["ready", *level, row.position])
        # The claim parks the jobs again if this worker's first heartbeat is not stored yet. The next poll then finds them.
        if claimer.floors and self._take(group, list(claimer.floors), limit, claimer)[0] == limit:
            self._parked_keys[group].append(key)

    def _take(
        self, group: QueueGroup, levels: list[Level], limit: int, claimer: Claimer | None = None
    ) -> tuple[int, list[Delivery]]:
        """Claim up to `limit` jobs. Return the number claimed, and the jobs that were passed to the queue group."""
        if self._split:
            wanted = {group: (levels, limit)}
            if claimer and (other := group.sibling) and not group.is_throttled:  # Parked jobs may be for either pool.
                wanted[other] = levels, min(limit, other.capacity() - self._reserved(other))
            taken = self._take_for_pools({one: both for one, both in wanted.items() if both[1] > 0}, claimer)
            mine = taken[group].deliveries
            return sum(len(one.deliveries) for one in taken.values()), [one for one in mine if self._held.has(one)]
        line = claimer or self._claimer
        return self._receive(group, lambda: claim.claim(line, levels, limit, self._worker, self._plan.lease))

    def _receive(self, group: QueueGroup, run_claim: Callable[[], list[Delivery]]) -> tuple[int, list[Delivery]]:
        """Run a claim, and pass its jobs to the queue group. The result is that of `_take()`."""
        claimed = self._run_claim(run_claim)
        deliveries = self._pass_to(group, claimed)
        self._claim_in_progress = False
        return len(claimed), deliveries

    def _take_for_pools(
        self, wanted: Mapping[QueueGroup, tuple[Sequence[Level], int]], start: Claimer | None = None
    ) -> dict[QueueGroup, Claimed]:
        """Claim for one group or two siblings, each with its levels and limit, and pass the jobs to them."""
        assert self._split is not None
        by_pool = {group.has_children: both for group, both in wanted.items()}
        ready = sum(group.ready_children for group in wanted)
        claimed = self._run_claim(
            partial(self._split.claim_for_pools, by_pool, ready, self._worker, self._plan.lease, start)
        )
        taken = {}
        for group in wanted:
            taken[group] = claimed.pop(group.has_children)
            with self._requeuing_on_error([one for rest in claimed.values() for one in rest.deliveries]):
                self._pass_to(group, taken[group].deliveries)
        self._claim_in_progress = False
        return taken

    def _run_claim(self, run_claim: Callable[[], T]) -> T:
        self._claim_in_progress = True
        try:
            return run_claim()
        except BaseException:
            self._in_doubt_until = time.monotonic() + self._plan.lease
            raise

    def _requeue_lost(self) -> None:
        """Requeue the jobs that a failed claim may have marked as started. If their leases expired, they would not run."""
        if self._split:
            self._split.requeue_lost(lambda jobs: recover.requeue(jobs, unstarted={job[0] for job in jobs}))

    def _pass_to(self, group: QueueGroup, deliveries: list[Delivery]) -> list[Delivery]:
        """Register claimed jobs, and pass those that may run to the queue group. Return those."""
        if deliveries:
            self._found_nothing = False
            with self._requeuing_on_error(deliveries):
                for older in self._held.add(deliveries):
                    self._stop_run(older)
                self._reporter.claimed(deliveries)
                group.on_claimed(deliveries)
            if any(delivery.constraints is not None for delivery in deliveries):
                deliveries = self._put_constrained(group, deliveries)
            else:
                group.put(deliveries)
            self._fast_poll.on_claimed(deliveries)
            self._turns.on_claimed(deliveries)
        return deliveries

    @contextmanager
    def _requeuing_on_error(self, deliveries: list[Delivery]) -> Iterator[None]:
        """Requeue these claimed jobs if the block raises, except those that the timer for rate limits has taken over."""
        try:
            yield
        except BaseException:  # A signal receiver may even raise SystemExit.
            self._to_requeue.extend(one for one in deliveries if one.start is None)
            raise

    def _put_constrained(self, group: QueueGroup, deliveries: list[Delivery]) -> list[Delivery]:
        """Pass the jobs that their constraints allow to run to the queue group, and return them."""
        with self._requeuing_on_error(deliveries):  # Requeue all, as it is unknown which slots and keys they hold.
            allowed = self._acquire(group, deliveries)
        with self._requeuing_on_error(allowed):
            unpaced = self._paced.hold(group, allowed)
        group.put(unpaced)
        return allowed

    def _acquire(self, group: QueueGroup, deliveries: list[Delivery]) -> list[Delivery]:
        """Acquire the jobs' concurrency slots, uniqueness keys and idempotency records. Return the jobs that may run."""
        picked = try_acquire([one for one in deliveries if one.constraints is not None], self.is_loss)
        if any(constraints.readable(one.constraints).get(BoundRate) for one in picked.parked):
            self._rates.on_parked()
        self._paced.forgo((*picked.gone, *picked.contested))
        dropped = picked.gone
        self._reporter.ended(self._held.drop(dropped))
        self._contended.add(group, picked.contested)
        cannot_run = {id(delivery) for delivery in (*dropped, *picked.contested)}
        return [delivery for delivery in deliveries if id(delivery) not in cannot_run]

    def _retry_contended(self) -> float:
        """Retry the jobs that a row lock kept from starting, if it is time. Return the seconds until the next try."""
        if not self._contended:
            return float("inf")
        wait = self._contended.retry_at - time.monotonic()
        if wait > 0:
            return wait
        for group in self._groups:
            # Take one group's jobs at a time, so that an error here does not lose the other groups' jobs.
            if deliveries := self._contended.take_for_retry(group):
                self._put_constrained(group, deliveries)
        self._contended.retry_at = time.monotonic() + CONTENDED_RETRY_SECONDS
        return CONTENDED_RETRY_SECONDS

    def _serves(self, queue: str) -> bool:
        return any(group.spec.serves(queue) for group in self._groups)

    def _queues(self) -> list[str]:
        """Return the queues whose delayed jobs this process makes ready when they are due."""
        known = {level.queue for level in self._levels} | {n for group in self._groups for n in group.spec.names}
        return sorted(q for q in known if self._serves(q))

    def _move_due(self, queues: list[str]) -> None:
        moved = recover.move_due(queues)
        self._due.read_in(queues, POLL_AFTER_MOVE_SECONDS)
        for queue in queues if len(moved) >= MAX_JOBS_PER_MOVE else ():  # More delayed jobs may be due.
            self._due.add(queue, 0.0)
            self._due.own(queue, 0.0)
        if self._plan.burst or not self._is_listening():  # Only a poll finds the parked jobs that have become ready.
            self._next_poll = min(self._next_poll, time.monotonic() + POLL_AFTER_MOVE_SECONDS)
        levels = {Level(queue, priority, suspect) for queue, priority, suspect, _ in moved}
        for level in levels:
            self._notified.add(level)
            self._suspects.waiting |= level.suspect
        wake.register_levels(levels)
        if new := levels - self._levels.keys():
            self._set_levels({**self._levels, **{level: level.queue in self._paused for level in new}})
        serving = (group for group in self._groups if any(group.spec.serves(level.queue) for level in levels))
        may_claim = self.may_claim and not self._waits_for_completer
        if any(not may_claim or len(moved) > group.capacity() for group in serving):
            wake.wake_for(moved)  # This process may not be able to run them all, so notify other workers.

    def _poll_if_due(self) -> bool:
        """Poll if the poll interval has passed. Return whether a poll was made."""
        if time.monotonic() < self._next_poll:
            return False
        try:
            self._poll()
        except Exception as error:
            self._poll_failed = not is_connection_loss(error)
            raise
        self._poll_failed = False
        return True

    def _poll(self) -> None:
        """Read which queues have ready jobs or are paused, and when delayed jobs are due. Requeue expired jobs."""
        began = time.monotonic()
        # Check for claimed jobs before the poll, because a running job could enqueue another job after the poll and then
        # finish.
        nothing_held = not self._held
        levels = [level for level in self._levels if self._serves(level.queue)]
        polled = self._claimer.poll(levels, self._queues(), self._plan.lease)
        self._new_server |= polled.new_server
        if self._new_server:
            self._adopt_new_server()
            return
        now = time.monotonic()
        self._polled_at, self._next_poll = now, now + self._plan.poll
        self._paused = polled.paused
        notified = [level for level in self._notified.recent_levels(now) if level in self._levels]
        levels_now = {level: level.queue in polled.paused for level in notified} | polled.levels
        if changed := levels_now != self._levels:
            self._set_levels(levels_now)
            self._next_poll = now
            self._claimer.rescan_soon()
        self._due.replace(polled.due_in)
        self._turns.discard(Due)
        if not polled.rates_awaited:
            self._turns.discard(Rates)
        self._rates.on_poll(any_waiting=polled.rates_awaited, paused=polled.paused)
        if polled.looked:
            self._requeue_lost()
        expired = polled.expired_leases if now >= self._spares_leases_until else ()
        if expired and (released := recover.requeue_expired(expired, self._plan.lease)):
            signals.leases_released.send_robust(sender=type(self), count=len(released))
            self._suspects.waiting = True
        self._suspects.waiting |= any(level.suspect for level in polled.free)
        if polled.looked:
            keys = claim.supported_keys() if polled.features_awaited else []
            self._parked_keys = {
                group: [key for queue, key in keys if group.spec.serves(queue) and queue not in polled.paused]
                for group in self._groups
            }
        nothing = not (changed or any(self._parked_keys.values())) and self._nothing_in(polled)
        if nothing and polled.looked:
            self._turns.discard(Level)
        nothing &= self._due.soonest > time.monotonic()
        if not nothing_held:
            self._last_held_at = began
        elif nothing and self._plan.burst and not self._rates.is_complete(self._last_held_at):
            self._rates.scan_soon()
            nothing = False
        nothing &= self._next_waiting() > now + BURST_WAITS_SECONDS and not self._paced.unspent
        # Two more conditions apply before concluding that no work is left. This poll must have searched the queue
        # positions that claims no longer scan (`looked`), since nothing else finds jobs there. And if the database's
        # reply to a claim was lost, any leases that the claim took must have expired.
        found_nothing = nothing_held and nothing and polled.looked and began > self._in_doubt_until
        self._found_nothing = found_nothing and not (self._plan.burst and self._has_abandoned_jobs())
        self._claim_in_progress = False
        if self._found_nothing:
            self.empty_at = began
        if self._plan.burst and nothing_held and nothing and not polled.looked:
            self._claimer.rescan_soon()
            self._next_poll = now
        self._may_have_work |= not nothing or not polled.looked

    def _has_abandoned_jobs(self) -> bool:
        """
        Return whether a job's lease has run out, so that a burst must stay until it can requeue the job.

        No lease expires in the first lease period after PostgreSQL starts. On a database that starts on demand, every
        burst would be over by then.
        """
        return bool(
            lease_sql.ANY_LAPSED.row(queues=[queue for queue in self._queues() if queue not in self._paused]).found
        )

    def _adopt_new_server(self) -> None:
        """Discard the cached state after a failover. If this fails, the next poll is due at once and tries again."""
        self._found_nothing = False
        claims.completed.clear()
        wake.clear_level_cache()
        # Register the known levels (queue and priority) on the new server. Producers that registered them on the old one
        # may not have noticed the failover yet.
        wake.register_levels(self._levels)
        self._reset()
        self._new_server = False
        signals.server_changed.send_robust(sender=type(self))

    def _nothing_in(self, polled: PollResult) -> bool:
        return not any(not self._levels.get(level, True) for level in polled.free) and not polled.expired_leases

    def _set_levels(self, levels: dict[Level, bool]) -> None:
        """Store the levels (queue and priority) to claim from, and requeue the unstarted jobs of paused queues."""
        self._levels = levels
        paused = {level.queue for level, stopped in levels.items() if stopped}
        back = self._contended.take(lambda _, job: job.queue in paused) + self._paced.take(paused)
        for group in self._groups:
            group.set_levels(levels)
            if paused and group.threads.buffered:
                taken = group.threads.take_back()
                back += [d for d in taken if d.queue in paused]
                group.threads.put(d for d in taken if d.queue not in paused)
        if back:
            self._requeue(back)  # Done last because it may fail. The next round then retries it.

    def _requeue(self, deliveries: Sequence[Delivery]) -> None:
        """Requeue claimed jobs that have not started. After an error or a lock conflict, a later call retries them."""
        self._to_requeue.extend(deliveries)
        if not self._to_requeue or (not deliveries and time.monotonic() < self._next_requeue):
            return
        self._paced.forgo(self._to_requeue)
        # A rate-limited job is parked instead, because it would lose its place at the end of its queue.
        if waiting := pacing.park_again([one for one in self._to_requeue if one.start is not None]):
            self._rates.on_parked()
        others = [one for one in self._to_requeue if one not in waiting]
        returned, contested = recover.requeue_uncontested(others) if others else ([], [])
        back, self._to_requeue = set(self._to_requeue).difference(contested), contested
        self._next_requeue = time.monotonic() + CONTENDED_RETRY_SECONDS if contested else 0.0
        if back:
            self._reporter.ended(self._held.drop(back))
            signals.jobs_handed_back.send_robust(sender=type(self), count=len(returned) + len(waiting))
