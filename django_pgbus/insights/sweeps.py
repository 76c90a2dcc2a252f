"""Merge run statistics into coarser rows and delete old rows. Each call handles a limited number of rows."""

from __future__ import annotations

from typing import Final

from django_pgbus.insights import sql
from django_pgbus.queues.purging import Bookmark, next_batch
from django_pgbus.queues.sweeps import Sweep

MAX_ROWS: Final = 10_000
MINUTE_RETENTION: Final = "2 hours"
TEN_MINUTE_RETENTION: Final = "26 hours"
HOUR_RETENTION: Final = "8 days"
# The all-time statistics of a (task, queue) pair are deleted once it has not run for this long.
TOTAL_RETENTION: Final = "366 days"


def sum_written() -> int:
    """
    Merge the rows that workers inserted into one-minute rows and the all-time totals. Return the number of rows merged.

    The last minute stays unmerged, for `stats.current_rates()`. Locks: run_counts (SKIP LOCKED).
    """
    return _roll_up("raw", "minute", span="1 minute", age="1 minute")


def sum_minutes() -> int:
    """
    Merge one-minute rows older than two hours into ten-minute rows, and return the number of rows merged.

    Locks: run_counts (SKIP LOCKED).
    """
    return _roll_up("minute", "ten_minutes", span="10 minutes", age=MINUTE_RETENTION)


def sum_ten_minutes() -> int:
    """
    Merge ten-minute rows older than 26 hours into hourly rows, and return the number of rows merged.

    Locks: run_counts (SKIP LOCKED).
    """
    return _roll_up("ten_minutes", "hour", span="1 hour", age=TEN_MINUTE_RETENTION)


def purge_hours(bookmark: Bookmark | None = None) -> int:
    """Delete hourly rows older than eight days, and return the number deleted. Locks: run_counts (SKIP LOCKED)."""
    return len(next_batch(sql.PURGE, bookmark, resolution="hour", age=HOUR_RETENTION, limit=MAX_ROWS))


def purge_totals(bookmark: Bookmark | None = None) -> int:
    """
    Delete the totals of (task, queue) pairs that have not run for a year, and return the number deleted.

    Locks: run_counts (SKIP LOCKED).
    """
    return len(next_batch(sql.PURGE, bookmark, resolution="total", age=TOTAL_RETENTION, limit=MAX_ROWS))


def _roll_up(finer: str, coarser: str, *, span: str, age: str) -> int:
    return int(sql.ROLL_UP.row(finer=finer, coarser=coarser, span=span, age=age, limit=MAX_ROWS).rows)


SWEEPS: Final = (
    Sweep("roll up new run counts", 60, sum_written, MAX_ROWS),
    Sweep("roll up minute run counts", 300, sum_minutes, MAX_ROWS),
    Sweep("roll up ten-minute run counts", 300, sum_ten_minutes, MAX_ROWS),
    Sweep("purge hourly run counts", 300, purge_hours, MAX_ROWS, resumes=True),
    Sweep("purge run totals", 3600, purge_totals, MAX_ROWS, resumes=True),
)
