"""
Create the partitions of a stream's table before appends need them, and drop them when their retention has passed.

Partition k holds the positions from k * size up to, but not including, (k + 1) * size. A partition is created as a
standalone table and attached in the same transaction. This does not wait for readers or appends, and a crash leaves
nothing half created.

Dropping an attached partition would block every append, so a partition is detached first and then dropped. If the
process crashes between the two steps, the next sweep drops the detached table.

A role that does not own the table does all this through SECURITY DEFINER functions, which a migration creates.

A parameter `stream` is a stream's id, and `size` its partition size.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final

from django.db import DatabaseError, connections, transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.after_commit import in_autocommit
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.pooler import is_pooled
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.storage.postgres.statement import execute
from django_pgbus.storage.postgres.tenants import outside_tenant
from django_pgbus.storage.postgres.timeouts import set_lock_timeout
from django_pgbus.streams import logs_sql
from django_pgbus.streams.logs_sql import log_table

# How many partitions are created beyond the one that holds the stream's last position.
SPARE_PARTITIONS: Final = 2
# The most partitions that one call of drop_before() drops.
MAX_DROPS_PER_CALL: Final = 20
# How long a sweep waits for a lock on a stream's table.
LOCK_TIMEOUT: Final = "2s"
# The lock timeout for statements that block appends while they wait. DETACH PARTITION CONCURRENTLY blocks nothing while it
# waits for other transactions. DETACH ... FINALIZE does block: it waits for old snapshots while holding a lock, and an
# append needs that lock to create a partition.
SHORT_LOCK_TIMEOUT: Final = "100ms"
# SQLSTATEs that mean another session has locked the table, is detaching one of its partitions, or has just done so.
BUSY_SQLSTATES: Final = frozenset(
    {
        "55P03",  # lock_not_available
        "55000",  # object_not_in_prerequisite_state
        "40P01",  # deadlock_detected
        "42P01",  # undefined_table
    }
)

# The name of the trigger on each stream table and partition, and of its function, which a migration creates.
TRIGGER: Final = "pgbus_take_transaction_id"


def partition(stream: int, number: int) -> str:
    """Return the name of a partition."""
    return f"{log_table(stream)}_p{number:d}"


def index(stream: int, number: int) -> str:
    """Return the name that PostgreSQL gives to the unique index of a partition."""
    return f"{partition(stream, number)}_position_idx"


def layout_statements(stream: int, number: int) -> Iterator[str]:
    """Yield the SQL for what a partition does not get from its parent. Keep this in sync with pgbus_attach_partition."""
    name = partition(stream, number)

    # Name the sequence as text, so that PostgreSQL records no dependency on it. Otherwise a partition that is newer than a
    # backup would keep `pg_restore --clean` from dropping the sequence.
    yield f"ALTER TABLE {name} ALTER position SET DEFAULT nextval('{log_table(stream)}_position'::text)"

    # Logical replication can only publish the deletion of expired entries if a replica identity identifies the rows.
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


def run_ddl(statements: Iterable[str]) -> None:
    """Execute DDL statements one after another."""
    connection = connections[database()]

    # In a project with a schema for each tenant, select the public schema, or new tables would be created in a tenant's.
    with outside_tenant(connection), connection.cursor() as cursor:
        for statement in statements:
            execute(cursor, statement)


def is_owned_by_other_role(table: str) -> bool:
    """Return whether another role owns the table, so that this role must alter it through SECURITY DEFINER functions."""
    return bool(logs_sql.NEEDS_FUNCTIONS.row(table=table).needs_functions)


# --- creating -----------------------------------------------------------------------------------------------


def missing_spares(log: Any) -> list[int]:
    """
    Return the numbers of the upcoming partitions that a stream lacks, given its row from `PARTITION_HEADROOM`.

    A stream should have the partition for its next position, and `SPARE_PARTITIONS` beyond the one that holds its head.
    """
    first_needed = (log.head + 1) // log.partition_size
    last_needed = log.head // log.partition_size + SPARE_PARTITIONS
    return sorted(set(range(first_needed, last_needed + 1)) - set(log.numbers))


def create_spare(stream: int, size: int) -> int:
    """
    Create the partition for the stream's next position and the two after it. Return how many were missing.

    Does nothing if another transaction has locked the stream's row. Locks: streams (skipping).
    """

    def transition() -> int:
        is_own_transaction = in_autocommit()
        with transaction.atomic(using=database()), idle_timeout():
            # The timeout lasts until the transaction ends, so do not impose it on a caller's transaction.
            if is_own_transaction:
                set_lock_timeout(LOCK_TIMEOUT)
            locked_row = logs_sql.TRY_LOCK_STREAM.row(stream=stream)
            # No append is waiting, so no room is needed beyond the spare partitions.
            return _create_missing(locked_row, size, entries=0)

    return retrying(transition)


def create_for_append(stream: int, size: int, entries: int = 1) -> int:
    """
    Create the partitions needed to append `entries` more entries, and return how many were missing.

    Runs in the caller's transaction if there is one. The stream's row then stays locked until that transaction ends.
    Other appends that find no partition wait for that lock, since they need the same partitions. Locks: streams.
    """
    # Look first, to avoid the lock if nothing is missing.
    attached_numbers = {row.number for row in attached(stream)}
    if attached_numbers.issuperset(_needed_numbers(stream, size, entries)):
        return 0

    def transition() -> int:
        with transaction.atomic(using=database()), idle_timeout():
            locked_row = logs_sql.LOCK_STREAM.row(stream=stream)
            return _create_missing(locked_row, size, entries)

    return retrying(transition)


def _needed_numbers(stream: int, size: int, entries: int) -> range:
    """Return the numbers of the partitions needed for `entries` more entries, plus the spare ones after them."""
    head = logs_sql.HEAD.of(stream).row().head
    first_needed = (head + 1) // size
    last_needed = (head + entries) // size + SPARE_PARTITIONS
    return range(first_needed, last_needed + 1)


def _create_missing(locked_row: Any, size: int, entries: int) -> int:
    """
    Create the missing partitions for `entries` more entries, plus the spare ones, and return how many.

    `locked_row` is the stream's row in pgbus_streams, which the caller has locked. It is None if another transaction has
    the lock or the stream is gone. Nothing is created then.
    """
    if locked_row is None:
        return 0

    created = 0
    for number in _needed_numbers(locked_row.id, size, entries):
        if attach(locked_row.id, size, number):
            created += 1

    if created:
        signals.partitions_made.send_robust(sender=None, stream=locked_row.name, count=created)
    return created


def attach(stream: int, size: int, number: int) -> bool:
    """
    Create and attach one partition. Return False if it is already attached. The caller must lock the stream's row.

    If a detached table of that name exists, it is attached again with its entries. A new table is empty, so it needs no
    CHECK constraint to avoid the validation scan of ATTACH PARTITION.
    """
    name = partition(stream, number)
    parent = log_table(stream)
    if logs_sql.IS_ATTACHED.row(table=name).is_attached:
        return False

    # The owner's SQL function takes the same steps as the code below.
    if is_owned_by_other_role(parent):
        logs_sql.ATTACH_PARTITION.tuples(stream=stream, number=number)
        return True

    # Create the table first, because layout_statements() looks it up in the catalog.
    run_ddl([f"CREATE TABLE IF NOT EXISTS {name} (LIKE {parent} INCLUDING ALL)"])

    low = number * size
    upper = (number + 1) * size
    run_ddl(
        (
            *layout_statements(stream, number),
            *trigger_statements(name),
            f"ALTER TABLE {parent} ATTACH PARTITION {name} FOR VALUES FROM ({low:d}) TO ({upper:d})",
        )
    )
    return True


# --- dropping -------------------------------------------------------------------------------------------


def attached(stream: int) -> list[Any]:
    """
    Return the attached partitions of a stream, ordered by number.

    Each row has the partition's `number`. `is_pending` is true while a concurrent detach of it is unfinished.
    `is_committed` is true once its creation can certainly not be rolled back.
    """
    return logs_sql.PARTITIONS.rows(log=log_table(stream))


def drop_before(stream: int, size: int, kept_from: Callable[[], int]) -> int:
    """
    Drop up to twenty partitions whose positions are all below `kept_from()`, and return how many were dropped.

    `kept_from` returns the lowest position that must stay. It is called under the retention lock, right before partitions
    are detached. It is called again before they are dropped. How they are detached depends on the connection:

    - Normally with DETACH CONCURRENTLY, which does not block appends. It waits up to two seconds for running
      transactions that have used the table. After a timeout, the next call finishes the detach.
    - Inside the caller's transaction, with a plain DETACH, which locks the table.
    - Through a pooler, or as a role that does not own the table, with a plain DETACH and a short lock timeout. This
      only succeeds while no other transaction is using the table.

    Two processes may call this at the same time. Locks: streams (skipping), stream_groups.
    """
    via_owner_functions = is_owned_by_other_role(log_table(stream))

    def find_expired() -> list[Any]:
        return _expired(attached(stream), size, kept_from)

    # Detach first. Inside the caller's transaction, `transition()` does that instead.
    if in_autocommit():
        _detach_unless_busy(stream, find_expired, via_owner_functions=via_owner_functions)

    def transition() -> int:
        """Drop the expired partitions that are detached, including any that a crash has left behind."""
        is_own_transaction = in_autocommit()
        with transaction.atomic(using=database()), idle_timeout():
            # The timeout lasts until the transaction ends, so do not impose it on a caller's transaction.
            if is_own_transaction:
                set_lock_timeout(LOCK_TIMEOUT)

            locked_row = logs_sql.TRY_LOCK_STREAM.row(stream=stream)
            if locked_row is None:  # Another transaction is changing the partitions.
                return 0

            # Inside the caller's transaction, nothing has been detached yet. If another session has the retention lock,
            # leave that for the next call.
            if not is_own_transaction and try_retention_lock(stream):
                _detach_plainly(stream, find_expired(), via_owner_functions=via_owner_functions)

            detached = logs_sql.DETACHED.rows(log=log_table(stream))
            expired = _expired(detached, size, kept_from)
            for row in expired:
                _drop_detached(stream, row.number, via_owner_functions=via_owner_functions)

            if expired:
                signals.partitions_dropped.send_robust(sender=None, stream=locked_row.name, count=len(expired))
            return len(expired)

    return retrying(transition)


def record_dropped(stream: int, *, partitions: int = 0, trimmed: Sequence[int] = ()) -> None:
    """Count, for each group, its unhandled entries in the first `partitions` partitions or at the `trimmed` positions."""
    logs_sql.RECORD_DROPPED.of(stream).execute(stream=stream, partitions=partitions, trimmed=list(trimmed))


def _expired(partition_rows: Iterable[Any], size: int, kept_from: Callable[[], int]) -> list[Any]:
    """Return the partitions whose positions are all below `kept_from()`, but no more than one call may drop."""
    first_kept_number = kept_from() // size
    expired = [row for row in partition_rows if row.number < first_kept_number]
    return expired[:MAX_DROPS_PER_CALL]


def _detach_unless_busy(stream: int, find_expired: Callable[[], list[Any]], *, via_owner_functions: bool) -> None:
    """Detach the partitions that `find_expired()` returns. Call this outside a transaction."""
    try:
        # DETACH PARTITION CONCURRENTLY cannot run inside an SQL function. It also needs session settings and locks,
        # which a connection pooler does not keep between transactions.
        if via_owner_functions or is_pooled(connections[database()]):
            _detach_with_short_lock(stream, find_expired, via_owner_functions=via_owner_functions)
        else:
            _detach_concurrently(stream, find_expired)
    except DatabaseError as error:
        # If another session is in the way, the next sweep tries again.
        if sqlstate(error) not in BUSY_SQLSTATES:
            raise


def _detach_concurrently(stream: int, find_expired: Callable[[], list[Any]]) -> None:
    """Detach the expired partitions without blocking appends. Do nothing if another session has the retention lock."""
    with _session_retention_lock(stream) as has_lock:
        if not has_lock:
            return
        for row in find_expired():
            # Finishing an interrupted detach can block appends while it waits, so it gets the short timeout.
            timeout = SHORT_LOCK_TIMEOUT if row.is_pending else LOCK_TIMEOUT
            with _session_lock_timeout(timeout):
                record_dropped(stream, partitions=row.number + 1)
                _detach_as_owner(stream, row, option="CONCURRENTLY")


def _detach_with_short_lock(stream: int, find_expired: Callable[[], list[Any]], *, via_owner_functions: bool) -> None:
    """
    Detach the expired partitions in one transaction with a short lock timeout, because appends are blocked while it waits.

    Do nothing if another session has locked the stream's row or has the retention lock.
    """
    with transaction.atomic(using=database()), idle_timeout():
        set_lock_timeout(SHORT_LOCK_TIMEOUT)
        locked_row = logs_sql.TRY_LOCK_STREAM.row(stream=stream)
        if locked_row is not None and try_retention_lock(stream):
            _detach_plainly(stream, find_expired(), via_owner_functions=via_owner_functions)


def _detach_plainly(stream: int, partition_rows: Sequence[Any], *, via_owner_functions: bool) -> None:
    """Detach partitions in the current transaction, which blocks the stream's appends until it ends."""
    if partition_rows:
        record_dropped(stream, partitions=partition_rows[-1].number + 1)
    for row in partition_rows:
        if via_owner_functions:
            logs_sql.DETACH_PARTITION.tuples(stream=stream, number=row.number)
        else:
            _detach_as_owner(stream, row)


