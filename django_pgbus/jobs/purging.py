"""
Purge a queue: discard the jobs that were ready or delayed when the operator confirmed.

Running jobs, parked jobs and dead letters are left unchanged. Discarding a job frees its concurrency slot and uniqueness
key, so a parked job can become ready during a purge. It is not discarded.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.jobs import operations, sql
from django_pgbus.postgres import retrying
from django_pgbus.queues.queue import check_name
from django_pgbus.queues.stats import Count

MAX_COUNTED_ROWS: Final = 100_000  # the rows that `queue_contents()` reads in each table
JOBS_PER_TRANSACTION: Final = 1_000


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueContents:
    """The number of unfinished jobs in a queue at `seen_at`, by the database's clock."""

    queue: str
    seen_at: datetime
    ready: Count
    delayed: Count
    running: Count
    parked: Count

    @property
    def purgeable(self) -> Count:
        """Return the number of jobs that a purge would discard."""
        return self.ready + self.delayed


@dataclass(frozen=True, slots=True, kw_only=True)
class PurgedBatch:
    """One transaction of a purge. `found` has the ids in ascending order, and `discarded` those that were still waiting."""

    found: Sequence[int]
    discarded: Sequence[int]


def queue_contents(queue: str) -> QueueContents:
    """Count the unfinished jobs of a queue, using one query. Raise InvalidQueue if the name is invalid."""
    row = sql.CONTENTS.row(queue=check_name(queue), limit=MAX_COUNTED_ROWS)
    return QueueContents(
        queue=queue,
        seen_at=row.now,
        ready=Count(
            min(row.queued, MAX_COUNTED_ROWS) - min(row.running, MAX_COUNTED_ROWS), row.queued > MAX_COUNTED_ROWS
        ),
        delayed=Count(min(row.delayed, MAX_COUNTED_ROWS), row.delayed > MAX_COUNTED_ROWS),
        running=Count(row.running),
        parked=Count(min(row.parked, MAX_COUNTED_ROWS), row.parked_scanned > MAX_COUNTED_ROWS),
    )


def purge_queue(
    queue: str, seen_at: datetime, *, after: int = 0, record: Callable[[Sequence[int]], None] | None = None
) -> Iterator[PurgedBatch]:
    """
    Discard the jobs that were ready or delayed at `seen_at`, in id order, and yield after each transaction.

    The caller may stop at any time, and continue later by passing the last id found as `after`. `record` is called with
    the discarded ids inside each transaction, so that a log that it writes always matches the changes.
    """
    check_name(queue)

    def discard(ids: Sequence[int]) -> list[int]:
        with transaction.atomic(using=database()):
            discarded = operations.cancel_queued(ids)
            if discarded and record is not None:
                record(discarded)
            return discarded

    while rows := sql.NEXT_JOBS.rows(queue=queue, seen_at=seen_at, after=after, limit=JOBS_PER_TRANSACTION):
        found = [row.id for row in rows]
        discarded = retrying(lambda: discard(found))  # noqa: B023
        # A job that became due between the statements for the two tables was missed by both. The second try needs its
        # own transaction to keep the lock order.
        if missed := sorted(set(found) - set(discarded)):
            discarded += retrying(lambda: discard(missed))
        after = found[-1]
        yield PurgedBatch(found=found, discarded=sorted(discarded))
