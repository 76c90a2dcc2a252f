"""The SQL of the table of Celery ids."""

from django_pgbus.postgres.statement import Statement

# Allocates the id of a job that is about to be created. If the job is not created, the sweep deletes the row.
REGISTER = Statement(
    sql="""
    INSERT INTO pgbus_celery_ids (task_id, job_id, check_at)
    VALUES (%(task_id)s::text, nextval('pgbus_task_id'), statement_timestamp() + %(keep)s::interval)
    RETURNING job_id
    """
)

JOBS = Statement(
    sql="""
    SELECT task_id, job_id
    FROM pgbus_celery_ids
    WHERE task_id = ANY (%(task_ids)s::text[]) AND job_id > 0
    ORDER BY job_id DESC
    LIMIT %(limit)s::int
    """
)

# With `once`, marks a claimed job as started unless an earlier run has. Returns whether it did, and whether it is revoked.
START = Statement(
    sql="""
    WITH marked AS (
        INSERT INTO pgbus_celery_ids AS ids (task_id, job_id, started, check_at)
        SELECT %(task_id)s::text, id, delivery, statement_timestamp()
        FROM pgbus_messages
        WHERE %(once)s::boolean AND id = %(id)s::bigint AND delivery = %(delivery)s::int
        ON CONFLICT (task_id, job_id) DO UPDATE SET started = excluded.started WHERE ids.started IS NULL
        RETURNING job_id
    )
    SELECT EXISTS (SELECT FROM marked),
           EXISTS (SELECT FROM pgbus_celery_ids WHERE task_id = %(task_id)s::text AND job_id = 0)
    """,
    locks=("celery_ids",),
)

# The mark of an interrupted run stays until its job is a dead letter.
FORGET_START = Statement(
    sql="""
    UPDATE pgbus_celery_ids
    SET started = NULL
    WHERE task_id = %(task_id)s::text AND job_id = %(id)s::bigint AND (%(dead)s::boolean OR started = %(delivery)s::int)
    """,
    locks=("celery_ids",),
)

# Groups the Celery jobs among these ended jobs by queue.
ENDED = Statement(
    sql="""
    SELECT queue, array_agg(id ORDER BY id)
    FROM (
        SELECT id, queue, task, constraints FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, queue, task, constraints FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])
    ) AS job
    WHERE constraints::jsonb -> 0 @> '["celery"]' AND task <> %(report)s::text
    GROUP BY queue
    """
)

# Deletes the rows that are due for a check and no longer needed, and postpones the check of the others. A job's row is
# needed while the job is stored, and a revocation while a job of its id has yet to end.
PURGE = Statement(
    sql="""
    WITH due AS MATERIALIZED (
        SELECT checked.ctid, EXISTS (
            SELECT 1
            FROM pgbus_celery_ids AS job
            WHERE job.task_id = checked.task_id AND checked.job_id IN (0, job.job_id) AND coalesce(
                (SELECT true FROM pgbus_archive WHERE id = checked.job_id),
                (SELECT true FROM pgbus_dead_letters WHERE id = checked.job_id),
                (SELECT true FROM pgbus_messages WHERE id = job.job_id),
                (SELECT true FROM pgbus_delayed WHERE id = job.job_id),
                (SELECT true FROM pgbus_blocked_executions WHERE id = job.job_id)
            )
        ) AS is_needed
        FROM pgbus_celery_ids AS checked
        WHERE checked.check_at <= statement_timestamp()
        ORDER BY checked.check_at
        LIMIT %(limit)s::int
        FOR UPDATE OF checked SKIP LOCKED
    ), postponed AS (
        UPDATE pgbus_celery_ids
        SET check_at = statement_timestamp() + interval '1 day'
        WHERE ctid = ANY (ARRAY(SELECT ctid FROM due WHERE is_needed))
    ), deleted AS (
        DELETE FROM pgbus_celery_ids WHERE ctid = ANY (ARRAY(SELECT ctid FROM due WHERE NOT is_needed))
    )
    SELECT count(*) AS checked FROM due
    """,
    locks=("celery_ids",),
)
