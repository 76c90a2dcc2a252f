"""
The SQL statements for streams and their tables. `sql.py` lists the modules for consumer groups.

Appends and reads take no row locks. A transaction that creates or drops partitions locks the stream's row in
pgbus_streams. Sweeps skip a stream whose row is locked. An append that finds no partition waits for that lock.

A stream's table, its log, is `pgbus_stream_<id>`. Its sequence is `<log>_position`, and its partitions are
`<log>_p<number>`. The parameter `log` is that table's name, `stream` is the id, and the alias `log` is the stream's row
in pgbus_streams. `head` is the last position that the sequence has issued.

A locking SELECT has an ORDER BY even for one row, because a test requires a lock order of every one that may wait.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from typing import Final

from django_pgbus.storage.postgres import Statement

# --- SQL templates for the table of any stream --------------------------------------------------------------
# In a template, `pgbus_stream_0` is the placeholder for the table name.

ANY_LOG: Final = "pgbus_stream_0"


@dataclass(frozen=True, slots=True, kw_only=True)
class LogStatement:
    """A SQL template for a stream's table. As in `Statement`, `locks` lists the tables whose rows it locks, in order."""

    sql: str
    locks: tuple[str, ...] = ()

    def of(self, stream: int) -> Statement:
        """Return the statement for the table of the stream with this id."""
        return _statement(self, stream)

    def of_each(self, streams: Sequence[int]) -> Statement:
        """Return one statement that combines the results for all these streams with UNION ALL."""
        parts = [_statement(self, stream).sql for stream in streams]
        return Statement(sql="\nUNION ALL\n".join(parts), locks=self.locks)


def log_table(stream: int) -> str:
    """Return the name of a stream's table. The names of its sequence and partitions start with this name."""
    return f"pgbus_stream_{stream:d}"


@cache
def _statement(template: LogStatement, stream: int) -> Statement:
    """Put the name of the stream's table in place of `pgbus_stream_0`. The cache spares each append that work."""
    return Statement(sql=template.sql.replace(ANY_LOG, log_table(stream)), locks=template.locks)


# --- streams --------------------------------------------------------------------------------------------

