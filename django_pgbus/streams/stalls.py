"""
Decide which consumer groups are stalled, and why.

A group is *stalled* if it has had entries to handle for `STALLED_AFTER` without progress, or if one of its calls has run
for that long and beyond its `timeout`. Lag alone proves nothing, because a replay handles old entries.

Progress is a claim or the end of a call. The heartbeat records the latter on the group's cursor, and on every lease that
the process holds for the group. Those leases share one thread, so one without recent progress shows that a call hangs,
even while other processes advance.

A call that fails also ends. So a group is stalled as well, whatever its other entries do, while one entry has failed more
than `TOLERATED_FAILURES` times over more than `STALLED_AFTER`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from enum import StrEnum
from typing import Any, Final

from django_pgbus.postgres.shared_reads import read_once
from django_pgbus.streams import declarations, stalls_sql, stats_sql
from django_pgbus.streams.consumers import consumer_of
from django_pgbus.streams.logs_sql import log_table

STALLED_AFTER: Final = timedelta(minutes=5)
MAX_SAMPLED_RETRIES: Final = 200  # per group and sample
MAX_SEARCHED_RETRIES: Final = 1_000  # per group and sample, in the search for an entry that keeps failing
MAX_SEARCHED_IN_ORDER: Final = 100_000  # in that search's sample by position
TOLERATED_FAILURES: Final = 5  # With the default `max_attempts`, the entry is then reported as a dead letter.


class StallCause(StrEnum):
    """Why a consumer group is stalled."""

    HANGING_CALL = "hanging_call"
    NO_WORKER = "no_worker"
    CRASHES = "crashes"
    FAILING_ENTRY = "failing_entry"
    OPEN_TRANSACTION = "open_transaction"
    PREPARED_TRANSACTION = "prepared_transaction"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class FailingEntry:
    """An entry that keeps failing. `exception` is the class path of its last error, if one was stored."""

    position: int
    failures: int
    exception: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Stall:
    """A group that has been stalled for `seconds`. `transaction` is the process id or gid of the one that it waits for."""

    stream_id: int
    stream: str
    group: str
    cause: StallCause
    seconds: float
    transaction: str = ""
    entry: FailingEntry | None = None

    @property
    def name(self) -> str:
        """Return the group's name as STREAM/GROUP."""
        return f"{self.stream}/{self.group}"


def find_stalls(ids: Sequence[int]) -> dict[int, Stall]:
    """
    Return the stalls of these groups by id, in at most six queries. Do not pass a halted group.

    Groups that are paused or backing off have their own alarms, and one that was removed from the code needs no worker.
    """
    verdicts = read_once(_page_verdicts)
    unjudged = [id for id in ids if id not in verdicts]
    found = _read_stalls(unjudged)
    verdicts.update({id: found.get(id) for id in (*found, *unjudged)})
    wanted = set(ids)
    return {id: stall for id, stall in verdicts.items() if stall and id in wanted}


def _page_verdicts() -> dict[int, Stall | None]:
    """Return the verdicts by group id that a page's parts share, so that its alarms and its rows agree."""
    return {}


def _read_stalls(ids: Sequence[int]) -> dict[int, Stall]:
    rows = stalls_sql.ACTIVITY.rows(groups=list(ids), limit=MAX_SAMPLED_RETRIES) if ids else []
    stalls = _without_progress(rows)
    unexplained = [row for row in rows if row.id not in stalls or stalls[row.id].cause is StallCause.UNKNOWN]
    return stalls | _with_failing_entry(unexplained)


def _with_failing_entry(rows: Sequence[Any]) -> dict[int, Stall]:
    """Return the stalls of those rows of `ACTIVITY` in which an entry keeps failing."""
    groups = {row.id: row for row in rows if row.has_retries}
    if not groups:
        return {}
    failing = stalls_sql.FIRST_FAILING.rows(
        groups=list(groups),
        failures=TOLERATED_FAILURES,
        period=STALLED_AFTER,
        limit=MAX_SEARCHED_RETRIES,
        in_order=MAX_SEARCHED_IN_ORDER,
    )
    _import_handlers([groups[row.group_id] for row in failing])
    stalls = {}
    for row in failing:
        group = groups[row.group_id]
        if group.has_worker or declarations.is_declared(group.stream, group.name, group.handler):
            entry = FailingEntry(position=row.position, failures=row.failures, exception=row.exception)
            stalls[group.id] = replace(_stall(group, StallCause.FAILING_ENTRY, row.duration), entry=entry)
    return stalls


