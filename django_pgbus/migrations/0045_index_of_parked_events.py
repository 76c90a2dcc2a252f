"""Index the parked jobs of event handlers by event, so that the purge of event claims can look them up."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    # The index is built concurrently, so that jobs can be parked meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0044_index_of_parked_lines"),
    ]

    operations = [
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_blocked_event",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_blocked_event ON pgbus_blocked_executions (event_id, id) "
                    "WHERE event_id IS NOT NULL"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_blocked_event"],
            state_operations=[
                migrations.AddIndex(
                    model_name="blockedexecution",
                    index=models.Index(
                        condition=models.Q(event_id__isnull=False),
                        fields=["event_id", "id"],
                        name="pgbus_blocked_event",
                    ),
                ),
            ],
        ),
    ]
