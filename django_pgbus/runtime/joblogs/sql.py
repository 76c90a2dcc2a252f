"""
The SQL that stores, reads and purges the logs of jobs.

Each run has one row, with the first records in `head`, the last in `tail`, and the number of those between them in `cut`.
`check_at` is when the purge next looks for the job.
"""

from django_pgbus.storage.postgres.statement import Statement

_JOB_EXISTS = """coalesce(
    (SELECT true FROM pgbus_archive WHERE id = log.job_id),
    (SELECT true FROM pgbus_dead_letters WHERE id = log.job_id),
    (SELECT true FROM pgbus_messages WHERE id = log.job_id),
    (SELECT true FROM pgbus_delayed WHERE id = log.job_id),
    (SELECT true FROM pgbus_blocked_executions WHERE id = log.job_id),
    false
)"""

READ = Statement(
    sql=f"""
    SELECT log.delivery, log.attempt, log.head, log.cut, log.tail, log.updated_at
    FROM pgbus_job_logs AS log
    WHERE log.job_id = %(id)s::bigint
      AND {_JOB_EXISTS}
    ORDER BY log.delivery
    """
)

# Run before STORE. Deletes what each given run has stored so far, which STORE replaces. It also limits the logs of the
# job's other runs: only that of the first run and the `latest` newest ones stay.
MAKE_ROOM = Statement(
    sql="""
    DELETE FROM pgbus_job_logs
    WHERE job_id = ANY (%(ids)s::bigint[])
      AND (job_id, delivery) IN (
        SELECT run.id, log.delivery
        FROM unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(latest)s::int[]) AS run (id, delivery, latest)
        CROSS JOIN LATERAL (
            -- `place` numbers the job's other runs from the newest. The given run comes last.
            SELECT delivery, min(delivery) OVER () AS earliest,
                   row_number() OVER (ORDER BY delivery = run.delivery, delivery DESC) AS place
            FROM pgbus_job_logs
            WHERE job_id = run.id
        ) AS log
        WHERE log.delivery = run.delivery
           OR (log.place > run.latest AND log.delivery > log.earliest)
    )
    """,
    locks=("job_logs",),
)

# Each run has a row of its own, so a run that has lost its lease may still store its log. `MAKE_ROOM` has
# deleted the run's earlier row in the same transaction, so there is nothing to update.
STORE = Statement(
    sql="""
    INSERT INTO pgbus_job_logs (job_id, delivery, attempt, head, cut, tail, updated_at, check_at)
    SELECT run.id, run.delivery, run.attempt, run.head, run.cut, run.tail, statement_timestamp(),
           statement_timestamp() + interval '1 hour'
    FROM unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(attempts)s::int[], %(heads)s::text[], %(cuts)s::bigint[],
                %(tails)s::text[]) AS run (id, delivery, attempt, head, cut, tail)
    ON CONFLICT (job_id, delivery) DO NOTHING
    """
)

# Deletes the due logs whose jobs are gone, and postpones the check of the others. It looks for the jobs itself, so it
# works whichever version of django-pgbus has deleted them.
# A batch starts at `after`, the highest `reached` that the previous batch returned. The subquery hides the limit from the
# planner, which without statistics would read and sort all due rows for each batch.
PURGE = Statement(
    sql=f"""
    WITH due AS MATERIALIZED (
        SELECT log.ctid AS address, log.check_at, {_JOB_EXISTS} AS is_readable
        FROM pgbus_job_logs AS log
        WHERE log.check_at <= statement_timestamp()
          AND log.check_at >= to_timestamp(%(after)s::float8)
        ORDER BY log.check_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF log SKIP LOCKED
    ), postponed AS (
        UPDATE pgbus_job_logs
        SET check_at = statement_timestamp() + interval '1 day'
        WHERE ctid = ANY (ARRAY(SELECT address FROM due WHERE is_readable))
    ), deleted AS (
        DELETE FROM pgbus_job_logs
        WHERE ctid = ANY (ARRAY(SELECT address FROM due WHERE NOT is_readable))
    )
    SELECT extract(epoch FROM check_at)::float8 AS reached FROM due
    """,
    locks=("job_logs",),
)
