"""
Read-only queue statistics for the admin, the metrics and the MCP server.

Counting is bounded, so no query here scans a million rows. A count is exact up to a cap of `MAX_COUNT` rows per queue
or, for ready jobs, per level (a combination of queue, priority and suspect flag). If more than ten queues or levels are
long, the cap is an equal share of `ROW_BUDGET` instead. A `Count` that exceeds its cap has `more` set, and is shown
as "10,000+".
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django_pgbus.storage.queues import operation_sql, stats_sql

# The most rows to count in one queue or level.
MAX_COUNT: Final = 10_000
# The rows that one count reads over all queues. Each long queue gets an equal share.
ROW_BUDGET: Final = 100_000
# The most queues, or levels, that one statement reads.
MAX_QUEUES: Final = 1_000
# The rows that `delays()` reads over all queues. This is less than `ROW_BUDGET` because the `reason` column is not indexed.
DELAYS_ROW_BUDGET: Final = 20_000


@dataclass(frozen=True, slots=True)
class Count:
    """A row count. If `more` is set, counting stopped early and `number` is a lower bound."""

    number: int
    more: bool = False

    @classmethod
    def capped(cls, number: int, cap: int = MAX_COUNT, *, more: bool = False) -> Count:
        """
        Return the result of a query that read up to `cap` + 1 rows. The extra row shows that there are more.

        Pass `more=True` if `number` is already known to be a lower bound.
        """
        return cls(min(number, cap), more or number > cap)

    def cut_off(self) -> Count:
        """Return the count cut off at `MAX_COUNT`, so that a backlog has the same figure wherever it is shown."""
        return Count.capped(self.number, more=self.more)

    def __str__(self) -> str:
        return f"{self.shown:,}{'+' if self.more else ''}"

    @property
    def shown(self) -> int:
        """Return the number to display. A large lower bound is rounded down, since a sum such as 10,001+ looks exact."""
        is_large_lower_bound = self.more and self.number >= 1_000
        if not is_large_lower_bound:
            return self.number

        # Keep only the first digit, so that 23,456 becomes 20,000.
        power_of_ten = int(10 ** (len(str(self.number)) - 1))
        return self.number - self.number % power_of_ten

    def __bool__(self) -> bool:
        return self.number > 0 or self.more

    def __add__(self, other: Count) -> Count:
        return Count(self.number + other.number, self.more or other.more)


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueStats:
    """The current state of one queue."""

    name: str
    ready: Count
    running: Count
    delayed: Count
    parked: Count
    # Whether the queue stands still although it has work: no job is ready or running, and a parked job may be due.
    is_held_up: bool
    dead: Count
    # The seconds for which the oldest ready job has waited, or None if no ready job was found.
    oldest_ready: float | None
    # Negative if the first delayed job is overdue, and None if there is no delayed job.
    seconds_until_next_due: float | None
    paused_at: datetime | None  # None if the queue is not paused
    paused_by: str
    paused_until: datetime | None = None  # the end of a timed pause

    @property
    def paused(self) -> bool:
        """Return True if the queue is paused."""
        return self.paused_at is not None


@dataclass(frozen=True, slots=True, kw_only=True)
class Delays:
    """How many delayed jobs of one queue are already due, and how many are waiting for a retry."""

    due: Count
    retrying: Count


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueTotals:
    """The sums over all queues. `oldest_ready` ignores paused queues, where jobs are expected to wait."""

    ready: Count
    running: Count
    delayed: Count
    dead: Count
    oldest_ready: float | None
    paused: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class QueuePause:
    """When a queue was paused, by whom, and until when if the pause is timed."""

    at: datetime
    by: str
    until: datetime | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Pauses:
    """The paused queues, with the database's time of the query."""

    now: datetime
    queues: Mapping[str, QueuePause]


def percent_done(done: int, total: int) -> int:
    """Return a whole number from 0 to 100, rounded down. A total of 0 counts as complete."""
    return 100 if done >= total else done * 100 // total


def queues() -> list[QueueStats]:
    """Return the statistics of every queue that holds jobs, was used recently or was ever paused, sorted by name."""
    rows = stats_sql.QUEUES.rows(limit=MAX_COUNT, budget=ROW_BUDGET, max_queues=MAX_QUEUES)

    # A queue that has parked jobs, but none that are ready or running, is held up unless they are all scheduled for
    # later. Only those queues need this second count. Any other is working, whatever its parked jobs wait for.
    queues_with_only_parked = [row.queue for row in rows if row.parked and not row.ready_or_running]
    parked_for_later: dict[str, int] = {}
    if queues_with_only_parked:
        cap_per_queue = rows[0].cap_per_queue  # Every row has the same cap.
        parked_for_later = dict(stats_sql.PARKED_FOR_LATER.tuples(queues=queues_with_only_parked, limit=cap_per_queue))

    return [_queue_stats(row, parked_for_later.get(row.queue, 0)) for row in rows]


