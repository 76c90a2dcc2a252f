"""Periodic repair of workflows, and cleanup of their steps and messages."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from django_pgbus.batches.sweeps import BatchWalker
from django_pgbus.storage.postgres.values import numbers
from django_pgbus.storage.queues.sweeps import Sweep
from django_pgbus.storage.queues.walking import JOB_TABLES, Walk
from django_pgbus.workflows import children, compensations, hooks, mailbox, sql, waking

STEPS_PER_STATEMENT: Final = 10_000
MAX_STATEMENTS: Final = 50  # per call of `on_purged()`; the orphan sweep deletes the rest
JOBS_PER_PAGE: Final = 5_000  # the jobs that one run of the orphan sweep checks


def on_purged(jobs: Sequence[int]) -> int:
    """Enqueue the compensations of deleted dead letters. Delete the jobs' steps and waits, and count the steps."""
    compensations.settle_in_chunks(jobs)
    if not jobs:
        return 0
    count = 0
    for _ in range(MAX_STATEMENTS):
        deleted = sql.PURGE.execute(jobs=numbers(jobs), limit=STEPS_PER_STATEMENT)
        count += deleted
        if deleted < STEPS_PER_STATEMENT:
            break
    return count


class OrphanedSteps:
    """Finds steps whose job was deleted manually, or just before a crash."""

    def __init__(self) -> None:
        self._walk = Walk(0, ("steps", "archive", *JOB_TABLES))

    def purge(self) -> int:
        """
        Check the next jobs that have steps, delete the steps of missing jobs in separate transactions, and count them.

        Locks: compensations (skipping), steps (skipping), workflow_waits (skipping).
        """
        jobs = []
        for after in self._walk.pages(1):
            jobs = sql.JOBS_WITH_STEPS.rows(after=after, limit=JOBS_PER_PAGE)
            self._walk.move_past(sorted(job.id for job in jobs), JOBS_PER_PAGE)
        return on_purged([job.id for job in jobs if not job.is_stored])


class ChildCanceller(BatchWalker):
    """Cancels the children of discarded workflows and of gathers that timed out, in case a process died before it did."""

    def sweep(self) -> int:
        """
        Check the parents of the next unfinished batches, and return how many jobs were cancelled in separate transactions.

        Locks: messages, delayed, semaphore_slots, blocked_executions, uniqueness_keys, processed_events; then the same as
        `promoting.promote_parked` and `finish.finish_batches`.
        """
        count = 0
        for batch_ids in self.pages():
            if parents := children.discarded_parents(batch_ids):
                count += hooks.cancel_children(parents)
            count += hooks.cancel_late(children.late_members(batch_ids))
        return count


SWEEPS: Final = (
    Sweep("wake workflows", 5, waking.wake_missed, waking.SPARE_WAITS, needs="unchecked_waits"),
    Sweep("cancel orphaned children", 60, ChildCanceller().sweep, needs="batches"),
    Sweep("enqueue compensations", 10, compensations.Unsettled().sweep, needs="compensations"),
    Sweep("purge orphaned steps", 300, OrphanedSteps().purge, STEPS_PER_STATEMENT),
    Sweep(
        "purge workflow messages", 60, mailbox.purge_expired, mailbox.MAX_ROWS, needs="expired_messages", resumes=True
    ),
    Sweep(
        "purge workflow message ids",
        60,
        mailbox.purge_ids,
        mailbox.MAX_ROWS,
        needs="expired_message_ids",
        resumes=True,
    ),
)
