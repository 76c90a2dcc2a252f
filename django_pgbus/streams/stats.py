"""
Read-only statistics about streams, used by the admin, the metrics and the MCP tools.

A group's progress is read in one snapshot. Its `committed` position is computed from the current leases and retry
entries, so it can be ahead of the stored value. Counts stop at `MAX_COUNT` and are then marked as incomplete. The number of
entries in a stream is an estimate. Each function runs a bounded number of queries, however much data there is.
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

MAX_STREAMS: Final = 50
MAX_GROUPS: Final = 200
MAX_WATCHED_GROUPS: Final = 10_000  # The alarms cover this many groups of all streams together.
MAX_PARTITIONS: Final = 1_000
MAX_LISTED: Final = 50
# The most groups per stream that overview() returns.
OVERVIEW_GROUPS_PER_STREAM: Final = 20
# The number at which overview() and alarms() stop counting a group's leases and failed entries.
OVERVIEW_COUNT_LIMIT: Final = 1_000
MAX_SCANNED: Final = 200_000  # Retrying entries are counted among this many unfinished entries of a group.
UNHANDLED_ROW_BUDGET: Final = 100_000  # The groups of one report share this limit for counting their unhandled entries.
UNCOUNTED: Final = Count(0, more=True)
# The `reclaims` of a range that was handed back. A range that once lost its worker has more, and counts as expired.
HANDED_BACK: Final = -1


class Section(IntEnum):
    """The parts of the list of failed entries, in their order."""

    DEAD = 0
    RETRYING = 1
    WAITING = 2


class Place(NamedTuple):
    """A place in the list of failed entries. It stays valid when entries are removed."""

    section: int = Section.DEAD
    position: int = 0
    group: int = 0


class HaltReason(StrEnum):
    """The reason why workers have halted a consumer group."""

    # The group's saved position was written by a pgbus version that detects uncommitted positions differently.
    FENCE = "fence"
    EPOCH = "epoch"  # The saved position belongs to another PostgreSQL cluster, or the stream's sequence was replaced.
    HEAD = "head"  # The saved position is past the end of the stream.


@dataclass(frozen=True, slots=True, kw_only=True)
class Writer:
    """
    The oldest running transaction that may have appended entries to a stream.

    `gid` is set for a prepared transaction. `role` is the database role. `seconds` is the transaction's age, or None
    if the current role may not see it.
    """

    xid: int
    pid: int | None
    gid: str
    database: str | None
    role: str | None
    application: str | None
    state: str | None
    seconds: float | None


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
    until: datetime
    reclaims: int
    expired: bool

    @property
    def handed_back(self) -> bool:
        """Return whether the lease was ended on purpose, for example by a pause, and no worker has failed."""
        return self.reclaims == HANDED_BACK


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldByEntry:
    """The group's earliest failed or postponed entry. The group's `committed` position cannot advance past it."""

    id: int
    position: int
    attempts: int
    due_at: datetime
    running: bool
    due: bool

    @property
    def snoozed(self) -> bool:
        """Return whether the entry has not failed, but waits for the time that its handler asked for."""
        return not (self.running or self.attempts or self.due)


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldByGap:
    """A missing position that blocks the group. The transaction that took it is still running or has rolled back."""

    position: int
    proven: bool  # True if no transaction can commit this position any more, so the group will skip it.
    writer: Writer | None  # The stream's oldest appender, which may be the one that took the position.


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
    """
    The state of one consumer group.

    Entries up to `committed` are finished. Entries up to `claimed` are finished, leased or waiting for a retry.
    `unhandled` counts the entries that the group has still to handle, which dead letters are not. `lag` counts positions,
    so it also includes rolled-back appends, and the finished entries after a failed one. `lag_seconds` is the age of the
    oldest unfinished entry. `holds` lists what blocks the group's progress, lowest position first, so the first item is
    the one that blocks `committed`.
    """

    id: int
    stream: int
    name: str
    handler: str
    keyed: bool
    routes: bool
    paused_at: datetime | None
    begun: bool
    claimed: int
    committed: int
    head: int
    unhandled: Count
    lag_seconds: float | None
    leases: Count
    has_expired_lease: bool
    ready: Count
    running: Count
    dead: Count
    refusal: HaltReason | None
    holds: tuple[Hold, ...]
    backoff: GroupBackoff | None = None
    stall: Stall | None = None
    key_failure: KeyFailure | None = None

    @property
    def lag(self) -> int:
        """Return the number of positions between `committed` and the end of the stream."""
        return max(0, self.head - self.committed)

    @property
    def paused(self) -> bool:
        """Return whether the group is paused."""
        return self.paused_at is not None


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamState:
    """
    The state of one stream.

    `entries` is an estimate. `oldest` is the position of the oldest stored entry, and `oldest_seconds` is its age.
    """

    id: int
    name: str
    retention: timedelta | None
    drops_unhandled: bool
    created_at: datetime
    now: datetime
    has_log: bool
    head: int
    entries: int
    partitions: Count
    bytes: int
    oldest: int | None
    oldest_seconds: float | None
    groups: tuple[GroupState, ...]
    more_groups: bool

    @property
    def worst(self) -> GroupState | None:
        """Return the group with the most unhandled entries, if any has some. Where counting stopped, the lag decides."""
        return max(self.behind, key=lambda group: (group.unhandled.number, group.lag), default=None)

    @property
    def behind(self) -> tuple[GroupState, ...]:
        """Return the groups that have entries to handle."""
        return tuple(group for group in self.groups if group.unhandled)

    @property
    def longest_wait(self) -> float | None:
        """Return the age in seconds of the oldest entry that a group has still to handle."""
        return max((group.lag_seconds for group in self.behind if group.lag_seconds is not None), default=None)

    @property
    def dead(self) -> Count:
        """Return the total number of dead letters in the stream's groups."""
        return sum((group.dead for group in self.groups), Count(0))

    @property
    def pinned_by(self) -> tuple[GroupState, ...]:
        """Return the groups that are so far behind that expired entries cannot be removed, furthest behind first."""
        if self.retention is None or self.drops_unhandled:
            return ()
        age = self.retention.total_seconds()
        late = [group for group in self.groups if group.lag_seconds is not None and group.lag_seconds > age]
        return tuple(sorted(late, key=lambda group: group.committed))


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionState:
    """
    One partition of a stream's table. It holds the positions from `lower` up to, but not including, `upper`.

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
    until: datetime
    reclaims: int
    expired: bool

    @property
    def handed_back(self) -> bool:
        """Return whether the lease was ended on purpose, for example by a pause, and no worker has failed."""
        return self.reclaims == HANDED_BACK


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedEntrySummary:
    """A retry entry or dead letter, without its payload."""

    id: int
    group_id: int
    position: int
    status: str
    attempts: int
    due_at: datetime
    until: datetime | None
    failed_at: datetime | None
    key: str | None
    exception: str
    traceback: str
    due: bool

    @property
    def snoozed(self) -> bool:
        """Return whether the entry has not failed, but waits for the time that its handler asked for."""
        return self.status == "ready" and not (self.attempts or self.due)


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

    refusing: tuple[str, ...]
    paused: tuple[str, ...]
    dead: tuple[DeadGroup, ...]  # the group with the most comes first
    backing_off: tuple[str, ...] = ()
    holding_expired: tuple[str, ...] = ()  # groups without a worker, such as removed ones, that hold back retention
    stalled: tuple[Stall, ...] = ()
    key_failures: tuple[KeyFailure, ...] = ()
    retrying: Count | None = None  # no problem in itself, so it is counted only on request


def alarms(dead_within: timedelta | None = None, *, count_retrying: bool = False) -> Alarms:
    """Return the problems of all streams that need attention. `dead_within` omits older dead letters."""
    rows = stats_sql.ALARMS.rows(
        dead_within=dead_within,
        fence=FENCE_VERSION,
        most=MAX_WATCHED_GROUPS,
        limit=OVERVIEW_COUNT_LIMIT,
        scanned=MAX_SCANNED if count_retrying else 0,
    )
    retrying = sum((Count.capped(row.retrying, OVERVIEW_COUNT_LIMIT) for row in rows), Count(0))
    stalls = find_stalls([row.id for row in rows if row.age >= STALLED_AFTER and not row.refuses])
    return Alarms(
        refusing=tuple(f"{row.stream}/{row.group}" for row in rows if row.refuses),
        paused=tuple(f"{row.stream}/{row.group}" for row in rows if row.is_paused),
        dead=tuple(_dead_group(row) for row in sorted(rows, key=lambda row: -row.dead) if row.dead),
        backing_off=tuple(f"{row.stream}/{row.group}" for row in rows if row.backs_off),
        holding_expired=_holding_expired([row for row in rows if row.may_hold_entries]),
        stalled=tuple(stalls.values()),
        key_failures=tuple(failure for row in rows if (failure := _key_failure(row, row.group))),
        retrying=retrying if count_retrying else None,
    )


def _dead_group(row: Any) -> DeadGroup:
    return DeadGroup(
        name=f"{row.stream}/{row.group}",
        count=Count.capped(row.dead, OVERVIEW_COUNT_LIMIT),
        exception=row.dead_exception,
        is_mixed=row.is_mixed,
        stream_id=row.stream_id,
        group=row.group,
    )


def failures_by_group() -> list[GroupFailures]:
    """Return the groups that have dead letters or retrying entries."""
    rows = stats_sql.ALARMS.rows(
        dead_within=None, fence=FENCE_VERSION, most=MAX_WATCHED_GROUPS, limit=OVERVIEW_COUNT_LIMIT, scanned=MAX_SCANNED
    )
    return [
        GroupFailures(
            stream_id=row.stream_id,
            stream=row.stream,
            group=row.group,
            dead=Count.capped(row.dead, OVERVIEW_COUNT_LIMIT),
            retrying=Count.capped(row.retrying, OVERVIEW_COUNT_LIMIT),
        )
        for row in rows
        if row.dead or row.retrying
    ]


def _holding_expired(groups: Sequence[Any]) -> tuple[str, ...]:
    """Return the names of those rows of `ALARMS` whose oldest unhandled entry is past its stream's retention."""
    if not groups:
        return ()
    entries = stats_sql.NEXT_ENTRIES.of_each(sorted({one.stream_id for one in groups})).rows(
        logs=[log_table(one.stream_id) for one in groups], after=[one.committed for one in groups]
    )
    ages = {(entry.log, entry.after): entry.seconds for entry in entries}
    late = [
        one for one in groups if ages.get((log_table(one.stream_id), one.committed), 0) > one.retention.total_seconds()
    ]
    abandoned = declarations.abandoned_groups() if late else []  # Retention does not wait for these.
    return tuple(f"{one.stream}/{one.group}" for one in late if one.id not in abandoned)


