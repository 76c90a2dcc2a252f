"""Scheduled, retrying and snoozed jobs. They wait in `pgbus_delayed` and move to `pgbus_messages` when due."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from django_pgbus.queues import sql

MAX_JOBS_PER_MOVE: Final = 1000  # the most due jobs that one statement moves to the messages table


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
