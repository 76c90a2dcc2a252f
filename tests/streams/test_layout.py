"""The tables that an older release created are converted so that `pg_restore --clean` can drop them."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from django.db import IntegrityError, transaction

from django_pgbus.doctor import streams as doctor
from django_pgbus.streams import apps, layout, partitions, sweeps
from django_pgbus.streams.logs_sql import log_table
from tests.streams.producing import append, log_of
from tests.support.queueing import COMMITTED
from tests.support.ranges import a_stream, empty_registries
from tests.support.sessions import execute, sessions

pytestmark = COMMITTED


@pytest.fixture
def older() -> Iterator:
    """Yield a stream with three entries and a primary key."""
    with empty_registries():
        stream = a_stream(entries=3, partition_size=10)
        log = log_table(stream.id())
        execute(f"DROP INDEX {log}_pkey")
        execute(f"ALTER TABLE {log} ADD PRIMARY KEY (position)")
        for table in (log, *(partitions.partition(stream.id(), number) for number in range(3))):
            execute(f"ALTER TABLE {table} REPLICA IDENTITY DEFAULT")
        assert layout.outdated() == [stream.id()]
        yield stream


def assert_converted(stream):
    log = log_table(stream.id())
    assert layout.outdated() == []
    indexes = "SELECT indisvalid AND indisreplident FROM pg_index JOIN pg_partition_tree(%s) ON relid = indrelid"
    assert execute(indexes, [log]) == [(True,)] * 4
    assert log_of(stream)[:3] == [1, 2, 3]
    with pytest.raises(IntegrityError):
        execute(f"INSERT INTO {log} (position, payload) VALUES (1, '1')")


def test_the_sweep_converts_a_small_stream_once_it_is_not_in_use(older):
    with sessions() as producer:
        producer.open()
        producer.do(append, older)
        assert sweeps.update_older_streams() == 0
        producer.commit()
    assert sweeps.update_older_streams() == 1
    assert_converted(older)


def test_a_large_stream_is_indexed_before_it_is_locked(older, monkeypatch):
    monkeypatch.setattr(layout, "MAX_LOCKED_BYTES", 0)
    assert sweeps.update_older_streams() == 0
    layout.build_index(older.id())
    file = ("SELECT pg_relation_filenode(%s)", [partitions.index(older.id(), 0)])
    before = execute(*file)
    with transaction.atomic():
        assert layout.convert(older.id())
    assert execute(*file) == before
    assert_converted(older)


@pytest.mark.parametrize("limit", [0, layout.MAX_LOCKED_BYTES])
def test_migrate_replaces_the_index_of_an_interrupted_build(older, monkeypatch, limit):
    monkeypatch.setattr(layout, "MAX_LOCKED_BYTES", limit)
    with pytest.raises(IntegrityError):
        execute(
            f"CREATE UNIQUE INDEX CONCURRENTLY {partitions.index(older.id(), 0)} "
            f"ON {partitions.partition(older.id(), 0)} ((position * 0))"
        )
    apps.after_migrate("default", is_flush=False)
    assert_converted(older)


def test_a_key_that_the_project_refers_to_is_kept_and_reported(older):
    execute(f"CREATE TABLE receipts (entry bigint REFERENCES {log_table(older.id())})")
    try:
        apps.after_migrate("default", is_flush=False)
        assert [finding for finding in doctor.check() if "pg_restore" in str(finding)]
    finally:
        execute("DROP TABLE receipts")
    assert layout.outdated() == [older.id()]
