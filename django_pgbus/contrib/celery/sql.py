"""
The SQL that runs, ends and finds Celery jobs.

A row of `pgbus_celery_ids` ties a Celery id (`task_id`) to a job. A row with `job_id = 0` says that the id is revoked.
`started` is the start mark, which keeps a task without `acks_late` from starting twice:

    NULL or 0   any delivery may start the task
    n > 0       delivery n has started it, and its end is not stored, so no delivery may
    -n          only deliveries after n may, for example because delivery n has ended

A delivery is one claim of a job, and they are numbered from 1. `coalesce(started, 0) BETWEEN 1 - n AND 0` thus says that
delivery n may start the task. A job is in one of five tables: `pgbus_messages` (ready or running), `pgbus_delayed`,
`pgbus_blocked_executions` (parked by a rule), `pgbus_archive` or `pgbus_dead_letters`.
"""

from django_pgbus.contrib.celery import FEATURE, REPORT_ENDS
from django_pgbus.storage.postgres.statement import Statement
from django_pgbus.storage.queues.claim_sql import claim_for_pools
from django_pgbus.storage.queues.fragments import above_floor, levels_of
from django_pgbus.storage.queues.requirements import UNBOUND_RULES

WORKER_LOST = "django_pgbus.exceptions.WorkerLost"
# The first element of a job's constraints lists the features that it requires. Our own `report_ends` jobs require Celery
# too, but carry no Celery message.
_IS_CELERY_JOB = f"""constraints::jsonb -> 0 @> '["{FEATURE}"]' AND task <> '{REPORT_ENDS}'"""

JOBS = Statement(
    sql="""
    SELECT task_id, job_id
    FROM pgbus_celery_ids
    WHERE task_id = ANY (%(task_ids)s::text[]) AND job_id > 0
    ORDER BY job_id DESC
    LIMIT %(limit)s::int
    """
)

# Replaces the payload of a claimed job that has not started.
SET_PAYLOAD = Statement(
    sql="""
    UPDATE pgbus_messages
    SET payload = %(payload)s::json
    WHERE id = %(id)s::bigint
      AND delivery = %(delivery)s::int
      AND leased_until IS NOT NULL
    """,
    locks=("messages",),
)

# The result of a job whose task has called replace(). Its id passes to the last task of the replacement.
REPLACED = '"pgbus:replaced"'

# The status of the newest job of each Celery id. One statement reads all five tables, so that it cannot miss a job that
# moves between them. An id whose job has been deleted gets no row.
NEWEST_JOBS = Statement(
    sql=f"""
    SELECT wanted.task_id, job.job_id, job.status
    FROM unnest(%(task_ids)s::text[]) AS wanted (task_id)
    CROSS JOIN LATERAL (
        SELECT job_id, coalesce(
            (
                SELECT CASE WHEN leased_until IS NULL THEN 'READY' ELSE 'RUNNING' END
                FROM pgbus_messages WHERE id = ids.job_id
            ),
            (
                SELECT CASE WHEN outcome <> 'succeeded' THEN 'FAILED'
                            WHEN result::text = '{REPLACED}' THEN 'REPLACED' ELSE 'SUCCESSFUL' END
                FROM pgbus_archive WHERE id = ids.job_id
            ),
            (SELECT 'READY' FROM pgbus_delayed WHERE id = ids.job_id),
            (SELECT 'READY' FROM pgbus_blocked_executions WHERE id = ids.job_id),
            (SELECT 'FAILED' FROM pgbus_dead_letters WHERE id = ids.job_id)
        ) AS status
        FROM pgbus_celery_ids AS ids
        WHERE ids.task_id = wanted.task_id
        ORDER BY job_id DESC
        LIMIT 1
    ) AS job
    WHERE job.status IS NOT NULL
    """
)

