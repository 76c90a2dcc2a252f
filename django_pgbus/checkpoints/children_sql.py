"""
The SQL that finds the child jobs of `gather()`.

A step that has not stored its results has the value {"children": [ids], ...}. The ids are needed besides the batch,
because a redriven job leaves its batch. `batches/stats_sql.py` explains why batch ids are compared with BETWEEN.
"""

from django_pgbus.postgres import Statement

# Run this last in the transaction that enqueues children. Unlike the fence's lock, FOR SHARE conflicts with a cancel
# request. So either this statement sees the request, or the request waits and then finds the children.
LOCK_PARENT = Statement(
    sql="""
    SELECT discard_requested
    FROM pgbus_messages
    WHERE id = %(job)s::bigint
    FOR SHARE
    """,
    locks=("messages",),
    again=("messages",),
)

# Reads the states of the given jobs and of the batch's other failed members, in one snapshot.
STATES = Statement(
    sql="""
    WITH wanted AS (
        SELECT unnest(%(ids)s::bigint[]) AS id
        UNION
        (
            SELECT id FROM pgbus_dead_letters WHERE batch_id BETWEEN %(batch)s::bigint AND %(batch)s::bigint
            UNION ALL
            SELECT id
            FROM pgbus_archive
            WHERE batch_id BETWEEN %(batch)s::bigint AND %(batch)s::bigint
              AND outcome = 'discarded'
            LIMIT %(limit)s::int
        )
    )
    SELECT wanted.id, coalesce(job.state, 'missing') AS state, job.task, job.error, coalesce(job.size, 0) AS size
    FROM wanted
    LEFT JOIN LATERAL (
        SELECT CASE WHEN outcome = 'succeeded' THEN outcome WHEN note = 'expired' THEN note ELSE 'cancelled' END,
               task, errors -> -1 ->> 'exception', octet_length(result::text)
        FROM pgbus_archive
        WHERE id = wanted.id
        UNION ALL
        SELECT 'dead', task, errors -> -1 ->> 'exception', 0 FROM pgbus_dead_letters WHERE id = wanted.id
        UNION ALL
        SELECT 'pending', task, NULL, 0 FROM pgbus_messages WHERE id = wanted.id
        UNION ALL
        SELECT 'pending', task, NULL, 0 FROM pgbus_delayed WHERE id = wanted.id
        UNION ALL
        SELECT 'pending', task, NULL, 0 FROM pgbus_blocked_executions WHERE id = wanted.id
        LIMIT 1
    ) AS job (state, task, error, size) ON true
    ORDER BY wanted.id
    """
)

RESULTS = Statement(
    sql="""
    SELECT id, result::text || coalesce(chr(10) || result_types::text, '') AS result
    FROM pgbus_archive
    WHERE id = ANY (%(ids)s::bigint[])
      AND outcome = 'succeeded'
    """
)

# Finds the children that these jobs have not collected, and the unfinished jobs that the children added to their batch.
OF_PARENTS = Statement(
    sql="""
    SELECT DISTINCT child.id
    FROM pgbus_steps AS step
    CROSS JOIN LATERAL (
        SELECT json_array_elements_text(step.value::json -> 'children')::bigint
        UNION ALL
        SELECT id FROM pgbus_messages WHERE batch_id BETWEEN step.batch_id AND step.batch_id
        UNION ALL
        SELECT id FROM pgbus_delayed WHERE batch_id BETWEEN step.batch_id AND step.batch_id
        UNION ALL
        SELECT id FROM pgbus_blocked_executions WHERE batch_id BETWEEN step.batch_id AND step.batch_id
    ) AS child (id)
    WHERE step.job_id = ANY (%(parents)s::bigint[])
      AND step.batch_id IS NOT NULL
      AND step.state <> 'done'
    ORDER BY child.id
    """
)

DISCARDED_PARENTS = Statement(
    sql="""
    SELECT DISTINCT step.job_id
    FROM pgbus_steps AS step
    WHERE step.batch_id = ANY (%(batches)s::bigint[])
      AND (SELECT outcome FROM pgbus_archive WHERE id = step.job_id) = 'discarded'
    ORDER BY step.job_id
    """
)
