"""Run consumer groups in a worker, and read their state."""

from __future__ import annotations

from typing import Any

import pytest
from django.contrib.auth.models import Group

from django_pgbus import Entry
from django_pgbus.execution import runnable
from django_pgbus.models import Cursor, EntryException, RangeLease
from django_pgbus.streams import logs
from tests.support.following import empty_registries
from tests.support.running import run_burst

COMMITTED_WITH_AUTH = [
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus", "django.contrib.auth"]),
]
FOLLOW: dict[str, Any] = {"streams": ("*",), "poll": 0.05}


@pytest.fixture(autouse=True)
def _only_these():
    with empty_registries():
        logs.forget()
        runnable.forget()
        yield
        runnable.forget()
        logs.forget()


def follow() -> int | None:
    """Let a worker follow everything until it has caught up."""
    return run_burst(**FOLLOW)


def at_once(exception: BaseException, entry: Entry) -> float:
    return 0.0


def by_account(entry: Entry) -> Any:
    return entry.payload["account"]


def top(function: Any) -> Any:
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
    """Nothing is open, and the cursor stands at the end."""
    assert cursor() == (upto, upto)
    assert not RangeLease.objects.exists()
    assert not failed()


def effects() -> list[int]:
    return sorted(int(name) for name in Group.objects.values_list("name", flat=True))
