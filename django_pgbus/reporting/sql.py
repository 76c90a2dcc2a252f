"""The read-only statements that search jobs, group errors and list running jobs."""

from django_pgbus.limits.stats_sql import COUNT_STOPPED
from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import PARKED_BY_QUEUE, first_failure
from django_pgbus.streams.stats_sql import HAS_FAILED

# --- The read-only statements of the job search -------------------------------------------------------------
# Each one reads a bounded number of rows.
#
# All job ids come from one sequence, so the primary keys order jobs across all tables. `WINDOW` chooses a range of ids,
# and `CANDIDATES` reads that range from all tables in one snapshot, so a job that moves between tables is found once.
#
# `places` names the tables to read. `line_ids`, `delayed_ids` and so on restrict a table to the ids that another index
# has found; NULL means no restriction.

NOW = Statement(sql="SELECT extract(epoch FROM statement_timestamp())::float8 AS epoch")

# The tasks, queues and last exception classes of the newest `limit` jobs of each table.
RECENT_NAMES = Statement(
    sql="""
    SELECT DISTINCT task, queue, exception
    FROM (
        (SELECT task, queue, NULL AS exception FROM pgbus_messages ORDER BY id DESC LIMIT %(limit)s::int)
        UNION ALL
        (SELECT task, queue, errors -> -1 ->> 'exception' FROM pgbus_delayed ORDER BY id DESC LIMIT %(limit)s::int)
        UNION ALL
        (SELECT task, queue, NULL FROM pgbus_blocked_executions ORDER BY id DESC LIMIT %(limit)s::int)
        UNION ALL
        (SELECT task, queue, NULL FROM pgbus_archive ORDER BY id DESC LIMIT %(limit)s::int)
        UNION ALL
        (SELECT task, queue, errors -> -1 ->> 'exception' FROM pgbus_dead_letters ORDER BY id DESC LIMIT %(limit)s::int)
    ) AS job
    """
)

# The ids of up to `limit` jobs per table that entered their state in a period, from the indexes on those times.
IN_PERIOD = Statement(
    sql="""
    SELECT statement_timestamp() AS now,
           ARRAY(
               SELECT id
               FROM pgbus_blocked_executions
               WHERE 'parked' = ANY (%(places)s::text[])
                 AND parked_at >= coalesce(%(since)s::timestamptz, '-infinity')
                 AND parked_at < coalesce(%(until)s::timestamptz, 'infinity')
               ORDER BY parked_at DESC
               LIMIT %(limit)s::int
           ) AS parked,
           ARRAY(
               SELECT id
               FROM pgbus_archive
               WHERE 'done' = ANY (%(places)s::text[])
                 AND finished_at >= coalesce(%(since)s::timestamptz, '-infinity')
                 AND finished_at < coalesce(%(until)s::timestamptz, 'infinity')
               ORDER BY finished_at DESC
               LIMIT %(limit)s::int
           ) AS done,
           ARRAY(
               SELECT id
               FROM pgbus_dead_letters
               WHERE 'dead' = ANY (%(places)s::text[])
                 AND died_at >= coalesce(%(since)s::timestamptz, '-infinity')
                 AND died_at < coalesce(%(until)s::timestamptz, 'infinity')
               ORDER BY died_at DESC
               LIMIT %(limit)s::int
           ) AS dead
    """
)

_TABLES = {
    "line": "pgbus_messages",
    "delayed": "pgbus_delayed",
    "parked": "pgbus_blocked_executions",
    "done": "pgbus_archive",
    "dead": "pgbus_dead_letters",
}


def _indexed(condition: str, order: str, **of_place: str) -> Statement:
    """Return a statement for the ids of up to `limit` jobs per table that meet the condition. `order` picks the index."""
    parts = (
        f"""ARRAY(SELECT id FROM {table} WHERE '{place}' = ANY (%(places)s::text[]) AND {condition}
                  AND {of_place.get(place, "true")} ORDER BY {order} LIMIT %(limit)s::int)"""
        for place, table in _TABLES.items()
    )
    return Statement(sql=f"SELECT {' || '.join(parts)} AS ids")


