"""
Make jobs ready again: delayed jobs that are due, and claimed jobs whose worker stored no outcome.

A claimed job is requeued in these situations:

    Its worker gives it up, as at a shutdown    requeue_held(), requeue_uncontested()    uses no attempt
    An operator or a repair requeues it         requeue()                                uses no attempt
    Its process has died                        reap(), called by the supervisor         may use an attempt
    Its lease has expired                       requeue_expired(), requeue_holders()     may use an attempt

A job with a cancel request is archived as discarded instead.

If a job is requeued before it runs, a start that its claim has recorded in advance must be undone (see
`storage/queues/start_marks.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from django_pgbus.conf import get_settings
from django_pgbus.storage.jobs import blocked_executions
from django_pgbus.storage.jobs.end import end
from django_pgbus.storage.jobs.outcomes import (
    DiscardedRow,
    EndedJob,
    FoundJobRow,
    HeldMessage,
    LeaseStateRow,
    ReadyRow,
    RequeuedRow,
    notify_ready,
)
from django_pgbus.storage.jobs.sql import FIND, FIND_MANY
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.idle_transactions import atomically
from django_pgbus.storage.postgres.timeouts import all_or_each, set_lock_timeout
from django_pgbus.storage.postgres.values import numbers
from django_pgbus.storage.queues import lease_sql, queue, start_marks, wake
from django_pgbus.storage.queues.message import Delivery, DeliveryIdentity, Level, identity_of

# Callbacks that send `task_discarded` for a cancelled job which this module has archived instead of requeueing it. They run
# after the commit. Their argument has `started=True` if the job's run was cut off by a crash or an expired lease.
on_discarded: Final[list[Callable[[Delivery], None]]] = []


class RequeueRequest(NamedTuple):
    """A claimed job to requeue. `claimed_at` may be None if this transaction has read and locked the job's row."""

    id: int
    delivery: int  # the delivery number
    claimed_at: int | None = None
    counted: bool = False  # whether the run counts as an attempt
    suspect: bool = False  # whether the job may have caused a crash, and so must be rerun in isolation
    never_ran: bool = False  # whether the run certainly never began
    undo_start_mark: bool = False  # whether to undo the start that the claim has recorded; only if `never_ran`
    keeps_position: bool = False  # whether the job stays where it is in its queue; not with `suspect`


def move_due(queues: Sequence[str]) -> list[tuple[str, int, bool, int]]:
    """
    Make due jobs ready, and return (queue, priority, suspect, position) for each delayed job that was moved.

    Parked jobs whose time has come start to compete for their concurrency slot or uniqueness key. Each of the two steps runs
    in a separate transaction.

    Locks: delayed (skipping), blocked_executions (skipping).
    """
    moved = retrying(lambda: queue.move_due(queues))

    awaited_keys = blocked_executions.make_due(queues)
    blocked_executions.promote_after_commit(awaited_keys)
    return moved


