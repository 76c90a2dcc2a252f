"""
Release the concurrency slots and uniqueness keys that jobs hold, and queue ("promote") the jobs that wait for them.

Requeueing is here too because the steps call each other: promoting a job may take a key from a job whose worker is
unresponsive, which requeues that job and releases its other resources.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from django.db import connections, transaction

from django_pgbus import signals
from django_pgbus.batches import counts, finish
from django_pgbus.conf import database, get_settings
from django_pgbus.events import claims
from django_pgbus.jobs.outcomes import DiscardedRow, LeaseStateRow, ReadyRow, RequeuedRow, notify_ready
from django_pgbus.limits import constraints, parked
from django_pgbus.limits.concurrency import slots
from django_pgbus.limits.uniqueness import keys
from django_pgbus.postgres import retrying
from django_pgbus.postgres.after_commit import shared_hook
from django_pgbus.postgres.timeouts import all_or_each, set_lock_timeout
from django_pgbus.queues import queue, sql, wake
from django_pgbus.workflows import waking

# The most concurrency keys, and the most uniqueness keys, whose waiting jobs are checked in one call of `let_in`; a
# sweep handles the rest
MAX_KEYS_PER_CALL: Final = 1000
# The most waiting jobs that one call offers a free uniqueness key to. A periodic sweep handles the rest.
MAX_WAITERS_PER_KEY: Final = 100


class _Requeue(NamedTuple):
    """A claimed job to requeue. `claimed_at` may be None if this transaction has read and locked the job's row."""

    id: int
    delivery: int
    claimed_at: int | None = None
    counted: bool = False  # whether the run counts as an attempt
    suspect: bool = False  # whether the job may have caused a crash, and so must be rerun in isolation


class _KeyPromotion(NamedTuple):
    """The result of giving free uniqueness keys to waiting jobs: the jobs now ready, and those that still need a slot."""

    ready: list[ReadyRow]
    # {uniqueness key: (id of its next job, the concurrency key whose slot that job now waits for)}
    needs_slot: dict[str, tuple[int, str]]


class _PromotionHook:
    """A commit hook that collects the concurrency keys, uniqueness keys and batches to check after a transaction."""

    __slots__ = ("batches", "has_run", "keys", "semaphores")

    def __init__(self) -> None:
        self.has_run = False
        self.semaphores: set[str] = set()
        self.keys: set[str] = set()
        self.batches: set[int] = set()

    def run_after_commit(self) -> None:
        """Give the collected keys and slots to waiting jobs, and finish the batches that have no jobs left."""
        self.has_run = True
        try:
            let_in(self.semaphores, self.keys)
        finally:
            finish_batches(self.batches)


def settled(
    ids: Sequence[int],
    waiting: Sequence[int] = (),
    *,
    succeeded: Iterable[int | None] = (),
    failed: Iterable[int | None] = (),
    claimed: Sequence[tuple[int, int]] = (),
    has_slots: bool = True,
    has_keys: bool = True,
) -> None:
    """
    Release the slots, uniqueness keys and event claims of jobs that have stopped running.

    Call this inside the transaction that stores the jobs' outcomes. After the commit, the freed slots and keys go to the
    jobs that wait for them.

    ids: jobs that have ended. They release everything.
    waiting: jobs that will run again. They keep their slot (without its lease) and their `until_executed` key.
    succeeded, failed: one batch id per job, to be counted; None for a job outside a batch.
    claimed: (job id, delivery number) of idempotent handlers' runs that ended without handling their event.
    has_slots, has_keys: False if none of the jobs can hold a slot, or a key. That saves the statements that free them.

    Locks: semaphore_slots, uniqueness_keys, processed_events.
    """
    ids, waiting = sorted(ids), sorted(waiting)
    freed: list[str] = []
    if has_slots:
        freed = slots.free(ids)
        slots.stop_leases(waiting)
    unique_keys = keys.free(ids, waiting) if has_keys else []
    claims.release(claimed)
    let_in_after_commit(freed, unique_keys, counts.settled(succeeded=succeeded, failed=failed))


def let_in_after_commit(
    semaphores: Iterable[str], unique_keys: Iterable[str] = (), batches: Iterable[int] = ()
) -> None:
    """
    After the caller's transaction commits, queue the jobs that wait for these concurrency or uniqueness keys, if free.

    The given batches are finished then too, if all their jobs have ended. Outside a transaction, both happen
    immediately. With autocommit off, Django runs no commit hooks, and the periodic sweeps do this work instead.

    Locks: none.
    """
    semaphores, unique_keys, batches = set(semaphores), set(unique_keys), set(batches)
    if not (semaphores or unique_keys or batches):
        return
    connection = connections[database()]
    hook = shared_hook(connection, _PromotionHook) if connection.in_atomic_block else _PromotionHook()
    hook.semaphores |= semaphores
    hook.keys |= unique_keys
    hook.batches |= batches
    if not connection.in_atomic_block:
        wake.once_committed(hook.run_after_commit)


