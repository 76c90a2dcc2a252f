"""
Periodic maintenance for streams: create partitions in advance, record the groups' progress, and delete expired entries.

Each sweep does a bounded amount of work, and two processes may run the same sweep at the same time.
"""

from __future__ import annotations

import json
from datetime import timedelta
from functools import partial
from typing import Any, Final

from django.db import DatabaseError, transaction

from django_pgbus.conf import database, get_settings
from django_pgbus.postgres import is_conflict, retrying
from django_pgbus.queues.purging import Bookmark, next_batch
from django_pgbus.queues.sweeps import Sweep
from django_pgbus.streams import (
    declarations,
    group_sql,
    groups,
    layout,
    logs,
    logs_sql,
    partitions,
    resuming,
    retry_sql,
)

# The most rows that one DELETE statement removes.
MAX_DELETE_ROWS: Final = 1000


def make_partitions_ahead() -> int:
    """
    Create the partitions that appends will need soon, and return how many were created.

    Each stream uses a separate transaction. A locked stream is skipped until the next sweep. Locks: streams (skipping).
    """
    made = 0
    for log in logs_sql.PARTITION_HEADROOM.rows():
        if partitions.missing_spares(log):
            try:
                made += partitions.create_spare(log.id, log.partition_size)
            except DatabaseError as error:
                if not is_conflict(error):
                    raise
    return made


def roll_forward() -> int:
    """
    Advance each group's `committed` position over its finished entries, and return how many groups advanced.

    Workers normally do this themselves. The sweep is needed when a worker exits before doing so.

    Locks: stream_cursors (skipping), stream_routed.
    """
    return groups.roll_forward()


def purge_dead(bookmark: Bookmark | None = None) -> int:
    """
    Delete failed entries that have been dead letters for DEAD_LETTER_RETENTION, and return how many.

    Locks: stream_exceptions (skipping).
    """
    return len(
        next_batch(
            retry_sql.PURGE_DEAD, bookmark, age=f"{get_settings().DEAD_LETTER_RETENTION} seconds", limit=MAX_DELETE_ROWS
        )
    )


def drop_old_partitions() -> int:
    """
    Drop partitions that are older than the stream's retention and that all groups have handled. Return how many.

    Drops at most twenty partitions per stream, in separate transactions. The partition that holds the stream's last
    position is never dropped. Locks: streams (skipping).
    """
    return sum(
        partitions.drop_before(log.id, log.partition_size, partial(_kept_from_now, log.id))
        for log in _retained()
        if _kept_from(log) >= log.partition_size
    )


def trim_tail(bookmark: Bookmark | None = None) -> int:
    """
    Delete expired entries from streams that are too short to drop a whole partition, and return how many.

    Deletes at most 1,000 entries per stream, each stream in a separate transaction. A stream that has filled a
    partition is skipped, and keeps its oldest entries until that whole partition has expired. Locks: streams
    (skipping), stream_0.
    """
    return sum(_trim(log, bookmark) for log in _retained())


def _retained(stream: int | None = None) -> list[Any]:
    return logs_sql.RETAINED.rows(stream=stream, abandoned=declarations.abandoned_groups())


def _trim(log: Any, bookmark: Bookmark | None) -> int:
    attached = partitions.attached(log.id)
    low = log.head // log.partition_size * log.partition_size
    if not attached or attached[0].number * log.partition_size < low or _handled(log) < low:
        return 0

    def transition() -> int:
        with transaction.atomic(using=database()):
            if logs_sql.TRY_LOCK_STREAM.row(stream=log.id) is None or not partitions.try_retention_lock(log.id):
                return 0
            # Read the groups' progress again now that the retention lock is held: a consumer group may have been rewound or
            # added meanwhile, and need older entries.
            current = next(iter(_retained(log.id)), None)
            if current is None:
                return 0
            bounds = {"low": low, "high": _handled(current), "retention": current.retention}
            return len(next_batch(logs_sql.TRIM.of(log.id), bookmark, limit=MAX_DELETE_ROWS, **bounds))

    return retrying(transition)


def _handled(log: Any) -> int:
    """Return the position up to which no group needs the entries any more."""
    return int(log.head if log.handled is None else min(log.head, log.handled))


def _kept_from_now(stream: int) -> int:
    log = next(iter(_retained(stream)), None)
    return 0 if log is None else _kept_from(log)


def _kept_from(log: Any) -> int:
    """
    Return the lowest position that retention must keep.

    That is the start of the oldest partition that must stay, or the first unhandled position if that is lower.
    """
    size = log.partition_size
    numbers = [found.number for found in partitions.attached(log.id) if not found.is_pending]
    if log.head // size + 1 not in numbers:
        # Drop no partition while the next partition is missing. An append may be about to create it, and could deadlock
        # with the DETACH PARTITION ... FINALIZE that dropping may need.
        return 0
    for number in numbers:
        low, upper = number * size, (number + 1) * size
        is_handled = log.handled is None or upper <= log.handled + 1
        if number >= log.head // size or not is_handled or not _is_past(log, low, upper):
            return int(low if log.handled is None else min(low, log.handled + 1))
    return 0


def _is_past(log: Any, low: int, upper: int) -> bool:
    return bool(logs_sql.IS_PAST_RETENTION.of(log.id).row(low=low, upper=upper, retention=log.retention).is_past)


def update_older_streams() -> int:
    """
    Update the tables and cursors that workers of an older release have written, and return how many.

    Locks: stream_cursors (skipping).
    """
    return resuming.anchor_all() + layout.convert_small()


def store_options() -> int:
    """
    Give streams and groups the options of the release in force, and return how many changed.

    This completes a rollback whose workers started while the newer ones still ran. Locks: streams, stream_groups (skipping).
    """
    changed = 0
    if declared := declarations.terms_in_force(declarations.STREAMS):
        for log in logs_sql.RETENTIONS.rows(names=list(declared)):
            seconds = declared[log.name]["retention"]
            if (retention := None if seconds is None else timedelta(seconds=seconds)) != log.retention:
                changed += logs.set_retention(log.name, retention)
    if declared := declarations.terms_in_force(declarations.GROUPS):
        wanted = json.dumps([{"name": name, **terms} for name, terms in declared.items()])
        changed += group_sql.SET_GROUP_OPTIONS.count(groups=wanted, limit=MAX_DELETE_ROWS)
    return changed


SWEEPS: Final = (
    Sweep("store stream options", 60, store_options, needs="streams_in_deploy"),
    Sweep("expire stream options", 300, store_options, needs="streams"),  # A release lapses without an event.
    Sweep("create upcoming partitions", 10, make_partitions_ahead, needs="streams"),
    Sweep("record consumer group progress", 60, roll_forward, needs="streams"),
    Sweep("purge failed entries", 300, purge_dead, MAX_DELETE_ROWS, needs="streams", resumes=True),
    Sweep("drop old partitions", 60, drop_old_partitions, needs="streams"),
    Sweep("trim expired stream entries", 60, trim_tail, MAX_DELETE_ROWS, needs="streams", resumes=True),
    Sweep("update streams of older workers", 300, update_older_streams, needs="streams"),
)