def _without_progress(rows: Sequence[Any]) -> dict[int, Stall]:
    """Return the stalls of those rows of `ACTIVITY` in which no call ends, or one hangs."""
    quiet = [row for row in rows if _is_too_long(row.since_progress, row) or _is_too_long(row.longest_call, row)]
    if not quiet:
        return {}
    _import_handlers(quiet)
    groups = [row.id for row in quiet]
    streams = sorted({row.stream_id for row in quiet})
    appenders = {row.stream: row for row in stats_sql.OLDEST_APPENDERS.rows(streams=streams)}
    unhandled = stalls_sql.FIRST_UNHANDLED.of_each(streams).rows(
        logs=[log_table(row.stream_id) for row in quiet], groups=groups, handled=[row.handled for row in quiet]
    )
    entries = {row.group_id: row for row in unhandled}
    retries = {row.group_id: row for row in stalls_sql.FIRST_DUE.rows(groups=groups, limit=MAX_SAMPLED_RETRIES)}
    return {
        row.id: stall
        for row in quiet
        if (stall := _judge(row, entries.get(row.id), retries.get(row.id), appenders.get(row.stream_id)))
    }


def _import_handlers(groups: Sequence[Any]) -> None:
    if not all(consumer_of(group.stream, group.name, group.handler) for group in groups):
        declarations.import_groups()


def _judge(group: Any, entry: Any, retry: Any, appender: Any) -> Stall | None:
    """Judge a group by its first unhandled entry, first due retry and oldest appender, each of which may be None."""
    if _is_too_long(group.longest_call, group):
        return None if _is_within_timeout(group) else _stall(group, StallCause.HANGING_CALL, group.longest_call)
    if retry and retry.was_postponed and group.has_worker:
        retry = None  # It has been due since it was postponed, but its key may only just have become free.
    has_crashed = group.has_crashed or (retry and retry.has_crashed)
    waited = max((one.waited for one in (entry, retry) if one), default=timedelta())
    duration = min(waited, group.since_progress)
    if not has_crashed:  # Workers in a crash loop keep claiming.
        duration = min(duration, group.since_claim)
    if not _is_too_long(duration, group):
        return None
    if not group.has_worker:
        is_declared = declarations.is_declared(group.stream, group.name, group.handler)
        return _stall(group, StallCause.NO_WORKER, duration) if is_declared else None
    is_at_gap = entry and entry.position > group.claimed + 1 and not group.has_range
    if is_at_gap and appender:
        cause = StallCause.PREPARED_TRANSACTION if appender.gid else StallCause.OPEN_TRANSACTION
        return _stall(group, cause, duration, appender.gid or str(appender.pid))
    if group.has_old_worker:  # It does not record its calls, so it may well be advancing.
        return None
    return _stall(group, StallCause.CRASHES if has_crashed else StallCause.UNKNOWN, duration)


def _is_too_long(duration: timedelta | None, group: Any) -> bool:
    """Allow at least one lease of the group's workers, because progress is only as recent as their heartbeats."""
    return duration is not None and duration >= max(STALLED_AFTER, group.lease or STALLED_AFTER)


def _is_within_timeout(group: Any) -> bool:
    """Return whether the group's handler declares that a call may take as long as its longest running one."""
    consumer = consumer_of(group.stream, group.name, group.handler)
    return bool(consumer and consumer.timeout and group.longest_call.total_seconds() < consumer.timeout)


def _stall(group: Any, cause: StallCause, duration: timedelta, transaction: str = "") -> Stall:
    return Stall(
        stream_id=group.stream_id,
        stream=group.stream,
        group=group.name,
        cause=cause,
        seconds=duration.total_seconds(),
        transaction=transaction,
    )
