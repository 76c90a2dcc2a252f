"""Keep entries with the same key in order: record the keys of each leased range, and find the keys that must wait."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidKey
from django_pgbus.postgres import idle_transactions
from django_pgbus.postgres.cleanup import savepoint_per_query
from django_pgbus.postgres.keys import key_problem, stored
from django_pgbus.postgres.retrying import is_lock_timeout
from django_pgbus.postgres.values import first_missing, storable
from django_pgbus.streams import key_sql
from django_pgbus.streams.consumers import SHARED_KEY, Consumer
from django_pgbus.streams.consuming.calling import describe_failure, entry_of
from django_pgbus.streams.consuming.leases import GroupId, Range, Row, loaded

REVIEW_SECONDS: Final = 60.0
QUIET_PERIOD: Final = timedelta(minutes=15)
# For how many entries one step of a review calls the key function. Other groups wait for the step.
REVIEW_ENTRIES: Final = 100


@dataclass(slots=True)
class BlockedKeys:
    """
    The ordering keys whose entries cannot run yet, because an earlier entry with the same key is unfinished.

    The earlier entry either awaits a retry, which may take long, or is in a range that a worker has leased.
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
    found = keys_of(consumer, held.rows)
    if found.last_failure is not None:
        position, exception = found.last_failure
        key_sql.RECORD_KEY_FAILURE.count(
            group=held.group.id, token=held.token, key=SHARED_KEY, position=position, exception=exception
        )
    return found


def keys_of(consumer: Consumer, rows: Sequence[Row]) -> EntryKeys:
    """
    Call the group's `key` function for each entry, and return the keys by position.

    If the function raises or returns an invalid key, the `key_broken` signal is sent and the entry gets `SHARED_KEY`.
    """
    found = EntryKeys()
    broken: list[tuple[int, BaseException]] = []
    with savepoint_per_query(database()):
        for row in rows:
            position, _, _ = row
            idle_transactions.note_progress()
            found[position], error = _try_key_function(consumer, row)
            if error is not None:
                failure = describe_failure(consumer, row, error)
                found.last_failure = (position, failure.path)
                broken.append((position, failure.exc_info))
    for position, reason in broken:
        signals.key_broken.send_robust(sender=None, handler=consumer.path, position=position, exception=reason)
    return found


def _try_key_function(consumer: Consumer, row: Row) -> tuple[str | None, BaseException | None]:
    """Return an entry's key, and the error if the function has failed."""
    assert consumer.key is not None
    try:
        value = consumer.key(entry_of(consumer.stream, row))
        return (None if value is None else _checked_key(str(value))), None
    except BaseException as error:  # Includes SystemExit.
        if is_lock_timeout(error):  # The stream loop has set that limit, and tries again.
            raise
        return SHARED_KEY, error


class FailureReview:
    """
    Recovers from a failed key function once it works again. It checks a group at first, and then once a minute.

    A success for another entry proves nothing, because a function may fail only for some. So it must work for the entry
    for which it last failed. If the producer was corrected instead, it must not have failed for `QUIET_PERIOD`, and work
    for the last claimed entry.

    The unfinished entries of the shared key then get their own keys, in steps. The report ends when none is left.
    """

    def __init__(self) -> None:
        self._due_at: dict[str, float] = {}
        self._after: dict[str, int] = {}  # the position after which the next step continues
        self._unfinished: set[str] = set()

    def is_unfinished(self, consumer: Consumer) -> bool:
        """Return whether `run()` has another step to do. Entries that are claimed before it could overtake others."""
        return consumer.name in self._unfinished

    def run(self, consumer: Consumer, group: GroupId, failed_at: datetime | None) -> None:
        """Review the failure that the group's probe has shown, if any. Locks: stream_exceptions, stream_cursors."""
        if time.monotonic() < self._due_at.get(consumer.name, 0.0):
            return
        if failed_at is not None:
            self._unfinished.add(consumer.name)
            if consumer.key is None or _works_again(consumer, group):
                if consumer.key is not None and self._replace_shared_key(consumer, group):
                    return
                key_sql.CLEAR_KEY_FAILURE.count(group=group.id, failed_at=failed_at, key=SHARED_KEY)
        else:
            self._after.pop(consumer.name, None)
        self._unfinished.discard(consumer.name)
        self._due_at[consumer.name] = time.monotonic() + REVIEW_SECONDS

    def _replace_shared_key(self, consumer: Consumer, group: GroupId) -> bool:
        """Give the next entries of the shared key their own keys. Return whether the function has worked for any."""
        after = self._after.get(consumer.name, 0)
        ids = dict(
            key_sql.FIND_SHARED_ENTRIES.tuples(group=group.id, key=SHARED_KEY, after=after, limit=REVIEW_ENTRIES)
        )
        if not ids:
            self._after.pop(consumer.name, None)
            return False
        rows, unloaded = loaded(key_sql.READ_POSITIONS.of(group.stream).tuples(positions=list(ids)))
        own_keys = {}
        with savepoint_per_query(database()):
            for row in rows:
                position, _, _ = row
                key, error = _try_key_function(consumer, row)
                if error is None:
                    own_keys[ids[position]] = key
        if own_keys:
            key_sql.REPLACE_SHARED_KEY.count(ids=list(own_keys), keys=list(own_keys.values()), key=SHARED_KEY)
        self._after[consumer.name] = unloaded[0] - 1 if unloaded else max(ids)
        return bool(own_keys)


def _works_again(consumer: Consumer, group: GroupId) -> bool:
    entry = key_sql.ENTRY_TO_TRY.of(group.stream).row(group=group.id, quiet=QUIET_PERIOD)
    if entry is None:  # The group has been deleted.
        return False
    if entry.payload is None:  # Retention has removed it, so nothing is left to try.
        return bool(entry.is_old)
    with savepoint_per_query(database()):
        _, error = _try_key_function(consumer, (entry.position, entry.appended_at, entry.payload))
    return error is None


def _checked_key(key: str) -> str:
    if problem := key_problem(key):
        raise InvalidKey(f"The key of an entry {problem}.")
    # Replace characters in the key that the database encoding cannot store. Keys are stored when entries are claimed, so
    # such a character would make every claim of these entries fail.
    return stored(key if first_missing(key) is None else storable(key))


def hold(group: GroupId, lease: int, keys: Iterable[str]) -> None:
    """
    Record the ordering keys in a leased range of entries, so that later entries with those keys wait.

    Call this in the transaction that claimed the range.
    """
    key_sql.HOLD_KEYS.count(group=group.id, lease=lease, keys=sorted(set(keys)))


def blocked(group: GroupId, low: int, keys: Iterable[str], *, first: int) -> BlockedKeys:
    """
    Return which of these ordering keys have an unfinished entry before the leased range that starts after `low`.

    `first` is the position of the range's first entry. Entries that await a retry are compared with `first`, not `low`,
    because dead letters can lie between those two positions. That happens after a rewind, which keeps a dead letter if
    retention has already removed its entry from the stream.
    """
    found = BlockedKeys()
    if wanted := sorted(set(keys)):
        for key, by_retry_entry in key_sql.BLOCKED_KEYS.tuples(group=group.id, low=low, first=first, keys=wanted):
            (found.by_retry_entry if by_retry_entry else found.by_range).add(key)
    return found
