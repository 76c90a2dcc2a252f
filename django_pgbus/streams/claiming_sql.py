"""The statements that poll consumer groups for work, and claim the next range of entries."""

from django_pgbus.postgres import Statement
from django_pgbus.streams.logs_sql import LogStatement
from django_pgbus.streams.size_sql import last_to_load
from django_pgbus.streams.sql import IS_SAME_GROUP, IS_SAME_SERVER, SERVER

# Defines `appender`: for each sequence of this database, the other transactions that may have taken a value from it.
# Such a transaction locks the sequence and its own id until it ends. Every role may read these locks.
# - The locks are matched by `virtualtransaction`, because PREPARE removes the pid from one lock after another.
# - A transaction that has waited for another one briefly has a ShareLock on that one's id.
# - An open savepoint adds a row with its own, higher id.
# - pg_locks shows 32 bits of an id, so the rest is taken from the snapshot.
WITH_APPENDERS = """
    WITH held AS MATERIALIZED (
        SELECT virtualtransaction, pid, locktype, mode, database, relation, transactionid
        FROM pg_locks
        WHERE pid IS DISTINCT FROM pg_backend_pid()
    ), appender AS (
        SELECT used.relation AS sequence, own.pid, own.transactionid,
               known::text::bigint + age(known::xid) - age(own.transactionid) AS xid
        FROM held AS used
        JOIN held AS own USING (virtualtransaction)
        CROSS JOIN pg_snapshot_xmin(pg_current_snapshot()) AS known
        WHERE used.database = (SELECT oid FROM pg_database WHERE datname = current_database())
          AND used.mode = 'RowExclusiveLock'
          AND own.locktype = 'transactionid'
          AND own.mode = 'ExclusiveLock'
    )"""