# Finds a stream by name. `is_committed` is false if the row is newer than the current transaction, which may then have
# created it. It may still roll back, so the id must not be cached. `has_log` says whether the stream's table exists.
FIND = Statement(
    sql="""
    SELECT log.id, log.partition_size, log.created_at < transaction_timestamp() AS is_committed,
           to_regclass('pgbus_stream_' || log.id) IS NOT NULL AS has_log
    FROM pgbus_streams AS log
    WHERE log.name = %(name)s::text
    """
)
# Inserts a stream. If another transaction is inserting the same name, the statement waits for that transaction, and
# returns no row if it commits.
INSERT_STREAM = Statement(
    sql="""
    INSERT INTO pgbus_streams (name, partition_size, retention)
    VALUES (%(name)s::text, %(partition_size)s::bigint, %(retention)s::interval)
    ON CONFLICT (name) DO NOTHING
    RETURNING id, partition_size
    """
)
# Reads the stored retention of the named streams.
RETENTIONS = Statement(
    sql="SELECT name, retention FROM pgbus_streams WHERE name = ANY (%(names)s::text[]) ORDER BY name"
)
# Lists those of the named streams that have both a row and a table.
CREATED = Statement(
    sql="""
    SELECT name, retention
    FROM pgbus_streams
    WHERE name = ANY (%(names)s::text[])
      AND to_regclass('pgbus_stream_' || id) IS NOT NULL
    """
)
# Clears a stream's stored retention after a deploy has removed the option `retention=` from its declaration.
#
# `retentions` are the values that earlier releases declared. Any other value was set by an operator, and stays. `IS TRUE`
# makes `is_declared` false instead of NULL for a stream without a retention.
#
# Each removal is applied only once, so that an operator can set the same value again afterwards. The statement therefore
# stores its time, and changes no row if it has already run since the option was last in use (`last_declared_at`).
END_RETENTION = Statement(
    sql="""
    UPDATE pgbus_streams AS log
    SET retention = CASE WHEN NOT earlier.is_declared THEN log.retention END,
        retention_removed_at = statement_timestamp()
    FROM (
        SELECT id, (retention = ANY (%(retentions)s::interval[])) IS TRUE AS is_declared
        FROM pgbus_streams
        WHERE name = %(name)s::text
          AND (retention_removed_at IS NULL OR retention_removed_at < %(last_declared_at)s::timestamptz)
        ORDER BY id
        FOR NO KEY UPDATE
    ) AS earlier
    WHERE log.id = earlier.id
    RETURNING log.id, earlier.is_declared AS has_ended
    """,
    locks=("streams",),
)
# Stores a stream's retention. It changes no row if the value is the same, so the row count says whether it changed.
SET_RETENTION = Statement(
    sql="""
    UPDATE pgbus_streams
    SET retention = %(retention)s::interval
    WHERE name = %(name)s::text
      AND retention IS DISTINCT FROM %(retention)s::interval
    """,
    locks=("streams",),
)
# Locks a stream's row. It avoids FOR UPDATE, which would also block the foreign key check of a group that is being
# declared.
LOCK_STREAM = Statement(
    sql="""
    SELECT log.id, log.name
    FROM pgbus_streams AS log
    WHERE log.id = %(stream)s::bigint
    ORDER BY log.id
    FOR NO KEY UPDATE
    """,
    locks=("streams",),
)
# Like LOCK_STREAM, but returns no row instead of waiting if another transaction has the lock.
TRY_LOCK_STREAM = Statement(
    sql="""
    SELECT log.id, log.name
    FROM pgbus_streams AS log
    WHERE log.id = %(stream)s::bigint
    ORDER BY log.id
    FOR NO KEY UPDATE SKIP LOCKED
    """,
    locks=("streams",),
)
# Sets lock_timeout for the session and returns the previous value. Use this for statements that run outside a
# transaction. MATERIALIZED makes sure that the previous value is read before it is replaced.
SET_LOCK_TIMEOUT = Statement(
    sql="""
    WITH before AS MATERIALIZED (
        SELECT current_setting('lock_timeout') AS lock_timeout
    )
    SELECT before.lock_timeout, set_config('lock_timeout', %(lock_timeout)s::text, false)
    FROM before
    """
)

# --- stream tables and partitions ---------------------------------------------------------------------------

