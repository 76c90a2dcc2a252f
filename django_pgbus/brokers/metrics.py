"""Metrics for relays and inboxes. A relay is a consumer group, so its lag and dead letters are in the streams section."""

from __future__ import annotations

from typing import Final

from django_pgbus.brokers import stats
from django_pgbus.brokers.stats import InboxHealth
from django_pgbus.conf import get_settings
from django_pgbus.runtime.plugins.families import Metric, MetricKind, Readings, Section

INBOX_LABELS: Final = ("inbox",)

RELAY: Final = Metric(
    "pgbus_relay_info",
    "Always 1. Marks a consumer group as a relay; join it with the group's metrics on stream and group.",
    ("stream", "group", "broker"),
)
INBOX_GAUGES: Final = (
    Metric(
        "pgbus_inbox_up",
        "1 if a worker reads the inbox and can use its broker, otherwise 0.",
        INBOX_LABELS,
        value=lambda inbox: inbox.health is InboxHealth.READING,
    ),
    Metric(
        "pgbus_inbox_last_contact_age_seconds",
        "Time since the inbox's last recorded contact with its broker. An idle inbox records one every minute.",
        INBOX_LABELS,
        value=lambda inbox: inbox.contact_age,
    ),
    Metric(
        "pgbus_inbox_pending_messages",
        "Messages that waited at the broker for the inbox at its last contact.",
        INBOX_LABELS,
        value=lambda inbox: inbox.pending,
    ),
    Metric(
        "pgbus_inbox_dropped_messages",
        "Upper bound of the messages that the broker deleted unread, for a day after the inbox noticed the loss.",
        INBOX_LABELS,
        value=lambda inbox: inbox.dropped,
    ),
    Metric(
        "pgbus_inbox_broker_lost_data",
        "1 for a day after the inbox found that its broker had lost stored messages, otherwise 0.",
        INBOX_LABELS,
        value=lambda inbox: inbox.lost,
    ),
)
MESSAGES: Final = Metric(
    "pgbus_inbox_messages_total",
    "Messages that the inbox has received, by outcome: accepted, duplicate, rejected or dead.",
    ("inbox", "outcome"),
    MetricKind.COUNTER,
)


def read(readings: Readings) -> None:
    """Add this section's samples to a scrape. No broker is contacted."""
    for relay in readings.first(stats.declared_relays()):
        readings.set(RELAY, 1, relay.stream, relay.group, relay.broker)
    for inbox in readings.first(stats.inboxes()):
        readings.set_each(INBOX_GAUGES, inbox, inbox.name)
        readings.set(MESSAGES, inbox.accepted, inbox.name, "accepted")
        readings.set(MESSAGES, inbox.duplicates, inbox.name, "duplicate")
        readings.set(MESSAGES, inbox.rejected, inbox.name, "rejected")
        readings.set(MESSAGES, inbox.dead_lettered, inbox.name, "dead")


SECTIONS: Final = (
    Section(
        name="brokers",
        title="Relays and inboxes",
        metrics=(RELAY, *INBOX_GAUGES, MESSAGES),
        read=read,
        is_configured=lambda: bool(get_settings().BROKERS),
    ),
)
