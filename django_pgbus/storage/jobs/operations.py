"""
The actions that an operator takes on jobs and queues, in the admin or from code.

A job that has not started is cancelled by archiving it as discarded. A running job only gets a cancel request, a flag in
its row, and its worker ends it. Whatever archives a job passes it to `end()`, which releases its slot and its keys.

An operator confirms an action on a page that may be out of date. `seen_at` is the database's time when that page was made,
and the action spares the jobs that have changed since then.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database, get_settings
from django_pgbus.storage.jobs import blocked_executions, hooks, replaced
from django_pgbus.storage.jobs import sql as jobs_sql
from django_pgbus.storage.jobs.end import end
from django_pgbus.storage.jobs.outcomes import (
    Discarded,
    DiscardedRow,
    EndedJob,
    FoundJobRow,
    ReadyRow,
    RunNow,
    notify_ready,
)
from django_pgbus.storage.jobs.recover import discard_expired, requeue
from django_pgbus.storage.jobs.sql import FIND
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.idle_transactions import atomically, idle_timeout
from django_pgbus.storage.queues import insert_sql, operation_sql, queue, stats, wake
from django_pgbus.storage.queues.queue import check_name
from django_pgbus.storage.queues.stats import Count, QueuePause
from django_pgbus.utils.reprs import check_by

MAX_CANCEL_TRIES: Final = 100  # `cancel()` tries again if a job was moving to another table, or restarting
MAX_DISCARDS_PER_TRANSACTION: Final = 500  # when discarding a job's children, or all jobs that wait for one key


def run_now(ids: Iterable[int]) -> RunNow:
    """
    Make jobs due immediately, and return the new state of each.

    A delayed job becomes ready at the back of its queue, and keeps its attempt count, error history, slot and key. A
    scheduled job that still needs a concurrency slot or a uniqueness key starts to compete for it now. Other jobs are
    left unchanged.

    Locks: delayed, blocked_executions.
    """
    requested = frozenset(ids)
    sorted_ids = sorted(requested)

    def transition() -> tuple[list[ReadyRow], set[int]]:
        # Delayed jobs go straight to their queues.
        moved: list[ReadyRow] = insert_sql.RUN_NOW.rows(ids=sorted_ids)

        # Parked jobs only become due. They are promoted if their slot or key is free.
        awaited_by_id = blocked_executions.make_due_now(sorted_ids)
        blocked_executions.promote_after_commit(awaited_by_id.values())
        return moved, set(awaited_by_id)

    moved, parked_ids = atomically(transition)
    notify_ready(moved)

    ready_ids = frozenset(row.id for row in moved)
    unchanged_ids = requested - ready_ids - parked_ids
    return RunNow(in_line=ready_ids, parked=frozenset(parked_ids), left=unchanged_ids)


def requeue_running(ids: Iterable[int], seen_at: datetime | None = None) -> list[int]:
    """
    Requeue running jobs without counting an attempt, and return their ids.

    The old run can no longer store an outcome. Its worker finds out at the next heartbeat and stops the run if it can.
    Until then, the old and the new run may overlap. Jobs claimed after `seen_at` (by the database's clock) and jobs
    with a cancel request are left unchanged. So is a started Celery task without `acks_late`, which may not run again.

    Locks: messages, semaphore_slots, uniqueness_keys.
    """
    to_requeue = set(ids)

    def transition() -> list[int]:
        while True:
            rows = operation_sql.RUNNING_AS_SEEN.rows(ids=sorted(to_requeue), seen_at=seen_at)
            with transaction.atomic(using=database()), idle_timeout():
                # With `even_running`, the new run does not start before the old one has been told to stop.
                requeued = requeue([(row.id, row.delivery, row.claimed_at) for row in rows], even_running=True)
                hooks.on_requeued_by_operator(requeued)

                # Check after the requeue, because an earlier check could miss a run that is just starting.
                refused = unrepeatable(requeued)
                if not refused:
                    return requeued

                # Undo the requeue, and repeat it without the jobs that may not run again.
                transaction.set_rollback(True, using=database())
            to_requeue.difference_update(refused)

    return retrying(transition)


def unrepeatable(ids: Collection[int]) -> set[int]:
    """Return those of the jobs that cannot be requeued, because they have started and may not run again."""
    return {id for ids_of_feature in hooks.unrepeatable(ids) for id in ids_of_feature}


def cancel(
    ids: Iterable[int], *, force: bool = False, children: bool = True, recover: bool = False, merged_calls: bool = False
) -> Discarded:
    """
    Cancel jobs: archive the waiting ones, ask the running ones to stop, and return what happened to each.

    A running job's worker is notified after the commit, and with `force` it also interrupts a sync task. The children
    of a workflow are cancelled after the commit, unless `children` is False. With `recover`, a job whose lease has
    expired is archived at once, as a worker of its queue would do.

    If a job has called restart(), its latest successor is cancelled instead, and the result lists the successor's id. With
    `merged_calls`, so is the job that runs for a debounced call, after all waiting calls of its key were merged into it.

    Locks: messages, delayed, semaphore_slots, blocked_executions, uniqueness_keys, processed_events.
    """
    target_by_id = {id: id for id in ids}  # {requested id: id of its latest known successor, or itself}
    to_cancel = sorted(target_by_id)
    archived: set[int] = set()
    asked_to_stop: set[int] = set()  # running jobs that got a cancel request

    # Each try searches one table after another, so it can miss a job that moves between them or restarts meanwhile.
    for try_number in range(MAX_CANCEL_TRIES):
        if not to_cancel:
            break

        # A debounced call must be merged with its key's other calls before it is cancelled. Looking for such calls in
        # advance would cost every cancel a statement. So the first try rolls back if it meets one, and the merge follows.
        abort_if_debounced = merged_calls and try_number == 0
        cancel_once = partial(
            _cancel_once,
            to_cancel,
            force=force,
            children=children,
            recover=recover,
            abort_if_debounced=abort_if_debounced,
        )
        archived_jobs, running_ids = retrying(cancel_once)
        archived.update(job.id for job in archived_jobs)
        asked_to_stop |= running_ids

        missed = set(to_cancel) - archived - asked_to_stop
        if not missed:
            break

        # A missed job has ended, has restarted under a new id, or has moved to a table that was already searched. Find out
        # which without locking, to avoid a needless try: inside the caller's transaction, another try locks
        # `pgbus_messages` after the other tables, which is against the lock order.
        rows = operation_sql.WAITING_OR_RUNNING.rows(ids=sorted(missed))
        moved = {row.id for row in rows if not row.has_ended}

        # A job that is in no table of unfinished jobs has ended. If it has restarted, its successor is the new target.
        successor_by_id = successors(missed - moved)
        if merged_calls:
            successor_by_id |= _merge_waiting_calls([row.id for row in rows if row.is_debounced])
        target_by_id = {id: successor_by_id.get(target, target) for id, target in target_by_id.items()}

        candidates = (moved - successor_by_id.keys()) | set(successor_by_id.values())
        to_cancel = sorted(candidates - archived - asked_to_stop)

    # With `recover`, a running job may have got a cancel request and then been archived. It counts only as archived.
    still_running = asked_to_stop - archived
    cancelled = archived | asked_to_stop
    already_ended = frozenset(id for id, target in target_by_id.items() if target not in cancelled)
    return Discarded(settled=frozenset(archived), marked=frozenset(still_running), gone=already_ended)


def _merge_waiting_calls(ids: Collection[int]) -> dict[int, int]:
    """Merge the waiting calls that share a debounce key with these jobs. Return {id: successor} for the replaced ones."""
    calls = {id: job for id in ids if (job := replaced.job_that_runs(id)) and replaced.is_debounced(job.constraints)}
    # Cancelling a job that has already run, as one that keeps failing, must not drop the calls that were made since.
    if waiting := [job for job in calls.values() if _awaits_first_run(job)]:
        hooks.merge_into_last(job.constraints for job in waiting)
    return replaced.last_successors(calls)


def _awaits_first_run(job: FoundJobRow) -> bool:
    return job.state in ("ready", "delayed", "parked") and not job.attempts and job.note != "snoozed"


def successors(ids: Collection[int]) -> dict[int, int]:
    """Return {id: id of its latest successor} for the jobs that have called restart(), which enqueues a successor."""
    if not ids:
        return {}

    successor_by_id: dict[int, int] = {}
    for successors_of_feature in hooks.successors(ids):
        successor_by_id |= successors_of_feature
    return successor_by_id


def _cancel_once(
    sorted_ids: list[int], *, force: bool, children: bool, recover: bool, abort_if_debounced: bool
) -> tuple[list[EndedJob], set[int]]:
    """
    Make one try of `cancel()`. Return the jobs that were archived, and the ids of those that got a cancel request.

    The tables are searched in the lock order: ready and running jobs, then delayed jobs, then parked jobs. With
    `abort_if_debounced`, nothing changes if one of the waiting jobs is a debounced call.
    """
    with transaction.atomic(using=database()), idle_timeout():
        jobs = [EndedJob.from_row(row) for row in operation_sql.DISCARD_READY.rows(ids=sorted_ids)]
        running_ids: set[int] = set()

        def not_found() -> list[int]:
            return sorted(set(sorted_ids) - running_ids - {job.id for job in jobs})

        if other_ids := not_found():
            running_ids.update(row.id for row in operation_sql.REQUEST_CANCEL.rows(ids=other_ids))
        if running_ids:
            if force:
                operation_sql.REQUEST_INTERRUPT.execute(ids=sorted(running_ids))
            if recover:  # The worker of a job whose lease has expired may never answer, so archive that job here.
                jobs += discard_expired(sorted(running_ids), get_settings().VISIBILITY_TIMEOUT)
            # The notification names no job. It makes the workers look for cancel requests.
            wake.once_committed(lambda: wake.notify([wake.CANCELLED]))
            if children:
                hooks.on_cancel_requested(running_ids, force=force)

        if other_ids := not_found():
            jobs += map(EndedJob.from_row, operation_sql.DISCARD_DELAYED.rows(ids=other_ids))
        if other_ids := not_found():
            # Free the slots of the jobs archived so far, because slots must be locked before parked jobs.
            hooks.before_cancel_parked(jobs)
            jobs += blocked_executions.discard(other_ids)

        if abort_if_debounced and any(replaced.is_debounced(job.rules) for job in jobs):
            transaction.set_rollback(True, using=database())
            return [], set()

        # `end()` cancels the children of each job that has `is_parent`. With `children=False`, clear the flag to keep them.
        end(replace(job, is_parent=children, force=force) if job.is_parent else job for job in jobs)
        return jobs, running_ids


def cancel_queued(ids: Iterable[int]) -> list[int]:
    """
    Archive ready and delayed jobs as discarded, and return their ids. Running and parked jobs are left unchanged.

    Locks: messages, delayed, semaphore_slots, uniqueness_keys, processed_events.
    """
    sorted_ids = sorted(set(ids))

    def transition() -> list[int]:
        discarded: list[DiscardedRow] = operation_sql.DISCARD_READY.rows(ids=sorted_ids)
        discarded += operation_sql.DISCARD_DELAYED.rows(ids=sorted_ids)

        end(map(EndedJob.from_row, discarded))
        return sorted(row.id for row in discarded)

    return atomically(transition)


def discard_dead(ids: Iterable[int]) -> list[int]:
    """Archive dead letters as discarded, and return the ids of those that existed. Locks: dead_letters, semaphore_slots."""
    sorted_ids = sorted(set(ids))

    def transition() -> list[int]:
        rows = operation_sql.DISCARD_DEAD.rows(ids=sorted_ids)

        # The dead letter of an ordered job may have kept its slot, to block the later jobs of its concurrency key. Despite
        # its name, the hook only frees the slots of the jobs that it is given.
        slot_holders = [EndedJob(row.id, "discarded", constrained=True) for row in rows if row.holds_slot]
        if slot_holders:
            hooks.before_cancel_parked(slot_holders)

        # Only a job's children and the jobs registered with on_cancel() are left to handle. When the job became a dead
        # letter, it released everything else and its batch counted it.
        end(
            EndedJob(row.id, "discarded", is_parent=row.is_parent, has_compensations=row.has_compensations)
            for row in rows
        )
        return [row.id for row in rows]

    return atomically(transition)


def discard_if_halting(id: int) -> bool:
    """Discard a dead letter if it halts its key, and return whether it did. Locks: dead_letters, semaphore_slots."""
    job = replaced.job_that_runs(id)
    if job is None or job.state != "dead" or not operation_sql.HELD_SLOT.rows(id=job.id):
        return False
    return bool(discard_dead([job.id]))


def find(id: int) -> FoundJobRow | None:
    """Return a job's state and columns from whichever table holds it, or None if the job does not exist."""
    row: FoundJobRow | None = FIND.row(id=id)
    return row


def find_result(id: int) -> FoundJobRow | None:
    """Return the row for a job's `TaskResult`. A merged debounced call keeps its id, but has its successor's state."""
    job: Any = replaced.job_that_runs(id)
    return job if job is None or job.id == id else job._replace(id=id)  # type: ignore[no-any-return]


def pause_queue(name: str, by: str = "", *, until: datetime | timedelta | None = None) -> None:
    """
    Pause a queue, so that workers stop claiming from it within a second. Running jobs finish.

    With `until`, an aware datetime or a timedelta, the pause ends by itself. It never shortens a pause that is already in
    effect. Without `until`, the pause lasts until resume_queue(). `by` is shown in the admin.

    Locks: queue_states.
    """
    check_by(by)
    ends_at = None
    if until is None:
        queue.pause(name, by)
    else:
        ends_at = queue.pause_until(name, until, by)
        if ends_at is None:  # `until` has passed, or the queue is already paused for longer.
            return

    # The notification makes the workers read the queue's new state.
    wake.once_committed(lambda: wake.notify([["queue", name]]))
    signals.queue_paused.send_robust(sender=None, queue=name, by=by, until=ends_at)


def replace_pause(
    name: str, by: str, until: datetime | timedelta | None
) -> tuple[QueuePause | None, QueuePause | None]:
    """
    Pause a queue like pause_queue(), but replace the end of a pause that is in effect, even with an earlier one.

    Return (old pause, new pause). If `until` is in the past, nothing changes and the new pause is None.

    Locks: queue_states.
    """
    with transaction.atomic(using=database()), idle_timeout():
        # The lock keeps others from changing the pause between the two readings.
        operation_sql.LOCK_QUEUE_STATE.execute(queue=check_name(name))
        before = stats.pauses().queues.get(name)

        if before and until is not None:
            queue.resume(name)  # pause_queue() alone would not shorten the current pause.
        pause_queue(name, by, until=until)

        after = stats.pauses().queues.get(name)
        if after is None:  # `until` has passed: restore the previous pause.
            transaction.set_rollback(True, using=database())
    return before, after


def resume_queue(name: str, by: str = "") -> bool:
    """Resume a queue, and return True if it was paused. Locks: queue_states."""
    check_by(by)
    was_paused = queue.resume(name)

    # The notification makes the workers read the queue's new state.
    wake.once_committed(lambda: wake.notify([["queue", name]]))
    signals.queue_resumed.send_robust(sender=None, queue=name, by=by)
    return was_paused


# --- Purge a queue: discard the jobs that were ready or delayed when the operator confirmed -----------------
# Running jobs, parked jobs and dead letters are left unchanged. Discarding a job frees its concurrency slot and uniqueness
# key, so a parked job can become ready during a purge. It is not discarded.

MAX_COUNTED_ROWS: Final = 100_000  # the rows that `queue_contents()` reads in each table
JOBS_PER_TRANSACTION: Final = 1_000  # the jobs that `purge_queue()` discards at a time


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueContents:
    """The number of unfinished jobs in a queue at `seen_at`, by the database's clock."""

    queue: str
    seen_at: datetime
    ready: Count
    delayed: Count
    running: Count
    parked: Count

    @property
    def purgeable(self) -> Count:
        """Return the number of jobs that a purge would discard."""
        return self.ready + self.delayed


@dataclass(frozen=True, slots=True, kw_only=True)
class PurgedBatch:
    """One transaction of a purge. `found` has the ids in ascending order, and `discarded` those that were still waiting."""

    found: Sequence[int]
    discarded: Sequence[int]


def queue_contents(queue: str) -> QueueContents:
    """Count the unfinished jobs of a queue, using one query. Raise InvalidQueue if the name is invalid."""
    row = jobs_sql.CONTENTS.row(queue=check_name(queue), limit=MAX_COUNTED_ROWS)

    # `queued` counts ready and running jobs together. The statement reads one row beyond the limit, to show that there are
    # more, and `min()` leaves that row out.
    ready = min(row.queued, MAX_COUNTED_ROWS) - min(row.running, MAX_COUNTED_ROWS)
    return QueueContents(
        queue=queue,
        seen_at=row.now,
        ready=Count(ready, more=row.queued > MAX_COUNTED_ROWS),
        delayed=Count.capped(row.delayed, MAX_COUNTED_ROWS),
        running=Count(row.running),
        parked=Count.capped(row.parked, MAX_COUNTED_ROWS),
    )


def purge_queue(
    queue: str, seen_at: datetime, *, after: int = 0, record: Callable[[Sequence[int]], None] | None = None
) -> Iterator[PurgedBatch]:
    """
    Discard the jobs that were ready or delayed at `seen_at`, in id order, and yield after each transaction.

    The caller may stop at any time, and continue later by passing the last id found as `after`. `record` is called with
    the discarded ids inside each transaction, so that a log that it writes always matches the changes.
    """
    check_name(queue)

    def discard(ids: Sequence[int]) -> list[int]:
        with transaction.atomic(using=database()), idle_timeout():
            discarded = cancel_queued(ids)
            if discarded and record is not None:
                record(discarded)
            return discarded

    while rows := jobs_sql.FIND_PURGEABLE.rows(queue=queue, seen_at=seen_at, after=after, limit=JOBS_PER_TRANSACTION):
        found_ids = [row.id for row in rows]
        discarded_ids = retrying(partial(discard, found_ids))

        # `discard()` handles ready jobs first and delayed jobs second, so it misses a job that becomes ready in between.
        # The second try needs its own transaction to keep the lock order.
        if missed_ids := sorted(set(found_ids) - set(discarded_ids)):
            discarded_ids += retrying(partial(discard, missed_ids))

        after = found_ids[-1]
        yield PurgedBatch(found=found_ids, discarded=sorted(discarded_ids))
