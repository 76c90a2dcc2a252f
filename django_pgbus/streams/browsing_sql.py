"""
The statements that page through a stream's entries. They read only through indexes, and lock no rows.

In a `LogStatement`, `pgbus_stream_0` stands for the stream's table.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.streams.logs_sql import LogStatement

# The last `limit` entries up to `position`, newest first. A payload whose text exceeds `max_bytes` is NULL.
# pg_column_size() does not fetch the value, so a payload that is too large even when compressed is never read.
ENTRIES_UP_TO = LogStatement(
    sql="""
    SELECT entry.position, entry.appended_at,
           CASE
               WHEN pg_column_size(entry.payload) > %(max_bytes)s::int THEN NULL
               WHEN octet_length(entry.payload::text) <= %(max_bytes)s::int THEN entry.payload::text
           END AS payload
    FROM (
        SELECT position, appended_at, payload
        FROM pgbus_stream_0
        WHERE position <= %(position)s::bigint
        ORDER BY position DESC
        LIMIT %(limit)s::int
    ) AS entry
    ORDER BY entry.position DESC
    """
)

# The positions of the first `limit` entries after `position`, oldest first.
POSITIONS_AFTER = LogStatement(
    sql="""
    SELECT position
    FROM pgbus_stream_0
    WHERE position > %(position)s::bigint
    ORDER BY position
    LIMIT %(limit)s::int
    """
)

# Finds the position of the last entry that was appended in the second of `at` or earlier, or 0 if there is none. It
# bisects the positions, because an index on `appended_at` would slow down every append.
#
#   bounds   one row for each step. The entry at `low` is not later than `at`, and those above `high` are.
#   entry    the first entry above the middle, which skips any gap. If it is not later than `at` (`is_reached`), it becomes
#            `low`. Otherwise the middle becomes `high`.
#
# Each step at least halves the bounds, so there are at most 63. `low` only rises, so its maximum is the result.
POSITION_AT = LogStatement(
    sql="""
    WITH RECURSIVE bounds (low, high) AS (
        SELECT 0::bigint, max(position) FROM pgbus_stream_0
        UNION ALL
        SELECT CASE WHEN entry.is_reached THEN entry.position ELSE bounds.low END,
               CASE WHEN entry.is_reached THEN bounds.high ELSE half.middle END
        FROM bounds
        CROSS JOIN LATERAL (SELECT bounds.low + (bounds.high - bounds.low) / 2 AS middle) AS half
        LEFT JOIN LATERAL (
            SELECT position, date_trunc('second', appended_at) <= %(at)s::timestamptz AS is_reached
            FROM pgbus_stream_0
            WHERE position > half.middle
            ORDER BY position
            LIMIT 1
        ) AS entry ON true
        WHERE bounds.low < bounds.high
    )
    SELECT max(low) AS position FROM bounds
    """
)

# Counts the first dead letters of these consumer groups by the class of their error, and orders the classes by their first
# position. It reads the groups in the given order (`nth`), and stops after `limit` + 1 dead letters in all. The extra one
# shows that there are more.
DEAD_BY_ERROR = Statement(
    sql="""
    SELECT dead.exception, count(*) AS number, min(dead.position) AS position
    FROM (
        SELECT entry.exception, entry.position
        FROM unnest(%(groups)s::bigint[]) WITH ORDINALITY AS asked (group_id, nth)
        CROSS JOIN LATERAL (
            SELECT exception, position
            FROM pgbus_stream_exceptions
            WHERE group_id = asked.group_id AND status = 'dead'
            ORDER BY position
            LIMIT %(limit)s::int + 1
        ) AS entry
        ORDER BY asked.nth
        LIMIT %(limit)s::int + 1
    ) AS dead
    GROUP BY dead.exception
    ORDER BY min(dead.position), dead.exception
    """
)
