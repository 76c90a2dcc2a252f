"""Keep entries with the same key in order: record the keys of each leased range, and find the keys that must wait."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from django_pgbus.streams import sql
from django_pgbus.streams.consuming.leases import GroupId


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


def hold(group: GroupId, lease: int, keys: Iterable[str]) -> None:
    """
    Record the ordering keys in a leased range of entries, so that later entries with those keys wait.

    Call this in the transaction that claimed the range.
    """
    sql.HOLD_KEYS.count(group=group.id, lease=lease, keys=sorted(set(keys)))


def blocked(group: GroupId, low: int, keys: Iterable[str], *, first: int) -> BlockedKeys:
    """
    Return which of these ordering keys have an unfinished entry before the leased range that starts after `low`.

    `first` is the position of the range's first entry. Entries that await a retry are compared with `first`, not `low`,
    because dead letters can lie between those two positions. That happens after a rewind, which keeps a dead letter if
    retention has already removed its entry from the stream.
    """
    found = BlockedKeys()
    if wanted := sorted(set(keys)):
        for key, by_retry_entry in sql.BLOCKED_KEYS.tuples(group=group.id, low=low, first=first, keys=wanted):
            (found.by_retry_entry if by_retry_entry else found.by_range).add(key)
    return found
