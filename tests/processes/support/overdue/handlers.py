"""Handlers that hold a key, and fail while an asyncio task of theirs goes on making calls in threads."""

from __future__ import annotations

from django_pgbus import Stream, consume, subscribe
from tests.processes.support.overdue.tasks import TIMEOUT_SECONDS, fail_beside_reader

Stream("overdue")


@subscribe("overdue", idempotent=True, timeout=TIMEOUT_SECONDS, max_attempts=1)
async def handles_event(event):
    await fail_beside_reader("event")


@consume("overdue", group="overdue", key=lambda entry: "key", timeout=TIMEOUT_SECONDS, max_attempts=1)
async def handles_entry(entry):
    await fail_beside_reader("entry")
