"""Keep entries with the same key in order: record the keys of each leased range, and find the keys that must wait."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidKey
from django_pgbus.postgres import idle_transactions
from django_pgbus.postgres.cleanup import savepoint_per_query
from django_pgbus.postgres.keys import key_problem, stored
from django_pgbus.postgres.retrying import is_lock_timeout
from django_pgbus.postgres.values import first_missing, storable
from django_pgbus.streams import key_sql
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming.calling import describe_failure, entry_of
from django_pgbus.streams.consuming.leases import GroupId, Row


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


def keys_of(consumer: Consumer, rows: Sequence[Row]) -> dict[int, str | None]:
    """
    Call the group's `key` function for each entry, and return the keys by position.

    If the function raises or returns an invalid key, the `key_broken` signal is sent and the entry gets no key, so it
    is not ordered.
    """
    assert consumer.key is not None
    found: dict[int, str | None] = {}
    broken: list[tuple[int, BaseException]] = []
    with savepoint_per_query(database()):
        for row in rows:
            position, _, _ = row
            idle_transactions.note_progress()
            try:
                value = consumer.key(entry_of(consumer.stream, row))
                found[position] = None if value is None else _checked_key(str(value))
            except BaseException as error:  # Includes SystemExit.
                if is_lock_timeout(error):  # The stream loop has set that limit, and tries again.
                    raise
                found[position] = None
                broken.append((position, describe_failure(consumer, row, error).exc_info))
    for position, reason in broken:
        signals.key_broken.send_robust(sender=None, handler=consumer.path, position=position, exception=reason)
    return found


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
