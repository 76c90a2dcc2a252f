"""
The statements for compensations, the jobs that `on_cancel()` registers.

Each has a row in `pgbus_compensations` and a step in `pgbus_steps`, both under the workflow's `job_id` and the step's
`name`. The step's JSON value shows what became of the job.

`job_id = ANY (ARRAY[x])` means `job_id = x`. It rules out merge and hash joins, which could read a whole index or table.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.workflows.sql import FENCE

ADD = Statement(
    sql="""
    INSERT INTO pgbus_compensations (job_id, name, task, queue, priority, backend, payload, constraints, due_at, due_in)
    VALUES (%(job)s::bigint, %(name)s::text, %(task)s::text, %(queue)s::text, %(priority)s::smallint, %(backend)s::text,
            %(payload)s::text, %(constraints)s::text, %(due_at)s::timestamptz, %(due_in)s::interval)
    """
)

# Deletes a compensation, and notes that in its step. Changes nothing and returns no row if the run has lost its lease.
WITHDRAW = Statement(
    sql=f"""
    WITH job AS MATERIALIZED ({FENCE.sql}), gone AS (
        DELETE FROM pgbus_compensations
        WHERE job_id = %(job)s::bigint
          AND name = %(name)s::text
          AND EXISTS (SELECT FROM job)
        RETURNING task
    ), marked AS (
        UPDATE pgbus_steps
        SET value = (value::jsonb || jsonb_build_object('withdrawn', true))::text
        FROM gone
        WHERE job_id = %(job)s::bigint
          AND name = %(name)s::text
    )
    SELECT discard_requested FROM job
    """,
    locks=("messages", "compensations", "steps"),
)

# Returns the compensations to enqueue, with their new ids. What happens to a row depends on the state of its workflow:
#
#   live, dead   The row stays, because the workflow may still run. `is_dead` records which of the two it is.
#   discarded    The row is deleted and returned, and its step gets the new job's id.
#   succeeded    The row is only deleted.
#   missing      The row is deleted, and is returned only if the workflow was last seen dead.
#
# A job moves between tables in one transaction, so one snapshot always finds it. A locked row is left to the sweep.
SETTLE = Statement(
    sql="""
    WITH job AS MATERIALIZED (
        SELECT wanted.id,
               coalesce(
                   (SELECT 'live' FROM pgbus_delayed WHERE id = wanted.id),
                   (SELECT outcome FROM pgbus_archive WHERE id = wanted.id),
                   (SELECT 'live' FROM pgbus_messages WHERE id = wanted.id),
                   (SELECT 'live' FROM pgbus_blocked_executions WHERE id = wanted.id),
                   (SELECT 'dead' FROM pgbus_dead_letters WHERE id = wanted.id),
                   'missing'
               ) AS state
        FROM unnest(%(jobs)s::bigint[]) AS wanted (id)
    ), mine AS MATERIALIZED (
        -- Lock the rows that need a change: their workflow has ended, or `is_dead` is out of date.
        SELECT one.job_id, one.name, job.state
        FROM job
        CROSS JOIN LATERAL (
            SELECT job_id, name
            FROM pgbus_compensations
            WHERE job_id = job.id
              AND (job.state, is_dead) NOT IN (('live', false), ('dead', true))
            FOR UPDATE SKIP LOCKED
        ) AS one
    ), marked AS (
        -- A workflow goes missing when retention deletes its dead letter, and its compensations are then due. But it also
        -- does when someone deletes it from the archive. So `is_dead` records beforehand which case applies.
        UPDATE pgbus_compensations AS one
        SET is_dead = mine.state = 'dead'
        FROM mine
        WHERE one.job_id = ANY (ARRAY[mine.job_id])
          AND one.name = mine.name
          AND mine.state IN ('live', 'dead')
    ), gone AS (
        DELETE FROM pgbus_compensations AS one
        USING mine
        WHERE one.job_id = ANY (ARRAY[mine.job_id])
          AND one.name = mine.name
          AND mine.state NOT IN ('live', 'dead')
        RETURNING one.*, mine.state
    ), due AS MATERIALIZED (
        SELECT nextval('pgbus_task_id') AS id, gone.*
        FROM gone
        WHERE state = 'discarded' OR (state = 'missing' AND is_dead)
    ), noted AS (
        UPDATE pgbus_steps AS step
        SET value = json_build_object('task', due.task, 'enqueued_as', due.id::text)::text
        FROM due
        WHERE step.job_id = ANY (ARRAY[due.job_id])
          AND step.name = due.name
          AND due.state = 'discarded'
    )
    SELECT id, task, queue, priority, backend, payload, constraints, due_at, due_in
    FROM due
    ORDER BY due_at, due_in, id
    """,
    locks=("compensations", "steps"),
)

# One page of the workflows that have compensations, for the sweep. A workflow appears once for each of them.
NEXT_JOBS = Statement(
    sql="""
    SELECT job_id
    FROM pgbus_compensations
    WHERE job_id > %(after)s::bigint
    ORDER BY job_id
    LIMIT %(limit)s::int
    """
)
