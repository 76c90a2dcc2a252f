"""
Keep entries with the same key in order: record the keys of each leased range, and find the keys that must wait.

The stream loop stores the keys of each range with its lease (`hold()`). Before the handler thread runs the entries, it
asks which of these keys still have an earlier, unfinished entry (`blocked()`).

Entries for which the group's `key` function fails get `SHARED_KEY`, and so stay in order among themselves. The failure
is recorded in the group's cursor, where `pgbus status` reports it, until `FailureReview` finds that the function works
again.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.storage.postgres import idle_transactions
from django_pgbus.storage.postgres.cleanup import savepoint_per_query
from django_pgbus.storage.postgres.retrying import is_lock_timeout
from django_pgbus.streams import key_sql
from django_pgbus.streams.consumers import SHARED_KEY, Consumer, key_of_entry
from django_pgbus.streams.consuming.calling import describe_failure, entry_of
from django_pgbus.streams.consuming.leases import GroupId, Range, Row, loaded

REVIEW_SECONDS: Final = 60.0  # the time between two reviews of one group
# Once a key function has not failed for this long, a review tries the last claimed entry instead of the one that failed.
QUIET_PERIOD: Final = timedelta(minutes=15)
# For how many entries one step of a review calls the key function. Other groups wait for the step.
REVIEW_ENTRIES: Final = 100


@dataclass(slots=True)
class BlockedKeys:
    """
    The ordering keys whose entries cannot run yet, because an earlier entry with the same key is unfinished.

    The earlier entry either awaits a retry or halts the key, which may take long, or is in a range that a worker has leased.
    """

    by_retry_entry: set[str] = field(default_factory=set)
    by_range: set[str] = field(default_factory=set)

    def __contains__(self, key: object) -> bool:
        return key in self.by_retry_entry or key in self.by_range


class EntryKeys(dict[int, str | None]):
    """The ordering keys of entries by position. `last_failure` is a position and the path of the key function's error."""

    last_failure: tuple[int, str] | None = None


def keys_of_range(consumer: Consumer, held: Range) -> dict[int, str | None]:
    """
    Return the keys of a leased range by position, and record a failure of the key function for `pgbus status`.

    Locks: stream_cursors (only after a failure).
    """
    entry_keys = keys_of(consumer, held.rows)
    if entry_keys.last_failure is not None:
        position, exception = entry_keys.last_failure
        key_sql.RECORD_KEY_FAILURE.execute(
            group=held.group.id, token=held.token, key=SHARED_KEY, position=position, exception=exception
        )
    return entry_keys


def keys_of(consumer: Consumer, rows: Sequence[Row]) -> EntryKeys:
    """
    Call the group's `key` function for each entry, and return the keys by position.

    If the function raises or returns an invalid key, the `key_broken` signal is sent and the entry gets `SHARED_KEY`.
    """
    entry_keys = EntryKeys()
    errors: list[tuple[int, BaseException]] = []

    # The function may run in the claim's transaction, which a failed query of its own must not abort.
    with savepoint_per_query(database()):
        for row in rows:
            position, _, _ = row
            # The claim's transaction is ended if it stays idle for too long. That time starts again for each entry.
            idle_transactions.note_progress()
            entry_keys[position], error = _try_key_function(consumer, row)
            if error is not None:
                failure = describe_failure(consumer, row, error)
                entry_keys.last_failure = (position, failure.path)
                errors.append((position, failure.exc_info))

    for position, masked_error in errors:
        signals.key_broken.send_robust(sender=None, handler=consumer.path, position=position, exception=masked_error)
    return entry_keys


def _try_key_function(consumer: Consumer, row: Row) -> tuple[str | None, BaseException | None]:
    """Return (the entry's key, None), or (`SHARED_KEY`, the error) if the function fails. The key None means no order."""
    assert consumer.key is not None
    try:
        return key_of_entry(consumer.key, entry_of(consumer.stream, row)), None
    except BaseException as error:  # Includes SystemExit.
        # A query of the function has hit the stream loop's short `lock_timeout`. The function is not at fault, and the
        # loop tries again.
        if is_lock_timeout(error):
            raise
        return SHARED_KEY, error


