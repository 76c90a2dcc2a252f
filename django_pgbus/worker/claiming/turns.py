"""
Decide which worker process acts on a notification, so that idle processes add little to the cost of a job.

Processes that share queues announce which of their queue groups are idle, and so agree on an *idle order* (see
`idle_order.py`). The process that became idle last is first in that order, and acts on a notification at once. The others
act after a delay, in case the first has died. The time at which a process acts is its *turn*. If no process is idle, all
act at once.

For example, A, B and C become idle in that order, and then a job is enqueued. C claims at once, while B and A defer the
notification. If B still finds the job at its turn, it announces that C is *late*, and C no longer counts as idle.

A process whose last job has failed goes to the end of the order, and also gives busy processes a head start. See
`plugins/stepping_back.py`.

The idle order is only a hint. A process that has missed announcements acts early, and polls ignore the order.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final, NamedTuple
from uuid import UUID

from django.db import DatabaseError

from django_pgbus import signals
from django_pgbus.plugins.stepping_back import StepBack
from django_pgbus.postgres.retrying import is_connection_loss
from django_pgbus.queues import wake
from django_pgbus.queues.message import Delivery, Level
from django_pgbus.worker.claiming.idle_order import IdleOrder
from django_pgbus.worker.claiming.limited_backlog import LimitedBacklog
from django_pgbus.worker.pools.queue_group import QueueGroup

# The seconds for which a process defers a notification if 0, 1, 2 or 3+ idle processes are to act before it. The last
# delay is longer than the default poll interval, so a poll normally comes first.
DELAYS: Final = (0.0, 0.05, 0.3, 2.5)
# The processes of one supervisor often die together, so the first process of another supervisor waits at most this long.
OTHER_SUPERVISOR_SECONDS: Final = 0.075
BUSY_AFTER_SECONDS: Final = 0.03  # A group counts as idle for this long into a job, so short jobs cost no notification.
REJOIN_SECONDS: Final = 0.05  # the least time from announcing "busy" to announcing "idle", to limit notifications
REJOIN_IF_LATE_SECONDS: Final = 5.0  # the least time from being reported as late to announcing "idle"
REPORT_SECONDS: Final = 1.0  # the least time between announcements whose only news is how this process's jobs end
STEP_ASIDE_SECONDS: Final = 0.01  # how long a busy process leaves a new job to peers that have announced nothing yet
MAX_LATE_PEERS: Final = 100  # the most process ids to report as late, because a notification holds at most 8,000 bytes
NEVER: Final = float("inf")
LONG_AGO: Final = float("-inf")


class Due(NamedTuple):
    """The delayed jobs of a queue that are due."""

    queue: str


class Rates(NamedTuple):
    """A notification that jobs have begun to wait for rate limits. Unlike the other kinds, it names no queue."""

    queue: None = None


Work = Level | Due | Rates  # What a notification is about. A `Level` stands for its ready jobs.


class _Deferred(NamedTuple):
    """The notifications of one piece of work on which this process has not acted yet."""

    since: float  # the monotonic time of the first notification
    first_position: int  # the queue position of the job that the first notification named, or 0
    latest_position: int  # the same for the latest notification


def _with_sibling(group: QueueGroup) -> list[QueueGroup]:
    """Return a group of threads and, if there is one, the group that serves the same queues with child processes."""
    return [one for one in (group, group.sibling) if one]


class Turns:
    """
    Defers notified work, so that one idle process acts on it first. The more processes are ahead, the longer the delay.

    Only the consumer's thread uses this class, except where noted.
    """

    def __init__(
        self,
        worker: UUID,
        groups: Sequence[QueueGroup],
        reserved: Callable[[QueueGroup], int],
        find_peers: Callable[[], None],
    ) -> None:
        """
        Start without any known peers.

        reserved: counts the jobs that were claimed for a queue group and have not been passed to it yet.
        find_peers: requests the list of live processes, which later arrives through `order.set_peers()`.
        """
        self._id = str(worker)
        # A group's *number* is its index in this list. A group with child processes is left out, because its *sibling*,
        # the group that serves the same queues with threads, stands for both.
        self._groups = [group for group in groups if not group.has_children]
        self._reserved = reserved
        self.order = IdleOrder(self._id, [group.spec for group in self._groups], find_peers)
        self._takes_turns = False  # if False, this process acts on every notification at once
        self.step_back = StepBack()
        self._limited_backlog = LimitedBacklog()

        # The notified work:
        self._deferred: dict[Work, _Deferred] = {}  # waits for this process's turn
        self._acting_on: dict[Work, _Deferred] = {}  # returned by the latest `take()`
        self._step_aside_until = 0.0  # until then, this process waits even if it is first; see `_step_aside_if_busy()`

        # An *announcement* tells the other processes which groups of this one are idle. When to send the next:
        self._must_announce = False  # send one even if nothing has changed
        self._busy_since: dict[int, float] = {}  # by group number
        self._may_announce_idle_at = 0.0  # when a group that was announced as busy may be announced as idle again
        self._announced_failures = 0
        self._has_claimed = False  # since the last announcement
        self._may_report_at = 0.0

        # The next announcement also reports these two, to spare the other processes a useless wait or claim.
        # The processes that missed their turn to claim a notified job. The others stop waiting for them.
        self._late_peers: set[str] = set()
        # If this process has claimed a level's last notified job and left the level empty, that job's position; otherwise 0.
        # The others drop their notification of that job.
        self._emptied_position = 0

    # --- receiving announcements ------------------------------------------------------------------------

    def on_turn(
        self, id: str, idle: list[int], late: list[str], emptied_position: int, *, needs_help: bool, steps_back: bool
    ) -> None:
        """
        Apply a notification that `announce()` has sent, in this process or another.

        id: the sender, which becomes the first in the idle order.
        idle: the numbers of its idle queue groups.
        late: the processes that failed to claim a notified job in time. They no longer count as idle.
        emptied_position: the position of a notified job that the sender has claimed, leaving its level empty; or 0.
        needs_help: the sender has more jobs than it can take, so every process is to act at once.
        steps_back: the sender's last job has failed, or it is stopping. It becomes the last in the order instead.
        """
        self.order.put(id, idle, steps_back=steps_back)
        if late:
            self.order.mark_busy(late)
        if self._id in late:
            self._on_reported_late()
        if id not in self.order.queue_peers:
            return  # The rest matters only if the sender is another process that shares a queue with this one.
        if not steps_back and self._can_take_backlog(id):
            self.step_back.see_others_work(time.monotonic())
        if emptied_position:
            self._drop_deferred_job(emptied_position)
        if needs_help:
            self._make_all_due()

    def _on_reported_late(self) -> None:
        """Count as busy for a while, because this process did not claim a notified job in time."""
        self.order.set_announced_idle([])
        self._may_announce_idle_at = time.monotonic() + REJOIN_IF_LATE_SECONDS
        # An earlier announcement of this process may still arrive and mark it as idle again, so send a newer one.
        self._must_announce = True

    def _drop_deferred_job(self, position: int) -> None:
        """Drop the deferred work whose latest notification named this job, because another process has claimed the job."""
        self._deferred = {work: one for work, one in self._deferred.items() if one.latest_position != position}

    def _make_all_due(self) -> None:
        """Backdate all deferred work, so that this process does not wait for those ahead of it."""
        # Those processes get no time to act first. Clear `first_position`, or `on_claimed()` would report them as late.
        self._deferred = {work: one._replace(since=LONG_AGO, first_position=0) for work, one in self._deferred.items()}

    def forget(self) -> None:
        """Forget which processes are idle, because notifications may have been lost."""
        self.order.clear()
        self._must_announce = bool(self.order.queue_peers)

    # --- when this process has its turn -----------------------------------------------------------------

    def count_ahead(self, queue: str | None) -> int:
        """Return how many idle processes act before this one on a notification for `queue` (None if it names no queue)."""
        return len(self.order.processes_ahead(queue)) if self._takes_turns else 0

    def _acts_first(self, work: Work) -> bool:
        """Return whether no idle process acts on this work before this process does."""
        return self.count_ahead(work.queue) == 0

    def _turn_at(self, work: Work) -> float:
        """Return the monotonic time at which to act on a notification. Idle processes ahead of this one act first."""
        count_ahead = self.count_ahead(work.queue)
        if count_ahead == 0:
            return self._step_aside_until  # This is normally in the past, which means at once.
        delay = DELAYS[min(count_ahead, len(DELAYS) - 1)]
        if self.order.is_behind_one_other_supervisor(work.queue):
            # The processes of one supervisor often die together, so do not wait for each of them in turn.
            delay = min(delay, OTHER_SUPERVISOR_SECONDS)
        return self._deferred[work].since + delay

    # --- after a failure --------------------------------------------------------------------------------

    @property
    def steps_back(self) -> bool:
        """Return whether the last job has failed here, and another process shares a queue with this one."""
        return bool(self.step_back.failures and self.order.queue_peers)

    def may_claim(self) -> bool:
        """Return whether to claim now, or else at `step_back.turn_at`. If jobs fail everywhere, nobody gets a head start."""
        if self.steps_back and self.order.has_peer_to_go_first():
            return self.step_back.has_turn(time.monotonic())
        self.step_back.end_turn()
        return True

    @property
    def claims_singly(self) -> bool:
        """Return whether to claim only one job for each head start, because a backlog can wait for another process."""
        is_behind = self.steps_back and self.order.has_peer_to_go_first()
        return is_behind and self.step_back.are_others_working(time.monotonic())

    def end_claim(self, *, is_backlogged: bool) -> None:
        """Give the others a new head start before the next claim, unless they are leaving a backlog to this process."""
        if self.claims_singly or not (is_backlogged or self._has_limited_backlog()):
            self.step_back.end_turn()

    def _has_limited_backlog(self) -> bool:
        return self._limited_backlog.queue(time.monotonic()) is not None

    def _can_take_backlog(self, id: str) -> bool:
        """Return whether another process serves the queues in which this one may have a backlog."""
        if self.order.is_substitute(id):
            return True
        queue = self._limited_backlog.queue(time.monotonic())
        return queue is not None and id in self.order.peers_serving(queue)

    def _note_limited_backlog(self, deliveries: list[Delivery]) -> None:
        """
        Record whether the claimed jobs come from a backlog behind a limit.

        Without notifications, a healthy process may be working on that backlog unseen. Each retry then ends the turn, so
        that a broken process cannot use up the jobs' attempts.
        """
        self._limited_backlog.on_claimed(deliveries, time.monotonic())
        if not self.steps_back:
            return

        unseen_peers = self.order.unannounced_peers() if self._takes_turns else self.order.queue_peers
        queues_of_retries = {job.queue for job in deliveries if job.attempts > 1}
        if any(unseen_peers & self.order.peers_serving(queue) for queue in queues_of_retries):
            self._limited_backlog.forget()

    # --- deferred work ----------------------------------------------------------------------------------

    def defer(self, work: Work, position: int = 0, *, since: float | None = None) -> None:
        """Defer notified work until `take()` returns it. A repeated notification keeps the due time of the first."""
        if known := self._deferred.get(work):
            self._deferred[work] = _Deferred(known.since, known.first_position, latest_position=position)
        else:
            since = time.monotonic() if since is None else since
            self._deferred[work] = _Deferred(since, first_position=position, latest_position=position)

    def is_deferred(self, work: Work) -> bool:
        """Return whether this work is already deferred. Any thread may call this."""
        return work in self._deferred

    def drop_deferred(self, *, kind: type[Work]) -> None:
        """Drop all work of one kind, because a poll has looked for it."""
        self._deferred = {work: one for work, one in self._deferred.items() if not isinstance(work, kind)}

    def take(self, *, is_active: bool) -> dict[Work, int]:
        """
        Remove and return the work on which this process must act now.

        Each item maps to the queue position of the notified job, so that a claim that misses the job can be repeated. It
        maps to 0 if no particular job is expected, for example because another process has had time to claim it.

        is_active: whether this process takes turns with the others. If not, it does not wait for those ahead of it.
        """
        self._takes_turns = is_active and bool(self.order.queue_peers)
        now = time.monotonic()
        if self._deferred:
            self._step_aside_if_busy(now)
        due = [work for work in self._deferred if self._turn_at(work) <= now]
        self._acting_on = {work: self._deferred.pop(work) for work in due}
        expected_positions = {}
        for work, notified in self._acting_on.items():
            is_recent = now - notified.since <= BUSY_AFTER_SECONDS
            expected_positions[work] = notified.latest_position if self._acts_first(work) and is_recent else 0
        return expected_positions

    def _step_aside_if_busy(self, now: float) -> None:
        """
        Leave new work to an idle process, if this process is first to act on it but has just started a job.

        The new job then need not share a CPU with the running one. Other processes are normally told that a group is busy
        only after BUSY_AFTER_SECONDS, so tell them now.
        """
        announced_idle = self.order.announced_idle
        newly_busy = [group_number for group_number in announced_idle if not self._is_idle(group_number)]
        if not newly_busy:
            return
        queues = {work.queue for work in self._deferred if self._acts_first(work)}
        stepping_aside = [group_number for group_number in newly_busy if self._group_serves(group_number, queues)]
        if not stepping_aside:
            return
        self._send(idle=[group_number for group_number in announced_idle if group_number not in stepping_aside])
        if self.order.unannounced_peers():  # These processes may be idle, so give them time to claim the job.
            self._step_aside_until = now + STEP_ASIDE_SECONDS

    def _group_serves(self, number: int, queues: Iterable[str | None]) -> bool:
        """Return whether a group serves one of these queues. None stands for any queue."""
        return any(queue is None or self._groups[number].spec.serves(queue) for queue in queues)

    def deferred_levels(self) -> list[Level]:
        """Return the levels with deferred work. Every claim must include them, as they may have a higher priority."""
        return [work for work in self._deferred if isinstance(work, Level)]

    def on_claimed(self, deliveries: list[Delivery]) -> None:
        """
        Record the jobs that this process has claimed.

        If one is a job that this process had deferred, the idle processes that should have claimed it first are *late*.
        The next announcement names them, so that no process waits for them again.
        """
        self._has_claimed = True
        if self.order.queue_peers:
            self._note_limited_backlog(deliveries)
        if not self._takes_turns or not self._acting_on:
            return
        for job in deliveries:
            notified = self._acting_on.get(job.level)
            if notified and notified.first_position == job.position:  # No process ahead has claimed the notified job.
                self._late_peers.update(self.order.processes_ahead(job.queue)[:MAX_LATE_PEERS])
                return

    def on_emptied(self, levels: Iterable[Level], has_claimed: Callable[[Level, int], bool]) -> None:
        """
        Drop the deferred notifications of levels that a claim has emptied.

        If this process has claimed a level's last notified job, its next announcement includes that job's position. The
        other processes then drop their notifications too, instead of claiming from an empty level.
        """
        if not self._takes_turns or not (self._deferred or self._acting_on):
            return
        for level in levels:
            notified = self._deferred.pop(level, None) or self._acting_on.get(level)
            if notified and has_claimed(level, notified.latest_position):
                self._emptied_position = notified.latest_position

    # --- announcing whether this process is idle --------------------------------------------------------

    @property
    def could_rejoin(self) -> bool:
        """Return whether a group is idle again, or a job has changed this process's place. Any thread may read this."""
        if self.step_back.turn_at < NEVER or (
            self._takes_turns and self.step_back.failures != self._announced_failures
        ):
            return True
        return self._takes_turns and any(
            number not in self.order.announced_idle and self._is_idle(number) for number in range(len(self._groups))
        )

    def announce(self, backlogged: Collection[QueueGroup]) -> float:
        """
        Tell the other processes if a group has become idle or busy. Return the seconds until the next call is due.

        - A busy group that is `backlogged` (it may have had no room for some ready jobs) is announced as busy at once.
        - Any other busy group is announced as busy after BUSY_AFTER_SECONDS, so that a short job costs no notification.
        - A group that has become idle again is announced as idle, but not before `_may_announce_idle_at`.
        """
        now = time.monotonic()
        next_at = NEVER
        idle = []
        needs_help = False
        groups = self._groups if self._takes_turns else []
        for number, group in enumerate(groups):
            was_announced_idle = number in self.order.announced_idle
            if self._is_idle(number):
                self._busy_since.pop(number, None)
                if was_announced_idle or now >= self._may_announce_idle_at:
                    idle.append(number)
                else:
                    next_at = min(next_at, self._may_announce_idle_at)
            elif not was_announced_idle:
                continue  # The group is busy, and the other processes know that.
            elif backlogged_groups := [one for one in _with_sibling(group) if one in backlogged]:
                # Omitting the group from `idle` announces it as busy. If it holds several jobs, many more may be queued.
                # Then ask all processes to claim at once, because taking turns would be too slow.
                needs_help |= any(one.running + one.threads.buffered > 1 for one in backlogged_groups)
            else:  # The group still counts as idle during a short job.
                counts_as_busy_at = self._busy_since.setdefault(number, now) + BUSY_AFTER_SECONDS
                if now < counts_as_busy_at:
                    idle.append(number)
                    next_at = min(next_at, counts_as_busy_at)
        has_news = idle != self.order.announced_idle or bool(self._late_peers)
        if self._takes_turns and self._has_report(is_backlogged=bool(backlogged)):
            if now >= self._may_report_at:
                has_news = True
                self._may_report_at = now + REPORT_SECONDS
            else:
                next_at = min(next_at, self._may_report_at)
        if has_news or (self._must_announce and self._takes_turns):
            self._send(idle, needs_help=needs_help)
        # The consumer must also wake when it is this process's turn to act on a deferred notification.
        for work in self._deferred:
            next_at = min(next_at, self._turn_at(work))
        return max(0.0, next_at - now)

    def _has_report(self, *, is_backlogged: bool) -> bool:
        """Return whether to report failures, a recovery, or work on a backlog that another process leaves to this one."""
        if self.step_back.failures != self._announced_failures:
            return True
        has_backlog = is_backlogged or self._has_limited_backlog()
        return has_backlog and self._has_claimed and self.order.has_peer_that_stepped_back()

    def before_claim(self) -> None:
        """Reset the busy time of idle groups, so that a series of short jobs does not count as one long one."""
        if self._busy_since:
            self._busy_since = {number: at for number, at in self._busy_since.items() if not self._is_idle(number)}

    def leave(self) -> None:
        """Drop the deferred work and stop counting as idle, because this process claims no more jobs."""
        took_turns, self._takes_turns = self._takes_turns, False
        self._deferred.clear()
        if took_turns:  # Its last job may run for hours, and nobody must leave work to it meanwhile.
            self._send([], is_leaving=True)

    def _is_idle(self, number: int) -> bool:
        """Return whether a group has no jobs and could take one, both in its threads and in any children (`sibling`)."""
        group = self._groups[number]
        return all(one.empty and one.room() > self._reserved(one) for one in _with_sibling(group))

    def _send(self, idle: list[int], *, needs_help: bool = False, is_leaving: bool = False) -> None:
        """Send a `turn` notification. `on_turn()` describes its fields."""
        newly_busy = set(self.order.announced_idle).difference(idle)
        if newly_busy:
            self._may_announce_idle_at = time.monotonic() + REJOIN_SECONDS
        self._announced_failures = self.step_back.failures
        steps_back = is_leaving or self._announced_failures > 0
        notification = [
            "turn",
            self._id,
            idle,
            sorted(self._late_peers),
            self._emptied_position,
            needs_help,
            steps_back,
        ]
        self.order.set_announced_idle(idle)
        self._late_peers = set()
        self._emptied_position = 0
        self._must_announce = self._has_claimed = False
        try:
            wake.notify([notification])
        except DatabaseError as error:  # A full notification queue must not keep this process from claiming.
            if is_connection_loss(error):
                raise
            signals.wake_failed.send_robust(sender=None, exception=error)
