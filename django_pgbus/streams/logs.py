"""
Create, find, check and drop logs. A log is the table that stores the entries of one stream.

The table is named `pgbus_stream_<id>`, after the id of the stream's row in pgbus_streams. It is partitioned by position
and has its own sequence. The row, the table and the sequence are created in one transaction. `faults()` checks the
properties of the table that the proof in docs/architecture/streams.md depends on.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from datetime import timedelta
from typing import Any, Final

from django.core.signals import setting_changed
from django.db import connections, transaction
from psycopg import sql

from django_pgbus import signals
from django_pgbus.conf import database, is_test_run
from django_pgbus.exceptions import StreamDoesNotExist
from django_pgbus.postgres import retrying
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.postgres.sequences import advance
from django_pgbus.streams import logs_sql, partitions
from django_pgbus.streams.logs_sql import log_table
from django_pgbus.streams.partitions import run

# --- Decide whether an append can skip its savepoint, which only guards against a missing partition ---------

# An append skips its savepoint only if the existing partitions have room for this many more entries. An append that
# finds no partition fails, and aborts the caller's transaction unless it runs in a savepoint. A savepoint costs two
# round trips and an extra transaction id. We skip it if this process saw a position within the last 0.2 seconds and
# committed partitions cover the next million positions. To exhaust those, other processes would have to append five
# million entries per second, about a hundred times what PostgreSQL can insert.
MIN_HEADROOM_POSITIONS: Final = 1_000_000
# How long the position of this process's last append is trusted as an estimate of the end of the stream.
POSITION_TTL_SECONDS: Final = 0.2
# The minimum time between two catalog queries for the stream's partitions.
CATALOG_INTERVAL_SECONDS: Final = 1.0


class Headroom:
    """Tracks the last position that this process appended, and how far committed partitions reach beyond it."""

    __slots__ = ("_end", "_queried_at", "_seen_at", "position")

    def __init__(self) -> None:
        self.position = self._end = 0
        self._seen_at = self._queried_at = float("-inf")

    def record_position(self, position: int) -> None:
        """Remember the stream position that an append in this process has just received."""
        self.position = position
        self._seen_at = time.monotonic()

    def is_enough(self, stream: int, size: int, entries: int) -> bool:
        """
        Return whether partitions certainly exist for `entries` more entries.

        Queries the catalog at most once a second.
        """
        now = time.monotonic()
        if now - self._seen_at > POSITION_TTL_SECONDS:
            return False
        if (
            self._end - self.position < MIN_HEADROOM_POSITIONS + entries
            and now - self._queried_at > CATALOG_INTERVAL_SECONDS
        ):
            self._queried_at = now
            self._end = self._find_end(stream, size)
        return self._end - self.position >= MIN_HEADROOM_POSITIONS + entries

    def _find_end(self, stream: int, size: int) -> int:
        # Ignore partitions created by a running transaction, including our own: it may still roll back.
        committed = {found.number for found in partitions.attached(stream) if found.is_settled}
        number = self.position // size
        while number in committed:
            number += 1
        return number * size


# --- Create, find, check and drop logs ----------------------------------------------------------------------
# A log is the table that stores the entries of one stream.

PARTITION_SIZE: Final = 10_000_000  # The default number of stream positions in each partition.
# How long find() caches its result.
CACHE_SECONDS: Final = 5.0
# The constraint that keeps `appended_at` within the range of Python's datetime. Other programs may insert entries too,
# and an out-of-range timestamp would stop every group that reads it.
TIMESTAMP_CONSTRAINT: Final = "pgbus_appended_at_is_a_datetime"


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamTable:
    """Identifies the table of a stream, and tracks how far its partitions reach beyond the last append."""

    id: int
    name: str
    partition_size: int
    headroom: Headroom = field(default_factory=Headroom, compare=False)


# Maps (database alias, stream name) to the stream's `StreamTable` and the time at which the cached value expires. Values
# expire because a stream's row can be deleted while its table remains. An id is never reused for another stream.
_known: dict[tuple[str, str], tuple[StreamTable, float]] = {}
_test_blocks: dict[tuple[str, str], object] = {}  # in tests, the `TestCase` that last looked up each stream


def find(name: str) -> StreamTable:
    """
    Return the `StreamTable` that identifies a stream's table, or raise StreamDoesNotExist.

    The result is cached for a few seconds, unless the current transaction created the stream.
    """
    key = (database(), name)
    if is_test_run():
        _forget_earlier_test(key)
    log, until = _known.get(key, (None, 0.0))
    if log is not None and time.monotonic() < until:
        return log
    row = logs_sql.FIND.row(name=name)
    if row is None or not row.has_log:
        _known.pop(key, None)
        raise does_not_exist(name)
    if log is None or log.id != row.id:
        log = StreamTable(id=row.id, name=name, partition_size=row.partition_size)
    if row.is_settled:
        _known[key] = (log, time.monotonic() + CACHE_SECONDS)
    return log


def _forget_earlier_test(key: tuple[str, str]) -> None:
    """Drop what another test has cached, because its table or partitions may be gone."""
    from django_pgbus.isolation import between_tests

    between_tests.catch_up()
    if (block := between_tests.current_test_block()) is not _test_blocks.get(key):
        _test_blocks[key] = block
        _known.pop(key, None)


def forget(name: str | None = None) -> None:
    """Remove one stream from the cache of find(), or all streams if `name` is None."""
    if name is None:
        _known.clear()
    else:
        _known.pop((database(), name), None)


def does_not_exist(name: str) -> StreamDoesNotExist:
    """Return the error for a missing stream, with instructions for creating it."""
    return StreamDoesNotExist(
        f'There is no stream {name!r} in the database {database()!r}. Add `{_variable_name(name)} = Stream("{name}")` to '
        "`streams.py` or `handlers.py` in an installed app and run migrate, or call the stream's ensure() method."
    )


def _variable_name(name: str) -> str:
    plain = "".join(character if character.isalnum() else "_" for character in name).strip("_").lower()
    return plain if plain.isidentifier() else "log"


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamSpec:
    """The name and options of a stream to be created."""

    name: str
    retention: timedelta | None = None
    partition_size: int = PARTITION_SIZE


def ensure(name: str, *, retention: timedelta | None = None, partition_size: int = PARTITION_SIZE) -> bool:
    """
    Create a stream's row, table and first partitions if they are missing, and return whether anything was created.

    If two processes call this at once, one waits for the other and returns False. Runs in the caller's transaction if
    there is one, so a rollback undoes it. Locks: streams, if the row exists but the table does not.
    """
    found = logs_sql.FIND.row(name=name)
    if found is not None and found.has_log:
        return False

    def transition() -> bool:
        with transaction.atomic(using=database()), bounded():
            _skip_ids(logs_sql.ORPHANED_TABLES.rows())
            made = logs_sql.INSERT_STREAM.row(name=name, retention=retention, partition_size=partition_size)
            if made is None:
                found = logs_sql.FIND.row(name=name)
                if found is None or found.has_log:
                    return False
                logs_sql.LOCK_STREAM.row(stream=found.id)
                made = logs_sql.FIND.row(name=name)
                if made is None or made.has_log:
                    return False
            _create(made.id, name, made.partition_size)
            return True

    new = retrying(transition)
    if new:
        forget(name)
        signals.stream_created.send_robust(sender=None, stream=name)
    return new


def set_retention(name: str, retention: timedelta | None) -> bool:
    """
    Set how long a stream keeps its entries (None means forever), and return whether the value changed.

    Locks: streams.
    """
    changed = bool(retrying(lambda: logs_sql.SET_RETENTION.count(name=name, retention=retention)))
    if changed and (found := logs_sql.FIND.row(name=name)) is not None:
        partitions.keep_entries(found.id)
    return changed


def drop(stream: int) -> None:
    """
    Drop the table of a stream with all its entries. This cannot be undone.

    `stream` is the id of the stream's `StreamLog` row. Delete that row in the same transaction.
    """
    detached = [row.number for row in logs_sql.DETACHED.rows(log=log_table(stream))]
    _drop([log_table(stream), *(partitions.partition(stream, number) for number in detached)])


def drop_orphaned_tables(wanted: Iterable[StreamSpec] = ()) -> int:
    """
    Drop the stream tables that no longer have a row in pgbus_streams, and return how many were dropped.

    If a table was never used, and its stream name and partition size match an item of `wanted`, it is reused for that
    stream instead of dropped. This speeds up tests, which flush the database often, because creating tables is slow.
    """
    rows = logs_sql.ORPHANED_TABLES.rows()
    if not rows:
        return 0
    by_comment = {_comment(stream.name, stream.partition_size): stream for stream in wanted}
    with transaction.atomic(using=database()), bounded():
        tables = [row.table_name for row in rows if not _reuse_table(row, by_comment.pop(row.comment, None))]
        if tables:
            _drop(tables)
        # Django's `flush` restarts the sequence of stream ids. Advance it past the old ids: another process may have
        # cached one, and would then use the table of a different stream.
        _skip_ids(rows)
    forget()
    return len(tables)


def _skip_ids(orphaned_tables: list[Any]) -> None:
    """Keep new streams from getting the ids of these tables. Ids restart when pgbus_streams is flushed or recreated."""
    if orphaned_tables:
        advance(logs_sql.ID_SEQUENCE.row().name, max(row.stream for row in orphaned_tables))


def faults(*streams: int) -> dict[str, list[str]]:
    """
    Check the table, sequence and triggers of the streams with these ids, or of all streams if none is given.

    Return a list of problem descriptions for each stream name. Healthy streams are omitted. Each problem can make
    groups skip entries or make appends fail.
    """
    rows = logs_sql.FAULTS.rows(streams=list(streams) or None)
    return {row.name: found for row in rows if (found := list(_faults(row)))}


def _faults(row: Any) -> Iterable[str]:
    """Yield a message for each problem in one stream's row from the FAULTS query."""
    table = log_table(row.id)
    if row.is_missing:
        yield f"The table {table} of the stream {row.name} is missing."
        return
    if row.cache is None:
        yield f"The sequence {table}_position is missing."
    elif row.cache != 1:
        yield (
            f"The sequence {table}_position has CACHE {row.cache}, but must have CACHE 1. Sessions could reserve low "
            "positions and use them later, and groups would skip those entries."
        )
    if row.increment not in {None, 1}:
        yield f"The sequence {table}_position has INCREMENT {row.increment}, but must have INCREMENT 1."
    if row.cycle:
        yield f"The sequence {table}_position has CYCLE, so it could issue positions twice. Set NO CYCLE."
    for name in row.unwatched:
        yield (
            f"The table {name} lacks the trigger {partitions.TRIGGER} (BEFORE INSERT, FOR EACH STATEMENT, ENABLE "
            "ALWAYS). Without it, a writer could get a position before its transaction id, and groups could skip its "
            "entry."
        )


