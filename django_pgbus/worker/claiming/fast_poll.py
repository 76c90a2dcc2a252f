"""
Decide how often a worker claims after a notification.

A producer marks its notification as *calm* if it will announce its next job too. One claim is then enough. After any other
(*busy*) notification, the producer skips its next ones. The worker therefore keeps claiming for a short period, the
*fast-poll window*. `queues/wake.py` has the producer's side.

There are two exceptions after a calm notification. If the claim fills the worker's capacity, the worker treats the
notification as busy. If the claim misses the job, the worker claims once more later, because the row may only have been
locked.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Final

from django_pgbus.queues.message import Delivery, Level
from django_pgbus.queues.wake import COALESCE_SECONDS
from django_pgbus.worker.pools.queue_group import QueueGroup

# How long the worker keeps claiming after a busy notification: a little longer than the producer stays silent.
FAST_POLL_SECONDS: Final = COALESCE_SECONDS + 0.005
FAST_POLL_PAUSE_SECONDS: Final = 0.002  # the pause after a claim that found nothing
# The pause after a claim that found jobs. A producer that enqueues in a loop has committed its next job by then.
PAUSE_AFTER_CLAIM_SECONDS: Final = 0.0005
# The longest pause between claims while all queue groups are running jobs. Under steady traffic the fast-poll window
# never ends, and with shorter pauses most claims would find nothing.
PAUSE_WHILE_BUSY_SECONDS: Final = 0.015
# Workers learn which queues and priorities have jobs from the `pgbus_levels` table, but a notification can name one that
# has no row there. Keep claiming from that queue and priority for this long. Producers write the row at least once a
# minute.
LEVEL_TTL_SECONDS: Final = 120.0


class NotifiedJobs:
    """The levels (queue and priority) that notifications have named, and the jobs that still need a claim."""

    def __init__(self) -> None:
        # The levels to claim from next, each with the queue position of the notified job, or 0 if none is expected.
        self.pending: dict[Level, int] = {}
        self._forget_at: dict[Level, float] = {}  # when to forget that a notification named the level
        self._recheck_at: dict[Level, float] = {}  # when to claim again, because a claim missed the notified job

    def remember(self, level: Level) -> None:
        """Record that a notification named this level."""
        self._forget_at[level] = time.monotonic() + LEVEL_TTL_SECONDS

    def recent_levels(self, now: float) -> list[Level]:
        """Return the levels that were named within LEVEL_TTL_SECONDS."""
        self._forget_at = {level: at for level, at in self._forget_at.items() if at > now}
        return list(self._forget_at)

    def end_claim(self, has_claimed: Callable[[Level, int], bool]) -> None:
        """
        Clear the pending jobs, and schedule one more claim (a *recheck*) for those that this process did not get.

        Usually another worker has them. But a claim also skips a row that a transaction has locked for a moment.
        """
        for level, position in self.pending.items():
            if position and not has_claimed(level, position):
                self._recheck_at[level] = time.monotonic() + FAST_POLL_SECONDS
        self.pending.clear()

    @property
    def next_recheck(self) -> float:
        """Return the monotonic time of the next claim that `end_claim` scheduled, or infinity."""
        return min(self._recheck_at.values()) if self._recheck_at else float("inf")

    def add(self, level: Level, position: int = 0) -> None:
        """Make the next claim read a level. If it misses the job at `position`, one more claim follows."""
        self.pending[level] = position or self.pending.get(level, 0)

    def add_due_rechecks(self) -> None:
        """Make the next claim read the levels in which a notified job was missed, if their recheck is due."""
        now = time.monotonic()
        due = [level for level, at in self._recheck_at.items() if at <= now]
        for level in due:
            del self._recheck_at[level]
            self.add(level)


class FastPoll:
    """Decides how long after a notification the worker keeps claiming, and how long it pauses in between."""

    def __init__(self) -> None:
        self._until = 0.0  # when the fast-poll window ends
        self.levels: dict[Level, float] = {}  # the levels to claim from, each with the end of its own window
        self._last_claim_at = 0.0  # when the last claim started
        self._last_claimed: list[Delivery] = []  # the jobs of the last claim that was not empty
        self._round_found_jobs = False
        self._idle_at = 0.0  # when a queue group was last seen idle, or all jobs of the last claim had ended
        self._busy_seconds = 0.0  # the time from `_idle_at` to the start of this round

    def open(self, level: Level | None = None) -> None:
        """Start or extend the fast-poll window, in which the worker claims repeatedly, from `level` if one is given."""
        self._until = time.monotonic() + FAST_POLL_SECONDS
        if level is not None:
            self.levels[level] = self._until

    @property
    def is_open(self) -> bool:
        """Return whether to keep claiming. This stays True until one claim has started after the window ended."""
        return self._last_claim_at < self._until

    def start_round(self, groups: Sequence[QueueGroup]) -> None:
        """Before each round of claims, measure how long the queue groups have been busy. `pause()` grows with that time."""
        self._round_found_jobs = False
        now = time.monotonic()
        # A group's *sibling* serves the same queues with the other pool (threads or child processes).
        all_are_busy = all(group.running or (group.sibling and group.sibling.running) for group in groups)
        # Count as idle once the most recently claimed jobs have ended, even if an older job is still running. Otherwise one
        # long job would lengthen the pauses for the short jobs that run beside it.
        last_claimed_have_ended = all(delivery.ended for delivery in self._last_claimed)
        if last_claimed_have_ended or not all_are_busy:
            self._idle_at = now
            self._last_claimed = []
        self._busy_seconds = now - self._idle_at

    def start_claim(self) -> None:
        """
        Record the start of a claim, and keep only the levels that still need one.

        After a notification, a producer may enqueue jobs without announcing them, until the level's fast-poll window ends.
        Only a claim that starts after that end can see them all, so a level is kept until it has had such a claim.
        """
        previous_claim_at = self._last_claim_at
        self.levels = {level: window_end for level, window_end in self.levels.items() if previous_claim_at < window_end}
        self._last_claim_at = time.monotonic()

    def on_claimed(self, deliveries: list[Delivery]) -> None:
        """Record that a claim was not empty. `deliveries` are the jobs that went to the queue group."""
        self._round_found_jobs = True
        self._last_claimed = deliveries

    @property
    def is_busy(self) -> bool:
        """Return whether all queue groups have been running jobs for longer than FAST_POLL_PAUSE_SECONDS."""
        return self._busy_seconds > FAST_POLL_PAUSE_SECONDS

    def pause(self, processes_ahead: int) -> float:
        """
        Return the seconds to wait before the next claim.

        The pause grows while the queue groups stay busy. It also grows with `processes_ahead`, the number of idle processes
        that act on a notification before this one does.
        """
        if processes_ahead:
            return min(processes_ahead * PAUSE_WHILE_BUSY_SECONDS, FAST_POLL_SECONDS)
        if self.is_busy:
            return min(self._busy_seconds, PAUSE_WHILE_BUSY_SECONDS)
        return PAUSE_AFTER_CLAIM_SECONDS if self._round_found_jobs else FAST_POLL_PAUSE_SECONDS