# Lists the attached partitions of a stream, each with the number at the end of its name.
#
# - `is_pending`: a DETACH PARTITION CONCURRENTLY has begun, and is still running or was interrupted.
# - `is_committed`: the partition's catalog row is older than the oldest running transaction, so its creation cannot be
#   rolled back. `age()` counts the transactions since an id, and is negative for an id newer than ours, such as that of
#   one of our own subtransactions. After 2^31 transactions the age of an old row also wraps to a large negative number.
#   So only an age from -100,000,000 up to that of the oldest running transaction counts as uncommitted.
#
# The row's xmin has 32 bits, so the snapshot's xid8 is cast to xid, which drops the count of wraparounds.
PARTITIONS = Statement(
    sql="""
    SELECT substring(child.relname FROM '[0-9]+$')::bigint AS number, inherited.inhdetachpending AS is_pending,
           age(child.xmin) NOT BETWEEN -100000000 AND age(pg_snapshot_xmin(pg_current_snapshot())::xid) AS is_committed
    FROM pg_inherits AS inherited
    JOIN pg_class AS child ON child.oid = inherited.inhrelid
    WHERE inherited.inhparent = to_regclass(%(log)s::text)
      AND child.relname ~ ('^' || %(log)s::text || '_p[0-9]+$')
    ORDER BY number
    """
)
# Whether a partition is attached. It uses catalog functions instead of catalog tables, because the functions see the
# current state even in a REPEATABLE READ transaction that began earlier. `is_there` is also true for a detached table.
IS_ATTACHED = Statement(
    sql="""
    SELECT to_regclass(%(table)s::text) IS NOT NULL AS is_there,
           pg_partition_root(to_regclass(%(table)s::text)) IS NOT NULL AS is_attached
    """
)
# Whether the current role must use pgbus's SECURITY DEFINER functions to alter a stream's table. That is the case if the
# table belongs to the owner of those functions, and the current role lacks that owner's privileges.
NEEDS_FUNCTIONS = Statement(
    sql="""
    SELECT EXISTS (
        SELECT FROM pg_class AS relation
        JOIN pg_proc AS definer ON definer.oid = to_regproc('pgbus_attach_partition')
        WHERE relation.oid = to_regclass(%(table)s::text)
          AND relation.relowner = definer.proowner
          AND NOT pg_has_role(relation.relowner, 'USAGE')
    ) AS needs_functions
    """
)
# These four call the SECURITY DEFINER functions, for a role that does not own the stream's table.
CREATE_LOG = Statement(sql="SELECT pgbus_create_log(%(stream)s::bigint)")
ATTACH_PARTITION = Statement(sql="SELECT pgbus_attach_partition(%(stream)s::bigint, %(number)s::bigint)")
DETACH_PARTITION = Statement(sql="SELECT pgbus_detach_partition(%(stream)s::bigint, %(number)s::bigint)")
DROP_PARTITION = Statement(sql="SELECT pgbus_drop_partition(%(stream)s::bigint, %(number)s::bigint)")
# Lists the numbers of a stream's partitions that have been detached but not yet dropped. They are ordinary tables
# (relkind 'r') on the search path that still have a partition's name.
DETACHED = Statement(
    sql="""
    SELECT substring(detached.relname FROM '[0-9]+$')::bigint AS number
    FROM pg_class AS detached
    WHERE detached.relname ~ ('^' || %(log)s::text || '_p[0-9]+$')
      AND detached.relkind = 'r'
      AND NOT detached.relispartition
      AND pg_table_is_visible(detached.oid)
    ORDER BY number
    """
)
# Lists the stream tables without a row in pgbus_streams. `flush` leaves these behind, because it only knows of models.
# A stream that is being created cannot match: its row and table are committed together and read here in one snapshot.
# Attached partitions are not listed, because they are dropped with their parent. That leaves parents (relkind 'p') and
# detached partitions ('r'). `stream` is the id in the table's name. `comment` names the stream and the partition size
# for which the table was created, so that an unused table can be given to that stream again.
ORPHANED_TABLES = Statement(
    sql="""
    SELECT left_behind.relname AS table_name, substring(left_behind.relname FROM '^pgbus_stream_([0-9]+)')::bigint AS stream,
           obj_description(left_behind.oid, 'pg_class') AS comment
    FROM pg_class AS left_behind
    WHERE left_behind.relname ~ '^pgbus_stream_[0-9]+(_p[0-9]+)?$'
      AND left_behind.relkind IN ('r', 'p')
      AND NOT left_behind.relispartition
      AND pg_table_is_visible(left_behind.oid)
      AND NOT EXISTS (
          SELECT FROM pgbus_streams AS log
          WHERE log.id = substring(left_behind.relname FROM '^pgbus_stream_([0-9]+)')::bigint
      )
    ORDER BY table_name
    """
)
# Whether a stream has never been appended to: its sequence has issued no position, and its table has no entry.
IS_UNUSED = LogStatement(
    sql="""
    SELECT pg_sequence_last_value('pgbus_stream_0_position') IS NULL
           AND NOT EXISTS (SELECT FROM pgbus_stream_0) AS is_unused
    """
)
# Inserts a stream under the id of an existing table, so that it uses that table. Does nothing if the id or name is taken.
INSERT_STREAM_WITH_ID = Statement(
    sql="""
    INSERT INTO pgbus_streams (id, name, partition_size, retention)
    VALUES (%(id)s::bigint, %(name)s::text, %(partition_size)s::bigint, %(retention)s::interval)
    ON CONFLICT DO NOTHING
    """
)
# Finds the name of the sequence that issues the ids of streams.
ID_SEQUENCE = Statement(sql="SELECT pg_get_serial_sequence('pgbus_streams', 'id')::regclass::text AS name")
# Reads the sequence options and triggers that consumers rely on to never skip an entry (see docs/architecture/streams.md).
# It returns one row for each of `streams`, or for every stream if that is NULL.
#
# - `is_missing`: the stream has no table.
# - `cache`, `increment`, `cycle`: the options of its sequence, or NULL if it has none.
# - `tables_without_trigger`: the parent table and the partitions that lack a working trigger to take the transaction id.
#   The trigger must be ENABLE ALWAYS ('A') and have no WHEN condition (`tgqual`). The lowest three bits of `tgtype` must be
#   6, which means BEFORE INSERT, FOR EACH STATEMENT.
FAULTS = Statement(
    sql="""
    SELECT log.id, log.name, log.parent IS NULL AS is_missing,
           sequence.seqcache AS cache, sequence.seqincrement AS increment, sequence.seqcycle AS cycle,
           ARRAY(
               SELECT relation.relname::text
               FROM pg_class AS relation
               WHERE (relation.oid = log.parent
                      OR relation.oid IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = log.parent))
                 AND NOT EXISTS (
                     SELECT FROM pg_trigger AS trigger
                     WHERE trigger.tgrelid = relation.oid
                       AND trigger.tgfoid = to_regproc('pgbus_take_transaction_id')
                       AND trigger.tgenabled = 'A'
                       AND trigger.tgtype & 7 = 6
                       AND trigger.tgqual IS NULL
                 )
               ORDER BY relation.relname
           ) AS tables_without_trigger
    FROM (
        SELECT id, name, to_regclass('pgbus_stream_' || id) AS parent,
               to_regclass('pgbus_stream_' || id || '_position') AS sequence
        FROM pgbus_streams
    ) AS log
    LEFT JOIN pg_sequence AS sequence ON sequence.seqrelid = log.sequence
    WHERE log.id = ANY (%(streams)s::bigint[]) OR %(streams)s::bigint[] IS NULL
    ORDER BY log.id
    """
)

