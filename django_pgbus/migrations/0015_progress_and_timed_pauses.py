"""Add the table for the progress of jobs, and the columns for timed pauses. No table is rewritten."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [("pgbus", "0014_interrupt_requested")]

    operations = [
        migrations.CreateModel(
            name="StoredProgress",
            fields=[
                ("job_id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("delivery", models.IntegerField()),
                ("done", models.BigIntegerField()),
                ("total", models.BigIntegerField()),
                ("message", models.TextField()),
                ("updated_at", models.DateTimeField()),
                ("check_at", models.DateTimeField()),
            ],
            options={
                "db_table": "pgbus_progress",
                "default_permissions": (),
                "indexes": [models.Index(fields=["check_at"], name="pgbus_progress_check")],
            },
        ),
        migrations.AddField(model_name="queuestate", name="timed_pause_at", field=models.DateTimeField(null=True)),
        migrations.AddField(model_name="queuestate", name="paused_until", field=models.DateTimeField(null=True)),
    ]