def overview(limit: int = MAX_STREAMS, text: str = "", *, count_unhandled: bool = True) -> list[StreamState]:
    """
    Return the first `limit` streams whose names contain `text`, ordered by name, with up to 20 groups each.

    Without `count_unhandled`, which saves a query, each group's `unhandled` is `UNCOUNTED`.
    """
    rows = stats_sql.STREAMS.rows(text=text.lower(), id=None, names=None, most=limit, partitions=MAX_PARTITIONS)
    return _streams(rows, OVERVIEW_GROUPS_PER_STREAM, OVERVIEW_COUNT_LIMIT, count_unhandled=count_unhandled)


def stream(id: int, group: str | None = None) -> StreamState | None:
    """Return one stream with its groups, or with only the named group. Return None if the stream does not exist."""
    rows = stats_sql.STREAMS.rows(text="", id=id, names=None, most=1, partitions=MAX_PARTITIONS)
    return next(iter(_streams(rows, MAX_GROUPS, MAX_COUNT, group)), None)


def with_names(names: Collection[str]) -> list[StreamState]:
    """Return those of the named streams that exist, with their groups."""
    rows = stats_sql.STREAMS.rows(text="", id=None, names=list(names), most=len(names), partitions=MAX_PARTITIONS)
    return _streams(rows, MAX_GROUPS, OVERVIEW_COUNT_LIMIT)


