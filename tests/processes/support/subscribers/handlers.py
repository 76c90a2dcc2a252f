"""Event handlers for real workers. They record their start and end, as the test tasks do."""

from __future__ import annotations

import asyncio
import os
import signal
from typing import Any

from django.db import connections

from django_pgbus import limits_concurrency, subscribe
from django_pgbus.worker.loops.heartbeat import HeartbeatLoop
from tests.processes.support.tasks import arecord, record, sleep, value_of


def at_once(exception: BaseException, event: Any) -> float:
    return 0.0


def heart_stands_still(self: HeartbeatLoop) -> float:
    return 3600.0


@subscribe("slow.sync", idempotent=True, backoff=at_once)
def slow(event: Any) -> None:
    """Sleep on the first run only. With `stops_the_heart` in the payload, also disable the heartbeat thread."""
    name, first = event.payload["name"], not value_of(event.payload["name"], "began")
    record(name, "began")
    if first and event.payload.get("stops_the_heart"):
        HeartbeatLoop.work = heart_stands_still  # type: ignore[method-assign]
    sleep(name, event.payload["seconds"] if first else 0)
    connections.close_all()
    record(name, "ended")


@subscribe("slow.async", idempotent=True, backoff=at_once)
async def aslow(event: Any) -> None:
    name = event.payload["name"]
    await arecord(name, "began")
    await asyncio.sleep(event.payload["seconds"])
    await arecord(name, "ended")


@subscribe("trips.#", "trips.*", "*.created.eu")
def trips(event: Any) -> None:
    record(f"trips {event.topic}", "ran")


@subscribe("trips.created", queue_name="mail_trips")
class Mail:
    def handle(self, event: Any) -> None:
        record(f"mail {event.topic}", "ran")


@limits_concurrency(to=1, key=lambda event: event.payload["key"])
@subscribe("limited", backoff=at_once)
def limited(event: Any) -> None:
    """With `dies` in the payload, kill the process on that many runs."""
    name = event.payload["name"]
    record(name, "began")
    if event.payload.get("dies") and value_of(name, "began") <= event.payload["dies"]:
        os.kill(os.getpid(), signal.SIGKILL)
    sleep(name, 0)
    record(name, "ended")


def not_subscribed(event: Any) -> None: ...