# Returns those of the Celery ids that an unfinished job may still send, because its message names them as later tasks of a
# chain or chord. If the search cannot rule that out, all ids are returned: when there are `limit` jobs or more, or when
# `readable` is NULL because a message is too large, or is not stored as JSON and so has no "embed" that lists those tasks.
AWAITED_IDS = Statement(
    sql=f"""
    WITH unfinished AS MATERIALIZED (
        (SELECT task, constraints, payload FROM pgbus_messages ORDER BY id DESC LIMIT %(limit)s::int)
        UNION ALL
        (SELECT task, constraints, payload FROM pgbus_delayed ORDER BY id DESC LIMIT %(limit)s::int)
        UNION ALL
        (SELECT task, constraints, payload FROM pgbus_blocked_executions ORDER BY id DESC LIMIT %(limit)s::int)
        LIMIT %(limit)s::int
    ), message AS MATERIALIZED (
        SELECT CASE WHEN pg_column_size(payload) > %(bytes)s::int THEN NULL
                    WHEN strpos(payload::text, '"embed":') > 0 THEN payload::text END AS readable
        FROM unfinished
        WHERE {_IS_CELERY_JOB}
    )
    SELECT task_id
    FROM unnest(%(task_ids)s::text[]) AS wanted (task_id)
    WHERE (SELECT count(*) FROM unfinished) = %(limit)s::int
       OR EXISTS (SELECT FROM message WHERE readable IS NULL OR strpos(readable, task_id) > 0)
    """
)

_REVOKED = "EXISTS (SELECT FROM pgbus_celery_ids WHERE task_id = %(task_id)s::text AND job_id = 0)"
IS_REVOKED = Statement(sql=f"SELECT {_REVOKED}")

# Sets the start mark, and returns whether the id is revoked. Returns no row if another run's mark stands, if a later run
# has already ended, or if PREVENT_START has stopped this run.
START = Statement(
    sql=f"""
    UPDATE pgbus_celery_ids
    SET started = %(delivery)s::int
    WHERE task_id = %(task_id)s::text AND job_id = %(id)s::bigint
      AND coalesce(started, 0) BETWEEN 1 - %(delivery)s::int AND 0
    RETURNING {_REVOKED}
    """,
    locks=("celery_ids",),
)

# A job's Celery id. It is NULL if the payload has a Unicode escape (`chr(92)` is a backslash): PostgreSQL refuses to
# decode some of those, which would fail the whole statement. It is also NULL for an id that is stored as an object with
# its type, as a UUID is: the pattern rejects a text that starts with a brace.
_TASK_ID = """CASE WHEN strpos(payload::text, chr(92) || 'u') = 0
    THEN substring(payload::json #>> '{celery,headers,id}' FROM '^[^{].*') END"""
# A job that has nothing to wait for between its claim and its start, because its constraints hold no rule. UNBOUND_RULES
# asks the worker to add the task's rules, but `celery_tasks` lists only tasks that have none.
_CAN_START_AT_ONCE = f"""constraints::text IN ('[["{FEATURE}"], {{}}]', '[["{FEATURE}", "{UNBOUND_RULES}"], {{}}]')
    AND %(celery_tasks)s::jsonb ? task"""