def _detach_as_owner(stream: int, partition_row: Any, option: str = "") -> None:
    """Run DETACH PARTITION with `option`, which is "CONCURRENTLY" or empty. The current role must own the table."""
    # After an interrupted concurrent detach, PostgreSQL accepts only FINALIZE.
    if partition_row.is_pending:
        option = "FINALIZE"
    run_ddl([f"ALTER TABLE {log_table(stream)} DETACH PARTITION {partition(stream, partition_row.number)} {option}"])


def _drop_detached(stream: int, number: int, *, via_owner_functions: bool) -> None:
    if via_owner_functions:
        logs_sql.DROP_PARTITION.tuples(stream=stream, number=number)
    else:
        run_ddl([f"DROP TABLE IF EXISTS {partition(stream, number)}"])


@contextmanager
def _session_lock_timeout(timeout: str) -> Iterator[None]:
    """Set the session's lock_timeout inside this block, for statements that cannot run in a transaction."""
    # The statement sets the new value, and returns the old one.
    previous_timeout = logs_sql.SET_LOCK_TIMEOUT.row(lock_timeout=timeout).lock_timeout
    try:
        yield
    finally:
        # If the connection was lost, the setting went with it.
        if connections[database()].is_usable():
            logs_sql.SET_LOCK_TIMEOUT.row(lock_timeout=previous_timeout)


# --- the retention lock -------------------------------------------------------------------------------------
# This lock keeps the sweep that deletes expired entries from removing any that are needed again.
#
# Three changes make retention keep more entries: a rewind, a new group, and a longer retention period. A sweep takes the
# lock, reads what it may remove, and removes it before it releases the lock. So once such a change has committed, no
# sweep can remove entries based on the earlier state. The lock is an advisory lock because DETACH PARTITION CONCURRENTLY
# runs outside a transaction, where no row lock can be held.


def block_retention(stream: int) -> None:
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
        # If the connection was lost, the lock went with it.
        if is_locked and connections[database()].is_usable():
            logs_sql.RELEASE_RETENTION_SESSION_LOCK.tuples(stream=stream)
