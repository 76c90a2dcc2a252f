"""Record what each release of the project's code declares, and which release each worker runs."""

from django.db import models

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField, RepeatableCreateModel
from django_pgbus.storage.queues.models import ClockTimestamp


class Migration(OnlineMigration):
    atomic = False  # Lock one table at a time.

    dependencies = [
        ("pgbus", "0035_movable_streams"),
    ]

    operations = [
        RepeatableCreateModel(
            name="Unbinding",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "handler", "pattern", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("handler", models.TextField()),
                ("pattern", models.CharField(max_length=255)),
            ],
            options={"db_table": "pgbus_unbindings", "default_permissions": ()},
        ),
        RepeatableCreateModel(
            name="Release",
            fields=[
                ("fingerprint", models.CharField(max_length=32, primary_key=True, serialize=False)),
                ("core", models.CharField(max_length=32)),
                ("apps", models.JSONField()),
                ("declarations", models.JSONField()),
                ("first_seen_at", models.DateTimeField(db_default=ClockTimestamp())),
                ("deployed_at", models.DateTimeField(db_default=ClockTimestamp())),
                ("migrated_at", models.DateTimeField(null=True)),
                ("worked_at", models.DateTimeField(null=True)),
            ],
            options={"db_table": "pgbus_releases", "default_permissions": ()},
        ),
        RepeatableAddField(
            model_name="consumergroup", name="awaited_at", field=models.DateTimeField(editable=False, null=True)
        ),
        RepeatableAddField(
            model_name="worker", name="release", field=models.CharField(editable=False, max_length=32, null=True)
        ),
    ]
