"""
Append entries to a stream with one statement in the caller's transaction.

Appends normally do not wait for each other or for consumers. If the partition for its position is missing, an append
creates the partition and tries again. Inside the caller's transaction the insert uses a savepoint, so that this failure
does not abort the transaction. It skips the savepoint if the partition certainly exists (see `logs.Headroom`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

from django.db import DatabaseError, connections, transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.storage.postgres.after_commit import CommitHook, in_autocommit, shared_hook
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.storage.postgres.values import json_texts, pieces
from django_pgbus.storage.queues import wake
from django_pgbus.streams import logs, logs_sql, partitions
from django_pgbus.streams.logs import StreamTable
from django_pgbus.streams.logs_sql import log_table

# How often one append tries to insert, if its partition or table keeps turning out to be missing.
MAX_ATTEMPTS: Final = 5
# The most entries that one append writes with INSERT. Larger appends use COPY.
MAX_INSERT_ENTRIES: Final = 1000

# The SQLSTATEs with which an insert reports a missing table and a missing partition.
NO_TABLE: Final = "42P01"
CHECK_VIOLATION: Final = "23514"


def append(stream: str, payload: str) -> int:
    """Append one JSON-encoded payload and return its position."""

    def insert(log: StreamTable) -> int:
        ((position,),) = logs_sql.APPEND.of(log.id).tuples(payload=payload)
        log.headroom.record_position(position)
        return int(position)

    return _insert_with_retries(stream, 1, insert)


def append_many(stream: str, payloads: Sequence[str]) -> int:
    """Append JSON-encoded payloads atomically, in one statement, and return how many were appended."""

    def insert(log: StreamTable) -> int:
        rows = logs_sql.APPEND_MANY.of(log.id).tuples(payloads=json_texts(payloads))
        (last_position,) = rows[-1]
        log.headroom.record_position(last_position)
        return len(rows)

    def copy(log: StreamTable) -> int:
        # COPY returns no positions, so there is none to record.
        _copy(log, payloads)
        return len(payloads)

    write = insert if len(pieces(payloads, MAX_INSERT_ENTRIES)) <= 1 else copy
    return _insert_with_retries(stream, len(payloads), write)


def _insert_with_retries(stream: str, entries: int, insert: Callable[[StreamTable], int]) -> int:
    """
    Call `insert`, which writes `entries` entries, and return its result.

    If a partition is missing or the stream's cached id is stale, fix that and try again.
    """
    for attempt in range(1, MAX_ATTEMPTS + 1):
        log = logs.find(stream)

        # So large an append may run past the spare partitions. Create them in advance, because a failed insert uses up
        # the positions that it has taken.
        if entries > log.partition_size:
            partitions.create_for_append(log.id, log.partition_size, entries)

        # A savepoint only protects the caller's transaction from a missing partition. It is needless if there is no such
        # transaction, or if the partitions are known to reach far enough.
        autocommit = in_autocommit()
        skip_savepoint = autocommit or log.headroom.is_enough(log.id, log.partition_size, entries)
        try:
            if skip_savepoint:
                result = insert(log)
            else:
                with transaction.atomic(using=database()):
                    result = insert(log)
        except DatabaseError as error:
            # Without a savepoint, the error has aborted the caller's transaction.
            is_aborted = skip_savepoint and not autocommit
            can_retry = not is_aborted and attempt < MAX_ATTEMPTS

            if sqlstate(error) == NO_TABLE:
                logs.forget(stream)  # The table was dropped, and may have been recreated under another id.
                if not can_retry:
                    raise logs.does_not_exist(stream) from error
            elif _is_missing_partition(error) and can_retry:
                partitions.create_for_append(log.id, log.partition_size, entries)
            else:
                raise
        else:
            notify_after_commit(log.id, log.headroom.position)
            return result

    raise AssertionError("unreachable")


def _is_missing_partition(error: DatabaseError) -> bool:
    """
    Return whether the insert failed for lack of a partition.

    PostgreSQL reports this as a check violation without a constraint name.
    """
    diagnosis: Any = getattr(error.__cause__, "diag", None)
    return sqlstate(error) == CHECK_VIOLATION and diagnosis is not None and diagnosis.constraint_name is None


def _copy(log: StreamTable, payloads: Sequence[str]) -> None:
    """
    Append entries with COPY. Like INSERT, it fires the trigger that takes a transaction id before any position.

    Encoded JSON contains no tabs or newlines, so only backslashes need escaping.
    """
    connection = connections[database()]
    # Django makes this check before each execute(), but not before copy().
    connection.validate_no_broken_transaction()

    statement = f"COPY {log_table(log.id)} (payload) FROM STDIN"
    with connection.wrap_database_errors, connection.cursor() as cursor, cursor.copy(statement) as copy:
        # Send the entries in pieces, so that they are never all copied into one string.
        for piece in pieces(payloads, MAX_INSERT_ENTRIES):
            lines = "\n".join(payloads[piece])
            copy.write(lines.replace("\\", "\\\\") + "\n")


# --- Notify workers that a stream has new entries -----------------------------------------------------------
# As for queues (`storage/queues/wake.py`), the NOTIFY is sent after the commit. If sending fails, the caller sees no error
# and workers find the entries with their next poll.


class _StreamWakeHook(CommitHook):
    """An on_commit() hook that collects the streams to which one transaction has appended."""

    def __init__(self) -> None:
        self.began = time.monotonic()  # the time of the first append
        self.streams: dict[int, int] = {}  # {stream id: the last position that this process appended}

    def run(self) -> None:
        """Send the notifications."""
        # After a recent notification, workers poll for a while, so a short transaction may skip its own. As for jobs, a
        # long one always sends it.
        is_short = time.monotonic() - self.began < wake.COALESCE_SECONDS
        _wake(self.streams, coalesced=is_short)


def notify_after_commit(stream: int, position: int) -> None:
    """
    Notify the stream's workers after the caller's transaction commits, unless they are polling anyway.

    `position` is the last position that this process appended. It only serves to estimate how busy the stream is.

    With autocommit off, Django runs no on_commit() hooks, and workers find the entries by polling.
    """
    connection = connections[database()]
    if connection.in_atomic_block:
        # All appends of one transaction share a hook, which notifies each stream once.
        hook = shared_hook(connection, _StreamWakeHook)
        hook.streams[stream] = position
    elif connection.get_autocommit():
        # The entry is committed already, so a failed notification must not fail the caller.
        try:
            _wake({stream: position}, coalesced=True)
        except Exception as error:
            signals.wake_failed.send_robust(sender=None, exception=error)


def wake_for_change(streams: Iterable[int]) -> None:
    """
    After the commit, make the workers of these streams probe their groups, as when an operator retries entries or pauses.

    Unlike the notification of an append, this one is never skipped.
    """
    notifications: list[list[Any]] = [["stream", stream] for stream in sorted(streams)]

    def notify() -> None:
        wake.notify(notifications)

    # With autocommit off and outside atomic(), Django refuses on_commit(). Workers then find the change by polling.
    connection = connections[database()]
    if notifications and (connection.in_atomic_block or connection.get_autocommit()):
        connection.on_commit(notify, robust=True)


def _wake(streams: dict[int, int], *, coalesced: bool) -> None:
    """
    Notify the workers of these streams, given as {stream id: the last position that this process appended}.

    With `coalesced`, a stream is skipped if a recent notification has made its workers poll anyway.
    """
    added = []
    for stream, position in sorted(streams.items()):
        coalescing_key = ("stream", stream)
        notification = ["stream", stream]
        added.append((coalescing_key, position, notification))
    wake.notify_of_commit(added, may_skip=coalesced)
