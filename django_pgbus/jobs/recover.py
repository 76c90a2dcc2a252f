"""Make jobs ready again: delayed jobs that are due, and claimed jobs whose worker stored no outcome."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database, get_settings
from django_pgbus.jobs.outcomes import DiscardedRow, HeldMessage, LeaseStateRow, ReadyRow, notify_ready
from django_pgbus.limits import parked
from django_pgbus.limits.concurrency import slots
from django_pgbus.limits.concurrency.slots import SlotSnapshot
from django_pgbus.limits.promoting import _Requeue, _requeue, let_in_after_commit, settled
from django_pgbus.postgres import retrying
from django_pgbus.postgres.timeouts import all_or_each, set_lock_timeout
from django_pgbus.queues import delayed, queue, sql
from django_pgbus.queues.message import Delivery, Token


def move_due(queues: Sequence[str]) -> list[tuple[str, int, bool, int]]:
    """
    Make due jobs ready, and return (queue, priority, suspect, position) for each delayed job that was moved.

    `suspect` is True if the job's previous run was cut off by a crash or an expired lease. Due jobs that still need a
    concurrency slot or a uniqueness key start to compete for it. Each of the two steps runs in a separate transaction.

    Locks: delayed (skipping), blocked_executions (skipping).
    """
    moved = retrying(lambda: delayed.move_due(queues))
    let_in_after_commit(*retrying(lambda: parked.make_due(queues)))
    return moved


def requeue(tokens: Iterable[Token | tuple[int, int]], *, even_running: bool = False) -> list[int]:
    """
    Requeue claimed jobs without counting an attempt, and return the ids of those that were still leased.

    The jobs must not be running, unless `even_running` is set. In that case jobs of idempotent handlers keep their
    claims on their events until those expire, so that a second run does not start before the first has been told to
    stop.

    An (id, delivery) pair without a claim time matches any claim with that delivery number, so workers must always pass
    a full `Token`.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    return _requeue([_Requeue(*token) for token in tokens], keeps_claims=even_running)


def requeue_uncontested(deliveries: Sequence[Delivery]) -> tuple[list[int], list[Delivery]]:
    """
    Requeue claimed jobs without counting an attempt, skipping those that another transaction has locked.

    Return the requeued ids and the skipped jobs. A worker must not wait for an application's transaction, so it tries
    the skipped jobs again later.

    Locks: messages (skipping), semaphore_slots, uniqueness_keys, processed_events.
    """

    def transition(subset: Sequence[Delivery], lock_timeout: str | None) -> tuple[list[int], list[Delivery]]:
        set_lock_timeout(lock_timeout)
        locked = _lock_contended(subset)
        return requeue([d.token for d in subset if d not in locked]), list(locked)

    each = [done or ([], list(subset)) for subset, done in all_or_each(deliveries, transition)]
    return [id for returned, _ in each for id in returned], [delivery for _, left in each for delivery in left]


def _lock_contended(deliveries: Sequence[Delivery]) -> set[Delivery]:
    """
    Return the claimed jobs that are still leased but whose row another transaction has locked.

    Locks: messages (skipping).
    """
    leases = set(sql.LEASES.tuples(ids=[d.id for d in deliveries]))
    leased = [d for d in deliveries if (*d.token, True) in leases]
    locked_here = {id for (id,) in sql.LOCK_UNLESS_LOCKED.tuples(ids=[d.id for d in leased])}
    return {d for d in leased if d.id not in locked_here}


