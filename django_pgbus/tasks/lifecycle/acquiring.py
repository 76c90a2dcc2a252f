"""Claim jobs for a worker, and acquire the slots, uniqueness keys and event claims that they need to run."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django_pgbus import signals
from django_pgbus.batches import counts
from django_pgbus.concurrency import parked, slots
from django_pgbus.concurrency.parked import Park
from django_pgbus.postgres.lock_timeout import all_or_each, wait_at_most
from django_pgbus.queues import sql
from django_pgbus.queues.claimer import Line
from django_pgbus.queues.message import Delivery, Level, token_arrays
from django_pgbus.tasks import constraints
from django_pgbus.tasks.constraints import Constraints
from django_pgbus.tasks.lifecycle import event_claims
from django_pgbus.tasks.lifecycle.releasing import _fenced_out, _take_over, let_in_after_commit
from django_pgbus.tasks.outcomes import PickedUp
from django_pgbus.uniqueness import keys
from django_pgbus.uniqueness.keys import Wanted


def claim(line: Line, levels: Sequence[Level], limit: int, worker: UUID, lease: float) -> list[Delivery]:
    """Claim messages for this process: delivery raised, attempt counted provisionally. Locks: messages (skipping)."""
    return line.claim(levels, limit, worker, lease)


def pick_up(deliveries: Sequence[Delivery]) -> PickedUp:
    """
    Take slot and key for deliveries just claimed, both or neither, and say which may run.

    The limit is tested again here: a delivery whose slot is gone is parked once more. One that finds its key held is
    parked too, or dropped, as its policy says; no attempt is counted. A worker waits for no caller: one whose message, slot
    or key another transaction holds is contested, and asked for again later. Keys whose holders are silent are taken
    over before, in another transaction; who waits for what is given back is let in after the commit. The delivery of an
    event that must run once claims it, or is skipped, or waits (semantics 5.4).
    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    events = [delivery for delivery in deliveries if event_claims.claims(delivery)]
    others = [delivery for delivery in deliveries if not event_claims.claims(delivery)]
    picked = _claim_events(events) if events else PickedUp()
    if others:
        picked.add(_take_slots_and_keys(others))
    return picked


def _take_slots_and_keys(deliveries: Sequence[Delivery]) -> PickedUp:
    bound = {delivery: constraints.readable(delivery.constraints) for delivery in deliveries}
    needed = {d: key for d in deliveries if (key := bound[d].while_executing)}
    if needed:
        _take_over(sorted({key.key for key in needed.values()}))
    picked = PickedUp()
    for some, taken in all_or_each(deliveries, lambda some, wait: _take_both(some, bound, wait)):
        picked.add(PickedUp(contested=list(some)) if taken is None else _picked_up(*taken))
    if picked.parked:
        signals.jobs_parked.send_robust(sender=None, count=len(picked.parked))
    for delivery in picked.dropped:
        key = needed[delivery]
        signals.job_not_unique.send_robust(
            sender=None, task=delivery.task, key=key.name or key.key, holder=None, policy=key.on_conflict
        )
    return picked


def _claim_events(deliveries: Sequence[Delivery]) -> PickedUp:
    known = event_claims.look(deliveries)

    def fence_out(holders: Sequence[tuple[int, int]], wait: str | None) -> set[int]:
        wait_at_most(wait)
        return _fenced_out(holders)

    def decide(some: Sequence[Delivery], wait: str | None) -> event_claims.Decided:
        return event_claims.decide(some, _lock_leased(some, wait), known)

    if silent := sorted({(claim.message, claim.delivery) for claim in known.values() if claim.silent}):
        list(all_or_each(silent, fence_out))  # One whose claim is locked stays the holder: it is not taken over now.
    picked = PickedUp()
    for some, decided in all_or_each(deliveries, decide):
        picked.add(PickedUp(contested=list(some)) if decided is None else decided.announced())
    return picked


def _lock_leased(deliveries: Sequence[Delivery], patience: str | None) -> set[Delivery]:
    """Return the deliveries that still hold their lease; two of `deliveries` may share an id. Locks: messages."""
    return {deliveries[index] for (index,) in sql.LOCK_LEASED.tuples(**token_arrays(deliveries), patience=patience)}


def _picked_up(picked: PickedUp, semaphores: set[str], unique_keys: set[str], batches: set[int]) -> PickedUp:
    """Do what follows the commit of a pick-up."""
    for delivery in (*picked.parked, *picked.dropped, *picked.lost):
        delivery.ended = True  # A beat that finds it gone has not lost it.
    let_in_after_commit(semaphores, unique_keys, batches)  # Parked, committed, now look again.
    return picked


def _take_both(
    deliveries: Sequence[Delivery], bound: dict[Delivery, Constraints], patience: str | None
) -> tuple[PickedUp, set[str], set[str], set[int]]:
    picked = PickedUp()
    leased = _lock_leased(deliveries, patience)
    limited = {delivery.id for delivery in leased if bound[delivery].limit}
    placed = slots.start_leases(sorted(limited))
    wanted = [
        Wanted(key.key, key.name, d.id, d.delivery, d.queue)
        for d in deliveries
        if d in leased and (key := bound[d].while_executing) and (d.id not in limited or d.id in placed)
    ]
    has_key = keys.take(wanted)
    waits_for_key = {want.message: want.key for want in wanted if want.message not in has_key}
    semaphores = set(slots.free(sorted(waits_for_key.keys() & placed)))
    parks = []
    for delivery in deliveries:
        limit, key = bound[delivery].limit, bound[delivery].while_executing
        if delivery not in leased:
            picked.lost.append(delivery)
        elif delivery.id in waits_for_key and key is not None:
            drops = key.on_conflict != "reject"
            parks.append(_park(delivery, "key", key.key, limit, dropped="Another job held its key." if drops else ""))
            (picked.dropped if drops else picked.parked).append(delivery)
        elif limit is not None and delivery.id not in placed:
            parks.append(_park(delivery, "semaphore", limit.key, limit))
            picked.parked.append(delivery)
            semaphores.add(limit.key)
        else:
            picked.taken.append(delivery)
    gone = parked.park(parks)
    # A key that was kept for one that waits for its slot is not kept any longer.
    freed = keys.free([id for id, one in gone.items() if one.discarded], sorted(gone))
    batches = counts.settled(failed=[one.batch for one in gone.values() if one.discarded])
    return picked, semaphores, {*freed, *waits_for_key.values()}, batches


def _park(
    delivery: Delivery,
    waits_for: Any,
    key: str,
    limit: constraints.BoundLimit | None,
    *,
    dropped: str = "",
    due_in: float | None = None,
    fenced: bool = True,
) -> Park:
    return Park(
        id=delivery.id,
        delivery=delivery.delivery,
        claimed_at=delivery.claimed_at,
        waits_for=waits_for,
        key=key,
        semaphore=limit.key if limit else None,
        dropped=dropped,
        due_in=due_in,
        fenced=fenced,
    )
