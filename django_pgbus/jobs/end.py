"""Store the outcome of a run: archive the job, reschedule it, or dead-letter it."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import NamedTuple, TypeVar

from django.db import connections, transaction

from django_pgbus import signals
from django_pgbus.batches import counts
from django_pgbus.conf import database
from django_pgbus.events import claiming, claims
from django_pgbus.exceptions import TaskTimeout
from django_pgbus.jobs import document
from django_pgbus.jobs.claim import _lock_leased, _park_request
from django_pgbus.jobs.operations import cancel_children_after_commit
from django_pgbus.jobs.outcomes import EXPIRED, DeadLettered, Enqueued, FoundJobRow, NewJob, Rescheduled, Success
from django_pgbus.jobs.sql import FIND
from django_pgbus.limits import constraints, parked
from django_pgbus.limits.concurrency import slots
from django_pgbus.limits.promoting import let_in_after_commit, settled
from django_pgbus.limits.uniqueness import keys
from django_pgbus.postgres import retrying
from django_pgbus.postgres.values import from_microseconds, seconds, texts
from django_pgbus.queues import sql
from django_pgbus.queues.message import Delivery, Level, token_arrays
from django_pgbus.tasks.execution import backoff, reporting
from django_pgbus.workflows import advancing, waking

Outcome = TypeVar("Outcome", Success, Rescheduled, DeadLettered)

# Row types of the statements that store a job's outcome. They are plain tuples, because naming the columns would cost
# time for every job.
_SucceededRow = tuple[int, int | None]  # job id, batch id
_FailedRow = tuple[int, bool, int | None]  # job id, whether it was discarded instead, batch id
Row = TypeVar("Row", _SucceededRow, _FailedRow)


class _SettledJob(NamedTuple):
    """
    The row that storing a job's outcome returns, with named columns.

    It is used only if jobs have a uniqueness key, a limit or an idempotent handler, or belong to a batch.
    """

    id: int
    discarded: bool
    batch: int | None

    @classmethod
    def from_row(cls, row: _SucceededRow | _FailedRow) -> _SettledJob:
        return cls(row[0], False, row[1]) if len(row) == 2 else cls(*row)


def complete(successes: Sequence[Success], now: float) -> set[int]:
    """
    Archive jobs that ran successfully, and return the ids of those that this worker still had leased.

    For an idempotent event handler, the same transaction marks its claim on the event as completed. If another run has
    taken over that claim, this run's result is not stored. For a link of a chain, the same transaction enqueues the next
    link. `now` is the current monotonic time.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    links: dict[int, NewJob] = {s.delivery.id: s.delivery.next_link for s in successes if s.delivery.next_link}
    enqueued: list[tuple[NewJob, Enqueued]] = []

    def settle(ordered: Sequence[Success]) -> list[_SucceededRow]:
        rows: list[_SucceededRow] = sql.SUCCEED.tuples(
            **token_arrays([s.delivery for s in ordered]),
            results=texts([s.result for s in ordered]),
            ran_for=seconds([s.ran_for for s in ordered]),
            ended_ago=seconds([max(0.0, now - s.ended) for s in ordered]),
        )
        if links:
            # Replace the list's contents, because this runs again after a rollback.
            enqueued[:] = advancing.enqueue_next({id: links[id] for id, _ in rows if id in links})
        return rows

    settled_now = {id for id, _ in _settle(settle, successes, succeeded=True)}
    advancing.announce(enqueued)
    if not connections[database()].in_atomic_block:
        claims.completed.add(d for s in successes if claiming.claims(d := s.delivery) and d.id in settled_now)
    return settled_now


