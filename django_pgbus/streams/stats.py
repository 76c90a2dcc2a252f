"""
Read-only statistics about streams, used by the admin, the command line, the metrics and the MCP tools.

Three positions describe how far a consumer group is:

- `head` is the last position that its stream has issued.
- `claimed` is the last position that the group has taken. Entries up to it are finished, leased or retry entries.
- `committed` is the position up to which all entries are finished. Here it is computed from the current leases and retry
  entries, so it can be ahead of the stored value.

A group's *unhandled* entries are those that no worker has claimed, those of a leased range whose outcome is not stored yet,
and its retry entries, including retried dead letters. Gaps, routed entries and other dead letters do not count.

A group's progress is read in one snapshot. Counts stop at a limit, at most `MAX_COUNT`, and are then marked as
incomplete. The number of entries in a stream is an estimate. Each function runs a bounded number of queries, however much
data there is. A stream's *log* is its table of entries.

"A row of `GROUPS`" comes from that statement in `stats_sql`. `of()` adapts a statement to a stream's table, and
`of_each()` to several in one query. A *hold* is a lease, retry entry or gap that keeps `committed` from advancing.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import IntEnum, StrEnum
from typing import Any, Final, NamedTuple
from uuid import UUID

from django_pgbus.queues.stats import MAX_COUNT, Count
from django_pgbus.streams import declarations, stats_sql
from django_pgbus.streams.consuming.fence import FENCE_VERSION, Fence
from django_pgbus.streams.logs_sql import log_table
from django_pgbus.streams.stalls import STALLED_AFTER, Stall, find_stalls

MAX_STREAMS: Final = 50  # in one list
MAX_GROUPS: Final = 200  # per stream, in a report about particular streams
MAX_WATCHED_GROUPS: Final = 10_000  # The alarms cover this many groups of all streams together.
MAX_PARTITIONS: Final = 1_000  # per stream
MAX_LISTED: Final = 50  # leases or failed entries in one list
# The most groups per stream that overview() returns.
OVERVIEW_GROUPS_PER_STREAM: Final = 20
# The number at which overview() and alarms() stop counting a group's leases and failed entries.
OVERVIEW_COUNT_LIMIT: Final = 1_000
# No index tells the retry entries that have failed from those that only wait, so counting them reads up to this many rows.
MAX_SCANNED_PER_GROUP: Final = 200_000
UNHANDLED_ROW_BUDGET: Final = 100_000  # The groups of one report share this limit for counting their unhandled entries.
# "0 or more", for a number that the caller chose not to read.
UNKNOWN_COUNT: Final = Count(0, more=True)
# A worker that takes over an expired range adds 1 to its `reclaims`. Handing a range back on purpose subtracts 1 in
# advance, which gives this value. A range that once lost its worker has a higher one, and counts as expired.
RECLAIMS_IF_HANDED_BACK: Final = -1


class Section(IntEnum):
    """The parts of the list of failed entries, in their order."""

    DEAD = 0
    RETRYING = 1  # Their handler has failed, and will be called again.
    WAITING = 2  # They have not failed, but are snoozed or wait for an earlier entry with their key.


class PageStart(NamedTuple):
    """
    Where a page starts in the list of failed entries, which is ordered by section, position and group id.

    Unlike an offset, it stays valid when entries are removed. The default is the start of the list.
    """

    section: int = Section.DEAD
    position: int = 0
    group: int = 0


class HaltReason(StrEnum):
    """The reason why workers have halted a consumer group."""

    # The group's saved position was written by a pgbus version that detects uncommitted positions differently.
    FENCE = "fence"
    # The saved position belongs to another PostgreSQL cluster, or the stream's sequence was replaced.
    EPOCH = "epoch"
    # The saved position is past the end of the stream.
    HEAD = "head"


@dataclass(frozen=True, slots=True, kw_only=True)
class Writer:
    """
    The oldest running transaction that may have appended entries to a stream.

    While it runs, consumer groups cannot pass the positions that it has taken.
    """

    xid: int  # the transaction's id
    pid: int | None  # the server process of its session
    gid: str  # the name of a prepared transaction, otherwise empty
    database: str | None
    role: str | None  # the database role
    application: str | None
    state: str | None  # as in pg_stat_activity, or "prepared"
    seconds: float | None  # the transaction's age, or None if the current role may not see it


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldByLease:
    """
    The earliest range of positions, (low, high], that a worker has leased. It holds back the group's progress.

    The group's `committed` position cannot advance past `low` until this range ends.
    """

    low: int
    high: int
    worker: UUID
    claimed_at: datetime
    until: datetime  # when the lease expires
    reclaims: int  # how often a worker has taken the range over after its lease had expired
    expired: bool

    @property
    def handed_back(self) -> bool:
        """Return whether the lease was ended on purpose, for example by a pause, and no worker has failed."""
        return self.reclaims == RECLAIMS_IF_HANDED_BACK


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldByEntry:
    """The group's earliest failed or postponed entry. The group's `committed` position cannot advance past it."""

    id: int
    position: int
    attempts: int
    due_at: datetime  # when it may run next
    running: bool
    due: bool  # whether `due_at` has passed

    @property
    def snoozed(self) -> bool:
        """Return whether the entry has not failed, but waits for the time that its handler asked for."""
        return not self.running and self.attempts == 0 and not self.due


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldByGap:
    """A missing position that blocks the group. The transaction that took it is still running or has rolled back."""

    position: int
    proven: bool  # True if no transaction can commit this position any more, so the group will skip it.
    writer: Writer | None  # The oldest open transaction that appends to the stream. It may have taken the position.


# Something that keeps a group's `committed` position from advancing.
Hold = HeldByLease | HeldByEntry | HeldByGap


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupBackoff:
    """
    The backoff of a group whose handler has raised TryLater `tries` times in a row, for `seconds` so far.

    Workers try again from `until` on. `reason` is the handler's latest, masked and shortened.
    """

    since: datetime
    until: datetime
    seconds: float
    tries: int
    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyFailure:
    """The last failure of a group's key function, `seconds` ago. `exception` is the path of the error's class."""

    stream_id: int
    stream: str
    group: str
    position: int
    exception: str
    seconds: float

    @property
    def name(self) -> str:
        """Return the group's name as "stream/group"."""
        return f"{self.stream}/{self.group}"


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupState:
    """The state of one consumer group. Its counts stop at a limit."""

    id: int
    stream: int  # the stream's id
    name: str
    handler: str
    keyed: bool  # whether entries with the same key are handled in order
    routes: bool  # whether the group has `route_to`, and so turns its entries into jobs
    paused_at: datetime | None
    has_cursor: bool  # False if the group has not started yet. `claimed` and `committed` are then 0.

    claimed: int  # Entries up to here are finished, leased or waiting for a retry.
    committed: int  # Entries up to here are finished.
    head: int  # the last position that the stream has issued
    unhandled: Count  # the entries that the group has still to handle, which dead letters are not
    lag_seconds: float | None  # the age of the oldest unfinished entry, if there is one

    leases: Count  # leased ranges
    has_expired_lease: bool  # whether the lease of the lowest range has expired
    ready: Count  # retry entries that wait to run
    running: Count  # retry entries that a worker has claimed
    dead: Count  # dead letters

    halt_reason: HaltReason | None  # why the group is halted, if it is
    holds: tuple[Hold, ...]  # what blocks the group, lowest position first, so the first one blocks `committed`
    backoff: GroupBackoff | None = None
    stall: Stall | None = None
    key_failure: KeyFailure | None = None

    @property
    def lag(self) -> int:
        """
        Return the number of positions between `committed` and the end of the stream.

        Unlike `unhandled`, this includes rolled-back appends, and the finished entries after a failed one.
        """
        return max(0, self.head - self.committed)

    @property
    def paused(self) -> bool:
        """Return whether the group is paused."""
        return self.paused_at is not None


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
        return sum((group.dead for group in self.groups), Count(0))

    @property
    def pinned_by(self) -> tuple[GroupState, ...]:
        """Return the groups that are so far behind that expired entries cannot be removed, furthest behind first."""
        if self.retention is None or self.drops_unhandled:
            return ()

        retention = self.retention.total_seconds()
        late = [group for group in self.groups if group.lag_seconds is not None and group.lag_seconds > retention]
        return tuple(sorted(late, key=lambda group: group.committed))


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


