"""
Keep sequences ahead of their tables.

`loaddata`, logical replication and a restore of single tables copy rows without their sequences, which would then return
numbers that are already in use.
"""

from __future__ import annotations

from typing import Any, Final

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.storage.postgres.sequences import advance
from django_pgbus.worker import sql
from django_pgbus.workflows.links import chain_in

# The most stream tables that one statement reads. There is a limit because reading a table takes one lock per partition.
STREAMS_PER_STATEMENT: Final = 20


def usage() -> list[Any]:
    """
    Return a row for each sequence.

    Its `sequence` is the name, and `highest` the highest number in the tables that use the sequence. `last` is the number
    that the sequence has last returned, or None if the database role may not read it.
    """
    rows = sql.HIGHEST.rows()
    sequences = [row for row in rows if row.stream is None]

    # Each stream has a table and a sequence of its own. The first statement only lists the streams, so read those now.
    stream_ids = [row.stream for row in rows if row.stream is not None]
    for start in range(0, len(stream_ids), STREAMS_PER_STATEMENT):
        sequences += sql.HIGHEST_ENTRY.of_each(stream_ids[start : start + STREAMS_PER_STATEMENT]).rows()
    return sequences


def advance_all() -> int:
    """Advance the sequences that are behind their tables, and return how many. Locks: none."""
    readable_rows = [row for row in usage() if row.last is not None]
    lagging_rows = [row for row in readable_rows if row.last < row.highest]
    return sum(advance(row.sequence, row.highest) for row in lagging_rows)


def reserve_ids(row: Any, using: str) -> None:
    """Advance the sequence of job ids past a row that `loaddata` is about to save."""
    highest_id = max((row.pk, *_chain_ids(row)))
    advance("pgbus_task_id", highest_id, using=using)


def _chain_ids(row: Any) -> tuple[int, ...]:
    """Return the ids that a job's chain has reserved, including those of links that have no row yet."""
    payload = getattr(row, "payload", None)  # A batch takes its id from the same sequence, but has no payload.
    if not isinstance(payload, str):
        return ()

    try:
        chain = chain_in(payload)
    except InvalidPayload:
        return ()
    return chain.ids if chain else ()
