"""The MCP tool that groups failed jobs by cause."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Literal

from pydantic import Field

from django_pgbus.observability.mcp import inputs, output, payloads
from django_pgbus.observability.mcp.output import Refused
from django_pgbus.operations.reporting import breakers, errors
from django_pgbus.operations.reporting.search import JobFilter, parse_time

QueueName = Annotated[inputs.Text, Field(description="Only jobs with exactly this value.")]
ExceptionClass = Annotated[inputs.Text, Field(description="Only this exception: its dotted path or its class name.")]
FailureTime = Annotated[
    inputs.Text, Field(description="A limit on when jobs last failed: '30m', '1h' or '7d' ago, or an ISO 8601 time.")
]
GroupedState = Annotated[
    Literal["dead", "retrying"] | None, Field(description="Only dead letters, or only jobs that wait for a retry.")
]
ScanCursor = Annotated[inputs.Text, Field(description="To read older jobs, pass `cursor` from the previous response.")]


@dataclass(frozen=True, slots=True, kw_only=True)
class ErrorGroupInfo(errors.ErrorGroup):
    """
    Jobs in one state that failed in the same task, with the same exception class, on the same line.

    `message` is the error message of the job `sample_id`, which failed last. Pass that id to pgbus_job.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenBreakerInfo:
    """An open circuit breaker, with the error of the job `job` that opened it. Its parked jobs belong to no group."""

    key: str
    task: str
    exception: str
    message: str
    opened_at: datetime
    job: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ErrorGroupList:
    """
    The largest of `total` error groups. `dead` and `retrying` count the jobs in all of them.

    The counts cover the `scanned` rows that this call read. If `complete` is false, older jobs remain, among them the
    dead letters from before `covered_to`: pass `cursor` to group those, and add up the counts of groups with the same id.
    """

    groups: list[ErrorGroupInfo]
    breakers: list[OpenBreakerInfo]
    total: int
    dead: int
    retrying: int
    complete: bool
    scanned: int
    covered_to: datetime | None
    cursor: str
    redacted: str


def pgbus_errors(
    *,
    task: inputs.Task = "",
    queue: QueueName = "",
    exception: ExceptionClass = "",
    state: GroupedState = None,
    since: FailureTime = "",
    until: FailureTime = "",
    cursor: ScanCursor = "",
    limit: inputs.Limit = 20,
    include_payload: inputs.IncludePayload = False,
) -> ErrorGroupList:
    """
    Show what is failing: dead letters and jobs that wait for a retry, grouped by task, exception class and failing line.

    The largest groups come first. Error messages can contain arguments, so they are redacted by default.
    """
    try:
        errors.check_cursor(cursor)
        start = parse_time(since) if since else None
        filter = JobFilter(
            states=(errors.JOB_STATES[state],) if state else (),
            task=task,
            queue=queue,
            exception=exception,
            since=start,
            until=parse_time(until, since=start) if until else None,
        )
    except ValueError:
        # Do not pass on the error's text, which may repeat what the client sent.
        raise Refused(
            "Invalid filter: `since` and `until` take '30m', '1h', '7d' or an ISO 8601 time, `since` must not be after "
            "`until`, and `cursor` must come from the previous response."
        ) from None
    show_message = payloads.may_show(include_payload)
    report = errors.error_groups(filter, cursor=cursor, limit=limit)
    is_first_page = not cursor
    open_breakers = breakers.shown_beside_errors(filter).listed if is_first_page else ()
    return ErrorGroupList(
        groups=[_group_info(group, show_message=show_message) for group in report.groups],
        breakers=[
            OpenBreakerInfo(
                key=output.safe_name(breaker.label),
                task=output.safe_name(breaker.task),
                exception=output.safe_name(breaker.exception),
                message=output.safe_text(breaker.message) if show_message else payloads.REDACTED,
                opened_at=output.utc(breaker.opened_at),
                job=breaker.job,
            )
            for breaker in open_breakers
        ],
        total=report.total,
        dead=report.dead,
        retrying=report.retrying,
        complete=report.complete,
        scanned=report.scanned,
        covered_to=output.utc_or_none(report.covered_to),
        cursor=report.cursor,
        redacted=payloads.why_redacted(include_payload),
    )


def _group_info(group: errors.ErrorGroup, *, show_message: bool) -> ErrorGroupInfo:
    return ErrorGroupInfo(
        id=group.id,
        state=group.state,
        task=output.safe_name(group.task),
        exception=output.safe_name(group.exception),
        location=output.safe_text(group.location),
        message=output.safe_text(group.message) if show_message else payloads.REDACTED,
        count=group.count,
        first=output.utc(group.first),
        last=output.utc(group.last),
        sample_id=group.sample_id,
    )