@dataclass(frozen=True, slots=True, kw_only=True)
class LeaseState:
    """A range of positions (low, high] that a worker has claimed. Any worker may reclaim it once the lease expires."""

    id: int
    group_id: int
    low: int
    high: int
    worker: UUID
    claimed_at: datetime
    until: datetime  # when the lease expires
    reclaims: int  # how often a worker has taken the range over after its lease had expired
    expired: bool

    @property
    def handed_back(self) -> bool:
        """Return whether the lease was ended on purpose, for example by a pause, and no worker has failed."""
        return self.reclaims == RECLAIMS_IF_HANDED_BACK


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedEntrySummary:
    """A retry entry or dead letter, without its payload."""

    id: int
    group_id: int
    position: int
    status: str  # "ready", "running" or "dead"
    attempts: int
    due_at: datetime  # when it may run next
    until: datetime | None  # when its lease expires, if a worker has claimed it
    failed_at: datetime | None
    key: str | None
    exception: str  # the path of the last error's class
    traceback: str
    due: bool  # whether `due_at` has passed

    @property
    def snoozed(self) -> bool:
        """Return whether the entry has not failed, but waits for the time that its handler asked for."""
        return self.status == "ready" and self.attempts == 0 and not self.due


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedEntry(FailedEntrySummary):
    """A retry entry or dead letter, with the `Section` that lists it."""

    section: int


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedEntryDetail(FailedEntrySummary):
    """One retry entry or dead letter, with its group's name, but without its payload."""

    group: str
    handler: str
    created_at: datetime
    has_failed: bool  # False if the entry only waits or snoozes.


