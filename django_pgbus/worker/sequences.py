"""
Keep sequences ahead of their tables.

`loaddata`, logical replication and a restore of single tables copy rows without their sequences, which would then return
numbers that are already in use.
"""

from __future__ import annotations

from typing import Any, Final

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.postgres.sequences import advance
from django_pgbus.worker import sql
from django_pgbus.workflows.links import chain_in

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


def reserve_ids(row: Any, using: str) -> None:
    """Advance the sequence of job ids past a row that `loaddata` is about to save."""
    advance("pgbus_task_id", max((row.pk, *_chain_ids(row))), using=using)


def _chain_ids(job: Any) -> tuple[int, ...]:
    """Return the ids that a job's chain has reserved, including those of links that have no row yet."""
    try:
        chain = chain_in(payload) if isinstance(payload := getattr(job, "payload", None), str) else None
    except InvalidPayload:
        return ()
    return chain.ids if chain else ()
