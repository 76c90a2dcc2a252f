"""The actions that an operator takes on jobs and queues, in the admin or from code."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import datetime, timedelta
from typing import Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.batches import counts
from django_pgbus.conf import database
from django_pgbus.events import claims
from django_pgbus.jobs.outcomes import Discarded, DiscardedRow, FoundJobRow, ReadyRow, RunNow, notify_ready
from django_pgbus.jobs.recover import _free_slots, requeue
from django_pgbus.jobs.sql import FIND
from django_pgbus.limits import parked
from django_pgbus.limits.concurrency import slots
from django_pgbus.limits.promoting import let_in_after_commit
from django_pgbus.limits.uniqueness import keys
from django_pgbus.postgres import retrying
from django_pgbus.postgres.keys import stored
from django_pgbus.queues import queue, sql, wake
from django_pgbus.workflows import store

MAX_SLOTS_PER_RELEASE: Final = 10_000  # the most concurrency slots that one call frees for a key
MAX_DISCARDS_PER_TRANSACTION: Final = 500  # when discarding a workflow's children, or all jobs that wait for one key


def run_now(ids: Iterable[int]) -> RunNow:
    """
    Make jobs due immediately, and report the new state of each.

    A delayed job becomes ready at the back of its queue, and keeps its attempt count, error history, slot and key. A
    scheduled job that still needs a concurrency slot or a uniqueness key starts to compete for it now. Other jobs are
    left unchanged.

    Locks: delayed, blocked_executions.
    """
    asked = frozenset(ids)
    wanted = sorted(asked)

    def transition() -> tuple[list[ReadyRow], set[int]]:
        with transaction.atomic(using=database()):
            moved: list[ReadyRow] = sql.RUN_NOW.rows(ids=wanted)
            candidates, semaphores, unique_keys = parked.make_due_now(wanted)
            let_in_after_commit(semaphores, unique_keys)
            return moved, candidates

    moved, candidates = retrying(transition)
    notify_ready(moved)
    in_line = frozenset(row.id for row in moved)
    return RunNow(in_line=in_line, parked=frozenset(candidates), left=asked - in_line - candidates)


def hand_back_running(ids: Iterable[int], seen_at: datetime | None = None) -> list[int]:
    """
    Take jobs away from their workers, requeue them without counting an attempt, and return their ids.

    The old run can no longer store an outcome. Its worker finds out at the next heartbeat and stops the run if it can.
    Until then, the old and the new run may overlap. Jobs claimed after `seen_at` (by the database's clock) and jobs
    with a discard request are left unchanged.

    Locks: messages, semaphore_slots, uniqueness_keys.
    """
    rows = retrying(lambda: sql.RUNNING_AS_SEEN.rows(ids=sorted(set(ids)), seen_at=seen_at))
    return requeue([(row.id, row.delivery, row.claimed_at) for row in rows], even_running=True)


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


def discard(ids: Iterable[int], *, force: bool = False) -> Discarded:
    """
    Archive waiting jobs as discarded, request a discard for running jobs, and report what happened to each.

    A running job's worker is notified after the commit, and with `force` it also interrupts a sync task. If a job moves
    to another table during the call, the discard is tried again. The children of a workflow are cancelled after the commit.

    Locks: messages, delayed, semaphore_slots, blocked_executions, uniqueness_keys, processed_events.
    """
    outcome, parents = _discard(ids, force=force)
    # A running job may have committed its children while the request waited for its row, so check all of them.
    cancel_children_after_commit(parents | outcome.marked, force=force)
    return outcome


def cancel_children_after_commit(parents: Collection[int], *, force: bool = False) -> None:
    """
    Cancel the descendants of these jobs after the caller's transaction commits, or now if there is none.

    Locking the children in that transaction would break the lock order. If the process dies first, a sweep cancels them.

    Locks: none.
    """
    if parents:
        wake.once_committed(lambda: cancel_children(parents, force=force))


def cancel_children(parents: Iterable[int], *, force: bool = False) -> int:
    """
    Cancel the children that these jobs wait for, their children and so on, and return how many were cancelled.

    Each chunk of jobs is discarded in a separate transaction.

    Locks: messages, delayed, semaphore_slots, blocked_executions, uniqueness_keys, processed_events.
    """
    count, pending = 0, [list(parents)]
    while pending:
        ids = store.of_parents(pending.pop())
        for start in range(0, len(ids), MAX_DISCARDS_PER_TRANSACTION):
            chunk = ids[start : start + MAX_DISCARDS_PER_TRANSACTION]
            outcome, _ = _discard(chunk, force=force)
            count += len(outcome.settled) + len(outcome.marked)
            pending.append(chunk)
    return count


def _discard(ids: Iterable[int], *, force: bool) -> tuple[Discarded, set[int]]:
    """Discard jobs without their children. Also return the ids of the archived jobs that have children."""
    asked = frozenset(ids)
    wanted = sorted(asked)
    gone: set[int] = set()
    marked: set[int] = set()
    parents: set[int] = set()
    for _ in range(3):
        if not wanted:
            break
        now_gone, now_marked, now_parents = retrying(lambda: _discard_once(wanted, force=force))  # noqa: B023
        gone |= now_gone
        marked |= now_marked
        parents |= now_parents
        if wanted := sorted(asked - gone - marked):
            # Some jobs were not found. Check without locking whether they have just moved to another table, and retry
            # only those. A retry locks `pgbus_messages` after other tables, against the lock order, so it runs only when
            # needed.
            wanted = [row.id for row in sql.WAITING_OR_RUNNING.rows(ids=wanted)]
    if marked:
        wake.once_committed(lambda: wake.notify([wake.CANCELLED]))
    return Discarded(settled=frozenset(gone), marked=frozenset(marked - gone), gone=asked - gone - marked), parents


def _discard_once(wanted: list[int], *, force: bool) -> tuple[set[int], set[int], set[int]]:
    with transaction.atomic(using=database()):
        waiting: list[DiscardedRow] = sql.DISCARD_READY.rows(ids=wanted)
        marked = {row.id for row in sql.MARK_DISCARD.rows(ids=wanted)}
        if force and marked:
            sql.MARK_INTERRUPT.count(ids=sorted(marked))
        if rest := [id for id in wanted if id not in marked]:
            waiting += sql.DISCARD_DELAYED.rows(ids=rest)
        constrained = sorted(row.id for row in waiting if row.constrained)
        freed = slots.free(constrained)
        discarded, parents = parked.discard(rest)
        freed += slots.free(sorted(discarded))  # A job keeps its slot while it waits for a rate limit.
        batches = [*(row.batch_id for row in waiting), *discarded.values()]
        unique_keys = keys.free(sorted([*constrained, *discarded]))
        claims.release([(row.id, row.delivery) for row in waiting if row.event_id is not None and row.constrained])
        let_in_after_commit(freed, unique_keys, counts.settled(failed=batches))
        parents += [row.id for row in waiting if row.is_parent]
        return {*(row.id for row in waiting), *discarded}, marked, set(parents)


def discard_queued(ids: Iterable[int]) -> list[int]:
    """
    Archive ready and delayed jobs as discarded, and return their ids. Running and parked jobs are left unchanged.

    Locks: messages, delayed, semaphore_slots, uniqueness_keys, processed_events.
    """
    wanted = sorted(set(ids))

    def transition() -> list[int]:
        with transaction.atomic(using=database()):
            gone: list[DiscardedRow] = sql.DISCARD_READY.rows(ids=wanted) + sql.DISCARD_DELAYED.rows(ids=wanted)
            constrained = sorted(row.id for row in gone if row.constrained)
            freed, unique_keys = slots.free(constrained), keys.free(constrained)
            claims.release([(row.id, row.delivery) for row in gone if row.event_id is not None and row.constrained])
            let_in_after_commit(freed, unique_keys, counts.settled(failed=[row.batch_id for row in gone]))
            cancel_children_after_commit([row.id for row in gone if row.is_parent])
            return sorted(row.id for row in gone)

    return retrying(transition)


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
            ids = parked.of_key(waits_for, stored(key), highest, MAX_DISCARDS_PER_TRANSACTION, seen_at)
            gone, parents = parked.discard(ids)
            cancel_children_after_commit(parents)
            freed = slots.free(sorted(gone)) if waits_for == "rate" else []
            let_in_after_commit(freed, keys.free(sorted(gone)), counts.settled(failed=gone.values()))
            return len(gone)

    total = 0
    while count := retrying(transition):
        total += count
    return total


def discard_dead(ids: Iterable[int]) -> list[int]:
    """Archive dead letters as discarded, and return the ids of those that existed. Locks: dead_letters."""
    wanted = sorted(set(ids))
    rows = retrying(lambda: sql.DISCARD_DEAD.rows(ids=wanted))
    cancel_children_after_commit([row.id for row in rows if row.is_parent])
    return [row.id for row in rows]


def find(id: int) -> FoundJobRow | None:
    """Return a job's state and columns from whichever table holds it, or None if the job does not exist."""
    row: FoundJobRow | None = FIND.row(id=id)
    return row


def pause_queue(name: str, by: str = "", *, until: datetime | timedelta | None = None) -> None:
    """
    Pause a queue, so that workers stop claiming from it within a second. Running jobs finish.

    With `until`, an aware datetime or a timedelta, the pause ends by itself. It never shortens a pause that is already in
    effect. Without `until`, the pause lasts until resume_queue(). `by` is shown in the admin.

    Locks: queue_states.
    """
    ends = None
    if until is None:
        queue.pause(name, by)
    elif (ends := queue.pause_until(name, until, by)) is None:
        return
    wake.once_committed(lambda: wake.notify([["queue", name]]))
    signals.queue_paused.send_robust(sender=None, queue=name, by=by, until=ends)


def resume_queue(name: str, by: str = "") -> bool:
    """Resume a queue, and return True if it was paused. Locks: queue_states."""
    was_paused = queue.resume(name)
    wake.once_committed(lambda: wake.notify([["queue", name]]))
    signals.queue_resumed.send_robust(sender=None, queue=name, by=by)
    return was_paused
