"""Work of each kind that holds a key, and returns while its call in a thread hangs."""

from __future__ import annotations

from django_pgbus import Stream, consume, subscribe
from tests.processes.support.returning.tasks import TIMEOUT_SECONDS, abandon_call

Stream("returning")


@subscribe("returning", idempotent=True, timeout=TIMEOUT_SECONDS)
async def handles_event(event):
    await abandon_call("event")


@consume("returning", group="returning", key=lambda entry: "key", timeout=TIMEOUT_SECONDS)
async def handles_entry(entry):
    await abandon_call("entry")
