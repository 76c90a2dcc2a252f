"""The fast-poll window: a short period after a notification in which the worker keeps checking for new jobs."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Final

from django_pgbus.queues.message import Delivery
from django_pgbus.worker.pools.queue_group import QueueGroup

# How long the worker keeps checking for jobs after a notification. Producers send at most one notification per queue and
# priority every 50 ms, so checking a little longer than that finds the jobs whose notification was suppressed.
FAST_POLL_SECONDS: Final = 0.055
FAST_POLL_PAUSE_SECONDS: Final = 0.002
# The pause after a claim that found jobs. A producer that enqueues in a loop has committed its next job by then.
PAUSE_AFTER_CLAIM_SECONDS: Final = 0.0005
# The longest pause between checks for new jobs while all queue groups are busy. Under steady traffic, notifications keep
# the frequent checks going forever, and with shorter pauses most of them would find nothing.
PAUSE_WHILE_BUSY_SECONDS: Final = 0.015


class FastPoll:
    """Decides how long after a notification the worker keeps checking for new jobs, and how long it pauses in between."""

    def __init__(self) -> None:
        self._until = 0.0
        self._claim_started_at = 0.0
        self._latest: list[Delivery] = []  # the jobs of the last claim that was not empty
        self._found = False  # whether a claim in this round returned jobs
        self._idle_at = 0.0  # when a queue group was last seen idle, or all jobs of the last claim had ended
        self._busy_seconds = 0.0

    def open(self) -> None:
        """Start or extend the period of fast polling, because a notification has arrived."""
        self._until = time.monotonic() + FAST_POLL_SECONDS

    @property
    def is_open(self) -> bool:
        """Return whether to keep checking for jobs. This stays True until one check has started after the window ended."""
        return self._claim_started_at < self._until

    def start_round(self, groups: Sequence[QueueGroup]) -> None:
        """Measure how long the queue groups have been busy. Call this at the start of each round of claiming jobs."""
        self._found = False
        now = time.monotonic()
        # Count as idle once the most recently claimed jobs have ended, even if an older job is still running. Otherwise one
        # long job would lengthen the pauses for the short jobs that run beside it.
        if all(delivery.ended for delivery in self._latest) or not all(group.running for group in groups):
            self._idle_at, self._latest = now, []
        self._busy_seconds = now - self._idle_at

    def start_claim(self) -> None:
        """Record that the worker is about to try to claim jobs."""
        self._claim_started_at = time.monotonic()

    def on_claimed(self, deliveries: list[Delivery]) -> None:
        """Record that a claim was not empty. `deliveries` are the jobs that went to the queue group."""
        self._found, self._latest = True, deliveries

    @property
    def is_busy(self) -> bool:
        """Return whether all queue groups have been running jobs for longer than FAST_POLL_PAUSE_SECONDS."""
        return self._busy_seconds > FAST_POLL_PAUSE_SECONDS

    @property
    def pause(self) -> float:
        """Return the seconds to wait before the next claim. The pause grows while the queue groups stay busy."""
        if self.is_busy:
            return min(self._busy_seconds, PAUSE_WHILE_BUSY_SECONDS)
        return PAUSE_AFTER_CLAIM_SECONDS if self._found else FAST_POLL_PAUSE_SECONDS