# Each of these returns all jobs that can match one filter, unless there are `limit` or more. They compare with a range
# instead of using equality, so that only the intended index can provide the sort order (see `batches/sql.py`).
OF_BATCH = _indexed("batch_id BETWEEN %(value)s::bigint AND %(value)s::bigint", "batch_id, id")
OF_EVENT = _indexed("event_id BETWEEN %(value)s::uuid AND %(value)s::uuid", "event_id, id")
OF_EVENTS = _indexed("event_id IS NOT NULL", "event_id")
# The archive has no index on the queue.
OF_QUEUE = _indexed("queue BETWEEN %(value)s::text AND %(value)s::text", "queue", parked=PARKED_BY_QUEUE)
OF_WORKFLOWS = Statement(
    sql="SELECT ARRAY(SELECT DISTINCT job_id FROM pgbus_steps ORDER BY job_id LIMIT %(limit)s::int) AS ids"
)
OF_WAIT = Statement(
    sql="""
    SELECT ARRAY(
        SELECT id
        FROM pgbus_blocked_executions
        WHERE waits_for = ANY (%(kinds)s::text[]) AND (%(key)s::text = '' OR key = %(key)s::text)
        ORDER BY waits_for, key
        LIMIT %(limit)s::int
    ) AS ids
    """
)

# Counts the newest `reach` jobs with `low` <= id < `before`, and returns the id and the enqueue time of the oldest.
WINDOW = Statement(
    sql="""
    SELECT covered.number, covered.low,
           coalesce(
               (SELECT enqueued_at FROM pgbus_messages WHERE id = covered.low),
               (SELECT enqueued_at FROM pgbus_delayed WHERE id = covered.low),
               (SELECT enqueued_at FROM pgbus_blocked_executions WHERE id = covered.low),
               (SELECT enqueued_at FROM pgbus_archive WHERE id = covered.low),
               (SELECT enqueued_at FROM pgbus_dead_letters WHERE id = covered.low)
           ) AS enqueued_at
    FROM (
        SELECT count(*) AS number, min(newest.id) AS low
        FROM (
            (
                SELECT id
                FROM pgbus_messages
                WHERE 'line' = ANY (%(places)s::text[])
                  AND id >= %(low)s::bigint AND id < %(before)s::bigint
                  AND (%(line_ids)s::bigint[] IS NULL OR id = ANY (%(line_ids)s::bigint[]))
                ORDER BY id DESC
                LIMIT %(reach)s::int
            )
            UNION ALL
            (
                SELECT id
                FROM pgbus_delayed
                WHERE 'delayed' = ANY (%(places)s::text[])
                  AND id >= %(low)s::bigint AND id < %(before)s::bigint
                  AND (%(delayed_ids)s::bigint[] IS NULL OR id = ANY (%(delayed_ids)s::bigint[]))
                ORDER BY id DESC
                LIMIT %(reach)s::int
            )
            UNION ALL
            (
                SELECT id
                FROM pgbus_blocked_executions
                WHERE 'parked' = ANY (%(places)s::text[])
                  AND id >= %(low)s::bigint AND id < %(before)s::bigint
                  AND (%(parked_ids)s::bigint[] IS NULL OR id = ANY (%(parked_ids)s::bigint[]))
                ORDER BY id DESC
                LIMIT %(reach)s::int
            )
            UNION ALL
            (
                SELECT id
                FROM pgbus_archive
                WHERE 'done' = ANY (%(places)s::text[])
                  AND id >= %(low)s::bigint AND id < %(before)s::bigint
                  AND (%(done_ids)s::bigint[] IS NULL OR id = ANY (%(done_ids)s::bigint[]))
                ORDER BY id DESC
                LIMIT %(reach)s::int
            )
            UNION ALL
            (
                SELECT id
                FROM pgbus_dead_letters
                WHERE 'dead' = ANY (%(places)s::text[])
                  AND id >= %(low)s::bigint AND id < %(before)s::bigint
                  AND (%(dead_ids)s::bigint[] IS NULL OR id = ANY (%(dead_ids)s::bigint[]))
                ORDER BY id DESC
                LIMIT %(reach)s::int
            )
            ORDER BY id DESC
            LIMIT %(reach)s::int
        ) AS newest
    ) AS covered
    """
)