# Claims jobs, and also does the work of START or IS_REVOKED, which spares each job a statement. A job is left to those
# statements if it has a rule, is revoked, has started before or has a locked row.
# No mark is set if the claim has more jobs than free children: a marked job that was still waiting when its worker crashed
# would fail without having run.
#
# - `claimed` and `for_children` are the claim's own tables: all its jobs, and those for the process pool.
# - `cleared` has the jobs that can start at once, have a readable id, and are neither revoked nor suspected of a crash.
#   Each `OFFSET 0` keeps the planner from merging a subquery into its query. The id is thus parsed once for each job, and
#   its revocation is looked up by that id.
# - `marked` sets the start marks of those with `is_once`, which says that the task lacks `acks_late`.
# - `is_marked` is true for a marked job, false for a cleared one that needs no mark, and otherwise NULL.
CLAIM_AND_START = Statement(
    sql=claim_for_pools(
        more_tables=f""", cleared AS MATERIALIZED (
        SELECT job.*
        FROM (
            SELECT id, delivery, {_TASK_ID} AS task_id, NOT %(acks_late)s::jsonb ? task AS is_once
            FROM claimed
            WHERE {_CAN_START_AT_ONCE} AND NOT suspect
            OFFSET 0
        ) AS job
        WHERE job.task_id IS NOT NULL
          AND (NOT job.is_once OR (SELECT count(*) FROM for_children) <= %(children_free_and_up)s::int)
          -- A plain 0 would let a plan that was made for an empty table read the whole index of revocations.
          AND NOT EXISTS (SELECT FROM pgbus_celery_ids WHERE task_id = job.task_id AND job_id = (SELECT 0) OFFSET 0)
    ), marked AS (
        UPDATE pgbus_celery_ids AS ids
        SET started = (SELECT delivery FROM cleared WHERE id = ids.job_id)
        WHERE ids.ctid = ANY (ARRAY(
            SELECT mark.ctid
            FROM cleared
            CROSS JOIN LATERAL (
                SELECT own.ctid
                FROM pgbus_celery_ids AS own
                WHERE own.task_id = cleared.task_id AND own.job_id = cleared.id
                  AND coalesce(own.started, 0) BETWEEN 1 - cleared.delivery AND 0
                FOR NO KEY UPDATE SKIP LOCKED
            ) AS mark
            WHERE cleared.is_once
        ))
        RETURNING ids.job_id
    )""",
        is_marked=(
            "(SELECT is_once FROM cleared WHERE id = claimed.id AND (NOT is_once OR id IN (SELECT job_id FROM marked)))"
        ),
    ),
    locks=("messages", "celery_ids"),
)

# Say the reply to a CLAIM_AND_START was lost. Given the same parameters, this finds the jobs that it may have marked as
# started. A claim takes the first jobs of each queue and priority, so only the first 10,000 of each are searched.
MAYBE_STARTED = Statement(
    sql=f"""
    SELECT front.id, front.delivery, (extract(epoch FROM front.claimed_at) * 1000000)::bigint AS claimed_at
    FROM {levels_of("children")}
    CROSS JOIN LATERAL (
        SELECT id, delivery, claimed_at, worker, leased_until
        FROM pgbus_messages AS message
        WHERE {above_floor("message")} AND {_CAN_START_AT_ONCE}
        ORDER BY position
        LIMIT 10000
    ) AS front
    WHERE front.worker = %(worker)s::uuid AND front.leased_until IS NOT NULL
    """
)

# Lets later deliveries start a job that CLAIM_AND_START has marked, but that this transaction has requeued before it ran.
UNDO_START = Statement(
    sql=f"""
    UPDATE pgbus_celery_ids
    SET started = -started
    WHERE task_id = (SELECT {_TASK_ID} FROM pgbus_messages WHERE id = %(id)s::bigint)
      AND job_id = %(id)s::bigint AND started = %(delivery)s::int
    """,
    locks=("celery_ids",),
)

# Lets later deliveries start the task, once this delivery's outcome is stored. If the mark is that of an earlier run that
# was lost, it stays, so that the task does not run twice. Only a dead letter (`dead`) loses it, so that it can be redriven.
FORGET_START = Statement(
    sql="""
    INSERT INTO pgbus_celery_ids AS ids (task_id, job_id, started, check_at)
    VALUES (%(task_id)s::text, %(id)s::bigint, -(%(delivery)s::int), statement_timestamp())
    ON CONFLICT (task_id, job_id) DO UPDATE SET started = excluded.started
    WHERE %(dead)s::boolean OR ids.started = %(delivery)s::int
    """,
    locks=("celery_ids",),
)

_BELONGS_TO_JOBS = "(task_id, job_id) IN (SELECT * FROM unnest(%(task_ids)s::text[], %(ids)s::bigint[]))"
STARTED = Statement(sql=f"SELECT job_id FROM pgbus_celery_ids WHERE {_BELONGS_TO_JOBS} AND started > 0")

