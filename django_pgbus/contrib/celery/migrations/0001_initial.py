from typing import Any

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration

# One snapshot covers all tables, so a job that moves between them is found. An operator may retry a dead letter.
CELERY_JOBS = """
    SELECT id, count(*) OVER ()
    FROM (
        SELECT id, constraints FROM pgbus_messages
        UNION ALL SELECT id, constraints FROM pgbus_delayed
        UNION ALL SELECT id, constraints FROM pgbus_blocked_executions
        UNION ALL SELECT id, constraints FROM pgbus_dead_letters
    ) AS job
    WHERE constraints::jsonb -> 0 @> '["celery"]'
    ORDER BY id
    LIMIT 5
"""


def celery_jobs(cursor: Any) -> str | None:
    """Return the objection to dropping the table, or None if no Celery job can still run."""
    cursor.execute("LOCK TABLE pgbus_celery_ids IN EXCLUSIVE MODE")  # No task is sent between the check and the drop.
    cursor.execute(CELERY_JOBS)
    if not (rows := cursor.fetchall()):
        return None
    examples = ", ".join(str(job_id) for job_id, _ in rows)
    return (
        f"Cannot reverse pgbus_celery.0001_initial: expected no jobs or dead letters of Celery tasks, found {rows[0][1]} "
        f"(such as {examples}). Let them finish or discard them."
    )


class Migration(OnlineMigration):
    initial = True
    dependencies = [("pgbus", "__first__")]

    rollback_guard = staticmethod(celery_jobs)

    operations = [
        migrations.CreateModel(
            name="CeleryId",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "task_id", "job_id", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("task_id", models.TextField()),
                ("job_id", models.BigIntegerField()),
                ("started", models.IntegerField(null=True)),
                ("check_at", models.DateTimeField()),
            ],
            options={
                "db_table": "pgbus_celery_ids",
                "default_permissions": (),
                "indexes": [
                    models.Index(fields=["check_at"], name="pgbus_celery_ids_check"),
                    models.Index(fields=["check_at"], name="pgbus_celery_ids_revoked", condition=models.Q(job_id=0)),
                ],
            },
        ),
    ]
