"""Claim jobs for a worker, and acquire the slots, uniqueness keys and event claims that they need to run."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Literal, NamedTuple
from uuid import UUID

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.events import claiming
from django_pgbus.jobs import constraints
from django_pgbus.jobs.constraints import Constraints
from django_pgbus.jobs.end import end
from django_pgbus.jobs.outcomes import EndedJob, PickedUp, ReadyRow
from django_pgbus.jobs.recover import requeue_holders
from django_pgbus.limits import parked
from django_pgbus.limits.concurrency import slots
from django_pgbus.limits.concurrency.policy import BoundLimit
from django_pgbus.limits.parked import ParkRequest
from django_pgbus.limits.promoting import _free_expired_keys, let_in_after_commit
from django_pgbus.limits.rate import pacing
from django_pgbus.limits.uniqueness import keys
from django_pgbus.limits.uniqueness.keys import KeyRequest
from django_pgbus.limits.uniqueness.policy import while_executing
from django_pgbus.postgres import retrying
from django_pgbus.postgres.timeouts import all_or_each, set_lock_timeout
from django_pgbus.queues import requirements, sql, wake
from django_pgbus.queues.claimer import Claimer
from django_pgbus.queues.message import Delivery, Level, token_arrays


class _Acquired(NamedTuple):
    """The result of a transaction that acquires concurrency slots and uniqueness keys, and what to check after it."""

    picked: PickedUp
    semaphores: set[str]  # concurrency keys that may now have a free slot for a waiting job
    unique_keys: set[str]  # uniqueness keys that may now be free for a waiting job


def claim(line: Claimer, levels: Sequence[Level], limit: int, worker: UUID, lease: float) -> list[Delivery]:
    """
    Claim ready jobs for this worker process.

    Each claim increments the job's delivery number and counts an attempt. The attempt is taken back if the job never
    runs.

    Locks: messages (skipping).
    """
    return line.claim(levels, limit, worker, lease)


def supported_keys() -> list[tuple[str, str]]:
    """Return (queue, key) for the jobs that are parked for a newer worker and whose features this process supports."""
    parsed = {
        key: requirements.parse_key(key) for key in parked.awaited_keys(requirements.WAITS_FOR, "", parked.MAX_ROWS)
    }
    return [(queue, key) for key, (queue, required) in parsed.items() if required <= requirements.SUPPORTED]


def promote_supported(key: str, limit: int) -> list[ReadyRow]:
    """
    Move up to `limit` jobs that are parked under one of `supported_keys()` to their queue, for the caller to claim at once.

    Other workers are not notified, because one that lacks the features would park the jobs again.

    Locks: blocked_executions (skipping).
    """

    def transition() -> list[ReadyRow]:
        with transaction.atomic(using=database()):
            return parked.promote(parked.of_key(requirements.WAITS_FOR, key, 2**63 - 1, limit))

    return retrying(transition)


def pick_up(deliveries: Sequence[Delivery]) -> PickedUp:
    """
    Acquire the slots, uniqueness keys and event claims that newly claimed jobs need, and return which jobs may run.

    A job that needs both a slot and a key gets both or neither. If its slot is gone, the job is parked (taken out of its
    queue to wait). If its key is held, the job is parked or discarded, depending on `on_conflict`. Neither case counts
    as an attempt. A job for an idempotent event handler claims its event, is skipped, or waits (see `event_claims`).

    A rate-limited job also takes a token, an exact start time that is stored in its `start`. Without a token it is
    parked, and keeps its slot.

    A worker must not wait for an application's transaction. If another transaction has locked a job's row, slot or key,
    the job is reported as contested and the worker tries again later.

    Keys held by unresponsive workers are freed first, in an earlier transaction. Jobs that wait for a slot or key that
    this call releases are moved to their queues after the commit.

    Locks: messages, rate_limits, semaphore_slots, uniqueness_keys, processed_events.
    """
    events = [delivery for delivery in deliveries if claiming.claims(delivery)]
    others = [delivery for delivery in deliveries if not claiming.claims(delivery)]
    picked = _claim_events(events) if events else PickedUp()
    if others:
        picked.add(_acquire_slots_and_keys(others))
    return picked


def _acquire_slots_and_keys(deliveries: Sequence[Delivery]) -> PickedUp:
    bound = {delivery: constraints.readable(delivery.constraints) for delivery in deliveries}
    needed = {d: key for d in deliveries if (key := while_executing(bound[d]))}
    if needed:
        _free_expired_keys(sorted({key.key for key in needed.values()}))
    if not any(one.limit or one.rate or while_executing(one) for one in bound.values()):
        return PickedUp(taken=list(deliveries))  # An `until_executed` key was already acquired by the enqueue.
    picked = PickedUp()
    for subset, acquired in all_or_each(deliveries, lambda some, timeout: _acquire_slot_and_key(some, bound, timeout)):
        picked.add(PickedUp(contested=list(subset)) if acquired is None else _after_acquiring(acquired))
    if picked.parked:
        signals.jobs_parked.send_robust(sender=None, count=len(picked.parked))
    for delivery in picked.dropped:
        key = needed[delivery]
        signals.job_not_unique.send_robust(
            sender=None, task=delivery.task, key=key.name or key.key, holder=None, policy=key.on_conflict
        )
    return picked


def _claim_events(deliveries: Sequence[Delivery]) -> PickedUp:
    known = claiming.find_existing(deliveries)

    def requeue_unresponsive(holders: Sequence[tuple[int, int]], lock_timeout: str | None) -> set[int]:
        set_lock_timeout(lock_timeout)
        return requeue_holders(holders)

    def decide(subset: Sequence[Delivery], lock_timeout: str | None) -> claiming.EventDecisions:
        return claiming.decide(subset, _lock_leased(subset, lock_timeout), known)

    if unresponsive := sorted({(claim.message, claim.delivery) for claim in known.values() if claim.silent}):
        # Requeue the jobs that claimed these events but whose workers stopped responding. A job whose row is locked is
        # skipped, and keeps its claim on the event for now.
        list(all_or_each(unresponsive, requeue_unresponsive))
    picked = PickedUp()
    for subset, decisions in all_or_each(deliveries, decide):
        picked.add(PickedUp(contested=list(subset)) if decisions is None else decisions.send_signals())
    return picked


def _lock_leased(deliveries: Sequence[Delivery], lock_timeout: str | None) -> set[Delivery]:
    """
    Lock the rows of these claimed jobs, and return the claims whose lease this worker still holds.

    `deliveries` may contain an old and a new claim of the same job.

    Locks: messages.
    """
    return {
        deliveries[index] for (index,) in sql.LOCK_LEASED.tuples(**token_arrays(deliveries), lock_timeout=lock_timeout)
    }


def _mark_ended(picked: PickedUp) -> None:
    for delivery in picked.gone:
        delivery.ended = True  # The job's row was removed on purpose: the heartbeat must not report a lost lease.


def _after_acquiring(acquired: _Acquired) -> PickedUp:
    """After the commit, mark the jobs that this worker no longer holds, and queue the waiting jobs that can now run."""
    picked = acquired.picked
    _mark_ended(picked)
    # Check for free slots and keys again. Another transaction may have freed one before this commit, when it could not
    # yet see that these jobs are waiting.
    let_in_after_commit(acquired.semaphores, acquired.unique_keys)
    return picked


def _acquire_slot_and_key(
    deliveries: Sequence[Delivery], bound: dict[Delivery, Constraints], lock_timeout: str | None
) -> _Acquired:
    """
    Give each claimed job both its concurrency slot and its uniqueness key, or else make it wait or discard it.

    Call this inside a transaction. `bound` holds the constraints of each job.
    """
    picked = PickedUp()
    began = time.monotonic()
    leased = _lock_leased(deliveries, lock_timeout)
    lead = pacing.lead_after(time.monotonic() - began)
    tokens = pacing.TokenRequests({d: rate for d in deliveries if d in leased and (rate := bound[d].rate)})
    limited = {delivery.id for delivery in leased if bound[delivery].limit}
    has_slot = slots.start_leases(sorted(limited))
    wanted = [
        KeyRequest(key.key, key.name, d.id, d.delivery, d.queue)
        for d in deliveries
        if d in leased and (key := while_executing(bound[d])) and (d.id not in limited or d.id in has_slot)
    ]
    has_key = keys.take(wanted)
    waits_for_key = {want.message: want.key for want in wanted if want.message not in has_key}
    semaphores = set(slots.free(sorted(waits_for_key.keys() & has_slot)))
    parks = []
    for delivery in deliveries:
        limit, key = bound[delivery].limit, while_executing(bound[delivery])
        if delivery not in leased:
            picked.lost.append(delivery)
        elif delivery.id in waits_for_key and key is not None:
            drops = key.on_conflict != "reject"
            parks.append(
                _park_request(delivery, "key", key.key, limit, dropped="Another job held its key." if drops else "")
            )
            (picked.dropped if drops else picked.parked).append(delivery)
        elif limit is not None and delivery.id not in has_slot:
            parks.append(_park_request(delivery, "semaphore", limit.key, limit))
            picked.parked.append(delivery)
            semaphores.add(limit.key)
        else:
            picked.taken.append(delivery)
    if refused := tokens.take(picked.taken, lead):
        parks += [_park_request(delivery, "rate", key, bound[delivery].limit) for delivery, key in refused.items()]
        picked.parked += refused
        picked.taken = [delivery for delivery in picked.taken if delivery not in refused]
    gone = parked.park(parks)
    if keep_slot := sorted(has_slot.intersection(delivery.id for delivery in refused)):
        slots.stop_leases(keep_slot)
        semaphores.update(slots.free([id for id in keep_slot if gone[id].discarded]))
    # Release the keys that were reserved for these jobs, so that a job that waits for a slot does not block its key.
    freed = keys.free([id for id, one in gone.items() if one.discarded], sorted(gone))
    if discarded := [EndedJob(id, "discarded", one.batch) for id, one in gone.items() if one.discarded]:
        wake.once_committed(lambda: _mark_ended(picked))  # before the commit hooks of the features, which may take long
        end(discarded)
    return _Acquired(picked, semaphores, {*freed, *waits_for_key.values()})


def _park_request(
    delivery: Delivery,
    waits_for: Literal["semaphore", "key", "rate"],
    key: str,
    limit: BoundLimit | None,
    *,
    dropped: str = "",
    due_in: float | None = None,
    fenced: bool = True,
) -> ParkRequest:
    return ParkRequest(
        id=delivery.id,
        delivery=delivery.delivery,
        claimed_at=delivery.claimed_at,
        waits_for=waits_for,
        key=key,
        semaphore=limit.key if limit else None,
        dropped=dropped,
        due_in=due_in,
        fenced=fenced,
        deadline=pacing.deadline_of(delivery) if waits_for == "rate" else None,
    )