class FailureReview:
    """
    Recovers from a failed key function once it works again. It checks a group at first, and then once a minute.

    A success for another entry proves nothing, because a function may fail only for some. So it must work for the entry
    for which it last failed. If the producer was corrected instead, it must not have failed for `QUIET_PERIOD`, and work
    for the last claimed entry.

    The unfinished entries of the shared key then get their own keys, in steps. The record of the failure is
    cleared when none is left.
    """

    def __init__(self) -> None:
        # These three are keyed by the name of the consumer group.
        self._due_at: dict[str, float] = {}  # the monotonic time of the next review
        self._continue_after: dict[str, int] = {}  # the position after which the next step looks for the shared key
        self._unfinished: set[str] = set()  # the groups whose review has begun and has another step to do

    def is_unfinished(self, consumer: Consumer) -> bool:
        """
        Return whether `run()` has another step to do. The caller must claim nothing for the group until then.

        A new entry of key A would otherwise overtake an earlier one of A that is still stored under the shared key.
        """
        return consumer.name in self._unfinished

    def run(self, consumer: Consumer, group: GroupId, failed_at: datetime | None) -> None:
        """
        Do one step of the group's review, if one is due. Locks: stream_exceptions, stream_cursors.

        `failed_at` is the time of the failure that the group's cursor records, or None if it records none.
        """
        if time.monotonic() < self._due_at.get(consumer.name, 0.0):
            return

        if failed_at is None:
            self._continue_after.pop(consumer.name, None)  # After a later failure, begin with the first entry.
        else:
            self._unfinished.add(consumer.name)  # This comes first, so that it also holds if a statement below fails.
            # A group whose `key` option was removed has no function to try, and only needs the record cleared.
            if consumer.key is None or _works_again(consumer, group):
                if consumer.key is not None and self._replace_shared_key(consumer, group):
                    return  # More entries may have the shared key, so the review stays unfinished and due.
                # Clear the record of the failure. The statement keeps it if an entry of the shared key is still unfinished.
                key_sql.CLEAR_KEY_FAILURE.execute(group=group.id, failed_at=failed_at, key=SHARED_KEY)

        self._unfinished.discard(consumer.name)
        self._due_at[consumer.name] = time.monotonic() + REVIEW_SECONDS

    def _replace_shared_key(self, consumer: Consumer, group: GroupId) -> bool:
        """Give the next retry entries of the shared key their own keys. Return whether the function has worked for any."""
        after = self._continue_after.get(consumer.name, 0)
        id_by_position = dict(
            key_sql.FIND_SHARED_ENTRIES.tuples(group=group.id, key=SHARED_KEY, after=after, limit=REVIEW_ENTRIES)
        )
        if not id_by_position:  # This was the end, so the next review begins with the first entry.
            self._continue_after.pop(consumer.name, None)
            return False

        rows, beyond_byte_limit = loaded(key_sql.READ_POSITIONS.of(group.stream).tuples(positions=list(id_by_position)))
        key_by_id = {}
        with savepoint_per_query(database()):
            for row in rows:
                position, _, _ = row
                key, error = _try_key_function(consumer, row)
                if error is None:  # Otherwise the entry keeps the shared key.
                    key_by_id[id_by_position[position]] = key
        if key_by_id:
            key_sql.REPLACE_SHARED_KEY.execute(ids=list(key_by_id), keys=list(key_by_id.values()), key=SHARED_KEY)

        # The next step begins with the first entry that this one has not read.
        self._continue_after[consumer.name] = beyond_byte_limit[0] - 1 if beyond_byte_limit else max(id_by_position)
        return bool(key_by_id)


def _works_again(consumer: Consumer, group: GroupId) -> bool:
    """
    Return whether the key function works for the entry for which it last failed.

    If that failure is older than `QUIET_PERIOD`, the producer may have been corrected, so try the last claimed entry.
    """
    entry = key_sql.ENTRY_TO_TRY.of(group.stream).row(group=group.id, quiet=QUIET_PERIOD)
    if entry is None:  # The group has been deleted.
        return False
    if entry.payload is None:  # Retention has removed the entry, so all that counts is whether the failure is old.
        return bool(entry.is_old)

    with savepoint_per_query(database()):
        _, error = _try_key_function(consumer, (entry.position, entry.appended_at, entry.payload))
    return error is None


def hold(group: GroupId, lease: int, keys: Iterable[str]) -> None:
    """
    Record the ordering keys in a leased range of entries, so that later entries with those keys wait.

    `lease` is the id of the range's lease. Call this in the transaction that claimed the range.
    """
    key_sql.HOLD_KEYS.execute(group=group.id, lease=lease, keys=sorted(set(keys)))


def blocked(group: GroupId, low: int, keys: Iterable[str], *, first: int) -> BlockedKeys:
    """
    Return which of these ordering keys have an unfinished entry before the leased range that starts after `low`.

    `first` is the position of the range's first entry. Entries that await a retry are compared with `first`, not `low`,
    because dead letters can lie between those two positions. That happens after a rewind, which keeps a dead letter if
    retention has already removed its entry from the stream.
    """
    blocked_keys = BlockedKeys()
    distinct_keys = sorted(set(keys))
    if not distinct_keys:
        return blocked_keys

    for key, awaits_retry in key_sql.BLOCKED_KEYS.tuples(group=group.id, low=low, first=first, keys=distinct_keys):
        if awaits_retry:
            blocked_keys.by_retry_entry.add(key)
        else:
            blocked_keys.by_range.add(key)
    return blocked_keys
