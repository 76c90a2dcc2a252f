"""The SQL that stores, reads and purges the logs of jobs."""

from django_pgbus.postgres.statement import Statement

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