# Makes START fail for the runs whose jobs this transaction has requeued, unless they have started already. Otherwise an
# old run could set the mark, and the new run would fail on it. The new value admits no delivery below the job's present
# number.
PREVENT_START = Statement(
    sql=f"""
    UPDATE pgbus_celery_ids AS ids
    SET started = 1 - (SELECT delivery FROM pgbus_messages WHERE id = ids.job_id)
    WHERE {_BELONGS_TO_JOBS} AND coalesce(started, 0) <= 0
    """,
    locks=("celery_ids",),
)

# A backup is a delayed job that repeats the call of an errback. A worker postpones it while the errback runs, so that it
# becomes due only if the worker is gone. The rows are locked in the order of their ids, to avoid a deadlock.
POSTPONE_BACKUPS = Statement(
    sql="""
    UPDATE pgbus_delayed
    SET due_at = statement_timestamp() + %(delay)s::interval
    WHERE id = ANY (ARRAY(SELECT id FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[]) ORDER BY id FOR UPDATE))
    """,
    locks=("delayed",),
)
DELETE_BACKUP = Statement(sql="DELETE FROM pgbus_delayed WHERE id = %(id)s::bigint", locks=("delayed",))

# Locks a job, and returns whether it still has this claim, or no row if it is neither ready nor running. The parameter
# `claimed_at` is in microseconds.
LOCK_JOB = Statement(
    sql="""
    SELECT (delivery, claimed_at) = (%(delivery)s::int, to_timestamp(%(claimed_at)s::float8 / 1e6))
           AND leased_until IS NOT NULL
    FROM pgbus_messages
    WHERE id = %(id)s::bigint
    ORDER BY id
    FOR UPDATE
    """,
    locks=("messages",),
)

# Keeps a run that seemed lost from taking its job back while the job's failure is reported.
LOCK_DEAD = Statement(
    sql="SELECT id FROM pgbus_dead_letters WHERE id = %(id)s::bigint FOR SHARE", locks=("dead_letters",)
)

_CLAIM_VALUES = """%(delivery)s::int, to_timestamp(%(claimed_at)s::float8 / 1e6), %(attempts)s::int, %(errors)s::jsonb,
    %(worker)s::uuid, statement_timestamp() + %(lease)s::interval, true"""
_CLAIM_COLUMNS = "delivery, claimed_at, attempts, errors, worker, leased_until, started"

# Gives a job back to a run that has lost its lease but is still going, if the start mark is still that run's. This may
# replace a later claim, which is harmless because the mark keeps that claim from starting the task.
TAKE_BACK = Statement(
    sql=f"""
    UPDATE pgbus_messages
    SET ({_CLAIM_COLUMNS}) = ({_CLAIM_VALUES})
    WHERE id = (SELECT id FROM pgbus_messages WHERE id = %(id)s::bigint FOR NO KEY UPDATE SKIP LOCKED)
      AND (SELECT started FROM pgbus_celery_ids WHERE task_id = %(task_id)s::text AND job_id = %(id)s::bigint)
          = %(delivery)s::int
    """,
    locks=("messages",),
)

# The same for a job that has become a dead letter because its worker seemed lost. It leaves its batch, as in a redrive.
TAKE_BACK_DEAD = Statement(
    sql=f"""
    WITH gone AS (
        DELETE FROM pgbus_dead_letters
        WHERE id = %(id)s::bigint AND errors -> -1 ->> 'exception' = '{WORKER_LOST}'
        RETURNING id, queue, priority, task, backend, payload, constraints, enqueued_at
    ), marked AS (
        UPDATE pgbus_celery_ids
        SET started = %(delivery)s::int
        WHERE task_id = %(task_id)s::text AND job_id = (SELECT id FROM gone)
    )
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints, enqueued_at, {_CLAIM_COLUMNS})
    SELECT id, queue, priority, task, backend, payload, constraints, enqueued_at, {_CLAIM_VALUES}
    FROM gone
    """,
    locks=("dead_letters", "celery_ids"),
)

