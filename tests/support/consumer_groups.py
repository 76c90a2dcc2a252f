"""Run consumer groups in a worker, and read their state."""

from __future__ import annotations

from typing import Any

import pytest
from django.contrib.auth.models import Group

from django_pgbus import Entry
from django_pgbus.models import Cursor, EntryException, RangeLease
from django_pgbus.runtime.execution import runnable
from django_pgbus.streams import logs
from tests.support.ranges import empty_registries
from tests.support.running import run_burst

COMMITTED_WITH_AUTH = [
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus", "django.contrib.auth"]),
]
ALL_STREAMS: dict[str, Any] = {"streams": ("*",), "poll": 0.05}


@pytest.fixture
def _only_declared_groups():
    with empty_registries():
        logs.forget()
        runnable.forget()
        yield
        runnable.forget()
        logs.forget()


def run_consumer_groups() -> int | None:
    """Run a worker until all consumer groups have caught up, and return its exit code."""
    return run_burst(**ALL_STREAMS)


def at_once(exception: BaseException, entry: Entry) -> float:
    """A `backoff` function that retries without a delay."""
    return 0.0


def by_account(entry: Entry) -> Any:
    return entry.payload["account"]


def as_module_level(function: Any) -> Any:
    """Return a function as if it stood at the top level of its module."""
    function.__qualname__ = function.__name__
    return function


def numbers(entries: Any) -> list[int]:
    return [entry.payload["n"] for entry in entries]


def failed(**which: Any) -> list[EntryException]:
    return list(EntryException.objects.filter(**which).order_by("position"))


def cursor() -> tuple[int, int]:
    found = Cursor.objects.get()
    return found.claimed, found.committed


def all_done(upto: int) -> None:
    """Assert that the cursor is at `upto`, and that no range or retry entry is left."""
    assert cursor() == (upto, upto)
    assert not RangeLease.objects.exists()
    assert not failed()


def effects() -> list[int]:
    """Return the numbers that handlers have stored. Rows of the auth app's `Group` stand for a project's own data."""
    return sorted(int(name) for name in Group.objects.values_list("name", flat=True))
