"""
Let a consumer group go on after its stream has moved to another cluster or sequence, if the stream is intact.

A cursor's *anchor* is the last entry that the group has claimed. docs/architecture/streams.md lists what is checked.
"""

from __future__ import annotations

import time
from typing import Any, Final

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.postgres.sequences import advance
from django_pgbus.streams import claiming_sql, group_sql, groups, logs, resuming_sql
from django_pgbus.streams.consuming.fence import FENCE_VERSION
from django_pgbus.streams.logs_sql import log_table

# How many of the first and of the last entries below a cursor are searched for a position that was issued again.
MAX_CHECKED_ENTRIES: Final = 100_000
# How long one try waits for the appends that are running.
APPEND_WAIT_SECONDS: Final = 1.0
MAX_CURSORS: Final = 1000  # The most cursors that one call of anchor_all() or resume_all() visits.


def resume(group: int) -> bool:
    """
    Bind a halted group's cursor to the current cluster and sequence if its stream is intact. Return whether it was.

    Locks: stream_cursors.
    """
    cursor = resuming_sql.STREAM_CURSORS.row(group=group, is_moved=True, limit=1)
    if cursor is None or cursor.fence != FENCE_VERSION or logs.faults(cursor.stream_id):
        return False
    stream = cursor.stream_id
    found = _evidence(stream, group)
    if not found.has_anchor:
        return False
    # Logical replication copies no sequence. Within one cluster, a sequence that is behind was restarted.
    if found.is_other_cluster:
        advance(f"{log_table(stream)}_position", found.highest)
    # A running append may have taken its position before the sequence was advanced.
    if not _is_complete(_evidence(stream, group)) or not _wait_for_appends(stream):
        return False
    with transaction.atomic(using=database()), bounded():
        group_sql.LOCK_CURSOR.tuples(group=group)
        if (
            resuming_sql.STREAM_CURSORS.row(group=group, is_moved=True, limit=1) is None  # Another worker was faster.
            or not _is_complete(_evidence(stream, group))
            or resuming_sql.HAS_REISSUED_POSITION.of(stream).row(group=group, limit=MAX_CHECKED_ENTRIES).is_reissued
        ):
            return False
        groups.repair(cursor.stream, cursor.name)
    return True


def resume_all() -> int:
    """Call `resume()` for each group whose stream has moved, and return how many go on. Locks: stream_cursors."""
    return sum(resume(row.id) for row in resuming_sql.STREAM_CURSORS.rows(group=None, is_moved=True, limit=MAX_CURSORS))


def anchor_all() -> int:
    """Update the anchors that older workers have left behind their cursors, and return how many. Locks: stream_cursors."""
    anchored = 0
    for row in resuming_sql.STREAM_CURSORS.rows(group=None, is_moved=False, limit=MAX_CURSORS):
        with transaction.atomic(using=database()), bounded():
            if resuming_sql.TRY_LOCK_CURSOR.tuples(group=row.id):
                anchored += resuming_sql.ANCHOR.of(row.stream_id).count(group=row.id)
    return anchored


def _evidence(stream: int, group: int) -> Any:
    return resuming_sql.EVIDENCE.of(stream).row(group=group)


def _is_complete(found: Any) -> bool:
    return bool(found.has_anchor and found.is_continued and found.head >= found.highest and not found.is_being_copied)


def _wait_for_appends(stream: int) -> bool:
    """Return whether the transactions that are appending now end in time."""
    deadline = time.monotonic() + APPEND_WAIT_SECONDS
    appenders = claiming_sql.APPENDERS.of(stream)
    first = found = appenders.row()
    while found.oldest is not None and found.oldest <= first.newest:
        if time.monotonic() >= deadline:
            return False
        time.sleep(0.02)
        found = appenders.row()
    return True
