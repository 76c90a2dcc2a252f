"""The statements that delete old rows from the archive and the dead letters."""

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import restarted_as

# An archived job (`job`) may be deleted only if the next three conditions are all true.

# True unless the job is a child of a workflow that has yet to store the job's result.
# - A child normally shares a `batch_id` with the workflow step that waits for it.
# - Retrying a dead letter clears its `batch_id`, so such a child is looked up in the steps' lists of child ids instead.
#   The lists are read at most once, and only if a job looks like a retried dead letter: it has errors, and more deliveries
#   than attempts, because the retry resets only the attempts.
_NO_PARENT_NEEDS_RESULT = """CASE
    WHEN job.batch_id IS NOT NULL THEN NOT EXISTS (
        SELECT FROM pgbus_steps AS step WHERE step.batch_id = job.batch_id AND step.state <> 'done' OFFSET 0
    )
    WHEN job.errors IS NOT NULL AND job.delivery > job.attempts THEN job.id <> ALL (ARRAY(
        SELECT json_array_elements_text(step.value::json -> 'children')::bigint
        FROM pgbus_steps AS step
        WHERE step.batch_id IS NOT NULL
          AND step.state <> 'done'
          AND step.started_at < statement_timestamp() - %(age)s::interval
    ))
    ELSE true
END"""

# True unless the job is a workflow with a child among the dead letters. A bulk retry of dead letters skips such a child,
# and needs the workflow's steps to recognize it. As above, the child is found by its `batch_id` or else by its id.
# CASE and OFFSET only steer the planner.
_HAS_NO_DEAD_CHILD = """NOT EXISTS (
    SELECT
    FROM pgbus_steps AS step
    WHERE step.job_id = job.id
      AND CASE WHEN step.batch_id IS NOT NULL AND step.state <> 'done' THEN EXISTS (
              -- The equal bounds are deliberate: they mean `=`, but steer the planner. See batches/sql.py.
              SELECT FROM pgbus_dead_letters WHERE batch_id BETWEEN step.batch_id AND step.batch_id
              UNION ALL
              SELECT
              FROM pgbus_dead_letters
              WHERE id = ANY (ARRAY(SELECT json_array_elements_text(step.value::json -> 'children')::bigint))
          ) END
    OFFSET 0
)"""

# A chain is looked up by the id of its first link, so the purge must keep that link as long as the others.
# True if the job is the first link of a chain that has an unfinished, dead or recently archived link.
# Its payload contains `"chain":{"ids":[1,2,3]`, starting with its own id. The regular expression extracts those ids.
_STARTS_KEPT_CHAIN = """
CASE WHEN strpos(job.payload::text, '"chain":{"ids":[' || job.id || ',') = 0 THEN false ELSE EXISTS (
    SELECT
    FROM unnest(string_to_array(
        substring(job.payload::text FROM '"chain":[{]"ids":[[]([0-9]{1,18}(?:,[0-9]{1,18})+)[]]'), ','
    )::bigint[]) AS link (id)
    WHERE coalesce(
        (SELECT finished_at >= statement_timestamp() - %(age)s::interval
         FROM pgbus_archive
         WHERE id = link.id),
        (SELECT true FROM pgbus_delayed WHERE id = link.id),
        (SELECT true FROM pgbus_messages WHERE id = link.id),
        (SELECT true FROM pgbus_blocked_executions WHERE id = link.id),
        (SELECT true FROM pgbus_dead_letters WHERE id = link.id)
    )
) END"""

# True if no workflow or chain needs the archived job. A job with pending compensations (`on_cancel()` tasks) is needed too:
# `compensations.settle()` reads its outcome to decide whether they run.
_IS_NOT_NEEDED = f"""
    NOT EXISTS (SELECT FROM pgbus_compensations WHERE job_id = job.id OFFSET 0)
    AND {_NO_PARENT_NEEDS_RESULT}
    AND {_HAS_NO_DEAD_CHILD}
    AND NOT {_STARTS_KEPT_CHAIN}
"""

