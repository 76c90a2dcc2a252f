"""The statements that delete old rows from the archive and the dead letters."""

from django_pgbus.postgres import Statement

# Keeps three kinds of jobs:
# - The children of a workflow, until it has stored their results. A redriven child has left its batch, so it is found in
#   the step's list of ids. That list is read at most once, and only for a job that may have been redriven.
# - A workflow that has a child among the dead letters. Its steps tell a bulk redrive to skip that child.
# - The first link of a chain, whose id is the chain's, for as long as another link is kept (see `workflows/links.py`).
PURGE_ARCHIVE = Statement(
    sql="""
    DELETE FROM pgbus_archive
    WHERE id = ANY (ARRAY(
        SELECT id
        FROM pgbus_archive AS job
        WHERE finished_at < statement_timestamp() - %(age)s::interval
          AND finished_at >= to_timestamp(%(after)s::float8)
          AND NOT EXISTS (SELECT FROM pgbus_compensations WHERE job_id = job.id OFFSET 0) -- `settle()` needs the outcome
          AND CASE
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
              END
          AND NOT EXISTS (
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
          )
          AND CASE WHEN strpos(job.payload::text, '"chain":{"ids":[' || job.id || ',') = 0 THEN true ELSE NOT EXISTS (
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
              ) END
        ORDER BY finished_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF job SKIP LOCKED
    ))
    RETURNING id, extract(epoch FROM finished_at)::float8 AS reached
    """,
    locks=("archive",),
)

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