def _queue_stats(row: Any, parked_for_later: int) -> QueueStats:
    """
    Convert a row of `stats_sql.QUEUES`, whose counts stop at a cap.

    `parked_for_later` is how many of the queue's parked jobs are not due yet. It is counted only for a queue that has no
    ready or running job, and is 0 for any other.
    """
    # Ready jobs are counted level by level. If a level had more than its cap (`more_ready`), report that cap as a lower
    # bound. Otherwise the sum over the levels is exact, and only the general maximum applies.
    ready_cap = row.cap_per_level if row.more_ready else MAX_COUNT
    ready = Count.capped(row.ready_or_running - row.running, ready_cap, more=row.more_ready)

    has_due_parked_job = row.parked > parked_for_later
    return QueueStats(
        name=row.queue,
        ready=ready,
        running=Count(row.running, more=row.more_running),
        delayed=Count.capped(row.delayed, row.cap_per_queue),
        parked=Count.capped(row.parked, row.cap_per_queue),
        is_held_up=has_due_parked_job and row.ready_or_running == 0,
        dead=Count.capped(row.dead, row.cap_per_queue),
        oldest_ready=row.oldest_ready,
        seconds_until_next_due=row.next_due,
        paused_at=row.paused_at,
        paused_by=row.paused_by,
        paused_until=row.paused_until,
    )


def totals(per_queue: Iterable[QueueStats]) -> QueueTotals:
    """Return the sums over queues."""
    zero = Count(0)
    per_queue = list(per_queue)

    # Jobs are expected to wait in a paused queue, so their age says nothing about the workers.
    ages = [queue.oldest_ready for queue in per_queue if queue.oldest_ready is not None and not queue.paused]
    return QueueTotals(
        ready=sum((queue.ready for queue in per_queue), zero),
        running=sum((queue.running for queue in per_queue), zero),
        delayed=sum((queue.delayed for queue in per_queue), zero),
        dead=sum((queue.dead for queue in per_queue), zero),
        oldest_ready=max(ages, default=None),
        paused=tuple(queue.name for queue in per_queue if queue.paused),
    )


def delays() -> dict[str, Delays]:
    """Return the due and retrying counts for each queue that has delayed jobs."""
    rows = stats_sql.DELAYS.rows(limit=MAX_COUNT, budget=DELAYS_ROW_BUDGET, max_queues=MAX_QUEUES)
    return {row.queue: _delays(row) for row in rows}


def _delays(row: Any) -> Delays:
    """Convert a row of `stats_sql.DELAYS`, which stops reading a queue's jobs once it has exceeded a cap."""
    # Jobs are read in order of their due time, so the due ones come first, and their count is exact unless it exceeds
    # the cap itself. A retry can be anywhere, so its count is a lower bound as soon as any job was left unread.
    has_unread_jobs = row.jobs_read > row.cap_per_queue
    return Delays(due=Count.capped(row.due, row.cap_per_queue), retrying=Count(row.retrying, more=has_unread_jobs))


def names(max_queues: int = MAX_QUEUES) -> list[str]:
    """Return the sorted names of the queues that hold jobs, were used recently or were ever paused."""
    return [row.queue for row in stats_sql.NAMES.rows(max_queues=max_queues)]


def pauses() -> Pauses:
    """Return the queues that are currently paused."""
    # If no queue is paused, the statement returns one row without a queue, which only carries the database's time.
    rows = stats_sql.PAUSES.rows(max_queues=MAX_QUEUES)
    paused = {
        row.queue: QueuePause(at=row.paused_at, by=row.paused_by, until=row.paused_until)
        for row in rows
        if row.queue is not None
    }
    return Pauses(now=rows[0].now, queues=paused)


def ahead(queue: str, priority: int, suspect: bool, position: int) -> Count:  # noqa: FBT001
    """Count the ready jobs in a queue that workers will claim before the job at `position`."""
    row = stats_sql.AHEAD.row(queue=queue, priority=priority, suspect=suspect, position=position, limit=MAX_COUNT)
    return Count.capped(row.number)


def interrupted_ids(ids: Iterable[int]) -> set[int]:
    """Return those of the jobs that were cancelled by force, so that their workers have been asked to interrupt them."""
    return {row.id for row in operation_sql.CANCEL_REQUESTS.rows(ids=list(ids)) if row.interrupt_requested}


def running_ids() -> list[int]:
    """Return the ids of up to `MAX_COUNT` leased jobs. Only the first jobs of each queue and priority are searched."""
    return [row.id for row in stats_sql.RUNNING.rows(**running_params())]


def running_params() -> dict[str, int]:
    """Return the parameters of `stats_sql.RUNNING_IDS`, for any statement that contains it."""
    return {"limit": MAX_COUNT, "budget": ROW_BUDGET, "max_queues": MAX_QUEUES}


def soonest_ids(reason: str) -> list[int]:
    """Return the ids of jobs delayed for `reason`. Only the jobs that are due first in each queue are searched."""
    rows = stats_sql.SOONEST.rows(reason=reason, limit=MAX_COUNT, budget=ROW_BUDGET, max_queues=MAX_QUEUES)
    return [row.id for row in rows]


def ids_by_due_time(offset: int, limit: int, *, queue: str | None = None) -> list[int]:
    """Return one page of the ids of delayed jobs, in order of their due time. Without `queue`, list all queues."""
    return [row.id for row in stats_sql.DUE_FIRST.rows(queue=queue, offset=offset, limit=limit)]
