"""Helpers that create streams for a single test and inspect their tables."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from django_pgbus import Stream
from django_pgbus.models import ConsumerGroup, StreamLog
from django_pgbus.streams import logs, partitions, stream
from tests.support.factories import ConsumerGroupFactory, CursorFactory
from tests.support.sessions import execute


@pytest.fixture
def declared(db: None) -> Iterator[dict[str, stream.Declared]]:
    """Remove all existing streams and declarations, so that only those of the test exist."""
    before = dict(stream.streams)
    stream.streams.clear()
    StreamLog.objects.all().delete()
    logs.drop_orphaned_tables()
    yield stream.streams
    stream.streams.clear()
    stream.streams.update(before)
    logs.forget()


def made(name: str = "ledger", **options: Any) -> Stream:
    """Create a stream in the database and return it."""
    found = Stream(name, **options)
    found.ensure()
    return found


def numbers(log: Stream) -> list[int]:
    """Return the numbers of the stream's attached partitions."""
    return [found.number for found in partitions.attached(log.id())]


def tables(log: Stream | None = None) -> list[str]:
    """Return the table names of one stream, or of all streams."""
    of = r"\d+" if log is None else str(log.id())
    return [
        name
        for (name,) in execute(
            "SELECT relname FROM pg_class WHERE relname ~ %s AND relkind IN ('r', 'p') ORDER BY relname",
            [rf"^pgbus_stream_{of}(_p\d+)?$"],
        )
    ]


def payloads(log: Stream, after: int = 0) -> list[Any]:
    return [entry.payload for entry in log.read(after, 10_000)]


def age(log: Stream, seconds: float, upto: int = 1 << 40) -> None:
    """Move the timestamps of the entries up to position `upto` back by `seconds`."""
    execute(
        f"UPDATE pgbus_stream_{log.id()} SET appended_at = appended_at - make_interval(secs => %s) WHERE position <= %s",
        [seconds, upto],
    )


def group(log: Stream, name: str = "readers", committed: int | None = 0) -> ConsumerGroup:
    """Create a consumer group. It gets a cursor unless `committed` is None."""
    row = ConsumerGroupFactory(stream=StreamLog.objects.get(name=log.name), name=name, handler="h", cursor=None)
    if committed is not None:
        CursorFactory(group=row, claimed=committed, committed=committed, fence=1, epoch="e")
    return row
