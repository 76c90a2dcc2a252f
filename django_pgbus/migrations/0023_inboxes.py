"""Add the tables of inboxes. No existing table is changed."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration, RollbackGuard
from django_pgbus.queues.models import ClockTimestamp

# The streams whose relay is behind or has failed entries. A stream of remote jobs has no group until a worker has started.
UNSENT = """(
    SELECT log.name
    FROM pgbus_streams AS log
    LEFT JOIN pgbus_stream_groups AS relay ON relay.stream_id = log.id AND right(relay.handler, 8) = '.relay()'
    LEFT JOIN pgbus_stream_cursors AS progress ON progress.group_id = relay.id
    WHERE (relay.id IS NOT NULL OR starts_with(log.name || '.', 'pgbus.remote.'))
      AND (
          coalesce(progress.committed, 0) < pg_sequence_last_value(to_regclass('pgbus_stream_' || log.id || '_position'))
          OR EXISTS (SELECT FROM pgbus_stream_exceptions WHERE group_id = relay.id)
      )
) AS unsent"""


class Migration(OnlineMigration):
    dependencies = [("pgbus", "0022_group_backoff")]

    rollback_guards = [
        RollbackGuard(
            UNSENT,
            "true",
            "streams with entries that a relay has not sent",
            "Let a worker send them, and redrive or discard the relay's dead letters.",
            label="name",
        ),
        RollbackGuard(
            "pgbus_inbox_messages",
            "true",
            "ids of messages that an inbox has received",
            "Without them, a message that is delivered again after the next upgrade runs twice. To accept that, empty pgbus_inbox_messages.",
            label="inbox",
        ),
    ]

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
