"""
Read-only statistics about batches, for the admin, the metrics and the MCP tools.

Counting stops at `MAX_COUNT` jobs per batch and table, and the returned `Count` shows whether there are more. Each function
runs a fixed number of queries, regardless of the amount of data.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django_pgbus.batches import sql
from django_pgbus.queues.stats import MAX_COUNT, Count, percent_done

# The maximum number of `pgbus_batch_counts` rows read per batch. There are usually far fewer, because workers merge them
# into the batch's own row once there are 100.
MAX_COUNT_ROWS: Final = 1_000
MAX_MEMBERS: Final = 50
MAX_BATCHES: Final = 50


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchStats:
    """
    The progress of a batch.

    `total = outstanding + succeeded + failed`. A count whose `more` attribute is True is a lower bound.
    """

    id: int
    total: Count
    succeeded: Count
    failed: Count

    @property
    def done(self) -> Count:
        """Return how many of the batch's jobs have succeeded or failed."""
        return self.succeeded + self.failed

    @property
    def outstanding(self) -> Count:
        """Return how many of the batch's jobs have neither succeeded nor failed yet."""
        return Count(max(0, self.total.number - self.done.number), self.total.more)

    @property
    def percent(self) -> int:
        """Return the percentage of the batch's jobs that have ended, rounded down. An empty batch gives 100."""
        return percent_done(self.done.number, self.total.number)


@dataclass(frozen=True, slots=True, kw_only=True)
class Places:
    """The number of a batch's jobs in each state. `dead` counts its failed jobs that are still in the dead-letter table."""

    ready: Count
    running: Count
    delayed: Count
    parked: Count
    dead: Count


@dataclass(frozen=True, slots=True, kw_only=True)
class Unfinished:
    """The number of unfinished batches, and the age of the oldest one in seconds."""

    number: Count
    oldest: float | None


def unfinished() -> Unfinished:
    """Return the number of unfinished batches and the age of the oldest one."""
    row = sql.COUNT_UNFINISHED.row(limit=MAX_COUNT)
    return Unfinished(number=Count.capped(row.number, MAX_COUNT), oldest=row.oldest)


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchSummary:
    """A summary of one batch. `description` is truncated to 1,000 characters."""

    id: int
    description: str
    key: str
    created_at: datetime
    finished_at: datetime | None


def newest(before: int = 2**63 - 1, most: int = MAX_BATCHES) -> list[BatchSummary]:
    """Return the newest batches whose id is less than `before`."""
    return [BatchSummary(**row._asdict()) for row in sql.NEWEST.rows(before=before, most=most)]


def progress_by_id(ids: Iterable[int]) -> dict[int, BatchStats]:
    """Return the progress of these batches by batch id, read from one snapshot."""
    return {row.id: _batch_stats(row) for row in sql.PROGRESS.rows(ids=sorted(ids), each=MAX_COUNT_ROWS)}


def member_counts(id: int) -> Places:
    """Return the number of a batch's jobs in each state."""
    row = sql.MEMBER_COUNTS.row(id=id, limit=MAX_COUNT)
    # If counting stopped at the limit, the ready and running counts are both lower bounds: an unread job may be either.
    more = row.in_line > MAX_COUNT
    return Places(
        ready=Count.capped(row.ready, MAX_COUNT, more=more),
        running=Count.capped(row.running, MAX_COUNT, more=more),
        delayed=Count.capped(row.delayed, MAX_COUNT),
        parked=Count.capped(row.parked, MAX_COUNT),
        dead=Count.capped(row.dead, MAX_COUNT),
    )


def first_members(ids: Iterable[int], most: int) -> list[tuple[int, list[int]]]:
    """Return (batch id, the lowest `most` job ids) for the dead, the unfinished and the finished jobs of each batch."""
    return [(row.id, row.ids) for row in sql.FIRST_MEMBERS.rows(ids=sorted(ids), most=most)]


def _batch_stats(row: Any) -> BatchStats:
    more = row.rows > MAX_COUNT_ROWS
    return BatchStats(
        id=row.id,
        total=Count(row.total, more),
        succeeded=Count(row.succeeded, more),
        failed=Count(row.failed, more),
    )
