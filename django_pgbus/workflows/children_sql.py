"""
The statements that find the child jobs of `gather()` and the links of chains.

A gather is a row of `pgbus_steps` whose `batch_id` names the batch of its children. Until it is 'done', its value is
the JSON object that `gathering.py` describes. That lists the children's ids too, because a redriven job (a retried
dead letter) has left its batch.

`batch_id BETWEEN x AND x` means `batch_id = x`, and keeps the planner on the (batch_id, id) index. `OFFSET 0` keeps it
from merging a subquery into the query around it, so that the subquery stays a lookup by index.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import restarted_as

# Run this last in the transaction that enqueues children. Unlike the FOR KEY SHARE of a stored step, FOR SHARE conflicts
# with a cancel request. So either this statement sees the request, or the request waits and then finds the children.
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

# Delays the redrive of these children until their parent has stored that they failed, which the redrive then sees.
LOCK_DEAD_CHILDREN = Statement(
    sql="""
    SELECT id
    FROM pgbus_dead_letters
    WHERE id = ANY (%(ids)s::bigint[])
    ORDER BY id
    FOR SHARE
    """,
    locks=("dead_letters",),
)

# Selects the first `limit` members of a batch. Without the ORDER BY, the planner would scan the table for a large batch.
_FIRST_MEMBERS = (
    "WHERE batch_id BETWEEN %(batch)s::bigint AND %(batch)s::bigint ORDER BY batch_id, id LIMIT %(limit)s::int"
)

# Reads the states of the given jobs and of up to `limit` failed or unfinished members of the batch, in one snapshot. A job
# that no table holds is 'missing'. Results are only measured, so that the parent can refuse to read too much.
STATES = Statement(
    sql=f"""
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
            UNION ALL
            (SELECT id FROM pgbus_messages {_FIRST_MEMBERS})
            UNION ALL
            (SELECT id FROM pgbus_delayed {_FIRST_MEMBERS})
            UNION ALL
            (SELECT id FROM pgbus_blocked_executions {_FIRST_MEMBERS})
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

# The rows of STATES for the jobs that have succeeded. It is much cheaper to plan.
SUCCEEDED_STATES = Statement(
    sql="""
    SELECT id, outcome AS state, task, errors -> -1 ->> 'exception' AS error,
           coalesce(octet_length(result::text), 0) AS size
    FROM pgbus_archive
    WHERE id = ANY (%(ids)s::bigint[])
      AND outcome = 'succeeded'
    """
)

