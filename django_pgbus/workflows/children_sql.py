"""The statements that find the child jobs of `gather()` and the links of chains."""

from django_pgbus.postgres import Statement

# A step that has not stored its results has the value {"children": [ids], ...}. The ids are needed besides the batch,
# because a redriven job leaves its batch. `batches/sql.py` explains why batch ids are compared with BETWEEN.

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

# --- The statements of chains -------------------------------------------------------------------------------

# Archives next links as discarded if the link before them succeeded despite a cancel request. SUCCEED, which ran earlier
# in this transaction, writes a note only in that case.
STOP_CANCELLED = Statement(
    sql="""
    INSERT INTO pgbus_archive (id, queue, priority, task, backend, payload, batch_id, outcome)
    SELECT link.id, link.queue, link.priority, link.task, link.backend, link.payload::json, link.batch_id, 'discarded'
    FROM unnest(%(previous)s::bigint[], %(ids)s::bigint[], %(queues)s::text[], %(priorities)s::smallint[],
                %(tasks)s::text[], %(backends)s::text[], %(payloads)s::text[], %(batches)s::bigint[])
         AS link (previous, id, queue, priority, task, backend, payload, batch_id)
    WHERE (SELECT archived.note FROM pgbus_archive AS archived WHERE archived.id = link.previous) <> ''
    RETURNING id
    """
)

# Lists the stored jobs of a chain. One statement uses one snapshot, so a link that has succeeded is always found together
# with the next one.
STORED_LINKS = Statement(
    sql="""
    SELECT id, task, CASE WHEN leased_until IS NULL THEN 'ready' ELSE 'running' END AS state
    FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, 'delayed' FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, 'parked' FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, outcome FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, 'dead' FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])
    """
)