def _create(stream: int, name: str, size: int) -> None:
    if partitions.needs_functions("pgbus_streams"):
        logs_sql.CREATE_LOG.tuples(stream=stream)
    else:
        _create_table(stream, name, size)
    for number in range(partitions.SPARE_PARTITIONS + 1):
        partitions.attach(stream, size, number)


def _create_table(stream: int, name: str, size: int) -> None:
    """Create a stream's table, as the role that owns it. Keep this in sync with the SQL function pgbus_create_log."""
    table = log_table(stream)
    # An existing table with this id belongs to no stream: Django's `flush` restarts the ids but does not drop the tables.
    drop(stream)
    comment = sql.SQL("COMMENT ON TABLE {} IS {}").format(sql.Identifier(table), sql.Literal(_comment(name, size)))
    run(
        (
            f"CREATE SEQUENCE {table}_position AS bigint CACHE 1",
            f"""
            CREATE TABLE {table} (
                position bigint NOT NULL DEFAULT nextval('{table}_position'),
                appended_at timestamptz NOT NULL DEFAULT statement_timestamp(),
                payload json NOT NULL,
                CONSTRAINT {TIMESTAMP_CONSTRAINT} CHECK (
                    isfinite(appended_at)
                    AND appended_at >= '0001-01-02 00:00+00' AND appended_at < '9999-12-31 00:00+00'
                )
            ) PARTITION BY RANGE (position)
            """,
            f"ALTER SEQUENCE {table}_position OWNED BY {table}.position",
            *partitions.trigger_statements(table),
            *index_statements(table),
            comment.as_string(connections[database()].connection),
        )
    )


