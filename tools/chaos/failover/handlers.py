"""The event handlers and consumer groups of the failover scenario."""

from __future__ import annotations

from django_pgbus import Entry, Event, Stream, consume, subscribe
from tools.chaos.failover.tasks import write_effect

ledger = Stream("ledger")


@subscribe("orders.created", idempotent=True)
def handle_event(event: Event) -> None:
    write_effect(event.payload, "ran")


@subscribe("orders.created", transactional=True)
def commit_event(event: Event) -> None:
    write_effect(event.payload, "committed")


@consume("ledger", group="keyed", key=lambda entry: entry.payload[0])
def handle_entry(entry: Entry) -> None:
    write_effect(entry.payload, "ran")


@consume("ledger", group="transactional", batch_size=10, transactional=True)
def commit_entries(entries: list[Entry]) -> None:
    for entry in entries:
        write_effect(entry.payload, "committed")
