"""Enqueue new jobs, and redrive dead letters."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from django.db import transaction

from django_pgbus.batches import counts
from django_pgbus.conf import database
from django_pgbus.postgres import retrying
from django_pgbus.postgres.timestamps import moment
from django_pgbus.queues import delayed, queue, sql, wake
from django_pgbus.queues.message import Level
from django_pgbus.tasks import constraints
from django_pgbus.tasks.constraints import Constraints
from django_pgbus.tasks.lifecycle.admission import Entrance, Entrant
from django_pgbus.tasks.lifecycle.releasing import CHUNK, let_in_after_commit
from django_pgbus.tasks.outcomes import Enqueued, Entered, NewWork, Redriven


def enqueue(work: NewWork) -> Enqueued:
    """Put a task into the line, or among the delayed, in the caller's transaction. Locks: none."""
    if work.due is not None:
        return _enqueue_later(work, [work.payload])[0]
    if work.batch is not None:
        return _enqueue_chunk(work, [work.payload])[0]
    id, position, at = queue.send(work.queue, work.priority, work.task, work.backend, work.payload)
    wake.after_commit({Level(work.queue, work.priority): position})
    return Enqueued(id, moment(at))


def enqueue_many(work: NewWork, payloads: Sequence[str]) -> list[Enqueued]:
    """
    Put a task into the line once for each of `payloads`, and return them in that order.

    One statement for a thousand; all or nothing. Locks: none.
    """
    if not payloads:
        return []
    if len(payloads) > CHUNK:
        with transaction.atomic(using=database()):
            chunks = (payloads[start : start + CHUNK] for start in range(0, len(payloads), CHUNK))
            return [enqueued for chunk in chunks for enqueued in _enqueue_chunk(work, chunk)]
    return _enqueue_chunk(work, payloads)


def _enqueue_chunk(work: NewWork, payloads: Sequence[str]) -> list[Enqueued]:
    if work.due is not None:
        return _enqueue_later(work, payloads)
    rows = queue.send_many(work.queue, work.priority, work.task, work.backend, payloads, work.batch)
    if work.batch is not None:
        counts.added([work.batch] * len(rows))
    wake.after_commit({Level(work.queue, work.priority): min(position for _, position, _ in rows)})
    return [Enqueued(id, moment(at)) for id, _, at in rows]


def _enqueue_later(work: NewWork, payloads: Sequence[str]) -> list[Enqueued]:
    assert work.due is not None
    rows = delayed.send(work.queue, work.priority, work.task, work.backend, payloads, work.due, work.batch)
    if work.batch is not None:
        counts.added([work.batch] * len(rows))
    return [Enqueued(id, at) for id, at in rows]


def enter(works: Sequence[NewWork]) -> list[Entered]:
    """
    Let constrained tasks in, each for itself, and say for each what became of it; in the caller's transaction.

    All or none of what one needs is taken: its `until_executed` key, and under `discard` and `raise` its slot. One
    that is limited under `block` is parked, and promoted after the commit. All of one call share their due time.
    A key that another open transaction has taken is waited for. One statement, however many there are: cut in pieces,
    two callers could take each other's keys in the opposite order.
    Locks: semaphores (under `discard` and `raise`).
    """
    return _enter([Entrant(work, id=work.id) for work in works])


def redrive(ids: Iterable[int]) -> Redriven:
    """
    Put dead letters on their way again under their ids, as an enqueue would, and say which had to stay and why.

    Attempts start again, delivery numbers go on rising, the history stays. A batch has counted its member as failed when
    it died: it counts it no more, and is not opened again.
    Locks: dead_letters, semaphores (under `discard` and `raise`).
    """
    wanted = sorted(set(ids))

    def transition() -> tuple[list[Any], list[int], dict[int, Entered], dict[int, int]]:
        with transaction.atomic(using=database()):
            letters = sql.LOCK_DEAD.rows(ids=wanted)
            # One whose constraints cannot be read fails as an attempt, and is a dead letter again with that reason.
            bound = {
                letter.id: one for letter in letters if (one := constraints.readable(letter.constraints)).at_entrance
            }
            again = _enter_again([letter for letter in letters if letter.id in bound], bound)
            entered = [id for id, entered in again.items() if isinstance(entered, Enqueued)]
            refused: dict[int, Entered] = {id: why for id, why in again.items() if not isinstance(why, Enqueued)}
            if entered:
                sql.DELETE_DEAD.count(ids=entered)
            free = [letter.id for letter in letters if letter.id not in bound]
            members = {letter.id: letter.batch_id for letter in letters if letter.batch_id is not None}
            return sql.REDRIVE.rows(ids=free) if free else [], entered, refused, members

    rows, entered, refused, members = retrying(transition)
    wake.wake_after_commit((row.queue, row.priority, row.suspect, row.position) for row in rows)
    ids = sorted([*entered, *(row.id for row in rows)])
    return Redriven(ids=ids, refused=refused, members={id: members[id] for id in ids if id in members})


def _enter_again(letters: Sequence[Any], bound: dict[int, Constraints]) -> dict[int, Entered]:
    entrants = [
        Entrant(
            NewWork(
                task=letter.task,
                payload=letter.payload,
                queue=letter.queue,
                priority=letter.priority,
                backend=letter.backend,
                constraints=constraints.as_declared_now(letter.task, bound[letter.id]),
            ),
            id=letter.id,
            delivery=letter.delivery + 1,
            errors=letter.errors,
            enqueued_at=letter.enqueued_at,
        )
        for letter in letters
    ]
    return dict(zip((letter.id for letter in letters), _enter(entrants), strict=True)) if entrants else {}


def _enter(entrants: Sequence[Entrant]) -> list[Entered]:
    entrance = Entrance(entrants)
    outcomes = entrance.decide()
    counts.added(entrant.work.batch for entrant in entrants if isinstance(entrant.outcome, Enqueued))
    let_in_after_commit(entrance.semaphores)
    return outcomes
