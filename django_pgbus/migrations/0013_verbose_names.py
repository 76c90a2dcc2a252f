"""Reword verbose names, choice labels and permission labels. This migration runs no SQL."""

import django.contrib.postgres.fields
from django.db import migrations, models

import django_pgbus.storage.queues.models
from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0012_schedules"),
    ]

    operations = [
        migrations.SeparateDatabaseAndState(
            state_operations=[
                migrations.AlterModelOptions(
                    name="message",
                    options={
                        "default_permissions": ("view",),
                        "permissions": [
                            ("discard_job", "Can discard jobs"),
                            ("hand_back_job", "Can hand back jobs"),
                            ("run_job_now", "Can run jobs before they are due"),
                        ],
                        "verbose_name": "job",
                        "verbose_name_plural": "jobs",
                    },
                ),
                migrations.AlterModelOptions(
                    name="streamlog",
                    options={
                        "default_permissions": ("view",),
                        "permissions": [
                            ("rewind_group", "Can rewind consumer groups"),
                            ("pause_group", "Can pause and resume consumer groups"),
                            ("redrive_entry", "Can redrive failed entries"),
                            ("discard_entry", "Can discard failed entries"),
                            ("override_retention", "Can allow retention to drop unhandled entries"),
                        ],
                        "verbose_name": "stream",
                        "verbose_name_plural": "streams",
                    },
                ),
                migrations.AlterField(
                    model_name="batch",
                    name="created_at",
                    field=models.DateTimeField(
                        db_default=django_pgbus.storage.queues.models.ClockTimestamp(), verbose_name="created at"
                    ),
                ),
                migrations.AlterField(
                    model_name="blockedexecution",
                    name="semaphore",
                    field=models.TextField(null=True, verbose_name="concurrency key"),
                ),
                migrations.AlterField(
                    model_name="consumergroup",
                    name="keyed",
                    field=models.BooleanField(db_default=False, verbose_name="ordered by key"),
                ),
                migrations.AlterField(
                    model_name="consumergroup",
                    name="routes",
                    field=models.BooleanField(db_default=False, verbose_name="routes entries to queues"),
                ),
                migrations.AlterField(
                    model_name="cursor",
                    name="claimed",
                    field=models.BigIntegerField(db_default=0, verbose_name="claimed position"),
                ),
                migrations.AlterField(
                    model_name="cursor",
                    name="committed",
                    field=models.BigIntegerField(db_default=0, verbose_name="committed position"),
                ),
                migrations.AlterField(
                    model_name="deadletter",
                    name="died_at",
                    field=models.DateTimeField(
                        db_default=django_pgbus.storage.queues.models.ClockTimestamp(), verbose_name="failed at"
                    ),
                ),
                migrations.AlterField(
                    model_name="deadletter",
                    name="reason",
                    field=models.CharField(
                        choices=[("exhausted", "no attempts left"), ("gave_up", "failed without further retries")],
                        max_length=20,
                        verbose_name="reason",
                    ),
                ),
                migrations.AlterField(
                    model_name="delayed",
                    name="reason",
                    field=models.CharField(
                        choices=[
                            ("scheduled", "scheduled"),
                            ("retry", "waiting for its next attempt"),
                            ("snoozed", "snoozed"),
                            ("owned", "an earlier delivery may still be running"),
                        ],
                        db_default="scheduled",
                        max_length=20,
                        verbose_name="reason",
                    ),
                ),
                migrations.AlterField(
                    model_name="entryexception",
                    name="created_at",
                    field=models.DateTimeField(
                        db_default=django_pgbus.storage.queues.models.ClockTimestamp(), verbose_name="created at"
                    ),
                ),
                migrations.AlterField(
                    model_name="entryexception",
                    name="status",
                    field=models.CharField(
                        choices=[("ready", "waiting"), ("running", "running"), ("dead", "dead letter")],
                        db_default="ready",
                        max_length=10,
                        verbose_name="status",
                    ),
                ),
                migrations.AlterField(
                    model_name="message",
                    name="ready_at",
                    field=models.DateTimeField(
                        db_default=django_pgbus.storage.queues.models.ClockTimestamp(), verbose_name="ready since"
                    ),
                ),
                migrations.AlterField(
                    model_name="processedevent",
                    name="message_id",
                    field=models.BigIntegerField(verbose_name="job"),
                ),
                migrations.AlterField(
                    model_name="processedevent",
                    name="processed_at",
                    field=models.DateTimeField(
                        db_default=django_pgbus.storage.queues.models.ClockTimestamp(), verbose_name="last heartbeat"
                    ),
                ),
                migrations.AlterField(
                    model_name="rangelease",
                    name="high",
                    field=models.BigIntegerField(verbose_name="up to position"),
                ),
                migrations.AlterField(
                    model_name="rangelease",
                    name="low",
                    field=models.BigIntegerField(verbose_name="after position"),
                ),
                migrations.AlterField(
                    model_name="rangelease",
                    name="reclaims",
                    field=models.IntegerField(db_default=0, verbose_name="times reclaimed"),
                ),
                migrations.AlterField(
                    model_name="runcount",
                    name="bucket",
                    field=models.DateTimeField(verbose_name="period start"),
                ),
                migrations.AlterField(
                    model_name="runcount",
                    name="dead",
                    field=models.BigIntegerField(db_default=0, verbose_name="dead-lettered"),
                ),
                migrations.AlterField(
                    model_name="runcount",
                    name="event",
                    field=models.BooleanField(db_default=False, verbose_name="is an event handler"),
                ),
                migrations.AlterField(
                    model_name="runcount",
                    name="longest",
                    field=models.FloatField(db_default=0.0, verbose_name="longest run time in seconds"),
                ),
                migrations.AlterField(
                    model_name="runcount",
                    name="resolution",
                    field=models.CharField(
                        choices=[
                            ("raw", "not aggregated"),
                            ("minute", "1 minute"),
                            ("ten_minutes", "10 minutes"),
                            ("hour", "1 hour"),
                            ("total", "all time"),
                        ],
                        max_length=20,
                        verbose_name="resolution",
                    ),
                ),
                migrations.AlterField(
                    model_name="runcount",
                    name="run",
                    field=django.contrib.postgres.fields.ArrayField(
                        base_field=models.BigIntegerField(), verbose_name="run time histogram"
                    ),
                ),
                migrations.AlterField(
                    model_name="runcount",
                    name="run_seconds",
                    field=models.FloatField(db_default=0.0, verbose_name="total run time in seconds"),
                ),
                migrations.AlterField(
                    model_name="runcount",
                    name="wait",
                    field=django.contrib.postgres.fields.ArrayField(
                        base_field=models.BigIntegerField(), verbose_name="wait time histogram"
                    ),
                ),
                migrations.AlterField(
                    model_name="runcount",
                    name="wait_seconds",
                    field=models.FloatField(db_default=0.0, verbose_name="total wait time in seconds"),
                ),
                migrations.AlterField(
                    model_name="semaphore",
                    name="name",
                    field=models.TextField(db_default="", verbose_name="original key"),
                ),
                migrations.AlterField(
                    model_name="slot",
                    name="duration",
                    field=models.FloatField(verbose_name="lease duration in seconds"),
                ),
                migrations.AlterField(
                    model_name="slot",
                    name="ordinal",
                    field=models.IntegerField(verbose_name="slot number"),
                ),
                migrations.AlterField(
                    model_name="streamlog",
                    name="drops_unhandled",
                    field=models.BooleanField(db_default=False, verbose_name="retention drops unhandled entries"),
                ),
                migrations.AlterField(
                    model_name="streamlog",
                    name="retention",
                    field=models.DurationField(null=True, verbose_name="retention period"),
                ),
                migrations.AlterField(
                    model_name="uniquenesskey",
                    name="name",
                    field=models.TextField(db_default="", verbose_name="original key"),
                ),
                migrations.AlterField(
                    model_name="worker",
                    name="beat_at",
                    field=models.DateTimeField(
                        db_default=django_pgbus.storage.queues.models.ClockTimestamp(), verbose_name="last heartbeat"
                    ),
                ),
                migrations.AlterField(
                    model_name="worker",
                    name="lease",
                    field=models.DurationField(verbose_name="lease duration"),
                ),
                migrations.AlterField(
                    model_name="worker",
                    name="listening",
                    field=models.BooleanField(null=True, verbose_name="receives notifications"),
                ),
            ]
        )
    ]
