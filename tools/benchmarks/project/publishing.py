"""The events of the `disk` benchmark."""

from __future__ import annotations

import time

from django_pgbus import publish_many
from django_pgbus.events import subscriptions
from tools.benchmarks.payload import ARGUMENTS
from tools.benchmarks.project import driver, event_handlers

CHUNK = 500
assert driver  # has set Django up


def fill(count: int, idempotent: int) -> float:
    """Publish so many events to one handler and return how many seconds it took."""
    subscriptions.declare(event_handlers.declared())
    topic = "drain.once" if idempotent else "drain.plain"
    began = time.perf_counter()
    for start in range(0, count, CHUNK):
        publish_many([(topic, ARGUMENTS)] * min(CHUNK, count - start))
    return time.perf_counter() - began
