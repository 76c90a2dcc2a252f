"""
Read-only statistics about events, for the admin, the metrics and the MCP tools.

A copy of an event is the job that delivers the event to one handler. Counting stops at `MAX_COUNT` copies per table, and the
returned `Count` shows whether there are more. Each function runs a fixed number of queries, regardless of the amount of
data.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from uuid import UUID

from django_pgbus.events import stats_sql
from django_pgbus.events.handlers import handlers as declared_handlers
from django_pgbus.events.processed_events import handler_and_topic, lease_interval
from django_pgbus.events.text_ids import id_from_text, parse_event_id
from django_pgbus.events.topics import lookups
from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.tasks.lookup import autodiscover

MAX_COPIES: Final = 50
MAX_SUBSCRIPTIONS: Final = 200
MAX_SEARCHED_ROWS: Final = 10_000  # a list or a text search reads at most this many rows of an index
MAX_RECENT_COPIES: Final = 1_000  # the recent events are taken from this many handler jobs of each table


@dataclass(frozen=True, slots=True, kw_only=True)
class Counts:
    """The number of event handler jobs in each state. `processed` covers succeeded, skipped and discarded jobs."""

    ready: Count
    running: Count
    delayed: Count
    parked: Count
    dead: Count
    processed: Count
    succeeded: Count


@dataclass(frozen=True, slots=True, kw_only=True)
class Copy:
    """
    The job that delivers an event to one handler, with the fields needed to show its status.

    task: the handler's name or dotted path.
    place: "line" (ready or running), "delayed", "parked", "dead" or "done". Fields that do not apply are empty.
    state: "ready", "running", "delayed", "parked" or "dead" or, for a finished job, its outcome (such as "succeeded").
    reason: why the job is delayed, why it became a dead letter, or the note of a finished job.
    ended_at: when the job finished or became a dead letter.
    waits_for, key: what a parked job waits for.
    """

    place: str
    state: str
    id: int
    event_id: UUID
    # The event's topic. It is None only if the job's row was written by something other than `publish()`.
    topic: str | None
    task: str
    queue: str
    attempts: int
    suspect: bool
    discard_requested: bool
    leased_until: datetime | None
    worker: UUID | None
    due_at: datetime | None
    reason: str
    enqueued_at: datetime
    started_at: datetime | None
    ended_at: datetime | None
    waits_for: str = ""
    key: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class RecentEvent:
    """An event with stored jobs. If its id was published repeatedly, the topic and time are the latest ones."""

    event_id: UUID
    topic: str | None
    published_at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class SubscriptionStats:
    """A handler's subscription to one topic pattern."""

    pattern: str
    handler: str
    queue: str
    priority: int
    idempotent: bool
    created_at: datetime
    declared_at: datetime


def counts() -> Counts:
    """Count the copies in each state with one query."""
    row = stats_sql.COUNTS.row(limit=MAX_COUNT)
    # Ready and running jobs share a table. If counting it stopped at the limit, an unread job may be either.
    is_lower_bound = row.in_line > MAX_COUNT
    return Counts(
        ready=Count.capped(row.ready, MAX_COUNT, more=is_lower_bound),
        running=Count.capped(row.running, MAX_COUNT, more=is_lower_bound),
        delayed=Count.capped(row.delayed, MAX_COUNT),
        parked=Count.capped(row.parked, MAX_COUNT),
        dead=Count.capped(row.dead, MAX_COUNT),
        processed=Count.capped(row.processed, MAX_COUNT),
        succeeded=Count.capped(row.succeeded, MAX_COUNT, more=row.processed > MAX_COUNT),
    )


def pending(text: str = "", most: int = MAX_COPIES) -> list[Copy]:
    """Return the unfinished handler jobs whose topic or handler path contains `text`, oldest event first."""
    return pending_of_each_table(text, most)[:most]


def pending_of_each_table(text: str, most: int) -> list[Copy]:
    """Like `pending()`, but return up to `most` jobs of each table, so that a caller can leave tables out."""
    return [Copy(**row._asdict()) for row in stats_sql.PENDING.rows(**_search(text), most=most)]