def with_work(limit: int = MAX_STREAMS) -> list[StreamState]:
    """Return the first `limit` streams by name that may have a group with unhandled entries."""
    names = [row.name for row in stats_sql.STREAMS_WITH_WORK.rows(watched=MAX_WATCHED_GROUPS, most=limit)]
    return with_names(names) if names else []


def named(name: str) -> StreamState | None:
    """Return the stream with this name and its groups, or None if it does not exist."""
    row = stats_sql.NAMED.row(name=name)
    return None if row is None else stream(row.id)


def partitions(stream: StreamState, limit: int = MAX_PARTITIONS) -> list[PartitionState]:
    """Return up to `limit` partitions of a stream, oldest first."""
    rows = stats_sql.PARTITIONS.rows(stream=stream.id, most=limit)
    bounds = [(row.lower, row.upper) for row in rows if row.lower is not None and row.upper is not None]
    ages: dict[int, float] = {}
    if stream.has_log:
        lowers, uppers = [lower for lower, _ in bounds], [upper for _, upper in bounds]
        found = stats_sql.NEWEST.of(stream.id).tuples(lowers=lowers, uppers=uppers)
        ages = dict(found)
    return [
        PartitionState(
            name=row.name,
            lower=row.lower,
            upper=row.upper,
            bytes=row.bytes or 0,
            entries=_entries(stream, row),
            newest_seconds=ages.get(row.lower),
        )
        for row in rows
    ]


