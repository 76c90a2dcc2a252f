"""
Keep sequences ahead of their tables.

`loaddata`, logical replication and a restore of single tables copy rows without their sequences, which would then return
numbers that are already in use.
"""

from __future__ import annotations

from typing import Any, Final

from django_pgbus.postgres.sequences import advance
from django_pgbus.worker import sequences_sql as sql

# The most stream tables that one statement reads. There is a limit because reading a table takes one lock per partition.
LOGS_PER_STATEMENT: Final = 20


def usage() -> list[Any]:
    """Return for each `sequence` the `highest` number in its tables, and its `last` value (None if it is unreadable)."""
    rows = sql.HIGHEST.rows()
    found = [row for row in rows if row.stream is None]
    streams = [row.stream for row in rows if row.stream is not None]
    for start in range(0, len(streams), LOGS_PER_STATEMENT):
        found += sql.HIGHEST_ENTRY.of_each(streams[start : start + LOGS_PER_STATEMENT]).rows()
    return found


def advance_all() -> int:
    """Advance the sequences that are behind their tables, and return how many. Locks: none."""
    return sum(advance(row.sequence, row.highest) for row in usage() if row.last is not None and row.last < row.highest)