# Returns each result as `decode_result()` reads it: the JSON, and then on a second line the types of its values, if any.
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
      -- IS TRUE keeps the planner from reading the partial index on batch_id.
      AND (step.batch_id IS NOT NULL) IS TRUE
      AND step.state <> 'done'
    ORDER BY child.id
    """
)

# Finds the discarded workflows whose children form one of these batches. OFFSET 0 makes PostgreSQL find the steps first,
# and look up only their jobs in the archive.
DISCARDED_PARENTS = Statement(
    sql="""
    SELECT DISTINCT step.job_id
    FROM (SELECT job_id FROM pgbus_steps WHERE batch_id = ANY (%(batches)s::bigint[]) OFFSET 0) AS step
    WHERE (SELECT outcome FROM pgbus_archive WHERE id = step.job_id) = 'discarded'
    ORDER BY step.job_id
    """
)

# Finds the unfinished members of those batches whose gather has timed out.
LATE_MEMBERS = Statement(
    sql="""
    SELECT member.id
    FROM pgbus_steps AS step
    CROSS JOIN LATERAL (
        SELECT id FROM pgbus_messages WHERE batch_id BETWEEN step.batch_id AND step.batch_id
        UNION ALL
        SELECT id FROM pgbus_delayed WHERE batch_id BETWEEN step.batch_id AND step.batch_id
        UNION ALL
        SELECT id FROM pgbus_blocked_executions WHERE batch_id BETWEEN step.batch_id AND step.batch_id
    ) AS member (id)
    WHERE step.batch_id = ANY (%(batches)s::bigint[])
      -- Unlike AND, CASE ensures that only the value of a failed step is parsed as JSON.
      AND CASE WHEN step.state = 'failed' THEN step.value::json -> 'timed_out' IS NOT NULL END
    ORDER BY member.id
    """
)

# Finds the parent of each of these unfinished jobs and dead letters. Returns (child, batch_id, parent, state) for each job
# that is in a batch, or was redriven out of a gather that has not succeeded. The last two are NULL for an ordinary batch.
# Otherwise the parent's state is:
#
#     ended       It is in the archive, or has a cancel request.
#     moved on    It will never read the child again, or the run that saw the child's failure is still going on.
#     dead        It is a dead letter, and would read the child again if it were retried.
#     waiting     Any other case.
PARENTS = Statement(
    sql="""
    WITH job AS MATERIALIZED (
        -- A redrive keeps a job's errors and delivery number but resets its attempts, so deliveries then exceed attempts.
        SELECT id, batch_id, errors IS NOT NULL AND delivery > attempts AS may_be_redriven
        FROM (
            SELECT id, batch_id, errors, delivery, attempts FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])
            UNION ALL
            SELECT id, batch_id, errors, delivery, attempts FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[])
            UNION ALL
            SELECT id, batch_id, errors, delivery, attempts FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
            UNION ALL
            SELECT id, batch_id, errors, delivery, attempts
            FROM pgbus_blocked_executions
            WHERE id = ANY (%(ids)s::bigint[])
        ) AS stored
    ), member AS MATERIALIZED (
        SELECT id, batch_id FROM job WHERE batch_id IS NOT NULL
        UNION
        -- A redriven job has lost its batch id, so search for its id in the values of the gathers that have not succeeded.
        -- Batches and jobs take their ids from one sequence, so only a batch with a lower id can be the job's. If no job
        -- may be redriven, that bound is NULL and no gather is read.
        SELECT listed.id::bigint, step.batch_id
        FROM pgbus_steps AS step
        CROSS JOIN LATERAL (
            SELECT json_array_elements_text(step.value::json -> 'children')
            UNION ALL
            SELECT json_array_elements(step.value::json -> 'failures') ->> 1 -- the job's id
        ) AS listed (id)
        WHERE step.batch_id < (SELECT max(id) FROM job WHERE batch_id IS NULL AND may_be_redriven)
          AND step.state <> 'done'
          AND listed.id::bigint IN (SELECT id FROM job WHERE batch_id IS NULL)
    ), gathered AS MATERIALIZED (
        SELECT step.batch_id, step.job_id,
               CASE
                   WHEN (SELECT true FROM pgbus_archive WHERE id = step.job_id)
                        OR (SELECT discard_requested FROM pgbus_messages WHERE id = step.job_id) THEN 'ended'
                   WHEN step.state = 'done' THEN 'moved on'
                   WHEN step.state = 'failed' AND (
                       step.value::json -> 'final' IS NOT NULL
                       -- The run that stored the failure may be handling it.
                       OR (SELECT leased_until IS NOT NULL AND delivery = step.delivery
                           FROM pgbus_messages
                           WHERE id = step.job_id)
                       -- The workflow has caught the failure, because it has begun a step since.
                       OR (SELECT max(started_at) FROM pgbus_steps WHERE job_id = step.job_id) > step.finished_at
                   ) THEN 'moved on'
                   WHEN (SELECT true FROM pgbus_dead_letters WHERE id = step.job_id) THEN 'dead'
                   ELSE 'waiting'
               END AS state
        FROM pgbus_steps AS step
        WHERE step.batch_id = ANY (ARRAY(SELECT DISTINCT batch_id FROM member))
    )
    SELECT member.id AS child, member.batch_id, gathered.job_id AS parent, gathered.state
    FROM member
    LEFT JOIN gathered ON gathered.batch_id = member.batch_id
    """
)

# The parent of each of these finished jobs and dead letters that is in a batch. It is NULL for an ordinary batch.
PARENTS_OF_ENDED = Statement(
    sql="""
    SELECT job.id AS child,
           (SELECT job_id FROM pgbus_steps WHERE batch_id = job.batch_id ORDER BY batch_id LIMIT 1) AS parent
    FROM (
        SELECT id, batch_id FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, batch_id FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])
        OFFSET 0
    ) AS job
    WHERE job.batch_id IS NOT NULL
    """
)

# Finds who holds the uniqueness and concurrency keys that new children need. `message_id` is the id of that job or batch.
# If the holder is itself waiting for the children, as their parent is, they could never run, so gather() refuses them.
#
# A workflow that waits keeps its uniqueness key, and its slot if it is an ordered job. It releases an ordinary slot and
# a `while_executing` key, so those are left out.
KEY_HOLDERS = Statement(
    sql="""
    SELECT 'key' AS waits_for, key, message_id
    FROM pgbus_uniqueness_keys
    WHERE key = ANY (%(keys)s::text[])
      AND strategy <> 'while_executing'
    UNION ALL
    SELECT 'semaphore', key, message_id
    FROM pgbus_semaphore_slots
    WHERE key = ANY (%(keys)s::text[])
      AND ordered
    """
)

# --- The statements of chains -------------------------------------------------------------------------------

# Stops the chains whose current link (`previous`) has succeeded despite a cancel request: the next link is archived as
# discarded. This transaction has already archived `previous`, and a job that succeeded has a `note` only in that case.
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

# A workflow that calls restart() ends, and continues as a new job. This follows at most `limit` such restarts from each
# job, and returns the furthest job reached. A job that has not restarted has no row. If `restarts` equals the limit, more
# may follow.
FOLLOW_RESTARTS = Statement(
    sql=f"""
    WITH RECURSIVE series (start, id, restarts) AS (
        SELECT id, id, 0 FROM unnest(%(ids)s::bigint[]) AS asked (id)
        UNION ALL
        SELECT series.start, job.successor, series.restarts + 1
        FROM series
        CROSS JOIN LATERAL (
            SELECT {restarted_as("archived")} AS successor
            FROM pgbus_archive AS archived
            WHERE id = series.id
            OFFSET 0
        ) AS job
        WHERE series.restarts < %(limit)s::int
          AND job.successor IS NOT NULL
    )
    SELECT DISTINCT ON (start) start, id, restarts
    FROM series
    WHERE restarts > 0
    ORDER BY start, restarts DESC
    """
)
