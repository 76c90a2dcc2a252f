"""The read-only statements behind `errors.py`. Each one reads a bounded number of rows."""

from django_pgbus.postgres import Statement

# Groups the next rows of one table: dead letters by `died_at`, or jobs waiting for a retry by id, both descending.
#
# It reads at most `reach` rows and parses at most `most` tracebacks. `kept` also has the last row that was read, even
# if that row does not match, because the next statement continues from it. `OFFSET 0` makes PostgreSQL decompress each
# error history once, not once per use.
#
# The index on `died_at` does not order the dead letters of one instant, and a bulk insert can create any number of those.
# The first and the last instant are therefore read separately, by id, so that at most `reach` rows need sorting.
#
# A frame is outside the project if it belongs to Python, to pgbus or to an installed package other than the task's. A
# location has only the last directory of the path, so that a new release directory does not split a group.
GROUPS = Statement(
    sql=r"""
    WITH letters AS NOT MATERIALIZED (
        SELECT id, task, queue, died_at AS at, true AS candidate
        FROM pgbus_dead_letters
        WHERE %(dead)s::bool
          AND died_at >= coalesce(%(since)s::timestamptz, '-infinity')
          AND died_at < coalesce(%(until)s::timestamptz, 'infinity')
          AND (%(ids)s::bigint[] IS NULL OR id = ANY (%(ids)s::bigint[]))
    ), beyond AS (
        SELECT at FROM letters WHERE at < coalesce(%(at)s::timestamptz, 'infinity')
        ORDER BY at DESC OFFSET %(reach)s::int LIMIT 1
    ), kept AS MATERIALIZED (
        SELECT id, at, n, final, wanted
        FROM (
            SELECT id, at, row_number() OVER w AS n, lead(id) OVER w IS NULL AS final,
                   candidate AND %(task)s::text IN ('', task) AND %(queue)s::text IN ('', queue) AS wanted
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
        SELECT kept.id, job.task, coalesce(job.error ->> 'exception', '') AS exception,
               job.worker, coalesce(frame.location, '') AS location,
               coalesce(kept.at,
                        (jsonb_path_query_first(
                            job.error, '$.failed_at.datetime() ? (@.type() == "timestamp with time zone")', '{}', true
                        ) #>> '{}')::timestamptz,
                        job.enqueued_at) AS at
        FROM kept
        CROSS JOIN LATERAL (
            SELECT task, worker::text, enqueued_at, errors -> -1 AS error
            FROM pgbus_dead_letters WHERE %(dead)s::bool AND id = kept.id
            UNION ALL
            SELECT task, NULL, enqueued_at, errors -> -1
            FROM pgbus_delayed WHERE NOT %(dead)s::bool AND id = kept.id
            OFFSET 0
        ) AS job
        LEFT JOIN LATERAL (
            SELECT left(ltrim(split_part(path, '/', -2) || '/', '/') || split_part(path, '/', -1) || ':'
                        || replace(split_part(split_part(part, E'\n', 1), '", line ', 2), ', in ', ' in '), 300) AS location
            FROM (
                SELECT part, '/' || path AS path
                FROM (
                    SELECT n, part, split_part(part, '"', 1) AS path
                    FROM unnest(string_to_array(job.error ->> 'traceback', '  File "')) WITH ORDINALITY AS parts (part, n)
                    WHERE n > 1 AND part LIKE '%%", line %%'
                    OFFSET 0
                ) AS frames
                ORDER BY path LIKE ANY ('{%%-packages/%%,%%/lib/python3%%,%%/django\\_pgbus/%%,<%%}')
                         AND strpos(path, (SELECT '-packages/' || split_part(job.task, '.', 1) || '/')) = 0,
                         n DESC
                LIMIT 1
            ) AS innermost
        ) AS frame ON true
        WHERE kept.wanted
        OFFSET 0
    )
    SELECT edge.*, (SELECT count(*) FILTER (WHERE wanted) FROM kept) AS parsed, groups.*
    FROM (
        SELECT id AS edge, at AS edge_at, (extract(epoch FROM at) * 1000000)::bigint AS edge_micros, n AS scanned, final
        FROM kept ORDER BY n DESC LIMIT 1
    ) AS edge
    LEFT JOIN (
        SELECT task, exception, location, min(at) AS first, max(at) AS last, array_agg(id ORDER BY at DESC, id DESC) AS ids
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

PAYLOADS = Statement(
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
