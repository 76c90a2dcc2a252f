"""
Read-only statistics about idempotency claims and event counts, for the admin, the metrics and the MCP tools.

Counting stops at `MAX_COUNT` rows, and the returned `Count` shows whether there are more. Each function runs a fixed number
of queries, regardless of the amount of data.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from uuid import UUID

from django_pgbus.conf import get_settings
from django_pgbus.idempotency import stats_sql
from django_pgbus.queues.stats import MAX_COUNT, Count

MAX_CLAIMS: Final = 50
MAX_TOPICS: Final = 50
MAX_SEARCHED_ROWS: Final = 10_000  # a text search reads at most this many rows


@dataclass(frozen=True, slots=True, kw_only=True)
class ClaimCounts:
    """
    The number of idempotency claims in each state.

    `running` and `silent` claims are both pending. The lease of a `running` claim is valid, and that of a `silent` claim
    has expired because its worker stopped renewing it.
    """

    running: Count
    silent: Count
    completed: Count


@dataclass(frozen=True, slots=True, kw_only=True)
class ClaimStats:
    """
    An idempotency claim: the record that a handler is handling, or has handled, an event. `message_id` is its job's id.

    For a pending claim, `leased_until` is the end of the lease, and `silent` is True if that lease has expired.
    """

    event_id: UUID
    handler: str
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


def counts() -> ClaimCounts:
    """Return the number of idempotency claims in each state."""
    row = stats_sql.COUNTS.row(limit=MAX_COUNT, lease=_lease())
    more = row.pending > MAX_COUNT
    return ClaimCounts(
        running=Count(min(row.pending - row.silent, MAX_COUNT), more),
        silent=Count(min(row.silent, MAX_COUNT), more),
        completed=Count(min(row.completed, MAX_COUNT), row.completed > MAX_COUNT),
    )


def claims(text: str = "", most: int = MAX_CLAIMS) -> list[ClaimStats]:
    """Return the idempotency claims whose handler path contains `text`: pending ones first, then the latest completed."""
    return _claims(stats_sql.CLAIMS.rows(text=text.lower(), reach=MAX_SEARCHED_ROWS, most=most, lease=_lease()))


def claims_of(event: UUID, most: int = MAX_CLAIMS) -> list[ClaimStats]:
    """Return the idempotency claims of all handlers for one event, ordered by handler path."""
    return _claims(stats_sql.OF_EVENT.rows(event=event, most=most, lease=_lease()))


def skipped() -> list[Skipped]:
    """Return, for each reason, how many jobs of idempotent handlers were skipped as duplicates."""
    return skipped_and_unrouted()[0]


def skipped_and_unrouted() -> tuple[list[Skipped], Count]:
    """Return `skipped()`, and how many events matched no handler among the topics published within `ARCHIVE_RETENTION`."""
    found = {
        row.reason: Skipped(reason=row.reason, number=Count(row.amount, row.rows > MAX_COUNT), last_at=row.last_at)
        for row in stats_sql.SKIPPED.rows(limit=MAX_COUNT)
    }
    unrouted = found.pop(None).number
    return list(found.values()), unrouted


def unrouted(text: str = "", most: int = MAX_TOPICS) -> list[UnroutedTopic]:
    """Return the topics that matched no handler and contain `text`, most recently published first."""
    return [
        UnroutedTopic(topic=row.topic, number=Count(row.amount, row.rows > MAX_COUNT), last_at=row.last_at)
        for row in stats_sql.UNROUTED.rows(text=text.lower(), limit=MAX_COUNT, most=most)
    ]


def _claims(rows: list[Any]) -> list[ClaimStats]:
    return [ClaimStats(**row._asdict()) for row in rows]


def _lease() -> str:
    return f"{get_settings().VISIBILITY_TIMEOUT} seconds"
