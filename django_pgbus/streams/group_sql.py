"""The statements that declare, pause and rewind consumer groups, restart halted ones, and record their progress."""

from django_pgbus.postgres import Statement
from django_pgbus.streams.logs_sql import LogStatement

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
# List the groups that are stored with these options, and set their times as DECLARE_GROUP does. A locked row keeps its
# times. That matters only for a group that no worker has run yet, which is returned with `is_postponed`.
CONFIRM_GROUPS = Statement(
    sql="""
    WITH unchanged AS MATERIALIZED (
        SELECT stored.id, wanted.stream, wanted.name, (stored.awaited_at = stored.declared_at) IS TRUE AS is_awaited
        FROM jsonb_to_recordset(%(groups)s::text::jsonb)
             AS wanted (stream text, name text, handler text, keyed boolean, routes boolean)
        JOIN pgbus_streams AS streams ON streams.name = wanted.stream
        JOIN pgbus_stream_groups AS stored ON stored.stream_id = streams.id AND stored.name = wanted.name
        JOIN pgbus_stream_cursors AS cursors ON cursors.group_id = stored.id
        WHERE (stored.handler, stored.keyed, stored.routes) = (wanted.handler, wanted.keyed, wanted.routes)
    ), confirmed AS (
        UPDATE pgbus_stream_groups AS groups
        SET declared_at = statement_timestamp(),
            awaited_at = CASE WHEN %(migrates)s::boolean AND groups.awaited_at = groups.declared_at
                              THEN statement_timestamp() END
        WHERE groups.id = ANY (ARRAY(
            SELECT free.id
            FROM pgbus_stream_groups AS free
            WHERE free.id = ANY (ARRAY(SELECT id FROM unchanged))
            FOR NO KEY UPDATE OF free SKIP LOCKED
        ))
        RETURNING groups.id
    )
    SELECT stream, name, is_awaited AND id NOT IN (SELECT id FROM confirmed) AS is_postponed
    FROM unchanged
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
# Count up to `limit` entries after a position. `first` is the position of the first one.
BACKLOG = LogStatement(
    sql="""
    SELECT count(*) AS entries, min(position) AS first
    FROM (
        SELECT position FROM pgbus_stream_0 WHERE position > %(after)s::bigint ORDER BY position LIMIT %(limit)s::int
    ) AS waiting
    """
)
# Finds the start for a group with `start=<datetime>`: the last visible position before the first entry appended at or
# after `since`. Starting there includes any missing positions between those two entries, which a running transaction may
# still commit. The scan is not bounded, but it runs only when a group is created or rewound to a time.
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
        advanced_at = statement_timestamp(),
        rewinds = rewinds + 1
    WHERE group_id = %(group)s::bigint
    """,
    locks=("stream_cursors",),
)
SET_PAUSED = Statement(
    sql="""
    UPDATE pgbus_stream_groups AS groups
    SET paused_at = CASE WHEN %(paused)s::boolean THEN statement_timestamp() END,
        resumed_at = CASE WHEN NOT %(paused)s::boolean THEN statement_timestamp() END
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
        advanced_at = statement_timestamp(),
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