def let_in(semaphores: Iterable[str], unique_keys: Iterable[str] = ()) -> int:
    """
    Move waiting jobs to their queues if their concurrency slot or uniqueness key is free, and return the count.

    Jobs are moved by priority, and then oldest first. Each round of moves runs in a separate transaction. One call does
    a bounded amount of work and leaves the rest to the periodic sweep.

    Locks: semaphores (skipping), blocked_executions (skipping).
    """
    rows: list[ReadyRow] = slots.promote_until_full(list(semaphores)[:MAX_KEYS_PER_CALL], constraints.limit_for_parked)
    rows += _promote_key_waiters(set(list(unique_keys)[:MAX_KEYS_PER_CALL]))
    if rows:
        notify_ready(rows)
        signals.jobs_promoted.send_robust(sender=None, count=len(rows))
    return len(rows)


def finish_batches(ids: Iterable[int]) -> int:
    """
    Finish the given batches if all their jobs have ended, and return how many were finished.

    Each batch is finished in a separate transaction.

    Locks: batches (skipping), batch_counts, uniqueness_keys.
    """
    finished, freed, to_wake = finish.finish(ids)
    if to_wake:
        waking.wake_after_commit(to_wake)
    let_in_after_commit((), freed)
    return finished


def repair_batches(ids: Iterable[int]) -> int:
    """
    Finish batches whose remaining jobs no longer exist, and return how many were finished.

    The missing jobs are counted as failed. Each batch is finished in a separate transaction.

    Locks: batches (skipping), batch_counts, uniqueness_keys.
    """
    return finish_batches(finish.count_lost(ids))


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
        got_slot: list[ReadyRow] = slots.promote_until_full(
            {semaphore for _, semaphore in needs_slot.values()}, constraints.limit_for_parked
        )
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
            requeued = _requeue_expired([(h.message, h.delivery) for h in expired if h.delivery is not None])
            # Requeued jobs have already released their keys. A job whose row was locked is still alive, and `keys.revoke`
            # checks its lease again, so it keeps its key.
            return [holder.key for holder in expired if holder.message in requeued] + keys.revoke(expired)

    for key in retrying(transition):
        signals.key_taken_over.send_robust(sender=None, key=key)


def _requeue_expired(holders: Sequence[tuple[int, int]]) -> set[int]:
    """
    Requeue those of the given (job id, delivery number) pairs whose lease has expired, and return their job ids.

    Requeueing increments the delivery number, so the old worker can no longer store an outcome. A locked row is skipped,
    because its worker is alive or the job's outcome is being stored.

    Locks: messages (skipping).
    """
    ids = sorted({message for message, _ in holders})
    locked = {id for (id,) in sql.LOCK_UNLESS_LOCKED.tuples(ids=ids)}
    # A second statement gets a new snapshot, so it sees renewals that committed before the rows were locked.
    states: dict[int, LeaseStateRow] = {
        row.id: row for row in sql.LEASE_STATES.rows(ids=ids, lease=f"{get_settings().VISIBILITY_TIMEOUT} seconds")
    }
    return set(
        _requeue(
            [
                _Requeue(row.id, row.delivery, counted=row.started, suspect=True)
                for message, delivery in sorted(set(holders))
                if (row := states.get(message)) and row.id in locked
                if row.delivery == delivery and row.leased and row.lease_expired
            ]
        )
    )


def _requeue(
    rows: Sequence[_Requeue], error_message: str = queue.WORKER_LOST_MESSAGE, *, keeps_claims: bool = False
) -> list[int]:
    """
    Requeue claimed jobs, and return the ids of the requeued jobs. Jobs with a discard request are archived instead.

    `error_message` is stored for runs that count as an attempt. With `keeps_claims`, the jobs of idempotent handlers
    keep their claims on their events.
    """
    if not rows:
        return []

    def transition() -> list[RequeuedRow]:
        with transaction.atomic(using=database()):
            returned: list[RequeuedRow] = sql.REQUEUE.rows(
                **_token_arrays(rows),
                counted=[row.counted for row in rows],
                suspects=[row.suspect for row in rows],
                lost=error_message,
            )
            requeued_ids = {row.id for row in returned}
            rest = [row for row in rows if row.id not in requeued_ids]
            marked: list[DiscardedRow] = (
                sql.DISCARD_MARKED.rows(**_token_arrays(rest), lease="0 seconds") if rest else []
            )
            changed: list[RequeuedRow | DiscardedRow] = [*returned, *marked]
            claimed = {row.id for row in changed if row.event_id is not None and row.constrained}
            settled(
                [row.id for row in marked if row.constrained and row.event_id is None],
                [row.id for row in returned if row.constrained and row.event_id is None],
                failed=[row.batch_id for row in marked],
                claimed=[] if keeps_claims else [(row.id, row.delivery) for row in rows if row.id in claimed],
            )
            return returned

    returned = retrying(transition)
    notify_ready(returned)
    return [row.id for row in returned]


def _token_arrays(rows: Sequence[_Requeue]) -> dict[str, list[int | None]]:
    return {
        "ids": [row.id for row in rows],
        "deliveries": [row.delivery for row in rows],
        "claimed_at": [row.claimed_at for row in rows],
    }