def reap(held: Iterable[HeldMessage]) -> list[int]:
    """
    Requeue the jobs of a worker process that has died, and return the ids of those that it still had leased.

    Jobs that were running, or may have been, are marked as suspects (possible causes of the crash) and are rerun in
    isolation. A job that had started is charged an attempt. If one of the running jobs was already a suspect, only that
    job is charged, since it probably caused the crash.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    held = sorted(held, key=lambda message: message.id)
    running_suspects = _running_suspects(held)
    return _requeue(
        [
            _Requeue(
                m.id,
                m.delivery,
                m.claimed_at,
                counted=m.started and (not running_suspects or m.id in running_suspects),
                suspect=m.running is not False,
            )
            for m in held
        ]
    )


def _running_suspects(held: Iterable[HeldMessage]) -> set[int]:
    """Return the ids of the jobs suspected of an earlier crash that may have been running when their process died."""
    return {message.id for message in held if message.suspect and message.started and message.running is not False}


def requeue_expired(ids: Iterable[int], lease: float) -> list[int]:
    """
    Requeue jobs whose leases have expired, mark them to be rerun in isolation, and return their ids.

    Each lease is checked again under the row lock, so a job that was renewed meanwhile is left alone. A requeued job
    keeps its slot and its keys.

    Locks: messages (skipping).
    """
    wanted = sorted(set(ids))

    def transition() -> list[ReadyRow]:
        with transaction.atomic(using=database()):
            released: list[ReadyRow] = sql.REQUEUE_EXPIRED.rows(
                ids=wanted, lease=f"{lease} seconds", lost=queue.WORKER_LOST_MESSAGE
            )
            requeued_ids = {row.id for row in released}
            if rest := [id for id in wanted if id not in requeued_ids]:
                unknown = [None] * len(rest)
                marked: list[DiscardedRow] = sql.DISCARD_MARKED.rows(
                    ids=rest, deliveries=unknown, claimed_at=unknown, lease=f"{lease} seconds"
                )
                settled(
                    [row.id for row in marked if row.constrained and row.event_id is None],
                    failed=[row.batch_id for row in marked],
                    claimed=[(row.id, row.delivery) for row in marked if row.event_id is not None],
                )
            return released

    released = retrying(transition) if wanted else []
    notify_ready(released)
    return [row.id for row in released]


def presume_dead(limit: int) -> int:
    """
    Free the slots of running jobs that have had no heartbeat for their limit's `duration`, and return the count.

    Before its slot is freed, each job is requeued with a higher delivery number, to be rerun in isolation. The old run
    therefore cannot store an outcome once another job has the slot.

    Locks: messages (skipping), semaphore_slots, uniqueness_keys.
    """
    seen = slots.expired(limit)
    freed = _free_slots(seen, even_running=False)
    if freed:
        signals.holders_presumed_dead.send_robust(sender=None, count=freed)
    return freed


def _free_slots(
    seen: Sequence[SlotSnapshot], *, even_running: bool, only: Collection[tuple[int, int]] | None = None
) -> int:
    """
    Free the given concurrency slots, and return how many were freed.

    If a worker has leased the job that holds a slot, requeue that job first.

    A job with a valid lease keeps its slot, unless `even_running` is set and `only` is None or lists its (job id,
    delivery number).
    """
    if not seen:
        return 0
    lease = f"{get_settings().VISIBILITY_TIMEOUT} seconds"
    ids = sorted(slot.message for slot in seen)

    def transition() -> int:
        with transaction.atomic(using=database()):
            locked_here = {id for (id,) in sql.LOCK_UNLESS_LOCKED.tuples(ids=ids)}
            # A second statement gets a new snapshot, so it sees renewals that committed before the rows were locked.
            states: dict[int, LeaseStateRow] = {row.id: row for row in sql.LEASE_STATES.rows(ids=ids, lease=lease)}
            to_requeue = [
                _Requeue(row.id, row.delivery, counted=row.started, suspect=True)
                for row in states.values()
                if row.id in locked_here and row.leased
                if row.lease_expired or (even_running and (only is None or (row.id, row.delivery) in only))
            ]
            running = {row.id for row in states.values() if row.id not in locked_here or row.leased}
            freed = [key for _, key in slots.free_if_unchanged([slot for slot in seen if slot.message not in running])]
            freed += slots.free(
                sorted(_requeue(to_requeue, queue.SLOT_RELEASED_MESSAGE if even_running else queue.WORKER_LOST_MESSAGE))
            )
            let_in_after_commit(freed, ())
            return len(freed)

    return retrying(transition)
