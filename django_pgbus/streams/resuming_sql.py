"""The statements that check whether a stream is intact after it has moved to another cluster or sequence."""

from django_pgbus.postgres import Statement
from django_pgbus.streams.logs_sql import LogStatement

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
# Anchors a cursor at the last entry that it has claimed or routed. The caller must have locked the cursor:
# `claiming_sql.CLAIM` explains why a statement that prunes partitions must not wait for a row.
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
