"""
The statements that declare, pause and rewind consumer groups, restart halted ones, and record their progress.

A group's cursor has two positions. Workers have taken all entries up to `claimed`, and finished all up to `committed`.

Both `migrate` and workers declare groups. A group awaits its first worker while `awaited_at = declared_at`. A worker of
any release changes `declared_at`, and so ends that state. If a failed deploy leaves a group awaited for days, retention
stops keeping entries for it.

In a `LogStatement`, `pgbus_stream_0` stands for the stream's table. `= ANY (ARRAY[...])` and `OFFSET 0` only steer the
planner.

A locking SELECT has an ORDER BY even for one row, because a test requires a lock order of every one that may wait.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.streams.logs_sql import LogStatement
from django_pgbus.streams.sql import SERVER_IDENTITY

# Looks up groups by name. `streams` and `names` are parallel arrays, with one element for each group.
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

# Creates a group, or updates its options. `keyed` and `routes` say whether it has a `key` and a `route_to`.
#
# `migrates` is true in `migrate`, which sets `awaited_at` on a group that no worker has run yet, whether it is new or not.
# A worker always leaves `awaited_at` NULL.
#
# `is_new` means that the group has no cursor yet, so the caller must add one.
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

# Declares, in one statement and without waiting, those of `groups` that need no change, and returns them.
# - `unchanged`: the groups that are stored with these options and have a cursor.
# - `confirmed`: renews their `declared_at`. Only in `migrate` (`migrates`) does an awaited group stay so. It skips a row
#   that another transaction has locked.
#
# A skipped row keeps its old times. That matters only for an awaited group, which would still look as if no worker had
# run it. Such a group is returned with `is_postponed`, and the caller declares it again.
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

# Gives existing groups the options that the deployed code declares. A sweep passes those options in `groups`, with
# names of the form STREAM/GROUP. A locked group is skipped, and left for the next sweep.
#
# `outdated` locks up to `limit` groups whose stored options differ.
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

# Lists the newest groups with the paths of their handlers.
HANDLERS_OF_GROUPS = Statement(
    sql="""
    SELECT streams.name || '/' || groups.name AS name, groups.handler
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_streams AS streams ON streams.id = groups.stream_id
    ORDER BY groups.id DESC
    LIMIT %(limit)s::int
    """
)

# Reads how far a group has come. `migrate` runs this before it applies migrations, so the column `advanced_at` may be
# missing. `has_worked` is never true of a group that is still where it started, but may be false of one that has moved.
PROGRESS_OF_GROUP = Statement(
    sql="""
    SELECT groups.stream_id, groups.created_at, cursors.claimed, groups.paused_at IS NOT NULL AS is_paused,
           to_regclass('pgbus_stream_' || groups.stream_id) IS NOT NULL AS has_log,
           to_jsonb(cursors) ->> 'advanced_at' IS NOT NULL
               OR EXISTS (SELECT FROM pgbus_stream_leases WHERE group_id = groups.id OFFSET 0)
               OR EXISTS (SELECT FROM pgbus_stream_exceptions WHERE group_id = groups.id OFFSET 0)
               OR EXISTS (SELECT FROM pgbus_stream_routed WHERE group_id = groups.id OFFSET 0) AS has_worked
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_streams AS streams ON streams.id = groups.stream_id
    JOIN pgbus_stream_cursors AS cursors ON cursors.group_id = groups.id
    WHERE streams.name = %(stream)s::text AND groups.name = %(name)s::text
    """
)

LAST_ENTRY = LogStatement(sql="SELECT position, appended_at FROM pgbus_stream_0 ORDER BY position DESC LIMIT 1")
NEXT_ENTRY = LogStatement(
    sql="SELECT position, appended_at FROM pgbus_stream_0 WHERE position > %(after)s::bigint ORDER BY position LIMIT 1"
)

# Locks those of a stream's groups that are named in `names`, as STREAM/GROUP, so that nobody pauses them.
LOCK_GROUPS = Statement(
    sql="""
    SELECT groups.id, streams.name || '/' || groups.name AS name
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_streams AS streams ON streams.id = groups.stream_id
    WHERE groups.stream_id = %(stream)s::bigint AND streams.name || '/' || groups.name = ANY (%(names)s::text[])
    ORDER BY groups.id
    FOR NO KEY UPDATE OF groups
    """,
    locks=("stream_groups",),
)

# Deletes an idle group, which has no other rows than these two. The caller has locked both.
FORGET_GROUP = Statement(
    sql="""
    WITH forgotten AS (
        DELETE FROM pgbus_stream_groups WHERE id = %(group)s::bigint
    )
    DELETE FROM pgbus_stream_cursors WHERE group_id = %(group)s::bigint
    """,
    locks=("stream_groups", "stream_cursors"),
    again=("stream_groups", "stream_cursors"),
)

# Lists the groups that no worker has run, and that `migrate` last declared at least `age` ago.
AWAITED_GROUPS = Statement(
    sql="""
    SELECT groups.id, streams.name || '/' || groups.name AS name
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_streams AS streams ON streams.id = groups.stream_id
    WHERE groups.awaited_at = groups.declared_at
      AND groups.awaited_at <= statement_timestamp() - %(age)s::interval
    """
)

# Gives a new group its cursor, so that it begins after the position `start`.
#
# The cursor also records what its positions are valid for, and the group halts if either value ever differs. `fence` is
# the version of the rule that decides which gaps can be passed. `epoch` is the cluster's identifier and the file of the
# stream's sequence, which a restore or a restart of the sequence replaces.
ADD_CURSOR = Statement(
    sql="""
    INSERT INTO pgbus_stream_cursors (group_id, claimed, committed, fence, epoch)
    SELECT %(group)s::bigint, %(start)s::bigint, %(start)s::bigint, %(fence)s::smallint,
           (SELECT system_identifier::text FROM pg_control_system()) || '/'
               || pg_relation_filenode(to_regclass('pgbus_stream_' || %(stream)s::bigint || '_position'))
    ON CONFLICT (group_id) DO NOTHING
    """
)

# Counts up to `limit` entries after the position `after`, to tell the user how many a new group will begin with. `first`
# is the position of the first one, or NULL if there is none.
BACKLOG = LogStatement(
    sql="""
    SELECT count(*) AS entries, min(position) AS first
    FROM (
        SELECT position FROM pgbus_stream_0 WHERE position > %(after)s::bigint ORDER BY position LIMIT %(limit)s::int
    ) AS waiting
    """
)

# A position above that of every entry.
_MAX_BIGINT = 2**63 - 1
# Finds the start for a group with `start=<datetime>`: the last visible position before the first entry appended at or
# after `since`. Starting there includes any gaps between those two entries, which a running transaction may still fill.
#
# If all entries are older than `since`, the result is the last of them. If none precedes it, the result is NULL. The scan
# is not bounded, but it runs only when a group is created or rewound to a time.
LAST_BEFORE = LogStatement(
    sql=f"""
    SELECT max(position)
    FROM pgbus_stream_0
    WHERE position < coalesce(
        (SELECT min(position) FROM pgbus_stream_0 WHERE appended_at >= %(since)s::timestamptz),
        {_MAX_BIGINT}
    )
    """
)

# Returns whether a rewind to `position` would make a relay resend an entry that is older than `age` seconds. It checks
# the first entry that would be resent. Receivers forget message ids after a while, and would store such an entry twice.
#
# `handler` is a pattern that matches the path of a relay's handler. There is no row if the group is not a relay, or has
# claimed no entry after `position`.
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

# Locks a group's cursor, so that no worker claims entries until the transaction ends.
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

# For a rewind, takes the entries above `position` away from the workers that have leased them. A rewind runs DROP_LEASES,
# DROP_KEYS and DROP_RETRY_ENTRIES in this order, which is the order in which their tables must be locked.
# - `above`: the leases that reach above `position`. Leases wholly below it are unfinished work, and continue.
# - `cut`: shortens a lease that spans `position` to end there. Its random id (`token`) is replaced, so that its worker
#   can store nothing more, and it expires, so that any worker can take over its remaining entries. That takeover will add
#   1 to `reclaims`, which counts crashes, so 1 is subtracted here. The count thus waits at -1 if it was 0.
# - The DELETE removes the leases that are wholly above `position`.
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

# For a rewind, frees the ordering keys of the ranges whose leases DROP_LEASES has just deleted.
DROP_KEYS = Statement(
    sql="""
    DELETE FROM pgbus_stream_keys AS held
    WHERE held.group_id = %(group)s::bigint
      AND NOT EXISTS (SELECT FROM pgbus_stream_leases AS lease WHERE lease.id = held.lease_id OFFSET 0)
    """,
    locks=("stream_keys",),
)

# For a rewind, deletes the retry entries and dead letters above `position`, because the stream will deliver them again.
#
# A row has a `payload` only if it is a dead letter, or was one and has been made ready to run again. Such a row is kept
# if retention has removed its entry from the stream, because it then holds the only copy.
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

# Moves the cursor back to `position`. The change of `rewinds` makes RAISE_COMMITTED reject a value of `committed` that
# was computed before the rewind. `advanced_at` keeps the group from counting as stalled because old entries are suddenly
# unhandled again.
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
    again=("stream_cursors",),
)

# Pauses or resumes a group. It changes no row if the group is already in that state, or does not exist. `resumed_at`
# keeps the pause from counting as time in which the group was stalled. It returns the id of a changed group's stream.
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
    RETURNING groups.stream_id
    """,
    locks=("stream_groups",),
)

