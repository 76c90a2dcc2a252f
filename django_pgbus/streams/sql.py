"""
The SQL statements of consumer groups. Each statement declares the tables whose rows it locks.

- `claiming`: check the session, probe for work, and claim a range.
- `ranges`: read, renew, reclaim and end the leases of ranges.
- `keys`: keep entries with the same key in order.
- `retry_entries`: retry single entries, and manage dead letters.
- `groups`: declare, pause and rewind groups, and restart halted ones.
- `resuming`: check whether a stream is intact after it has moved.
- `backoff`: make a group wait after TryLater.
- `routing`: route entries into queues.

Claims and rewinds of one group wait for each other on the group's cursor row. A claim holds that lock for one statement,
or for two if the group has a key. Ending a range waits only for a rewind, or for a worker that is reclaiming the same
expired range. Appends never wait for any of these statements.

`= ANY (ARRAY[one])` and `OFFSET 0` only steer the planner. See `Statement` for the reason.
"""

from django_pgbus.postgres import Statement
from django_pgbus.releases.sql import IS_DEPLOYING
from django_pgbus.streams.logs_sql import LogStatement

# --- Statements that declare, pause and rewind consumer groups, restart halted ones, and record their progress

GROUPS = Statement(
    sql="""
    SELECT groups.id, streams.id AS stream_id, streams.name AS stream, groups.name, streams.partition_size
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_streams AS streams ON streams.id = groups.stream_id
    WHERE (streams.name, groups.name) IN (
        SELECT wanted.stream, wanted.name
        FROM unnest(%(streams)s::text[], %(names)s::text[]) AS wanted (stream, name)
    )
    """
)
DECLARE_GROUP = Statement(
    sql="""
    INSERT INTO pgbus_stream_groups AS groups (stream_id, name, handler, keyed, routes, declared_at, awaited_at)
    VALUES (%(stream)s::bigint, %(name)s::text, %(handler)s::text, %(keyed)s::boolean, %(routes)s::boolean,
            statement_timestamp(), CASE WHEN %(migrates)s::boolean THEN statement_timestamp() END)
    ON CONFLICT (stream_id, name) DO UPDATE
    SET handler = excluded.handler,
        keyed = excluded.keyed,
        routes = excluded.routes,
        declared_at = excluded.declared_at,
        awaited_at = CASE WHEN groups.awaited_at = groups.declared_at THEN excluded.awaited_at END
    RETURNING groups.id, (SELECT count(*) = 0 FROM pgbus_stream_cursors AS cursors WHERE cursors.group_id = groups.id)
        AS is_new
    """,
    locks=("stream_groups",),
)
# Give existing groups the options of the release in force.
SET_GROUP_OPTIONS = Statement(
    sql="""
    UPDATE pgbus_stream_groups AS groups
    SET handler = outdated.handler, keyed = outdated.keyed, routes = outdated.routes
    FROM (
        SELECT stored.id, wanted.handler, wanted.keyed, wanted.routes
        FROM pgbus_stream_groups AS stored
        JOIN pgbus_streams AS streams ON streams.id = stored.stream_id
        JOIN jsonb_to_recordset(%(groups)s::jsonb) AS wanted (name text, handler text, keyed boolean, routes boolean)
          ON wanted.name = streams.name || '/' || stored.name
        WHERE (stored.handler, stored.keyed, stored.routes) <> (wanted.handler, wanted.keyed, wanted.routes)
        ORDER BY stored.id
        LIMIT %(limit)s::int
        FOR NO KEY UPDATE OF stored SKIP LOCKED
    ) AS outdated
    WHERE groups.id = outdated.id
    """,
    locks=("stream_groups",),
)
# List the groups that no worker has run, and that `migrate` last declared at least `age` ago.
AWAITED_GROUPS = Statement(
    sql="""
    SELECT groups.id, streams.name || '/' || groups.name AS name
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_streams AS streams ON streams.id = groups.stream_id
    WHERE groups.awaited_at = groups.declared_at
      AND groups.awaited_at <= statement_timestamp() - %(age)s::interval
    """
)
ADD_CURSOR = Statement(
    sql="""
    INSERT INTO pgbus_stream_cursors (group_id, claimed, committed, fence, epoch)
    SELECT %(group)s::bigint, %(start)s::bigint, %(start)s::bigint, %(fence)s::smallint,
           (SELECT system_identifier::text FROM pg_control_system()) || '/'
               || pg_relation_filenode(to_regclass('pgbus_stream_' || %(stream)s::bigint || '_position'))
    ON CONFLICT (group_id) DO NOTHING
    """
)
# Finds the start for a group with `start=<datetime>`: the last visible position before the first entry appended at or
# after `since`. Starting there includes any missing positions between those two entries, which a running transaction may
# still commit. The scan is not bounded, but it runs only once, when the group is created.
LAST_BEFORE = LogStatement(
    sql="""
    SELECT max(position)
    FROM pgbus_stream_0
    WHERE position < coalesce(
        (SELECT min(position) FROM pgbus_stream_0 WHERE appended_at >= %(since)s::timestamptz),
        9223372036854775807
    )
    """
)
# Whether the group is a relay, and the first entry that it has claimed after `position` is older than `age`.
RESENDS_OLD_ENTRY = LogStatement(
    sql="""
    SELECT entry.appended_at < statement_timestamp() - make_interval(secs => %(age)s::float8)
    FROM pgbus_stream_0 AS entry
    WHERE entry.position > %(position)s::bigint
      AND entry.position <= (SELECT claimed FROM pgbus_stream_cursors WHERE group_id = %(group)s::bigint)
      AND (SELECT handler FROM pgbus_stream_groups WHERE id = %(group)s::bigint) LIKE %(handler)s::text
    ORDER BY entry.position
    LIMIT 1
    """
)
LOCK_CURSOR = Statement(
    sql="""
    SELECT cursors.claimed, cursors.committed, cursors.rewinds
    FROM pgbus_stream_cursors AS cursors
    WHERE cursors.group_id = %(group)s::bigint
    ORDER BY cursors.group_id
    FOR NO KEY UPDATE
    """,
    locks=("stream_cursors",),
)
# Rewinding a consumer group to `position` runs DROP_LEASES, DROP_KEYS and DROP_RETRY_ENTRIES in this order, which is the
# order in which their tables must be locked. This statement deletes the leases above `position`. Leases below it are
# unfinished work and continue. A lease that spans `position` is shortened to end there. It also expires and gets a new
# token, so that any worker can take over its remaining entries.
DROP_LEASES = Statement(
    sql="""
    WITH above AS MATERIALIZED (
        SELECT lease.id, lease.low
        FROM pgbus_stream_leases AS lease
        WHERE lease.group_id = %(group)s::bigint
          AND lease.high > %(position)s::bigint
        ORDER BY lease.id
        FOR UPDATE
    ), cut AS (
        UPDATE pgbus_stream_leases AS lease
        SET high = %(position)s::bigint,
            token = gen_random_uuid(),
            until = statement_timestamp() - interval '1 second',
            reclaims = greatest(lease.reclaims - 1, -1)
        FROM above
        WHERE lease.id = ANY (ARRAY[above.id])
          AND above.low < %(position)s::bigint
    )
    DELETE FROM pgbus_stream_leases AS lease
    USING above
    WHERE lease.id = ANY (ARRAY[above.id])
      AND above.low >= %(position)s::bigint
    """,
    locks=("stream_leases",),
)
DROP_KEYS = Statement(
    sql="""
    DELETE FROM pgbus_stream_keys AS held
    WHERE held.group_id = %(group)s::bigint
      AND NOT EXISTS (SELECT FROM pgbus_stream_leases AS lease WHERE lease.id = held.lease_id OFFSET 0)
    """,
    locks=("stream_keys",),
)
# For a rewind, deletes the failed and postponed entries above `position`. A dead letter is kept if retention has
# removed its entry from the stream, because the dead letter then holds the only copy. That also applies to a dead
# letter that was made ready to run again.
DROP_RETRY_ENTRIES = LogStatement(
    sql="""
    WITH above AS MATERIALIZED (
        SELECT exception.id
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.group_id = %(group)s::bigint
          AND exception.position > %(position)s::bigint
          AND (
              exception.payload IS NULL
              OR EXISTS (SELECT FROM pgbus_stream_0 AS entry WHERE entry.position = exception.position OFFSET 0)
          )
        ORDER BY exception.id
        FOR UPDATE OF exception
    )
    DELETE FROM pgbus_stream_exceptions AS exception
    WHERE exception.id = ANY (ARRAY(SELECT id FROM above))
    """,
    locks=("stream_exceptions",),
)
REWIND = Statement(
    sql="""
    UPDATE pgbus_stream_cursors
    SET claimed = %(position)s::bigint,
        committed = least(committed, %(position)s::bigint),
        rewinds = rewinds + 1
    WHERE group_id = %(group)s::bigint
    """,
    locks=("stream_cursors",),
)
SET_PAUSED = Statement(
    sql="""
    UPDATE pgbus_stream_groups AS groups
    SET paused_at = CASE WHEN %(paused)s::boolean THEN statement_timestamp() END
    FROM pgbus_streams AS streams
    WHERE streams.id = groups.stream_id
      AND streams.name = %(stream)s::text
      AND groups.name = %(name)s::text
      AND (groups.paused_at IS NOT NULL) <> %(paused)s::boolean
    """,
    locks=("stream_groups",),
)
# Computes each group's new `committed`, the position up to which all entries are finished. RAISE_COMMITTED writes the
# result. These must be two statements: a single one could wait for a claim's lock on the cursor, and then see the new
# `claimed` but not the claim's new lease. It would move `committed` past that lease.
COMPUTE_COMMITTED = Statement(
    sql="""
    SELECT cursors.group_id, cursors.rewinds, cursors.committed, rolled.committed AS may_be,
           extract(epoch FROM pg_postmaster_start_time()) || '/'
               || coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), 0) AS server
    FROM pgbus_stream_cursors AS cursors
    JOIN pgbus_stream_groups AS groups ON groups.id = cursors.group_id
    CROSS JOIN LATERAL (
        SELECT least(
            cursors.claimed,
            (SELECT min(lease.low) FROM pgbus_stream_leases AS lease WHERE lease.group_id = cursors.group_id),
            (
                SELECT min(exception.position) - 1
                FROM pgbus_stream_exceptions AS exception
                WHERE exception.group_id = cursors.group_id
                  AND exception.status IN ('ready', 'running')
                  AND exception.payload IS NULL
            )
        ) AS committed
    ) AS rolled
    WHERE rolled.committed > cursors.committed
      AND (%(groups)s::bigint[] IS NULL OR cursors.group_id = ANY (%(groups)s::bigint[]))
    ORDER BY cursors.group_id
    LIMIT %(limit)s::int
    """
)
# Writes the result of COMPUTE_COMMITTED, unless the group was rewound or the server changed in between. It also deletes
# the rows of pgbus_stream_routed that `committed` has passed. Such rows are left over when `route_to` is removed from a
# group.
RAISE_COMMITTED = Statement(
    sql="""
    WITH known AS MATERIALIZED (
        SELECT cursors.group_id, computed.committed
        FROM pgbus_stream_cursors AS cursors
        JOIN unnest(%(groups)s::bigint[], %(rewinds)s::int[], %(committed)s::bigint[])
             AS computed (group_id, rewinds, committed)
            ON computed.group_id = cursors.group_id AND computed.rewinds = cursors.rewinds
        WHERE %(server)s::text = extract(epoch FROM pg_postmaster_start_time()) || '/'
            || coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), 0)
        ORDER BY cursors.group_id
        FOR NO KEY UPDATE OF cursors SKIP LOCKED
    ), passed AS (
        DELETE FROM pgbus_stream_routed AS routed
        USING known
        WHERE routed.group_id = ANY (ARRAY[known.group_id])
          AND routed.position <= known.committed
    )
    UPDATE pgbus_stream_cursors AS cursors
    SET committed = greatest(cursors.committed, known.committed)
    FROM known
    WHERE cursors.group_id = known.group_id
    """,
    locks=("stream_cursors", "stream_routed"),
)
# Restarts a halted consumer group by storing the current cluster and stream sequence in its cursor row. It discards what
# the cursor recorded about ended transactions, since that refers to the old cluster or sequence. `claimed` and `committed`
# do not change.
REPAIR = Statement(
    sql="""
    UPDATE pgbus_stream_cursors AS cursors
    SET fence = %(fence)s::smallint,
        epoch = (SELECT system_identifier::text FROM pg_control_system()) || '/'
                || pg_relation_filenode(to_regclass('pgbus_stream_' || groups.stream_id || '_position')),
        settled_head = 0,
        pending_head = 0,
        pending_xid = NULL
    FROM pgbus_stream_groups AS groups
    WHERE groups.id = cursors.group_id
      AND groups.id = %(group)s::bigint
    RETURNING cursors.claimed, cursors.committed
    """,
    locks=("stream_cursors",),
)


