"""The statements that route entries into queues, for consumer groups with `route_to`."""

from django_pgbus.postgres import Statement
from django_pgbus.streams.logs_sql import LogStatement
from django_pgbus.streams.size_sql import MAX_BYTES, last_to_load
from django_pgbus.streams.sql import IS_SAME_GROUP, IS_SAME_SERVER

LOCK_TO_ROUTE = LogStatement(
    sql=f"""
    SELECT cursors.claimed, cursors.pending_head, cursors.pending_xid::text::bigint AS pending_xid
    FROM pgbus_stream_cursors AS cursors
    WHERE cursors.group_id = %(group)s::bigint
      AND {IS_SAME_GROUP}
      AND cursors.fence = %(fence)s::smallint
      AND cursors.epoch = %(system)s::text || '/' || pg_relation_filenode('pgbus_stream_0_position')
      AND {IS_SAME_SERVER}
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
# transaction's id. The payload is NULL for an entry that has a job, or is beyond the byte limit.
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
        advanced_at = statement_timestamp(),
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
