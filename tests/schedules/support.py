"""Tasks and helpers for the tests of the scheduling engine."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from django_pgbus import current_slot, ensures_uniqueness, limits_concurrency, task
from django_pgbus.models import Message, Schedule
from django_pgbus.schedules import firing, registry, store
from django_pgbus.schedules.firing import Firer
from django_pgbus.schedules.missed import read_skips

HOURLY = "0 * * * *"


def at(hour, minute=0, second=0):
    """Return a time on a day that is later than any real clock."""
    return datetime(2127, 1, 1, hour, minute, second, tzinfo=UTC)


def fire(now=None, version=""):
    return Firer(version).fire(now)


def row(name="one"):
    return Schedule.objects.get(name=name)


def skips(name="one"):
    return [(skip.reason, skip.first, skip.last, skip.count) for skip in read_skips(row(name).skips)]


def queued_slots():
    """Return the slots of the jobs that are ready, oldest job first."""
    payloads = Message.objects.order_by("id").values_list("payload", flat=True)
    return [datetime.fromisoformat(payload.split('"')[3]) for payload in payloads]


class Clock:
    now = at(0, 30)


@pytest.fixture
def clock(monkeypatch):
    """Replace the clock from which new timings count. It starts at 00:30."""
    clock = Clock()
    monkeypatch.setattr(store, "database_now", lambda: clock.now)
    # Tests expect one call to fire all due schedules, even if the process stalls during it.
    monkeypatch.setattr(firing, "MAX_PLANNING_SECONDS", 60.0)
    return clock


@pytest.fixture
def empty_registry(monkeypatch):
    monkeypatch.setattr(registry.registry, "declarations", {})
    return registry.registry


def _slot():
    slot = current_slot()
    return slot and slot.isoformat()


@task
def plain(value=None):
    return _slot()


@task
def other(value=None):
    return _slot()


@task
async def asynchronous():
    return _slot()


@task(transactional=True)
def transactional():
    return _slot()


@task(max_attempts=2)
def failing():
    raise ValueError(_slot())


@task
def enqueues_another():
    plain.enqueue()


@ensures_uniqueness(key=lambda key: key, on_conflict="reject")
@task
def unique_reject(key):
    pass


@ensures_uniqueness(key=lambda key: key, on_conflict="discard")
@task
def unique_discard(key):
    pass


@ensures_uniqueness(key=lambda key: key, on_conflict="log")
@task
def unique_log(key):
    pass


@limits_concurrency(to=1, key=lambda key: key, on_conflict="block")
@task
def limited_block(key):
    return _slot()


@limits_concurrency(to=1, key=lambda key: key, on_conflict="discard")
@task
def limited_discard(key):
    pass


@limits_concurrency(to=1, key=lambda key: key, on_conflict="raise")
@task
def limited_raise(key):
    pass


KEY_ERRORS = {
    "value": ValueError("no key"),
    "exit": SystemExit(1),
    "unstorable text": ValueError("a\x00b\ud800"),
}
failing_keys = {}  # {argument: error}; tests fill it with monkeypatch


def _key(key, token=""):
    if key in failing_keys:
        raise failing_keys[key]
    if token:
        raise ValueError(f"Bad token {token}")
    return key


@ensures_uniqueness(key=_key)
@task(sensitive=["token"])
def fragile(key, token=""):
    pass
