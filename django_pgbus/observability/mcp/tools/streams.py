"""
The MCP tools that describe streams, the lag of their consumer groups, and what blocks each group.

Sensitive values are always masked. A whole payload is redacted, unless the caller asks for it and the server allows it.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Final

from pydantic import Field

from django_pgbus.observability.mcp import inputs, output, payloads
from django_pgbus.observability.mcp.output import Refused
from django_pgbus.operations.reporting import job_status
from django_pgbus.operations.reporting.formatting import as_json
from django_pgbus.operations.reporting.job_status import SystemSnapshot
from django_pgbus.operations.reporting.masking import MAX_PREVIEWED_BYTES
from django_pgbus.operations.reporting.streams import (
    HALT_REASON_TEXTS,
    STATUS_LABELS,
    explain_blockers,
    is_followed,
    masked_entry,
    sensitive_keys,
    status_of,
    why_hidden,
)
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams import stats
from django_pgbus.streams.consumers import consumer_of
from django_pgbus.streams.stats import FailedEntrySummary, GroupState, StreamState

NOT_STARTED: Final = "not started: the group gets a cursor when its first worker starts"
MAX_LISTED_LEASES: Final = 20
MAX_LISTED_FAILED_ENTRIES: Final = 20


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupInfo:
    """
    One consumer group. It has finished the entries up to position `committed` and claimed those up to `claimed`.

    `standing` is the group's status. `lag` is the number of positions between `committed` and the stream's head, and
    `lag_seconds` is the age of the oldest unfinished entry. `holds` lists what blocks the group, lowest position first.
    `followed` is true if a running worker consumes for this group. The `backoff_` fields are set while the group waits
    because its handler raised TryLater or cannot run for now: since when, the time of the next try, and the reason.
    """

    name: str
    handler: str
    standing: str
    lag: int
    lag_seconds: float | None
    claimed: int
    committed: int
    paused_at: datetime | None
    backoff_since: datetime | None
    backoff_until: datetime | None
    backoff_reason: str | None
    followed: bool
    in_order_of_a_key: bool
    routes_into_queues: bool
    leases: Count
    retrying: Count
    running: Count
    dead_letters: Count
    holds: list[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamInfo:
    """
    One stream.

    `head` is the highest position assigned so far, and `oldest` the lowest position still stored. `entries` is an
    estimate.
    """

    name: str
    head: int
    oldest: int | None
    oldest_seconds: float | None
    entries: int
    bytes: int
    partitions: Count
    retention_seconds: float | None
    groups: list[GroupInfo]
    more_groups: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Streams:
    """Streams, ordered by name. `more` is true if the list was truncated."""

    streams: list[StreamInfo]
    more: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class RangeInfo:
    """
    A range of stream positions that a worker has claimed, from `low` (exclusive) to `high` (inclusive).

    If `lapsed` is true, the lease has expired or was handed back, and any worker may claim the range.
    """

    group: str
    low: int
    high: int
    worker: str
    claimed_at: datetime
    until: datetime
    lapsed: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedEntryInfo:
    """
    A stream entry that failed, is snoozed until `due_at`, or waits for an earlier entry with the same key.

    `status` is `ready`, `running` or `dead`. With `halts_key`, the later entries of a dead letter's key wait until it is
    retried or discarded. `payload` and `traceback` are redacted unless the caller asked for them and the server allows it.
    """

    id: int
    group: str
    position: int
    status: str
    attempts: int
    due_at: datetime
    failed_at: datetime | None
    key: str
    halts_key: bool
    exception: str
    payload: str
    traceback: str


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamDetails:
    """
    One stream with its claimed ranges and its failed entries (dead letters first).

    `kept_for` names the groups that keep old entries from being deleted. `redaction` explains why payloads are hidden.
    """

    stream: StreamInfo
    leases: list[RangeInfo]
    failed: list[FailedEntryInfo]
    kept_for: list[str]
    redaction: str


def pgbus_streams(
    text: Annotated[
        inputs.Text, Field(description="Only streams whose name contains this string. Empty for all.")
    ] = "",
    limit: Annotated[int, Field(ge=1, le=stats.MAX_STREAMS, description="The maximum number of results.")] = 20,
) -> Streams:
    """List streams with their head position, size and age, and for each consumer group its lag and what blocks it."""
    # The extra stream shows whether there are more.
    streams = stats.overview(min(limit + 1, stats.MAX_STREAMS), text)
    snapshot = job_status.read_snapshot()
    return Streams(streams=[_stream(stream, snapshot) for stream in streams[:limit]], more=len(streams) > limit)


def pgbus_stream(
    name: Annotated[inputs.Text, Field(description="The name of a stream.", min_length=1)],
    *,
    include_payload: inputs.IncludePayload = False,
) -> StreamDetails:
    """Describe one stream: its consumer groups, claimed ranges, failed entries, and what blocks a group or retention."""
    stream = stats.named(name)
    if stream is None:
        raise Refused("There is no stream with this name. Use pgbus_streams to list the streams.")
    snapshot = job_status.read_snapshot()
    groups_by_id = {group.id: group for group in stream.groups}
    show_payload = payloads.may_show(include_payload)
    hidden_because = why_hidden(stream)
    return StreamDetails(
        stream=_stream(stream, snapshot),
        leases=[
            RangeInfo(
                group=output.safe_name(groups_by_id[lease.group_id].name),
                low=lease.low,
                high=lease.high,
                worker=output.safe_name(snapshot.name_of(lease.worker)),
                claimed_at=output.utc(lease.claimed_at),
                until=output.utc(lease.until),
                lapsed=lease.expired,
            )
            for lease in stats.leases(groups_by_id, MAX_LISTED_LEASES)
        ],
        failed=[
            _failed_entry(
                stream, failed, groups_by_id[failed.group_id], show_payload=show_payload, is_hidden=bool(hidden_because)
            )
            for failed in stats.exceptions(groups_by_id, MAX_LISTED_FAILED_ENTRIES)
        ],
        kept_for=[
            f"Group {output.safe_name(pin.group)} has not handled entries that are past their retention: "
            f"{pin.partitions:,} partitions with about {pin.entries:,} entries are kept for it."
            for pin in stats.pins(stream, stats.partitions(stream))
        ],
        redaction=payloads.why_redacted(include_payload) or output.safe_text(hidden_because),
    )


def _stream(stream: StreamState, snapshot: SystemSnapshot) -> StreamInfo:
    return StreamInfo(
        name=output.safe_name(stream.name),
        head=stream.head,
        oldest=stream.oldest,
        oldest_seconds=output.rounded(stream.oldest_seconds),
        entries=stream.entries,
        bytes=stream.bytes,
        partitions=stream.partitions,
        retention_seconds=stream.retention.total_seconds() if stream.retention else None,
        groups=[_group(stream, group, snapshot) for group in stream.groups],
        more_groups=stream.more_groups,
    )


def _group(stream: StreamState, group: GroupState, snapshot: SystemSnapshot) -> GroupInfo:
    followed = is_followed(stream, group, snapshot.workers)
    backoff = group.backoff
    return GroupInfo(
        name=output.safe_name(group.name),
        handler=output.safe_name(group.handler),
        standing=_standing(group, followed=followed),
        lag=group.lag,
        lag_seconds=output.rounded(group.lag_seconds),
        claimed=group.claimed,
        committed=group.committed,
        paused_at=output.utc_or_none(group.paused_at),
        backoff_since=output.utc_or_none(backoff.since) if backoff else None,
        backoff_until=output.utc_or_none(backoff.until) if backoff else None,
        backoff_reason=output.safe_text(backoff.reason) if backoff else None,
        followed=followed,
        in_order_of_a_key=group.keyed,
        routes_into_queues=group.routes,
        leases=group.leases,
        retrying=group.ready,  # These three count the entries that are retried one by one.
        running=group.running,
        dead_letters=group.dead,
        holds=holds(group, snapshot),
    )


def _standing(group: GroupState, *, followed: bool) -> str:
    if not group.has_cursor:
        return NOT_STARTED
    _kind, label, _explanation = STATUS_LABELS[status_of(group, followed=followed)]
    return str(label)


def _failed_entry(
    stream: StreamState, failed: FailedEntrySummary, group: GroupState, *, show_payload: bool, is_hidden: bool
) -> FailedEntryInfo:
    """
    Convert a failed stream entry to its MCP response. Its payload and traceback are redacted unless `show_payload`.

    `is_hidden` masks the whole payload, as when a handler cannot be imported and so its sensitive keys are unknown.
    """
    sensitive_names = sensitive_keys(stream.name)
    stored_payload = None
    # `failed` is only a summary, and the payload is read through the entry's full row. That row is missing if the entry
    # has been deleted since it was listed.
    details = stats.failed(stream.id, [failed.id], limit=1) if show_payload else []
    if details:
        failed = details[0]
        stored_payload = stats.content(stream.id, details[0]).payload
    elif failed.key and stream.has_log:
        # The entry's key is shown even if the payload is not, and may contain one of the payload's sensitive values.
        # Read the payload from the stream's table (its log), only to learn which values to mask in the key.
        stored_payload = stats.payloads(stream.id, [failed.id], MAX_PREVIEWED_BYTES).get(failed.id)
    consumer = consumer_of(stream.name, group.name, group.handler)
    failed, masked_payload = masked_entry(failed, consumer, stored_payload, sensitive_names)

    if not show_payload:
        payload = payloads.REDACTED
    elif stored_payload is None:
        payload = ""
    else:
        payload = output.safe_text(as_json(payloads.MASK if is_hidden else masked_payload))
    return FailedEntryInfo(
        id=failed.id,
        group=output.safe_name(group.name),
        position=failed.position,
        status=failed.status,
        attempts=failed.attempts,
        due_at=output.utc(failed.due_at),
        failed_at=output.utc_or_none(failed.failed_at),
        key=output.safe_name(failed.key or ""),
        halts_key=failed.halts_key,
        exception=payloads.exception_class(failed.exception),
        payload=payload,
        traceback=payloads.text(failed.traceback, show=show_payload),
    )


def holds(group: GroupState, snapshot: SystemSnapshot) -> list[str]:
    """Return a sentence for each thing that holds a consumer group back, or one that says why the group is halted."""
    if group.halt_reason is not None:
        advice = "Stop the group's workers and run: manage.py pgbus_doctor --repair-cursor STREAM/GROUP"
        return [f"{HALT_REASON_TEXTS[group.halt_reason]} {advice}"]
    sentences = explain_blockers(group, snapshot, output.format_timestamp, output.age)
    return [output.safe_text(sentence) for sentence in sentences]
