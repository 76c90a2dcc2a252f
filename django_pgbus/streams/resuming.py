"""
Let a consumer group go on after its stream has moved to another cluster or sequence, if the stream is intact.

Positions only have a meaning in one sequence of one cluster, which a cursor records as its epoch. A restore, logical
replication or `TRUNCATE ... RESTART IDENTITY` changes the epoch, and the stream's groups halt. `migrate` and the
workers then call `resume()`, which lets a group continue only if it would skip no entry.

The evidence is the cursor's `anchor`: the position of the last entry that the group has claimed, and the time of that
claim. An intact stream still has that entry, and no entry up to it is newer than the claim.
docs/architecture/streams.md lists all checks.
"""

from __future__ import annotations

import time
from typing import Any, Final

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.sequences import advance
from django_pgbus.streams import claiming_sql, group_sql, groups, logs, resuming_sql
from django_pgbus.streams.consuming.fence import FENCE_VERSION
from django_pgbus.streams.logs_sql import log_table

# How many of the first and of the last entries below a cursor are searched for a position that was issued again.
MAX_CHECKED_ENTRIES: Final = 100_000
# How long one call of resume() waits for the appends that are running.
APPEND_WAIT_SECONDS: Final = 1.0
APPEND_POLL_SECONDS: Final = 0.02  # How often it checks whether they have ended.
MAX_CURSORS: Final = 1000  # The most cursors that one call of anchor_all() or resume_all() visits.


def resume(group: int) -> bool:
    """
    Bind a halted group's cursor to the current cluster and sequence if its stream is intact. Return whether it was.

    Locks: stream_cursors.
    """
    cursor = _moved_cursor(group)
    if cursor is None:
        return False

    # A group also halts if another version of pgbus has written its cursor, or if the stream's sequence or triggers are
    # wrong. An intact stream cures neither.
    stream = cursor.stream_id
    if cursor.fence != FENCE_VERSION or logs.faults(stream):
        return False

    evidence = _read_evidence(stream, group)

    # Unless retention has removed it, the anchor's entry must exist, and must be no newer than the claim.
    if not evidence.has_anchor:
        return False

    # Logical replication copies no sequence, so in another cluster, advance it past the cursor and the last entry. Within
    # one cluster, a sequence that is behind was restarted, and the group stays halted.
    if evidence.is_other_cluster:
        advance(f"{log_table(stream)}_position", evidence.highest)

    # Read the evidence again, because the sequence may just have been advanced.
    if not _is_intact(_read_evidence(stream, group)):
        return False

    # A running append may have taken its position before the sequence was advanced. Its entry must be visible to the
    # checks that follow.
    if not _wait_for_appends(stream):
        return False

    return _repair_if_intact(cursor)


def _repair_if_intact(cursor: Any) -> bool:
    """Lock a moved cursor, check its stream one last time, and store the current epoch. Return whether it was stored."""
    group = cursor.id
    stream = cursor.stream_id
    with transaction.atomic(using=database()), idle_timeout():
        group_sql.LOCK_CURSOR.tuples(group=group)
        if _moved_cursor(group) is None:  # Another worker was faster.
            return False
        if not _is_intact(_read_evidence(stream, group)):
            return False

        # If an append has reused a position that the cursor has passed, the group would skip its entry.
        if resuming_sql.HAS_REISSUED_POSITION.of(stream).row(group=group, limit=MAX_CHECKED_ENTRIES).is_reissued:
            return False

        groups.repair(cursor.stream, cursor.name)
    return True


def resume_all() -> int:
    """Call `resume()` for each group whose stream has moved, and return how many go on. Locks: stream_cursors."""
    moved_cursors = resuming_sql.STREAM_CURSORS.rows(group=None, is_moved=True, limit=MAX_CURSORS)
    return sum(resume(cursor.id) for cursor in moved_cursors)


def anchor_all() -> int:
    """
    Bring the anchors of cursors up to date, and return for how many. Locks: stream_cursors.

    Every claim stores the anchor, but a stored cursor may have none, or be ahead of it. A cursor whose stream has
    moved is left alone, because its old anchor is the evidence that `resume()` needs.
    """
    anchored = 0

    # These are the cursors whose anchor is missing or behind them.
    for cursor in resuming_sql.STREAM_CURSORS.rows(group=None, is_moved=False, limit=MAX_CURSORS):
        with transaction.atomic(using=database()), idle_timeout():
            # A cursor that a worker has locked is left for the next call.
            if resuming_sql.TRY_LOCK_CURSOR.tuples(group=cursor.id):
                anchored += resuming_sql.ANCHOR.of(cursor.stream_id).execute(group=cursor.id)
    return anchored


def _moved_cursor(group: int) -> Any:
    """Return the row of a group's cursor if its stream has moved, or else None."""
    return resuming_sql.STREAM_CURSORS.row(group=group, is_moved=True, limit=1)


def _read_evidence(stream: int, group: int) -> Any:
    """Return the row that compares a group's cursor with the stream as it is now, for `_is_intact()`."""
    return resuming_sql.EVIDENCE.of(stream).row(group=group)


def _is_intact(evidence: Any) -> bool:
    """Return whether a moved stream has all entries that its group needs, and will issue only new positions."""
    # The anchor's entry is there, or retention has removed it and no entry is missing right after the cursor.
    has_entries = evidence.has_anchor and evidence.is_continued
    if not has_entries:
        return False

    # The sequence must have reached both the cursor and the last entry, and no restore or subscription may still be copying.
    has_sequence_caught_up = evidence.head >= evidence.highest
    return bool(has_sequence_caught_up and not evidence.is_being_copied)


def _wait_for_appends(stream: int) -> bool:
    """Wait for the transactions that are appending to the stream now. Return False if they do not end in time."""
    deadline = time.monotonic() + APPEND_WAIT_SECONDS
    read_appenders = claiming_sql.APPENDERS.of(stream).row

    # `oldest` and `newest` are transaction ids, or None if nobody is appending. Transactions with a higher id than the
    # first reading's `newest` are not waited for, or steady appends would keep the wait from ever ending.
    appenders = read_appenders()
    last_awaited_xid = appenders.newest
    while appenders.oldest is not None and appenders.oldest <= last_awaited_xid:
        if time.monotonic() >= deadline:
            return False
        time.sleep(APPEND_POLL_SECONDS)
        appenders = read_appenders()
    return True
