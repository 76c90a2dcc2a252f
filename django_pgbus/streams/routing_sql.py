"""
The statements that route entries into queues, for consumer groups with `route_to`.

Such a group leases nothing. One transaction runs LOCK_TO_ROUTE, reads entries with UNROUTED, makes a job of each with ROUTE,
and ends with ADVANCE_CURSOR and PURGE_ROUTED. An entry beyond a gap is routed at once, but the cursor must wait before the
gap. RECORD_ROUTED therefore lists such entries in pgbus_stream_routed, so that none gets a second job.

In a `LogStatement`, `pgbus_stream_0` stands for the stream's table. `OFFSET 0` only steers the planner.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.streams.logs_sql import LogStatement
from django_pgbus.streams.size_sql import MAX_BYTES, last_to_load
from django_pgbus.streams.sql import IS_CURSOR_USABLE

# Locks a group's cursor, so that only one worker routes at a time. It returns no row, and the worker routes nothing, if
# the group is paused or its cursor is not usable, for example after a restore.
#
# `pending_head` and `pending_xid` may have been stored by any worker. They say that all gaps up to that position are
# final once the appending transactions with lower ids have ended.
LOCK_TO_ROUTE = LogStatement(
    sql=f"""
    SELECT cursors.claimed, cursors.pending_head, cursors.pending_xid::text::bigint AS pending_xid
    FROM pgbus_stream_cursors AS cursors
    WHERE cursors.group_id = %(group)s::bigint
      AND {IS_CURSOR_USABLE}
      AND NOT EXISTS (
          SELECT FROM pgbus_stream_groups AS groups
          WHERE groups.id = %(group)s::bigint AND groups.paused_at IS NOT NULL
      )
    ORDER BY cursors.group_id
    FOR NO KEY UPDATE OF cursors
    """,
    locks=("stream_cursors",),
)

# Reads the visible entries after a group's cursor (`low`), and whether each already has a job. An earlier statement of
# this transaction has locked the cursor, so this one sees everything that other workers have routed.
# - `visible`: the next `limit` entries. `upper` confines the scan to a few partitions.
# - `marked`: the same entries with `is_routed`. Those that have a job lose their payload, so they do not count towards
#   the byte limit.
#
# The payload is also NULL for an entry beyond the limit on the bytes that a process loads at once. `appended_at` is in
# microseconds since 1970.
#
# The row with position 0 is not an entry. In place of a payload, it carries what the worker needs to tell when a gap is
# final: the last issued position, the oldest running transaction id, and this transaction's id.
UNROUTED = LogStatement(
    sql=f"""
    WITH visible AS (
        SELECT entry.position, entry.appended_at, entry.payload
        FROM pgbus_stream_0 AS entry
        WHERE entry.position > %(low)s::bigint
          AND entry.position <= %(upper)s::bigint
        ORDER BY entry.position
        LIMIT %(limit)s::int
    ), marked AS MATERIALIZED (
        SELECT visible.position, visible.appended_at,
               CASE WHEN routed.position IS NULL THEN visible.payload END AS payload,
               routed.position IS NOT NULL AS is_routed
        FROM visible
        LEFT JOIN LATERAL (
            SELECT routed.position
            FROM pgbus_stream_routed AS routed
            WHERE routed.group_id = %(group)s::bigint AND routed.position = visible.position
            OFFSET 0
        ) AS routed ON true
    )
    SELECT 0::bigint AS position, 0::bigint AS appended_at,
           json_build_array(
               coalesce(pg_sequence_last_value('pgbus_stream_0_position'), 0),
               pg_snapshot_xmin(pg_current_snapshot())::text::bigint,
               pg_current_xact_id()::text::bigint
           )::text AS payload,
           false AS is_routed
    UNION ALL
    SELECT position, (extract(epoch FROM appended_at) * 1000000)::bigint,
           CASE WHEN position > {last_to_load("marked", max_bytes=str(MAX_BYTES))} THEN NULL ELSE payload::text END,
           is_routed
    FROM marked
    """
)

# Enqueues one job for each entry, in the order of the arrays. `task` is the handler's path, and `topic` is STREAM/GROUP.
# The returned queue positions are for the notification that wakes the workers.
ROUTE = Statement(
    sql="""
    INSERT INTO pgbus_messages (queue, task, payload, topic)
    SELECT entry.queue, %(task)s::text, entry.payload::json, %(topic)s::text
    FROM unnest(%(queues)s::text[], %(payloads)s::text[]) WITH ORDINALITY AS entry (queue, payload, nth)
    ORDER BY entry.nth
    RETURNING queue, priority, position
    """
)

# Records that these entries have jobs, although the cursor cannot pass them yet because of an earlier gap.
RECORD_ROUTED = Statement(
    sql="""
    INSERT INTO pgbus_stream_routed (group_id, position)
    SELECT %(group)s::bigint, routed.position
    FROM unnest(%(positions)s::bigint[]) AS routed (position)
    """
)

# True if the group still has leased ranges or retry entries from before `route_to` was added.
_HAS_UNFINISHED_ENTRIES = """
        EXISTS (SELECT FROM pgbus_stream_leases AS lease WHERE lease.group_id = %(group)s::bigint)
        OR EXISTS (
            SELECT FROM pgbus_stream_exceptions AS exception
            WHERE exception.group_id = %(group)s::bigint AND exception.status IN ('ready', 'running')
        )"""

# Moves the cursor of a routing group to `claimed`.
# - `committed`, the position up to which all entries are finished, moves too, because an entry is finished once it has a
#   job. It stays while entries from before `route_to` was added have yet to be routed.
# - `anchor` rises to the last entry that this transaction has routed. The parameter is NULL, which greatest() ignores, if
#   it has routed none. By that entry and `anchored_at`, the group can tell after a restore whether its stream is intact.
# - `advanced_at` records the progress, so that the group does not count as stalled.
# - `settled_head` tells other workers up to which position all gaps are final. Those up to `pending_head` will be final
#   once the appending transactions older than `pending_xid` have ended.
ADVANCE_CURSOR = Statement(
    sql=f"""
    UPDATE pgbus_stream_cursors
    SET claimed = %(claimed)s::bigint,
        anchor = greatest(anchor, %(anchor)s::bigint),
        anchored_at = (SELECT clock_timestamp()),
        advanced_at = statement_timestamp(),
        committed = CASE WHEN {_HAS_UNFINISHED_ENTRIES} THEN committed ELSE %(claimed)s::bigint END,
        settled_head = greatest(settled_head, %(settled)s::bigint),
        pending_head = %(pending_head)s::bigint,
        pending_xid = %(pending_xid)s::text::xid8
    WHERE group_id = %(group)s::bigint
    """,
    locks=("stream_cursors",),
)

# Deletes the records of which entries already have jobs, once the group's cursor (`claimed`) has passed those entries.
#
# During a deployment, a worker without `route_to` may still hold a lease on a range below the cursor. The records for
# that range are kept, so that the worker skips those entries. Without a lease, the subquery is NULL, which least() ignores.
PURGE_ROUTED = Statement(
    sql="""
    DELETE FROM pgbus_stream_routed
    WHERE group_id = %(group)s::bigint
      AND position <= least(
          %(claimed)s::bigint,
          (SELECT min(lease.low) FROM pgbus_stream_leases AS lease WHERE lease.group_id = %(group)s::bigint)
      )
    """,
    locks=("stream_routed",),
)

# For a rewind, forgets that the entries after `position` have jobs, so that they are delivered again.
DROP_ROUTED = Statement(
    sql="""
    DELETE FROM pgbus_stream_routed
    WHERE group_id = %(group)s::bigint
      AND position > %(position)s::bigint
    """,
    locks=("stream_routed",),
)

# For a rewind, finds the unfinished jobs and the dead letters that the group `topic` has made of entries after `position`.
# No index has the topic, so this reads the four tables.
#
# A job is left out unless the stream still has its entry, because the job then holds the only copy. The time of the append
# tells that entry from one that got the same position after a restore. Both are cut from the start of the payload's text,
# since the JSON operators fail on some escapes.
JOBS_ABOVE = LogStatement(
    sql=r"""
    WITH routed AS MATERIALIZED (
        SELECT job.id, job.place,
               split_part(split_part(left(job.payload::text, 80), ',', 1), ':', 2)::bigint AS position,
               split_part(split_part(left(job.payload::text, 80), ',', 2), ':', 2)::bigint AS at
        FROM (
            SELECT id, topic, payload, 'line' AS place FROM pgbus_messages WHERE NOT discard_requested
            UNION ALL
            SELECT id, topic, payload, 'delayed' FROM pgbus_delayed
            UNION ALL
            SELECT id, topic, payload, 'parked' FROM pgbus_blocked_executions
            UNION ALL
            SELECT id, topic, payload, 'dead' FROM pgbus_dead_letters
        ) AS job
        WHERE job.topic = %(topic)s::text
          AND left(job.payload::text, 80) ~ '^\{"position":\d{1,18},"at":\d{1,18},'
    )
    SELECT routed.id, routed.place
    FROM routed
    WHERE routed.position > %(position)s::numeric -- The caller has yet to check its range.
      AND EXISTS (
          SELECT FROM pgbus_stream_0 AS entry
          WHERE entry.position = routed.position
            AND (extract(epoch FROM entry.appended_at) * 1000000)::bigint = routed.at
          OFFSET 0
      )
    """
)
