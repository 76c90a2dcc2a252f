"""Record the slots that a schedule has fired, and the jobs of schedules with overlap="skip"."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0024_required_features"),
    ]

    operations = [
        migrations.CreateModel(
            name="ScheduleJob",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "schedule_id", "job_id", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("schedule_id", models.BigIntegerField()),
                ("job_id", models.BigIntegerField()),
                ("started_ids", models.TextField(null=True)),
            ],
            options={
                "db_table": "pgbus_schedule_jobs",
                "default_permissions": (),
                "indexes": [models.Index(fields=["job_id"], name="pgbus_schedule_jobs_job")],
            },
        ),
        migrations.AddField(
            model_name="schedule",
            name="history",
            field=models.JSONField(editable=False, null=True),
        ),
    ]
