"""The tool that lists schedules."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Annotated

from pydantic import Field

from django_pgbus.observability.mcp import inputs, output, payloads
from django_pgbus.operations.reporting.masking import Code, Contents
from django_pgbus.schedules import stats
from django_pgbus.schedules.stats import ScheduleStats, State
from django_pgbus.tasks.lookup import task_at


@dataclass(frozen=True, slots=True, kw_only=True)
class SkippedSlots:
    """Consecutive skipped runs. `count` is null if there were too many to count. `job_id` is the job that blocked them."""

    first: datetime
    last: datetime
    count: int | None
    reason: str
    job_id: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ScheduleInfo:
    """
    One schedule. It has either `cron` or `every_seconds`. `in_code` is true if @recurring declared it.

    `queue` and `priority` are null where the task's own apply. `next_slot` is null while the schedule is paused or removed.
    `skips` is newest first. `error` is the traceback of the last failure to enqueue, and empty after a success.
    """

    id: int
    name: str
    state: State
    in_code: bool
    task: str
    payload: str
    queue: str | None
    priority: int | None
    cron: str | None
    every_seconds: float | None
    timezone: str
    missed: str
    max_missed: int
    overlap: str
    paused_by: str
    next_slot: datetime | None
    late_seconds: float
    last_slot: datetime | None
    last_job_id: int | None
    skips: list[SkippedSlots]
    error: str
    error_at: datetime | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Schedules:
    """Schedules, highest id first. Pass `next` as `before` for the next page. `redacted` explains hidden payloads."""

    schedules: list[ScheduleInfo]
    next: int | None
    redacted: str


def pgbus_schedules(
    name: Annotated[inputs.Text, Field(description="Only schedules whose name contains this, in any case.")] = "",
    state: Annotated[State | None, Field(description="Only schedules in this state; null for all.")] = None,
    before: inputs.Before = None,
    limit: inputs.Limit = 20,
    include_payload: inputs.IncludePayload = False,  # noqa: FBT002
) -> Schedules:
    """
    List the schedules of recurring tasks with their timing, next due time, last job, recently skipped runs and error.

    A failing schedule could not enqueue its job, or its last finished job is a dead letter. A removed one is no longer in
    the code of any running worker. For the outcome of the last job, pass `last_job_id` to pgbus_job.
    """
    # The extra row shows whether there is another page.
    schedules = stats.newest(name=name, state=state, before=inputs.upper_id_limit(before), limit=limit + 1)
    page = schedules[:limit]
    show_payload = payloads.may_show(include_payload)
    return Schedules(
        schedules=[_schedule(schedule, show_payload=show_payload) for schedule in page],
        next=page[-1].id if len(schedules) > limit else None,
        redacted=payloads.why_redacted(include_payload),
    )


def _schedule(schedule: ScheduleStats, *, show_payload: bool) -> ScheduleInfo:
    definition = schedule.definition
    target = definition.target
    timing = definition.timing
    contents = Contents(Code("task", task_at(target.path)), definition.payload)
    return ScheduleInfo(
        id=schedule.id,
        name=output.safe_name(definition.name),
        state=schedule.state,
        in_code=schedule.in_code,
        task=output.safe_name(target.path),
        payload=payloads.document(contents, definition.payload, show=show_payload),
        queue=target.queue,
        priority=target.priority,
        cron=timing.cron,
        every_seconds=None if timing.every is None else timing.every.total_seconds(),
        timezone=timing.timezone,
        missed=definition.missed,
        max_missed=definition.max_missed,
        overlap=definition.overlap,
        paused_by=output.safe_name(schedule.paused_by),
        next_slot=schedule.next_slot,
        late_seconds=round(schedule.late_seconds, 3),
        last_slot=schedule.last_slot,
        last_job_id=schedule.last_job_id,
        skips=[
            SkippedSlots(first=skip.first, last=skip.last, count=skip.count, reason=skip.reason, job_id=skip.job_id)
            for skip in schedule.skips
        ],
        error=payloads.text(contents.mask_text(schedule.error), show=show_payload),
        error_at=schedule.error_at,
    )