def requeue(
    identities: Iterable[DeliveryIdentity | tuple[int, int]],
    *,
    even_running: bool = False,
    never_ran: Container[int] = (),
    undo_start_marks: Container[int] = (),
    keep_positions: Container[int] = (),
) -> list[int]:
    """
    Requeue claimed jobs without counting an attempt, and return the ids of those that were still leased.

    identities: the deliveries to end, each as (job id, delivery number, claim time). A pair without the
        time matches any claim with that delivery number, so workers must pass all three.
    even_running: whether the jobs may still be running. Idempotent handlers then keep their event claims until those
        expire, so that a second run does not start before the first has been told to stop.
    never_ran: the ids of jobs whose run certainly never began.
    undo_start_marks: like `never_ran`, but also undo these jobs' start marks (see `storage/queues/start_marks.py`).
    keep_positions: the ids of jobs that stay where they are in their queues. The others go to the end.

    A cancelled job is archived instead. It gets no start time if it never ran.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    requests = []
    for identity in identities:
        request = RequeueRequest(*identity)._replace(keeps_position=identity[0] in keep_positions)
        if request.id in undo_start_marks:
            request = request._replace(never_ran=True, undo_start_mark=True)
        elif request.id in never_ran:
            request = request._replace(never_ran=True)
        requests.append(request)
    return requeue_runs(requests, keeps_event_claims=even_running)


def requeue_held(deliveries: Sequence[Delivery], keep_positions: Container[int] = ()) -> list[int]:
    """Requeue jobs that this process has claimed, without counting an attempt. Return the ids that were requeued."""
    never_ran = {job.id for job in deliveries if not job.started}
    with_unused_start_mark = {job.id for job in deliveries if not job.started and start_marks.is_marked(job)}

    identities = [identity_of(job) for job in deliveries]
    return requeue(
        identities, never_ran=never_ran, undo_start_marks=with_unused_start_mark, keep_positions=keep_positions
    )


def requeue_uncontested(
    deliveries: Sequence[Delivery], keep_positions: Container[int] = ()
) -> tuple[list[int], list[Delivery]]:
    """
    Requeue claimed jobs without counting an attempt, skipping those that another transaction has locked.

    Return the requeued ids and the skipped jobs. A worker must not wait for an application's transaction, so it tries
    the skipped jobs again later.

    Locks: messages (skipping), semaphore_slots, uniqueness_keys, processed_events.
    """

    def transition(subset: Sequence[Delivery], lock_timeout: str | None) -> tuple[list[int], list[Delivery]]:
        # A locked job is skipped at once. The timeout is for the other rows that a requeue locks, such as a slot.
        set_lock_timeout(lock_timeout)
        locked_elsewhere = _find_locked_elsewhere(subset)
        requeued_ids = requeue_held([job for job in subset if job not in locked_elsewhere], keep_positions)
        return requeued_ids, list(locked_elsewhere)

    requeued: list[int] = []
    skipped: list[Delivery] = []

    for subset, result in all_or_each(deliveries, transition):
        if result is None:  # The transaction timed out on a lock.
            skipped += subset
        else:
            ids, locked_elsewhere = result
            requeued += ids
            skipped += locked_elsewhere
    return requeued, skipped


def _find_locked_elsewhere(deliveries: Sequence[Delivery]) -> set[Delivery]:
    """
    Try to lock the rows of the jobs that are still leased, and return the jobs that another transaction has locked.

    Locks: messages (skipping).
    """
    # The locking statement omits a row that is gone just as it omits a locked one. So first find the jobs that are still
    # leased under these claims.
    rows = lease_sql.LEASES.rows(ids=[job.id for job in deliveries])
    leased_identities = {(row.id, row.delivery, row.claimed_at) for row in rows if row.leased}
    leased = [job for job in deliveries if identity_of(job) in leased_identities]

    locked_here = {id for (id,) in lease_sql.LOCK_UNLESS_LOCKED.tuples(ids=[job.id for job in leased])}
    return {job for job in leased if job.id not in locked_here}


def reap(held: Iterable[HeldMessage]) -> list[int]:
    """
    Requeue the jobs that a dead worker process had claimed (`held`), and return the ids of those that were requeued.

    Jobs that were running, or may have been, are marked as suspects (possible causes of the crash) and are rerun in
    isolation. A job that had started is charged an attempt. If one of the running jobs was already a suspect, only that
    job is charged, since it probably caused the crash.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    held = sorted(held, key=lambda job: job.id)

    started = [job for job in held if job.started]
    running_suspects = [job for job in started if job.suspect and job.may_have_been_running]
    charged = running_suspects if running_suspects else started
    charged_ids = {job.id for job in charged}

    requests = [
        RequeueRequest(
            job.id,
            job.delivery,
            job.claimed_at,
            counted=job.started and job.id in charged_ids,
            suspect=job.may_have_been_running,
            never_ran=job.never_ran,
            undo_start_mark=job.never_ran,
        )
        for job in held
    ]
    return requeue_runs(requests)


def find_claim(id: int, delivery: int, claimed_at: int | None) -> Delivery | None:
    """Return the job if it still runs with this delivery number and claim time. A time of None matches any."""
    row: FoundJobRow | None = FIND.row(id=id)
    if row is None or row.state != "running" or row.delivery != delivery:
        return None

    # FIND returns neither the claim time in microseconds, as a `Delivery` has it, nor the attempts including this run.
    lease = lease_sql.LEASES.row(ids=[id])
    state = lease_sql.LEASE_STATES.row(ids=[id], lease="0 seconds")  # Only `attempts` is read, so any length will do.
    if lease is None or state is None:  # The job has left its queue since the first query.
        return None

    # After a failover that lost commits, another claim can have the same delivery number. Its time tells it apart.
    if claimed_at is not None and claimed_at != lease.claimed_at:
        return None
    return _as_delivery(id, row, state.attempts, lease.claimed_at)


