"""Read-only queries about workflows. Names, keys and values are not masked; `operations/reporting/job/` does that."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from django_pgbus.conf import get_settings
from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.workflows import stats_sql
from django_pgbus.workflows.mailbox import RESERVED_PREFIX

WAITING_KINDS: Final = ("sleep", "receive", "gather")
MAX_POSITION: Final = 2**31 - 1
MAX_PAYLOAD_BYTES_READ: Final = 8 * 1024 * 1024
MIN_STEPS_READ: Final = 100_000  # A job may have more steps than MAX_WORKFLOW_STEPS, if that setting was lowered.


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedStep:
    """
    One step of a job. `position` counts from 1 up to `total`, in the order in which the steps first started.

    listed: whether the step is on the requested page.
    awaited: whether the job is suspended in this step.
    size: the bytes of the value, or None if there is none to show. `value` is also None if it is too large.
    """

    position: int
    total: int
    listed: bool
    awaited: bool
    name: str = field(repr=False)
    kind: str
    state: str
    atomic: bool
    key: str | None = field(repr=False)
    batch_id: int | None
    due_at: datetime | None
    started_at: datetime
    finished_at: datetime | None
    size: int | None
    value: str | None = field(repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class StepGroup:
    """The steps at positions `first` to `last`. `longest`, `name` and `seconds` describe the one that took longest."""

    first: int
    last: int
    started_at: datetime
    finished_at: datetime
    failed: int
    longest: int
    name: str = field(repr=False)
    seconds: float


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkflowCounts:
    """The suspended jobs by kind of step, the unread messages, and those with under a tenth of their lifetime left."""

    waiting: dict[str, Count]
    unread: Count
    expiring: Count


@dataclass(frozen=True, slots=True, kw_only=True)
class AtStake:
    """
    What cancelling some jobs would cut short. If `partial` is true, the counts are lower bounds.

    workflows, compensated: the jobs that have stored a step, without and with a job registered by on_cancel().
    members: the jobs that a batch or a gather still waits for.
    links: the jobs that other links of a chain follow.
    several_keys: whether the parked jobs wait for more than one key.
    """

    workflows: int
    compensated: int
    members: int
    links: int
    several_keys: bool
    partial: bool


def at_stake(ids: Sequence[int]) -> AtStake:
    """Return what is at stake among the first `MAX_COUNT` of these jobs, using one query."""
    row = stats_sql.AT_STAKE.row(ids=list(ids[:MAX_COUNT]), max_bytes=MAX_PAYLOAD_BYTES_READ)
    return AtStake(**row._asdict() | {"partial": row.partial or len(ids) > MAX_COUNT})


def parked_descendants(ids: Sequence[int], queue: str | None = None) -> Count:
    """Count the other parked jobs that are cancelled with the first `MAX_COUNT` of these, in one queue or in all."""
    parents = list(ids[:MAX_COUNT])
    row = stats_sql.PARKED_DESCENDANTS.row(ids=parents, queue=queue, limit=len(parents) + MAX_COUNT)
    return Count(row.number, row.more)


def page(job: int, *, start: int | None, limit: int, max_bytes: int) -> list[ListedStep]:
    """
    Return `limit` steps from position `start`, or else the last ones, and up to `limit` that the job is suspended in.

    Values above `max_bytes` are left out, except that of step `start`.
    """
    start = start if start is not None and 1 <= start <= MAX_POSITION else None
    rows = stats_sql.PAGE.rows(job=job, start=start, limit=limit, most=_max_steps_read(), max_bytes=max_bytes)
    return [ListedStep(**row._asdict()) for row in rows]


def groups(job: int, *, first: int, last: int, size: int, until: datetime) -> list[StepGroup]:
    """Return the steps outside positions `first` to `last` in groups of `size`. Unfinished steps last until `until`."""
    rows = stats_sql.GROUPS.rows(job=job, first=first, last=last, size=size, until=until, most=_max_steps_read())
    return [StepGroup(**row._asdict()) for row in rows]


def _max_steps_read() -> int:
    return max(get_settings().MAX_WORKFLOW_STEPS, MIN_STEPS_READ)


def values(job: int, *, names: Sequence[str], prefixes: Sequence[str], max_bytes: int) -> list[str] | None:
    """Return the values of the job's finished steps with these names or prefixes, or None if they exceed `max_bytes`."""
    rows = stats_sql.VALUES_BY_NAME.tuples(job=job, names=list(names), prefixes=list(prefixes), max_bytes=max_bytes)
    step_values = [value for (value,) in rows]
    return None if None in step_values else step_values


def waiting_kinds(ids: Sequence[int]) -> dict[int, str]:
    """Return the kind of step that each job is suspended in, for those of the jobs that are."""
    return {id: kind for id, kind in stats_sql.WAITING_KINDS.tuples(ids=list(ids)) if kind}


def parent_of(batch: int) -> int | None:
    """Return the id of the job whose gather created this batch, or None."""
    row = stats_sql.PARENT.row(batch=batch)
    return None if row is None else int(row.job_id)


def counts() -> WorkflowCounts:
    """Count up to `MAX_COUNT` suspended jobs and as many unread messages, with one query."""
    row = stats_sql.COUNTS.row(limit=MAX_COUNT, reserved=RESERVED_PREFIX)
    # The statement reads one row more than the limit, of the waits and of the messages. It has a column for each kind.
    more_waits = row.waits > MAX_COUNT
    more_messages = row.messages > MAX_COUNT
    return WorkflowCounts(
        waiting={kind: Count.capped(getattr(row, kind), MAX_COUNT, more=more_waits) for kind in WAITING_KINDS},
        unread=Count.capped(row.unread, MAX_COUNT, more=more_messages),
        expiring=Count.capped(row.expiring, MAX_COUNT, more=more_messages),
    )