# The newest `limit` jobs with `low` <= id < `before` that meet the exact filters and may contain the search text.
#
# `patterns` only preselect, and are never applied to a value that may be secret. They read the arguments, keys and errors
# only of the code listed in `plain`, which declares nothing sensitive, and never the middleware context. For
# `hidden` code, which cannot be imported, they read the exception classes. All other jobs are returned whatever the text
# is. So are jobs whose JSON has \u escapes, which the pattern would miss and which can make the JSON operators fail,
# and jobs with sensitive arguments of their own. `parameters` has the parameter names of each code in `plain`.
#
# The contents are returned only for a text search. `bytes` is their running total; the result ends with the row that
# reaches `max_bytes`. The jsonpath filter ignores a `failed_at` that is not a valid time.
# A retried dead letter keeps its errors and `enqueued_at`. `earlier` counts the errors from before that retry.
CANDIDATES = Statement(
    sql=r"""
    SELECT id, task, topic, event_id, payload, constraints, key, message_keys, errors, bytes
    FROM (
        SELECT chosen.*, size.own, sum(size.own) OVER (ORDER BY chosen.id DESC ROWS UNBOUNDED PRECEDING) AS bytes
        FROM (
            SELECT job.id, job.task, job.topic, job.event_id, job.key,
                   CASE WHEN %(patterns)s::text[] <> '{}' THEN job.payload::text END AS payload,
                   CASE WHEN %(patterns)s::text[] <> '{}' THEN job.constraints::text END AS constraints,
                   CASE WHEN %(patterns)s::text[] <> '{}' THEN job.errors::text END AS errors,
                   CASE WHEN %(patterns)s::text[] <> '{}'
                        THEN (SELECT array_agg(key) FROM pgbus_steps
                              WHERE job_id = job.id AND kind = 'receive' AND key <> '')
                   END AS message_keys
            FROM (
                SELECT id, queue, task, topic, event_id, payload, constraints, errors, 'line' AS place, '' AS key,
                       CASE WHEN leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
                       CASE WHEN leased_until IS NOT NULL THEN worker END AS worker,
                       CASE WHEN leased_until IS NULL THEN ready_at ELSE claimed_at END AS since,
                       %(line_ids)s::bigint[] AS among, batch_id, '' AS reason, '' AS waits_for, enqueued_at,
                       greatest(attempts - (leased_until IS NOT NULL)::int, 0) AS failures
                FROM pgbus_messages
                UNION ALL
                SELECT id, queue, task, topic, event_id, payload, constraints, errors, 'delayed', '', 'delayed', NULL::uuid,
                       coalesce((jsonb_path_query_first(errors, '$[last].failed_at.datetime()', '{}', true)
                                 #>> '{}')::timestamptz, enqueued_at),
                       %(delayed_ids)s::bigint[], batch_id, reason::text, '', enqueued_at, attempts
                FROM pgbus_delayed
                UNION ALL
                SELECT id, queue, task, topic, event_id, payload, constraints, errors, 'parked', key, 'parked', NULL::uuid,
                       parked_at, %(parked_ids)s::bigint[], batch_id, '', waits_for::text, enqueued_at, attempts
                FROM pgbus_blocked_executions
                UNION ALL
                SELECT id, queue, task, topic, event_id, payload, constraints, errors, 'done', '', outcome::text, worker,
                       finished_at, %(done_ids)s::bigint[], batch_id,
                       CASE WHEN outcome <> 'discarded' THEN '' WHEN note = '' THEN 'cancelled'
                            WHEN note = %(expired)s::text THEN 'expired' ELSE '' END, '', NULL::timestamptz, 0
                FROM pgbus_archive
                UNION ALL
                SELECT id, queue, task, topic, event_id, payload, constraints, errors, 'dead', '', 'dead', worker,
                       died_at, %(dead_ids)s::bigint[], batch_id, reason::text, '', NULL::timestamptz, 0
                FROM pgbus_dead_letters
            ) AS job
            CROSS JOIN LATERAL (
                SELECT concat(CASE WHEN job.topic LIKE '%%/%%' THEN job.topic || ' '
                                   WHEN job.topic IS NOT NULL OR job.event_id IS NOT NULL THEN ' ' END, job.task) AS key
            ) AS code
            WHERE job.place = ANY (%(places)s::text[])
              AND job.id >= %(low)s::bigint AND job.id < %(before)s::bigint
              AND (job.among IS NULL OR job.id = ANY (job.among))
              AND job.state = ANY (%(states)s::text[])
              AND (%(tasks)s::text[] = '{}' OR job.task = ANY (%(tasks)s::text[]))
              AND (%(queue)s::text = '' OR job.queue = %(queue)s::text)
              AND (%(worker)s::uuid IS NULL OR job.worker = %(worker)s::uuid)
              AND (%(reason)s::text = '' OR job.reason = ANY (array_remove(string_to_array(%(reason)s::text, ','), '')))
              AND (%(waits_for)s::text = '' OR job.waits_for = %(waits_for)s::text)
              AND (%(key)s::text = '' OR job.key = %(key)s::text)
              AND (%(batch)s::bigint IS NULL OR job.batch_id = %(batch)s::bigint)
              AND (%(event)s::uuid IS NULL OR job.event_id = %(event)s::uuid)
              AND (%(kind)s::text <> 'events' OR job.event_id IS NOT NULL)
              AND (%(kind)s::text <> 'workflows'
                   OR (SELECT true FROM pgbus_steps WHERE job_id = job.id ORDER BY job_id LIMIT 1))
              AND (%(since)s::timestamptz IS NULL OR job.since >= %(since)s::timestamptz)
              AND (%(until)s::timestamptz IS NULL OR job.since < %(until)s::timestamptz
                   OR (%(or_when)s::text <> '' AND job.enqueued_at < %(until)s::timestamptz
                       AND tstzrange(%(since)s::timestamptz, %(until)s::timestamptz) @> (
                           SELECT CASE WHEN %(or_when)s::text = 'enqueued' AND earlier = 0 THEN job.enqueued_at
                                       ELSE (jsonb_path_query_first(job.errors -> earlier, '$.failed_at.datetime()',
                                                                    '{}', true) #>> '{}')::timestamptz END
                           FROM greatest(jsonb_path_query_first(job.errors, '$.size()')::int - job.failures, 0) AS earlier)))
              AND (%(exception)s::text = '' OR %(exception)s::text IN (
                  job.errors -> -1 ->> 'exception', reverse(split_part(reverse(job.errors -> -1 ->> 'exception'), '.', 1))))
              AND (%(name)s::text = '' OR strpos(lower(job.task), lower(%(name)s::text)) > 0
                   OR strpos(lower(job.topic), lower(%(name)s::text)) > 0)
              AND CASE
                  WHEN %(patterns)s::text[] = '{}' OR job.id = %(id)s::bigint THEN true
                  WHEN job.event_id = %(named_event)s::uuid THEN true
                  WHEN code.key = ANY (%(plain)s::text[])
                  THEN CASE
                      WHEN strpos(concat(job.payload, job.constraints), E'\\u') > 0
                           OR strpos(job.payload::text, '"sensitive":') > 0 THEN true
                      ELSE concat(job.task, job.topic, job.event_id, job.key, job.constraints, job.errors,
                                  (%(parameters)s::text[])[array_position(%(plain)s::text[], code.key)],
                                  CASE WHEN job.topic IS NULL AND job.event_id IS NULL
                                       THEN concat(job.payload -> 'args', job.payload -> 'kwargs')
                                       ELSE concat(job.payload -> 'payload', job.payload -> 'headers',
                                                   job.payload -> 'external_id') END,
                                  CASE WHEN (SELECT min(job_id) FROM pgbus_steps WHERE job_id >= %(low)s::bigint) <= job.id
                                       THEN (SELECT string_agg(key, ' ') FROM pgbus_steps
                                             WHERE job_id = job.id AND kind = 'receive') END
                           ) ~ ALL (%(patterns)s::text[])
                      END
                  WHEN code.key = ANY (%(hidden)s::text[])
                  THEN concat(job.task, job.topic, job.event_id, jsonb_path_query_array(job.errors, '$[*].exception'))
                       ~ ALL (%(patterns)s::text[])
                  ELSE true
              END
            ORDER BY job.id DESC
            LIMIT %(limit)s::int
        ) AS chosen
        CROSS JOIN LATERAL (SELECT octet_length(concat(payload, errors, message_keys)) AS own) AS size
    ) AS sized
    WHERE bytes - own < %(max_bytes)s::bigint
    ORDER BY id DESC
    """
)

