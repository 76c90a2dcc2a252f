"""Add the column for the types of a return value. It is nullable and has no default, so the table is not rewritten."""

from django.db import migrations

import django_pgbus.storage.queues.models
from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0015_progress_and_timed_pauses"),
    ]

    operations = [
        migrations.AddField(
            model_name="archived",
            name="result_types",
            field=django_pgbus.storage.queues.models.JsonDocument(null=True, verbose_name="result types"),
        ),
    ]
