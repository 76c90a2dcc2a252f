"""
Pass notifications from other threads to the consumer, and apply them between claims.

A notification is a list that starts with its kind. Most come from other processes; see `queues/wake.py`. Only this
process sends itself "rescheduled" and "look".
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import Any

from django_pgbus.jobs import hooks
from django_pgbus.limits.rate.backlog import KEYS_PER_PAGE
from django_pgbus.limits.rate.policy import BoundRate
from django_pgbus.postgres.listen import Calm
from django_pgbus.queues.claimer import Claimer
from django_pgbus.queues.message import Level
from django_pgbus.queues.split_claimer import SplitClaimer
from django_pgbus.worker.claiming.demand import Demand
from django_pgbus.worker.claiming.due_times import DueTimes
from django_pgbus.worker.claiming.levels import KnownLevels
from django_pgbus.worker.claiming.poller import Poller
from django_pgbus.worker.claiming.rate_pacer import RatePacer
from django_pgbus.worker.claiming.turns import Rates
from django_pgbus.worker.config import ProcessPlan


@dataclass(kw_only=True, eq=False, repr=False)
class Notifications:
    """The unread notifications, and what each kind means to the consumer."""

    plan: ProcessPlan
    claimer: Claimer | SplitClaimer
    levels: KnownLevels
    demand: Demand
    due_times: DueTimes
    pacer: RatePacer
    poller: Poller

    # Any thread may append to these deques, and only the consumer's thread removes from them.
    unread: deque[Any] = field(default_factory=deque)
    peers: deque[list[list[str]]] = field(default_factory=lambda: deque(maxlen=1))  # the latest list of live processes

    def add_ready(self, level: Level, position: int) -> None:
        """Notify only this process that a job is ready."""
        self.unread.append(["ready", *level, position])

    def can_wait(self, notification: Any) -> bool:
        """
        Return whether the consumer need not be woken for this notification. Any thread may call this.

        That is so if the consumer already plans to claim from the notified level, and the notification is *calm*: its
        sender will announce its next job too, so the one planned claim is enough.
        """
        match notification:
            # The fields are the kind, queue, priority, suspect flag and position.
            case ["ready", str(queue), int(priority), False, _] if isinstance(notification, Calm):
                return self.demand.turns.is_deferred(Level(queue, priority))
        return False

    def read(self) -> None:
        """Apply the unread notifications. Those of an unknown form are ignored, as newer pgbus versions may send them."""
        if self.peers:
            self.demand.turns.order.set_peers(self.peers.pop())
        changed_limits: set[tuple[str, str]] = set()
        while self.unread:
            notification = self.unread.popleft()
            match notification:
                case ["ready", str(queue), int(priority), bool(suspect), int(position)]:  # A job can be claimed.
                    self._on_ready(Level(queue, priority, suspect), position, is_calm=isinstance(notification, Calm))
                case ["turn", str(worker), list(idle), list(late), int(emptied_position), bool(needs_help), *more]:
                    # A process has become idle or busy. `on_turn()` describes the fields. Older workers omit the last.
                    steps_back = more[:1] == [True]
                    self.demand.turns.on_turn(
                        worker, idle, late, emptied_position, needs_help=needs_help, steps_back=steps_back
                    )
                case ["due", str(queue), float() | int() as seconds] if self.levels.serves(queue):  # A job is delayed.
                    self.due_times.add(queue, seconds)
                case ["rescheduled", str(queue), float() | int() as seconds]:  # This process has delayed a job.
                    self._on_rescheduled(queue, seconds)
                case ["rate"]:  # A job has begun to wait for a rate limit.
                    self.demand.turns.defer(Rates())
                case ["limit", str(waits_for), str(key)]:  # A limit was overridden.
                    changed_limits.add((waits_for, key))
                case ["queue", str()]:  # A queue was paused or resumed.
                    self._rescan_soon()
                case ["look"]:  # Notifications may have been missed.
                    self.demand.turns.forget()
                    self._rescan_soon()
        if changed_limits:
            self._on_limits_changed(changed_limits)

    def _on_ready(self, level: Level, position: int, *, is_calm: bool) -> None:
        """
        Plan the claim of a job that has become ready.

        The sender of a *calm* notification will announce its next job too, so one claim is enough. `turns` delays that
        claim if another idle process is to try first. Any other sender may skip its next notifications, so `fast_poll`
        makes this process claim repeatedly for a while.
        """
        self.demand.notified.remember(level)
        if level not in self.levels.known:
            if not self.levels.serves(level.queue):
                return
            self.levels.add([level])
        if is_calm and self.claimer.has_claimed(level, position):
            return  # This process claimed the job before it read the notification.
        self.claimer.lower(level, position)  # The job may lie below the position at which claims start to scan.
        if is_calm and not level.suspect:
            self.demand.turns.defer(level, position)
        else:
            self.demand.suspect_gate.waiting |= level.suspect
            self.demand.fast_poll.open(level)

    def _on_rescheduled(self, queue: str, seconds: float) -> None:
        """Record that this process has delayed a job by `seconds`."""
        self.due_times.add(queue, seconds)
        # Other processes learn of the job from their polls, every `plan.poll` seconds. If the job may be due before they
        # know of it, this process must move it to its queue.
        if seconds < self.plan.poll * 2:
            self.due_times.mark_unannounced(queue, seconds + self.plan.poll)

    def _rescan_soon(self) -> None:
        """Have the consumer search the database for both ready and rate-limited jobs."""
        self.poller.rescan_soon()
        self.pacer.scanner.scan_soon()

    def _on_limits_changed(self, limits: set[tuple[str, str]]) -> None:
        """Promote the jobs that wait for these limits. The process that changed them may have died before it could."""
        rate_keys = [key for waits_for, key in limits if waits_for == BoundRate.waits_for]
        self.pacer.reread(rate_keys[:KEYS_PER_PAGE])
        hooks.promote(limits)
