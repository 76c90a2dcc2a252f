"""
Create the partitions of a stream's table before appends need them, and drop them when their retention has passed.

Partition k holds the positions from k * size up to, but not including, (k + 1) * size. A partition is created as a
standalone table and attached in the same transaction. This does not wait for readers or appends, and a crash leaves
nothing half created.

Dropping an attached partition would block every append, so a partition is detached first and then dropped. If the
process crashes between the two steps, the next sweep drops the detached table.

A role that does not own the table does all this through SECURITY DEFINER functions, which a migration creates.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from django.db import DatabaseError, connections, transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.postgres import retrying
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.postgres.pooler import is_pooled
from django_pgbus.postgres.retrying import sqlstate
from django_pgbus.postgres.statement import execute
from django_pgbus.postgres.tenants import outside_tenant
from django_pgbus.postgres.timeouts import set_lock_timeout
from django_pgbus.streams import logs_sql
from django_pgbus.streams.logs_sql import log_table

# How many partitions are created beyond the one that holds the stream's last position.
SPARE_PARTITIONS: Final = 2
# The most partitions that one call of drop_before() drops.
MAX_DROPS_PER_CALL: Final = 20
LOCK_TIMEOUT: Final = "2s"
# The lock timeout for statements that block appends while they wait. DETACH PARTITION CONCURRENTLY blocks nothing while it
# waits for other transactions. DETACH ... FINALIZE does block: it waits for old snapshots while holding a lock, and an
# append needs that lock to create a partition.
SHORT_LOCK_TIMEOUT: Final = "100ms"
# SQLSTATEs that mean another session has locked the table, is detaching one of its partitions, or has just done so.
BUSY_SQLSTATES: Final = frozenset({"55P03", "55000", "40P01", "42P01"})

TRIGGER: Final = "pgbus_take_transaction_id"  # A migration creates the trigger's function.


def partition(stream: int, number: int) -> str:
    """Return the name of a partition."""
    return f"{log_table(stream)}_p{number:d}"


def index(stream: int, number: int) -> str:
    """Return the name that PostgreSQL gives to the unique index of a partition."""
    return f"{partition(stream, number)}_position_idx"


def layout_statements(stream: int, number: int) -> Iterator[str]:
    """Yield the SQL for what a partition does not get from its parent. Keep this in sync with pgbus_attach_partition."""
    name = partition(stream, number)
    # Given as text, the sequence is no dependency. `pg_restore --clean` could otherwise not drop it while a partition exists
    # that is newer than the backup.
    yield f"ALTER TABLE {name} ALTER position SET DEFAULT nextval('{log_table(stream)}_position'::text)"
    # Logical replication needs an identity to publish the deletions of retention.
    if logs_sql.LACKS_IDENTITY.row(table=name, index=index(stream, number)).lacks_identity:
        yield f"ALTER TABLE {name} REPLICA IDENTITY USING INDEX {index(stream, number)}"


def trigger_statements(table: str) -> tuple[str, str]:
    """
    Return the SQL for the trigger that makes every insert take its transaction id before its position.

    Consumers rely on that order to tell when a missing position can no longer be committed. See
    docs/architecture/streams.md.
    """
    return (
        f"CREATE OR REPLACE TRIGGER {TRIGGER} BEFORE INSERT ON {table} FOR EACH STATEMENT EXECUTE FUNCTION {TRIGGER}()",
        f"ALTER TABLE {table} ENABLE ALWAYS TRIGGER {TRIGGER}",
    )


def run(statements: Iterable[str]) -> None:
    """Execute DDL statements one after another."""
    connection = connections[database()]
    with outside_tenant(connection), connection.cursor() as cursor:
        for statement in statements:
            execute(cursor, statement)


def needs_functions(table: str) -> bool:
    """Return whether another role owns the table, so that this role must alter it through SECURITY DEFINER functions."""
    return bool(logs_sql.NEEDS_FUNCTIONS.row(table=table).needs_functions)


def in_autocommit() -> bool:
    """Return whether the connection is in autocommit mode and outside any atomic() block."""
    connection = connections[database()]
    return not connection.in_atomic_block and connection.get_autocommit()


# --- creating -----------------------------------------------------------------------------------------------


def missing_spares(log: Any) -> list[int]:
    """Return the numbers of the upcoming partitions that a stream lacks, given its row from `PARTITION_HEADROOM`."""
    needed = range((log.head + 1) // log.partition_size, log.head // log.partition_size + SPARE_PARTITIONS + 1)
    return sorted(set(needed) - set(log.numbers))


def create_spare(stream: int, size: int) -> int:
    """
    Create the partition for the stream's next position and the two after it. Return how many were missing.

    Does nothing if another transaction has locked the stream's row. Locks: streams (skipping).
    """

    def transition() -> int:
        autocommit = in_autocommit()
        with transaction.atomic(using=database()), bounded():
            if autocommit:
                set_lock_timeout(LOCK_TIMEOUT)
            return _create_missing(logs_sql.TRY_LOCK_STREAM.row(stream=stream), size, 0)

    return retrying(transition)


def create_for_append(stream: int, size: int, entries: int = 1) -> int:
    """
    Create the partitions needed to append `entries` more entries, and return how many were missing.

    Runs in the caller's transaction if there is one. The stream's row then stays locked until that transaction ends.
    Other appends that find no partition wait for that lock, since they need the same partitions. Locks: streams.
    """
    existing = {found.number for found in attached(stream)}
    if existing.issuperset(_needed_numbers(stream, size, entries)):
        return 0

    def transition() -> int:
        with transaction.atomic(using=database()), bounded():
            return _create_missing(logs_sql.LOCK_STREAM.row(stream=stream), size, entries)

    return retrying(transition)


def _needed_numbers(stream: int, size: int, entries: int) -> range:
    """Return the numbers of the partitions needed for `entries` more entries, plus the spare ones after them."""
    head = logs_sql.HEAD.of(stream).row().head
    return range((head + 1) // size, (head + entries) // size + SPARE_PARTITIONS + 1)


def _create_missing(locked_row: Any, size: int, entries: int) -> int:
    """
    Create the missing partitions for `entries` more entries, plus the spare ones, and return how many.

    `held` is the stream's locked row. If it is None, the lock was not acquired and nothing is created.
    """
    if locked_row is None:
        return 0
    made = sum([attach(locked_row.id, size, number) for number in _needed_numbers(locked_row.id, size, entries)])
    if made:
        signals.partitions_made.send_robust(sender=None, stream=locked_row.name, count=made)
    return made


def attach(stream: int, size: int, number: int) -> bool:
    """
    Create and attach one partition. Return False if it is already attached. The caller must lock the stream's row.

    If a detached table of that name exists, it is attached again with its entries. A new table is empty, so it needs no
    CHECK constraint to avoid the validation scan of ATTACH PARTITION.
    """
    name, parent = partition(stream, number), log_table(stream)
    if logs_sql.IS_ATTACHED.row(table=name).is_attached:
        return False
    if needs_functions(parent):
        logs_sql.ATTACH_PARTITION.tuples(stream=stream, number=number)
        return True
    run([f"CREATE TABLE IF NOT EXISTS {name} (LIKE {parent} INCLUDING ALL)"])
    run(
        (
            *layout_statements(stream, number),
            *trigger_statements(name),
            f"ALTER TABLE {parent} ATTACH PARTITION {name} FOR VALUES FROM ({number * size:d}) TO ({(number + 1) * size:d})",
        )
    )
    return True


# --- dropping -------------------------------------------------------------------------------------------


def attached(stream: int) -> list[Any]:
    """
    Return the attached partitions of a stream, ordered by number.

    `is_pending` is true for a partition that is being detached. `is_settled` is true once its creation cannot be rolled
    back.
    """
    return logs_sql.PARTITIONS.rows(log=log_table(stream))


def drop_before(stream: int, size: int, kept_from: Callable[[], int]) -> int:
    """
    Drop up to twenty partitions whose positions are all below `kept_from()`, and return how many were dropped.

    `kept_from` is called under the retention lock, right before partitions are detached. How they are detached depends
    on the connection:

    - Normally with DETACH CONCURRENTLY, which does not block appends. It waits up to two seconds for running
      transactions that have used the table. After a timeout, the next call finishes the detach.
    - Inside the caller's transaction, with a plain DETACH, which locks the table.
    - Through a pooler, or as a role that does not own the table, with a plain DETACH and a short lock timeout. This
      only succeeds while no other transaction is using the table.

    Two processes may call this at the same time. Locks: streams (skipping).
    """
    by_function = needs_functions(log_table(stream))

    def expired(found: Iterable[Any]) -> list[Any]:
        below = kept_from() // size
        return [row for row in found if row.number < below][:MAX_DROPS_PER_CALL]

    def detach(how: str = "") -> None:
        for found in expired(attached(stream)):
            if by_function:
                logs_sql.DETACH_PARTITION.tuples(stream=stream, number=found.number)
            elif how:
                with _session_lock_timeout(SHORT_LOCK_TIMEOUT if found.is_pending else LOCK_TIMEOUT):
                    _detach(stream, found, how)
            else:
                _detach(stream, found)

    try:
        if in_autocommit():
            # DETACH PARTITION CONCURRENTLY cannot run inside an SQL function. It also needs session settings and locks,
            # which a connection pooler does not keep between transactions.
            needs_plain_detach = by_function or is_pooled(connections[database()])
            (_detach_with_short_lock if needs_plain_detach else _detach_concurrently)(stream, detach)
    except DatabaseError as error:
        if sqlstate(error) not in BUSY_SQLSTATES:
            raise

    def transition() -> int:
        autocommit = in_autocommit()
        with transaction.atomic(using=database()), bounded():
            if autocommit:
                set_lock_timeout(LOCK_TIMEOUT)
            locked_row = logs_sql.TRY_LOCK_STREAM.row(stream=stream)
            if locked_row is None:
                return 0
            if not autocommit and try_retention_lock(stream):
                detach()
            numbers = [found.number for found in expired(logs_sql.DETACHED.rows(log=log_table(stream)))]
            for number in numbers:
                if by_function:
                    logs_sql.DROP_PARTITION.tuples(stream=stream, number=number)
                else:
                    run([f"DROP TABLE IF EXISTS {partition(stream, number)}"])
            if numbers:
                signals.partitions_dropped.send_robust(sender=None, stream=locked_row.name, count=len(numbers))
            return len(numbers)

    return retrying(transition)


def _detach_concurrently(stream: int, detach: Callable[..., None]) -> None:
    with _session_retention_lock(stream) as is_locked:
        if is_locked:
            detach("CONCURRENTLY")


def _detach_with_short_lock(stream: int, detach: Callable[..., None]) -> None:
    """Detach partitions in one transaction with a short lock timeout, because appends are blocked while it waits."""
    with transaction.atomic(using=database()), bounded():
        set_lock_timeout(SHORT_LOCK_TIMEOUT)
        if logs_sql.TRY_LOCK_STREAM.row(stream=stream) is not None and try_retention_lock(stream):
            detach()


def _detach(stream: int, found: Any, how: str = "") -> None:
    """
    Run DETACH PARTITION with the option `how`, or with FINALIZE if an earlier concurrent detach was interrupted.

    The current role must own the table.
    """
    way = "FINALIZE" if found.is_pending else how
    run([f"ALTER TABLE {log_table(stream)} DETACH PARTITION {partition(stream, found.number)} {way}"])


@contextmanager
def _session_lock_timeout(timeout: str) -> Iterator[None]:
    """Set the session's lock_timeout inside this block, for statements that cannot run in a transaction."""
    before = logs_sql.SET_LOCK_TIMEOUT.row(lock_timeout=timeout).lock_timeout
    try:
        yield
    finally:
        if connections[database()].is_usable():
            logs_sql.SET_LOCK_TIMEOUT.row(lock_timeout=before)