@dataclass(frozen=True, slots=True, kw_only=True)
class EntryContent:
    """The payload and timestamp of a failed entry. `payload` is None if it is no longer stored anywhere."""

    payload: str | None
    appended_at: datetime | None


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupFailures:
    """The numbers of dead letters and retrying entries in one group."""

    stream_id: int
    stream: str
    group: str
    dead: Count
    retrying: Count


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetters:
    """The dead letters of a task or group. `exception` is the commonest class. With `is_mixed`, there are others."""

    name: str
    count: Count
    exception: str
    is_mixed: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadGroup(DeadLetters):
    """The dead letters of one consumer group, whose `name` is "stream/group"."""

    stream_id: int
    group: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Alarms:
    """The stream problems that need attention. Groups are named "stream/group"."""

    refusing: tuple[str, ...]  # halted groups
    paused: tuple[str, ...]
    dead: tuple[DeadGroup, ...]  # the group with the most dead letters comes first
    backing_off: tuple[str, ...] = ()
    holding_expired: tuple[str, ...] = ()  # groups without a worker, such as removed ones, that hold back retention
    stalled: tuple[Stall, ...] = ()
    key_failures: tuple[KeyFailure, ...] = ()
    retrying: Count | None = None  # Retrying entries are no problem in themselves, so they are counted only on request.


# --- The problems of all groups -------------------------------------------------------------------------------


def alarms(dead_within: timedelta | None = None, *, count_retrying: bool = False) -> Alarms:
    """Return the problems of all streams that need attention. `dead_within` omits older dead letters."""
    rows = _alarm_rows(dead_within, count_retrying=count_retrying)
    retrying = sum((Count.capped(row.retrying, OVERVIEW_COUNT_LIMIT) for row in rows), Count(0))
    most_dead_first = sorted(rows, key=lambda row: -row.dead)
    key_failures = [_key_failure(row, row.group) for row in rows]

    # A group that was created moments ago cannot have stalled yet, and a halted one has its own alarm.
    stalls = find_stalls([row.id for row in rows if row.age >= STALLED_AFTER and not row.is_halted])

    return Alarms(
        refusing=tuple(_full_name(row) for row in rows if row.is_halted),
        paused=tuple(_full_name(row) for row in rows if row.is_paused),
        dead=tuple(_dead_group(row) for row in most_dead_first if row.dead),
        backing_off=tuple(_full_name(row) for row in rows if row.backs_off),
        # `may_hold_entries` marks a group that is behind and has no worker, and for which retention waits.
        holding_expired=_groups_holding_expired([row for row in rows if row.may_hold_entries]),
        stalled=tuple(stalls.values()),
        key_failures=tuple(failure for failure in key_failures if failure is not None),
        retrying=retrying if count_retrying else None,
    )


