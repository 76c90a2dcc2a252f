"""
The SQL that stores, reads and purges the progress of jobs.

A job has one row, with the `delivery` of the run that reported it. `check_at` is when the purge next looks for the job.
"""

from django_pgbus.storage.postgres.statement import Statement
from django_pgbus.storage.queues.fragments import same_claim, with_merge_flag

# Stores progress reports, but only from runs that still hold their job. A transactional job is archived before its last
# report is stored, so reports from the run in which a job succeeded are accepted. The job's row is not locked, so a newer
# run can report between the check and the write. The condition of the update keeps that newer report.
# `OFFSET 0` makes PostgreSQL look up each job by its id, instead of reading the whole table.
# The purge first checks a row an hour after `retention`, which is how long the archive keeps a finished job.
STORE = Statement(
    sql=f"""
    INSERT INTO pgbus_progress AS progress (job_id, delivery, done, total, message, updated_at, check_at)
    SELECT report.id, report.delivery, report.done, report.total, report.message, statement_timestamp(),
           statement_timestamp() + %(retention)s::interval + interval '1 hour'
    FROM unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(done)s::bigint[],
                %(totals)s::bigint[], %(messages)s::text[]) AS report (id, delivery, claimed_at, done, total, message)
    WHERE EXISTS (
              SELECT 1
              FROM pgbus_messages AS job
              WHERE job.id = report.id
                AND {same_claim("report", "job")}
                AND job.leased_until IS NOT NULL
              OFFSET 0
          )
       OR EXISTS (
              SELECT 1
              FROM pgbus_archive AS job
              WHERE job.id = report.id
                AND (job.delivery, job.outcome) = (report.delivery, 'succeeded')
              OFFSET 0
          )
    ON CONFLICT (job_id) DO UPDATE
    SET delivery = excluded.delivery,
        done = excluded.done,
        total = excluded.total,
        message = excluded.message,
        updated_at = excluded.updated_at
    WHERE progress.delivery <= excluded.delivery
    """,
    locks=("progress",),
)

# Reads the progress of running and finished jobs, if it was reported by their latest run. A job that waits to run again
# has no progress, because its next run starts from the beginning.
_READ = """
    SELECT progress.job_id, progress.done, progress.total, progress.message, progress.updated_at
    FROM pgbus_progress AS progress
    WHERE progress.job_id = {ids}
      AND progress.delivery = coalesce(
          (SELECT delivery FROM pgbus_messages WHERE id = progress.job_id AND leased_until IS NOT NULL),
          (SELECT delivery FROM pgbus_archive WHERE id = progress.job_id),
          (SELECT delivery FROM pgbus_dead_letters WHERE id = progress.job_id)
      )
    """
READ = Statement(sql=_READ.format(ids="ANY (%(ids)s::bigint[])"))
READ_OF_CALL = Statement(sql=with_merge_flag(_READ.format(ids="%(job)s::bigint")))

# Cleans up the progress rows that are due for a check. Deletes each unless its job is ready, running, archived or a dead
# letter. Postpones the check of the others by a day, so that long-lived jobs such as dead letters cannot fill every batch.
# A batch starts at `after`, the highest `reached` that the previous batch returned. The subquery hides the limit from the
# planner, which without statistics would read and sort all due rows for each batch.
PURGE = Statement(
    sql="""
    WITH due AS MATERIALIZED (
        SELECT progress.job_id, progress.check_at,
               coalesce(
                   (SELECT true FROM pgbus_archive WHERE id = progress.job_id),
                   (SELECT true FROM pgbus_dead_letters WHERE id = progress.job_id),
                   (SELECT true FROM pgbus_messages WHERE id = progress.job_id),
                   false
               ) AS is_readable
        FROM pgbus_progress AS progress
        WHERE progress.check_at <= statement_timestamp()
          AND progress.check_at >= to_timestamp(%(after)s::float8)
        ORDER BY progress.check_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF progress SKIP LOCKED
    ), postponed AS (
        UPDATE pgbus_progress
        SET check_at = statement_timestamp() + interval '1 day'
        WHERE job_id = ANY (ARRAY(SELECT job_id FROM due WHERE is_readable))
    ), deleted AS (
        DELETE FROM pgbus_progress
        WHERE job_id = ANY (ARRAY(SELECT job_id FROM due WHERE NOT is_readable))
    )
    SELECT extract(epoch FROM check_at)::float8 AS reached FROM due
    """,
    locks=("progress",),
)