def pins(stream: StreamState, among: Sequence[PartitionState]) -> list[Pin]:
    """Return the groups that keep expired partitions from being dropped, furthest behind first."""
    age = stream.retention.total_seconds() if stream.retention else 0.0
    found = []
    for group in stream.pinned_by:
        kept = [
            part
            for part in among
            if part.upper is not None
            and part.upper - 1 > group.committed
            and part.newest_seconds is not None
            and part.newest_seconds > age
        ]
        entries = sum(min(part.entries, (part.upper or 1) - 1 - group.committed) for part in kept)
        found.append(Pin(group=group.name, committed=group.committed, entries=entries, partitions=len(kept)))
    return found


def leases(groups: Iterable[int], limit: int = MAX_LISTED) -> list[LeaseState]:
    """Return the ranges of entries that workers have leased for these groups, ordered by group and position."""
    return [LeaseState(**row._asdict()) for row in stats_sql.LEASES.rows(groups=list(groups), most=limit)]


def exceptions(groups: Iterable[int], limit: int = MAX_LISTED, start: Place | None = None) -> list[ListedEntry]:
    """Return the dead letters and retry entries of these groups from `start` on, ordered by section and position."""
    rows = stats_sql.RETRY_ENTRIES.rows(groups=list(groups), most=limit, **(start or Place())._asdict())
    return [ListedEntry(**row._asdict()) for row in rows]


def retrying_by_group(groups: Iterable[int]) -> dict[int, Count]:
    """Return how many entries of each group have failed and will be retried."""
    rows = stats_sql.COUNT_RETRYING.rows(groups=list(groups), scanned=MAX_SCANNED, limit=MAX_COUNT)
    return {row.id: Count.capped(row.number, MAX_COUNT) for row in rows}


def waiting_behind(entries: Iterable[FailedEntrySummary]) -> dict[int, Count]:
    """Return how many entries wait behind each failed or snoozed one, by its id. A dead letter holds back none."""
    ids = [one.id for one in entries if one.status != "dead" and (one.attempts or one.failed_at or one.snoozed)]
    rows = stats_sql.COUNT_BEHIND.rows(ids=ids, limit=MAX_COUNT)
    return {row.id: Count.capped(row.number, MAX_COUNT) for row in rows if row.number}


def payloads(stream: int, ids: Iterable[int], max_bytes: int) -> dict[int, str | None]:
    """Return the payloads of failed entries by id. One that is gone or too large is None."""
    return dict(stats_sql.PAYLOADS.of(stream).tuples(ids=list(ids), max_bytes=max_bytes))


def failed(stream: int, ids: Iterable[int], limit: int = MAX_COUNT) -> list[FailedEntryDetail]:
    """Return the retry entries and dead letters with these ids that still exist in this stream."""
    rows = stats_sql.SELECTED_ENTRIES.rows(stream=stream, ids=list(ids), most=limit)
    return [FailedEntryDetail(**row._asdict()) for row in rows]


def content(stream: int, entry: FailedEntryDetail) -> EntryContent:
    """Return the payload and timestamp of a failed entry."""
    row = stats_sql.CONTENT.of(stream).row(id=entry.id, position=entry.position)
    return EntryContent(payload=None, appended_at=None) if row is None else EntryContent(**row._asdict())


def dead_ids(group: int, seen: datetime, limit: int = MAX_COUNT) -> list[int]:
    """Return the ids of up to `limit` entries of a group that had become dead letters by the time `seen`."""
    return [row.id for row in stats_sql.DEAD.rows(group=group, seen=seen, most=limit)]


def handled_again(stream: StreamState, group: GroupState, position: int, limit: int = MAX_COUNT) -> Count:
    """
    Return how many entries the group would handle again if it were rewound to `position`.

    Above `limit`, the result is estimated from the stored positions and is marked as inexact.
    """
    counted = stats_sql.COUNT_ENTRIES.of(stream.id).row(after=position, to=group.claimed, limit=limit).number
    if counted <= limit:
        return Count(counted)
    return Count(max(counted, group.claimed - max(position, (stream.oldest or 1) - 1)), more=True)


