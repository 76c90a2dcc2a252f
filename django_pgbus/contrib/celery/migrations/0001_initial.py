from django.db import migrations, models

from django_pgbus.migrations._base import FINISH_JOBS, JOBS, OnlineMigration, RollbackGuard


class Migration(OnlineMigration):
    initial = True
    dependencies = [("pgbus", "__first__")]

    rollback_guards = [
        RollbackGuard(
            JOBS,
            """constraints::jsonb -> 0 @> '["celery"]'""",
            "jobs or dead letters of Celery tasks",
            FINISH_JOBS,
            lock="pgbus_celery_ids",
        )
    ]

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