def read_archived(ids: Iterable[int]) -> list[Delivery]:
    """Return archived jobs as signals describe them, except those that have been deleted."""
    rows = sorted(FIND_MANY.rows(ids=numbers(ids)), key=lambda row: row.id)
    return [_as_delivery(row.id, row, row.attempts, claimed_at=0) for row in rows]  # An archived job has no claim.


def _report_discarded(id: int, *, was_cut_off: bool) -> None:
    """
    Read a cancelled job from the archive, and pass it to the `on_discarded` callbacks, which send `task_discarded`.

    `was_cut_off` says that a crash or an expired lease has ended the job's run, which so could not tell its middleware.
    """
    for delivery in read_archived([id]):
        delivery.started = was_cut_off  # The callbacks read `was_cut_off` from this field.
        for report in on_discarded:
            report(delivery)


def _report_after_commit(row: DiscardedRow, *, was_cut_off: bool) -> None:
    """After the commit, have `task_discarded` sent for a cancelled job that was just archived."""
    wake.once_committed(lambda: _report_discarded(row.id, was_cut_off=was_cut_off))


def _as_delivery(id: int, row: FoundJobRow, attempts: int, claimed_at: int) -> Delivery:
    """Build a `Delivery` for a job that this process has not claimed. The fields that the stored row lacks are zero."""
    return Delivery(
        position=0,
        id=id,
        level=Level(row.queue, row.priority),
        delivery=row.delivery,
        attempts=attempts,
        task=row.task,
        backend=row.backend,
        payload=row.payload,
        errors=row.errors,
        enqueued_at=row.enqueued_at,
        confirmed_at=0.0,  # This process has never confirmed a lease on the job.
        claimed_at=claimed_at,
        constraints=row.constraints,
        batch=row.batch_id,
        event=row.event_id,
        topic=row.topic,
    )


def requeue_expired(ids: Iterable[int], lease: float) -> list[int]:
    """
    Requeue jobs whose leases have expired, mark them to be rerun in isolation, and return their ids.

    Each lease is checked again under the row lock, so a job that was renewed meanwhile is left alone. A requeued job
    keeps its slot and its keys. `lease` is the length of a lease in seconds.

    Locks: messages (skipping).
    """
    sorted_ids = sorted(set(ids))
    if not sorted_ids:
        return []

    def transition() -> list[ReadyRow]:
        # `lost` is the message of the error that is stored for a run that counts as an attempt.
        requeued: list[ReadyRow] = lease_sql.REQUEUE_EXPIRED.rows(
            ids=sorted_ids, lease=f"{lease} seconds", lost=queue.WORKER_LOST_MESSAGE
        )

        # The statement leaves cancelled jobs alone, so archive those now.
        requeued_ids = {row.id for row in requeued}
        other_ids = [id for id in sorted_ids if id not in requeued_ids]
        if other_ids:
            end(discard_expired(other_ids, lease))
        return requeued

    requeued = atomically(transition)
    notify_ready(requeued)
    return [row.id for row in requeued]


def discard_expired(ids: list[int], lease: float) -> list[EndedJob]:
    """
    Archive those of the jobs that are cancelled and whose leases have expired. The caller passes them to `end()`.

    `lease` is the length of a lease in seconds.

    Locks: messages (skipping).
    """
    # NULL matches any delivery number and claim time, but only if the lease has expired. `never_ran` is empty because
    # nothing is known about these runs, so each job is archived with its claim time as its start.
    any_claim = [None] * len(ids)
    archived = lease_sql.DISCARD_CLAIMED.rows(
        ids=ids, deliveries=any_claim, claimed_at=any_claim, never_ran=[], lease=f"{lease} seconds"
    )

    for row in archived:
        _report_after_commit(row, was_cut_off=True)
    return [EndedJob.from_row(row) for row in archived]


