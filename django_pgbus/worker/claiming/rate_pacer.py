"""
Decide when to claim the jobs that are parked until their rate limit lets them start.

The consumer claims such jobs straight from the parked jobs, shortly before their tokens are due. The `Scanner` fills each
queue group's `Backlog` with the first parked job (the head) of each key and queue. `PacedJobs` keeps the claimed jobs until
their tokens are due. Only the consumer's thread calls this module, except where noted.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final

from django_pgbus.limits.rate import pacing
from django_pgbus.limits.rate.backlog import Backlog
from django_pgbus.limits.rate.pacing import Head
from django_pgbus.limits.rate.scanner import Scanner
from django_pgbus.limits.rate.starts import PacedJobs, switch_interval
from django_pgbus.limits.rate.tokens import clock
from django_pgbus.storage.queues.message import Level
from django_pgbus.worker.pools.prefetch import BUFFER_SECONDS
from django_pgbus.worker.pools.queue_group import QueueGroup

CAPACITY_CHECK_INTERVAL_SECONDS: Final = 0.01
CLAIMABLE_NOW: Final = 0  # what `Backlog.next_due()` returns in place of a time if a job can be claimed at once
PREPARE_BEFORE_CLAIMABLE_SECONDS: Final = 1.5
# A run time omits the worker's own work, so even the shortest jobs are expected to start no faster than this.
MAX_STARTS_PER_SECOND: Final = 1000


class RatePacer:
    """The rate-limited jobs that this process knows of, before and after their claim."""

    def __init__(
        self,
        groups: Sequence[QueueGroup],
        count_in_intake: Callable[[QueueGroup], int],
        on_capacity: Callable[[], None],
    ) -> None:
        """`on_capacity` wakes the consumer to claim again."""
        self._count_in_intake = count_in_intake
        self._backlogs = {group: Backlog(group.spec.rank, group.claim_order.lead, group.accepts) for group in groups}
        # `choose()` compares these job ids with the next ones, to detect ready jobs that are stuck.
        self._previous_ready_ids: dict[QueueGroup, dict[Level, int]] = {}
        self.scanner = Scanner(self._backlogs.values())
        self.paced = PacedJobs(on_capacity)  # Its timer thread and the pools' threads write it too.

    def refresh(self) -> None:
        """Give back unspent tokens, read the backlogs if it is time, and prepare the groups for jobs that are due soon."""
        if self.paced.give_back():
            self.scanner.on_parked()  # The returned tokens may let parked jobs start sooner, so read those again.
        self.scanner.read_if_due()

        for group, backlog in self._backlogs.items():
            # A group that expects a rate-limited job limits its prefetching, so that ordinary jobs do not delay that job.
            group.prefetch.expects_rate_limited_job = (
                backlog.next_due() < time.monotonic() + PREPARE_BEFORE_CLAIMABLE_SECONDS
            )

        # Make Python switch threads more often while rate-limited jobs are about to start, so that they start on time.
        expects_start = bool(self.paced.shared_tokens) or any(
            group.prefetch.expects_rate_limited_job for group in self._backlogs
        )
        switch_interval.shorten(self, wanted=expects_start)

    def stop(self) -> None:
        """Restore the interpreter's switch interval, because no more jobs will start."""
        switch_interval.shorten(self, wanted=False)

    def reread(self, keys: list[str]) -> None:
        """Read the heads of these rate keys again, because a claim or an override has changed them."""
        self.scanner.update(pacing.heads(keys))

    def next_claim_at(self) -> float:
        """Return the monotonic time from which a parked job can be claimed, or CLAIMABLE_NOW."""
        return min(backlog.next_due() for backlog in self._backlogs.values())

    def next_round_at(self, now: float) -> float:
        """Return the monotonic time at which the consumer must next read or claim rate-limited jobs."""
        claim_at = self.next_claim_at()
        if claim_at == CLAIMABLE_NOW:  # A job could start now, and only waits for capacity.
            claim_at = now + CAPACITY_CHECK_INTERVAL_SECONDS
        return min(self.scanner.next_due(), claim_at)

    def needs_thread(self, group: QueueGroup) -> bool:
        """Return whether a rate-limited job needs the next free thread of `group`. Any thread may call this."""
        if self._backlogs[group].has_due:  # A parked job could start now, and has yet to be claimed.
            return True

        # Each claimed job that waits for its token will need a thread, so only the free threads beyond that number are
        # spare. The minimum of 1 gives False if no job waits, even when no thread is free.
        waiting_for_token = self.paced.count_held(group)
        return waiting_for_token >= max(1, group.free_threads())

    def rate_limited_to_claim(self, group: QueueGroup) -> int:
        """
        Return how many parked, rate-limited jobs to claim for `group` now.

        Prefetching must not make rate-limited jobs start late. They therefore wait for a thread in a buffer of their own,
        and overtake the ordinary jobs that were prefetched. Even a full group may hold one for each prefetched job: with
        4 prefetched jobs and 1 rate-limited job waiting, it has room for 3 more.
        """
        backlog = self._backlogs[group]
        if backlog.next_due() != CLAIMABLE_NOW:
            return 0

        first_prefetched, room_to_overtake = group.threads.overtakable()
        prefetched_job_goes_first = first_prefetched and not backlog.precedes(first_prefetched)
        if prefetched_job_goes_first:
            return 0

        room = group.capacity()
        # A group that prefetched jobs have filled has no capacity, but still has room to overtake. The process pool does
        # not use that room, because it claims a rate-limited job only for a free child.
        if not group.has_children:
            room = max(room, room_to_overtake)

        batch_is_too_small = room < group.threads.buffered_overtaking  # Waiting for a larger one saves statements.
        return 0 if batch_is_too_small else max(0, room - self._count_in_intake(group))

    def choose(
        self, group: QueueGroup, limit: int, floors: dict[Level, int], paused: set[str]
    ) -> dict[Head, int | None]:
        """
        Choose the rate keys to claim from: those whose first parked job (`Head`) may start, and precedes the ready jobs.

        The claim takes that job and the key's next ones, but must not overtake an older ready job. Each head therefore maps
        to the id of the first ready job in its level, or to None. The search for those starts at `floors`.
        `limit` is the most jobs to claim, and `paused` names the queues to skip.
        """
        backlog = self._backlogs[group]
        first_ready_ids = pacing.read_first_ready_ids(floors) if floors else {}
        heads = backlog.choose(limit, first_ready_ids, paused)
        if heads:
            return heads

        ready_jobs_are_unchanged = first_ready_ids == self._previous_ready_ids.get(group)
        self._previous_ready_ids[group] = first_ready_ids
        has_room = group.capacity() > self._count_in_intake(group)
        # Ready jobs that stay unclaimed despite room must be locked, so the heads need not wait for them.
        ready_jobs_are_stuck = has_room and ready_jobs_are_unchanged
        return backlog.choose(limit, {}, paused) if ready_jobs_are_stuck else {}

    def startable(self, group: QueueGroup, heads: Collection[Head], limit: int) -> int:
        """
        Return how many jobs, up to `limit`, to claim from these keys, so that each has a thread before its token expires.

        One key spaces its own tokens, and its jobs share them. But the tokens of many keys are all due at once, and each
        that expires costs its job a transaction.
        """
        if len({head.key for head in heads}) <= 1:
            return limit

        lifetime = min(head.token_lifetime for head in heads)
        starts_per_second = min(group.prefetch.buffer_size() / BUFFER_SECONDS, MAX_STARTS_PER_SECOND)
        jobs_in_time = max(1, group.free_threads()) + starts_per_second * lifetime

        due_by_end_of_claim = self.paced.count_held(group, due_by=time.monotonic() + clock.lead)
        overdue = group.threads.buffered_overtaking
        threads_keep_up = overdue + sum(head.tokens_per_lifetime for head in heads) <= jobs_in_time
        if threads_keep_up:
            return limit

        jobs_ahead = overdue + due_by_end_of_claim
        room = jobs_in_time - jobs_ahead
        return int(min(limit, room)) if room >= jobs_ahead else 0  # To save statements, wait for a larger batch.

    def on_claimed(self, group: QueueGroup, heads: Iterable[Head], count: int) -> None:
        """Update the backlogs after a claim from the keys of these heads has returned `count` jobs."""
        keys = {head.key for head in heads}
        self.reread(list(keys))  # The claimed jobs were the heads, so each key may have a new one.
        if not count:  # Another worker may have locked the keys. Do not retry in a tight loop.
            self._backlogs[group].postpone(keys)
