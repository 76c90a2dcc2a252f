"""The actions that an operator takes on jobs and queues, in the admin or from code."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.jobs import hooks
from django_pgbus.jobs.end import end
from django_pgbus.jobs.outcomes import Discarded, DiscardedRow, EndedJob, FoundJobRow, ReadyRow, RunNow, notify_ready
from django_pgbus.jobs.recover import requeue
from django_pgbus.jobs.sql import FIND
from django_pgbus.postgres import retrying
from django_pgbus.queues import queue, sql, wake

MAX_CANCEL_TRIES: Final = 3  # a try misses a job that is moving to another table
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
            return moved, {id for due in hooks.make_due_now(wanted) for id in due}

    moved, candidates = retrying(transition)
    notify_ready(moved)
    in_line = frozenset(row.id for row in moved)
    return RunNow(in_line=in_line, parked=frozenset(candidates), left=asked - in_line - candidates)


def requeue_running(ids: Iterable[int], seen_at: datetime | None = None) -> list[int]:
    """
    Take jobs away from their workers, requeue them without counting an attempt, and return their ids.

    The old run can no longer store an outcome. Its worker finds out at the next heartbeat and stops the run if it can.
    Until then, the old and the new run may overlap. Jobs claimed after `seen_at` (by the database's clock) and jobs
    with a discard request are left unchanged.

    Locks: messages, semaphore_slots, uniqueness_keys.
    """
    rows = retrying(lambda: sql.RUNNING_AS_SEEN.rows(ids=sorted(set(ids)), seen_at=seen_at))
    return requeue([(row.id, row.delivery, row.claimed_at) for row in rows], even_running=True)


def cancel(ids: Iterable[int], *, force: bool = False, children: bool = True) -> Discarded:
    """
    Archive waiting jobs as discarded, ask running jobs to stop, and report what happened to each.

    A running job's worker is notified after the commit, and with `force` it also interrupts a sync task. It then stores
    the outcome `Cancelled`. The children of a workflow are cancelled after the commit, unless `children` is False.

    Locks: messages, delayed, semaphore_slots, blocked_executions, uniqueness_keys, processed_events.
    """
    asked = frozenset(ids)
    wanted = sorted(asked)
    ended: set[int] = set()
    marked: set[int] = set()
    for _ in range(MAX_CANCEL_TRIES):
        if not wanted:
            break
        jobs, running = retrying(partial(_cancel_once, wanted, force=force, children=children))
        ended.update(job.id for job in jobs)
        marked |= running
        if wanted := sorted(asked - ended - marked):
            # Some jobs were not found. Check without locking whether they have just moved to another table, and retry
            # only those. A retry locks `pgbus_messages` after other tables, against the lock order, so it runs only when
            # needed.
            wanted = [row.id for row in sql.WAITING_OR_RUNNING.rows(ids=wanted)]
    return Discarded(settled=frozenset(ended), marked=frozenset(marked - ended), gone=asked - ended - marked)


def _cancel_once(wanted: list[int], *, force: bool, children: bool) -> tuple[list[EndedJob], set[int]]:
    """Return the waiting jobs that were archived, and the ids of the running jobs that got a cancel request."""
    with transaction.atomic(using=database()):
        jobs = list(map(EndedJob.from_row, sql.DISCARD_READY.rows(ids=wanted)))
        if marked := {row.id for row in sql.MARK_DISCARD.rows(ids=wanted)}:
            if force:
                sql.MARK_INTERRUPT.count(ids=sorted(marked))
            wake.once_committed(lambda: wake.notify([wake.CANCELLED]))
            if children:
                hooks.on_cancel_requested(marked, force=force)
        if rest := [id for id in wanted if id not in marked]:
            jobs += map(EndedJob.from_row, sql.DISCARD_DELAYED.rows(ids=rest))
            jobs += [job for parked in hooks.cancel_parked(rest, jobs) for job in parked]
        end(replace(job, is_parent=children, force=force) if job.is_parent else job for job in jobs)
        return jobs, marked


def cancel_queued(ids: Iterable[int]) -> list[int]:
    """
    Archive ready and delayed jobs as discarded, and return their ids. Running and parked jobs are left unchanged.

    Locks: messages, delayed, semaphore_slots, uniqueness_keys, processed_events.
    """
    wanted = sorted(set(ids))

    def transition() -> list[int]:
        with transaction.atomic(using=database()):
            gone: list[DiscardedRow] = sql.DISCARD_READY.rows(ids=wanted) + sql.DISCARD_DELAYED.rows(ids=wanted)
            end(map(EndedJob.from_row, gone))
            return sorted(row.id for row in gone)

    return retrying(transition)


def discard_dead(ids: Iterable[int]) -> list[int]:
    """Archive dead letters as discarded, and return the ids of those that existed. Locks: dead_letters."""
    wanted = sorted(set(ids))
    rows = retrying(lambda: sql.DISCARD_DEAD.rows(ids=wanted))
    # A dead letter has already released what it held, and its batch has counted it.
    end(EndedJob(row.id, "discarded", is_parent=row.is_parent) for row in rows)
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
