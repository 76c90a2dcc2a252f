"""The metrics of events and idempotent handlers."""

from __future__ import annotations

from typing import Final

from django_pgbus.events import stats
from django_pgbus.runtime.plugins.families import Metric, MetricKind, Readings, Section

COPIES: Final = Metric(
    "pgbus_event_copies",
    "Jobs that deliver an event to a handler, by state: ready, running, delayed, parked or dead.",
    ("state",),
    bounded=True,
)


def read_events(readings: Readings) -> None:
    """Count the handler jobs by state. A count is a lower bound if its table has more than `stats.MAX_COUNT` of them."""
    counts = stats.counts()
    for state in ("ready", "running", "delayed", "parked", "dead"):
        readings.set(COPIES, getattr(counts, state), state)


CLAIMS: Final = Metric(
    "pgbus_event_claims",
    "Claims that handlers hold on events, by state: running, silent (the worker is unresponsive) or completed.",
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


def read_idempotency(readings: Readings) -> None:
    """Set all readings from one statement. EVENT_COUNT repeats the values of SKIPPED and UNROUTED under one name."""
    counts = stats.counters()
    for state in ("running", "silent", "completed"):
        readings.set(CLAIMS, getattr(counts, state), state)
    for skipped in counts.skipped:
        readings.set(SKIPPED, skipped.number, skipped.reason)
        readings.set(EVENT_COUNT, skipped.number, "skipped", skipped.reason)
    readings.set(UNROUTED, counts.unrouted)
    readings.set(EVENT_COUNT, counts.unrouted, "unrouted", "no_handler")


SECTIONS: Final = (
    Section(name="events", title="Events", metrics=(COPIES,), read=read_events),
    Section(
        name="idempotency",
        title="Idempotency claims and unhandled events",
        metrics=(CLAIMS, SKIPPED, UNROUTED, EVENT_COUNT),
        read=read_idempotency,
    ),
)