# Computes each group's new `committed`: the highest claimed position below every leased range and every unfinished retry
# entry. A retried dead letter does not count, because its row has its own copy of the payload. Only the groups that can
# advance are returned. If `groups` is NULL, all groups are checked.
#
# RAISE_COMMITTED writes the result. These must be two statements: a single one could wait for a claim's lock on the
# cursor, and then see the new `claimed` but not the claim's new lease. It would move `committed` past that lease.
# `rewinds` and `server` are passed on to it, so that it can reject a result from before a rewind or a failover.
COMPUTE_COMMITTED = Statement(
    sql=f"""
    SELECT cursors.group_id, cursors.rewinds, cursors.committed, finished.committed AS new_committed,
           {SERVER_IDENTITY} AS server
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
    ) AS finished
    WHERE finished.committed > cursors.committed
      AND (%(groups)s::bigint[] IS NULL OR cursors.group_id = ANY (%(groups)s::bigint[]))
    ORDER BY cursors.group_id
    LIMIT %(limit)s::int
    """
)

# Stores the new `committed` that COMPUTE_COMMITTED has found for each group, passed as parallel arrays. It never lowers
# `committed`, because another worker may have written a newer result.
# - `known`: the cursors whose result is still valid, because the group was not rewound and the server has not changed in
#   between. A locked cursor is left for the next time.
# - `passed`: deletes the rows of pgbus_stream_routed, which lists entries that workers must skip, once `committed` has
#   passed them. Such rows are left over when `route_to` is removed from a group.
RAISE_COMMITTED = Statement(
    sql=f"""
    WITH known AS MATERIALIZED (
        SELECT cursors.group_id, computed.committed
        FROM pgbus_stream_cursors AS cursors
        JOIN unnest(%(groups)s::bigint[], %(rewinds)s::int[], %(committed)s::bigint[])
             AS computed (group_id, rewinds, committed)
            ON computed.group_id = cursors.group_id AND computed.rewinds = cursors.rewinds
        WHERE %(server)s::text = {SERVER_IDENTITY}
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

# Restarts a halted consumer group, by making its cursor valid for the current cluster and stream sequence (`epoch`) and
# the current version of the rule for gaps (`fence`). `claimed` and `committed` do not change.
#
# `settled_head`, `pending_head` and `pending_xid` record which gaps can no longer be filled. They are reset, because they
# refer to the transactions of the old cluster or sequence. `advanced_at` keeps the halt from counting as a stall.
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