# ------------------------------------------------------------------------------------------------------------
# The lock that keeps the periodic deletion of expired entries (the sweep) from removing any that are needed again.
#
# Three changes make retention keep more entries: a rewind, a new group, and a longer retention period. A sweep takes the
# lock, reads what it may remove, and removes it before it releases the lock. So once such a change has committed, no
# sweep can remove entries based on the earlier state. The lock is an advisory lock because DETACH PARTITION CONCURRENTLY
# runs outside a transaction, where no row lock can be held.


def keep_entries(stream: int) -> None:
    """Keep this stream's expired entries from being deleted until the transaction ends. Waits for a deletion in progress."""
    logs_sql.KEEP_ENTRIES.tuples(stream=stream)


def try_retention_lock(stream: int) -> bool:
    """Take the lock for deleting expired entries, until the transaction ends. Return False if another session holds it."""
    return bool(logs_sql.TRY_RETENTION_LOCK.row(stream=stream).is_locked)


@contextmanager
def _session_retention_lock(stream: int) -> Iterator[bool]:
    """
    Take the lock for deleting expired entries, across several transactions. Yield False if another session holds it.

    This is a session lock, so do not use it through a connection pooler.
    """
    is_locked = bool(logs_sql.TRY_RETENTION_SESSION_LOCK.row(stream=stream).is_locked)
    try:
        yield is_locked
    finally:
        if is_locked and connections[database()].is_usable():
            logs_sql.RELEASE_RETENTION_SESSION_LOCK.tuples(stream=stream)
