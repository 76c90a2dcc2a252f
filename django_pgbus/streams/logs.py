"""
Create, find, check and drop logs. A log is the table that stores the entries of one stream.

The table is named `pgbus_stream_<id>`, after the id of the stream's row in pgbus_streams. It is partitioned by position
and has its own sequence. The row, the table and the sequence are created in one transaction. `faults()` checks the
properties of the table that the proof in docs/architecture/streams.md depends on.

A table is orphaned if it has no row in pgbus_streams. Django's `flush` leaves such tables behind, because it only
empties the tables of models. A parameter `stream` is a stream's id, and `size` its partition size.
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
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.sequences import advance
from django_pgbus.streams import logs_sql, partitions
from django_pgbus.streams.logs_sql import log_table
from django_pgbus.streams.partitions import run_ddl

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

    __slots__ = ("_partitions_end", "_partitions_read_at", "_position_seen_at", "position")

    def __init__(self) -> None:
        self.position = 0  # the last position that this process appended
        self._partitions_end = 0  # the first position from there on that has no committed partition

        # When each of the two was last updated, by time.monotonic().
        self._position_seen_at = float("-inf")
        self._partitions_read_at = float("-inf")

    def record_position(self, position: int) -> None:
        """Remember the stream position that an append in this process has just received."""
        self.position = position
        self._position_seen_at = time.monotonic()

    def is_enough(self, stream: int, size: int, entries: int) -> bool:
        """
        Return whether partitions certainly exist for `entries` more entries, so that the append needs no savepoint.

        Queries the catalog at most once a second.
        """
        # Other processes append too, so an old position says nothing about where the stream ends.
        now = time.monotonic()
        if now - self._position_seen_at > POSITION_TTL_SECONDS:
            return False

        # Demand a wide margin for what other processes have appended meanwhile.
        needed = MIN_HEADROOM_POSITIONS + entries

        # If the known partitions fall short of it, see whether more have been created.
        is_short = self._partitions_end - self.position < needed
        if is_short and now - self._partitions_read_at > CATALOG_INTERVAL_SECONDS:
            self._partitions_read_at = now
            self._partitions_end = self._read_partitions_end(stream, size)

        return self._partitions_end - self.position >= needed

    def _read_partitions_end(self, stream: int, size: int) -> int:
        """Return where the unbroken run of committed partitions ends that begins with the last appended position."""
        # Ignore partitions created by a running transaction, including our own: it may still roll back.
        committed_numbers = {row.number for row in partitions.attached(stream) if row.is_committed}

        number = self.position // size
        while number in committed_numbers:
            number += 1
        return number * size


# --- Create, find, check and drop logs ----------------------------------------------------------------------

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
# In tests, this maps the same keys to the atomic block of the `TestCase` that last looked the stream up.
_test_blocks: dict[tuple[str, str], object] = {}


def find(name: str) -> StreamTable:
    """
    Return the `StreamTable` that identifies a stream's table, or raise StreamDoesNotExist.

    The result is cached for a few seconds, unless the current transaction created the stream.
    """
    key = (database(), name)
    if is_test_run():
        _forget_earlier_test(key)

    log, cached_until = _known.get(key, (None, 0.0))
    if log is not None and time.monotonic() < cached_until:
        return log

    row = logs_sql.FIND.row(name=name)
    if row is None or not row.has_log:  # The stream has no row, or no table.
        _known.pop(key, None)
        raise does_not_exist(name)

    # Keep the expired object if it is still the same stream, so that its `headroom` is not lost.
    if log is None or log.id != row.id:
        log = StreamTable(id=row.id, name=name, partition_size=row.partition_size)

    # Do not cache a stream that the current transaction has created, because it may still be rolled back.
    if row.is_committed:
        _known[key] = (log, time.monotonic() + CACHE_SECONDS)
    return log


def _forget_earlier_test(key: tuple[str, str]) -> None:
    """Drop what another test has cached, because its table or partitions may be gone."""
    from django_pgbus.runtime.isolation import between_tests

    # A `TransactionTestCase` may have flushed the database without a signal. A cached stream is returned without a query,
    # so run the check for such a flush explicitly.
    between_tests.catch_up()

    # Each test of a `TestCase` has its own atomic block, so another block means that the earlier one was rolled back.
    test_block = between_tests.current_test_block()
    if test_block is not _test_blocks.get(key):
        _test_blocks[key] = test_block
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
    """Suggest a Python variable for a stream: `shop_orders` for "shop.orders", or `log` for a name such as "2024"."""
    with_underscores = "".join(character if character.isalnum() else "_" for character in name)
    variable = with_underscores.strip("_").lower()
    return variable if variable.isidentifier() else "log"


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
    existing = logs_sql.FIND.row(name=name)
    if existing is not None and existing.has_log:
        return False

    def transition() -> bool:
        with transaction.atomic(using=database()), idle_timeout():
            # The id names the table, so the new stream must not get the id of a table that `flush` has left behind.
            _skip_ids(logs_sql.ORPHANED_TABLES.rows())

            row = logs_sql.INSERT_STREAM.row(name=name, retention=retention, partition_size=partition_size)
            if row is None:  # The name has a row already.
                row = _lock_if_table_missing(name)
                if row is None:  # It has its table too, or was just deleted.
                    return False

            _create(row.id, name, row.partition_size)
            return True

    was_created = retrying(transition)
    if was_created:
        forget(name)
        signals.stream_created.send_robust(sender=None, stream=name)
    return was_created


def _lock_if_table_missing(name: str) -> Any:
    """
    Lock and return the row of a stream that has no table, as after `loaddata`.

    Return None if the stream has its table, or if its row has been deleted meanwhile.
    """
    row = logs_sql.FIND.row(name=name)
    if row is None or row.has_log:
        return None

    # Look again under the lock. Another process may have created the table while this one waited.
    logs_sql.LOCK_STREAM.row(stream=row.id)
    row = logs_sql.FIND.row(name=name)
    if row is None or row.has_log:
        return None
    return row


def set_retention(name: str, retention: timedelta | None) -> bool:
    """
    Set how long a stream keeps its entries (None means forever), and return whether the value changed.

    Locks: streams.
    """
    changed = bool(retrying(lambda: logs_sql.SET_RETENTION.execute(name=name, retention=retention)))
    if not changed:
        return False

    # A sweep may be deleting entries by the previous, shorter retention. Wait for it, so that none are deleted by that
    # value once the caller goes on.
    row = logs_sql.FIND.row(name=name)
    if row is not None:
        partitions.block_retention(row.id)
    return True


def drop(stream: int) -> None:
    """
    Drop the table of a stream with all its entries. This cannot be undone.

    `stream` is the id of the stream's `StreamLog` row. Delete that row in the same transaction.
    """
    # Attached partitions are dropped with their parent, but detached ones must be named.
    detached_rows = logs_sql.DETACHED.rows(log=log_table(stream))
    detached_tables = [partitions.partition(stream, row.number) for row in detached_rows]
    _drop([log_table(stream), *detached_tables])


def drop_orphaned_tables(wanted: Iterable[StreamSpec] = ()) -> int:
    """
    Drop the stream tables that no longer have a row in pgbus_streams, and return how many were dropped.

    If a table was never used, and its stream name and partition size match an item of `wanted`, it is reused for that
    stream instead of dropped. This speeds up tests, which flush the database often, because creating tables is slow.
    """
    orphans = logs_sql.ORPHANED_TABLES.rows()
    if not orphans:
        return 0

    # A table's comment records the name and partition size of the stream for which it was created.
    wanted_by_comment = {_comment(spec.name, spec.partition_size): spec for spec in wanted}

    with transaction.atomic(using=database()), idle_timeout():
        tables_to_drop = []
        for orphan in orphans:
            spec = wanted_by_comment.pop(orphan.comment, None)
            was_reused = spec is not None and _reuse_table(orphan.stream, spec)
            if not was_reused:
                tables_to_drop.append(orphan.table_name)
        if tables_to_drop:
            _drop(tables_to_drop)

        # Django's `flush` restarts the sequence of stream ids. Advance it past the old ids: another process may have
        # cached one, and would then use the table of a different stream.
        _skip_ids(orphans)

    forget()  # The cache of find() may still hold the ids of the old streams.
    return len(tables_to_drop)


def _skip_ids(orphaned_tables: list[Any]) -> None:
    """Keep new streams from getting the ids of these tables. Ids restart when pgbus_streams is flushed or recreated."""
    if orphaned_tables:
        id_sequence = logs_sql.ID_SEQUENCE.row().name
        highest_id = max(row.stream for row in orphaned_tables)
        advance(id_sequence, highest_id)


def faults(*streams: int) -> dict[str, list[str]]:
    """
    Check the table, sequence and triggers of the streams with these ids, or of all streams if none is given.

    Return a list of problem descriptions for each stream name. Healthy streams are omitted. Each problem can make
    groups skip entries or make appends fail.
    """
    stream_ids = list(streams) if streams else None  # None selects all streams.

    problems_by_name = {}
    for row in logs_sql.FAULTS.rows(streams=stream_ids):
        if problems := list(_faults(row)):
            problems_by_name[row.name] = problems
    return problems_by_name


def _faults(row: Any) -> Iterable[str]:
    """Yield a message for each problem in one stream's row from the FAULTS query."""
    table = log_table(row.id)
    if row.is_missing:
        yield f"The table {table} of the stream {row.name} is missing."
        return

    # `cache`, `increment` and `cycle` are the options of the sequence. All are None if it is missing.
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

    # The stream's table and each of its partitions need the trigger, because a program may insert into any of them.
    for name in row.tables_without_trigger:
        yield (
            f"The table {name} lacks the trigger {partitions.TRIGGER} (BEFORE INSERT, FOR EACH STATEMENT, ENABLE "
            "ALWAYS). Without it, a writer could get a position before its transaction id, and groups could skip its "
            "entry."
        )