def _streams(
    rows: Sequence[Any], each: int, limit: int, name: str | None = None, *, count_unhandled: bool = True
) -> list[StreamState]:
    """Return the states of these streams, with at most `each` groups per stream."""
    ids = [row.id for row in rows]
    # Read the groups first, then each stream's oldest appender, then the entries. This order lets us attribute a
    # missing position to a transaction. Suppose that a position was issued before the first query and is missing in the
    # third. Its transaction then either rolled back or was still running during the second query.
    found = stats_sql.GROUPS.rows(streams=ids, name=name, each=each + 1, limit=limit)
    appenders = [appender._asdict() for appender in stats_sql.OLDEST_APPENDERS.rows(streams=ids)]
    writers = {fields.pop("stream"): Writer(**fields) for fields in appenders}
    by_stream: dict[int, list[Any]] = {id: [] for id in ids}
    for group in found:
        by_stream[group.stream_id].append(group)

    with_log = {row.id: by_stream[row.id][:each] for row in rows if row.has_log}
    next_entries = _next_entries(with_log)
    unhandled = _unhandled(with_log) if count_unhandled else {group.id: UNCOUNTED for group in found}
    stalls = find_stalls([group.id for group in found if _may_be_stalled(group)])
    return [
        _stream(
            row, by_stream[row.id], each, limit, writers.get(row.id), next_entries.get(row.id, {}), stalls, unhandled
        )
        for row in rows
    ]


def _may_be_stalled(row: Any) -> bool:
    """Return whether a row of `GROUPS` is worth the queries of `find_stalls()`."""
    return _may_have_work(row) and row.age >= STALLED_AFTER and _refusal(row) is None


def _may_have_work(row: Any) -> bool:
    return bool(row.committed < row.head or row.leases or row.ready or row.running)


