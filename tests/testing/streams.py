"""Consumers for the tests of `consume_stream`. They are declared only while such a test runs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django.db import connection

from django_pgbus import Stream, consume, publish
from django_pgbus.models import QueueState
from tests.support.ranges import empty_registries

seen: list[Any] = []
broken: set[int] = set()  # the numbers of entries that fail


@contextmanager
def declared() -> Iterator[Stream]:
    """Declare this module's consumer groups, create their stream and yield it."""
    seen.clear()
    broken.clear()
    with empty_registries():
        helped = Stream("helped")
        helped.ensure()
        for group, func, options in (
            ("single", single, {"max_attempts": 2}),
            ("batch", batch, {"batch_size": 3}),
            ("sums", sums, {"batch_size": 3, "transactional": True}),
            ("keyed", keyed, {"key": lambda entry: entry.payload["n"] % 2}),
            ("routed", routed, {"route_to": lambda entry: "big" if entry.payload["n"] > 2 else None}),
            ("forgotten", forgets_to_await, {"route_to": "forgotten", "max_attempts": 1}),
            ("echo", echo, {}),
            ("spoils", spoils, {}),
        ):
            consume("helped", group=group, **options)(func)
        consume("helped-late", group="late", start="end")(late)
        yield helped


def note(name: str, entry: Any) -> None:
    seen.append((name, entry.payload["n"]))
    if entry.payload["n"] in broken:
        raise ConnectionError(f"{name} {entry.payload['n']}, attempt {entry.attempt}")


def single(entry: Any) -> None:
    note("single", entry)


def batch(entries: Any) -> None:
    seen.append(("batch", [entry.payload["n"] for entry in entries]))
    if any(entry.payload["n"] in broken for entry in entries):
        raise ConnectionError("batch")


def sums(entries: Any) -> None:
    for entry in entries:
        QueueState.objects.create(queue=f"helped-{entry.payload['n']}")
    for entry in entries:
        note("sums", entry)


async def keyed(entry: Any) -> None:
    seen.append(("keyed", entry.payload["n"], await QueueState.objects.acount()))
    if entry.payload["n"] in broken:
        raise ConnectionError("keyed")


def routed(entry: Any) -> None:
    note("routed", entry)
    publish("from.routed", entry.payload)


def forgets_to_await(entry: Any) -> Any:
    return keyed(entry)


def echo(entry: Any) -> None:
    """Append to the stream being consumed: 1 leads to 2 and then 3, and 99 repeats forever."""
    if entry.payload["n"] < 3 or entry.payload["n"] == 99:
        Stream("helped").append({"n": entry.payload["n"] + (entry.payload["n"] != 99)})


def spoils(entry: Any) -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT 1 / 0")


def late(entry: Any) -> None:
    note("late", entry)
