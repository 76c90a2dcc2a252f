"""What the fetch loop keeps track of between claims: contended jobs, due times, suspects and cancellations."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import Final

from django_pgbus.jobs import claim
from django_pgbus.jobs.outcomes import PickedUp
from django_pgbus.postgres.retrying import is_conflict
from django_pgbus.queues import operation_sql
from django_pgbus.queues.leases import HeldDeliveries
from django_pgbus.queues.message import Delivery
from django_pgbus.worker.pools.queue_group import QueueGroup
from django_pgbus.worker.sql import NEXT_DUE

# --- Claimed jobs that cannot start yet, because another transaction has locked a row that they need --------
# That row is a concurrency slot, a uniqueness key, or the record that an idempotent handler is processing an event.


class ContendedJobs:
    """Claimed jobs that wait for a row lock before they can start, oldest first. Used only by the fetch loop."""

    def __init__(self) -> None:
        self._jobs: list[tuple[QueueGroup, Delivery]] = []
        self.retry_at = 0.0  # monotonic time of the next try to start these jobs

    def __len__(self) -> int:
        return len(self._jobs)

    def add(self, group: QueueGroup, deliveries: Iterable[Delivery]) -> None:
        """Add jobs that were claimed for `group`."""
        self._jobs += [(group, delivery) for delivery in deliveries]

    def count(self, group: QueueGroup) -> int:
        """Return the number of jobs that wait here for the queue group `group`. They count against its capacity."""
        return sum(owner is group for owner, _ in self._jobs)

    def newest_if_suspect(self) -> Delivery | None:
        """Return the most recently added job if it is a suspect (it was running when a process crashed), or else None."""
        return next((delivery for _, delivery in self._jobs[-1:] if delivery.level.suspect), None)

    def take(self, wanted: Callable[[QueueGroup, Delivery], bool] = lambda group, delivery: True) -> list[Delivery]:
        """Remove and return the jobs for which `wanted` is true, by default all."""
        taken = [delivery for group, delivery in self._jobs if wanted(group, delivery)]
        self._jobs = [job for job in self._jobs if job[1] not in taken]
        return taken

    def take_for_retry(self, group: QueueGroup) -> list[Delivery]:
        """Remove and return the jobs of `group`. A suspect stays here until no other job is waiting for a thread."""
        return self.take(lambda owner, job: owner is group and not (job.level.suspect and group.threads.buffered))


# --- When the next delayed job of each queue is due ---------------------------------------------------------


class DueTimes:
    """The monotonic time at which each queue's next delayed job is due, as far as this process knows."""

    def __init__(self) -> None:
        self._at: dict[str, float] = {}
        self.soonest = float("inf")
        self._unknown: set[str] = set()
        self.read_at = float("inf")
        self._own_until: dict[str, float] = {}

    def add(self, queue: str, seconds: float) -> None:
        """Record that a job is due in `seconds`."""
        at = time.monotonic() + seconds
        self._at[queue], self.soonest = min(at, self._at.get(queue, at)), min(at, self.soonest)

    def replace(self, due_in: dict[str, float]) -> None:
        """Store the result of a poll."""
        now = time.monotonic()
        self._at = {queue: now + seconds for queue, seconds in due_in.items()}
        self.soonest = min(self._at.values(), default=float("inf"))
        self._own_until = {queue: until for queue, until in self._own_until.items() if until > now}

    def own(self, queue: str, seconds: float) -> None:
        """Record that for `seconds`, a queue may have a due job of which no other process knows."""
        self._own_until[queue] = max(time.monotonic() + seconds, self._own_until.get(queue, 0.0))

    def is_own(self, queue: str) -> bool:
        """Return whether this process must move a queue's due jobs without waiting for its turn."""
        return queue in self._own_until

    def read_in(self, queues: Iterable[str], seconds: float) -> None:
        """Read the next due times of these queues in `seconds` at the latest."""
        self._unknown.update(queues)
        self.read_at = min(self.read_at, time.monotonic() + seconds)

    def take(self) -> dict[str, float]:
        """Remove and return the times that have passed."""
        if time.monotonic() >= self.read_at:
            queues, self._unknown, self.read_at = sorted(self._unknown), set(), float("inf")
            for queue, seconds in NEXT_DUE.tuples(queues=queues):
                self.add(queue, seconds)
        if (now := time.monotonic()) < self.soonest:
            return {}
        due = {queue: self._at.pop(queue) for queue, at in list(self._at.items()) if at <= now}
        self.soonest = min(self._at.values(), default=float("inf"))
        return due