def index_statements(table: str) -> tuple[str, str]:
    """Return the SQL for the unique index that stands in for a stream's primary key. layout.py gives the reason."""
    return (
        f"CREATE UNIQUE INDEX {table}_pkey ON {table} (position)",
        f"ALTER TABLE {table} REPLICA IDENTITY USING INDEX {table}_pkey",
    )


def _reuse_table(row: Any, wanted: StreamSpec | None) -> bool:
    """Give a table that belongs to no stream to the `wanted` stream, if the table was never used. Return whether it was."""
    if wanted is None or not logs_sql.IS_UNUSED.of(row.stream).row().is_unused:
        return False
    return bool(logs_sql.INSERT_STREAM_WITH_ID.count(id=row.stream, **asdict(wanted)))


def _comment(name: str, size: int) -> str:
    return f"Stream {name}, partitions of {size}"


def _drop(tables: Iterable[str]) -> None:
    """
    Drop these stream tables.

    They must be dropped in one statement, because a detached partition's column default uses its parent's sequence.
    """
    run([f"DROP TABLE IF EXISTS {', '.join(tables)}"])


def _forget_all(*, setting: str, **kwargs: object) -> None:
    if setting in {"PGBUS", "DATABASE_ROUTERS", "DATABASES"}:
        forget()


setting_changed.connect(_forget_all, dispatch_uid="pgbus.streams")
