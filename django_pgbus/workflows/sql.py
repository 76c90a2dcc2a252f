"""
The statements that store, read and purge the steps of workflows.

A run still holds its job if the job's row has a lease, and the run's `delivery` number and `claimed_at` time (given in
microseconds). Writes are fenced: they check this, and take a lock that keeps it true until the transaction ends.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import with_merge_flag

# Reads all steps of a job, or only the one with `name`. The columns are the fields of `store.Checkpoint`, in their order.
LOAD = Statement(
    sql="""
    SELECT name, kind, number, state, value, key, batch_id, due_at, atomic, delivery, started_at, finished_at,
           extract(epoch FROM due_at - statement_timestamp())::float8 AS due_in, code_hash
    FROM pgbus_steps
    WHERE job_id = %(job)s::bigint
      AND (%(name)s::text IS NULL OR name = %(name)s::text)
    """
)
# LOAD for a job that may be a debounced call. A last column says whether another job has replaced it.
LOAD_OF_CALL = Statement(sql=with_merge_flag(LOAD.sql))

# Stores a step if the run still holds its job. Returns no row if it does not, and a NULL `number` if the step had
# already finished. A waiting or failed step is updated, but keeps its number, its start and its first deadline. `due_in`
# is the seconds until that deadline.
#
# FOR KEY SHARE blocks what could start another run: a requeue (FOR UPDATE) and a move to another table (DELETE). It does
# not block the heartbeat or a cancel request (FOR NO KEY UPDATE), so a tight loop of steps delays neither.
STORE = Statement(
    sql="""
    WITH job AS MATERIALIZED (
        SELECT id, discard_requested
        FROM pgbus_messages
        WHERE id = %(job)s::bigint
          AND (delivery, claimed_at) = (%(delivery)s::int, to_timestamp(%(claimed_at)s::float8 / 1e6))
          AND leased_until IS NOT NULL
        FOR KEY SHARE
    ), stored AS (
        INSERT INTO pgbus_steps AS step (job_id, name, kind, number, state, value, key, batch_id, due_at, atomic,
                                         delivery, code_hash, started_at, finished_at)
        SELECT job.id, %(name)s::text, %(kind)s::text, %(number)s::int, %(state)s::text, %(value)s::text, %(key)s::text,
               %(batch)s::bigint,
               coalesce(%(due_at)s::timestamptz, statement_timestamp() + make_interval(secs => %(due_in)s::float8)),
               %(atomic)s::boolean, %(delivery)s::int, %(code_hash)s::text,
               statement_timestamp() - make_interval(secs => %(ran_for)s::float8),
               CASE WHEN %(state)s::text <> 'waiting' THEN statement_timestamp() END
        FROM job
        ON CONFLICT (job_id, name) DO UPDATE
        SET state = excluded.state,
            value = excluded.value,
            key = coalesce(excluded.key, step.key),
            batch_id = coalesce(excluded.batch_id, step.batch_id),
            due_at = coalesce(step.due_at, excluded.due_at),
            delivery = excluded.delivery,
            finished_at = excluded.finished_at
        WHERE step.state IN ('waiting', 'failed')
        RETURNING number, key, batch_id, due_at, started_at, finished_at
    )
    SELECT job.discard_requested, stored.number, stored.key, stored.batch_id, stored.due_at, stored.started_at,
           stored.finished_at, extract(epoch FROM stored.due_at - statement_timestamp())::float8 AS due_in
    FROM job
    LEFT JOIN stored ON true
    """,
    locks=("messages", "steps"),
    again=("messages",),
)

# The usual case of STORE, with the same fence: a new, finished step of a job that was not cancelled. In every other case
# it stores nothing and returns no row. PostgreSQL plans each call, and planning STORE takes longer than running it.
STORE_NEW = Statement(
    sql="""
    INSERT INTO pgbus_steps (job_id, name, kind, number, state, value, atomic, delivery, code_hash, started_at,
                             finished_at)
    SELECT id, %(name)s::text, 'step', %(number)s::int, 'done', %(value)s::text, %(atomic)s::boolean, delivery,
           %(code_hash)s::text, statement_timestamp() - %(ran_for)s::interval, statement_timestamp()
    FROM pgbus_messages
    WHERE id = %(job)s::bigint
      AND (delivery, claimed_at) = (%(delivery)s::int, to_timestamp(%(claimed_at)s::float8 / 1e6))
      AND leased_until IS NOT NULL
      AND NOT discard_requested
    FOR KEY SHARE
    ON CONFLICT DO NOTHING
    RETURNING started_at, finished_at
    """,
    locks=("messages",),
    again=("messages",),
)

# Locks the job's row as STORE does, for a transaction that locks other rows before it stores its step.
FENCE = Statement(
    sql="""
    SELECT discard_requested
    FROM pgbus_messages
    WHERE id = %(job)s::bigint
      AND (delivery, claimed_at) = (%(delivery)s::int, to_timestamp(%(claimed_at)s::float8 / 1e6))
      AND leased_until IS NOT NULL
    FOR KEY SHARE
    """,
    locks=("messages",),
)

# Records that a step finished although its asyncio task was cancelled, `after` seconds into the job's run. A finished step
# has no other use for `due_at` and `key`, so `due_at` stores `after` as an offset from the step's start, and `key` stores
# the cause.
NOTE_CANCELLATION = Statement(
    sql="""
    UPDATE pgbus_steps
    SET due_at = started_at + make_interval(secs => %(after)s::float8), key = %(cause)s::text
    WHERE job_id = %(job)s::bigint
      AND name = %(name)s::text
    """,
    locks=("steps",),
)

# Deletes the named steps if they are waiting or failed, so that the next run begins them afresh. A finished step must not
# run again, so it keeps its row and value. It loses only the record of its cancellation, which is in `due_at` and `key`.
FORGET = Statement(
    sql="""
    WITH finished AS (
        UPDATE pgbus_steps
        SET due_at = NULL, key = NULL
        WHERE job_id = %(job)s::bigint
          AND name = ANY (%(names)s::text[])
          AND (kind, state) = ('step', 'done')
    )
    DELETE FROM pgbus_steps
    WHERE job_id = %(job)s::bigint
      AND name = ANY (%(names)s::text[])
      AND state IN ('waiting', 'failed')
    """,
    locks=("steps",),
)

# Deletes the waits of these jobs and up to `limit` of their steps. The row count is that of the steps.
PURGE = Statement(
    sql="""
    WITH waits AS (
        DELETE FROM pgbus_workflow_waits
        WHERE ctid = ANY (ARRAY(
            SELECT locked.ctid
            FROM unnest(%(jobs)s::bigint[]) AS job (id)
            -- BETWEEN, ORDER BY and ctid keep the planner on the primary key, even if the table seems empty.
            CROSS JOIN LATERAL (
                SELECT ctid
                FROM pgbus_workflow_waits
                WHERE job_id BETWEEN job.id AND job.id
                ORDER BY job_id
                FOR UPDATE SKIP LOCKED
            ) AS locked
        ))
    )
    DELETE FROM pgbus_steps
    WHERE ctid = ANY (ARRAY(
        SELECT ctid
        FROM pgbus_steps
        WHERE job_id = ANY (%(jobs)s::bigint[])
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("steps", "workflow_waits"),
)

# Lists the next jobs that have steps, with one index lookup per job however many steps it has. `is_stored` is false if
# the job no longer exists. A job moves between tables in one transaction, so one snapshot always finds it.
JOBS_WITH_STEPS = Statement(
    sql="""
    WITH RECURSIVE job (id, nth) AS (
        -- This row is only the starting point, so the result leaves it out.
        SELECT %(after)s::bigint, 0
        UNION ALL
        SELECT (SELECT job_id FROM pgbus_steps WHERE job_id > job.id ORDER BY job_id LIMIT 1), job.nth + 1
        FROM job
        WHERE job.id IS NOT NULL
          AND job.nth < %(limit)s::int
    )
    SELECT job.id,
           coalesce(
               (SELECT true FROM pgbus_archive WHERE id = job.id),
               (SELECT true FROM pgbus_delayed WHERE id = job.id),
               (SELECT true FROM pgbus_messages WHERE id = job.id),
               (SELECT true FROM pgbus_blocked_executions WHERE id = job.id),
               (SELECT true FROM pgbus_dead_letters WHERE id = job.id),
               false
           ) AS is_stored
    FROM job
    WHERE job.id IS NOT NULL
      AND job.nth > 0
    """
)

# Whether a table has an expired row. max() searches the index backwards, because its oldest entries are those of rows that
# have already been purged.
_ANY_EXPIRED = "(SELECT max(expires_at) FROM {} WHERE expires_at <= statement_timestamp()) IS NOT NULL"

# The conditions under which the sweeps have work. The worker checks those of all features in one statement.
IN_USE = {
    "unchecked_waits": """
    (SELECT min(id) FROM pgbus_workflow_messages WHERE NOT checked) IS NOT NULL
        OR (SELECT min(job_id) FROM pgbus_workflow_waits WHERE NOT checked) IS NOT NULL
        OR (SELECT min(job_id) FROM pgbus_concurrent_waits WHERE NOT checked) IS NOT NULL
    """,
    "compensations": "(SELECT min(job_id) FROM pgbus_compensations) IS NOT NULL",
    "expired_message_ids": _ANY_EXPIRED.format("pgbus_workflow_message_ids"),
    "expired_messages": _ANY_EXPIRED.format("pgbus_workflow_messages"),
}
