"""
Decide how often a worker claims after a notification.

After a calm notification, the producer will announce its next job too, so one claim is enough (`NotifiedJobs`). After a busy
one, the producer skips its next notifications, so the worker keeps claiming for a short window (`FastPoll`), with pauses
(`ClaimPauses`). `storage/queues/wake.py` has the producer's side.

Only the consumer's thread uses these classes. All times are monotonic.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from django_pgbus.storage.queues.message import Delivery, Level
from django_pgbus.storage.queues.wake import COALESCE_SECONDS
from django_pgbus.worker.pools.queue_group import QueueGroup

# How long the worker keeps claiming after a busy notification: a little longer than the producer stays silent.
FAST_POLL_SECONDS: Final = COALESCE_SECONDS + 0.005
PAUSE_AFTER_EMPTY_CLAIM_SECONDS: Final = 0.002
# A producer that enqueues in a loop has usually committed its next job by the end of this pause.
PAUSE_AFTER_CLAIM_SECONDS: Final = 0.0005
# Under steady traffic the fast-poll window never ends, and with shorter pauses most claims would find nothing.
MAX_PAUSE_WHILE_BUSY_SECONDS: Final = 0.015
# Workers learn which queues and priorities have jobs from the `pgbus_levels` table, but a notification can name one that
# has no row there. Keep claiming from that queue and priority for this long. Producers write the row at least once a
# minute.
LEVEL_TTL_SECONDS: Final = 120.0
NO_PARTICULAR_JOB: Final = 0  # in place of a queue position, if a claim is not expected to find one particular job


class NotifiedJobs:
    """The levels that notifications have named, and the jobs that still need a claim."""

    def __init__(self) -> None:
        # The levels to claim from next, each with the queue position of the notified job, or NO_PARTICULAR_JOB.
        self.pending: dict[Level, int] = {}
        self._forget_at: dict[Level, float] = {}
        self._recheck_at: dict[Level, float] = {}

    def remember(self, level: Level) -> None:
        """Record that a notification named this level, so that it is not dropped just because a poll does not list it."""
        self._forget_at[level] = time.monotonic() + LEVEL_TTL_SECONDS

    def recent_levels(self, now: float) -> list[Level]:
        """Return the levels that notifications have named within LEVEL_TTL_SECONDS, and forget the others."""
        self._forget_at = {level: forget_at for level, forget_at in self._forget_at.items() if forget_at > now}
        return list(self._forget_at)

    def add(self, level: Level, position: int = NO_PARTICULAR_JOB) -> None:
        """Make the next claim read a level. If it misses the job at `position`, one more claim follows."""
        if position == NO_PARTICULAR_JOB:
            self.pending.setdefault(level, NO_PARTICULAR_JOB)  # Keep expecting a job that an earlier call has named.
        else:
            self.pending[level] = position

    def end_claim(self, has_claimed: Callable[[Level, int], bool]) -> None:
        """
        Clear the pending jobs after a claim, and schedule a recheck for those that this process did not get.

        Usually another worker has them. But a claim also skips a row that a transaction has locked for a moment.
        """
        for level, position in self.pending.items():
            if position != NO_PARTICULAR_JOB and not has_claimed(level, position):
                self._recheck_at[level] = time.monotonic() + FAST_POLL_SECONDS
        self.pending.clear()

    @property
    def next_recheck(self) -> float:
        """Return the time of the next recheck, or infinity if none is scheduled."""
        return min(self._recheck_at.values()) if self._recheck_at else float("inf")

    def add_due_rechecks(self) -> None:
        """Make the next claim read the levels in which a notified job was missed, if their recheck is due."""
        now = time.monotonic()
        due_levels = [level for level, recheck_at in self._recheck_at.items() if recheck_at <= now]
        for level in due_levels:
            del self._recheck_at[level]
            self.add(level)  # This names no position, so a second miss causes no further recheck.


class FastPoll:
    """Decides how long after a notification the worker keeps claiming."""

    def __init__(self) -> None:
        self._window_ends_at = 0.0
        self.levels: dict[Level, float] = {}  # the levels to claim from, each with the end of its own window
        self._last_claim_started_at = 0.0

    def open(self, level: Level | None = None) -> None:
        """
        Start or extend the fast-poll window, in which the worker claims repeatedly from `level`.

        The caller gives no level if a queue group had no room for a notified job. That group reads all its levels anyway.
        """
        self._window_ends_at = time.monotonic() + FAST_POLL_SECONDS
        if level is not None:
            self.levels[level] = self._window_ends_at

    @property
    def is_open(self) -> bool:
        """
        Return whether to keep claiming.

        The producer may enqueue an unannounced job at the very end of the window, so one claim must start after that end.
        """
        return self._last_claim_started_at < self._window_ends_at

    def start_claim(self) -> None:
        """
        Record the start of a claim, and keep only the levels that still need one.

        After a notification, a producer may enqueue jobs without announcing them, until the level's fast-poll window ends.
        Only a claim that starts after that end can see them all, so a level is kept until it has had such a claim.
        """
        previous_claim_at = self._last_claim_started_at
        self.levels = {level: window_end for level, window_end in self.levels.items() if previous_claim_at < window_end}
        self._last_claim_started_at = time.monotonic()


@dataclass(eq=False, repr=False)
class ClaimPauses:
    """Decides how long the worker pauses between the claims of a fast-poll window."""

    _last_claimed_jobs: list[Delivery] = field(default_factory=list)  # An empty claim leaves this as it is.
    _round_found_jobs: bool = False
    _idle_at: float = 0.0  # when a queue group was last seen idle, or all jobs of the last claim had ended
    _running_seconds: float = 0.0

    def start_round(self, groups: Sequence[QueueGroup]) -> None:
        """Before each round's claim, measure how long all queue groups have been running jobs. The pauses grow with that."""
        self._round_found_jobs = False
        now = time.monotonic()
        all_groups_run_jobs = all(map(_is_running_jobs, groups))

        # Count as idle once the most recently claimed jobs have ended, even if an older job is still running. Otherwise one
        # long job would lengthen the pauses for the short jobs that run beside it.
        last_claimed_have_ended = all(job.ended for job in self._last_claimed_jobs)
        if last_claimed_have_ended or not all_groups_run_jobs:
            self._idle_at = now
            self._last_claimed_jobs = []
        self._running_seconds = now - self._idle_at

    def on_claimed(self, deliveries: list[Delivery]) -> None:
        """Record that a claim was not empty, which shortens the next pause. `deliveries` are the jobs that may run."""
        self._round_found_jobs = True
        self._last_claimed_jobs = deliveries

    @property
    def has_long_running_jobs(self) -> bool:
        """Return whether all queue groups have been running jobs for longer than the pause after an empty claim."""
        return self._running_seconds > PAUSE_AFTER_EMPTY_CLAIM_SECONDS

    def seconds(self, processes_ahead: int) -> float:
        """
        Return the seconds to wait before the next claim in the fast-poll window.

        A short pause starts a new job sooner, but costs more claims that find nothing. `processes_ahead` is the number of
        idle processes that act on a notification before this one does.
        """
        if processes_ahead > 0:  # Those processes are claiming too, and will get most jobs first.
            return min(processes_ahead * MAX_PAUSE_WHILE_BUSY_SECONDS, FAST_POLL_SECONDS)

        # Say 100 jobs arrive each second, which keeps the window open for good. Of claims every 2 ms, four in five would
        # find nothing. So pause for as long as the groups have been running jobs, up to a limit: the new jobs then share a
        # claim, and their wait is in proportion to the run time.
        if self.has_long_running_jobs:
            return min(self._running_seconds, MAX_PAUSE_WHILE_BUSY_SECONDS)

        if self._round_found_jobs:  # The producer may be enqueueing in a loop, so expect its next job very soon.
            return PAUSE_AFTER_CLAIM_SECONDS
        return PAUSE_AFTER_EMPTY_CLAIM_SECONDS


def _is_running_jobs(group: QueueGroup) -> bool:
    """A sibling serves the same queues with the other pool, so its jobs count too."""
    return bool(group.running or (group.sibling is not None and group.sibling.running))