def _alarm_rows(dead_within: timedelta | None, *, count_retrying: bool) -> list[Any]:
    """Return one row of `ALARMS` for each group. Without `count_retrying`, each row's `retrying` is 0."""
    return stats_sql.ALARMS.rows(
        dead_within=dead_within,
        fence=FENCE_VERSION,  # A group is halted if another version of the rule for passing gaps has written its cursor.
        max_groups=MAX_WATCHED_GROUPS,
        limit=OVERVIEW_COUNT_LIMIT,
        max_scanned=MAX_SCANNED_PER_GROUP if count_retrying else 0,
    )


def _full_name(alarm_row: Any) -> str:
    return f"{alarm_row.stream}/{alarm_row.group}"


def _dead_group(alarm_row: Any) -> DeadGroup:
    return DeadGroup(
        name=_full_name(alarm_row),
        count=Count.capped(alarm_row.dead, OVERVIEW_COUNT_LIMIT),
        exception=alarm_row.dead_exception,
        is_mixed=alarm_row.is_mixed,
        stream_id=alarm_row.stream_id,
        group=alarm_row.group,
    )


def failures_by_group() -> list[GroupFailures]:
    """Return the groups that have dead letters or retrying entries."""
    return [
        GroupFailures(
            stream_id=row.stream_id,
            stream=row.stream,
            group=row.group,
            dead=Count.capped(row.dead, OVERVIEW_COUNT_LIMIT),
            retrying=Count.capped(row.retrying, OVERVIEW_COUNT_LIMIT),
        )
        for row in _alarm_rows(dead_within=None, count_retrying=True)
        if row.dead or row.retrying
    ]


def _groups_holding_expired(groups: Sequence[Any]) -> tuple[str, ...]:
    """Return the names of those `groups` (rows of `ALARMS`) whose oldest unhandled entry is past its stream's retention."""
    if not groups:
        return ()

    # A group's oldest unhandled entry is the first one after `committed`.
    stream_ids = sorted({group.stream_id for group in groups})
    entries = stats_sql.NEXT_ENTRIES.of_each(stream_ids).rows(
        logs=[log_table(group.stream_id) for group in groups], after=[group.committed for group in groups]
    )
    ages = {(entry.log, entry.after): entry.seconds for entry in entries}

    late_groups = []
    for group in groups:
        age = ages.get((log_table(group.stream_id), group.committed))
        if age is not None and age > group.retention.total_seconds():
            late_groups.append(group)
    if not late_groups:
        return ()

    # Retention does not wait for a group that a failed deploy created long ago, and that no worker has ever run.
    abandoned_ids = declarations.abandoned_groups()
    return tuple(_full_name(group) for group in late_groups if group.id not in abandoned_ids)


# --- Streams, their partitions and their leases ---------------------------------------------------------------


