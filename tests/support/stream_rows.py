"""Create and change real streams without leaving them declared."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from typing import Any

from django.db import connection

from django_pgbus import Stream
from django_pgbus.models import StreamLog
from django_pgbus.streams import logs
from django_pgbus.streams.stream import streams

HANDLER = "tests.admin.consumers.totals"
GONE_CONSUMER = "shop.consumers.renamed_last_week"
BEGAN = datetime(2025, 10, 26, tzinfo=UTC)  # Europe's clocks went back an hour later.


def a_stream(name: str = "ledger", entries: int = 0, **options: Any) -> StreamLog:
    """Create a stream with `entries` entries, replacing any stream of that name that `migrate` created."""
    StreamLog.objects.filter(name=name).delete()
    logs.forget(name)
    with undeclared(name):
        stream = Stream(name, **options)
        stream.ensure()
        if entries:
            stream.append_many([{"n": nth} for nth in range(1, entries + 1)])
    return StreamLog.objects.get(name=name)


def append(stream: StreamLog, *payloads: Any) -> None:
    with undeclared(stream.name):
        Stream(stream.name).append_many(list(payloads))


@contextmanager
def undeclared(name: str) -> Iterator[None]:
    """Discard any declaration of this stream made in the block, so that a later migrate or flush ignores it."""
    before = streams.pop(name, None)
    try:
        yield
    finally:
        streams.pop(name, None)
        if before is not None:
            streams[name] = before


def skip(stream: StreamLog, positions: int = 1) -> None:
    """Leave a gap of this many positions in the stream, as a rolled-back append does."""
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT nextval('pgbus_stream_{stream.pk}_position') FROM generate_series(1, {positions:d})")


def age(stream: StreamLog, by: timedelta, up_to: int = 1 << 40) -> None:
    """Move the timestamps of the entries up to position `up_to` into the past."""
    with connection.cursor() as cursor:
        cursor.execute(
            f"UPDATE pgbus_stream_{stream.pk} SET appended_at = statement_timestamp() - %s WHERE position <= %s",
            [by, up_to],
        )


def minute(number: float) -> datetime:
    return BEGAN + timedelta(minutes=number)


def a_timed_stream(entries: int, **options: Any) -> StreamLog:
    """Create the stream "ledger", whose entry at each position n was appended at `minute(n)`."""
    stream = a_stream(entries=entries, **options)
    on_log(stream, "UPDATE {log} SET appended_at = %s + position * interval '1 minute'", BEGAN)
    return stream


def on_log(stream: StreamLog, sql: str, *params: Any) -> None:
    """Run a statement in which `{log}` stands for the stream's table."""
    with connection.cursor() as cursor:
        cursor.execute(sql.format(log=f"pgbus_stream_{stream.pk}"), params)


def epoch(stream: StreamLog) -> str:
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT (SELECT system_identifier FROM pg_control_system()) || '/' || pg_relation_filenode(%s::regclass)",
            [f"pgbus_stream_{stream.pk}_position"],
        )
        return str(cursor.fetchone()[0])