def requeue_holders(holders: Sequence[tuple[int, int]]) -> set[int]:
    """
    Requeue those of the given (job id, delivery number) pairs whose lease has expired, and return their job ids.

    The `holders` hold a uniqueness key or an event claim that the caller wants to take over. Requeueing increments the
    delivery number, so the old worker can no longer store an outcome. A locked row is skipped, because its worker is alive
    or the job's outcome is being stored.

    Locks: messages (skipping).
    """
    locked_here, states = lock_lease_states(sorted({id for id, _delivery in holders}))

    expired = []
    for row in sorted(states, key=lambda row: row.id):
        is_same_claim = row.leased and (row.id, row.delivery) in holders
        if row.id in locked_here and is_same_claim and row.lease_expired:
            # As after a crash, a run that had started uses an attempt, and the job is rerun in isolation.
            expired.append(RequeueRequest(row.id, row.delivery, counted=row.started, suspect=True))
    return set(requeue_runs(expired))


def lock_lease_states(ids: Sequence[int]) -> tuple[set[int], list[LeaseStateRow]]:
    """
    Lock these ready or running jobs, skipping those that another transaction has locked.

    Return the ids that were locked here, and the lease states of both the locked and the skipped jobs.
    """
    locked = {id for (id,) in lease_sql.LOCK_UNLESS_LOCKED.tuples(ids=ids)}
    # A second statement gets a new snapshot, so it sees renewals that committed before the rows were locked.
    return locked, lease_sql.LEASE_STATES.rows(ids=ids, lease=f"{get_settings().VISIBILITY_TIMEOUT} seconds")


def requeue_runs(runs: Sequence[RequeueRequest], *, keeps_event_claims: bool = False) -> list[int]:
    """
    Requeue claimed jobs, and return the ids of the requeued jobs. Cancelled jobs are archived instead.

    With `keeps_event_claims`, the jobs of idempotent handlers keep their claims on their events.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """

    def transition() -> list[RequeuedRow]:
        requeued_rows: list[RequeuedRow] = lease_sql.REQUEUE.rows(
            **_identity_arrays(runs),
            counted=[run.counted for run in runs],
            suspects=[run.suspect for run in runs],
            keep_positions=[run.keeps_position for run in runs],
            lost=queue.WORKER_LOST_MESSAGE,
        )
        row_by_id = {row.id: row for row in requeued_rows}
        jobs = [_as_ended_run(run, row_by_id[run.id]) for run in runs if run.id in row_by_id]

        # The other jobs either have a cancel request, and are archived here, or are no longer leased.
        not_requeued = [run for run in runs if run.id not in row_by_id]
        if not_requeued:
            jobs += _archive_cancelled(not_requeued)

        if keeps_event_claims:
            # `end()` releases the event claim of each job that has an `event`. So leave the handlers' jobs out, except for
            # those with a limit, whose slots `end()` must handle. Pass these without their `event`.
            jobs = [replace(job, event=None) for job in jobs if job.event is None or job.is_limited_event]
        end(jobs)
        return requeued_rows

    if not runs:
        return []
    requeued_rows = atomically(transition)
    notify_ready(requeued_rows)
    return [row.id for row in requeued_rows]


def _as_ended_run(run: RequeueRequest, row: RequeuedRow) -> EndedJob:
    """Describe a requeued job for `end()`, which releases what only its run has held."""
    return EndedJob(
        run.id,
        "waiting",  # Only the run has ended. The job will run again.
        constrained=row.constrained,
        event=row.event_id,
        is_limited_event=row.is_limited_event,
        delivery=run.delivery,
        undo_start_mark=run.undo_start_mark,
    )


def _archive_cancelled(runs: Sequence[RequeueRequest]) -> list[EndedJob]:
    """Archive those of the claimed jobs that have a cancel request, and return them for `end()`."""
    # The caller sets `suspect` if a crash or an expired lease has cut off the run, so that flag identifies such runs.
    cut_off_ids = {run.id for run in runs if run.suspect}
    never_ran = [run.id for run in runs if run.never_ran]  # These jobs are archived without a start time.

    # The statement ignores `lease` when it is given delivery numbers.
    archived = lease_sql.DISCARD_CLAIMED.rows(**_identity_arrays(runs), never_ran=never_ran, lease="0 seconds")

    jobs = []
    for row in archived:
        _report_after_commit(row, was_cut_off=row.id in cut_off_ids)
        jobs.append(EndedJob.from_row(row))
    return jobs


def _identity_arrays(runs: Sequence[RequeueRequest]) -> dict[str, list[int | None]]:
    """Return the identities of these deliveries as parallel arrays: job ids, delivery numbers and claim times."""
    return {
        "ids": [run.id for run in runs],
        "deliveries": [run.delivery for run in runs],
        "claimed_at": [run.claimed_at for run in runs],
    }
