"""The MCP tools that list jobs and dead letters, and describe a single job."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Any, Literal
from uuid import UUID

from pydantic import Field

from django_pgbus.diagnostics import job_status
from django_pgbus.diagnostics.job_status import SystemSnapshot
from django_pgbus.observability import key_names
from django_pgbus.observability.mcp import formatting, inputs, payloads
from django_pgbus.observability.mcp.formatting import Refused
from django_pgbus.observability.mcp.job_status import describe_status
from django_pgbus.observability.mcp.payloads import AttemptInfo
from django_pgbus.progress import store as progress
from django_pgbus.tasks import constraints, stats
from django_pgbus.tasks.job_options import options_in
from django_pgbus.tasks.stats import DiscardReason, Page

State = Literal["any", "ready", "running", "delayed", "parked", "succeeded", "discarded", "skipped", "dead"]
Queue = Annotated[inputs.Text, Field(description="Only jobs in this queue. Empty for all.")]
Part = Annotated[
    inputs.Text, Field(description="Only jobs whose task path or event topic contains this string. Empty for all.")
]


@dataclass(frozen=True, slots=True, kw_only=True)
class ProgressInfo:
    """The progress that a running or finished job last reported. `message` is redacted whenever payloads are."""

    done: int
    total: int
    message: str
    updated_at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class JobSummary:
    """
    One job in a list. `standing` is a short status, and `reason` explains it.

    `since` is when the job entered its current state. `exception` is the class of its last recorded error. `key` is the
    key that a parked job waits for (a uniqueness or concurrency key). `event_id` and `topic` are set if the job delivers
    an event to a handler.

    `discard_reason` is null unless `state` is `discarded`. `cancel_requested` is true while a cancelled job has not
    stopped yet.
    """

    id: int
    task: str
    queue: str
    state: str
    standing: str
    reason: str
    discard_reason: DiscardReason | None
    cancel_requested: bool
    priority: int
    attempts: int
    enqueued_at: datetime
    since: datetime | None
    due_at: datetime | None
    worker: str
    key: str
    exception: str
    event_id: UUID | None
    topic: str | None
    batch: int | None
    progress: ProgressInfo | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Jobs:
    """
    Jobs, highest id first. Pass `next` as `before` for the next page; `next` is null on the last page.

    Each call scans a limited number of rows, so a page can be short or empty even though more jobs match.
    """

    jobs: list[JobSummary]
    next: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class JobInfo:
    """
    One job in any state. `standing` is a short status, and `reason` explains it.

    `payload` is a JSON string with a task's arguments, or an event's payload and headers. `payload`, `result` and the
    tracebacks are redacted unless the caller asked for them and the server allows it; `redaction` explains why.
    `max_attempts` is null if this process cannot import `task`. `in_line_since` is when the job entered its queue. The
    uniqueness, concurrency and rate keys and `limit` are those that the job was enqueued with.

    `discard_reason` is null unless `state` is `discarded`. `cancel_requested` is true while a cancelled job has not
    stopped yet.
    """

    id: int
    task: str
    code: str
    queue: str
    state: str
    standing: str
    reason: str
    discard_reason: DiscardReason | None
    cancel_requested: bool
    priority: int
    attempts: int
    max_attempts: int | None
    delivery: int
    enqueued_at: datetime
    in_line_since: datetime | None
    due_at: datetime | None
    expires_at: datetime | None
    started_at: datetime | None
    ended_at: datetime | None
    leased_until: datetime | None
    worker: str
    uniqueness_key: str
    uniqueness_strategy: str
    limited_key: str
    limit: int | None
    rate_key: str
    event_id: UUID | None
    topic: str | None
    batch: int | None
    payload: str
    result: str | None
    failed_attempts: list[AttemptInfo]
    redaction: str
    progress: ProgressInfo | None


def pgbus_jobs(
    state: Annotated[State, Field(description="Only jobs in this state.")] = "any",
    queue: Queue = "",
    text: Part = "",
    before: inputs.Before = None,
    limit: inputs.Limit = 50,
) -> Jobs:
    """List jobs, newest first, each with its status and the reason for it. Payloads are not included."""
    states = list(stats.STATES) if state == "any" else [state]
    return _listed(stats.page(states, queue=queue, text=text, before=inputs.before_of(before), most=limit))


def pgbus_dead_letters(
    queue: Queue = "", text: Part = "", before: inputs.Before = None, limit: inputs.Limit = 50
) -> Jobs:
    """List dead letters (jobs that failed permanently), newest first, with the reason, attempts and last error class."""
    return _listed(stats.page(["dead"], queue=queue, text=text, before=inputs.before_of(before), most=limit))


def pgbus_job(id: inputs.Id, *, include_payload: inputs.IncludePayload = False) -> JobInfo:
    """Describe one job in any state: its status, timestamps, attempts, errors and payload (redacted by default)."""
    job = found(id)
    code = payloads.code_of(job)
    situation = job_status.read_snapshot()
    status = describe_status(job, situation)
    carried = payloads.of_job(job, code, show_payload=payloads.may_show(include_payload))
    bound = constraints.readable(job.constraints)
    unique, limit = bound.unique, bound.limit
    return JobInfo(
        id=job.id,
        task=formatting.name(job.task),
        code=f"{code.kind}; {'cannot be imported here' if code.missing else 'can be imported here'}",
        queue=formatting.name(job.queue),
        state=job.state,
        standing=status.state,
        reason=status.reason,
        discard_reason=stats.discard_reason(job.state, job.reason),
        cancel_requested=job.discard_requested,
        priority=job.priority,
        attempts=job.attempts,
        max_attempts=code.max_attempts,
        delivery=job.delivery,
        enqueued_at=formatting.known_utc(job.enqueued_at),
        in_line_since=formatting.utc(job.since) if job.place == "line" else None,
        due_at=formatting.utc(job.due_at),
        expires_at=options_in(job.payload).expires_at(job.enqueued_at),
        started_at=formatting.utc(job.started_at) if job.state != "ready" else None,
        ended_at=formatting.utc(job.ended_at),
        leased_until=formatting.utc(job.leased_until),
        worker=worker_name(job, situation),
        uniqueness_key=formatting.name(unique.name or unique.key) if unique else "",
        uniqueness_strategy=unique.strategy if unique else "",
        limited_key=formatting.name(limit.name or limit.key) if limit else "",
        limit=limit.to if limit else None,
        rate_key=formatting.name(bound.rate.name or bound.rate.key) if bound.rate else "",
        event_id=job.event_id,
        topic=None if job.topic is None else formatting.name(job.topic),
        batch=job.batch_id,
        payload=carried.payload,
        result=carried.result,
        failed_attempts=carried.attempts,
        redaction=payloads.why_redacted(include_payload),
        progress=_progress(progress.read([job.id]).get(job.id), show_message=payloads.may_show(include_payload)),
    )


def found(given: Any) -> stats.JobDetails:
    """Return the job with this id, with masked key names. Raise `Refused` if there is no such job."""
    job = stats.job(inputs.known_id(given))
    if job is None:
        raise Refused(
            "There is no job with this id. Either it was never committed, or it has finished and was deleted "
            "(ARCHIVE_RETENTION, DEAD_LETTER_RETENTION)."
        )
    return key_names.masked_jobs([job])[0]


def worker_name(job: Any, situation: SystemSnapshot) -> str:
    """Return the name of the worker that runs or ran a job, or the worker's id if its row has been deleted."""
    return formatting.name(situation.name_of(job.worker)) if job.worker and job.state != "ready" else ""


