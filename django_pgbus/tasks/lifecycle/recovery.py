"""Make jobs ready again: delayed jobs that are due, and claimed jobs whose delivery ended without an outcome."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Any

from django.db import transaction

from django_pgbus import signals
from django_pgbus.concurrency import parked, slots
from django_pgbus.concurrency.slots import Seen
from django_pgbus.conf import database, get_settings
from django_pgbus.postgres import retrying
from django_pgbus.postgres.lock_timeout import all_or_each, wait_at_most
from django_pgbus.queues import delayed, queue, sql, wake
from django_pgbus.queues.message import Delivery, Token
from django_pgbus.tasks.lifecycle.releasing import _return, _Returning, let_in_after_commit, settled
from django_pgbus.tasks.outcomes import HeldMessage


def move_due(queues: Sequence[str]) -> list[tuple[str, int, bool, int]]:
    """
    Move due messages into the line and return (queue, priority, suspect, position); parked ones become candidates.

    Each is a transaction of its own. Locks: delayed (skipping), blocked_executions (skipping).
    """
    moved = retrying(lambda: delayed.move_due(queues))
    let_in_after_commit(*retrying(lambda: parked.make_due(queues)))
    return moved


def hand_back(tokens: Iterable[Token | tuple[int, int]], *, even_running: bool = False) -> list[int]:
    """
    Put deliveries back into the line, no attempt counted, and return the ids of those that were still held.

    Only for deliveries that are not running, or no longer; or else with `even_running`: then their claims of events stay
    with them for as long as a lease lasts, so that no second run begins beside the first before that one was told.
    An (id, delivery) without the time of its claim matches any claim with that number, so workers always pass a `Token`.
    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    return _return([_Returning(*token) for token in tokens], keeps_claims=even_running)


def hand_back_uncontested(deliveries: Sequence[Delivery]) -> tuple[list[int], list[Delivery]]:
    """
    Hand back what no other transaction is in the way of; return the ids that went back, and what is contested.

    A worker waits for no caller: it asks for those again later.
    Locks: messages (skipping), semaphore_slots, uniqueness_keys, processed_events.
    """

    def transition(some: Sequence[Delivery], wait: str | None) -> tuple[list[int], list[Delivery]]:
        wait_at_most(wait)
        locked = _contested(some)
        return hand_back([d.token for d in some if d not in locked]), list(locked)

    each = [done or ([], list(some)) for some, done in all_or_each(deliveries, transition)]
    return [id for returned, _ in each for id in returned], [delivery for _, left in each for delivery in left]


def _contested(deliveries: Sequence[Delivery]) -> set[Delivery]:
    """Return the deliveries, still leased, whose message another transaction has locked. Locks: messages (skipping)."""
    leases = set(sql.LEASES.tuples(ids=[d.id for d in deliveries]))
    mine = [d for d in deliveries if (*d.token, True) in leases]
    quiet = {id for (id,) in sql.LOCK_QUIET.tuples(ids=[d.id for d in mine])}
    return {d for d in mine if d.id not in quiet}


def reap(held: Iterable[HeldMessage]) -> list[int]:
    """
    Put what a dead process held back into the line, and return what was still its own.

    What was running is a suspect, and so is everything where nobody knows what was. An attempt counts if it had
    started; if a suspect ran in that process, only the suspect's (semantics 2.4).
    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    held = sorted(held, key=lambda message: message.id)
    culprits = _culprits(held)
    return _return(
        [
            _Returning(
                m.id,
                m.delivery,
                m.claimed_at,
                counted=m.started and (not culprits or m.id in culprits),
                suspect=m.running is not False,
            )
            for m in held
        ]
    )


def _culprits(held: Iterable[HeldMessage]) -> set[int]:
    return {message.id for message in held if message.suspect and message.started and message.running is not False}


def release_lapsed(ids: Iterable[int], lease: float) -> list[int]:
    """
    Put messages whose lease lapsed back into the line as suspects, and return them.

    Each is tested again under its lock: one that was renewed meanwhile stays. What constrains it stays bound to it.
    Locks: messages (skipping).
    """
    wanted = sorted(set(ids))

    def transition() -> list[Any]:
        with transaction.atomic(using=database()):
            released = sql.RELEASE_LAPSED.rows(ids=wanted, lease=f"{lease} seconds", lost=queue.LOST)
            there = {row.id for row in released}
            if rest := [id for id in wanted if id not in there]:
                unknown = [None] * len(rest)
                marked = sql.SETTLE_MARKED.rows(
                    ids=rest, deliveries=unknown, claimed_at=unknown, lease=f"{lease} seconds"
                )
                settled(
                    [row.id for row in marked if row.constrained and row.event_id is None],
                    failed=[row.batch_id for row in marked],
                    claimed=[(row.id, row.delivery) for row in marked if row.event_id is not None],
                )
            return released

    released = retrying(transition) if wanted else []
    wake.wake_after_commit((row.queue, row.priority, row.suspect, row.position) for row in released)
    return [row.id for row in released]


def presume_dead(limit: int) -> int:
    """
    Fence out running holders that were silent for their `duration` and free their slots; return how many.

    Each goes back into the line as a suspect, under a raised delivery number, before its slot is free (semantics 4.5).
    Locks: messages (skipping), semaphore_slots, uniqueness_keys.
    """
    seen = slots.silent(limit)
    freed = _evict(seen, even_running=False)
    if freed:
        signals.holders_presumed_dead.send_robust(sender=None, count=freed)
    return freed


def _evict(seen: Sequence[Seen], *, even_running: bool, only: Collection[tuple[int, int]] | None = None) -> int:
    if not seen:
        return 0
    lease = f"{get_settings().VISIBILITY_TIMEOUT} seconds"
    ids = sorted(slot.message for slot in seen)

    def transition() -> tuple[int, set[str]]:
        with transaction.atomic(using=database()):
            quiet = {id for (id,) in sql.LOCK_QUIET.tuples(ids=ids)}
            # A statement of its own: what was renewed before the lock was had is seen.
            states = {row.id: row for row in sql.LEASE_STATES.rows(ids=ids, lease=lease)}
            fenced_out = [
                _Returning(row.id, row.delivery, counted=row.started, suspect=True)
                for row in states.values()
                if row.id in quiet and row.leased
                if row.lapsed or (even_running and (only is None or (row.id, row.delivery) in only))
            ]
            running = {row.id for row in states.values() if row.id not in quiet or row.leased}
            freed = [key for _, key in slots.free_seen([slot for slot in seen if slot.message not in running])]
            freed += slots.free(sorted(_return(fenced_out, queue.RELEASED if even_running else queue.LOST)))
            let_in_after_commit(freed, ())
            return len(freed), set(freed)

    return retrying(transition)[0]
