"""The result types of `stats.py`, which describe streams, consumer groups, leases and retry entries."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from uuid import UUID

from django_pgbus.queues.stats import Count


class HaltReason(StrEnum):
    """The reason why workers have halted a consumer group."""

    # The group's saved position was written by a pgbus version that detects uncommitted positions differently.
    FENCE = "fence"
    EPOCH = "epoch"  # The saved position belongs to another PostgreSQL cluster, or the stream's sequence was replaced.
    HEAD = "head"  # The saved position is past the end of the stream.


@dataclass(frozen=True, slots=True, kw_only=True)
class Writer:
    """
    The oldest running transaction in the cluster that has a transaction id, and so may have appended entries.

    `gid` is set for a prepared transaction. `role` is the database role. `seconds` is the transaction's age, or None
    if the current role may not see it.
    """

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
    expired: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldByEntry:
    """The group's earliest failed or postponed entry. The group's `committed` position cannot advance past it."""

    id: int
    position: int
    attempts: int
    due_at: datetime
    running: bool
    due: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldByGap:
    """A missing position that blocks the group. The transaction that took it is still running or has rolled back."""

    position: int
    proven: bool  # True if no transaction can commit this position any more, so the group will skip it.
    writer: Writer | None  # The oldest running transaction, which may be the one that took the position.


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
class GroupState:
    """
    The state of one consumer group.

    Entries up to `committed` are finished. Entries up to `claimed` are finished, leased or waiting for a retry. `lag`
    counts positions, so it includes appends that were rolled back. `lag_seconds` is the age of the oldest unfinished
    entry. `holds` lists what blocks the group's progress, lowest position first, so the first item is the one that
    blocks `committed`.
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
    lag_seconds: float | None
    leases: Count
    has_expired_lease: bool
    ready: Count
    running: Count
    dead: Count
    refusal: HaltReason | None
    holds: tuple[Hold, ...]
    backoff: GroupBackoff | None = None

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
        """Return the group with the largest lag in seconds. Ties are decided by the lag in positions."""
        return max(self.groups, key=lambda group: (group.lag_seconds or 0.0, group.lag), default=None)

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


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedEntrySummary:
    """A retry entry or dead letter as shown in lists. `traceback` holds only the end of the traceback."""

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


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedEntryDetail(FailedEntrySummary):
    """One retry entry or dead letter, with its whole traceback and its group's name, but without its payload."""

    group: str
    handler: str
    created_at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class EntryContent:
    """The payload and timestamp of a failed entry. `payload` is None if it is no longer stored anywhere."""

    payload: str | None
    appended_at: datetime | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Alarms:
    """The stream problems that need attention: groups, as "stream/group", and the dead letter count."""

    refusing: tuple[str, ...]
    paused: tuple[str, ...]
    dead: Count
    backing_off: tuple[str, ...] = ()
