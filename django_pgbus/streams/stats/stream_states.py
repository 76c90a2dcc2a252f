"""
Read the states of streams, each with its consumer groups, from the statements in `stats_sql`.

A group's `committed` is the position up to which it has finished all entries, and `claimed` is the last one that it has
taken.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.streams import stats_sql
from django_pgbus.streams.logs_sql import log_table
from django_pgbus.streams.stalls import find_stalls
from django_pgbus.streams.stats.bounds import (
    MAX_GROUPS,
    MAX_PARTITIONS,
    MAX_SCANNED_JOBS,
    MAX_STREAMS,
    MAX_WATCHED_GROUPS,
    OVERVIEW_COUNT_LIMIT,
    OVERVIEW_GROUPS_PER_STREAM,
)
from django_pgbus.streams.stats.group_states import GroupState, count_unhandled_entries, group_state, may_be_stalled
from django_pgbus.streams.stats.holds import oldest_writers

# "0 or more", for a number that the caller chose not to read.
UNKNOWN_COUNT: Final = Count(0, more=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamState:
    """The state of one stream and of its first consumer groups by name."""

    id: int
    name: str
    retention: timedelta | None  # None keeps entries forever.
    drops_unhandled: bool  # whether retention also removes entries that a group has not handled
    created_at: datetime
    now: datetime  # the database's time when this was read
    has_log: bool  # False if the stream's table or sequence was never created, or was dropped by hand.
    head: int  # the last position that the stream has issued
    entries: int  # an estimate
    partitions: Count
    bytes: int
    oldest: int | None  # the position of the oldest stored entry, or None if the stream is empty
    oldest_seconds: float | None  # that entry's age
    groups: tuple[GroupState, ...]
    more_groups: bool  # whether the stream has more groups than `groups` lists

    @property
    def worst(self) -> GroupState | None:
        """Return the group with the most unhandled entries, or None if no group has any."""
        # Groups whose counts have stopped at the limit have the same number, so their lag decides.
        return max(self.behind, key=lambda group: (group.unhandled.number, group.lag), default=None)

    @property
    def behind(self) -> tuple[GroupState, ...]:
        """Return the groups that have entries to handle."""
        return tuple(group for group in self.groups if group.unhandled)

    @property
    def longest_wait(self) -> float | None:
        """Return the age in seconds of the oldest entry that a group has still to handle."""
        waits = [group.lag_seconds for group in self.behind if group.lag_seconds is not None]
        return max(waits, default=None)

    @property
    def dead(self) -> Count:
        """Return the total number of dead letters in the stream's groups."""
        return sum((group.all_dead for group in self.groups), Count(0))

    @property
    def pinned_by(self) -> tuple[GroupState, ...]:
        """Return the groups that are so far behind that expired entries cannot be removed, furthest behind first."""
        if self.retention is None or self.drops_unhandled:
            return ()

        retention = self.retention.total_seconds()
        late_groups = [
            group for group in self.groups if group.lag_seconds is not None and group.lag_seconds > retention
        ]
        return tuple(sorted(late_groups, key=lambda group: group.committed))


def overview(limit: int = MAX_STREAMS, text: str = "", *, count_unhandled: bool = True) -> list[StreamState]:
    """
    Return the first `limit` streams whose names contain `text`, ordered by name, with up to 20 groups each.

    Without `count_unhandled`, which saves queries, each group's `unhandled` is `UNKNOWN_COUNT`, and its `dead_jobs` is 0.
    """
    rows = _stream_rows(text=text.lower(), max_rows=limit)
    return _read_stream_states(
        rows, max_groups=OVERVIEW_GROUPS_PER_STREAM, count_limit=OVERVIEW_COUNT_LIMIT, count_unhandled=count_unhandled
    )


def stream(id: int, group: str | None = None) -> StreamState | None:
    """Return one stream with its groups, or with only the named group. Return None if the stream does not exist."""
    rows = _stream_rows(id=id, max_rows=1)
    states = _read_stream_states(rows, max_groups=MAX_GROUPS, count_limit=MAX_COUNT, only_group=group)
    return states[0] if states else None


def with_names(names: Collection[str]) -> list[StreamState]:
    """Return those of the named streams that exist, with their groups."""
    rows = _stream_rows(names=list(names), max_rows=len(names))
    return _read_stream_states(rows, max_groups=MAX_GROUPS, count_limit=OVERVIEW_COUNT_LIMIT)


def with_work(limit: int = MAX_STREAMS) -> list[StreamState]:
    """Return the first `limit` streams by name that may have a group with unhandled entries."""
    rows = stats_sql.STREAMS_WITH_WORK.rows(max_groups=MAX_WATCHED_GROUPS, max_rows=limit)
    return with_names([row.name for row in rows]) if rows else []


def named(name: str) -> StreamState | None:
    """Return the stream with this name and its groups, or None if it does not exist."""
    row = stats_sql.NAMED.row(name=name)
    return None if row is None else stream(row.id)


def _stream_rows(*, max_rows: int, text: str = "", id: int | None = None, names: list[str] | None = None) -> list[Any]:
    """Return the rows of `STREAMS` that pass the given filters. The name must contain `text`, which is in lower case."""
    return stats_sql.STREAMS.rows(text=text, id=id, names=names, max_rows=max_rows, max_partitions=MAX_PARTITIONS)