# --- Limit a worker process to one suspect at a time --------------------------------------------------------
# A suspect is a job that was running when its process crashed. If two suspects ran in one process and it crashed again, it
# would still be unknown which of them was the cause.


class SuspectGate:
    """Decides when the fetch loop may claim the next suspect (a job that was running when its process crashed)."""

    def __init__(self, held: HeldDeliveries, lease_seconds: float) -> None:
        self.waiting = False  # True if jobs that were running during a crash may be waiting in the queues
        self._held = held
        self._lease_seconds = lease_seconds
        self._current: Delivery | None = None

    def may_claim(self) -> bool:
        """
        Return whether to claim the next suspect (a job that was running during a crash).

        The previous suspect must have ended, or have been running for a whole lease period.
        """
        return self.waiting and not self._is_occupied()

    def on_claimed(self, suspect: Delivery) -> None:
        """Record that a suspect (a job that was running during a crash) was claimed. The next one has to wait for it."""
        self._current = suspect

    def _is_occupied(self) -> bool:
        suspect = self._current
        if suspect is None or suspect.ended or not self._held.has(suspect):
            return False
        return time.monotonic() - (suspect.started_at or time.monotonic()) < self._lease_seconds


# --- Find out which of this process's jobs were cancelled, sooner than the next heartbeat would -------------

# The interval for polling the database for cancel requests. Notifications alone are not enough, because they can be lost
# and do not pass through a transaction pooler. A request goes unnoticed for at most POLL_SECONDS + MIN_AGE_SECONDS.
POLL_SECONDS: Final = 0.6
# Do not poll for cancel requests for a job that was claimed, or had its lease renewed, less than this long ago. Short
# jobs then cost no extra query.
MIN_AGE_SECONDS: Final = 0.2


class Cancellations:
    """Reads the cancel requests for this process's jobs. It runs in the thread that claims jobs, on its connection."""

    def __init__(
        self, held: HeldDeliveries, on_cancelled: Callable[[Delivery], None], on_forced: Callable[[Delivery], None]
    ) -> None:
        self._held = held
        self._on_cancelled = on_cancelled
        self._on_forced = on_forced
        self._next_poll = 0.0
        self.notified = False  # Any thread may set this to have all claimed jobs checked for cancel requests.

    def seconds_until_due(self) -> float:
        """Return the seconds until the next check for cancel requests, or infinity if this process holds no job."""
        return max(0.0, self._next_poll - time.monotonic()) if self._held else float("inf")

    def check_if_due(self) -> None:
        """Read the cancel requests if a notification arrived or a poll is due, and pass on each new request once."""
        now = time.monotonic()
        if not self.notified and now < self._next_poll:
            return
        confirmed_before = float("inf") if self.notified else now - MIN_AGE_SECONDS
        self.notified, self._next_poll = False, now + POLL_SECONDS
        jobs = {
            job.token: job
            for job in self._held.all()
            if job.confirmed_at < confirmed_before and not (job.ended or job.interrupt)
        }
        if not jobs:
            return
        for id, delivery, claimed_at, forced in operation_sql.DISCARD_REQUESTS.tuples(ids=[id for id, _, _ in jobs]):
            if (job := jobs.get((id, delivery, claimed_at))) is None:
                continue  # The job has been claimed again since, and the cancel request is for that run.
            if not job.discard:
                job.discard = True
                self._on_cancelled(job)
            if forced:
                job.interrupt = True
                self._on_forced(job)


# --- Acquire what claimed jobs need before they can start, so that an error in one job does not affect the others


def try_acquire(deliveries: list[Delivery], is_loss: Callable[[Exception], bool]) -> PickedUp:
    """
    Acquire the concurrency slots, uniqueness keys and idempotency records of all jobs at once, or one by one on error.

    A job that causes an error is marked so that `Executor.prepare` does not run it. The other jobs are unaffected.
    """
    try:
        return claim.pick_up(deliveries)
    except Exception as error:
        if is_loss(error) or is_conflict(error):
            raise
        if len(deliveries) == 1:
            deliveries[0].not_picked_up = error
            return PickedUp(taken=deliveries)
    picked = PickedUp()
    for delivery in deliveries:
        picked.add(try_acquire([delivery], is_loss))
    return picked
