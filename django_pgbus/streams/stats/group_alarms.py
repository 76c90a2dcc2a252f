"""
Find the consumer groups of all streams that need attention, and count their failed entries.

A group's `committed` is the position up to which it has finished all entries.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams import declarations, stats_sql
from django_pgbus.streams.consuming.fence import FENCE_VERSION
from django_pgbus.streams.logs_sql import log_table
from django_pgbus.streams.stalls import STALLED_AFTER, Stall, find_stalls
from django_pgbus.streams.stats.bounds import MAX_SCANNED_PER_GROUP, MAX_WATCHED_GROUPS, OVERVIEW_COUNT_LIMIT
from django_pgbus.streams.stats.group_states import HaltedKeys, KeyFailure, halted_keys_of, key_failure_of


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
    halted_keys: tuple[HaltedKeys, ...] = ()  # `dead_within` omits none of these.
    retrying: Count | None = None  # Retrying entries are no problem in themselves, so they are counted only on request.


def alarms(dead_within: timedelta | None = None, *, count_retrying: bool = False) -> Alarms:
    """Return the problems of all streams that need attention. `dead_within` omits older dead letters."""
    rows = _alarm_rows(dead_within, count_retrying=count_retrying)
    retrying = sum((Count.capped(row.retrying, OVERVIEW_COUNT_LIMIT) for row in rows), Count(0))
    most_dead_first = sorted(rows, key=lambda row: -row.dead)
    key_failures = [key_failure_of(row, row.group) for row in rows]
    halted_keys = [halted_keys_of(row, row.group, OVERVIEW_COUNT_LIMIT) for row in rows]

    # A group that was created moments ago cannot have stalled yet, and a halted one has its own alarm.
    stalls = find_stalls([row.id for row in rows if row.age >= STALLED_AFTER and not row.is_halted])

    return Alarms(
        refusing=tuple(_full_name(row) for row in rows if row.is_halted),
        paused=tuple(_full_name(row) for row in rows if row.is_paused),
        dead=tuple(_dead_group(row) for row in most_dead_first if row.dead),
        backing_off=tuple(_full_name(row) for row in rows if row.backs_off),
        holding_expired=_groups_holding_expired([row for row in rows if row.may_hold_entries]),
        stalled=tuple(stalls.values()),
        key_failures=tuple(failure for failure in key_failures if failure is not None),
        halted_keys=tuple(halted for halted in halted_keys if halted is not None),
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