def _unhandled(groups: dict[int, list[Any]]) -> dict[int, Count]:
    """Count the entries that each stream's groups have still to handle, by group id. Idle groups are left out."""
    busy = [group for shown in groups.values() for group in shown if _may_have_work(group)]
    if not busy:
        return {}

    limit = min(MAX_COUNT, UNHANDLED_ROW_BUDGET // len(busy))
    statement = stats_sql.COUNT_UNHANDLED.of_each(sorted({group.stream_id for group in busy}))
    rows = statement.rows(
        logs=[log_table(group.stream_id) for group in busy], groups=[group.id for group in busy], limit=limit
    )
    return {row.group_id: Count.capped(row.in_log + row.retry_entries, limit, more=row.scanned > limit) for row in rows}


def _next_entries(groups: dict[int, list[Any]]) -> dict[int, dict[int, Any]]:
    """
    Find the first entry after position 0 and after each group's `committed` and `claimed` positions, in one query.

    The result maps stream id to position to entry.
    """
    found: dict[int, dict[int, Any]] = {stream: {} for stream in groups}
    if not found:
        return found
    lookups = [
        (log_table(stream), position)
        for stream, shown in groups.items()
        for position in sorted({0, *(group.committed for group in shown), *(group.claimed for group in shown)})
    ]
    logs, positions = zip(*lookups, strict=True)
    by_log = {log_table(stream): entries for stream, entries in found.items()}
    for entry in stats_sql.NEXT_ENTRIES.of_each(list(groups)).rows(logs=list(logs), after=list(positions)):
        by_log[entry.log][entry.after] = entry
    return found


def _stream(
    row: Any,
    found: Sequence[Any],
    each: int,
    limit: int,
    writer: Writer | None,
    next_entries: dict[int, Any],
    stalls: dict[int, Stall],
    unhandled: dict[int, Count],
) -> StreamState:
    """Build a `StreamState` from the stream's row and the rows of its groups (`found`), keeping at most `each` groups."""
    shown = found[:each]
    oldest = next_entries.get(0)
    kept = 0 if oldest is None else min(row.entries, max(0, row.head - oldest.position + 1))
    return StreamState(
        id=row.id,
        name=row.name,
        retention=row.retention,
        drops_unhandled=row.drops_unhandled,
        created_at=row.created_at,
        now=row.now,
        has_log=row.has_log,
        head=row.head,
        entries=kept,
        partitions=Count.capped(row.partitions, MAX_PARTITIONS),
        bytes=row.bytes,
        oldest=oldest.position if oldest else None,
        oldest_seconds=oldest.seconds if oldest else None,
        groups=tuple(
            _group(group, next_entries, limit, writer, stalls.get(group.id), unhandled.get(group.id, Count(0)))
            for group in shown
        ),
        more_groups=len(found) > each,
    )


def _group(
    row: Any, next_entries: dict[int, Any], limit: int, writer: Writer | None, stall: Stall | None, unhandled: Count
) -> GroupState:
    """Build a `GroupState` from the group's row. `next_entries` maps a position to the first entry after it."""
    oldest, waiting = next_entries.get(row.committed), next_entries.get(row.claimed)
    return GroupState(
        id=row.id,
        stream=row.stream_id,
        name=row.name,
        handler=row.handler,
        keyed=row.keyed,
        routes=row.routes,
        paused_at=row.paused_at,
        begun=row.has_cursor,
        claimed=row.claimed,
        committed=row.committed,
        head=row.head,
        unhandled=unhandled,
        lag_seconds=oldest.seconds if oldest else None,
        leases=Count.capped(row.leases, limit),
        has_expired_lease=row.lease_low is not None and row.lease_expired,
        ready=Count.capped(row.ready, limit),
        running=Count.capped(row.running, limit),
        dead=Count.capped(row.dead, limit),
        refusal=_refusal(row),
        holds=tuple(_holds(row, waiting, writer)),
        backoff=_backoff(row),
        stall=stall,
        key_failure=_key_failure(row, row.name),
    )


def _key_failure(row: Any, group: str) -> KeyFailure | None:
    if row.key_failed_seconds is None or not row.keyed:
        return None
    return KeyFailure(
        stream_id=row.stream_id,
        stream=row.stream,
        group=group,
        position=row.key_failed_position,
        exception=row.key_exception,
        seconds=max(0.0, row.key_failed_seconds),
    )


def _backoff(row: Any) -> GroupBackoff | None:
    if row.backoff_since is None:
        return None
    return GroupBackoff(
        since=row.backoff_since,
        until=row.backoff_until,
        seconds=max(0.0, row.backoff_seconds),
        tries=row.backoff_tries,
        reason=row.backoff_reason,
    )


def _holds(row: Any, waiting: Any, writer: Writer | None) -> list[Hold]:
    """Return the lease, failed entry and missing position that block a group's progress, lowest position first."""
    held: list[tuple[int, Hold]] = []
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
        held.append((row.lease_low, lease))
    if row.failed_position is not None and not row.routes:
        entry = HeldByEntry(
            id=row.failed_id,
            position=row.failed_position,
            attempts=row.failed_attempts,
            due_at=row.failed_due_at,
            running=row.failed_status == "running",
            due=row.failed_is_due,
        )
        held.append((row.failed_position - 1, entry))
    next_position = row.claimed + 1
    if row.has_cursor and row.claimed < row.head and (waiting is None or waiting.position > next_position):
        held.append((row.claimed, HeldByGap(position=next_position, proven=_is_final(row, writer), writer=writer)))
    return [hold for _, hold in sorted(held, key=lambda pair: pair[0])]


def _is_final(row: Any, writer: Writer | None) -> bool:
    """Return whether no transaction can still commit the position after a group's cursor."""
    if writer is None:
        return True
    fence = Fence(settled=row.settled_head)
    fence.prove(writer.xid, (row.pending_head, row.pending_xid))
    return bool(fence.settled > row.claimed)


def _refusal(row: Any) -> HaltReason | None:
    if not row.has_cursor:
        return None
    if row.fence != FENCE_VERSION:
        return HaltReason.FENCE
    if not row.same_epoch:
        return HaltReason.EPOCH
    return HaltReason.HEAD if row.head < row.claimed else None


def _entries(stream: StreamState, row: Any) -> int:
    """Estimate the number of entries in a partition from ANALYZE statistics, capped at the number of positions in use."""
    if row.lower is None or row.upper is None or stream.oldest is None:
        return max(0, int(row.analyzed))
    positions: int = max(0, min(row.upper, stream.head + 1) - max(row.lower, stream.oldest))
    is_full = row.upper <= stream.head
    return min(int(row.analyzed), positions) if is_full and row.analyzed >= 0 else positions