# Returns the queue and the `report_ends` arguments of each Celery job among these ended jobs: its id, whether a
# cancellation has interrupted its run, and a copy of the job, which retention may delete before the report runs. If a
# `report_ends` job was itself discarded, its own arguments are returned, so that it is enqueued again.
ENDED = Statement(
    sql=f"""
    SELECT queue, CASE WHEN task = '{REPORT_ENDS}' THEN payload -> 'args' ELSE json_build_array(
        id, id = ANY (%(interrupted)s::bigint[]), json_build_object(
            'task', task, 'state', state, 'note', note, 'delivery', delivery,
            'payload', payload::text, 'errors', errors::text, 'result', result
        )::text
    ) END::text
    FROM (
        SELECT id, queue, task, constraints, delivery, payload, errors, outcome AS state, note, result::text
        FROM pgbus_archive
        UNION ALL
        SELECT id, queue, task, constraints, delivery, payload, errors, 'dead', '', NULL FROM pgbus_dead_letters
    ) AS job
    WHERE id = ANY (%(ids)s::bigint[]) AND ({_IS_CELERY_JOB} OR task = '{REPORT_ENDS}' AND state = 'discarded')
    ORDER BY queue, id
    """
)

# Deletes the rows that are due for a check and no longer needed, and postpones the check of the others. A job's row is
# needed while the job is stored, and a revocation while a job of its id has yet to end. So `job` is the checked row itself
# or, for a revocation, each row of the same id. The two tables of ended jobs are searched by `checked.job_id`, which is 0
# for a revocation and finds nothing. The sweep passes the last `reached` of one batch as the `after` of the next.
PURGE = Statement(
    sql="""
    WITH due AS MATERIALIZED (
        SELECT checked.ctid, checked.check_at, EXISTS (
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
          AND checked.check_at >= to_timestamp(%(after)s::float8)
        ORDER BY checked.check_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF checked SKIP LOCKED
    ), postponed AS (
        UPDATE pgbus_celery_ids
        SET check_at = statement_timestamp() + interval '1 day'
        WHERE ctid = ANY (ARRAY(SELECT ctid FROM due WHERE is_needed))
    ), deleted AS (
        DELETE FROM pgbus_celery_ids WHERE ctid = ANY (ARRAY(SELECT ctid FROM due WHERE NOT is_needed))
    )
    SELECT extract(epoch FROM check_at)::float8 AS reached FROM due
    """,
    locks=("celery_ids",),
)

# Marks ids as revoked, with the row whose job id is 0.
REVOKE = Statement(
    sql="""
    INSERT INTO pgbus_celery_ids (task_id, job_id, check_at)
    SELECT task_id, 0, statement_timestamp() + %(keep)s::interval FROM unnest(%(task_ids)s::text[]) AS task_id
    ON CONFLICT (task_id, job_id) DO UPDATE SET check_at = excluded.check_at
    """,
    locks=("celery_ids",),
)

REVOKED = Statement(
    sql="SELECT task_id FROM pgbus_celery_ids WHERE job_id = 0 ORDER BY check_at DESC LIMIT %(limit)s::int"
)

# The next page of the Celery jobs that a purge of their queue cancels. `seen_at` spares those sent since the purge began.
WAITING = Statement(
    sql=f"""
    SELECT id
    FROM (
        SELECT id, queue, task, constraints, enqueued_at FROM pgbus_messages WHERE leased_until IS NULL
        UNION ALL SELECT id, queue, task, constraints, enqueued_at FROM pgbus_delayed
        UNION ALL SELECT id, queue, task, constraints, enqueued_at FROM pgbus_blocked_executions
    ) AS job
    WHERE {_IS_CELERY_JOB} AND queue = %(queue)s::text AND id > %(after)s::bigint AND enqueued_at <= %(seen_at)s::timestamptz
    ORDER BY id
    LIMIT %(limit)s::int
    """
)

PAYLOADS = Statement(
    sql=f"SELECT id, payload::text, delivery FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[]) AND {_IS_CELERY_JOB}"
)
