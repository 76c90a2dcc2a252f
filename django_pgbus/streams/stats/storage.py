"""
Describe the entries that a stream stores: its partitions, those that retention must keep, and those that a rewind repeats.

A stream's `head` is the last position that it has issued, and `oldest` is the first one that it still stores. A group has
taken the entries up to `claimed`, and finished those up to `committed`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.streams import stats_sql
from django_pgbus.streams.stats.bounds import MAX_PARTITIONS
from django_pgbus.streams.stats.group_states import GroupState
from django_pgbus.streams.stats.stream_states import StreamState


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionState:
    """
    One partition of a stream's table. It holds the positions from `lower` up to, but not including, `upper`.

    A bound is None if it is not a number, as in a DEFAULT partition.
    `entries` is an estimate. `newest_seconds` is the age of the newest entry, or None if the partition is empty.
    """

    name: str
    lower: int | None
    upper: int | None
    bytes: int
    entries: int
    newest_seconds: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Pin:
    """How many expired entries and partitions retention must keep because one group has not handled them yet."""

    group: str
    committed: int
    entries: int
    partitions: int


def partitions(stream: StreamState, limit: int = MAX_PARTITIONS) -> list[PartitionState]:
    """Return up to `limit` partitions of a stream, oldest first."""
    rows = stats_sql.PARTITIONS.rows(stream=stream.id, max_rows=limit)

    # The age of each partition's newest entry, by the partition's lower bound. A DEFAULT partition has no bounds.
    newest_ages: dict[int, float] = {}
    if stream.has_log:
        bounded = [row for row in rows if row.lower is not None and row.upper is not None]
        lowers = [row.lower for row in bounded]
        uppers = [row.upper for row in bounded]
        newest_ages = dict(stats_sql.NEWEST.of(stream.id).tuples(lowers=lowers, uppers=uppers))

    return [
        PartitionState(
            name=row.name,
            lower=row.lower,
            upper=row.upper,
            bytes=row.bytes or 0,
            entries=_estimate_entries(stream, row),
            newest_seconds=newest_ages.get(row.lower),
        )
        for row in rows
    ]


def _estimate_entries(stream: StreamState, partition: Any) -> int:
    """Estimate the number of entries in a partition, which is a row of `PARTITIONS`."""
    analyzed_entries = int(partition.analyzed)  # as of the last ANALYZE, or -1 if there was none

    # For a DEFAULT partition or an empty stream, we cannot tell which positions are in use.
    if partition.lower is None or partition.upper is None or stream.oldest is None:
        return max(0, analyzed_entries)

    first_position = max(partition.lower, stream.oldest)
    last_position = min(partition.upper - 1, stream.head)
    positions_in_use: int = max(0, last_position - first_position + 1)

    # ANALYZE does not count rolled-back positions, so its figure is better. But it lags while the partition is filling.
    is_full = partition.upper <= stream.head
    if is_full and analyzed_entries >= 0:
        return min(analyzed_entries, positions_in_use)
    return positions_in_use


def pins(stream: StreamState, among: Sequence[PartitionState]) -> list[Pin]:
    """Return the groups that keep expired partitions `among` these from being dropped, furthest behind first."""
    # Without a retention, `pinned_by` is empty, so the 0.0 has no effect.
    retention = stream.retention.total_seconds() if stream.retention else 0.0

    # A partition has expired once its newest entry has.
    expired = [part for part in among if part.newest_seconds is not None and part.newest_seconds > retention]
    return [_pin(group, expired) for group in stream.pinned_by]


def _pin(group: GroupState, expired_partitions: Sequence[PartitionState]) -> Pin:
    """Count the expired partitions that the group has not finished, and estimate its unfinished entries in them."""
    kept_entries = 0
    kept_partitions = 0
    for partition in expired_partitions:
        if partition.upper is None:  # Its last position is unknown, as in a DEFAULT partition.
            continue

        last_position = partition.upper - 1
        if last_position > group.committed:
            kept_partitions += 1
            # If `committed` is inside the partition, only the positions after it count.
            kept_entries += min(partition.entries, last_position - group.committed)

    return Pin(group=group.name, committed=group.committed, entries=kept_entries, partitions=kept_partitions)


def handled_again(stream: StreamState, group: GroupState, position: int, limit: int = MAX_COUNT) -> Count:
    """
    Return how many entries the group would handle again if it were rewound to `position`.

    Above `limit`, the result is estimated from the stored positions and is marked as inexact.
    """
    counted = stats_sql.COUNT_ENTRIES.of(stream.id).row(after=position, to=group.claimed, limit=limit).number
    if counted <= limit:  # The statement counts up to `limit` + 1, so this number is exact.
        return Count(counted)

    # Assume an entry at every position up to the cursor, except those that retention has removed.
    last_removed = 0 if stream.oldest is None else stream.oldest - 1
    stored_positions = group.claimed - max(position, last_removed)
    return Count(max(counted, stored_positions), more=True)
