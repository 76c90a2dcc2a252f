"""Store the jobs that workflows register with on_cancel()."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0025_schedule_jobs"),
    ]

    operations = [
        migrations.CreateModel(
            name="Compensation",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "job_id", "name", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("job_id", models.BigIntegerField()),
                ("name", models.CharField(max_length=255)),
                ("task", models.TextField()),
                ("queue", models.TextField()),
                ("priority", models.SmallIntegerField()),
                ("backend", models.TextField()),
                ("payload", models.TextField()),
                ("constraints", models.TextField(null=True)),
                ("due_at", models.DateTimeField(null=True)),
                ("due_in", models.DurationField(null=True)),
                ("is_dead", models.BooleanField(db_default=False)),
            ],
            options={
                "db_table": "pgbus_compensations",
                "default_permissions": (),
            },
        ),
    ]