def dead(text: str = "", most: int = MAX_COPIES) -> list[Copy]:
    """Return the dead-lettered handler jobs whose topic or handler path contains `text`, newest event first."""
    return [Copy(**row._asdict()) for row in stats_sql.DEAD.rows(**_search(text), most=most)]


def processed(text: str = "", most: int = MAX_COPIES) -> list[Copy]:
    """Return the archived handler jobs whose topic or handler path contains `text`, newest event first."""
    return [Copy(**row._asdict()) for row in stats_sql.PROCESSED.rows(**_search(text), most=most)]


def recent(places: Iterable[str], most: int) -> list[RecentEvent]:
    """Return the latest events that have a job in one of the `places` (see `Copy`), newest first."""
    rows = stats_sql.RECENT.rows(places=list(places), reach=MAX_SEARCHED_ROWS, most=MAX_RECENT_COPIES, events=most)
    return [RecentEvent(**row._asdict()) for row in rows]


def find_id(text: str) -> UUID | None:
    """
    Return the event id that a search text stands for, or None.

    The text is either the string that a stored event was published with as its `event_id`, or a UUID.
    """
    if not (text := text.strip()):
        return None
    id = id_from_text(text)
    if str(id) == text:  # The text is a UUID in its standard form.
        return id
    # Any text can be hashed to an id, so accept this one only if such an event exists.
    if copies(id, most=1) or claims_of(id, most=1):
        return id
    return parse_event_id(text)  # The text may still be a UUID in another form, such as in braces.


def copies(event: UUID, most: int = MAX_COPIES) -> list[Copy]:
    """Return the handler jobs of one event in any state, ordered by job id."""
    return copies_by_event([event], most)[event]


def copies_by_event(events: Iterable[UUID], most: int = MAX_COPIES) -> dict[UUID, list[Copy]]:
    """Return up to `most` handler jobs of each event, ordered by job id."""
    event_copies: dict[UUID, list[Copy]] = {event: [] for event in events}
    if event_copies:
        for row in stats_sql.COPIES.rows(events=list(event_copies), most=most):
            event_copies[row.event_id].append(Copy(**row._asdict()))
    return event_copies


def subscriptions(text: str = "", most: int = MAX_SUBSCRIPTIONS) -> list[SubscriptionStats]:
    """
    Return up to `most` subscriptions, ordered by handler path.

    `text` selects the subscriptions whose pattern or handler path contains it, or whose pattern matches it as a topic.
    """
    rows = stats_sql.SUBSCRIPTIONS.rows(text=text, named=named_handlers(text), reach=MAX_SEARCHED_ROWS, most=most)
    return [SubscriptionStats(**row._asdict()) for row in rows]


def missing_handlers(handlers: Iterable[str], workers: Iterable[UUID]) -> set[str]:
    """Return the names of the given handlers that the code of none of these workers declares."""
    rows = stats_sql.MISSING_HANDLERS.tuples(handlers=list(handlers), workers=list(workers))
    return {name for (name,) in rows}


def handled(topics: Iterable[str]) -> set[str]:
    """Return the given topics that currently match at least one subscription."""
    topic_list = list(topics)
    topic_lookups = [lookups(topic) for topic in topic_list]
    rows = stats_sql.HANDLED.tuples(
        topics=topic_list,
        prefixes=[prefixes for prefixes, _ in topic_lookups],
        suffixes=[suffixes for _, suffixes in topic_lookups],
    )
    return {topic for (topic,) in rows}


# --- Event claims and event counts --------------------------------------------------------------------------

MAX_CLAIMS: Final = 50
MAX_TOPICS: Final = 50


@dataclass(frozen=True, slots=True, kw_only=True)
class Counters:
    """
    The numbers of event claims in each state, of skipped duplicates, and of events that matched no handler.

    `running` and `silent` claims are both pending. The lease of a `running` claim is valid, and that of a `silent` claim
    has expired because its worker stopped renewing it. `unrouted` covers the topics published within `ARCHIVE_RETENTION`.
    """

    running: Count
    silent: Count
    completed: Count
    skipped: list[Skipped]
    unrouted: Count