def _listed(page: Page) -> Jobs:
    situation = job_status.read_snapshot()
    reported = progress.read(job.id for job in page.jobs)
    jobs = [_one(job, situation, reported.get(job.id)) for job in key_names.masked_jobs(page.jobs)]
    return Jobs(jobs=jobs, next=page.next)


def _progress(reported: progress.JobProgress | None, *, show_message: bool) -> ProgressInfo | None:
    if reported is None:
        return None
    return ProgressInfo(
        done=reported.done,
        total=reported.total,
        message=formatting.safe_text(reported.message) if show_message or not reported.message else payloads.REDACTED,
        updated_at=formatting.known_utc(reported.updated_at),
    )


def _masked_or_stored(job: stats.ListedJob) -> str:
    name = constraints.readable(job.constraints).name_of(job.key)
    return name if payloads.MASK in name else job.key


def _one(job: stats.ListedJob, situation: SystemSnapshot, reported: progress.JobProgress | None) -> JobSummary:
    """Convert a job to its entry in the job list of an MCP response."""
    status = describe_status(job, situation)
    return JobSummary(
        id=job.id,
        task=formatting.name(job.task),
        queue=formatting.name(job.queue),
        state=job.state,
        standing=status.state,
        reason=status.reason,
        discard_reason=stats.discard_reason(job.state, job.reason),
        cancel_requested=job.discard_requested,
        priority=job.priority,
        attempts=job.attempts,
        enqueued_at=formatting.known_utc(job.enqueued_at),
        since=formatting.utc(job.since),
        due_at=formatting.utc(job.due_at),
        worker=worker_name(job, situation),
        key=formatting.name(_masked_or_stored(job)),
        exception=payloads.exception_class(job.exception),
        event_id=job.event_id,
        topic=None if job.topic is None else formatting.name(job.topic),
        batch=job.batch_id,
        progress=_progress(reported, show_message=False),
    )