def overview(limit: int = MAX_STREAMS, text: str = "", *, count_unhandled: bool = True) -> list[StreamState]:
    """
    Return the first `limit` streams whose names contain `text`, ordered by name, with up to 20 groups each.

    Without `count_unhandled`, which saves a query, each group's `unhandled` is `UNKNOWN_COUNT`.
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


def leases(groups: Iterable[int], limit: int = MAX_LISTED) -> list[LeaseState]:
    """Return the ranges of entries that workers have leased for these groups, ordered by group and position."""
    return [LeaseState(**row._asdict()) for row in stats_sql.LEASES.rows(groups=list(groups), max_rows=limit)]


# --- Retry entries and dead letters ---------------------------------------------------------------------------


def exceptions(groups: Iterable[int], limit: int = MAX_LISTED, start: PageStart | None = None) -> list[ListedEntry]:
    """Return the dead letters and retry entries of these groups from `start` on, ordered by section and position."""
    start = start or PageStart()
    rows = stats_sql.RETRY_ENTRIES.rows(
        groups=list(groups),
        max_rows=limit,
        start_section=start.section,
        start_position=start.position,
        start_group=start.group,
    )
    return [ListedEntry(**row._asdict()) for row in rows]


def retrying_by_group(groups: Iterable[int]) -> dict[int, Count]:
    """Return how many entries of each group have failed and will be retried."""
    rows = stats_sql.COUNT_RETRYING.rows(groups=list(groups), max_scanned=MAX_SCANNED_PER_GROUP, limit=MAX_COUNT)
    return {row.id: Count.capped(row.number, MAX_COUNT) for row in rows}


def waiting_behind(entries: Iterable[FailedEntrySummary]) -> dict[int, Count]:
    """Return how many later entries with the same key wait behind each of these, by its id. Zeros are left out."""
    ids = [entry.id for entry in entries if _makes_others_wait(entry)]
    rows = stats_sql.COUNT_BEHIND.rows(ids=ids, limit=MAX_COUNT)
    return {row.id: Count.capped(row.number, MAX_COUNT) for row in rows if row.number}


def _makes_others_wait(entry: FailedEntrySummary) -> bool:
    """Return whether the entry has been tried or is snoozed, unlike one that itself only waits for its key."""
    if entry.status == "dead":  # Later entries do not wait for a dead letter.
        return False

    # Retrying a dead letter resets `attempts`, but leaves `failed_at`.
    was_tried = entry.attempts != 0 or entry.failed_at is not None
    return was_tried or entry.snoozed


def payloads(stream: int, ids: Iterable[int], max_bytes: int) -> dict[int, str | None]:
    """Return the payloads of failed entries by id. One that is gone or too large is None."""
    return dict(stats_sql.PAYLOADS.of(stream).tuples(ids=list(ids), max_bytes=max_bytes))


def failed(stream: int, ids: Iterable[int], limit: int = MAX_COUNT) -> list[FailedEntryDetail]:
    """Return the retry entries and dead letters with these ids that still exist in this stream."""
    rows = stats_sql.SELECTED_ENTRIES.rows(stream=stream, ids=list(ids), max_rows=limit)
    return [FailedEntryDetail(**row._asdict()) for row in rows]


def content(stream: int, entry: FailedEntryDetail) -> EntryContent:
    """Return the payload and timestamp of a failed entry."""
    row = stats_sql.CONTENT.of(stream).row(id=entry.id, position=entry.position)
    return EntryContent(payload=None, appended_at=None) if row is None else EntryContent(**row._asdict())


def dead_ids(group: int, seen: datetime, limit: int = MAX_COUNT) -> list[int]:
    """
    Return the ids of up to `limit` entries of a group that had become dead letters by the time `seen`.

    That is when an operator loaded the page, so an action on "all" dead letters leaves out those that came later.
    """
    return [row.id for row in stats_sql.DEAD.rows(group=group, seen=seen, max_rows=limit)]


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


# --- Building the states of streams and groups ----------------------------------------------------------------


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
    writers = _oldest_writers(stream_ids)

    groups_by_stream: dict[int, list[Any]] = {stream_id: [] for stream_id in stream_ids}
    for group in group_rows:
        groups_by_stream[group.stream_id].append(group)

    # A query for entries would fail on a stream whose table is missing.
    readable = {row.id: groups_by_stream[row.id][:max_groups] for row in stream_rows if row.has_log}
    next_entries = _next_entries(readable)
    unhandled = _count_unhandled(readable) if count_unhandled else {group.id: UNKNOWN_COUNT for group in group_rows}
    stalls = find_stalls([group.id for group in group_rows if _may_be_stalled(group)])

    states = []
    for row in stream_rows:
        groups = groups_by_stream[row.id]
        entry_after = next_entries.get(row.id, {})  # {position: the first entry after it}
        group_states = tuple(
            _group_state(
                group,
                entry_after=entry_after,
                count_limit=count_limit,
                writer=writers.get(row.id),
                stall=stalls.get(group.id),
                unhandled=unhandled.get(group.id, Count(0)),  # A group without work or table was not counted.
            )
            for group in groups[:max_groups]
        )
        oldest_entry = entry_after.get(0)  # Positions start at 1, so the entry after 0 is the stream's oldest.
        states.append(_stream_state(row, oldest_entry, group_states, more_groups=len(groups) > max_groups))
    return states


def _oldest_writers(stream_ids: list[int]) -> dict[int, Writer]:
    """Return the oldest open transaction that appends to each of these streams, if it has one, by stream id."""
    writers = {}
    for row in stats_sql.OLDEST_APPENDERS.rows(streams=stream_ids):
        fields = row._asdict()
        stream_id = fields.pop("stream")
        writers[stream_id] = Writer(**fields)
    return writers


def _may_be_stalled(group: Any) -> bool:
    """Return whether a row of `GROUPS` is worth the queries of `find_stalls()`, which must not get a halted group."""
    is_old_enough = group.age >= STALLED_AFTER  # A group that was created moments ago cannot have stalled yet.
    return _may_have_work(group) and is_old_enough and _halt_reason(group) is None


def _may_have_work(group: Any) -> bool:
    """Return whether a row of `GROUPS` has unfinished positions, which may all be gaps, or leases or retry entries."""
    has_retry_entries = group.ready > 0 or group.running > 0
    return bool(group.committed < group.head or group.leases > 0 or has_retry_entries)


def _count_unhandled(groups_by_stream: dict[int, list[Any]]) -> dict[int, Count]:
    """Count the entries that these rows of `GROUPS` have still to handle, by group id. Idle groups are left out."""
    groups_with_work = [group for groups in groups_by_stream.values() for group in groups if _may_have_work(group)]
    if not groups_with_work:
        return {}

    # The groups share a budget of rows, so that the query stays quick when many of them are far behind.
    limit = min(MAX_COUNT, UNHANDLED_ROW_BUDGET // len(groups_with_work))
    statement = stats_sql.COUNT_UNHANDLED.of_each(sorted({group.stream_id for group in groups_with_work}))
    rows = statement.rows(
        logs=[log_table(group.stream_id) for group in groups_with_work],
        groups=[group.id for group in groups_with_work],
        limit=limit,
    )

    # `in_log` counts the unhandled entries in the group's leased ranges and after its cursor, which excludes its retry
    # entries. Some of the `scanned` entries may turn out to be handled, so even a count below the limit can be incomplete.
    return {row.group_id: Count.capped(row.in_log + row.retry_entries, limit, more=row.scanned > limit) for row in rows}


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
        wanted = {0, *(group.committed for group in groups), *(group.claimed for group in groups)}
        for position in sorted(wanted):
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


def _group_state(
    row: Any,
    *,
    entry_after: dict[int, Any],
    count_limit: int,
    writer: Writer | None,
    stall: Stall | None,
    unhandled: Count,
) -> GroupState:
    """Build a `GroupState` from a row of `GROUPS`. `entry_after` maps a position to the first entry after it, if any."""
    oldest_unfinished = entry_after.get(row.committed)
    first_unclaimed = entry_after.get(row.claimed)
    has_lease = row.lease_low is not None  # The row's `lease_` columns describe the lowest leased range.

    return GroupState(
        id=row.id,
        stream=row.stream_id,
        name=row.name,
        handler=row.handler,
        keyed=row.keyed,
        routes=row.routes,
        paused_at=row.paused_at,
        has_cursor=row.has_cursor,
        claimed=row.claimed,
        committed=row.committed,
        head=row.head,
        unhandled=unhandled,
        lag_seconds=oldest_unfinished.seconds if oldest_unfinished else None,
        leases=Count.capped(row.leases, count_limit),
        has_expired_lease=has_lease and row.lease_expired,
        ready=Count.capped(row.ready, count_limit),
        running=Count.capped(row.running, count_limit),
        dead=Count.capped(row.dead, count_limit),
        halt_reason=_halt_reason(row),
        holds=tuple(_holds(row, first_unclaimed, writer)),
        backoff=_backoff(row),
        stall=stall,
        key_failure=_key_failure(row, row.name),
    )


def _key_failure(row: Any, group_name: str) -> KeyFailure | None:
    """Return the failure of the key function that a row of `GROUPS` or `ALARMS` records, if any."""
    # The cursor keeps a failure until the function works again, which never happens if the group no longer has one.
    if row.key_failed_seconds is None or not row.keyed:
        return None

    return KeyFailure(
        stream_id=row.stream_id,
        stream=row.stream,
        group=group_name,
        position=row.key_failed_position,
        exception=row.key_exception,
        seconds=max(0.0, row.key_failed_seconds),
    )


def _backoff(row: Any) -> GroupBackoff | None:
    """Return the backoff of a row of `GROUPS`, which lasts from its handler's first TryLater until the next success."""
    if row.backoff_since is None:
        return None

    return GroupBackoff(
        since=row.backoff_since,
        until=row.backoff_until,
        seconds=max(0.0, row.backoff_seconds),
        tries=row.backoff_tries,
        reason=row.backoff_reason,
    )


