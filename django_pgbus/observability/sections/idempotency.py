"""
Metrics for idempotency claims, for handler jobs skipped as duplicates, and for events that matched no handler.

A claim is the record that keeps an idempotent handler from processing an event twice.
"""

from __future__ import annotations

from typing import Final

from django_pgbus.idempotency import stats
from django_pgbus.observability.families import Metric, MetricKind, Readings, Section

CLAIMS: Final = Metric(
    "pgbus_event_claims",
    "Claims that idempotent handlers hold on events, by state: running, silent (the worker is unresponsive) or "
    "completed.",
    ("state",),
    bounded=True,
)
SKIPPED: Final = Metric(
    "pgbus_events_skipped_total",
    "Event deliveries that were skipped as duplicates, by reason.",
    ("reason",),
    MetricKind.COUNTER,
    bounded=True,
)
UNROUTED: Final = Metric(
    "pgbus_events_unrouted",
    "Events published without a subscribed handler, for topics seen within ARCHIVE_RETENTION. Decreases when a "
    "topic's record is deleted.",
    bounded=True,
)
EVENT_COUNT: Final = Metric(
    "pgbus_event_count",
    "Events for which no handler ran. Status is `skipped` (with a reason), or `unrouted` if no handler was subscribed.",
    ("status", "reason"),
    bounded=True,
)


def read(readings: Readings) -> None:
    """Count the idempotency claims, the handler jobs skipped as duplicates, and the events that matched no handler."""
    counts = stats.counts()
    for state in ("running", "silent", "completed"):
        readings.set(CLAIMS, getattr(counts, state), state)
    by_reason, unrouted = stats.skipped_and_unrouted()
    for skipped in by_reason:
        readings.set(SKIPPED, skipped.number, skipped.reason)
        readings.set(EVENT_COUNT, skipped.number, "skipped", skipped.reason)
    readings.set(UNROUTED, unrouted)
    readings.set(EVENT_COUNT, unrouted, "unrouted", "no_handler")


SECTION: Final = Section(
    name="idempotency",
    title="Idempotency claims and unhandled events",
    metrics=(CLAIMS, SKIPPED, UNROUTED, EVENT_COUNT),
    read=read,
)