def _create(stream: int, name: str, size: int) -> None:
    """Create a stream's table, its sequence, partition 0 and the spare partitions after it."""
    # The role that owns the tables of pgbus must own this one too, so its SECURITY DEFINER function creates it.
    if partitions.is_owned_by_other_role("pgbus_streams"):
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

    # The sequence needs CACHE 1, so that all sessions get their positions in one ascending order. The CHECK keeps
    # `appended_at` within the range of Python's datetime, and the comment lets drop_orphaned_tables() reuse the table.
    comment = sql.SQL("COMMENT ON TABLE {} IS {}").format(sql.Identifier(table), sql.Literal(_comment(name, size)))
    run_ddl(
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
    """
    Return the SQL for the unique index that a stream's table has instead of a primary key.

    `pg_restore --clean` cannot drop a primary key that partitions inherit.
    """
    # Logical replication identifies rows by the primary key, unless REPLICA IDENTITY names another index.
    return (
        f"CREATE UNIQUE INDEX {table}_pkey ON {table} (position)",
        f"ALTER TABLE {table} REPLICA IDENTITY USING INDEX {table}_pkey",
    )


def _reuse_table(stream: int, spec: StreamSpec) -> bool:
    """
    Give the orphaned table with this id to the stream that `spec` describes, and return whether that succeeded.

    It fails if the table was ever used, or if the stream's name or id has a row already.
    """
    if not logs_sql.IS_UNUSED.of(stream).row().is_unused:
        return False

    # The id names the table, so a row with the old id is all that it takes.
    return bool(logs_sql.INSERT_STREAM_WITH_ID.execute(id=stream, **asdict(spec)))


def _comment(name: str, size: int) -> str:
    """Return the comment on a stream's table, by which drop_orphaned_tables() recognises the table."""
    return f"Stream {name}, partitions of {size}"


def _drop(tables: Iterable[str]) -> None:
    """
    Drop these stream tables.

    They must be dropped in one statement, because a detached partition's column default uses its parent's sequence.
    """
    run_ddl([f"DROP TABLE IF EXISTS {', '.join(tables)}"])


def _forget_all(*, setting: str, **kwargs: object) -> None:
    """Clear the cache of find() when a test overrides a setting that selects the database."""
    if setting in {"PGBUS", "DATABASE_ROUTERS", "DATABASES"}:
        forget()


setting_changed.connect(_forget_all, dispatch_uid="pgbus.streams")
