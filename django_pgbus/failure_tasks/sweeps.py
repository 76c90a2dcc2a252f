"""Enqueue the `on_failure` tasks of the jobs that an older release has discarded."""

from __future__ import annotations

from typing import Final

from django_pgbus.failure_tasks import sql
from django_pgbus.failure_tasks.enqueueing import JOBS_PER_STATEMENT, enqueue_after
from django_pgbus.postgres.idle_transactions import atomically
from django_pgbus.queues.sweeps import Sweep


def enqueue_missed() -> int:
    """Enqueue the next missed tasks, and return their number. Locks: archive (skipping)."""

    def transition() -> int:
        ids = [row.id for row in sql.LOCK_MISSED.rows(limit=JOBS_PER_STATEMENT)]
        enqueue_after(sql.TAKE_DISCARDED, ids)
        return len(ids)

    return atomically(transition)


SWEEPS: Final = (
    Sweep("enqueue missed on_failure tasks", 60, enqueue_missed, JOBS_PER_STATEMENT, needs="missed_failure_tasks"),
)
