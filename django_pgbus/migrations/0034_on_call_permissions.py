"""Add the permissions to force-cancel a job, send a message and enqueue a task. No table changes."""

from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0033_breakers"),
    ]

    operations = [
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
                ],
                "verbose_name": "job",
                "verbose_name_plural": "jobs",
            },
        ),
    ]
