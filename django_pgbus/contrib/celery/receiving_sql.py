"""
The SQL that gives waiting Celery jobs to another broker, for `celery migrate`.

A Celery job is one whose constraints list the feature "celery" in their first element. In `pgbus_celery_ids`, a row with
`job_id = 0` says that its Celery id is revoked, and `started > 0` that the job's task has started.
"""

from django_pgbus.contrib.celery import FEATURE, REPORT_ENDS
from django_pgbus.storage.postgres.statement import Statement

_IS_CELERY = f"""constraints::jsonb -> 0 @> '["{FEATURE}"]'"""
# Our own `report_ends` jobs carry no Celery message. A batch's member stays because its batch would never learn of its end.
_MAY_LEAVE = f"{_IS_CELERY} AND task <> '{REPORT_ENDS}' AND batch_id IS NULL"
_IS_READY = "leased_until IS NULL AND NOT discard_requested"
_NEXT_PAGE = "id > %(after)s::bigint ORDER BY id LIMIT %(limit)s::int"

# The next page of all unfinished jobs. `may_leave` is a column for the caller to filter by, because as a condition in
# WHERE, it could make the planner sort the whole table for each page when the statistics are stale.
NEXT_JOBS = Statement(
    sql=f"""
    (SELECT id, queue, {_MAY_LEAVE} AND {_IS_READY} AS may_leave FROM pgbus_messages WHERE {_NEXT_PAGE})
    UNION ALL (SELECT id, queue, {_MAY_LEAVE} FROM pgbus_delayed WHERE {_NEXT_PAGE})
    UNION ALL (SELECT id, queue, {_MAY_LEAVE} FROM pgbus_blocked_executions WHERE {_NEXT_PAGE})
    ORDER BY id
    LIMIT %(limit)s::int
    """
)

# No index can serve a comparison inside IS TRUE, so the job is found by its id and not by reading its whole queue.
_IS_THIS_JOB = f"id = %(id)s::bigint AND {_MAY_LEAVE} AND (queue = %(queue)s::text) IS TRUE"

# Deletes and returns a job, whichever table it waits in. A job that is running, cancelled or locked is left alone.
TAKE = Statement(
    sql=f"""
    WITH ready AS (
        DELETE FROM pgbus_messages
        WHERE id = (SELECT id FROM pgbus_messages WHERE {_IS_THIS_JOB} AND {_IS_READY} FOR UPDATE SKIP LOCKED)
        RETURNING task, payload, NULL::timestamptz AS due_at, '' AS waits_for
    ), delayed AS (
        DELETE FROM pgbus_delayed
        WHERE id = (SELECT id FROM pgbus_delayed WHERE {_IS_THIS_JOB} FOR UPDATE SKIP LOCKED)
        RETURNING task, payload, due_at, '' AS waits_for
    ), parked AS (
        DELETE FROM pgbus_blocked_executions
        WHERE id = (SELECT id FROM pgbus_blocked_executions WHERE {_IS_THIS_JOB} FOR UPDATE SKIP LOCKED)
        RETURNING task, payload, due_at, waits_for
    )
    SELECT task, payload::text, due_at, waits_for, statement_timestamp() AS now
    FROM (TABLE ready UNION ALL TABLE delayed UNION ALL TABLE parked) AS job
    """,
    locks=("messages", "delayed", "blocked_executions"),
)

# Whether one of the ids is revoked, or the job's task has started and must not start again.
IS_REVOKED_OR_STARTED = Statement(
    sql="""
    SELECT EXISTS (
        SELECT FROM pgbus_celery_ids
        WHERE task_id = ANY (%(task_ids)s::text[]) AND (job_id = 0 OR job_id = %(id)s::bigint AND started > 0)
    )
    """
)

# Counts the Celery jobs that have not moved, for the command's summary.
REMAINING = Statement(
    sql=f"""
    SELECT queue, state, count(*) AS jobs
    FROM (
        SELECT queue, constraints, CASE WHEN leased_until IS NULL THEN 'waiting' ELSE 'running' END AS state
        FROM pgbus_messages
        UNION ALL SELECT queue, constraints, 'waiting' FROM pgbus_delayed
        UNION ALL SELECT queue, constraints, 'waiting' FROM pgbus_blocked_executions
        UNION ALL SELECT queue, constraints, 'dead-lettered' FROM pgbus_dead_letters
    ) AS job
    WHERE {_IS_CELERY}
    GROUP BY queue, state
    ORDER BY queue, state
    """
)
