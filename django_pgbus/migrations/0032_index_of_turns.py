"""Index the jobs that are parked for the rules of later features."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    # The index is built concurrently, so that jobs can be parked meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0031_ordered_jobs"),
    ]

    operations = [
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_blocked_turns",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_blocked_turns "
                    "ON pgbus_blocked_executions (waits_for, key, queue, parked_at, id) "
                    "WHERE NOT (waits_for IN ('semaphore', 'key', 'rate', 'feature'))"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_blocked_turns"],
            state_operations=[
                migrations.AddIndex(
                    model_name="blockedexecution",
                    index=models.Index(
                        condition=models.Q(("waits_for__in", ["semaphore", "key", "rate", "feature"]), _negated=True),
                        fields=["waits_for", "key", "queue", "parked_at", "id"],
                        name="pgbus_blocked_turns",
                    ),
                ),
            ],
        ),
    ]