def _read_stream_states(
    stream_rows: Sequence[Any],
    *,
    max_groups: int,
    count_limit: int,
    only_group: str | None = None,
    count_unhandled: bool = True,
) -> list[StreamState]:
    """
    Return the states of these rows of `STREAMS`, each with at most `max_groups` groups, or with the one that is named.

    A group's leases and failed entries are counted up to `count_limit`.
    """
    stream_ids = [row.id for row in stream_rows]

    # Read the groups first, then each stream's oldest open transaction, then the entries. This order lets us attribute a
    # missing position to a transaction. Suppose that a position was issued before the first query and is missing in the
    # third. Its transaction then either rolled back or was still running during the second query.
    # One group more than `max_groups` is read, to find out whether a stream has more.
    group_rows = stats_sql.GROUPS.rows(
        streams=stream_ids, name=only_group, max_groups=max_groups + 1, limit=count_limit
    )
    writers = oldest_writers(stream_ids)

    groups_by_stream: dict[int, list[Any]] = {stream_id: [] for stream_id in stream_ids}
    for group in group_rows:
        groups_by_stream[group.stream_id].append(group)

    # A query for entries would fail on a stream whose table is missing.
    readable_groups = {row.id: groups_by_stream[row.id][:max_groups] for row in stream_rows if row.has_log}
    next_entries = _next_entries(readable_groups)
    if count_unhandled:
        unhandled = count_unhandled_entries(readable_groups)
    else:
        unhandled = {group.id: UNKNOWN_COUNT for group in group_rows}
    dead_jobs = _count_dead_jobs(group_rows) if count_unhandled else {}
    stalls = find_stalls([group.id for group in group_rows if may_be_stalled(group)])

    states = []
    for row in stream_rows:
        groups = groups_by_stream[row.id]
        entry_after = next_entries.get(row.id, {})  # {position: the first entry after it}
        group_states = tuple(
            group_state(
                group,
                entry_after=entry_after,
                count_limit=count_limit,
                writer=writers.get(row.id),
                stall=stalls.get(group.id),
                unhandled=unhandled.get(group.id, Count(0)),  # A group without work or table was not counted.
                dead_jobs=dead_jobs.get(group.id, Count(0)),
            )
            for group in groups[:max_groups]
        )
        oldest_entry = entry_after.get(0)  # Positions start at 1, so the entry after 0 is the stream's oldest.
        states.append(_stream_state(row, oldest_entry, group_states, more_groups=len(groups) > max_groups))
    return states


def retrying_jobs(stream: StreamState) -> dict[int, Count]:
    """Return {group id: its jobs that wait for a retry} for the stream's routed groups that have such jobs."""
    id_by_topic = {f"{stream.name}/{group.name}": group.id for group in stream.groups if group.routes}
    return _count_routed_jobs(stats_sql.RETRYING_JOBS, id_by_topic)


def _count_dead_jobs(group_rows: Sequence[Any]) -> dict[int, Count]:
    """Return {group id: its dead jobs} for those of these rows of `GROUPS` that route entries and have such jobs."""
    id_by_topic = {f"{group.stream}/{group.name}": group.id for group in group_rows if group.routes}
    return _count_routed_jobs(stats_sql.DEAD_JOBS, id_by_topic)


def _count_routed_jobs(statement: Statement, id_by_topic: dict[str, int]) -> dict[int, Count]:
    if not id_by_topic:
        return {}
    rows = statement.rows(topics=list(id_by_topic), scanned=MAX_SCANNED_JOBS)
    is_cut_off = sum(row.number for row in rows) == MAX_SCANNED_JOBS
    return {id_by_topic[row.topic]: Count(row.number, more=is_cut_off) for row in rows if row.topic is not None}


def _next_entries(groups_by_stream: dict[int, list[Any]]) -> dict[int, dict[int, Any]]:
    """
    Find the first entry after each of the positions that matter to these rows of `GROUPS`, in one query.

    `result[stream_id][position]` is a row of `NEXT_ENTRIES`, and is missing if no entry follows. The entry after 0 is the
    stream's oldest, the one after `committed` is a group's oldest unfinished one, and the one after `claimed` is its next.
    """
    if not groups_by_stream:
        return {}

    # The statement takes the lookups as two parallel lists.
    tables = []
    positions = []
    for stream_id, groups in groups_by_stream.items():
        lookups = {0, *(group.committed for group in groups), *(group.claimed for group in groups)}
        for position in sorted(lookups):
            tables.append(log_table(stream_id))
            positions.append(position)

    stream_ids = list(groups_by_stream)
    stream_id_of_table = {log_table(stream_id): stream_id for stream_id in stream_ids}
    entries: dict[int, dict[int, Any]] = {stream_id: {} for stream_id in stream_ids}
    for entry in stats_sql.NEXT_ENTRIES.of_each(stream_ids).rows(logs=tables, after=positions):
        stream_id = stream_id_of_table[entry.log]
        entries[stream_id][entry.after] = entry
    return entries


def _stream_state(row: Any, oldest_entry: Any, groups: tuple[GroupState, ...], *, more_groups: bool) -> StreamState:
    """Build a `StreamState` from a row of `STREAMS`. `oldest_entry` is None if the stream has no entries."""
    if oldest_entry is None:
        estimated_entries = 0
    else:
        # The row's estimate can include positions before the oldest entry, which hold nothing.
        stored_positions = max(0, row.head - oldest_entry.position + 1)
        estimated_entries = min(row.entries, stored_positions)

    return StreamState(
        id=row.id,
        name=row.name,
        retention=row.retention,
        drops_unhandled=row.drops_unhandled,
        created_at=row.created_at,
        now=row.now,
        has_log=row.has_log,
        head=row.head,
        entries=estimated_entries,
        partitions=Count.capped(row.partitions, MAX_PARTITIONS),
        bytes=row.bytes,
        oldest=oldest_entry.position if oldest_entry else None,
        oldest_seconds=oldest_entry.seconds if oldest_entry else None,
        groups=groups,
        more_groups=more_groups,
    )
