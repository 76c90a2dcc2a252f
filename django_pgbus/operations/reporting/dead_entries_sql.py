"""The read-only statements that group failed stream entries by their errors."""

from django_pgbus.operations.reporting.errors_sql import failing_line
from django_pgbus.storage.postgres import Statement
from django_pgbus.streams.stats_sql import HAS_FAILED

# Groups the dead and retrying stream entries among the next `limit` rows, by descending id. An entry that only waits has no
# `state`, and so is left out. A filter that is not set is passed as NULL, '' or an empty array.
#
# Returns one row for each group, with its `ids`, the latest failure first. Every row also has the page's size (`scanned`)
# and its lowest id (`edge`). The caller needs those two to continue even if no entry matched, so the LEFT JOIN
# then returns one row that has nothing else.
ENTRY_GROUPS = Statement(
    sql=f"""
    WITH page AS MATERIALIZED (
        SELECT id, group_id, exception.exception, traceback, coalesce(failed_at, created_at) AS at,
               least(created_at, failed_at) AS first_at, -- The first failure sets created_at.
               CASE WHEN status = 'dead' THEN 'dead' WHEN {HAS_FAILED} THEN 'retrying' END AS state
        FROM pgbus_stream_exceptions AS exception
        WHERE id < %(below)s::bigint
        ORDER BY id DESC LIMIT %(limit)s::int
    )
    SELECT *
    FROM (SELECT min(id) AS edge, count(*) AS scanned FROM page) AS edge
    LEFT JOIN (
        SELECT log.name AS stream, groups.name, groups.handler, page.exception, coalesce(location, '') AS location,
               page.state, min(first_at) AS first, max(at) AS last,
               array_agg(page.id ORDER BY at DESC, page.id DESC) AS ids
        FROM page
        JOIN pgbus_stream_groups AS groups ON groups.id = page.group_id
        JOIN pgbus_streams AS log ON log.id = groups.stream_id
        LEFT JOIN LATERAL ({failing_line("page.traceback", "groups.handler")}) AS frame ON true
        WHERE page.state = ANY (%(states)s::text[])
          AND %(stream)s::text IN ('', log.name, log.name || '/' || groups.name)
          AND (%(handlers)s::text[] = '{{}}' OR groups.handler = ANY (%(handlers)s::text[]))
          AND %(exception)s::text IN ('', page.exception, split_part(page.exception, '.', -1))
          AND at >= coalesce(%(since)s::timestamptz, '-infinity') AND at < coalesce(%(until)s::timestamptz, 'infinity')
        GROUP BY log.name, groups.name, groups.handler, page.state, page.exception, location
    ) AS found ON true
    """
)

# Reads one entry's traceback, with its payload to mask it by. Only a dead letter has its own copy of the payload. That of
# another entry is in the stream's own table (its log), which the current role may not be allowed to read.
ENTRY_SAMPLE = Statement(
    sql="""
    SELECT entry.position, entry.traceback, entry.payload::text, groups.stream_id,
           has_table_privilege(to_regclass('pgbus_stream_' || groups.stream_id), 'SELECT') AS may_read_log
    FROM pgbus_stream_exceptions AS entry
    JOIN pgbus_stream_groups AS groups ON groups.id = entry.group_id
    WHERE entry.id = %(id)s::bigint
    """
)

# Lists all streams, and all consumer groups as "stream/group".
STREAM_NAMES = Statement(
    sql="""
    SELECT name FROM pgbus_streams
    UNION ALL
    SELECT log.name || '/' || groups.name
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_streams AS log ON log.id = groups.stream_id
    """
)
