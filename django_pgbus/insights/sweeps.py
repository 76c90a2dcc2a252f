"""
Merge run statistics into coarser rows and delete old rows.

Workers insert "raw" rows, which are merged by the minute and also added to the all-time "total" of their task and queue.
Each sweep handles at most `MAX_ROWS` rows, and returns how many it merged or deleted.
"""

from __future__ import annotations

from typing import Final

from django_pgbus.insights import sql
from django_pgbus.storage.queues.purging import Bookmark, next_batch
from django_pgbus.storage.queues.sweeps import Sweep

MAX_ROWS: Final = 10_000
MINUTE_RETENTION: Final = "2 hours"
TEN_MINUTE_RETENTION: Final = "26 hours"
HOUR_RETENTION: Final = "8 days"
# The all-time statistics of a (task, queue) pair are deleted once it has not run for this long.
TOTAL_RETENTION: Final = "366 days"


def roll_up_raw_rows() -> int:
    """Leave the last minute unmerged, for `stats.current_rates()`. Locks: run_counts (SKIP LOCKED)."""
    return _roll_up("raw", "minute", span="1 minute", age="1 minute")


def roll_up_minutes() -> int:
    """Merge the minutes that the chart of the last hour no longer needs. Locks: run_counts (SKIP LOCKED)."""
    return _roll_up("minute", "ten_minutes", span="10 minutes", age=MINUTE_RETENTION)


def roll_up_ten_minutes() -> int:
    """Merge the rows that the chart of the last day no longer needs. Locks: run_counts (SKIP LOCKED)."""
    return _roll_up("ten_minutes", "hour", span="1 hour", age=TEN_MINUTE_RETENTION)


def purge_hours(bookmark: Bookmark | None = None) -> int:
    """Delete the hours that the chart of the last week no longer needs. Locks: run_counts (SKIP LOCKED)."""
    return len(next_batch(sql.PURGE, bookmark, resolution="hour", age=HOUR_RETENTION, limit=MAX_ROWS))


def purge_totals(bookmark: Bookmark | None = None) -> int:
    """Forget the tasks and queues that are no longer in use. Locks: run_counts (SKIP LOCKED)."""
    return len(next_batch(sql.PURGE, bookmark, resolution="total", age=TOTAL_RETENTION, limit=MAX_ROWS))


def _roll_up(finer: str, coarser: str, *, span: str, age: str) -> int:
    """Merge `finer` rows into `coarser` ones that each cover `span`, once their whole period is older than `age`."""
    return int(sql.ROLL_UP.row(finer=finer, coarser=coarser, span=span, age=age, limit=MAX_ROWS).rows)


SWEEPS: Final = (
    Sweep("roll up new run counts", 60, roll_up_raw_rows, MAX_ROWS),
    Sweep("roll up minute run counts", 300, roll_up_minutes, MAX_ROWS),
    Sweep("roll up ten-minute run counts", 300, roll_up_ten_minutes, MAX_ROWS),
    Sweep("purge hourly run counts", 300, purge_hours, MAX_ROWS, resumes=True),
    Sweep("purge run totals", 3600, purge_totals, MAX_ROWS, resumes=True),
)