# The payloads of these jobs. Those over `max_bytes` are NULL, because a part of a payload cannot be masked.
# A dead letter also has the class of its last error and the end of that traceback.
PAYLOADS = Statement(
    sql="""
    SELECT id, task, topic, event_id,
           CASE WHEN octet_length(payload::text) <= %(max_bytes)s::int THEN payload::text END AS payload,
           errors -> -1 ->> 'exception' AS exception, right(errors -> -1 ->> 'traceback', 2000) AS traceback
    FROM (
        SELECT id, task, topic, event_id, payload, NULL::jsonb AS errors FROM pgbus_messages
        UNION ALL
        SELECT id, task, topic, event_id, payload, NULL::jsonb FROM pgbus_delayed
        UNION ALL
        SELECT id, task, topic, event_id, payload, NULL::jsonb FROM pgbus_blocked_executions
        UNION ALL
        SELECT id, task, topic, event_id, payload, NULL::jsonb FROM pgbus_archive
        UNION ALL
        SELECT id, task, topic, event_id, payload, errors FROM pgbus_dead_letters
    ) AS job
    WHERE id = ANY (%(ids)s::bigint[])
    """
)


# --- The read-only statements behind `errors.py` ------------------------------------------------------------
# Each one reads a bounded number of rows.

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
_LOCATION = r"""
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
            {_LOCATION.format(traceback="errors -> -1 ->> 'traceback'", code="job.task")}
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

# Groups the dead and retrying stream entries among the next `limit` rows, by descending id. It returns at least one row.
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
        LEFT JOIN LATERAL ({_LOCATION.format(traceback="page.traceback", code="groups.handler")}) AS frame ON true
        WHERE page.state = ANY (%(states)s::text[])
          AND %(stream)s::text IN ('', log.name, log.name || '/' || groups.name)
          AND (%(handlers)s::text[] = '{{}}' OR groups.handler = ANY (%(handlers)s::text[]))
          AND %(exception)s::text IN ('', page.exception, split_part(page.exception, '.', -1))
          AND at >= coalesce(%(since)s::timestamptz, '-infinity') AND at < coalesce(%(until)s::timestamptz, 'infinity')
        GROUP BY log.name, groups.name, groups.handler, page.state, page.exception, location
    ) AS found ON true
    """
)
ENTRY_SAMPLE = Statement(
    sql="""
    SELECT entry.position, entry.traceback, entry.payload::text, groups.stream_id,
           has_table_privilege(to_regclass('pgbus_stream_' || groups.stream_id), 'SELECT') AS may_read_log
    FROM pgbus_stream_exceptions AS entry
    JOIN pgbus_stream_groups AS groups ON groups.id = entry.group_id
    WHERE entry.id = %(id)s::bigint
    """
)
STREAM_NAMES = Statement(
    sql="""
    SELECT name FROM pgbus_streams
    UNION ALL
    SELECT log.name || '/' || groups.name
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_streams AS log ON log.id = groups.stream_id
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


# --- The SQL for `running.py` -------------------------------------------------------------------------------

# Groups leased jobs by worker, and returns the `most` that each worker has held longest. `number` and `queues` cover all
# the jobs of the worker.
BY_WORKER = Statement(
    sql="""
    WITH held AS (
        SELECT id, worker, task, queue, claimed_at, leased_until, discard_requested,
               row_number() OVER (PARTITION BY worker ORDER BY claimed_at, id) AS rank
        FROM pgbus_messages
        WHERE id = ANY (%(ids)s::bigint[])
          AND leased_until IS NOT NULL
          AND worker IS NOT NULL
    ), totals AS (
        SELECT worker, sum(number)::bigint AS number, array_agg(queue::text ORDER BY queue) AS queues
        FROM (SELECT worker, queue, count(*) AS number FROM held GROUP BY worker, queue) AS per_queue
        GROUP BY worker
    )
    SELECT held.id, held.worker, held.task, held.queue, held.claimed_at, held.leased_until, held.discard_requested,
           coalesce(extract(epoch FROM statement_timestamp() - held.claimed_at)::float8, 0) AS seconds,
           totals.number, totals.queues
    FROM held
    JOIN totals ON totals.worker = held.worker
    WHERE held.rank <= %(most)s::int
    ORDER BY held.rank, held.worker
    LIMIT %(limit)s::int
    """
)

# Reads what is needed to tell how many attempts these delayed or parked jobs have left. A job's own options, such as its
# `max_attempts`, stand at the start of its payload.
ATTEMPTS = Statement(
    sql="""
    SELECT id, task, topic, event_id, attempts, left(payload::text, 2000) AS payload_start
    FROM pgbus_delayed
    WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, topic, event_id, attempts, left(payload::text, 2000)
    FROM pgbus_blocked_executions
    WHERE id = ANY (%(ids)s::bigint[])
    """
)

# Name the optional features that have no rows, each by the model of its admin page.
EMPTY_FEATURES = Statement(
    sql="""
    SELECT feature.model
    FROM (
        VALUES ('Batch', EXISTS (SELECT FROM pgbus_batches)),
               ('Schedule', EXISTS (SELECT FROM pgbus_schedules)),
               ('StreamLog', EXISTS (SELECT FROM pgbus_streams)),
               ('Subscription', EXISTS (SELECT FROM pgbus_subscriptions) OR EXISTS (SELECT FROM pgbus_event_counts))
    ) AS feature (model, has_rows)
    WHERE NOT feature.has_rows
    """
)

# The tables that give keys their names, each with the order of its index.
_KEY_TABLES = {
    "pgbus_uniqueness_keys": "key",
    "pgbus_semaphores": "key",
    "pgbus_rate_limits": "key",
    "pgbus_breakers": "key",
    "pgbus_limit_overrides": "kind, key",
}


def _lowered(text: str) -> str:
    """In the C locale, lower() changes only ASCII letters, so the caller lists the others that it searches for."""
    translated = f"translate({text}, %(capitals)s::text, %(small)s::text)"
    return f"lower(CASE WHEN %(capitals)s::text = '' THEN {text} ELSE {translated} END)"


def _named_keys(table: str, order: str) -> str:
    """Select the keys whose name matches `pattern`. It also matches names that lack `part`, so those come last."""
    return f"""(
        SELECT key
        FROM (
            SELECT key, {_lowered("coalesce(nullif(name, ''), key)")} AS label
            FROM {table} ORDER BY {order} LIMIT %(reach)s::int
        ) AS named
        WHERE label LIKE {_lowered("%(pattern)s::text")}
        ORDER BY strpos(label, {_lowered("%(part)s::text")}) = 0, length(label), key
        LIMIT %(most)s::int
    )"""


def _busy_keys(rows: str, table: str, rank: str = "-count(*)") -> str:
    """Select the keys of `rows` that contain `part`, lowest `rank` first, unless their name in `table` masks the part."""
    part = _lowered("%(part)s::text")
    name = f"(SELECT nullif(name, '') FROM {table} WHERE key = busy.key)"
    return f"""(
        SELECT key
        FROM (SELECT key, {rank} AS rank FROM ({rows}) AS used GROUP BY key ORDER BY rank, key OFFSET 0) AS busy
        WHERE strpos({_lowered("key")}, {part}) > 0 AND coalesce(strpos({_lowered(name)}, {part}) > 0, true)
        ORDER BY rank, key
        LIMIT %(most)s::int
    )"""


def _awaited_keys(waits_for: str, table: str) -> list[str]:
    """Select the matching keys with the most parked jobs, both at the start of the index and in the sample."""
    first = f"""
        SELECT key FROM pgbus_blocked_executions WHERE waits_for = '{waits_for}'
        ORDER BY key, due_at, priority DESC, id LIMIT %(reach)s::int
    """
    sampled = f"SELECT key FROM sampled WHERE waits_for = '{waits_for}'"
    return [_busy_keys(first, table), _busy_keys(sampled, table)]


# About 500 pages of parked jobs. They reveal a large backlog that lies beyond the first `reach` jobs of the index.
_SAMPLED_WAITERS = """
    SELECT waits_for, key
    FROM pgbus_blocked_executions TABLESAMPLE SYSTEM (
        least(100, 100.0 * 500 * 8192 / greatest(pg_relation_size('pgbus_blocked_executions'), 1))
    ) REPEATABLE (0)
"""
_OLDEST_WAITERS = """
    SELECT key, parked_at
    FROM (
        SELECT waits_for, key, due_at, parked_at FROM pgbus_blocked_executions ORDER BY parked_at LIMIT %(reach)s::int
    ) AS oldest
    WHERE %(by_wait)s::bool AND waits_for = 'semaphore' AND due_at IS NULL
"""

# Find keys by a part of their name in any case, among the first `reach` keys of each kind. Slots and parked jobs are read
# too, so that a mass of idle keys does not hide those that hold up work.
_KEY_SOURCES = [
    *(_named_keys(table, order) for table, order in _KEY_TABLES.items()),
    _busy_keys("SELECT key FROM pgbus_semaphore_slots ORDER BY key, ordinal LIMIT %(reach)s::int", "pgbus_semaphores"),
    _busy_keys(_OLDEST_WAITERS, "pgbus_semaphores", rank="min(parked_at)"),
    *_awaited_keys("semaphore", "pgbus_semaphores"),
    *_awaited_keys("key", "pgbus_uniqueness_keys"),
    *_awaited_keys("rate", "pgbus_rate_limits"),
]
_UNREAD_KEYS = " OR ".join(
    f"EXISTS (SELECT FROM {table} ORDER BY {order} LIMIT 1 OFFSET %(reach)s::int)"
    for table, order in _KEY_TABLES.items()
)
SIMILAR_KEYS = Statement(
    sql=f"""
    WITH sampled AS MATERIALIZED ({_SAMPLED_WAITERS})
    SELECT ARRAY({" UNION ".join(_KEY_SOURCES)}) AS keys, {_UNREAD_KEYS} AS cut_short
    """
)


# --- The read-only statement behind `parked_summary.py` -----------------------------------------------------

# Returns `limit` of these parked jobs. The tasks take turns, the most frequent first. `number` counts the jobs of the row's
# task, while `total` and `oldest` cover all the jobs.
PARKED_BY_TASK = Statement(
    sql="""
    SELECT id, task,
           row_number() OVER (PARTITION BY task ORDER BY id) AS nth,
           count(*) OVER (PARTITION BY task) AS number,
           count(*) OVER () AS total,
           extract(epoch FROM statement_timestamp() - min(parked_at) FILTER (WHERE due_at IS NULL) OVER ())::float8 AS oldest
    FROM pgbus_blocked_executions
    WHERE id = ANY (%(ids)s::bigint[])
    ORDER BY nth, number DESC, task
    LIMIT %(limit)s::int
    """
)


# --- The read-only statement behind `health.py` -------------------------------------------------------------

# Finds the keys behind which due jobs are parked, and that no job has taken for `age`. A key that passes from job to job
# is not listed, however long its backlog. Nor is one that was held for less than three average runs of the waiting task,
# or whose holder is a dead letter, or that was paused. At most `reach` slots and waiters for uniqueness keys are read.
# The averages are looked up in a map, because the planner expects few keys and would join each one to every task.
STUCK_KEYS = Statement(
    sql="""
    WITH held AS (
        SELECT 'semaphore' AS waits_for, key, max(taken_at) AS since, min(message_id) AS holder
        FROM (
            SELECT key, taken_at, message_id FROM pgbus_semaphore_slots ORDER BY key, ordinal LIMIT %(reach)s::int
        ) AS slot
        GROUP BY key
        UNION ALL
        SELECT 'key', awaited.key, taken.created_at, NULL
        FROM (
            SELECT key
            FROM (
                SELECT key FROM pgbus_blocked_executions WHERE waits_for = 'key'
                ORDER BY key, due_at, priority DESC, id LIMIT %(reach)s::int
            ) AS waiter
            GROUP BY key
        ) AS awaited
        CROSS JOIN LATERAL (SELECT created_at FROM pgbus_uniqueness_keys WHERE key = awaited.key OFFSET 0) AS taken
    ), blocking AS MATERIALIZED (
        SELECT held.*, waiter.id AS waiter, waiter.task,
               extract(epoch FROM statement_timestamp() - greatest(held.since, waiter.parked_at))::float8 AS seconds
        FROM held
        CROSS JOIN LATERAL (
            SELECT id, task, parked_at
            FROM (
                SELECT id, task, parked_at
                FROM pgbus_blocked_executions
                WHERE waits_for = held.waits_for AND key = held.key AND due_at IS NULL
                ORDER BY due_at, priority DESC, id
                LIMIT 20
            ) AS front
            ORDER BY parked_at
            LIMIT 1
        ) AS waiter
        WHERE greatest(held.since, waiter.parked_at) < statement_timestamp() - %(age)s::interval
          AND held.since < statement_timestamp() - %(age)s::interval
    ), usual AS (
        SELECT task, sum(run_seconds) / greatest(sum(succeeded + failed + dead + snoozed), 1)::float8 AS seconds
        FROM pgbus_run_counts
        WHERE resolution = 'total'
        GROUP BY task
    ), stuck AS (
        SELECT blocking.*
        FROM blocking
        WHERE blocking.seconds
              > 3 * coalesce(((SELECT jsonb_object_agg(task, seconds) FROM usual) -> blocking.task)::float8, 0)
          AND (SELECT true FROM pgbus_dead_letters WHERE id = blocking.holder) IS NULL
          AND (SELECT value = 0 FROM pgbus_limit_overrides WHERE kind = waits_for AND key = blocking.key) IS NOT TRUE
        ORDER BY blocking.seconds DESC, blocking.key
        LIMIT %(limit)s::int
    )
    SELECT waits_for, key, seconds, holder, waiter,
           coalesce(CASE waits_for WHEN 'key' THEN (SELECT name FROM pgbus_uniqueness_keys WHERE key = stuck.key)
                                   ELSE (SELECT name FROM pgbus_semaphores WHERE key = stuck.key) END, '') AS name
    FROM stuck
    ORDER BY seconds DESC, key
    """
)

# Groups the newest `reach` dead letters by task, and returns the tasks with the most in the last hour, then in all. An
# error history can be large, so only the newest `sample` of each returned task are read for the commonest error.
DEAD_TASKS = Statement(
    sql="""
    WITH newest AS MATERIALIZED (
        SELECT id, task, died_at, died_at > statement_timestamp() - interval '1 hour' AS is_recent
        FROM (SELECT id, task, died_at FROM pgbus_dead_letters ORDER BY died_at DESC LIMIT %(reach)s::int) AS letter
        WHERE (died_at <= statement_timestamp() - %(within)s::interval) IS NOT TRUE
    ), worst AS (
        SELECT task, count(*) AS number, count(*) FILTER (WHERE is_recent) AS recent,
               (sum(count(*)) OVER ())::bigint AS total,
               (sum(count(*) FILTER (WHERE is_recent)) OVER ())::bigint AS all_recent
        FROM newest
        GROUP BY task
        ORDER BY recent DESC, number DESC, task
        LIMIT %(limit)s::int
    )
    SELECT worst.*, commonest.*
    FROM worst
    CROSS JOIN LATERAL (
        SELECT mode() WITHIN GROUP (ORDER BY exception) AS exception, min(exception) <> max(exception) AS is_mixed
        FROM (SELECT id FROM newest WHERE task = worst.task ORDER BY died_at DESC LIMIT %(sample)s::int) AS sampled
        CROSS JOIN LATERAL (
            SELECT coalesce(errors -> -1 ->> 'exception', '') AS exception
            FROM pgbus_dead_letters
            WHERE id = sampled.id
            OFFSET 0
        ) AS letter
    ) AS commonest
    ORDER BY recent DESC, number DESC, task
    """
)

# Count the halted and the paused keys, and check whether any circuit breaker is open.
STOPPED_AND_BREAKERS = Statement(
    sql=f"""
    SELECT stopped.*, EXISTS (SELECT FROM pgbus_breakers WHERE opened_at IS NOT NULL) AS has_open_breaker
    FROM ({COUNT_STOPPED.sql}) AS stopped
    """
)
