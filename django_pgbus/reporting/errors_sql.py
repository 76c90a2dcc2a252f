"""The read-only statements that group failed jobs by their errors."""

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import first_failure

# Groups the next rows of one table: dead letters by `died_at`, or jobs waiting for a retry by id, both descending.
#
# It reads at most `reach` rows and parses at most `most` tracebacks. `kept` also has the last row that was read, even
# if that row does not match, because the next statement continues from it. `#>` and `OFFSET 0` make PostgreSQL decompress
# each error history once, not once per use.
#
# The index on `died_at` does not order the dead letters of one instant, and a bulk insert can create any number of those.
# The first and the last instant are therefore read separately, by id, so that at most `reach` rows need sorting.
#
# A frame is outside the project if it belongs to Python, to pgbus or to an installed package other than the task's. A
# location has only the last directory of the path, so that a new release directory does not split a group.
_FIRST_FAILURE = first_failure("errors", "jsonb_build_object('exception', errors -> -1 -> 'exception')")
_TIME = """(jsonb_path_query_first(
    {}, '$.datetime() ? (@.type() == "timestamp with time zone")', '{{}}', true
) #>> '{{}}')::timestamptz"""
LOCATION = r"""
    SELECT left(ltrim(split_part(path, '/', -2) || '/', '/') || split_part(path, '/', -1) || ':'
                || replace(split_part(split_part(part, E'\n', 1), '", line ', 2), ', in ', ' in '), 300) AS location
    FROM (
        SELECT part, '/' || path AS path
        FROM (
            SELECT n, part, split_part(part, '"', 1) AS path
            FROM unnest(string_to_array({traceback}, '  File "'))
                 WITH ORDINALITY AS parts (part, n)
            WHERE n > 1 AND part LIKE '%%", line %%'
            OFFSET 0
        ) AS frames
        ORDER BY path LIKE ANY ('{{%%-packages/%%,%%/lib/python3%%,%%/django\\_pgbus/%%,<%%}}')
                 AND strpos(path, (SELECT '-packages/' || split_part({code}, '.', 1) || '/')) = 0,
                 n DESC
        LIMIT 1
    ) AS innermost
"""
GROUPS = Statement(
    sql=rf"""
    WITH letters AS NOT MATERIALIZED (
        SELECT id, task, queue, died_at AS at, true AS candidate
        FROM pgbus_dead_letters
        WHERE %(dead)s::bool
          AND died_at >= coalesce(%(since)s::timestamptz, '-infinity')
          AND died_at < coalesce(%(until)s::timestamptz, 'infinity')
          AND %(ids)s::bigint[] IS NULL
    ), beyond AS (
        SELECT at FROM letters WHERE at < coalesce(%(at)s::timestamptz, 'infinity')
        ORDER BY at DESC OFFSET %(reach)s::int LIMIT 1
    ), kept AS MATERIALIZED (
        SELECT id, at, n, final, wanted
        FROM (
            SELECT id, at, row_number() OVER w AS n, lead(id) OVER w IS NULL AS final,
                   candidate AND (%(tasks)s::text[] = '{{}}' OR task = ANY (%(tasks)s::text[]))
                   AND %(queue)s::text IN ('', queue) AS wanted
            FROM (
                (
                    SELECT * FROM letters WHERE at = %(at)s::timestamptz AND id < %(below)s::bigint
                    ORDER BY id DESC LIMIT %(reach)s::int + 1
                )
                UNION ALL
                (
                    SELECT * FROM letters
                    WHERE at < coalesce(%(at)s::timestamptz, 'infinity')
                      AND at > coalesce((SELECT at FROM beyond), '-infinity')
                    ORDER BY at DESC, id DESC LIMIT %(reach)s::int
                )
                UNION ALL
                (SELECT * FROM letters WHERE at = (SELECT at FROM beyond) ORDER BY id DESC LIMIT %(reach)s::int + 1)
                UNION ALL
                -- Given ids have their own branch. Ordered by time, they would be sought in the whole index on died_at.
                SELECT id, task, queue, died_at, true
                FROM pgbus_dead_letters
                WHERE %(dead)s::bool AND id = ANY (%(ids)s::bigint[])
                UNION ALL
                (
                    SELECT id, task, queue, NULL, reason = 'retry'
                    FROM pgbus_delayed
                    WHERE NOT %(dead)s::bool
                      AND id < %(below)s::bigint
                      AND (%(ids)s::bigint[] IS NULL OR id = ANY (%(ids)s::bigint[]))
                    ORDER BY id DESC LIMIT %(reach)s::int + 1
                )
            ) AS ordered
            WINDOW w AS (ROWS UNBOUNDED PRECEDING)
            LIMIT %(reach)s::int
        ) AS scanned
        WHERE wanted OR final OR n = %(reach)s::int
        LIMIT %(most)s::int
    ), failures AS (
        SELECT id, task, coalesce(errors -> -1 ->> 'exception', '') AS exception,
               worker, coalesce(location, '') AS location,
               coalesce(at, {_TIME.format("errors -> -1 -> 'failed_at'")}, enqueued_at) AS at,
               {_TIME.format(_FIRST_FAILURE)} AS first
        FROM kept
        CROSS JOIN LATERAL (
            SELECT task, worker::text, enqueued_at, errors #> '{{}}' AS errors
            FROM pgbus_dead_letters WHERE %(dead)s::bool AND id = kept.id
            UNION ALL
            SELECT task, NULL, enqueued_at, errors #> '{{}}'
            FROM pgbus_delayed WHERE NOT %(dead)s::bool AND id = kept.id
            OFFSET 0
        ) AS job
        LEFT JOIN LATERAL (
            {LOCATION.format(traceback="errors -> -1 ->> 'traceback'", code="job.task")}
        ) AS frame ON true
        WHERE wanted
        OFFSET 0
    )
    SELECT edge.*, (SELECT count(*) FILTER (WHERE wanted) FROM kept) AS parsed, groups.*
    FROM (
        SELECT id AS edge, at AS edge_at, (extract(epoch FROM at) * 1000000)::bigint AS edge_micros, n AS scanned, final
        FROM kept ORDER BY n DESC LIMIT 1
    ) AS edge
    LEFT JOIN (
        SELECT task, exception, location, min(least(first, at)) AS first, max(at) AS last,
               array_agg(id ORDER BY at DESC, id DESC) AS ids
        FROM failures
        WHERE at >= coalesce(%(since)s::timestamptz, '-infinity') AND at < coalesce(%(until)s::timestamptz, 'infinity')
          AND %(exception)s::text IN ('', exception, split_part(exception, '.', -1))
          AND (%(worker)s::text IS NULL OR worker = %(worker)s::text)
        GROUP BY task, exception, location
    ) AS groups ON true
    """
)

# Reads the last traceback of each sample job, with what is needed to mask it.
SAMPLES = Statement(
    sql="""
    SELECT id, task, topic, event_id, errors -> -1 ->> 'traceback' AS traceback
    FROM pgbus_dead_letters
    WHERE id = ANY (%(dead)s::bigint[])
    UNION ALL
    SELECT id, task, topic, event_id, errors -> -1 ->> 'traceback'
    FROM pgbus_delayed
    WHERE id = ANY (%(retrying)s::bigint[])
    """
)

ERROR_PAYLOADS = Statement(
    sql="""
    SELECT id, payload::text
    FROM pgbus_dead_letters
    WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, payload::text
    FROM pgbus_delayed
    WHERE id = ANY (%(ids)s::bigint[])
    """
)