# Deletes the archived jobs that are older than `age` and not needed. cancel() finds the latest job of a series through the
# jobs that have restarted, so those are left to `SHORTEN_SERIES` while their successors exist.
# Both purges skip the rows before the time `after`, and return each deleted row's time as `reached`, in seconds since
# 1970. `purging.next_batch()` passes the latest of these times as the next `after`.
PURGE_ARCHIVE = Statement(
    sql=f"""
    DELETE FROM pgbus_archive
    WHERE id = ANY (ARRAY(
        SELECT id
        FROM pgbus_archive AS job
        WHERE finished_at < statement_timestamp() - %(age)s::interval
          AND finished_at >= to_timestamp(%(after)s::float8)
          AND {_IS_NOT_NEEDED}
          AND CASE WHEN {restarted_as("job")} IS NULL THEN true END IS NOT NULL -- The planner expects most to pass.
        ORDER BY finished_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF job SKIP LOCKED
    ))
    RETURNING id, extract(epoch FROM finished_at)::float8 AS reached
    """,
    locks=("archive",),
)

# Locks the jobs that are older than `age` and lie between two others in a series of restarts, and the job before each.
LOCK_INSIDE_SERIES = Statement(
    sql=f"""
    SELECT earlier.id AS predecessor, inside.id, inside.successor
    FROM pgbus_archive AS earlier
    CROSS JOIN LATERAL (
        SELECT job.id, {restarted_as("job")} AS successor
        FROM pgbus_archive AS job
        WHERE job.id = {restarted_as("earlier")}
          AND (job.finished_at < statement_timestamp() - %(age)s::interval) IS TRUE -- The planner must use the id.
          AND {_IS_NOT_NEEDED}
        FOR UPDATE OF job SKIP LOCKED
    ) AS inside
    WHERE earlier.finished_at < statement_timestamp() - %(age)s::interval
      AND inside.successor IS NOT NULL
    ORDER BY earlier.finished_at
    LIMIT (SELECT %(limit)s::int)
    FOR UPDATE OF earlier SKIP LOCKED
    """,
    locks=("archive",),
)

# Deletes the locked jobs `ids`, and points each of the jobs `kept` at its element of `successors`.
SHORTEN_SERIES = Statement(
    sql="""
    WITH deleted AS (DELETE FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[]))
    UPDATE pgbus_archive
    SET result = ('{"restarted_as": "' || (%(successors)s::bigint[])[array_position(%(kept)s::bigint[], id)] || '"}')::json
    WHERE id = ANY (%(kept)s::bigint[])
    """,
    locks=("archive",),
    again=("archive",),
)

# Deletes the dead letters that are older than `age`. A dead letter is kept in two cases:
# - It has compensations (`on_cancel()` tasks) whose `is_dead` flag is not set yet. After the deletion, only that flag shows
#   that the job had failed, and so that its compensations must run.
# - It still holds a concurrency slot, to block the later jobs of its key.
PURGE_DEAD_LETTERS = Statement(
    sql="""
    DELETE FROM pgbus_dead_letters
    WHERE id = ANY (ARRAY(
        SELECT id
        FROM pgbus_dead_letters AS letter
        WHERE died_at < statement_timestamp() - %(age)s::interval
          AND died_at >= to_timestamp(%(after)s::float8)
          AND NOT EXISTS (SELECT FROM pgbus_compensations WHERE job_id = letter.id AND NOT is_dead OFFSET 0)
          AND NOT EXISTS (SELECT FROM pgbus_semaphore_slots WHERE message_id = letter.id OFFSET 0) -- halts its key
        ORDER BY died_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF letter SKIP LOCKED
    ))
    RETURNING id, extract(epoch FROM died_at)::float8 AS reached
    """,
    locks=("dead_letters",),
)
