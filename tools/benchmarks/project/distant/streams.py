"""Handlers that insert one row for each item, as the tasks of the `options` benchmark do."""

from __future__ import annotations

from typing import Any

from django_pgbus import consume, subscribe
from tools.benchmarks.project.option_tasks import insert_row


@subscribe("idempotent_event", idempotent=True)
def handle_event(event: Any) -> None:
    insert_row(event.payload)


@consume("entry", group="rows")
@consume("transactional_entry", group="rows", transactional=True)
def handle_entry(entry: Any) -> None:
    insert_row(entry.payload)


@consume("transactional_batch", group="rows", transactional=True, batch_size=20)
def handle_batch(entries: list[Any]) -> None:
    for entry in entries:
        insert_row(entry.payload)
