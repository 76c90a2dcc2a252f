"""Add the tables of inboxes. No existing table is changed."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration
from django_pgbus.storage.queues.models import ClockTimestamp


class Migration(OnlineMigration):
    dependencies = [("pgbus", "0022_group_backoff")]

    operations = [
        migrations.CreateModel(
            name="ReceivedMessage",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "inbox", "message_id", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("inbox", models.TextField(db_collation="C")),
                ("message_id", models.TextField(db_collation="C")),
                ("received_at", models.DateTimeField(db_default=ClockTimestamp())),
            ],
            options={
                "db_table": "pgbus_inbox_messages",
                "default_permissions": (),
                "indexes": [models.Index(fields=["received_at"], name="pgbus_inbox_messages_age")],
            },
        ),
        migrations.CreateModel(
            name="InboxState",
            fields=[
                ("name", models.TextField(primary_key=True, serialize=False)),
                ("identity", models.UUIDField(null=True)),
                ("updated_at", models.DateTimeField(db_default=ClockTimestamp(), null=True)),
                ("contacted_at", models.DateTimeField(null=True)),
                ("received_at", models.DateTimeField(null=True)),
                ("error", models.TextField(db_default="")),
                ("failing_since", models.DateTimeField(null=True)),
                ("accepted", models.BigIntegerField(db_default=0)),
                ("duplicates", models.BigIntegerField(db_default=0)),
                ("rejected", models.BigIntegerField(db_default=0)),
                ("dead_lettered", models.BigIntegerField(db_default=0)),
                ("dropped", models.BigIntegerField(db_default=0)),
                ("dropped_at", models.DateTimeField(null=True)),
                ("status", models.JSONField(default=dict)),
            ],
            options={
                "verbose_name": "broker",
                "verbose_name_plural": "brokers",
                "db_table": "pgbus_inboxes",
                "default_permissions": ("view",),
            },
        ),
    ]
