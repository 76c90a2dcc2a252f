"""Store the calls of a debounced task. `django_pgbus.debouncing` describes the design."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta

from django_pgbus.debouncing import sql
from django_pgbus.postgres.arrays import texts
from django_pgbus.queues import wake
from django_pgbus.queues.message import Level
from django_pgbus.tasks.outcomes import Enqueued, NewJob


def enqueue_debounced(
    works: Mapping[str, NewJob], wait: timedelta, at_most: timedelta | None
) -> dict[str, tuple[Enqueued, bool]]:
    """
    Insert or update one delayed job per debounce key, and return (the job, whether it is new) by key.

    All jobs must have the same task, queue, priority and backend. A job with a concurrency limit is stored without a
    slot, and requests one when a worker claims it. If another open transaction has used a key, this call waits for it.

    Locks: delayed.
    """
    if not works:
        return {}
    first = next(iter(works.values()))
    rows = sql.DEBOUNCE.rows(
        keys=texts(list(works)),
        payloads=texts([work.payload for work in works.values()]),
        constraints=texts([work.constraints.text() for work in works.values()]),
        queue=first.queue,
        priority=first.priority,
        task=first.task,
        backend=first.backend,
        wait=wait,
        at_most=at_most,
    )
    soonest = max(0.0, min(row.due_in for row in rows))
    wake.after_commit({Level(first.queue, first.priority): 0}, {first.queue: soonest})
    return {row.key: (Enqueued(row.id, row.enqueued_at), row.is_new) for row in rows}