@dataclass(frozen=True, slots=True, kw_only=True)
class ClaimStats:
    """
    An event claim: the record that a handler is handling, or has handled, an event. `message_id` is its job's id.

    For a pending claim, `processed_at` is the last heartbeat, `leased_until` is the end of the lease, and `silent` is True
    if that lease has expired. `topic` is None if neither the claim nor its running job has one.
    """

    event_id: UUID
    handler: str
    topic: str | None
    message_id: int
    delivery: int
    claimed_at: datetime
    processed_at: datetime
    completed_at: datetime | None
    leased_until: datetime | None
    silent: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Skipped:
    """The number of handler jobs that were skipped as duplicates for one reason, and the time of the latest skip."""

    reason: str
    number: Count
    last_at: datetime | None


@dataclass(frozen=True, slots=True, kw_only=True)
class UnroutedTopic:
    """The number of events with one topic that matched no handler, and the time of the latest one."""

    topic: str
    number: Count
    last_at: datetime


def counters() -> Counters:
    """Count the event claims, the skipped duplicates and the events without a handler, using one query."""
    row = stats_sql.COUNTERS.row(limit=MAX_COUNT, lease=lease_interval())
    # The row has parallel arrays with one element per reason. An amount is the sum of at most `MAX_COUNT` + 1 rows.
    by_reason = zip(row.skip_reasons, row.skip_amounts, row.skip_rows, row.skip_last_at, strict=True)
    skipped = [
        Skipped(reason=reason, number=Count(amount, more=rows_read > MAX_COUNT), last_at=last_at)
        for reason, amount, rows_read, last_at in by_reason
    ]
    # If counting stopped at the limit, `running` and `silent` are both lower bounds: an unread pending claim may be either.
    is_lower_bound = row.pending > MAX_COUNT
    return Counters(
        running=Count.capped(row.pending - row.silent, MAX_COUNT, more=is_lower_bound),
        silent=Count.capped(row.silent, MAX_COUNT, more=is_lower_bound),
        completed=Count.capped(row.completed, MAX_COUNT),
        unrouted=Count(row.unrouted, more=row.unrouted_rows > MAX_COUNT),
        skipped=skipped,
    )


def claims(text: str = "", most: int = MAX_CLAIMS) -> list[ClaimStats]:
    """Return the event claims whose handler path contains `text`: pending ones first, then the latest completed."""
    rows = stats_sql.CLAIMS.rows(**_search(text), most=most, lease=lease_interval())
    return _claims(rows)


def claims_of(event: UUID, most: int = MAX_CLAIMS) -> list[ClaimStats]:
    """Return the event claims of all handlers for one event, ordered by handler path."""
    return _claims(stats_sql.OF_EVENT.rows(event=event, most=most, lease=lease_interval()))


def unrouted(text: str = "", most: int = MAX_TOPICS) -> list[UnroutedTopic]:
    """Return the topics that matched no handler and contain `text`, most recently published first."""
    return [
        UnroutedTopic(topic=row.topic, number=Count(row.amount, more=row.rows > MAX_COUNT), last_at=row.last_at)
        for row in stats_sql.UNROUTED.rows(text=text.lower(), limit=MAX_COUNT, most=most)
    ]


def _search(text: str) -> dict[str, Any]:
    return {"text": text.lower(), "named": named_handlers(text), "reach": MAX_SEARCHED_ROWS}


def named_handlers(text: str) -> list[str]:
    """Return the names of the handlers that have one, and whose dotted path contains `text`."""
    if not text:
        return []
    autodiscover(send_signal=False)
    handlers = declared_handlers.copy().values()
    return [handler.name for handler in handlers if handler.name and text.lower() in handler.path.lower()]


def _claims(rows: list[Any]) -> list[ClaimStats]:
    claims = []
    for row in rows:
        handler, topic = handler_and_topic(row.handler)
        claims.append(ClaimStats(**row._asdict() | {"handler": handler, "topic": topic or row.topic}))
    return claims
