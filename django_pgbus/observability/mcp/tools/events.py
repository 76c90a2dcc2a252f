"""The MCP tools for the event bus: the jobs that deliver events, subscriptions, and topics without a handler."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Final, Literal
from uuid import UUID

from pydantic import Field

from django_pgbus.events import stats
from django_pgbus.events.stats import Copy, Counts
from django_pgbus.observability.mcp import inputs, output, payloads
from django_pgbus.observability.mcp.output import Refused
from django_pgbus.operations.reporting import job_status
from django_pgbus.operations.reporting.formatting import as_json
from django_pgbus.operations.reporting.job import published_event
from django_pgbus.operations.reporting.job_status import SystemSnapshot
from django_pgbus.worker import stats as worker_stats

Where = Literal["pending", "dead", "processed"]
COPY_READERS: Final[dict[str, Callable[[str, int], list[Copy]]]] = {
    "pending": stats.pending,
    "dead": stats.dead,
    "processed": stats.processed,
}
MAX_SUBSCRIPTIONS: Final = 50
MAX_TOPICS: Final = 20


@dataclass(frozen=True, slots=True, kw_only=True)
class EventCopy:
    """The job that delivers an event to one handler. Pass `job` to pgbus_job or pgbus_why for details."""

    job: int
    event_id: UUID
    topic: str
    handler: str
    queue: str
    state: str
    standing: str
    reason: str
    attempts: int
    worker: str
    published_at: datetime
    due_at: datetime | None
    ended_at: datetime | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ClaimInfo:
    """
    A record that stops an idempotent handler from handling an event twice. `job` is the job that made the claim.

    `state` is `running`, `silent` (the worker is unresponsive) or `completed`. `until` is when the claim's lease
    expires.
    """

    handler: str
    topic: str | None
    job: int
    state: str
    until: datetime | None


@dataclass(frozen=True, slots=True, kw_only=True)
class SubscriptionInfo:
    """A handler's subscription to a topic pattern. `served` is true if a running worker serves the handler's queue."""

    pattern: str
    handler: str
    queue: str
    idempotent: bool
    served: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class UnroutedTopicInfo(stats.UnroutedTopic):
    """A topic that was published while no handler was subscribed to it, with the number of events and the latest time."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Events:
    """Event jobs (`copies`, one per event and handler) and job counts, subscriptions, and topics without a handler."""

    counts: Counts
    copies: list[EventCopy]
    subscriptions: list[SubscriptionInfo]
    unrouted: list[UnroutedTopicInfo]


@dataclass(frozen=True, slots=True, kw_only=True)
class EventInfo:
    """
    One event: its job for each handler (`copies`), its idempotency claims, and its payload (redacted by default).

    `external_id` is the string that the publisher gave as the event's id.
    """

    event_id: UUID
    external_id: str | None
    topic: str
    published_at: datetime
    copies: list[EventCopy]
    claims: list[ClaimInfo]
    payload: str
    redaction: str


def pgbus_events(
    where: Annotated[
        Where, Field(description="Which event jobs to list: not yet handled, failed permanently, or finished.")
    ] = "pending",
    text: Annotated[
        inputs.Text,
        Field(
            description="Filter by part of a topic or handler path. A full topic also finds the subscriptions that match it."
        ),
    ] = "",
    limit: inputs.Limit = 50,
) -> Events:
    """List the jobs that deliver events to handlers, the subscriptions, and topics that were published without a handler."""
    snapshot = job_status.read_snapshot()
    return Events(
        counts=stats.counts(),
        copies=[_event_copy(copy, snapshot) for copy in COPY_READERS[where](text, limit)],
        subscriptions=[
            SubscriptionInfo(
                pattern=output.safe_name(subscription.pattern),
                handler=output.safe_name(subscription.handler),
                queue=output.safe_name(subscription.queue),
                idempotent=subscription.idempotent,
                served=bool(worker_stats.serving(subscription.queue, snapshot.workers)),
            )
            for subscription in stats.subscriptions(text, MAX_SUBSCRIPTIONS)
        ],
        unrouted=[
            UnroutedTopicInfo(
                topic=output.safe_name(unrouted.topic),
                number=unrouted.number,
                last_at=output.utc(unrouted.last_at),
            )
            for unrouted in stats.unrouted(text, MAX_TOPICS)
        ],
    )


def pgbus_event(
    id: Annotated[inputs.Text, Field(description="The event's UUID, or the string given as its id.", min_length=1)],
    *,
    include_payload: inputs.IncludePayload = False,
) -> EventInfo:
    """Describe one event: each handler's job, the idempotency claims and the payload (redacted by default)."""
    event_id = stats.find_id(id)
    if event_id is None:
        raise Refused("Invalid event id: expected a UUID, or the string with which a stored event was published.")
    copies = stats.copies(event_id)
    if not copies:
        raise Refused(
            "There are no jobs for this event id. Either no handler was subscribed to the event's topic, or "
            "its jobs have finished and were deleted."
        )
    snapshot = job_status.read_snapshot()
    show_payload = payloads.may_show(include_payload)
    published = published_event(copies)
    return EventInfo(
        event_id=event_id,
        external_id=published.external_id and output.safe_text(published.external_id),
        topic=output.safe_name(copies[0].topic or ""),
        published_at=output.utc(copies[0].enqueued_at),
        copies=[_event_copy(copy, snapshot) for copy in copies],
        claims=[
            ClaimInfo(
                handler=output.safe_name(claim.handler),
                topic=claim.topic and output.safe_name(claim.topic),
                job=claim.message_id,
                state=_claim_state(claim),
                until=output.utc_or_none(claim.leased_until),
            )
            for claim in stats.claims_of(event_id)
        ],
        payload=output.safe_text(as_json(published.document)) if show_payload else payloads.REDACTED,
        redaction=payloads.why_redacted(include_payload),
    )


def _claim_state(claim: stats.ClaimStats) -> str:
    if claim.completed_at:
        return "completed"
    return "silent" if claim.silent else "running"


def _event_copy(copy: Copy, snapshot: SystemSnapshot) -> EventCopy:
    status = job_status.describe_job(copy, snapshot)
    return EventCopy(
        job=copy.id,
        event_id=copy.event_id,
        topic=output.safe_name(copy.topic or ""),
        handler=output.safe_name(copy.task),
        queue=output.safe_name(copy.queue),
        state=copy.state,
        standing=str(status.state),
        reason=output.safe_text(str(status.reason)),
        attempts=copy.attempts,
        worker=output.safe_name(snapshot.worker_of(copy)),
        published_at=output.utc(copy.enqueued_at),
        due_at=output.utc_or_none(copy.due_at),
        ended_at=output.utc_or_none(copy.ended_at),
    )
