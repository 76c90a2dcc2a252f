"""
Find the leases, retry entries and gaps that hold a consumer group back, by keeping its `committed` from advancing.

`committed` is the position up to which the group has finished all entries, `claimed` is the last one that it has taken,
and `head` is the last one that its stream has issued. A `row` comes from `stats_sql.GROUPS`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from uuid import UUID

from django_pgbus.streams import stats_sql
from django_pgbus.streams.consuming.fence import Fence
from django_pgbus.streams.stats.bounds import MAX_LISTED

# A worker that takes over an expired range adds 1 to its `reclaims`. Handing a range back on purpose subtracts 1 in
# advance, which gives this value. A range that once lost its worker has a higher one, and counts as expired.
RECLAIMS_IF_HANDED_BACK: Final = -1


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
    seconds: float  # since it first failed or was postponed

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


def holds_of(row: Any, first_unclaimed: Any, writer: Writer | None) -> list[Hold]:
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
            seconds=row.failed_seconds,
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


def oldest_writers(stream_ids: list[int]) -> dict[int, Writer]:
    """Return the oldest open transaction that appends to each of these streams, if it has one, by stream id."""
    writers = {}
    for row in stats_sql.OLDEST_APPENDERS.rows(streams=stream_ids):
        fields = row._asdict()
        stream_id = fields.pop("stream")
        writers[stream_id] = Writer(**fields)
    return writers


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


def leases(groups: Iterable[int], limit: int = MAX_LISTED) -> list[LeaseState]:
    """Return the ranges of entries that workers have leased for these groups, ordered by group and position."""
    return [LeaseState(**row._asdict()) for row in stats_sql.LEASES.rows(groups=list(groups), max_rows=limit)]
