"""The read-only statements of the job search."""

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import PARKED_BY_QUEUE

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
