"""
The statements that delete old rows from the archive and the dead letters. `sweeps.py` runs them.

A job is old once it has ended longer than the interval `age` ago. It is kept beyond that while other jobs depend on it,
which the conditions in this module test. In them, `job` is the row of the archive.

A job that calls gather() stores a row of `pgbus_steps`, whose `batch_id` is the batch of its children. Until the step
is 'done', its `value` lists the children's ids.

A series is a job and the jobs that have continued it through restart(). Each one's result names its successor.

A purge works in batches. It returns each deleted job's end time as `reached`, and the next batch starts there (`after`).

`OFFSET 0` and `LIMIT (SELECT ...)` only steer the planner. See `Statement` and `purging.next_batch()`.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import restarted_as

# True unless the job is a child whose parent has yet to store the job's result.
# - A child normally shares a `batch_id` with the parent's step that waits for it.
# - Retrying a dead letter clears its `batch_id`, so such a child is looked up in the steps' lists of child ids instead.
#   The lists are read at most once, and only if a job looks like a retried dead letter: it has errors, and more deliveries
#   than attempts, because the retry resets only the attempts. A step begins before its children end, so only the steps
#   that are older than `age` can list an old job.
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

# True unless the job is a parent with a child among the dead letters. A bulk retry of dead letters skips such a child,
# and needs the parent's steps to recognize it. The child is found by its step's `batch_id`, or else by its id in the
# step's list of children, since an earlier retry has cleared its `batch_id`.
# Only a step that is not 'done' still waits for children.
# CASE and OFFSET only steer the planner. So does BETWEEN with equal bounds, which means `=` (see batches/sql.py).
_HAS_NO_DEAD_CHILD = """NOT EXISTS (
    SELECT
    FROM pgbus_steps AS step
    WHERE step.job_id = job.id
      AND CASE WHEN step.batch_id IS NOT NULL AND step.state <> 'done' THEN EXISTS (
              SELECT FROM pgbus_dead_letters WHERE batch_id BETWEEN step.batch_id AND step.batch_id
              UNION ALL
              SELECT
              FROM pgbus_dead_letters
              WHERE id = ANY (ARRAY(SELECT json_array_elements_text(step.value::json -> 'children')::bigint))
          ) END
    OFFSET 0
)"""

# True if the job is the first link of a chain that has an unfinished, dead or recently archived link. A chain is looked up
# by the id of its first link, so the purge must keep that link as long as the others.
#
# The payload of a first link contains `"chain":{"ids":[1,2,3]`, starting with its own id. `strpos()` rules out all other
# jobs cheaply, and the regular expression extracts the ids. For each link, `coalesce()` takes the answer of the table that
# holds it: an archived link counts only if it is not old, and a link in any other table always counts.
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

# True if nothing needs the archived job. While it has pending compensations (`on_cancel()` tasks), its outcome decides
# whether they run.
_IS_NOT_NEEDED = f"""
    NOT EXISTS (SELECT FROM pgbus_compensations WHERE job_id = job.id OFFSET 0)
    AND {_NO_PARENT_NEEDS_RESULT}
    AND {_HAS_NO_DEAD_CHILD}
    AND NOT {_STARTS_KEPT_CHAIN}
"""

# True unless the job has called restart() and its successor still exists. This means `... IS NULL`, but in this form the
# planner expects most rows to pass, as they do.
_HAS_NO_SUCCESSOR = f"CASE WHEN {restarted_as('job')} IS NULL THEN true END IS NOT NULL"

# Deletes up to `limit` archived jobs that are older than `age` and no longer needed, oldest first.
#
# A job that has called restart() is kept while its successor exists. cancel() finds the latest job of a series through
# such jobs, so only `SHORTEN_SERIES`, which closes the gap, may delete them.
PURGE_ARCHIVE = Statement(
    sql=f"""
    DELETE FROM pgbus_archive
    WHERE id = ANY (ARRAY(
        SELECT id
        FROM pgbus_archive AS job
        WHERE finished_at < statement_timestamp() - %(age)s::interval
          AND finished_at >= to_timestamp(%(after)s::float8)
          AND {_IS_NOT_NEEDED}
          AND {_HAS_NO_SUCCESSOR}
        ORDER BY finished_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF job SKIP LOCKED
    ))
    RETURNING id, extract(epoch FROM finished_at)::float8 AS reached
    """,
    locks=("archive",),
)

# Locks the jobs that are older than `age` and lie between two others in a series of restarts, and the job before each.
#
#   earlier   an old job. It is locked because SHORTEN_SERIES changes its result.
#   inside    the job that continues `earlier`, if it is old too, and no parent, chain or `on_cancel()` task needs it. It
#             must have a successor itself.
#
# `IS TRUE` hides a condition from the index on `finished_at`, so that the planner finds `inside` by its id.
LOCK_INSIDE_SERIES = Statement(
    sql=f"""
    SELECT earlier.id AS predecessor, inside.id, inside.successor
    FROM pgbus_archive AS earlier
    CROSS JOIN LATERAL (
        SELECT job.id, {restarted_as("job")} AS successor
        FROM pgbus_archive AS job
        WHERE job.id = {restarted_as("earlier")}
          AND (job.finished_at < statement_timestamp() - %(age)s::interval) IS TRUE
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

# Deletes the jobs `ids` from the middle of their series, after LOCK_INSIDE_SERIES has locked them, and closes the gaps.
# `kept` and `successors` are parallel arrays: each job in `kept` gets the result that restart() would have stored if it had
# been continued by its element of `successors`.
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
          AND NOT EXISTS (SELECT FROM pgbus_semaphore_slots WHERE message_id = letter.id OFFSET 0)
        ORDER BY died_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF letter SKIP LOCKED
    ))
    RETURNING id, extract(epoch FROM died_at)::float8 AS reached
    """,
    locks=("dead_letters",),
)