def reschedule(reschedules: Sequence[Rescheduled], now: float) -> dict[int, bool]:
    """
    Reschedule jobs that failed or snoozed.

    Return {job id: True if it was discarded instead} for the jobs that this worker still had leased. A failed job keeps
    its slot. A snoozed job releases its slot and waits for a new one once it is due. For a suspended workflow, the same
    transaction stores what it waits for.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events, workflow_waits.
    """
    limits = {
        p.delivery.id: limit
        for p in reschedules
        if p.reason == "snoozed" and (limit := constraints.readable(p.delivery.constraints).limit)
    }
    rows: dict[int, bool] = {}
    if snoozing := [put for put in reschedules if put.delivery.id in limits]:
        rows |= waking.with_waits(snoozing, lambda: retrying(lambda: _park_until_due(snoozing, limits)))
    others = [put for put in reschedules if put.delivery.id not in limits]
    if not others:
        return rows

    def settle(ordered: Sequence[Rescheduled]) -> list[_FailedRow]:
        return sql.RESCHEDULE.tuples(
            **token_arrays([p.delivery for p in ordered]),
            delays=[p.delay for p in ordered],
            reasons=[p.reason for p in ordered],
            errors=[p.error for p in ordered],
            ran_for=[p.ran_for for p in ordered],
            ended_ago=[max(0.0, now - p.ended) for p in ordered],
        )

    def delay() -> dict[int, bool]:
        return {id: discarded for id, discarded, _ in _settle(settle, others, will_run_again=True)}

    return rows | waking.with_waits(others, delay)


def _park_until_due(reschedules: Sequence[Rescheduled], limits: dict[int, constraints.BoundLimit]) -> dict[int, bool]:
    with transaction.atomic(using=database()):
        _lock_leased([put.delivery for put in reschedules], None)
        rows = parked.park(
            _park_request(
                put.delivery,
                "semaphore",
                limits[put.delivery.id].key,
                limits[put.delivery.id],
                due_in=put.delay,
                fenced=False,
            )
            for put in reschedules
        )
        discarded = [id for id, gone in rows.items() if gone.discarded]
        snoozed = [id for id in rows if id not in discarded]
        let_in_after_commit(
            slots.free(sorted(rows)),
            keys.free(discarded, snoozed),
            counts.settled(failed=[rows[id].batch for id in discarded]),
        )
        return {id: gone.discarded for id, gone in rows.items()}


def dead_letter(gave_up: Sequence[DeadLettered], now: float) -> dict[int, bool]:
    """
    Move jobs to the dead letters.

    Return {job id: True if it was discarded instead} for the jobs that this worker still had leased.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """

    def settle(ordered: Sequence[DeadLettered]) -> list[_FailedRow]:
        return sql.DEAD_LETTER.tuples(
            **token_arrays([g.delivery for g in ordered]),
            reasons=[g.reason for g in ordered],
            not_run=[int(g.not_run) for g in ordered],
            errors=[g.error for g in ordered],
            ran_for=[g.ran_for for g in ordered],
            ended_ago=[max(0.0, now - g.ended) for g in ordered],
        )

    ended = {id: discarded for id, discarded, _ in _settle(settle, gave_up)}
    # An expired job can have children only if it has run.
    expired = [g.delivery for g in gave_up if g.reason == EXPIRED and g.delivery.id in ended]
    cancel_children_after_commit([one.id for one in expired if one.delivery > 1 or one.workflow is not None])
    return ended


class _ClaimsLost(Exception):
    """
    Raised to roll back the archiving of successful event handler jobs, because other runs now handle their events.

    `ids` lists the jobs whose idempotency claims were taken over.
    """

    def __init__(self, ids: set[int]) -> None:
        self.ids = ids