# Lists the publications that will include the future partitions of streams. The view pg_publication_tables cannot tell
# them from a publication that names single partitions. Such a publication covers all tables, the stream's parent table, or
# that table's schema. `is_via_root` is true if it publishes changes under the parent's name instead of the partition's.
PUBLICATIONS = Statement(
    sql="""
    SELECT quote_ident(publication.pubname) AS name, publication.pubviaroot AS is_via_root,
           array_agg(log.name::text ORDER BY log.name) AS streams
    FROM pg_publication AS publication
    CROSS JOIN pgbus_streams AS log
    JOIN pg_class AS parent ON parent.oid = to_regclass('pgbus_stream_' || log.id)
    WHERE publication.puballtables
       OR EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = publication.oid AND prrelid = parent.oid)
       OR EXISTS (SELECT FROM pg_publication_namespace WHERE pnpubid = publication.oid AND pnnspid = parent.relnamespace)
    GROUP BY publication.pubname, publication.pubviaroot
    ORDER BY publication.pubname
    """
)
# Whether a partition's unique index should become its replica identity: the index exists, and nobody has chosen an
# identity ('d' is the default). Without one, logical replication cannot publish the deletion of expired entries.
LACKS_IDENTITY = Statement(
    sql="""
    SELECT relreplident = 'd' AND to_regclass(%(index)s::text) IS NOT NULL AS lacks_identity
    FROM pg_class
    WHERE oid = to_regclass(%(table)s::text)
    """
)

# --- entries -----------------------------------------------------------------------------------------------

