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
