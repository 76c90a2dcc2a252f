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
from django_pgbus.storage.queues.stats import MAX_COUNT, Count, percent_done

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
        """Return a count that is a lower bound if either of its parts is."""
        return self.succeeded + self.failed

    @property
    def outstanding(self) -> Count:
        """Return how many members are still ready, running, delayed or parked."""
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
    """Count up to `MAX_COUNT` batches. `oldest` is None if every batch has finished."""
    row = sql.COUNT_UNFINISHED.row(limit=MAX_COUNT)
    return Unfinished(number=Count.capped(row.number, MAX_COUNT), oldest=row.oldest)


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchSummary:
    """A row in a list of batches. `description` is truncated to 1,000 characters."""

    id: int
    description: str
    key: str
    created_at: datetime
    finished_at: datetime | None


def newest(before: int = 2**63 - 1, most: int = MAX_BATCHES) -> list[BatchSummary]:
    """Return one page of batches. For the next page, pass the last id as `before`."""
    return [BatchSummary(**row._asdict()) for row in sql.NEWEST.rows(before=before, most=most)]


def progress_by_id(ids: Iterable[int]) -> dict[int, BatchStats]:
    """Read these batches from one snapshot. A batch that does not exist is left out."""
    return {row.id: _batch_stats(row) for row in sql.PROGRESS.rows(ids=sorted(ids), each=MAX_COUNT_ROWS)}


def member_counts(id: int) -> Places:
    """Read from one snapshot, so that a job that moves between tables is counted once."""
    row = sql.MEMBER_COUNTS.row(id=id, limit=MAX_COUNT)
    # If counting stopped at the limit, the ready and running counts are both lower bounds: an unread job may be either.
    is_lower_bound = row.in_line > MAX_COUNT
    return Places(
        ready=Count.capped(row.ready, MAX_COUNT, more=is_lower_bound),
        running=Count.capped(row.running, MAX_COUNT, more=is_lower_bound),
        delayed=Count.capped(row.delayed, MAX_COUNT),
        parked=Count.capped(row.parked, MAX_COUNT),
        dead=Count.capped(row.dead, MAX_COUNT),
    )


def first_members(ids: Iterable[int], most: int) -> list[tuple[int, list[int]]]:
    """
    Return up to three pairs of (batch id, job ids) for each batch: for its dead, its unfinished and its archived jobs.

    Each pair has the lowest `most` ids of its group. A group without jobs is left out.
    """
    return [(row.id, row.ids) for row in sql.FIRST_MEMBERS.rows(ids=sorted(ids), most=most)]


def _batch_stats(row: Any) -> BatchStats:
    is_lower_bound = row.rows > MAX_COUNT_ROWS
    return BatchStats(
        id=row.id,
        total=Count(row.total, more=is_lower_bound),
        succeeded=Count(row.succeeded, more=is_lower_bound),
        failed=Count(row.failed, more=is_lower_bound),
    )
