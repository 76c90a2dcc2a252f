"""
The state of a consumer group, which is built from a row of the statement `GROUPS` in `stats_sql`.

`head` is the last position that the group's stream has issued, `claimed` is the last one that the group has taken, and
`committed` is the one up to which all entries are finished. Here `committed` is computed from the current leases and retry
entries, so it can be ahead of the stored value.

A group's unhandled entries are those that no worker has claimed, those of a leased range whose outcome is not stored
yet,
and its retry entries, including retried dead letters. Gaps, routed entries and other dead letters do not count.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from typing import Any

from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.streams import stats_sql
from django_pgbus.streams.consuming.fence import FENCE_VERSION
from django_pgbus.streams.logs_sql import log_table
from django_pgbus.streams.stalls import STALLED_AFTER, Stall
from django_pgbus.streams.stats.bounds import UNHANDLED_ROW_BUDGET
from django_pgbus.streams.stats.holds import Hold, Writer, holds_of


class HaltReason(StrEnum):
    """The reason why workers have halted a consumer group."""

    # The group's saved position was written by a pgbus version that detects uncommitted positions differently.
    FENCE = "fence"
    # The saved position belongs to another PostgreSQL cluster, or the stream's sequence was replaced.
    EPOCH = "epoch"
    # The saved position is past the end of the stream.
    HEAD = "head"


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
class HaltedKeys:
    """The keys of one group that dead letters halt. `position`, `key` and `payload` are those of the first dead letter."""

    stream_id: int
    stream: str
    group: str
    handler: str
    count: Count
    position: int
    # Neither is masked. The payload tells which parts of the key are sensitive, and is None if it is too large.
    key: str = field(repr=False)
    payload: str | None = field(repr=False)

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
    dead: Count  # dead letters, apart from `dead_jobs`

    halt_reason: HaltReason | None  # why the group is halted, if it is
    holds: tuple[Hold, ...]  # what blocks the group, lowest position first, so the first one blocks `committed`
    backoff: GroupBackoff | None = None
    stall: Stall | None = None
    key_failure: KeyFailure | None = None
    halted_keys: HaltedKeys | None = None
    dropped_entries: int = 0  # the entries that retention has removed before the group handled them
    dropped_at: datetime | None = None  # when it last did
    dead_jobs: Count = field(default=Count(0))  # the dead letters among the jobs of a group with `route_to`

    @property
    def all_dead(self) -> Count:
        """Return the number of the group's dead letters, whether they are entries or jobs."""
        return self.dead + self.dead_jobs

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


def group_state(
    row: Any,
    *,
    entry_after: dict[int, Any],
    count_limit: int,
    writer: Writer | None,
    stall: Stall | None,
    unhandled: Count,
    dead_jobs: Count,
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
        dead_jobs=dead_jobs,
        halt_reason=_halt_reason(row),
        holds=tuple(holds_of(row, first_unclaimed, writer)),
        backoff=_backoff(row),
        stall=stall,
        key_failure=key_failure_of(row, row.name),
        halted_keys=halted_keys_of(row, row.name, count_limit),
        dropped_entries=row.dropped_entries,
        dropped_at=row.dropped_at,
    )


def halted_keys_of(row: Any, group_name: str, count_limit: int) -> HaltedKeys | None:
    """Return the halted keys of a row of `GROUPS` or `ALARMS`, if it has any."""
    if not row.halted_keys:
        return None

    return HaltedKeys(
        stream_id=row.stream_id,
        stream=row.stream,
        group=group_name,
        handler=row.handler,
        count=Count.capped(row.halted_keys, count_limit),
        position=row.halting_position,
        key=row.halted_key,
        payload=row.halting_payload,
    )


def key_failure_of(row: Any, group_name: str) -> KeyFailure | None:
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


def _halt_reason(row: Any) -> HaltReason | None:
    """Return why workers refuse to use the cursor of a row of `GROUPS`, or None if they do not."""
    if not row.has_cursor:
        return None

    if row.fence != FENCE_VERSION:
        return HaltReason.FENCE
    if not row.same_epoch:
        return HaltReason.EPOCH
    if row.claimed > row.head:
        return HaltReason.HEAD
    return None


def may_be_stalled(group: Any) -> bool:
    """Return whether a row of `GROUPS` is worth the queries of `find_stalls()`, which must not get a halted group."""
    is_old_enough = group.age >= STALLED_AFTER  # A group that was created moments ago cannot have stalled yet.
    return _may_have_work(group) and is_old_enough and _halt_reason(group) is None


def _may_have_work(group: Any) -> bool:
    """Return whether a row of `GROUPS` has unfinished positions, which may all be gaps, or leases or retry entries."""
    has_retry_entries = group.ready > 0 or group.running > 0
    return bool(group.committed < group.head or group.leases > 0 or has_retry_entries)


def count_unhandled_entries(groups_by_stream: dict[int, list[Any]]) -> dict[int, Count]:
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