def _holds(row: Any, first_unclaimed: Any, writer: Writer | None) -> list[Hold]:
    """
    Return the lease, failed entry and gap that block a row of `GROUPS`, lowest position first.

    `first_unclaimed` is the first visible entry after the group's cursor, or None.
    """
    holds: list[Hold] = []

    # A group with `route_to` has finished an entry once its job is enqueued. Any leases and retry entries date from
    # before it had that option, and `GROUPS` leaves them out of `committed` too.
    # The `lease_` columns describe the lowest leased range, and the `failed_` columns the lowest retry entry, if any.
    if row.lease_low is not None and not row.routes:
        lease = HeldByLease(
            low=row.lease_low,
            high=row.lease_high,
            worker=row.lease_worker,
            claimed_at=row.lease_claimed_at,
            until=row.lease_until,
            reclaims=row.lease_reclaims,
            expired=row.lease_expired,
        )
        holds.append(lease)
    if row.failed_position is not None and not row.routes:
        entry = HeldByEntry(
            id=row.failed_id,
            position=row.failed_position,
            attempts=row.failed_attempts,
            due_at=row.failed_due_at,
            running=row.failed_status == "running",
            due=row.failed_is_due,
        )
        holds.append(entry)

    # The position after the cursor is a gap if the stream has issued it, but it has no visible entry.
    next_position = row.claimed + 1
    is_issued = next_position <= row.head
    is_missing = first_unclaimed is None or first_unclaimed.position > next_position
    if row.has_cursor and is_issued and is_missing:
        holds.append(HeldByGap(position=next_position, proven=_is_gap_final(row, writer), writer=writer))

    return sorted(holds, key=_first_held_position)