# --- Statements that check whether a stream is intact after it has moved to another cluster or sequence -----

# Lists the cursors whose epoch has changed or, if `is_moved` is false, the others whose anchor may be outdated.
STREAM_CURSORS = Statement(
    sql="""
    SELECT groups.id, groups.name, groups.stream_id, streams.name AS stream, cursors.fence
    FROM pgbus_stream_cursors AS cursors
    JOIN pgbus_stream_groups AS groups ON groups.id = cursors.group_id
    JOIN pgbus_streams AS streams ON streams.id = groups.stream_id
    CROSS JOIN to_regclass('pgbus_stream_' || streams.id || '_position') AS log (sequence)
    WHERE (cursors.group_id = %(group)s::bigint OR %(group)s::bigint IS NULL)
      AND %(is_moved)s::boolean = (
          cursors.epoch <> (SELECT system_identifier::text FROM pg_control_system())
                           || '/' || pg_relation_filenode(log.sequence)
      )
      AND (%(is_moved)s::boolean OR cursors.claimed > coalesce(cursors.anchor, -1))
      AND has_sequence_privilege(log.sequence, 'USAGE, SELECT')
      AND has_table_privilege(to_regclass('pgbus_stream_' || streams.id), 'SELECT')
    ORDER BY cursors.anchored_at NULLS FIRST, cursors.group_id
    LIMIT %(limit)s::int
    """
)
TRY_LOCK_CURSOR = Statement(
    sql="""
    SELECT cursors.claimed
    FROM pgbus_stream_cursors AS cursors
    WHERE cursors.group_id = %(group)s::bigint
    ORDER BY cursors.group_id
    FOR NO KEY UPDATE SKIP LOCKED
    """,
    locks=("stream_cursors",),
)
# Anchors a cursor at the last entry that it has claimed or routed. The caller must have locked the cursor: CLAIM explains
# why a statement that prunes partitions must not wait for a row.
ANCHOR = LogStatement(
    sql="""
    UPDATE pgbus_stream_cursors AS cursors
    SET anchor = greatest(
            0,
            (SELECT max(position) FROM pgbus_stream_0 WHERE position <= cursors.claimed),
            (SELECT max(position) FROM pgbus_stream_routed WHERE group_id = cursors.group_id)
        ),
        anchored_at = (SELECT clock_timestamp())
    WHERE cursors.group_id = %(group)s::bigint
      AND cursors.epoch = (SELECT system_identifier::text FROM pg_control_system())
                          || '/' || pg_relation_filenode('pgbus_stream_0_position')
    """,
    locks=("stream_cursors",),
)
# - `has_anchor`: the anchor's entry exists, or retention has removed everything up to it and the group needs none of that.
# - `is_continued`: without the anchor's entry, a gap right after the cursor could be entries that were not copied.
# - `is_being_copied`: a subscription may still write to these tables, or pg_restore has not finished with them. It adds
#   the primary key of a table after the rows.
EVIDENCE = LogStatement(
    sql="""
    SELECT log.head, greatest(cursors.claimed, (SELECT max(position) FROM pgbus_stream_0)) AS highest,
           split_part(cursors.epoch, '/', 1) <> (SELECT system_identifier::text FROM pg_control_system())
               AS is_other_cluster,
           coalesce(anchor.appended_at <= cursors.anchored_at, false) OR (
               cursors.anchor IS NOT NULL
               AND (cursors.anchor = 0 OR streams.retention IS NOT NULL)
               AND NOT EXISTS (SELECT FROM pgbus_stream_0 WHERE position <= greatest(cursors.claimed, cursors.anchor))
               AND NOT EXISTS (SELECT FROM pgbus_stream_leases WHERE group_id = cursors.group_id)
               AND (
                   SELECT position FROM pgbus_stream_exceptions WHERE group_id = cursors.group_id AND payload IS NULL
                   ORDER BY position LIMIT 1
               ) IS NULL
           ) AS has_anchor,
           anchor.appended_at IS NOT NULL
               OR log.head = cursors.claimed
               OR EXISTS (SELECT FROM pgbus_stream_0 WHERE position = cursors.claimed + 1) AS is_continued,
           EXISTS (
               SELECT FROM pg_subscription_rel AS copied
               JOIN pg_subscription AS subscription ON subscription.oid = copied.srsubid
               WHERE coalesce(pg_partition_root(copied.srrelid), copied.srrelid)
                         IN ('pgbus_stream_0'::regclass, 'pgbus_stream_cursors'::regclass)
                 AND (subscription.subenabled OR copied.srsubstate <> 'r')
           ) OR EXISTS (
               SELECT FROM unnest(ARRAY['leases', 'keys', 'exceptions', 'routed']) AS state (name)
               WHERE NOT EXISTS (
                   SELECT FROM pg_index WHERE indrelid = to_regclass('pgbus_stream_' || state.name) AND indisprimary
               )
           ) AS is_being_copied
    FROM pgbus_stream_cursors AS cursors
    JOIN pgbus_stream_groups AS groups ON groups.id = cursors.group_id
    JOIN pgbus_streams AS streams ON streams.id = groups.stream_id
    CROSS JOIN (SELECT coalesce(pg_sequence_last_value('pgbus_stream_0_position'), 0) AS head) AS log
    LEFT JOIN LATERAL (SELECT appended_at FROM pgbus_stream_0 WHERE position = cursors.anchor OFFSET 0) AS anchor ON true
    WHERE cursors.group_id = %(group)s::bigint
    """
)
# Whether an entry that the cursor has passed was appended after the last claim, so that the group would skip it. A
# sequence that was not copied issues the first positions again, and one that was copied too early the last ones.
HAS_REISSUED_POSITION = LogStatement(
    sql="""
    SELECT EXISTS (
        SELECT FROM (
            (SELECT appended_at FROM pgbus_stream_0 WHERE position <= passed ORDER BY position LIMIT %(limit)s::int)
            UNION ALL
            (SELECT appended_at FROM pgbus_stream_0 WHERE position <= passed ORDER BY position DESC LIMIT %(limit)s::int)
        ) AS entry
        WHERE entry.appended_at > cursors.anchored_at
    ) AS is_reissued
    FROM pgbus_stream_cursors AS cursors
    CROSS JOIN greatest(cursors.claimed, cursors.anchor) AS passed
    WHERE cursors.group_id = %(group)s::bigint
    """
)


