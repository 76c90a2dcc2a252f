"""Scheduled, retrying and snoozed jobs. They wait in `pgbus_delayed` and move to `pgbus_messages` when due."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from django_pgbus.queues import queue as queue_operations
from django_pgbus.queues import sql, wake
from django_pgbus.queues.message import Level

MAX_JOBS_PER_MOVE: Final = 1000  # the most due jobs that one statement moves to the messages table


def send(
    queue: str,
    priority: int,
    task: str,
    backend: str,
    payloads: Sequence[str],
    due: datetime | timedelta,
    batch: int | None = None,
) -> list[tuple[int, datetime]]:
    """
    Insert jobs that run at `due`, and return (id, enqueued_at) for each.

    Jobs that are already due go straight to the messages table. Workers are notified after the commit.

    Locks: none.
    """
    rows = queue_operations.send_later(queue, priority, task, backend, payloads, due, batch)
    positions = [row.position for row in rows if row.position is not None]
    soonest = min(row.due_in for row in rows)
    wake.after_commit(
        {Level(queue, priority): min(positions, default=0)},
        None if positions else {queue: soonest},
    )
    return [(row.id, row.enqueued_at) for row in rows]


def move_due(queues: Sequence[str], limit: int = MAX_JOBS_PER_MOVE) -> list[tuple[str, int, bool, int]]:
    """
    Make the due jobs of these queues ready, and return (queue, priority, suspect, position) for each.

    Each job gets a new position at the back of its queue, so neither delayed nor newly enqueued jobs starve.

    Locks: delayed (skipping).
    """
    if not queues:
        return []
    moved = sql.MOVE_DUE.tuples(queues=list(queues), limit=limit)
    return [(queue, priority, False, position) for queue, priority, position in moved]
