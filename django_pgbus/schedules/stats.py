"""Read-only figures and lists of schedules, for metrics, the doctor and the MCP server. Nothing here takes a lock."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final, Literal, get_args

from django_pgbus.schedules import sql, store
from django_pgbus.schedules.definition import Definition
from django_pgbus.schedules.history import Run, read_runs
from django_pgbus.schedules.missed import Skip, read_skips
from django_pgbus.storage.postgres.values import from_microseconds
from django_pgbus.storage.queues.stats import Count

# The state of a schedule. If several apply, the one listed last wins. "removed" means that no running code declares it.
# "failing" means that its job cannot be enqueued, or that the last of its jobs to have ended is a dead letter.
State = Literal["active", "failing", "paused", "removed"]

MAX_ROWS: Final = 100_000  # the most schedules that a summary query reads
LATE_AFTER: Final = timedelta(minutes=1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Late:
    """The most overdue schedule, how many seconds ago it should have run, and how many schedules are overdue."""

    name: str
    seconds: float
    number: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ScheduledTask:
    """The path of a task, how many schedules enqueue it, and the name of one of them."""

    task: str
    name: str
    number: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ScheduleStats:
    """One schedule. `next_slot` is its next run time, or None if it is paused or removed. `error` is a traceback or ""."""

    id: int
    definition: Definition
    state: State
    in_code: bool
    paused_by: str
    next_slot: datetime | None
    late_seconds: float
    last_slot: datetime | None
    last_job_id: int | None
    runs: list[Run]
    skips: list[Skip]
    error: str = field(repr=False)
    error_at: datetime | None


def any_exists() -> bool:
    """Return True even if all schedules are paused or removed."""
    return bool(sql.ANY_EXISTS.row().found)


def counts() -> dict[State, Count]:
    """Return the number of schedules in each state. Beyond MAX_ROWS schedules, every count is a lower bound."""
    return counts_and_lateness()[0]


def counts_and_lateness() -> tuple[dict[State, Count], float]:
    """Return `counts()` and the seconds that the most overdue schedule has waited, in one query."""
    rows = sql.COUNTS.rows(limit=MAX_ROWS + 1)
    numbers = {row.state: row.number for row in rows}
    is_lower_bound = sum(numbers.values()) > MAX_ROWS
    counts_by_state = {state: Count(numbers.get(state, 0), more=is_lower_bound) for state in get_args(State)}
    lateness = rows[0].lateness if rows else 0.0
    return counts_by_state, lateness


def late(more_than: timedelta = timedelta(0), *, include_failing: bool = True) -> Late | None:
    """Return the most overdue schedule that is neither paused nor removed, or None if none is that late."""
    row = sql.LATE.row(more_than=more_than, include_failing=include_failing, limit=MAX_ROWS)
    return None if row is None else Late(**row._asdict())


def troubled(names: int) -> dict[str, tuple[int, list[str]]]:
    """Return (number, first `names` names) under the keys "failing" and "late". A key without schedules is left out."""
    rows = sql.TROUBLED.rows(late=LATE_AFTER, names=names, limit=MAX_ROWS)
    return {"failing" if row.state == "failing" else "late": (row.number, row.names) for row in rows}


def run_time_tasks() -> list[ScheduledTask]:
    """Return the tasks of the schedules that were created at run time and are not paused, sorted by path."""
    return [ScheduledTask(**row._asdict()) for row in sql.RUN_TIME_TASKS.rows(limit=MAX_ROWS)]


def newest(*, limit: int, name: str = "", state: State | None = None, before: int = 2**63 - 1) -> list[ScheduleStats]:
    """Return the schedules with an id below `before` whose name contains `name` in any case, highest id first."""
    return [_read(row) for row in sql.NEWEST.rows(name=name, state=state, before=before, limit=limit)]


def named(name: str) -> list[ScheduleStats]:
    """Return the schedule with exactly this name, or an empty list."""
    row = sql.FIND.row(names=[name])
    if row is None:
        return []
    # newest() also matches longer names, but this row has the highest id below `before`.
    return newest(name=name, before=row.id + 1, limit=1)


def _read(row: Any) -> ScheduleStats:
    is_enabled = row.state in {"active", "failing"}
    return ScheduleStats(
        id=row.id,
        definition=store.definition_of(row),
        state=row.state,
        in_code=row.in_code,
        paused_by=row.paused_by,
        next_slot=from_microseconds(row.next_slot) if is_enabled else None,
        late_seconds=row.late_seconds if is_enabled else 0.0,
        last_slot=None if row.last_slot is None else from_microseconds(row.last_slot),
        last_job_id=row.last_job_id,
        runs=read_runs(json.loads(row.history or "{}")),
        skips=read_skips(row.skips),
        error=row.error,
        error_at=None if row.error_at is None else from_microseconds(row.error_at),
    )