def _first_held_position(hold: Hold) -> int:
    return hold.low + 1 if isinstance(hold, HeldByLease) else hold.position


def _is_gap_final(row: Any, writer: Writer | None) -> bool:
    """
    Return whether no transaction can still commit the missing position after the cursor of a row of `GROUPS`.

    `writer` is the oldest open transaction that appends to the stream. Without one, the position was rolled back.
    """
    if writer is None:
        return True

    # The writer may have begun after the position was taken, so apply a worker's test to what the cursor stores.
    # Positions up to `settled_head` are final. Those up to `pending_head` are too, unless the writer is older than the
    # transaction `pending_xid`. `fence.settled` becomes the highest final position.
    fence = Fence(settled=row.settled_head)
    fence.prove(writer.xid, (row.pending_head, row.pending_xid))
    return bool(fence.settled > row.claimed)


def _halt_reason(row: Any) -> HaltReason | None:
    """Return why workers refuse to use the cursor of a row of `GROUPS`, or None if they do not."""
    if not row.has_cursor:
        return None

    if row.fence != FENCE_VERSION:  # The cursor was written under another version of the rule for passing gaps.
        return HaltReason.FENCE
    if not row.same_epoch:  # It was written in another cluster, or before the stream's sequence was replaced.
        return HaltReason.EPOCH
    if row.claimed > row.head:  # It is past the end of the stream.
        return HaltReason.HEAD
    return None
