"""Delete the steps of jobs that no longer exist."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from django_pgbus.postgres.values import numbers
from django_pgbus.queues import sweeps as queues
from django_pgbus.workflows import sql

STEPS_PER_STATEMENT: Final = 10_000
MAX_STATEMENTS: Final = 50  # per call of `purge_steps()`; the orphan sweep deletes the rest
JOBS_PER_PAGE: Final = 5_000  # the jobs that one run of the orphan sweep checks


def purge_archive() -> int:
    """
    Delete the next expired jobs of the archive and their steps, in separate transactions. Return the number of jobs.

    Locks: archive (skipping), steps (skipping), workflow_waits (skipping).
    """
    return queues.purge_archive(purge_steps)


def purge_dead_letters() -> int:
    """
    Delete the next expired dead letters and their steps, in separate transactions. Return the number of jobs.

    Locks: dead_letters (skipping), steps (skipping), workflow_waits (skipping).
    """
    return queues.purge_dead_letters(purge_steps)


def purge_steps(jobs: Sequence[int]) -> int:
    """Delete the steps and waits of these deleted jobs, and return the number of steps."""
    count = 0
    for _ in range(MAX_STATEMENTS if jobs else 0):
        deleted = sql.PURGE.count(jobs=numbers(jobs), limit=STEPS_PER_STATEMENT)
        count += deleted
        if deleted < STEPS_PER_STATEMENT:
            break
    return count


class OrphanedSteps:
    """Finds steps whose job was deleted manually, by an older worker, or just before a crash."""

    def __init__(self) -> None:
        self._after = 0

    def purge(self) -> int:
        """
        Check the next jobs that have steps, delete the steps of missing jobs in separate transactions, and count them.

        Locks: steps (skipping), workflow_waits (skipping).
        """
        jobs = sql.JOBS_WITH_STEPS.rows(after=self._after, limit=JOBS_PER_PAGE)
        self._after = max(job.id for job in jobs) if len(jobs) == JOBS_PER_PAGE else 0
        return purge_steps([job.id for job in jobs if not job.is_stored])
