"""Release the slots and keys that jobs hold, and promote the parked jobs that wait for them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final, NamedTuple

from django.db import connections, transaction

from django_pgbus import signals
from django_pgbus.batches import counts
from django_pgbus.concurrency import parked, slots
from django_pgbus.conf import database, get_settings
from django_pgbus.idempotency import claims
from django_pgbus.postgres import retrying
from django_pgbus.postgres.after_commit import hook_of
from django_pgbus.postgres.lock_timeout import all_or_each, wait_at_most
from django_pgbus.queues import queue, sql, wake
from django_pgbus.tasks import constraints
from django_pgbus.tasks.batching import finish
from django_pgbus.uniqueness import keys

CHUNK: Final = 1000  # rows per statement
WAITERS: Final = 100  # tried for one free key; the sweep goes on


class _Returning(NamedTuple):
    """A delivery that goes back into the line; `claimed_at` is None if this transaction has read and locked its row."""

    id: int
    delivery: int
    claimed_at: int | None = None
    counted: bool = False
    suspect: bool = False


class _Freed:
    """What a transaction freed, or whoever it parked waits for: looked at again once it is committed."""

    __slots__ = ("batches", "keys", "semaphores", "spoken")

    def __init__(self) -> None:
        self.spoken = False
        self.semaphores: set[str] = set()
        self.keys: set[str] = set()
        self.batches: set[int] = set()

    def speak(self) -> None:
        """Let in whoever waits for it, and finish the batches of which these were the last."""
        self.spoken = True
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
) -> None:
    """
    Let go of everything that constrained messages hold, since they are settled; who waits for it goes on.

    The one step of every way out, in the transaction that settles. Those of `waiting` only stopped running: they keep
    their slot, without a lease, and the key they hold until they are executed. `succeeded` and `failed` are the batches
    that count one member each, None for what belongs to none; `claimed` are deliveries of events that ended without having
    done them.
    Locks: semaphore_slots, uniqueness_keys, processed_events.
    """
    ids, waiting = sorted(ids), sorted(waiting)
    freed = slots.free(ids)
    slots.stop_leases(waiting)
    unique_keys = keys.free(ids, waiting)
    claims.release(claimed)
    let_in_after_commit(freed, unique_keys, counts.settled(succeeded=succeeded, failed=failed))


def let_in_after_commit(
    semaphores: Iterable[str], unique_keys: Iterable[str] = (), batches: Iterable[int] = ()
) -> None:
    """
    Let in who waits for these once the caller's transaction, if there is one, is committed.

    Batches that nothing is outstanding of are finished then. Where Django runs no hooks (autocommit is off), the sweeps
    find all of them. Locks: none.
    """
    semaphores, unique_keys, batches = set(semaphores), set(unique_keys), set(batches)
    if not (semaphores or unique_keys or batches):
        return
    connection = connections[database()]
    hook = hook_of(connection, _Freed) if connection.in_atomic_block else _Freed()
    hook.semaphores |= semaphores
    hook.keys |= unique_keys
    hook.batches |= batches
    if not connection.in_atomic_block:
        wake.once_committed(hook.speak)


def let_in(semaphores: Iterable[str], unique_keys: Iterable[str] = ()) -> int:
    """
    Promote parked tasks of these semaphores and uniqueness keys while there is room, and return how many.

    Each promotion is a transaction of its own; best priority first, then the oldest. Many are left to the sweep.
    Locks: semaphores (skipping), blocked_executions (skipping).
    """
    rows = slots.promote_while_there_is_room(list(semaphores)[:CHUNK], constraints.terms_of)
    rows += _let_in_for_keys(set(list(unique_keys)[:CHUNK]))
    if rows:
        wake.wake_after_commit((row.queue, row.priority, row.suspect, row.position) for row in rows)
        signals.jobs_promoted.send_robust(sender=None, count=len(rows))
    return len(rows)


def finish_batches(ids: Iterable[int]) -> int:
    """
    Finish those of these batches that nothing is outstanding of, and return how many; each is a transaction of its own.

    Locks: batches (skipping), batch_counts, uniqueness_keys.
    """
    finished, freed = finish.finish(ids)
    let_in_after_commit((), freed)
    return finished


def repair_batches(ids: Iterable[int]) -> int:
    """
    Finish batches whose members are nowhere, these members counted as failed, and return how many.

    Each is a transaction of its own. Locks: batches (skipping), batch_counts, uniqueness_keys.
    """
    return finish_batches(finish.count_lost(ids))


def _let_in_for_keys(wanted: set[str]) -> list[Any]:
    rows: list[Any] = []
    for _ in range(WAITERS):
        if not (wanted := set(parked.waited_for_among(wanted))):
            break
        held = keys.holders(sorted(wanted))
        if held:
            _take_over(sorted(held))
            held = keys.holders(sorted(held))
        if not (free := wanted - held.keys()):
            break
        moved, pointed = _promoted_for(sorted(free))
        rows += moved
        let_go = slots.promote_while_there_is_room(
            {semaphore for _, semaphore in pointed.values()}, constraints.terms_of
        )
        rows += let_go
        going = {row.id for row in let_go}
        # One that found no slot waits for its semaphore now; the next may have the key.
        wanted = {key for key, (id, _) in pointed.items() if id not in going}
    return rows


def _promoted_for(free: Sequence[str]) -> tuple[list[Any], dict[str, tuple[int, str]]]:
    """Let in who waits for these keys; one that an open transaction has taken meanwhile is left to its end, or the sweep."""

    def transition(some: Sequence[str], wait: str | None) -> tuple[list[Any], dict[str, tuple[int, str]]]:
        wait_at_most(wait)
        moved, pointed, waiters = parked.promote_for_keys(some)
        keys.reserve(waiters)
        return moved, pointed

    each = [done for _, done in all_or_each(free, transition) if done is not None]
    return [row for moved, _ in each for row in moved], {key: to for _, pointed in each for key, to in pointed.items()}


def _take_over(wanted: Sequence[str]) -> None:
    """Free keys held by deliveries under no lease, each fenced out first. Locks: messages (skipping), uniqueness_keys."""
    lease = get_settings().VISIBILITY_TIMEOUT
    silent = keys.silent(wanted, lease)
    if not silent:
        return

    def transition() -> list[str]:
        with transaction.atomic(using=database()):
            fenced_out = _fenced_out([(h.message, h.delivery) for h in silent if h.delivery is not None])
            # Who was fenced out has let its key go. Of those that were locked, and so live, the test in this statement
            # leaves the key alone.
            return [holder.key for holder in silent if holder.message in fenced_out] + keys.take_away(silent)

    for key in retrying(transition):
        signals.key_taken_over.send_robust(sender=None, key=key)


def _fenced_out(holders: Sequence[tuple[int, int]]) -> set[int]:
    """
    Put silent deliveries (message, delivery) back into the line under a raised number, and return their messages.

    One whose message somebody has locked lives, or is being settled. Locks: messages (skipping).
    """
    ids = sorted({message for message, _ in holders})
    quiet = {id for (id,) in sql.LOCK_QUIET.tuples(ids=ids)}
    # A statement of its own: what was renewed before the lock was had is seen.
    states = {
        row.id: row for row in sql.LEASE_STATES.rows(ids=ids, lease=f"{get_settings().VISIBILITY_TIMEOUT} seconds")
    }
    return set(
        _return(
            [
                _Returning(row.id, row.delivery, counted=row.started, suspect=True)
                for message, delivery in sorted(set(holders))
                if (row := states.get(message)) and row.id in quiet
                if row.delivery == delivery and row.leased and row.lapsed
            ]
        )
    )


def _return(rows: Sequence[_Returning], lost: str = queue.LOST, *, keeps_claims: bool = False) -> list[int]:
    if not rows:
        return []

    def transition() -> list[Any]:
        with transaction.atomic(using=database()):
            returned = sql.RETURN_TO_LINE.rows(
                **_arrays(rows),
                counted=[row.counted for row in rows],
                suspects=[row.suspect for row in rows],
                lost=lost,
            )
            there = {row.id for row in returned}
            rest = [row for row in rows if row.id not in there]
            marked = sql.SETTLE_MARKED.rows(**_arrays(rest), lease="0 seconds") if rest else []
            claimed = {row.id for row in (*returned, *marked) if row.event_id is not None and row.constrained}
            settled(
                [row.id for row in marked if row.constrained and row.event_id is None],
                [row.id for row in returned if row.constrained and row.event_id is None],
                failed=[row.batch_id for row in marked],
                claimed=[] if keeps_claims else [(id, delivery) for id, delivery, *_ in rows if id in claimed],
            )
            return returned

    returned = retrying(transition)
    wake.wake_after_commit((row.queue, row.priority, row.suspect, row.position) for row in returned)
    return [row.id for row in returned]


def _arrays(rows: Sequence[_Returning]) -> dict[str, list[Any]]:
    return {
        "ids": [row.id for row in rows],
        "deliveries": [row.delivery for row in rows],
        "claimed_at": [row.claimed_at for row in rows],
    }
