"""Decide which unique and limited jobs may be enqueued, and insert them. Used by `lifecycle.enter` and `redrive`."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.exceptions import ConcurrencyLimitExceeded, JobNotUnique
from django_pgbus.jobs import sql
from django_pgbus.jobs.document import options_in
from django_pgbus.jobs.outcomes import AdmissionResult, Enqueued, KeyConflict, LimitReached, NewJob
from django_pgbus.limits import constraints
from django_pgbus.limits.concurrency import slots
from django_pgbus.limits.constraints import Constraints
from django_pgbus.limits.uniqueness import keys
from django_pgbus.postgres.values import texts
from django_pgbus.queues import wake
from django_pgbus.queues.message import Level
from django_pgbus.tasks.scrubbing import MASK

# The most tries to take a uniqueness key. A try is repeated if the job that held the key ends before its id can be read.
MAX_KEY_TRIES: Final = 3


class Candidate:
    """
    A job to be enqueued if its uniqueness key and concurrency limit allow it.

    A dead letter that is enqueued again also passes its id, delivery number, errors and enqueue time.
    """

    def __init__(
        self,
        work: NewJob,
        *,
        id: int | None = None,
        delivery: int = 0,
        errors: str | None = None,
        enqueued_at: datetime | None = None,
    ) -> None:
        self.work = work
        self.id = id
        self.delivery = delivery
        self.errors = errors
        self.enqueued_at = enqueued_at
        self.ordinal: int | None = None  # number of the slot reserved for the job
        self.outcome: AdmissionResult | None = None

    @property
    def needs_slot_now(self) -> bool:
        """Return True if the job is rejected, instead of made to wait, when its concurrency limit has no free slot."""
        limit = self.work.constraints.limit
        return limit is not None and limit.on_conflict != "block"


class Admission:
    """
    Enqueues the jobs of a list that their concurrency limits and uniqueness keys allow, and rejects the others.

    It reserves the slots, inserts the jobs with their keys, and looks up which jobs hold the conflicting keys.

    If these steps must be repeated, the previous try is rolled back first. All keys that a call holds were therefore
    taken by one statement, in ascending order, so two calls cannot deadlock.
    """

    def __init__(self, candidates: Sequence[Candidate]) -> None:
        self._candidates = candidates
        self._keys = {one: key for one in candidates if (key := one.work.constraints.until_executed) is not None}
        self.semaphores: set[str] = set()  # concurrency keys whose free slots must be assigned after the commit
        # Rate limit keys whose waiting jobs must be considered for queueing after the commit.
        self.rates: set[str] = set()

    def decide(self) -> list[AdmissionResult]:
        """Enqueue or reject each job, and return the outcomes in the order of the jobs."""
        # A single job that does not lock a concurrency key's row leaves nothing to roll back if it is rejected, so it
        # needs no savepoint.
        needs_savepoint = any(one.needs_slot_now for one in self._candidates) or (
            bool(self._keys) and len(self._candidates) > 1
        )
        attempt = self._try_in_savepoint if needs_savepoint else self._try
        tries = 1
        while not attempt(tries):
            tries += 1
        return [candidate.outcome for candidate in self._candidates if candidate.outcome is not None]

    def _try_in_savepoint(self, tries: int) -> bool:
        with transaction.atomic(using=database()):
            is_final = self._try(tries)
            if not (is_final and any(isinstance(candidate.outcome, Enqueued) for candidate in self._candidates)):
                transaction.set_rollback(True, using=database())  # The rollback also releases the row locks.
        return is_final

    def _try(self, tries: int) -> bool:
        """Set the outcome of each job. Return False if the outcomes are not final and another try is needed."""
        for candidate in self._candidates:
            candidate.outcome = candidate.ordinal = None
        self._store(self._assign_slots(check_keys_first=tries > 1 and len(self._candidates) > 1))
        refused = [candidate for candidate in self._candidates if candidate.outcome is None]
        if not refused:
            return True
        holders = keys.holders([self._keys[candidate].key for candidate in refused])
        full = {
            self._limit(candidate).key for candidate in self._candidates if isinstance(candidate.outcome, LimitReached)
        }
        for candidate in refused:
            key = self._keys[candidate]
            if key.key not in holders:
                if tries < MAX_KEY_TRIES:
                    return False  # The job that held the key has just ended, so try again.
            elif candidate.ordinal is not None and self._limit(candidate).key in full:
                # Try again, so that the concurrency slot reserved for a rejected duplicate can go to a job that found
                # none.
                return False
            candidate.outcome = KeyConflict(key=key.name or key.key, holder=holders.get(key.key))
        return True

    def _assign_slots(self, *, check_keys_first: bool) -> list[Candidate]:
        """
        Assign free slots to the jobs that need one now, and return the jobs that may go on to take their uniqueness key.

        A job is left out if an earlier job in this call wants the same key. With `check_keys_first`, jobs whose key is
        already held are rejected here. Otherwise a bulk enqueue would be repeated each time a job that holds one of the
        keys ends meanwhile.
        """
        free = self._reserve()
        holders = keys.holders([key.key for key in self._keys.values()]) if check_keys_first else {}
        asked_for: set[str] = set()
        admitted = []
        for candidate in self._candidates:
            key = self._keys.get(candidate)
            limit = self._limit(candidate) if candidate.needs_slot_now else None
            if limit is not None and not free.get(limit.key):
                candidate.outcome = LimitReached(key=limit.name or limit.key, to=limit.to)
            elif key is not None and key.key in holders:
                candidate.outcome = KeyConflict(key=key.name or key.key, holder=holders[key.key])
            elif key is None or key.key not in asked_for:
                if limit is not None:
                    candidate.ordinal = free[limit.key].popleft()
                if key is not None:
                    asked_for.add(key.key)
                admitted.append(candidate)
        return admitted

    def _reserve(self) -> dict[str, deque[int]]:
        """Lock the concurrency keys, and return free slot numbers by key, at most one per job that needs a slot now."""
        limits = [self._limit(candidate) for candidate in self._candidates if candidate.needs_slot_now]
        if not limits:
            return {}
        # Remember to assign these keys' free slots to waiting jobs after the commit. Other processes skip the keys while
        # this transaction has them locked.
        self.semaphores |= {limit.key for limit in limits}
        return slots.reserve([limit.key for limit in limits], {limit.key: limit.terms for limit in limits})

    def _store(self, candidates: Sequence[Candidate]) -> None:
        if not candidates:
            return
        due = candidates[0].work.due
        rows = sql.ADMIT.rows(
            ids=[c.id for c in candidates],
            queues=[c.work.queue for c in candidates],
            priorities=[c.work.priority for c in candidates],
            tasks=[c.work.task for c in candidates],
            backends=[c.work.backend for c in candidates],
            payloads=texts([c.work.payload for c in candidates]),
            constraints=texts([c.work.constraints.text() for c in candidates]),
            deliveries=[c.delivery for c in candidates],
            errors=texts([c.errors for c in candidates]),
            enqueued_at=[c.enqueued_at for c in candidates],
            batches=[c.work.batch for c in candidates],
            unique_keys=texts([key.key if (key := c.work.constraints.until_executed) else None for c in candidates]),
            unique_names=texts([key.name if (key := c.work.constraints.until_executed) else "" for c in candidates]),
            semaphores=texts([limit.key if (limit := c.work.constraints.limit) else None for c in candidates]),
            ordinals=[c.ordinal for c in candidates],
            durations=[limit.duration if (limit := c.work.constraints.limit) else None for c in candidates],
            rates=texts([rate.key if (rate := c.work.constraints.rate) else None for c in candidates]),
            expires=[options_in(c.work.payload).expires if c.work.constraints.rate else None for c in candidates],
            due_at=due if isinstance(due, datetime) else None,
            due_in=due if isinstance(due, timedelta) else None,
        )
        lowest: dict[Level, int] = {}
        soonest: dict[str, float] = {}
        for row in rows:
            candidate = candidates[row.nth - 1]
            candidate.outcome = Enqueued(row.id, row.enqueued_at)
            level = Level(row.queue, row.priority)
            if row.paced:
                if not row.is_paused and (rate := candidate.work.constraints.rate):
                    self.rates.add(rate.key)
            elif row.parks and row.due_in is None:
                # The job waits for a slot, so look for a free one after the commit, unless its queue is paused. Jobs of
                # a paused queue get no slots, and the search would read all of them for nothing.
                if not row.is_paused:
                    self.semaphores.add(self._limit(candidate).key)
            elif row.due_in is not None:
                soonest[row.queue] = min(row.due_in, soonest.get(row.queue, row.due_in))
                lowest.setdefault(level, 0)
            else:
                lowest[level] = min(row.position, lowest.get(level) or row.position)
        if lowest:
            wake.after_commit(lowest, soonest)

    @staticmethod
    def _limit(candidate: Candidate) -> constraints.BoundLimit:
        assert candidate.work.constraints.limit is not None
        return candidate.work.constraints.limit


# --- Build the errors and send the signals for a job that a uniqueness key or a concurrency limit rejected --


def enqueue_error(work: NewJob, refused: AdmissionResult) -> JobNotUnique | ConcurrencyLimitExceeded:
    """Return the error for the caller of enqueue(). Secrets are masked in its message but not in its `key`."""
    error = error_of(work.task, refused)
    bound = work.constraints.unique if isinstance(refused, KeyConflict) else work.constraints.limit
    if bound is not None and MASK in bound.name:
        error.key = bound.key
    return error


def error_of(task: str, refused: AdmissionResult) -> JobNotUnique | ConcurrencyLimitExceeded:
    """Return the JobNotUnique or ConcurrencyLimitExceeded error for a rejected job."""
    if isinstance(refused, KeyConflict):
        return not_unique(f"{task} was not enqueued", refused)
    assert isinstance(refused, LimitReached)
    return ConcurrencyLimitExceeded(
        f"{task} was not enqueued: the key {refused.key[:200]!r} is at its limit of {refused.to} running or waiting jobs.",
        key=refused.key,
        limit=refused.to,
    )


def not_unique(what: str, refused: KeyConflict) -> JobNotUnique:
    """Return a JobNotUnique error that names the job or batch with the key. `what` is the start of the message."""
    holder = "" if refused.holder is None else str(refused.holder)
    by = f"job or batch {holder} holds" if holder else "a series of short-lived jobs held"
    return JobNotUnique(f"{what}: {by} the key {refused.key[:200]!r}.", key=refused.key, holder=holder)


def policy_of(constraints: Constraints, refused: AdmissionResult) -> str:
    """Return the `on_conflict` option of the constraint that rejected the job."""
    declared = constraints.unique if isinstance(refused, KeyConflict) else constraints.limit
    assert declared is not None
    return declared.on_conflict


def report_dropped(task: str, refused: AdmissionResult, policy: str) -> None:
    """Send `job_not_unique` or `limit_reached` for a job that was dropped."""
    if isinstance(refused, KeyConflict):
        signals.job_not_unique.send_robust(
            sender=None, task=task, key=refused.key, holder=refused.holder, policy=policy
        )
    elif isinstance(refused, LimitReached):
        signals.limit_reached.send_robust(sender=None, task=task, key=refused.key, limit=refused.to)