# The lowest and highest id of a stream's appenders, or NULL if it has none. The locks are read after the statement's
# snapshot was taken, so only a later statement is sure to see the entries of a transaction that is not listed.
APPENDERS = LogStatement(
    sql=f"""{WITH_APPENDERS}
    SELECT min(xid) AS oldest, max(xid) AS newest, ({SERVER.sql}) AS server
    FROM appender
    WHERE sequence = 'pgbus_stream_0_position'::regclass
    """
)
# Polls all groups of a worker process in one statement. It writes nothing and takes no transaction id.
# `head` is the last position that the sequence issued, committed or not, or 0 if the sequence was never used. `head`
# keeps its value when retention empties the stream. The worker uses the snapshot's `xmin` to learn which missing
# positions can no longer be committed. It compares `xmin` with the (head, transaction id) pairs that it saved earlier,
# and with the pair in the cursor's `pending_head` and `pending_xid`.
PROBE = Statement(
    sql="""
    SELECT groups.id, groups.stream_id, cursors.claimed, cursors.committed, cursors.settled_head, cursors.epoch,
           cursors.rewinds, cursors.pending_head, cursors.pending_xid::text::bigint AS pending_xid,
           cursors.key_failed_at, groups.name,
           (SELECT name FROM pgbus_streams WHERE id = groups.stream_id) AS stream_name,
           cursors.fence, cursors.epoch = %(system)s::text || '/' || pg_relation_filenode(log.sequence) AS same_epoch,
           -- Read the sequence only if permitted. Before PostgreSQL 17, the error would stop all groups.
           coalesce(CASE WHEN log.may_read_sequence THEN pg_sequence_last_value(log.sequence) END, 0) AS head,
           log.may_read_sequence,
           extract(epoch FROM pg_postmaster_start_time()) || '/'
               || coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), 0) AS server,
           pg_snapshot_xmin(pg_current_snapshot())::text::bigint AS xmin,
           groups.paused_at IS NOT NULL AS paused,
           extract(epoch FROM groups.backoff_until - statement_timestamp())::float8 AS backoff_in,
           EXISTS (
               SELECT FROM pgbus_stream_leases AS lease
               WHERE lease.group_id = groups.id AND lease.until < statement_timestamp()
               OFFSET 0
           ) AS expired,
           (SELECT count(*) FROM pgbus_stream_leases AS lease WHERE lease.group_id = groups.id) AS leased_ranges,
           CASE WHEN groups.id = ANY (%(failing)s::bigint[]) THEN EXISTS (
               SELECT FROM pgbus_workers AS peer
               JOIN pgbus_streams AS stream ON stream.id = groups.stream_id
               WHERE peer.id <> %(worker)s::uuid
                 AND peer.beat_at > statement_timestamp() - peer.lease
                 AND peer.state NOT IN ('draining', 'stopping')
                 AND stream.name || '/' || groups.name = ANY (string_to_array(peer.streams, ', '))
           ) END AS has_peers,
           -- A number that changes when leased entries are finished or claimed, or NULL if none are leased.
           CASE WHEN groups.id = ANY (%(failing)s::bigint[]) THEN (
               SELECT sum(leased.position)
               FROM (
                   SELECT lease.low AS position FROM pgbus_stream_leases AS lease WHERE lease.group_id = groups.id
                   UNION ALL
                   SELECT exception.position FROM pgbus_stream_exceptions AS exception
                   WHERE exception.group_id = groups.id AND exception.status = 'running'
               ) AS leased
           ) END AS progress,
           (
               SELECT extract(epoch FROM min(exception.due_at) - statement_timestamp())::float8
               FROM pgbus_stream_exceptions AS exception
               WHERE exception.group_id = groups.id AND exception.status = 'ready'
           ) AS due_in,
           (
               SELECT extract(epoch FROM min(exception.until) - statement_timestamp())::float8
               FROM pgbus_stream_exceptions AS exception
               WHERE exception.group_id = groups.id AND exception.status = 'running'
           ) AS expires_in
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_stream_cursors AS cursors ON cursors.group_id = groups.id
    CROSS JOIN LATERAL (
        SELECT named.sequence, has_sequence_privilege(named.sequence, 'USAGE, SELECT') AS may_read_sequence
        FROM to_regclass('pgbus_stream_' || groups.stream_id || '_position') AS named (sequence)
    ) AS log
    WHERE groups.id = ANY (%(groups)s::bigint[])
    """
)
# Whether the entry right after a consumer group's saved position is visible. If so, it can be claimed without waiting for
# another transaction to end.
NEXT_ENTRY_EXISTS = LogStatement(
    sql="""
    SELECT EXISTS (SELECT FROM pgbus_stream_0 WHERE position = %(position)s::bigint)
    """
)
# Whether another session may be attaching a partition right now. PostgreSQL first makes the commit visible, then tells
# other sessions about the new partition, and only then releases its lock on the table. A query planned in between
# misses that partition, and would mistake its entries for rolled-back positions. A worker therefore first learns that the
# transactions of some missing positions have ended, then runs this check, and only then sends a claim that may skip those
# positions.
IS_REPARTITIONED = LogStatement(
    sql="""
    SELECT EXISTS (
        SELECT FROM pg_locks
        WHERE locktype = 'relation'
          AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
          AND relation = 'pgbus_stream_0'::regclass
          AND granted
          AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')
    )
    """
)
# Claims the next range of entries for a group, and deletes the lease of the finished range `done`.
# - It does neither unless the group, the cursor and the server are as expected.
# - It must be the first statement of its transaction. Its transaction id is then newer than `head`, which an earlier
#   statement read. consuming/fence.py needs that order to tell when a missing position can be skipped.
# - `settled` is the position up to which the worker already knew that all appends have ended. Another worker may have
#   stored a higher value in the cursor, but the claim must not use that value: after waiting for the lock, this
#   statement sees the newest version of the cursor, but still sees the entries through its older snapshot.
# - `position - claimed > 0` is written this way to prevent partition pruning at run time. PostgreSQL 18 can wrongly
#   prune partitions that have entries if the cursor changed while the claim waited for it.
# - `low` and `upper` prune the scan to one or two partitions before it starts. If the cursor is outside these bounds,
#   nothing is claimed and the worker probes again.
# - Only the leased entries, those up to `high`, are returned. The byte limit can only lower `high`, so it skips nothing.
# - The row with position 0 carries metadata, not an entry. Its last value is true if some of the entries may already
#   have been routed to queues. The value is also true if the cursor changed after the snapshot was taken, because a
#   routing worker may then have committed rows that only a later statement can see.
CLAIM = LogStatement(
    sql=f"""
    WITH cursor AS MATERIALIZED (
        SELECT cursors.claimed, cursors.pending_head, cursors.pending_xid, cursors.ctid AS version
        FROM pgbus_stream_cursors AS cursors
        WHERE cursors.group_id = %(group)s::bigint
          AND {IS_SAME_GROUP}
          AND cursors.fence = %(fence)s::smallint
          AND cursors.epoch = %(system)s::text || '/' || pg_relation_filenode('pgbus_stream_0_position')
          AND {IS_SAME_SERVER}
          AND (cursors.epoch <> %(epoch)s::text) IS NOT TRUE
          AND cursors.claimed >= %(low)s::bigint
          AND cursors.claimed < %(upper)s::bigint
        ORDER BY cursors.group_id
        FOR NO KEY UPDATE OF cursors
    ), freed AS (
        DELETE FROM pgbus_stream_leases
        WHERE token = %(done)s::uuid
          AND EXISTS (SELECT FROM cursor)
        RETURNING token
    ), proof AS MATERIALIZED (
        SELECT cursor.claimed, %(settled)s::bigint AS settled,
               cursor.pending_xid IS NULL
                   OR cursor.pending_head <= greatest(%(settled)s::bigint, cursor.claimed)
                   OR cursor.pending_xid <= pg_snapshot_xmin(pg_current_snapshot()) AS is_free
        FROM cursor
        WHERE NOT EXISTS (
            SELECT FROM pgbus_stream_groups AS groups
            WHERE groups.id = %(group)s::bigint
              AND (groups.paused_at IS NOT NULL OR groups.backoff_until > statement_timestamp())
        )
    ), visible AS MATERIALIZED (
        SELECT position, appended_at, payload
        FROM pgbus_stream_0
        WHERE position > %(low)s::bigint
          AND position <= %(upper)s::bigint
          AND position - (SELECT claimed FROM proof) > 0
        ORDER BY position
        LIMIT %(limit)s::int
    ), cut AS MATERIALIZED (
        SELECT {last_to_load("visible")} AS position
    ), seen AS (
        SELECT count(*) AS entries, max(position) AS last FROM visible
    ), unbroken AS (
        SELECT CASE
                   WHEN seen.entries = 0 THEN proof.claimed
                   WHEN seen.entries = seen.last - proof.claimed THEN seen.last
                   ELSE (
                       SELECT coalesce(max(placed.position), (SELECT claimed FROM proof))
                       FROM (SELECT position, row_number() OVER (ORDER BY position) AS place FROM visible) AS placed
                       WHERE placed.position - placed.place = (SELECT claimed FROM proof)
                   )
               END AS last
        FROM proof, seen
    ), leap AS MATERIALIZED (
        SELECT proof.claimed AS low, proof.is_free, proof.settled,
               least(
                   (SELECT position FROM cut),
                   greatest(
                       unbroken.last,
                       least(
                           proof.settled,
                           CASE WHEN seen.entries = %(limit)s::int THEN seen.last ELSE %(upper)s::bigint END
                       )
                   )
               ) AS high
        FROM proof, seen, unbroken
    ), moved AS (
        UPDATE pgbus_stream_cursors AS cursors
        SET claimed = leap.high,
            anchor = greatest(cursors.anchor, (SELECT max(position) FROM visible WHERE position <= leap.high)),
            anchored_at = (SELECT clock_timestamp()),
            settled_head = greatest(cursors.settled_head, leap.settled),
            pending_head = CASE
                               WHEN leap.is_free AND leap.high = leap.low THEN %(head)s::bigint
                               ELSE cursors.pending_head
                           END,
            pending_xid = CASE
                              WHEN leap.is_free AND leap.high = leap.low THEN pg_current_xact_id()
                              WHEN NOT leap.is_free THEN cursors.pending_xid
                          END
        FROM leap
        WHERE cursors.group_id = %(group)s::bigint
          AND (leap.high > leap.low OR (leap.is_free AND %(head)s::bigint > leap.high))
    ), leased AS (
        INSERT INTO pgbus_stream_leases (token, group_id, low, high, worker, until)
        SELECT %(token)s::uuid, %(group)s::bigint, leap.low, leap.high, %(worker)s::uuid,
               statement_timestamp() + %(lease)s::interval
        FROM leap
        WHERE EXISTS (SELECT FROM visible WHERE position <= leap.high)
        RETURNING id
    )
    SELECT 0::bigint AS position, 0::bigint AS appended_at,
           json_build_array(
               (SELECT low FROM leap), (SELECT high FROM leap), (SELECT id FROM leased), (SELECT count(*) FROM freed),
               (SELECT position FROM cut),
               coalesce(pg_sequence_last_value('pgbus_stream_0_position'), 0),
               pg_snapshot_xmin(pg_current_snapshot())::text::bigint,
               CASE WHEN EXISTS (SELECT FROM cursor) THEN pg_current_xact_id()::text::bigint END,
               EXISTS (
                   SELECT FROM pgbus_stream_routed AS routed
                   WHERE routed.group_id = %(group)s::bigint AND routed.position > %(low)s::bigint
               ) OR (SELECT version FROM cursor) <> (
                   SELECT earlier.ctid FROM pgbus_stream_cursors AS earlier WHERE earlier.group_id = %(group)s::bigint
               )
           )::text AS payload
    UNION ALL
    SELECT visible.position, (extract(epoch FROM visible.appended_at) * 1000000)::bigint, visible.payload::text
    FROM visible
    CROSS JOIN leap
    WHERE visible.position <= leap.high
    """,
    locks=("stream_cursors", "stream_leases"),
)
