"""The SQL with which `shares.BacklogSweep` gives shares to parked jobs."""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import SHARE

# Read a page of parked jobs, whatever they wait for. Return one row for each task, with its limited jobs that lack a share.
PAGE = Statement(
    sql=f"""
    SELECT task, count(*) AS jobs, max(id) AS last_id, array_agg(id) FILTER (WHERE lacks_share) AS without_share
    FROM (
        SELECT id, task, semaphore IS NOT NULL AND {SHARE} = '' AS lacks_share
        FROM pgbus_blocked_executions
        WHERE id > %(after)s::bigint
        ORDER BY id
        LIMIT %(limit)s::int
    ) AS page
    GROUP BY task
    """
)

JOBS = Statement(
    sql="""
    SELECT id, queue, priority, task, backend, payload::text AS payload, delivery, attempts,
           constraints::text AS constraints, event_id, topic, enqueued_at
    FROM pgbus_blocked_executions
    WHERE id = ANY (%(ids)s::bigint[])
    ORDER BY id
    """
)

# Replace the constraints of parked jobs, unless they have changed since they were read.
SET_CONSTRAINTS = Statement(
    sql="""
    WITH unchanged AS MATERIALIZED (
        SELECT blocked.id
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.id = ANY (%(ids)s::bigint[])
          AND blocked.constraints::text = (%(old)s::text[])[array_position(%(ids)s::bigint[], blocked.id)]
        FOR UPDATE SKIP LOCKED
    )
    UPDATE pgbus_blocked_executions AS blocked
    SET constraints = (%(new)s::text[])[array_position(%(ids)s::bigint[], blocked.id)]::json
    WHERE blocked.id = ANY (ARRAY(SELECT id FROM unchanged))
    RETURNING blocked.semaphore
    """,
    locks=("blocked_executions",),
)
