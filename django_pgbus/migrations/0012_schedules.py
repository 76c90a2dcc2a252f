"""Add the tables of schedules."""

from django.db import migrations, models

import django_pgbus.storage.queues.models
from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0011_functions_for_runtime_roles"),
    ]

    operations = [
        migrations.CreateModel(
            name="ScheduleVersion",
            fields=[
                ("fingerprint", models.CharField(max_length=32, primary_key=True, serialize=False)),
                ("first_seen_at", models.DateTimeField(db_default=django_pgbus.storage.queues.models.ClockTimestamp())),
                ("expires_at", models.DateTimeField()),
            ],
            options={
                "db_table": "pgbus_schedule_versions",
                "default_permissions": (),
            },
        ),
        migrations.CreateModel(
            name="Schedule",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("name", models.CharField(max_length=200, verbose_name="name")),
                ("task", models.TextField(verbose_name="task")),
                ("payload", models.TextField(verbose_name="arguments")),
                ("backend", models.TextField(null=True, verbose_name="backend")),
                ("queue", models.CharField(max_length=200, null=True, verbose_name="queue")),
                ("priority", models.SmallIntegerField(null=True, verbose_name="priority")),
                ("cron", models.TextField(null=True, verbose_name="cron expression")),
                ("every", models.DurationField(null=True, verbose_name="interval")),
                ("timezone", models.TextField(verbose_name="time zone")),
                ("missed", models.TextField(db_default="latest", verbose_name="missed slots")),
                ("max_missed", models.IntegerField(db_default=100, verbose_name="maximum number of missed slots")),
                ("overlap", models.TextField(db_default="allow", verbose_name="overlap")),
                ("declared_by", models.JSONField(null=True)),
                ("removed_at", models.DateTimeField(null=True, verbose_name="removed from the code at")),
                ("paused_at", models.DateTimeField(null=True, verbose_name="paused at")),
                ("paused_by", models.TextField(db_default="", verbose_name="paused by")),
                ("next_slot", models.DateTimeField(verbose_name="next run")),
                ("due_at", models.DateTimeField()),
                ("last_slot", models.DateTimeField(null=True, verbose_name="last run")),
                ("last_job_id", models.BigIntegerField(null=True, verbose_name="last job")),
                ("last_enqueued_at", models.DateTimeField(null=True)),
                ("skips", models.JSONField(null=True)),
                ("error", models.TextField(db_default="", verbose_name="error")),
                ("error_at", models.DateTimeField(null=True)),
                (
                    "created_at",
                    models.DateTimeField(
                        db_default=django_pgbus.storage.queues.models.ClockTimestamp(), verbose_name="created at"
                    ),
                ),
            ],
            options={
                "verbose_name": "schedule",
                "verbose_name_plural": "schedules",
                "db_table": "pgbus_schedules",
                "permissions": [
                    ("pause_schedule", "Can pause and resume schedules"),
                    ("run_schedule", "Can run schedules now"),
                ],
                "indexes": [
                    models.Index(
                        condition=models.Q(("paused_at__isnull", True), ("removed_at__isnull", True)),
                        fields=["due_at"],
                        name="pgbus_schedules_due",
                    ),
                    models.Index(
                        condition=models.Q(("declared_by__isnull", False)),
                        fields=["id"],
                        name="pgbus_schedules_in_code",
                    ),
                ],
                "constraints": [
                    models.UniqueConstraint(fields=("name",), name="pgbus_schedules_name"),
                    models.CheckConstraint(
                        condition=models.Q(
                            models.Q(("cron__isnull", True), ("every__isnull", False)),
                            models.Q(("cron__isnull", False), ("every__isnull", True)),
                            _connector="OR",
                        ),
                        name="pgbus_schedules_one_timing",
                    ),
                ],
            },
        ),
    ]