# Appends one entry. The column's default takes the position from the stream's sequence.
APPEND = LogStatement(
    sql="""
    INSERT INTO pgbus_stream_0 (payload)
    VALUES (%(payload)s::json)
    RETURNING position
    """
)
# Appends several entries. Rows are inserted in the order of the payloads, so their positions follow the same order.
# `payloads` is one text, in which chr(30) separates the JSON documents. That needs less escaping than an array.
APPEND_MANY = LogStatement(
    sql="""
    INSERT INTO pgbus_stream_0 (payload)
    SELECT appended.payload::json
    FROM unnest(string_to_array(%(payloads)s::text, chr(30))) WITH ORDINALITY AS appended (payload, ordinal)
    ORDER BY appended.ordinal
    RETURNING position
    """
)
# Reads the visible entries after a position. The third column is `appended_at` in microseconds since 1970.
READ = LogStatement(
    sql="""
    SELECT position, payload::text, (extract(epoch FROM appended_at) * 1000000)::bigint
    FROM pgbus_stream_0
    WHERE position > %(after)s::bigint
    ORDER BY position
    LIMIT %(limit)s::int
    """
)
# The last position that the sequence has issued, or 0 if it was never used. The sequence's `last_value` column would
# not work here: it is 1 both before and after the first position is issued.
HEAD = LogStatement(
    sql="""
    SELECT coalesce(pg_sequence_last_value('pgbus_stream_0_position'), 0) AS head
    """
)
# The position up to which a group has finished all entries. It returns no row if there is no such group.
#
# The cursor's stored `committed` can lag behind, so the statement also computes the current value. That is the lowest of:
#
# - the last position that the group has claimed.
# - the position before its first leased range. That is `low` itself, because a range covers (`low`, `high`].
# - the position before its first unfinished retry entry, hence `position - 1`. One with a `payload` is a dead letter that is
#   being retried. It has its own copy of the entry, and does not hold the group back.
#
# least() ignores the NULL of a group without such a range or entry. A group that has no cursor yet gets 0.
COMMITTED = Statement(
    sql="""
    SELECT greatest(
               coalesce(cursors.committed, 0),
               least(
                   cursors.claimed,
                   (SELECT min(lease.low) FROM pgbus_stream_leases AS lease WHERE lease.group_id = groups.id),
                   (
                       SELECT min(exception.position) - 1
                       FROM pgbus_stream_exceptions AS exception
                       WHERE exception.group_id = groups.id
                         AND exception.status IN ('ready', 'running')
                         AND exception.payload IS NULL
                   )
               )
           ) AS committed
    FROM pgbus_stream_groups AS groups
    LEFT JOIN pgbus_stream_cursors AS cursors ON cursors.group_id = groups.id
    WHERE groups.stream_id = %(stream)s::bigint
      AND groups.name = %(group)s::text
    """
)
# How many seconds ago the first entry after a position was appended. It returns no row if there is none.
OLDEST_AGE = LogStatement(
    sql="""
    SELECT extract(epoch FROM statement_timestamp() - appended_at)::float8 AS seconds
    FROM pgbus_stream_0
    WHERE position > %(after)s::bigint
    ORDER BY position
    LIMIT 1
    """
)

# --- retention ---------------------------------------------------------------------------------------------