def _settle(
    settle: Callable[[Sequence[Outcome]], list[Row]],
    outcomes: Sequence[Outcome],
    *,
    will_run_again: bool = False,
    succeeded: bool = False,
) -> list[Row]:
    """
    Store the outcomes of jobs by calling `settle`, which runs one SQL statement, and return that statement's rows.

    The same transaction releases the jobs' slots, keys and event claims, and updates the counts of their batches. If no
    job has constraints, a batch or a next link, the statement runs alone, without BEGIN. With `will_run_again`, jobs that
    were not discarded keep their slot and their `until_executed` key.
    """
    ordered = sorted(outcomes, key=lambda outcome: outcome.delivery.id)
    if all(
        o.delivery.constraints is None and o.delivery.batch is None and o.delivery.next_link is None for o in ordered
    ):
        return retrying(lambda: settle(ordered))
    constrained = {o.delivery.id for o in ordered if o.delivery.constraints is not None and o.delivery.event is None}
    claimed = {o.delivery.id: o.delivery for o in ordered if claiming.claims(o.delivery)}
    bound = [constraints.readable(o.delivery.constraints) for o in ordered if o.delivery.id in constrained]
    unreadable = not all(one.needs_admission for one in bound)  # Such a job may hold anything.

    def transition() -> list[Row]:
        with transaction.atomic(using=database()):
            rows = settle(ordered)
            jobs = [_SettledJob.from_row(row) for row in rows]
            settled_ids = {job.id for job in jobs}
            waiting = {job.id for job in jobs if will_run_again and not job.discarded}
            batches = [job.batch for job in jobs if job.id not in waiting]
            ended = [delivery for id, delivery in claimed.items() if id in settled_ids]
            settled(
                sorted(constrained & settled_ids - waiting),
                sorted(constrained & waiting),
                succeeded=batches if succeeded else (),
                failed=() if succeeded else batches,
                claimed=[] if succeeded else [(delivery.id, delivery.delivery) for delivery in ended],
                has_slots=unreadable or any(one.limit for one in bound),
                has_keys=unreadable or any(one.unique for one in bound),
            )
            if succeeded and (lost := {delivery.id for delivery in ended} - claims.complete(ended)):
                raise _ClaimsLost(lost)
            return rows

    try:
        return retrying(transition)
    except _ClaimsLost as lost:
        rest = [outcome for outcome in ordered if outcome.delivery.id not in lost.ids]
        return _settle(settle, rest, will_run_again=will_run_again, succeeded=succeeded) if rest else []


def settled_before(deliveries: Sequence[Delivery]) -> set[int]:
    """Return the ids of the claimed jobs whose outcome is already stored. Use this after losing the reply to a COMMIT."""
    by_id = {d.id: d for d in deliveries}
    rows = [
        row
        for row in sql.SETTLED.rows(ids=sorted(by_id))
        if by_id[row.id].enqueued_at == from_microseconds(row.enqueued_at)
    ]
    return {row.id for row in rows if by_id[row.id].delivery == row.delivery}


def fail_timed_out(
    id: int, delivery: int, *, claimed_at: int | None = None, max_attempts: int, ran_for: float, worker: str
) -> Rescheduled | DeadLettered | None:
    """
    Record a timeout for a job whose process was killed because the job exceeded its hard time limit.

    The supervisor calls this after the process has exited. The job is rescheduled, or dead-lettered if it has no
    attempts left. Return that outcome, or None if the job has been requeued or claimed again, or if an operator has
    discarded the job. If `claimed_at` is None, any claim with this delivery number matches. `max_attempts` is the task's
    limit, which the job's own options override.

    Locks: messages, semaphore_slots, uniqueness_keys, processed_events.
    """
    row: FoundJobRow | None = FIND.row(id=id)
    if row is None or row.state != "running" or row.delivery != delivery:
        return None
    current = [at for _, _, at, _ in sql.LEASES.tuples(ids=[id]) if claimed_at in {None, at}]
    if not current:
        return None
    error = json.dumps(
        {
            "exception": "django_pgbus.exceptions.TaskTimeout",
            "traceback": f"The job exceeded its hard time limit; its process was killed after {ran_for:.1f} s.",
            "worker": worker,
            "attempt": row.attempts,
            **document.for_error_entry(row.payload),
        }
    )
    held = Delivery(
        position=0,
        id=id,
        level=Level(row.queue, row.priority),
        delivery=delivery,
        attempts=row.attempts,
        task=row.task,
        backend=row.backend,
        payload=row.payload,
        errors=row.errors,
        enqueued_at=row.enqueued_at,
        confirmed_at=0.0,
        claimed_at=current[0],
        constraints=row.constraints,
        batch=row.batch_id,
        event=row.event_id,
        topic=row.topic,
    )
    signals.task_timed_out.send_robust(sender=None, delivery=held, hard=True)
    if row.attempts >= (document.options_in(row.payload).max_attempts or max_attempts):
        gave_up = DeadLettered(delivery=held, reason="exhausted", error=error, ran_for=ran_for, ended=0.0)
        if dead_letter([gave_up], 0.0).get(id) is not False:
            return None
        reporting.report_without_run(held, TaskTimeout(json.loads(error)["traceback"]), gave_up.reason)
        return gave_up
    delay = backoff.default_delay(row.attempts)
    put = Rescheduled(delivery=held, delay=delay, reason="retry", error=error, ran_for=ran_for, ended=0.0)
    return put if reschedule([put], 0.0).get(id) is False else None
