"""Add the table for the logs of jobs, and the permissions to view a log and to run a job again."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0039_append_function"),
    ]

    operations = [
        migrations.CreateModel(
            name="StoredLog",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "job_id", "delivery", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("job_id", models.BigIntegerField()),
                ("delivery", models.IntegerField()),
                ("attempt", models.IntegerField()),
                ("head", models.TextField()),
                ("cut", models.BigIntegerField()),
                ("tail", models.TextField()),
                ("updated_at", models.DateTimeField()),
                ("check_at", models.DateTimeField()),
            ],
            options={
                "db_table": "pgbus_job_logs",
                "default_permissions": (),
                "indexes": [models.Index(fields=["check_at"], name="pgbus_job_logs_check")],
            },
        ),
        migrations.AlterModelOptions(
            name="message",
            options={
                "default_permissions": ("view",),
                "permissions": [
                    ("discard_job", "Can cancel jobs"),
                    ("hand_back_job", "Can requeue jobs"),
                    ("run_job_now", "Can run jobs before they are due"),
                    ("force_cancel_job", "Can force running jobs to stop"),
                    ("send_message", "Can send messages to workflows"),
                    ("enqueue_task", "Can enqueue tasks by hand"),
                    ("view_job_log", "Can view the logs of jobs"),
                    ("rerun_job", "Can run finished jobs again"),
                ],
                "verbose_name": "job",
                "verbose_name_plural": "jobs",
            },
        ),
    ]