# Lists the streams for the sweep that creates partitions in advance. Like RETAINED, it skips streams whose sequence the
# current role may not read, so that a missing grant on one stream does not stop the sweeps for the others.
# `numbers` has the numbers of the stream's attached partitions.
PARTITION_HEADROOM = Statement(
    sql="""
    SELECT log.id, log.partition_size,
           coalesce(pg_sequence_last_value(to_regclass('pgbus_stream_' || log.id || '_position')), 0) AS head,
           ARRAY(
               SELECT substring(child.relname FROM '[0-9]+$')::bigint
               FROM pg_inherits AS inherited
               JOIN pg_class AS child ON child.oid = inherited.inhrelid
               WHERE inherited.inhparent = to_regclass('pgbus_stream_' || log.id)
           ) AS numbers
    FROM pgbus_streams AS log
    WHERE to_regclass('pgbus_stream_' || log.id) IS NOT NULL
      AND has_sequence_privilege(to_regclass('pgbus_stream_' || log.id || '_position'), 'USAGE, SELECT')
    ORDER BY log.id
    """
)
# Lists the streams that have a retention period, or only `stream` if that is not NULL.
#
# `handled` is the position up to which all of the stream's consumer groups have finished (their lowest `committed`). A group
# that has not started counts as 0. `handled` is NULL if the stream has no groups, or if an operator lets retention drop
# unhandled entries (`drops_unhandled`). No group holds entries back then.
#
# `abandoned` has the ids of the groups that a failed deploy left behind, and that no worker has ever run. They do not count.
# If a worker has started one since the caller made that list, its `awaited_at` differs from `declared_at`, and it counts.
#
# A stream is skipped if it has no table, or if the role may not read its sequence, which would fail the whole statement.
RETAINED = Statement(
    sql="""
    SELECT log.id, log.partition_size, log.retention,
           coalesce(pg_sequence_last_value(to_regclass('pgbus_stream_' || log.id || '_position')), 0) AS head,
           CASE WHEN NOT log.drops_unhandled THEN (
               SELECT min(coalesce(cursors.committed, 0))
               FROM pgbus_stream_groups AS groups
               LEFT JOIN pgbus_stream_cursors AS cursors ON cursors.group_id = groups.id
               WHERE groups.stream_id = log.id
                 AND (groups.id <> ALL (%(abandoned)s::bigint[]) OR groups.awaited_at IS DISTINCT FROM groups.declared_at)
           ) END AS handled
    FROM pgbus_streams AS log
    WHERE log.retention IS NOT NULL
      AND to_regclass('pgbus_stream_' || log.id) IS NOT NULL
      AND (log.id = %(stream)s::bigint OR %(stream)s::bigint IS NULL)
      AND has_sequence_privilege(to_regclass('pgbus_stream_' || log.id || '_position'), 'USAGE, SELECT')
    ORDER BY log.id
    """
)
# The next four statements use a stream's retention lock, an advisory lock whose key is a hash of the stream's id. A sweep
# holds it while it decides which entries have expired, and removes them.
#
# Takes the lock in shared mode, which keeps retention from removing the stream's entries until this transaction ends.
KEEP_ENTRIES = Statement(
    sql="SELECT pg_advisory_xact_lock_shared(hashtextextended('pgbus retention', %(stream)s::bigint))"
)
# Takes a stream's retention lock exclusively until the transaction ends, in order to remove entries. It does not wait.
TRY_RETENTION_LOCK = Statement(
    sql="SELECT pg_try_advisory_xact_lock(hashtextextended('pgbus retention', %(stream)s::bigint)) AS is_locked"
)
# Takes a stream's retention lock exclusively for a concurrent detach, which spans transactions. It does not wait, and the
# session keeps the lock until it runs RELEASE_RETENTION_SESSION_LOCK.
TRY_RETENTION_SESSION_LOCK = Statement(
    sql="SELECT pg_try_advisory_lock(hashtextextended('pgbus retention', %(stream)s::bigint)) AS is_locked"
)
RELEASE_RETENTION_SESSION_LOCK = Statement(
    sql="SELECT pg_advisory_unlock(hashtextextended('pgbus retention', %(stream)s::bigint))"
)
# Whether the newest entry of a partition is older than the stream's retention period. If the partition is empty, the first
# entry after the partition is tested instead. If there is no such entry, the result is NULL, because an uncommitted
# transaction may have entries in the partition. The partition has the positions from `low` up to, but not
# including, `upper`.
IS_PAST_RETENTION = LogStatement(
    sql="""
    SELECT coalesce(
        (
            SELECT appended_at
            FROM pgbus_stream_0
            WHERE position >= %(low)s::bigint AND position < %(upper)s::bigint
            ORDER BY position DESC
            LIMIT 1
        ),
        (
            SELECT appended_at
            FROM pgbus_stream_0
            WHERE position >= %(upper)s::bigint
            ORDER BY position
            LIMIT 1
        )
    ) < statement_timestamp() - %(retention)s::interval AS is_past
    """
)
# Deletes expired entries with positions from `low` to `high`. Only the first `limit` entries are tested for their age.
# Otherwise a stream without expired entries would be scanned to its end.
#
# `after` is the position that the previous batch returned in `reached`, or minus infinity at first, which is why both are
# floats (see `purging.next_batch()`). The DELETE repeats the bounds, so that PostgreSQL can leave out other partitions.
TRIM = LogStatement(
    sql="""
    DELETE FROM pgbus_stream_0
    WHERE position = ANY (ARRAY(
        SELECT oldest.position
        FROM (
            SELECT position, appended_at
            FROM pgbus_stream_0
            WHERE position >= greatest(%(low)s::bigint, %(after)s::float8)::bigint AND position <= %(high)s::bigint
            ORDER BY position
            LIMIT %(limit)s::int
        ) AS oldest
        WHERE oldest.appended_at < statement_timestamp() - %(retention)s::interval
    ))
      AND position >= %(low)s::bigint
      AND position <= %(high)s::bigint
    RETURNING position::float8 AS reached
    """,
    locks=("stream_0",),
)
# Adds the entries that retention removes to the count of each group that has not handled them. They are either the
# positions `trimmed`, which this transaction has deleted, or the entries of the first `partitions` partitions, which
# are about to be detached. Afterwards would be too late, because the group's next claim passes over missing entries.
#
# An entry is unhandled if the group has not claimed it, if its range's lease has expired, or if it waits for a retry or for
# its key. One in pgbus_stream_routed has been dealt with, and a row with its own copy of the `payload` loses nothing.
#
# Removing a partition can take several tries. `dropped_below` remembers how far they have counted, so none counts twice.
RECORD_DROPPED = LogStatement(
    sql="""
    WITH lost AS MATERIALIZED (
        SELECT groups.id, unhandled.number, bound.below
        FROM pgbus_stream_groups AS groups
        JOIN pgbus_streams AS log ON log.id = groups.stream_id
        JOIN pgbus_stream_cursors AS cursors ON cursors.group_id = groups.id
        CROSS JOIN LATERAL (SELECT %(partitions)s::bigint * log.partition_size AS below) AS bound
        CROSS JOIN LATERAL (
            SELECT count(*) AS number
            FROM (
                SELECT position
                FROM pgbus_stream_0
                WHERE position > cursors.committed AND position >= groups.dropped_below AND position < bound.below
                UNION ALL
                SELECT unnest(%(trimmed)s::bigint[])
            ) AS removed
            WHERE NOT EXISTS (
                    SELECT FROM pgbus_stream_routed AS routed
                    WHERE routed.group_id = groups.id AND routed.position = removed.position
                )
              AND (
                  removed.position > cursors.claimed
                  OR EXISTS (
                      SELECT FROM pgbus_stream_leases AS lease
                      WHERE lease.group_id = groups.id
                        AND lease.until < statement_timestamp()
                        AND removed.position > lease.low
                        AND removed.position <= lease.high
                  )
                  OR EXISTS (
                      SELECT FROM pgbus_stream_exceptions AS exception
                      WHERE exception.group_id = groups.id
                        AND exception.position = removed.position
                        AND exception.status = 'ready'
                        AND exception.payload IS NULL
                  )
              )
        ) AS unhandled
        WHERE groups.stream_id = %(stream)s::bigint
          AND unhandled.number > 0
        ORDER BY groups.id
        FOR NO KEY UPDATE OF groups
    )
    UPDATE pgbus_stream_groups AS groups
    SET dropped_entries = groups.dropped_entries + lost.number,
        dropped_at = statement_timestamp(),
        dropped_below = greatest(groups.dropped_below, lost.below)
    FROM lost
    WHERE groups.id = lost.id
    """,
    locks=("stream_groups",),
)
