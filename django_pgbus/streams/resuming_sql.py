"""
The statements that check whether a stream is intact after it has moved to another cluster or sequence (see `resuming.py`).

A cursor's `epoch` is "<the cluster's system identifier>/<the file of the stream's sequence>". The stream has moved if
either part differs from the current one. `claimed` is the last position that the group has taken. `anchor` is the last
position up to there that had an entry, or 0 if there was none, and `anchored_at` is when that was recorded.

`pgbus_stream_0` is a placeholder for the stream's table. `OFFSET 0` makes the planner look a row up by index.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.streams.logs_sql import LogStatement

# Lists cursors: that of `group`, or those of all groups if it is NULL.
#
# - With `is_moved`, it lists the cursors whose epoch differs from the current one.
# - Without, it lists the other cursors, if their anchor is missing or behind `claimed`. The oldest anchors come first, so
#   that repeated sweeps with a `limit` reach every cursor in turn. A missing anchor counts as -1, below every `claimed`.
#
# `log.sequence` is the stream's sequence. Streams that the current role may not read are left out, because anchoring or
# checking their cursors would fail. `fence` is the cursor's version of the rule that decides which gaps can be passed.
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
# Locks a group's cursor. It returns no row, instead of waiting, if another transaction has the lock.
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
# Anchors a cursor at the last entry that it has claimed, or that pgbus_stream_routed lists as dealt with beyond that. It
# changes nothing if the stream has moved, because the old anchor is then needed to check the stream.
#
# The anchor is 0 if there is no such entry. `anchored_at` is read from the clock, so that it is later than the
# `appended_at` of every entry that was seen. The subquery makes PostgreSQL read the clock once.
#
# The caller must have locked the cursor, so that this statement never waits for it. After such a wait, PostgreSQL evaluates
# the subqueries again, and version 18 can then wrongly leave out a partition that has entries.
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
# True if the anchor's entry is missing for a harmless reason. All of these must hold:
#
# - The cursor has an anchor, and either it had claimed no entry (0) or the stream has a retention that can remove entries.
# - No entry is left up to the cursor, since retention removes the oldest entries first.
# - The group needs none of them: it has no leased range, and no retry entry that lacks its own copy of the payload. The
#   last subquery, with `IS NULL`, means NOT EXISTS.
_IS_ANCHOR_EXPIRED = """(
               cursors.anchor IS NOT NULL
               AND (cursors.anchor = 0 OR streams.retention IS NOT NULL)
               AND NOT EXISTS (SELECT FROM pgbus_stream_0 WHERE position <= greatest(cursors.claimed, cursors.anchor))
               AND NOT EXISTS (SELECT FROM pgbus_stream_leases WHERE group_id = cursors.group_id)
               AND (
                   SELECT position FROM pgbus_stream_exceptions WHERE group_id = cursors.group_id AND payload IS NULL
                   ORDER BY position LIMIT 1
               ) IS NULL
           )"""
# True if logical replication may still write to the stream or the cursors: a subscription to either table is enabled, or
# has not finished its first copy of the table (the state 'r' means ready).
_IS_SUBSCRIBED = """EXISTS (
               SELECT FROM pg_subscription_rel AS copied
               JOIN pg_subscription AS subscription ON subscription.oid = copied.srsubid
               WHERE coalesce(pg_partition_root(copied.srrelid), copied.srrelid)
                         IN ('pgbus_stream_0'::regclass, 'pgbus_stream_cursors'::regclass)
                 AND (subscription.subenabled OR copied.srsubstate <> 'r')
           )"""
# True if pg_restore has not finished with the tables that hold the groups' state. It adds a table's primary key only
# after the rows.
_IS_BEING_RESTORED = """EXISTS (
               SELECT FROM unnest(ARRAY['leases', 'keys', 'exceptions', 'routed']) AS state (name)
               WHERE NOT EXISTS (
                   SELECT FROM pg_index WHERE indrelid = to_regclass('pgbus_stream_' || state.name) AND indisprimary
               )
           )"""
# Compares a group's cursor with its stream. The alias `anchor` is the entry at the anchor's position, if there is one.
#
# - `head`: the last position that the sequence has issued.
# - `highest`: the position that the sequence must have reached, so that it issues none again.
# - `is_other_cluster`: the stream is in another cluster, and not only in another sequence.
# - `has_anchor`: the anchor's entry exists and was appended before the anchor was recorded, so it is not another entry
#   at a reissued position. It is also true if the entry is missing harmlessly, as when retention has removed it.
# - `is_continued`: false if the anchor's entry is gone and a gap follows the cursor. That gap could be entries that were
#   not copied.
# - `is_being_copied`: a subscription or pg_restore may still write to the tables.
EVIDENCE = LogStatement(
    sql=f"""
    SELECT log.head, greatest(cursors.claimed, (SELECT max(position) FROM pgbus_stream_0)) AS highest,
           split_part(cursors.epoch, '/', 1) <> (SELECT system_identifier::text FROM pg_control_system())
               AS is_other_cluster,
           coalesce(anchor.appended_at <= cursors.anchored_at, false) OR {_IS_ANCHOR_EXPIRED} AS has_anchor,
           anchor.appended_at IS NOT NULL
               OR log.head = cursors.claimed
               OR EXISTS (SELECT FROM pgbus_stream_0 WHERE position = cursors.claimed + 1) AS is_continued,
           {_IS_SUBSCRIBED} OR {_IS_BEING_RESTORED} AS is_being_copied
    FROM pgbus_stream_cursors AS cursors
    JOIN pgbus_stream_groups AS groups ON groups.id = cursors.group_id
    JOIN pgbus_streams AS streams ON streams.id = groups.stream_id
    CROSS JOIN (SELECT coalesce(pg_sequence_last_value('pgbus_stream_0_position'), 0) AS head) AS log
    LEFT JOIN LATERAL (SELECT appended_at FROM pgbus_stream_0 WHERE position = cursors.anchor OFFSET 0) AS anchor ON true
    WHERE cursors.group_id = %(group)s::bigint
    """
)
# Whether an entry that the cursor has passed was appended after the last claim (`anchored_at`), so that the group would
# skip it. A sequence that was not copied issues the first positions again, and one that was copied too early the last
# ones. The statement therefore reads only the first and the last `limit` entries up to `passed`.
#
# `passed` is the highest position that the group has dealt with. That is the anchor if an entry beyond the cursor was
# routed into a queue, and otherwise `claimed`.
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