# --- Statements that check the connection, poll consumer groups for work, and claim the next range of entries

# Checks whether this connection may consume streams. It must be to the primary, because only the primary can tell
# whether a missing position may still be committed. Also returns the cluster's system identifier, which a cursor stores
# in `epoch` to detect that it was moved to another cluster.
SESSION = Statement(
    sql="""
    SELECT pg_is_in_recovery() AS standby,
           pg_current_xact_id_if_assigned() IS NOT NULL AS wrote,
           (SELECT system_identifier::text FROM pg_control_system()) AS system
    """
)
# Identifies one uninterrupted run of one server. After a failover or a crash, positions and transaction ids may be
# issued again, and a pooler hides the change by keeping its clients connected. Another server has another start time.
# Crash recovery keeps the start time but resets the statistics. Every role may call both functions. Statements that
# rely on a worker's cached state repeat this expression to check that the server is still the same.
SERVER = Statement(
    sql="""
    SELECT extract(epoch FROM pg_postmaster_start_time()) || '/'
               || coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), 0) AS server
    """
)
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
           cursors.pending_head, cursors.pending_xid::text::bigint AS pending_xid,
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
# - It must be the first statement of its transaction. Its transaction id is then newer than `head`, which an earlier
#   statement read. consuming/fence.py needs that order to tell when a missing position can be skipped.
# - `settled` is the position up to which the worker already knew that all appends have ended. Another worker may have
#   stored a higher value in the cursor, but the claim must not use that value: after waiting for the lock, this
#   statement sees the newest version of the cursor, but still sees the entries through its older snapshot.
# - `position - claimed > 0` is written this way to prevent partition pruning at run time. PostgreSQL 18 can wrongly
#   prune partitions that have entries if the cursor changed while the claim waited for it.
# - `low` and `upper` prune the scan to one or two partitions before it starts. If the cursor is outside these bounds,
#   nothing is claimed and the worker probes again.
# - Only the leased entries, those up to `high`, are returned.
# - The row with position 0 carries metadata, not an entry. Its last value is true if some of the entries may already
#   have been routed to queues. The value is also true if the cursor changed after the snapshot was taken, because a
#   routing worker may then have committed rows that only a later statement can see.
CLAIM = LogStatement(
    sql="""
    WITH cursor AS MATERIALIZED (
        SELECT cursors.claimed, cursors.pending_head, cursors.pending_xid, cursors.ctid AS version
        FROM pgbus_stream_cursors AS cursors
        WHERE cursors.group_id = %(group)s::bigint
          AND cursors.fence = %(fence)s::smallint
          AND cursors.epoch = %(system)s::text || '/' || pg_relation_filenode('pgbus_stream_0_position')
          AND (
              %(server)s::text <> extract(epoch FROM pg_postmaster_start_time()) || '/'
                  || coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), 0)
          ) IS NOT TRUE
          AND (cursors.epoch <> %(epoch)s::text) IS NOT TRUE
          AND cursors.claimed >= %(low)s::bigint
          AND cursors.claimed < %(upper)s::bigint
        ORDER BY cursors.group_id
        FOR NO KEY UPDATE
    ), freed AS (
        DELETE FROM pgbus_stream_leases
        WHERE token = %(done)s::uuid
          AND (SELECT count(*) FROM cursor) >= 0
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
               greatest(
                   unbroken.last,
                   least(
                       proof.settled,
                       CASE WHEN seen.entries = %(limit)s::int THEN seen.last ELSE %(upper)s::bigint END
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


# --- Statements that read, renew, reclaim and end the leases that workers hold on ranges of stream entries --

READ_RANGE = LogStatement(
    sql="""
    SELECT position, (extract(epoch FROM appended_at) * 1000000)::bigint, payload::text
    FROM pgbus_stream_0
    WHERE position > %(low)s::bigint
      AND position <= %(high)s::bigint
    ORDER BY position
    LIMIT %(limit)s::int
    """
)
ROUTED_IN_RANGE = Statement(
    sql="""
    SELECT position
    FROM pgbus_stream_routed
    WHERE group_id = %(group)s::bigint
      AND position > %(low)s::bigint
      AND position <= %(high)s::bigint
    """
)
# Finds the lease on a range of stream entries by its token. If the connection broke while a worker was claiming those
# entries, the worker uses this to learn whether the claim succeeded.
FIND_LEASE = Statement(
    sql="""
    SELECT id, low, high, reclaims FROM pgbus_stream_leases WHERE token = %(token)s::uuid
    """
)
# Lets a worker take back its range of entries after its connection broke while it was committing the handler's work. A
# locked lease row means that the commit is still in progress, so that row is skipped. If the commit then fails, the lease
# expires.
RESUME_RANGE = Statement(
    sql="""
    WITH mine AS MATERIALIZED (
        SELECT lease.id
        FROM pgbus_stream_leases AS lease
        WHERE lease.token = %(token)s::uuid
        ORDER BY lease.token
        FOR NO KEY UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_leases AS lease
    SET reclaims = lease.reclaims + 1
    WHERE lease.id = ANY (ARRAY(SELECT id FROM mine))
    RETURNING lease.id, lease.low, lease.high, lease.reclaims
    """,
    locks=("stream_leases",),
)
# Takes over the earliest range of stream entries whose lease has expired, unless the group is backing off.
RECLAIM = Statement(
    sql="""
    WITH expired AS MATERIALIZED (
        SELECT lease.id
        FROM pgbus_stream_leases AS lease
        WHERE lease.group_id = %(group)s::bigint
          AND lease.until < statement_timestamp()
          AND NOT EXISTS (
              SELECT FROM pgbus_stream_groups WHERE id = %(group)s::bigint AND backoff_until > statement_timestamp()
          )
        ORDER BY lease.low
        LIMIT 1
        FOR UPDATE OF lease SKIP LOCKED
    )
    UPDATE pgbus_stream_leases AS lease
    SET token = %(token)s::uuid,
        worker = %(worker)s::uuid,
        until = statement_timestamp() + %(lease)s::interval,
        claimed_at = statement_timestamp(),
        reclaims = lease.reclaims + 1
    WHERE lease.id = ANY (ARRAY(SELECT id FROM expired))
    RETURNING lease.id, lease.low, lease.high, lease.reclaims
    """,
    locks=("stream_leases",),
)
# Renews the leases on ranges of stream entries. Locked rows are skipped, because those ranges are being finished or taken
# over by another worker.
RENEW = Statement(
    sql="""
    WITH mine AS MATERIALIZED (
        SELECT lease.id
        FROM pgbus_stream_leases AS lease
        WHERE lease.token = ANY (%(tokens)s::uuid[])
        ORDER BY lease.token
        FOR NO KEY UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_leases AS lease
    SET until = statement_timestamp() + %(lease)s::interval
    WHERE lease.id = ANY (ARRAY(SELECT id FROM mine))
    """,
    locks=("stream_leases",),
)
RENEW_RETRY_ENTRIES = Statement(
    sql="""
    WITH mine AS MATERIALIZED (
        SELECT exception.id
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.id = ANY (%(ids)s::bigint[])
          AND exception.token = ANY (%(tokens)s::uuid[])
        ORDER BY exception.id
        FOR NO KEY UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_exceptions AS exception
    SET until = statement_timestamp() + %(lease)s::interval
    WHERE exception.id = ANY (ARRAY(SELECT id FROM mine))
    """,
    locks=("stream_exceptions",),
)
STILL_HELD = Statement(
    sql="""
    SELECT NULL::bigint AS id, token FROM pgbus_stream_leases WHERE token = ANY (%(tokens)s::uuid[])
    UNION ALL
    SELECT id, token FROM pgbus_stream_exceptions
    WHERE id = ANY (%(ids)s::bigint[]) AND token = ANY (%(tokens)s::uuid[])
    """
)
COUNT_DEAD = Statement(
    sql="""
    SELECT count(*)
    FROM pgbus_stream_exceptions
    WHERE group_id = %(group)s::bigint
      AND position = ANY (%(positions)s::bigint[])
      AND (status = 'dead') IS TRUE -- keeps the planner from using the status index
    """
)
# Marks a range of entries as handled: deletes its lease and stores the failed entries for retry. If no lease has this
# token, the worker has lost the range and nothing is written. A failure that is passed with a payload becomes a dead
# letter. The dead letter stores that payload, so retention may remove the original entry.
COMMIT = Statement(
    sql="""
    WITH lease AS (
        DELETE FROM pgbus_stream_leases
        WHERE token = %(token)s::uuid
        RETURNING id, group_id
    ), keys AS (
        DELETE FROM pgbus_stream_keys
        WHERE lease_id = (SELECT id FROM lease)
    ), failed AS (
        INSERT INTO pgbus_stream_exceptions
            (group_id, position, attempts, due_at, key, exception, traceback, failed_at, status, payload, appended_at)
        SELECT lease.group_id, failure.position, failure.attempts,
               statement_timestamp() + failure.delay * interval '1 second',
               failure.key, failure.exception, failure.traceback,
               CASE WHEN failure.attempts > 0 THEN statement_timestamp() END,
               CASE WHEN failure.payload IS NULL THEN 'ready' ELSE 'dead' END,
               failure.payload::json, to_timestamp(failure.appended_at / 1000000.0)
        FROM lease
        CROSS JOIN unnest(%(positions)s::bigint[], %(attempts)s::int[], %(delays)s::float8[], %(keys)s::text[],
                          %(exceptions)s::text[], %(tracebacks)s::text[], %(payloads)s::text[], %(appended_at)s::bigint[])
             AS failure (position, attempts, delay, key, exception, traceback, payload, appended_at)
    )
    SELECT group_id FROM lease
    """,
    locks=("stream_leases", "stream_keys"),
)
# Releases the unhandled rest of a range, so that any worker can reclaim it at once. `reclaims` counts takeovers in
# order to detect crashes. This release is not a crash, so the statement lowers `reclaims` to make up for the takeover
# that follows. The token is replaced by a random one, so repeating this statement after a lost reply does not store the
# failures twice.
REQUEUE_RANGE = Statement(
    sql="""
    WITH lease AS (
        UPDATE pgbus_stream_leases
        SET low = greatest(low, %(low)s::bigint),
            token = gen_random_uuid(),
            until = statement_timestamp() - interval '1 second',
            reclaims = greatest(reclaims - 1, -1)
        WHERE token = %(token)s::uuid
        RETURNING id, group_id
    ), failed AS (
        INSERT INTO pgbus_stream_exceptions
            (group_id, position, attempts, due_at, key, exception, traceback, failed_at, status, payload, appended_at)
        SELECT lease.group_id, failure.position, failure.attempts,
               statement_timestamp() + failure.delay * interval '1 second',
               failure.key, failure.exception, failure.traceback,
               CASE WHEN failure.attempts > 0 THEN statement_timestamp() END,
               CASE WHEN failure.payload IS NULL THEN 'ready' ELSE 'dead' END,
               failure.payload::json, to_timestamp(failure.appended_at / 1000000.0)
        FROM lease
        CROSS JOIN unnest(%(positions)s::bigint[], %(attempts)s::int[], %(delays)s::float8[], %(keys)s::text[],
                          %(exceptions)s::text[], %(tracebacks)s::text[], %(payloads)s::text[], %(appended_at)s::bigint[])
             AS failure (position, attempts, delay, key, exception, traceback, payload, appended_at)
    )
    SELECT group_id FROM lease
    """,
    locks=("stream_leases",),
)
# Splits a range of stream entries that has repeatedly crashed its workers. Each entry is then retried separately.
SPLIT_RANGE = Statement(
    sql="""
    WITH lease AS (
        DELETE FROM pgbus_stream_leases
        WHERE token = %(token)s::uuid
        RETURNING id, group_id, low, high
    ), keys AS (
        DELETE FROM pgbus_stream_keys
        WHERE lease_id = (SELECT id FROM lease)
    )
    INSERT INTO pgbus_stream_exceptions (group_id, position, key, exception, suspect)
    SELECT lease.group_id, apart.position, apart.key, %(reason)s::text, true
    FROM lease
    JOIN unnest(%(positions)s::bigint[], %(keys)s::text[]) AS apart (position, key)
        ON apart.position > lease.low AND apart.position <= lease.high
    """,
    locks=("stream_leases", "stream_keys"),
)
# Expires the leases of a worker that has exited, so that other workers need not wait for them. `stopped` is true if the
# worker was asked to stop. The next takeover of the range then does not count as a crash.
EXPIRE_LEASES = Statement(
    sql="""
    WITH held AS MATERIALIZED (
        SELECT lease.id
        FROM pgbus_stream_leases AS lease
        WHERE lease.worker = %(worker)s::uuid
          AND lease.until >= statement_timestamp()
        ORDER BY lease.id
        FOR UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_leases AS lease
    SET until = statement_timestamp() - interval '1 second',
        reclaims = greatest(lease.reclaims - %(stopped)s::boolean::int, -1)
    WHERE lease.id = ANY (ARRAY(SELECT id FROM held))
    """,
    locks=("stream_leases",),
)


# --- Statements that keep entries with the same key in order, and handle the postponed entries of one key together

HOLD_KEYS = Statement(
    sql="""
    INSERT INTO pgbus_stream_keys (lease_id, group_id, key)
    SELECT %(lease)s::bigint, %(group)s::bigint, held.key
    FROM unnest(%(keys)s::text[]) AS held (key)
    """
)
# Returns the ordering keys whose entries must wait, because an earlier entry with the same key is leased by a worker or
# awaits a retry.
BLOCKED_KEYS = Statement(
    sql="""
    SELECT DISTINCT wanted.key,
           EXISTS (
               SELECT FROM pgbus_stream_exceptions AS exception
               WHERE exception.group_id = %(group)s::bigint
                 AND exception.key = wanted.key
                 AND exception.position < %(first)s::bigint
                 AND exception.status IN ('ready', 'running')
           ) AS by_exception
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    WHERE EXISTS (
              SELECT FROM pgbus_stream_exceptions AS exception
              WHERE exception.group_id = %(group)s::bigint
                AND exception.key = wanted.key
                AND exception.position < %(first)s::bigint
                AND exception.status IN ('ready', 'running')
          )
       OR EXISTS (
              SELECT FROM pgbus_stream_keys AS held
              JOIN pgbus_stream_leases AS lease ON lease.id = ANY (ARRAY[held.lease_id])
              WHERE held.group_id = %(group)s::bigint
                AND held.key = wanted.key
                AND lease.low < %(low)s::bigint
          )
    """
)
# Checks that a claimed retry entry (a failed or postponed stream entry) may run. An operator can redrive a dead letter
# (make it ready to run again) while later entries with the same key are already running. So a worker runs this check for
# every retry entry that has a key, after the claim has committed. If two workers claimed entries of one key at the same
# time, the second worker to check sees the other's claim. A redriven entry, whose row holds a copy of the payload, also
# waits for the ranges of entries that were leased when it was first checked. Workers that lease a range later see the
# redriven entry and wait for it.
MAY_RUN_NOW = Statement(
    sql="""
    WITH noted AS (
        UPDATE pgbus_stream_exceptions
        SET redriven_behind = (SELECT claimed FROM pgbus_stream_cursors WHERE group_id = %(group)s::bigint)
        WHERE id = %(id)s::bigint
          AND token = %(token)s::uuid
          AND payload IS NOT NULL
          AND redriven_behind IS NULL
        RETURNING redriven_behind
    )
    SELECT mine.position = (
               SELECT first.position
               FROM pgbus_stream_exceptions AS first
               WHERE first.group_id = mine.group_id
                 AND first.key BETWEEN mine.key AND mine.key
                 AND first.status <> 'dead'
               ORDER BY first.key, first.position
               LIMIT 1
           )
           AND (
               mine.payload IS NULL
               OR NOT EXISTS (
                      SELECT FROM pgbus_stream_exceptions AS later
                      WHERE later.group_id = mine.group_id
                        AND later.status = 'running'
                        AND later.until >= statement_timestamp()
                        AND (later.key = mine.key AND later.id <> mine.id) IS TRUE -- avoids the key index: few entries run
                      ORDER BY later.due_at
                      OFFSET 0
                  )
                  AND NOT EXISTS (
                      SELECT FROM pgbus_stream_keys AS held
                      JOIN pgbus_stream_leases AS lease ON lease.id = ANY (ARRAY[held.lease_id])
                      WHERE held.group_id = mine.group_id
                        AND held.key = mine.key
                        AND lease.low < coalesce(mine.redriven_behind, (SELECT redriven_behind FROM noted))
                      OFFSET 0
                  )
           )
    FROM pgbus_stream_exceptions AS mine
    WHERE mine.id = %(id)s::bigint
      AND mine.token = %(token)s::uuid
    """,
    locks=("stream_exceptions",),
)
# After a worker has claimed the oldest waiting entry of a key, this claims the key's later entries too, so that they run
# together. It stops at the first entry that has been attempted before, may have crashed a process (`suspect`), was once a
# dead letter, or must wait because a worker is still handling earlier entries with this key. No other worker claims these
# entries, since they are not the first of their key, so the lock can only wait for an operator's discard. The statement
# sets `suspect` in advance and storing the outcome clears it, so the flag remains only after a crash.
# Nothing is claimed if there are fewer than two entries or if the group is paused.
GATHER_BACKLOG = Statement(
    sql="""
    WITH line AS MATERIALIZED (
        SELECT open.id, open.position,
               open.attempts = 0 AND NOT open.suspect AND open.payload IS NULL AND NOT EXISTS (
                   SELECT FROM pgbus_stream_keys AS held
                   JOIN pgbus_stream_leases AS lease ON lease.id = ANY (ARRAY[held.lease_id])
                   WHERE held.group_id = open.group_id
                     AND held.key = open.key
                     AND lease.low < open.position
                   OFFSET 0
               ) AS has_only_waited
        FROM pgbus_stream_exceptions AS open
        WHERE open.group_id = %(group)s::bigint
          AND open.key BETWEEN %(key)s::text AND %(key)s::text
          AND open.status <> 'dead'
        ORDER BY open.key, open.position
        LIMIT %(limit)s::int
    ), unbroken AS (
        SELECT line.id
        FROM line
        WHERE (line.position >= (SELECT min(position) FROM line WHERE NOT has_only_waited)) IS NOT TRUE
    ), mine AS MATERIALIZED (
        SELECT exception.id, exception.token, exception.until
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.id = ANY (ARRAY(SELECT id FROM unbroken))
        ORDER BY exception.id
        FOR NO KEY UPDATE
    ), head AS (
        SELECT until FROM mine WHERE id = %(id)s::bigint AND token = %(token)s::uuid
    )
    UPDATE pgbus_stream_exceptions AS exception
    SET status = 'running',
        token = %(token)s::uuid,
        until = (SELECT until FROM head),
        suspect = true
    WHERE exception.id = ANY (ARRAY(SELECT id FROM mine))
      AND EXISTS (SELECT FROM head)
      AND (SELECT count(*) FROM mine) > 1
      AND NOT EXISTS (SELECT FROM pgbus_stream_groups WHERE id = %(group)s::bigint AND paused_at IS NOT NULL)
    RETURNING exception.position, exception.id
    """,
    locks=("stream_exceptions",),
)
READ_POSITIONS = LogStatement(
    sql="""
    SELECT position, (extract(epoch FROM appended_at) * 1000000)::bigint, payload::text
    FROM pgbus_stream_0
    WHERE position = ANY (%(positions)s::bigint[])
    ORDER BY position
    """
)
# Stores the outcome of handling several postponed entries of one key together. The retry entries at `positions` are
# updated and kept, and the others are deleted. As with the statement that commits a range, nothing is written if the worker
# has lost the lease on any of them.
END_BACKLOG = Statement(
    sql="""
    WITH mine AS MATERIALIZED (
        SELECT exception.id, array_position(%(positions)s::bigint[], exception.position) AS nth
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.id = ANY (%(ids)s::bigint[])
          AND exception.token = %(token)s::uuid
        ORDER BY exception.id
        FOR UPDATE
    ), whole AS MATERIALIZED (
        SELECT id, nth FROM mine WHERE (SELECT count(*) FROM mine) = cardinality(%(ids)s::bigint[])
    ), done AS (
        DELETE FROM pgbus_stream_exceptions
        WHERE id = ANY (ARRAY(SELECT id FROM whole WHERE nth IS NULL))
    ), staying AS (
        UPDATE pgbus_stream_exceptions AS exception
        SET (token, until, suspect, attempts, due_at, exception, traceback, failed_at, status, payload, appended_at) = (
            SELECT NULL::uuid, NULL::timestamptz, false, failure.attempts,
                   statement_timestamp() + failure.delay * interval '1 second',
                   failure.exception, failure.traceback,
                   CASE WHEN failure.attempts > 0 THEN statement_timestamp() END,
                   CASE WHEN failure.payload IS NULL THEN 'ready' ELSE 'dead' END,
                   failure.payload::json, to_timestamp(failure.appended_at / 1000000.0)
            FROM unnest(%(positions)s::bigint[], %(attempts)s::int[], %(delays)s::float8[], %(exceptions)s::text[],
                        %(tracebacks)s::text[], %(payloads)s::text[], %(appended_at)s::bigint[])
                 AS failure (position, attempts, delay, exception, traceback, payload, appended_at)
            WHERE failure.position = exception.position
        )
        WHERE exception.id = ANY (ARRAY(SELECT id FROM whole WHERE nth IS NOT NULL))
    )
    SELECT count(*) FROM whole
    """,
    locks=("stream_exceptions",),
)
# Makes the postponed entries of one key ready again after their joint run was interrupted: those held under this token,
# and those whose lease has expired. Otherwise each would stay `running` until it became the first of its key.
RELEASE_BACKLOG = Statement(
    sql="""
    WITH left_behind AS MATERIALIZED (
        SELECT exception.id
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.group_id = %(group)s::bigint
          AND exception.status = 'running'
          AND (
              exception.key = %(key)s::text
              AND (
                  exception.until < statement_timestamp()
                  OR (exception.id = ANY (%(ids)s::bigint[]) AND exception.token = %(token)s::uuid)
              )
          ) IS TRUE -- avoids the key index: few entries run
        ORDER BY exception.due_at
        FOR NO KEY UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_exceptions AS exception
    SET status = 'ready',
        token = NULL,
        until = NULL
    WHERE exception.id = ANY (ARRAY(SELECT id FROM left_behind))
    """,
    locks=("stream_exceptions",),
)


# --- Statements that claim retry entries, store their outcomes, and manage dead letters ---------------------
# A retry entry is a stream entry that failed or was postponed. A dead letter is one that failed permanently.

# Claims failed or postponed stream entries that are due. An entry with a key is claimed only if no earlier entry with that
# key awaits a retry or is in a range that a worker has leased. The subquery `earlier` is written so that the planner can
# only use the index on the key. With another index, the subquery would scan all of the group's retry entries for each
# candidate.
CLAIM_RETRY_ENTRIES = Statement(
    sql="""
    WITH due AS MATERIALIZED (
        SELECT exception.id
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.group_id = %(group)s::bigint
          AND exception.position > %(after)s::bigint
          AND (
              (exception.status = 'ready' AND exception.due_at <= statement_timestamp())
              OR (exception.status = 'running' AND exception.until < statement_timestamp())
          )
          AND (
              exception.key IS NULL
              OR NOT EXISTS (
                     SELECT FROM pgbus_stream_exceptions AS earlier
                     WHERE earlier.group_id = exception.group_id
                       AND earlier.key BETWEEN exception.key AND exception.key
                       AND earlier.position < exception.position
                       AND earlier.status <> 'dead'
                     ORDER BY earlier.key, earlier.position
                     OFFSET 0
                 )
                 AND NOT EXISTS (
                     SELECT FROM pgbus_stream_keys AS held
                     JOIN pgbus_stream_leases AS lease ON lease.id = ANY (ARRAY[held.lease_id])
                     WHERE held.group_id = exception.group_id
                       AND held.key = exception.key
                       AND lease.low < exception.position
                 )
          )
          AND NOT EXISTS (
              SELECT FROM pgbus_stream_groups WHERE id = %(group)s::bigint AND backoff_until > statement_timestamp()
          )
        ORDER BY exception.position
        LIMIT %(limit)s::int
        FOR UPDATE OF exception SKIP LOCKED
    )
    UPDATE pgbus_stream_exceptions AS exception
    SET status = 'running',
        token = %(token)s::uuid,
        until = statement_timestamp() + %(lease)s::interval
    WHERE exception.id = ANY (ARRAY(SELECT id FROM due))
    RETURNING exception.id, exception.position, exception.attempts, exception.key, exception.suspect
    """,
    locks=("stream_exceptions",),
)
# The next times at which CLAIM_RETRY_ENTRIES can find more although nothing was written.
NEXT_RETRY_TIMES = Statement(
    sql="""
    SELECT (
               SELECT min(due_at) FROM pgbus_stream_exceptions
               WHERE group_id = %(group)s::bigint AND status = 'ready' AND due_at > statement_timestamp()
           ) AS due_at,
           (
               SELECT min(until) FROM pgbus_stream_exceptions
               WHERE group_id = %(group)s::bigint AND status = 'running' AND until >= statement_timestamp()
           ) AS expires_at,
           (
               SELECT backoff_until FROM pgbus_stream_groups
               WHERE id = %(group)s::bigint AND backoff_until > statement_timestamp()
           ) AS backoff_until
    """
)
# Like CLAIM_RETRY_ENTRIES, but only for the given keys. CLAIM_RETRY_ENTRIES scans past every entry that waits behind the
# first of its key, so using it to work through all waiting entries of one key would take quadratic time.
CLAIM_NEXT_OF_KEYS = Statement(
    sql="""
    WITH due AS MATERIALIZED (
        SELECT exception.id
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.id = ANY (ARRAY(
                  SELECT first.id
                  FROM unnest(%(keys)s::text[]) AS wanted (key)
                  CROSS JOIN LATERAL (
                      SELECT open.id
                      FROM pgbus_stream_exceptions AS open
                      WHERE open.group_id = %(group)s::bigint
                        AND open.key BETWEEN wanted.key AND wanted.key
                        AND open.status <> 'dead'
                      ORDER BY open.key, open.position
                      LIMIT 1
                  ) AS first
              ))
          AND (
              (exception.status = 'ready' AND exception.due_at <= statement_timestamp())
              OR (exception.status = 'running' AND exception.until < statement_timestamp())
          ) IS TRUE -- keeps the planner from using the status index
          AND NOT EXISTS (
              SELECT FROM pgbus_stream_keys AS held
              JOIN pgbus_stream_leases AS lease ON lease.id = ANY (ARRAY[held.lease_id])
              WHERE held.group_id = exception.group_id
                AND held.key = exception.key
                AND lease.low < exception.position
              OFFSET 0
          )
          AND NOT EXISTS (
              SELECT FROM pgbus_stream_groups WHERE id = %(group)s::bigint AND backoff_until > statement_timestamp()
          )
        ORDER BY exception.id
        FOR UPDATE OF exception SKIP LOCKED
    )
    UPDATE pgbus_stream_exceptions AS exception
    SET status = 'running',
        token = %(token)s::uuid,
        until = statement_timestamp() + %(lease)s::interval
    WHERE exception.id = ANY (ARRAY(SELECT id FROM due))
    RETURNING exception.id, exception.position, exception.attempts, exception.key, exception.suspect
    """,
    locks=("stream_exceptions",),
)
READ_RETRY_ENTRY = LogStatement(
    sql="""
    SELECT exception.position,
           (extract(epoch FROM coalesce(exception.appended_at, entry.appended_at)) * 1000000)::bigint,
           coalesce(exception.payload, entry.payload)::text
    FROM pgbus_stream_exceptions AS exception
    LEFT JOIN pgbus_stream_0 AS entry ON entry.position = %(position)s::bigint
    WHERE exception.id = %(id)s::bigint
    """
)
# Releases claimed retry entries after the connection broke while the worker was committing their outcome. If a row is
# locked, that commit is still in progress, so the row is skipped. If the commit then fails, the lease expires.
RELEASE_RETRY_ENTRIES = Statement(
    sql="""
    WITH mine AS MATERIALIZED (
        SELECT exception.id
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.id = ANY (%(ids)s::bigint[])
          AND exception.token = %(token)s::uuid
        ORDER BY exception.id
        FOR NO KEY UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_exceptions AS exception
    SET status = 'ready',
        token = NULL,
        until = NULL
    WHERE exception.id = ANY (ARRAY(SELECT id FROM mine))
    """,
    locks=("stream_exceptions",),
)
BEGIN_RETRY = Statement(
    sql="""
    UPDATE pgbus_stream_exceptions
    SET attempts = attempts + 1
    WHERE id = %(id)s::bigint
      AND token = %(token)s::uuid
    """,
    locks=("stream_exceptions",),
)
COMPLETE_RETRY = Statement(
    sql="""
    DELETE FROM pgbus_stream_exceptions
    WHERE id = %(id)s::bigint
      AND token = %(token)s::uuid
    """,
    locks=("stream_exceptions",),
)
RESCHEDULE_RETRY = Statement(
    sql="""
    UPDATE pgbus_stream_exceptions
    SET status = 'ready',
        token = NULL,
        until = NULL,
        due_at = statement_timestamp() + %(delay)s::float8 * interval '1 second',
        exception = CASE WHEN %(uncounted)s::boolean THEN exception ELSE %(exception)s::text END,
        traceback = CASE WHEN %(uncounted)s::boolean THEN traceback ELSE %(traceback)s::text END,
        failed_at = CASE WHEN %(uncounted)s::boolean THEN failed_at ELSE statement_timestamp() END
    WHERE id = %(id)s::bigint
      AND token = %(token)s::uuid
    """,
    locks=("stream_exceptions",),
)
# Marks a stream entry as permanently failed (a dead letter). It stores a copy of the payload, because the original may now
# be deleted when it expires.
DEAD_LETTER_RETRY = Statement(
    sql="""
    UPDATE pgbus_stream_exceptions AS exception
    SET status = 'dead',
        token = NULL,
        until = NULL,
        exception = %(exception)s::text,
        traceback = %(traceback)s::text,
        failed_at = statement_timestamp(),
        payload = coalesce(exception.payload, %(payload)s::json),
        appended_at = coalesce(exception.appended_at, to_timestamp(%(appended_at)s::bigint / 1000000.0))
    WHERE exception.id = %(id)s::bigint
      AND exception.token = %(token)s::uuid
    """,
    locks=("stream_exceptions",),
)
REDRIVE = Statement(
    sql="""
    WITH dead AS MATERIALIZED (
        SELECT exception.id
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.id = ANY (%(ids)s::bigint[])
          AND exception.status = 'dead'
        ORDER BY exception.id
        FOR UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_exceptions AS exception
    SET status = 'ready',
        attempts = 0,
        due_at = statement_timestamp(),
        redriven_behind = NULL
    WHERE exception.id = ANY (ARRAY(SELECT id FROM dead))
    RETURNING exception.group_id
    """,
    locks=("stream_exceptions",),
)
# Deletes retry entries and dead letters, except for those that are currently running.
DISCARD = Statement(
    sql="""
    WITH chosen AS MATERIALIZED (
        SELECT exception.id
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.id = ANY (%(ids)s::bigint[])
          AND exception.status <> 'running'
        ORDER BY exception.id
        FOR UPDATE SKIP LOCKED
    )
    DELETE FROM pgbus_stream_exceptions AS exception
    WHERE exception.id = ANY (ARRAY(SELECT id FROM chosen))
    RETURNING exception.group_id
    """,
    locks=("stream_exceptions",),
)
PURGE_DEAD = Statement(
    sql="""
    WITH old AS MATERIALIZED (
        SELECT exception.id
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.status = 'dead'
          AND exception.failed_at < statement_timestamp() - %(age)s::interval
          AND exception.failed_at >= to_timestamp(%(after)s::float8)
        ORDER BY exception.failed_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE SKIP LOCKED
    )
    DELETE FROM pgbus_stream_exceptions AS exception
    WHERE exception.id = ANY (ARRAY(SELECT id FROM old))
    RETURNING extract(epoch FROM failed_at)::float8 AS reached
    """,
    locks=("stream_exceptions",),
)


# --- Statements that route entries into queues, for consumer groups with `route_to` -------------------------

LOCK_TO_ROUTE = LogStatement(
    sql="""
    SELECT cursors.claimed, cursors.pending_head, cursors.pending_xid::text::bigint AS pending_xid
    FROM pgbus_stream_cursors AS cursors
    WHERE cursors.group_id = %(group)s::bigint
      AND cursors.fence = %(fence)s::smallint
      AND cursors.epoch = %(system)s::text || '/' || pg_relation_filenode('pgbus_stream_0_position')
      AND (
          %(server)s::text <> extract(epoch FROM pg_postmaster_start_time()) || '/'
              || coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), 0)
      ) IS NOT TRUE
      AND (cursors.epoch <> %(epoch)s::text) IS NOT TRUE
      AND NOT EXISTS (
          SELECT FROM pgbus_stream_groups AS groups
          WHERE groups.id = %(group)s::bigint AND groups.paused_at IS NOT NULL
      )
    ORDER BY cursors.group_id
    FOR NO KEY UPDATE OF cursors
    """,
    locks=("stream_cursors",),
)
# Reads the visible entries after a consumer group's cursor (its saved position), and whether each already has a job. An
# earlier statement of this transaction has locked the cursor, so this one sees everything that previous lock holders
# routed. The row with position 0 is not an entry: it carries the last issued position, the snapshot's xmin and this
# transaction's id.
UNROUTED = LogStatement(
    sql="""
    WITH visible AS MATERIALIZED (
        SELECT entry.position, entry.appended_at, entry.payload
        FROM pgbus_stream_0 AS entry
        WHERE entry.position > %(low)s::bigint
          AND entry.position <= %(upper)s::bigint
        ORDER BY entry.position
        LIMIT %(limit)s::int
    )
    SELECT 0::bigint AS position, 0::bigint AS appended_at,
           json_build_array(
               coalesce(pg_sequence_last_value('pgbus_stream_0_position'), 0),
               pg_snapshot_xmin(pg_current_snapshot())::text::bigint,
               pg_current_xact_id()::text::bigint
           )::text AS payload,
           false AS is_routed
    UNION ALL
    SELECT visible.position, (extract(epoch FROM visible.appended_at) * 1000000)::bigint,
           CASE WHEN routed.position IS NULL THEN visible.payload::text END,
           routed.position IS NOT NULL
    FROM visible
    LEFT JOIN LATERAL (
        SELECT routed.position
        FROM pgbus_stream_routed AS routed
        WHERE routed.group_id = %(group)s::bigint AND routed.position = visible.position
        OFFSET 0
    ) AS routed ON true
    """
)
ROUTE = Statement(
    sql="""
    INSERT INTO pgbus_messages (queue, task, payload, topic)
    SELECT entry.queue, %(task)s::text, entry.payload::json, %(topic)s::text
    FROM unnest(%(queues)s::text[], %(payloads)s::text[]) WITH ORDINALITY AS entry (queue, payload, nth)
    ORDER BY entry.nth
    RETURNING queue, priority, position
    """
)
RECORD_ROUTED = Statement(
    sql="""
    INSERT INTO pgbus_stream_routed (group_id, position)
    SELECT %(group)s::bigint, routed.position
    FROM unnest(%(positions)s::bigint[]) AS routed (position)
    """
)
# Advances the saved position of a consumer group that turns its entries into jobs. The group may still have leased or
# failed entries from before `route_to` was added. In that case `committed` stays where it is until they have been routed
# too.
ADVANCE_CURSOR = Statement(
    sql="""
    UPDATE pgbus_stream_cursors
    SET claimed = %(mark)s::bigint,
        anchor = greatest(anchor, %(anchor)s::bigint),
        anchored_at = (SELECT clock_timestamp()),
        committed = CASE
                        WHEN EXISTS (SELECT FROM pgbus_stream_leases AS lease WHERE lease.group_id = %(group)s::bigint)
                            OR EXISTS (
                                SELECT FROM pgbus_stream_exceptions AS exception
                                WHERE exception.group_id = %(group)s::bigint AND exception.status IN ('ready', 'running')
                            )
                            THEN committed
                        ELSE %(mark)s::bigint
                    END,
        settled_head = greatest(settled_head, %(settled)s::bigint),
        pending_head = %(pending_head)s::bigint,
        pending_xid = %(pending_xid)s::text::xid8
    WHERE group_id = %(group)s::bigint
    """,
    locks=("stream_cursors",),
)
# Deletes the records of which entries already have jobs, once the group's cursor has passed those entries. During a
# deployment, a worker without `route_to` may still hold a lease on a range of entries below the cursor. The records for
# that range are kept, so that the worker skips those entries.
PURGE_ROUTED = Statement(
    sql="""
    DELETE FROM pgbus_stream_routed
    WHERE group_id = %(group)s::bigint
      AND position <= least(
          %(mark)s::bigint,
          (SELECT min(lease.low) FROM pgbus_stream_leases AS lease WHERE lease.group_id = %(group)s::bigint)
      )
    """,
    locks=("stream_routed",),
)
DROP_ROUTED = Statement(
    sql="""
    DELETE FROM pgbus_stream_routed
    WHERE group_id = %(group)s::bigint
      AND position > %(position)s::bigint
    """,
    locks=("stream_routed",),
)


# --- Statements that start and end the backoff of a consumer group whose handler raised TryLater ------------

# Makes the group wait, provided that the worker still holds the lease of the entries that its handler refused. `id` is
# NULL for a range. The wait doubles only if the previous one has passed, so workers that meet the same outage together
# count as one try, and the statement can be repeated after a lost reply. A wait is never shortened.
BEGIN_BACKOFF = Statement(
    sql="""
    UPDATE pgbus_stream_groups AS groups
    SET backoff_since = coalesce(groups.backoff_since, statement_timestamp()),
        backoff_tries = groups.backoff_tries + ((groups.backoff_until > statement_timestamp()) IS NOT TRUE)::int,
        backoff_until = greatest(
            groups.backoff_until,
            statement_timestamp() + interval '1 second' * coalesce(
                %(delay)s::float8,
                CASE
                    WHEN groups.backoff_until > statement_timestamp() THEN 0
                    ELSE (%(steps)s::float8[])[least(groups.backoff_tries + 1, cardinality(%(steps)s::float8[]))]
                END
            )
        ),
        backoff_reason = %(reason)s::text
    WHERE groups.id = %(group)s::bigint
      AND (
          EXISTS (SELECT FROM pgbus_stream_leases WHERE token = %(token)s::uuid)
          OR EXISTS (SELECT FROM pgbus_stream_exceptions WHERE id = %(id)s::bigint AND token = %(token)s::uuid)
      )
    RETURNING groups.backoff_since = statement_timestamp() AS is_new,
              extract(epoch FROM groups.backoff_until - statement_timestamp())::float8 AS seconds
    """,
    locks=("stream_groups",),
)
# Ends a backoff and returns how long it lasted. Without `force`, a wait that has not passed yet stays: a handler asked for
# it after the successful call had begun.
END_BACKOFF = Statement(
    sql="""
    WITH ended AS MATERIALIZED (
        SELECT groups.id, groups.backoff_since
        FROM pgbus_stream_groups AS groups
        WHERE groups.id = %(group)s::bigint
          AND groups.backoff_since IS NOT NULL
          AND (%(force)s::boolean OR groups.backoff_until <= statement_timestamp())
        ORDER BY groups.id
        FOR NO KEY UPDATE
    )
    UPDATE pgbus_stream_groups AS groups
    SET backoff_since = NULL,
        backoff_until = NULL,
        backoff_tries = 0,
        backoff_reason = ''
    FROM ended
    WHERE groups.id = ended.id
    RETURNING extract(epoch FROM statement_timestamp() - ended.backoff_since)::float8 AS seconds
    """,
    locks=("stream_groups",),
)
# Releases a retry entry whose handler raised TryLater, and takes back the attempt that BEGIN_RETRY counted.
UNDO_RETRY = Statement(
    sql="""
    UPDATE pgbus_stream_exceptions
    SET status = 'ready',
        token = NULL,
        until = NULL,
        attempts = attempts - 1
    WHERE id = %(id)s::bigint
      AND token = %(token)s::uuid
    """,
    locks=("stream_exceptions",),
)

# The ranges of stream entries that workers of one consumer group hold with an unexpired lease.
HELD_RANGES = Statement(
    sql="""
    SELECT lease.worker, lease.low, lease.high
    FROM pgbus_stream_leases AS lease
    WHERE lease.group_id = %(group)s::bigint
      AND lease.until >= statement_timestamp()
    ORDER BY lease.low
    LIMIT 100
    """
)

# The responsive workers, each with the consumer groups that it runs.
FOLLOWERS = Statement(
    sql="""
    SELECT name, streams
    FROM pgbus_workers
    WHERE beat_at > statement_timestamp() - lease
    ORDER BY name
    LIMIT 1000
    """
)


# The conditions under which the sweeps have work. The worker checks those of all features in one statement.
_HAS_STREAMS = "EXISTS (SELECT FROM pgbus_streams)"
IN_USE = {"streams": _HAS_STREAMS, "streams_in_deploy": f"{_HAS_STREAMS} AND {IS_DEPLOYING}"}
