"""Queue ("promote") the jobs that wait for concurrency slots and uniqueness keys, and free those of lost workers."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Final, NamedTuple

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database, get_settings
from django_pgbus.jobs import operations
from django_pgbus.jobs.end import end
from django_pgbus.jobs.outcomes import LeaseStateRow, ReadyRow, notify_ready
from django_pgbus.jobs.recover import RequeueRequest, requeue_holders, requeue_runs
from django_pgbus.limits import parked
from django_pgbus.limits.concurrency import slots
from django_pgbus.limits.concurrency.slots import SlotSnapshot
from django_pgbus.limits.uniqueness import keys
from django_pgbus.postgres import retrying
from django_pgbus.postgres.after_commit import collect
from django_pgbus.postgres.keys import stored
from django_pgbus.postgres.timeouts import all_or_each, set_lock_timeout
from django_pgbus.queues import queue, sql

# The most concurrency keys, and the most uniqueness keys, whose waiting jobs are checked in one call of `let_in`; a
# sweep handles the rest
MAX_KEYS_PER_CALL: Final = 1000
# The most waiting jobs that one call offers a free uniqueness key to. A periodic sweep handles the rest.
MAX_WAITERS_PER_KEY: Final = 100
MAX_SLOTS_PER_RELEASE: Final = 10_000  # the most concurrency slots that one call frees for a key


class _KeyPromotion(NamedTuple):
    """The result of giving free uniqueness keys to waiting jobs: the jobs now ready, and those that still need a slot."""

    ready: list[ReadyRow]
    # {uniqueness key: (id of its next job, the concurrency key whose slot that job now waits for)}
    needs_slot: dict[str, tuple[int, str]]


def let_in_after_commit(semaphores: Iterable[str], unique_keys: Iterable[str] = ()) -> None:
    """
    After the caller's transaction commits, queue the jobs that wait for these concurrency or uniqueness keys, if free.

    Locks: none.
    """
    collect(_let_in_collected, [*(("semaphore", key) for key in semaphores), *(("key", key) for key in unique_keys)])


def _let_in_collected(awaited: Collection[tuple[str, str]]) -> None:
    let_in({key for kind, key in awaited if kind == "semaphore"}, {key for kind, key in awaited if kind == "key"})


def let_in(semaphores: Iterable[str], unique_keys: Iterable[str] = ()) -> int:
    """
    Move waiting jobs to their queues if their concurrency slot or uniqueness key is free, and return the count.

    Jobs are moved by priority, and then oldest first. Each round of moves runs in a separate transaction. One call does
    a bounded amount of work and leaves the rest to the periodic sweep.

    Locks: semaphores (skipping), blocked_executions (skipping).
    """
    rows: list[ReadyRow] = slots.promote_until_full(list(semaphores)[:MAX_KEYS_PER_CALL])
    rows += _promote_key_waiters(set(list(unique_keys)[:MAX_KEYS_PER_CALL]))
    if rows:
        notify_ready(rows)
        signals.jobs_promoted.send_robust(sender=None, count=len(rows))
    return len(rows)


def _promote_key_waiters(wanted: set[str]) -> list[ReadyRow]:
    """Move one waiting job to its queue for each of these uniqueness keys that is free, and return the new rows."""
    rows: list[ReadyRow] = []
    for _ in range(MAX_WAITERS_PER_KEY):
        if not (wanted := set(parked.awaited_keys_among(wanted))):
            break
        held = keys.holders(sorted(wanted))
        if held:
            _free_expired_keys(sorted(held))
            held = keys.holders(sorted(held))
        if not (free := wanted - held.keys()):
            break
        moved, needs_slot = _promote_for_free_keys(sorted(free))
        rows += moved
        got_slot: list[ReadyRow] = slots.promote_until_full({semaphore for _, semaphore in needs_slot.values()})
        rows += got_slot
        got_slot_ids = {row.id for row in got_slot}
        # A job that found no free slot keeps waiting for one, so offer its uniqueness key to the next waiting job.
        wanted = {key for key, (id, _) in needs_slot.items() if id not in got_slot_ids}
    return rows


def _promote_for_free_keys(free: Sequence[str]) -> _KeyPromotion:
    """
    Move the next waiting job for each free uniqueness key to its queue, or make it wait for a slot if it needs one.

    If an open transaction has taken a key meanwhile, skip that key. It is checked again after that transaction, or by
    the periodic sweep.
    """

    def transition(subset: Sequence[str], lock_timeout: str | None) -> _KeyPromotion:
        set_lock_timeout(lock_timeout)
        moved, needs_slot, waiters = parked.promote_for_keys(subset)
        keys.reserve(waiters)
        return _KeyPromotion(moved, needs_slot)

    each = [done for _, done in all_or_each(free, transition) if done is not None]
    return _KeyPromotion(
        ready=[row for done in each for row in done.ready],
        needs_slot={key: waiter for done in each for key, waiter in done.needs_slot.items()},
    )


def _free_expired_keys(wanted: Sequence[str]) -> None:
    """
    Free those of the given uniqueness keys that are held by a job without a valid lease. Requeue each such job first.

    Locks: messages (skipping), uniqueness_keys.
    """
    lease = get_settings().VISIBILITY_TIMEOUT
    expired = keys.expired_holders(wanted, lease)
    if not expired:
        return

    def transition() -> list[str]:
        with transaction.atomic(using=database()):
            requeued = requeue_holders([(h.message, h.delivery) for h in expired if h.delivery is not None])
            # Requeued jobs have already released their keys. A job whose row was locked is still alive, and `keys.revoke`
            # checks its lease again, so it keeps its key.
            return [holder.key for holder in expired if holder.message in requeued] + keys.revoke(expired)

    for key in retrying(transition):
        signals.key_taken_over.send_robust(sender=None, key=key)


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
                RequeueRequest(row.id, row.delivery, counted=row.started, suspect=True)
                for row in states.values()
                if row.id in locked_here and row.leased
                if row.lease_expired or (even_running and (only is None or (row.id, row.delivery) in only))
            ]
            running = {row.id for row in states.values() if row.id not in locked_here or row.leased}
            freed = [key for _, key in slots.free_if_unchanged([slot for slot in seen if slot.message not in running])]
            freed += slots.free(
                sorted(
                    requeue_runs(to_requeue, queue.SLOT_RELEASED_MESSAGE if even_running else queue.WORKER_LOST_MESSAGE)
                )
            )
            let_in_after_commit(freed, ())
            return len(freed)

    return retrying(transition)


def release(key: str, *, even_running: bool = False, only: Collection[tuple[int, int]] | None = None) -> int:
    """
    Free the slots of a concurrency key, give them to waiting jobs, and return how many slots were freed.

    By default, a job that is running with a valid lease keeps its slot. With `even_running`, that job is requeued and
    loses its slot too. Its old run may continue until the worker finds out, so the limit can be exceeded for that time.

    `only` restricts `even_running` to the listed (job id, delivery number) pairs, normally those that the operator
    confirmed.

    Locks: messages (skipping), semaphore_slots, uniqueness_keys.
    """
    return _free_slots(slots.of_key(stored(key), MAX_SLOTS_PER_RELEASE), even_running=even_running, only=only)


def discard_parked(
    key: str, *, waits_for: str = "semaphore", up_to: int | None = None, seen_at: str | None = None
) -> int:
    """
    Archive the jobs that wait for one concurrency or uniqueness key as discarded, and return the count.

    `up_to` (the highest job id) and `seen_at` (by the database's clock) restrict this to the jobs that the operator
    saw. Locked rows are skipped. Jobs are discarded in chunks, each in a separate transaction.

    Locks: blocked_executions (skipping), uniqueness_keys.
    """
    highest = 2**63 - 1 if up_to is None else up_to

    def transition() -> int:
        with transaction.atomic(using=database()):
            ids = parked.of_key(waits_for, stored(key), highest, operations.MAX_DISCARDS_PER_TRANSACTION, seen_at)
            gone = parked.discard(ids)
            end(gone)
            return len(gone)

    total = 0
    while count := retrying(transition):
        total += count
    return total
