"""Enqueue new jobs, and enqueue dead letters again ("redrive" them)."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Final

from django.db import transaction

from django_pgbus.batches import counts
from django_pgbus.conf import database
from django_pgbus.jobs import constraints, document, hooks
from django_pgbus.jobs.constraints import Constraints
from django_pgbus.jobs.outcomes import AdmissionResult, Enqueued, NewJob, ReadyRow, Redriven, StoredJobRow, notify_ready
from django_pgbus.postgres import retrying
from django_pgbus.postgres.values import from_microseconds, texts
from django_pgbus.queues import delayed, queue, sql, wake
from django_pgbus.queues.message import Level
from django_pgbus.tasks import rules

MAX_ROWS_PER_INSERT: Final = 1000


def enqueue(work: NewJob) -> Enqueued:
    """Insert one job, ready or delayed, in the caller's transaction. Locks: none."""
    if work.due is not None:
        return _enqueue_later(work, [work.payload])[0]
    if work.batch is not None:
        return _enqueue_chunk(work, [work.payload])[0]
    id, position, at = queue.send(work.queue, work.priority, work.task, work.backend, work.payload)
    wake.after_commit({Level(work.queue, work.priority): position})
    return Enqueued(id, from_microseconds(at))


def enqueue_many(work: NewJob, payloads: Sequence[str]) -> list[Enqueued]:
    """
    Insert one job per payload, and return their ids and enqueue times in the same order.

    Each statement inserts up to 1,000 jobs. Either all jobs are inserted or none.

    Locks: none.
    """
    if not payloads:
        return []
    if len(payloads) > MAX_ROWS_PER_INSERT:
        with transaction.atomic(using=database()):
            chunks = (
                payloads[start : start + MAX_ROWS_PER_INSERT] for start in range(0, len(payloads), MAX_ROWS_PER_INSERT)
            )
            return [enqueued for chunk in chunks for enqueued in _enqueue_chunk(work, chunk)]
    return _enqueue_chunk(work, payloads)


def _enqueue_chunk(work: NewJob, payloads: Sequence[str]) -> list[Enqueued]:
    if work.due is not None:
        return _enqueue_later(work, payloads)
    rows = queue.send_many(work.queue, work.priority, work.task, work.backend, payloads, work.batch)
    if work.batch is not None:
        counts.added([work.batch] * len(rows))
    wake.after_commit({Level(work.queue, work.priority): min(position for _, position, _ in rows)})
    return [Enqueued(id, from_microseconds(at)) for id, _, at in rows]


def _enqueue_later(work: NewJob, payloads: Sequence[str]) -> list[Enqueued]:
    assert work.due is not None
    rows = delayed.send(work.queue, work.priority, work.task, work.backend, payloads, work.due, work.batch)
    if work.batch is not None:
        counts.added([work.batch] * len(rows))
    return [Enqueued(id, at) for id, at in rows]


def enter(works: Sequence[NewJob]) -> list[AdmissionResult]:
    """
    Enqueue jobs that have rules in the caller's transaction, and return an outcome for each. See the `admit` hook.

    Locks: semaphores (under `discard` and `raise`).
    """
    [outcomes] = hooks.admit(works)
    counts.added(work.batch for work, outcome in zip(works, outcomes, strict=True) if isinstance(outcome, Enqueued))
    return outcomes


def redrive(ids: Iterable[int]) -> Redriven:
    """
    Enqueue dead letters again under their original ids, and report those that a uniqueness key or limit rejected.

    The attempt count restarts at 0, the delivery number keeps rising, and the error history is kept. A job leaves its
    batch: the batch has already counted it as failed and is not reopened. It also loses its deadline.

    Locks: dead_letters, semaphores (under `discard` and `raise`).
    """
    wanted = sorted(set(ids))

    def transition() -> tuple[Redriven, list[ReadyRow]]:
        with transaction.atomic(using=database()):
            letters: list[StoredJobRow] = sql.LOCK_DEAD.rows(ids=wanted)
            # The jobs whose uniqueness key or concurrency limit must be checked at enqueue. A job whose stored
            # constraints are invalid is enqueued unchecked. It then fails and is dead-lettered with that error.
            bound = {letter.id: one for letter in letters if (one := constraints.readable(letter.constraints)).rules}
            outcomes = _admit_dead_letters([letter for letter in letters if letter.id in bound], bound)
            admitted = [id for id, outcome in outcomes.items() if isinstance(outcome, Enqueued)]
            if admitted:
                sql.DELETE_DEAD.count(ids=admitted)
            unconstrained = [letter.id for letter in letters if letter.id not in bound]
            _drop_deadlines([letter for letter in letters if letter.id not in bound])
            ready: list[ReadyRow] = sql.REDRIVE.rows(ids=unconstrained) if unconstrained else []
            redriven_ids = sorted([*admitted, *(row.id for row in ready)])
            batches = {letter.id: letter.batch_id for letter in letters if letter.batch_id is not None}
            return Redriven(
                ids=redriven_ids,
                refused={id: outcome for id, outcome in outcomes.items() if not isinstance(outcome, Enqueued)},
                members={id: batches[id] for id in redriven_ids if id in batches},
            ), ready

    redriven, ready = retrying(transition)
    notify_ready(ready)
    return redriven


def _drop_deadlines(letters: Sequence[StoredJobRow]) -> None:
    payloads = {one.id: text for one in letters if (text := document.without_expiry(one.payload)) != one.payload}
    if payloads:
        sql.REWRITE_DEAD.count(ids=list(payloads), payloads=texts(list(payloads.values())))


def _admit_dead_letters(letters: Sequence[StoredJobRow], bound: dict[int, Constraints]) -> dict[int, AdmissionResult]:
    jobs = [
        NewJob(
            task=letter.task,
            payload=document.without_expiry(letter.payload),
            queue=letter.queue,
            priority=letter.priority,
            backend=letter.backend,
            constraints=bound[letter.id].changed(partial(rules.as_declared_now, letter.task)),
            id=letter.id,
            delivery=letter.delivery + 1,
            errors=letter.errors,
            enqueued_at=letter.enqueued_at,
        )
        for letter in letters
    ]
    return dict(zip((letter.id for letter in letters), enter(jobs), strict=True)) if jobs else {}
