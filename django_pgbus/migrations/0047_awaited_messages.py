"""Record which workflow messages have the default expiry, and index the steps that wait for a message."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    # The index is built concurrently, so that jobs can run meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0046_index_of_duplicates"),
    ]

    operations = [
        migrations.RunSQL(
            sql=["ALTER TABLE pgbus_workflow_messages ADD COLUMN IF NOT EXISTS has_default_expiry boolean"],
            reverse_sql=["ALTER TABLE pgbus_workflow_messages DROP COLUMN IF EXISTS has_default_expiry"],
            state_operations=[
                migrations.AddField(
                    model_name="workflowmessage", name="has_default_expiry", field=models.BooleanField(null=True)
                )
            ],
        ),
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_steps_receiving",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_steps_receiving ON pgbus_steps (key, started_at) "
                    "WHERE kind = 'receive' AND state = 'waiting'"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_steps_receiving"],
            state_operations=[
                migrations.AddIndex(
                    model_name="storedstep",
                    index=models.Index(
                        fields=["key", "started_at"],
                        name="pgbus_steps_receiving",
                        condition=models.Q(kind="receive", state="waiting"),
                    ),
                )
            ],
        ),
    ]
