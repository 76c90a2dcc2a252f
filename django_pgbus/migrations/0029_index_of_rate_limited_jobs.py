"""Index the jobs that wait for a rate limit by key and queue."""

from django.db import migrations, models
from django.db.models.functions import Length
from django.db.models.lookups import GreaterThan

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    # The index is built concurrently, so that jobs can be parked meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0028_archive_function"),
    ]

    operations = [
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_blocked_rates",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_blocked_rates ON pgbus_blocked_executions "
                    "(key, queue, priority DESC, id) WHERE due_at IS NULL AND waits_for = 'rate' AND length(queue) > 0"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_blocked_rates"],
            state_operations=[
                migrations.AddIndex(
                    model_name="blockedexecution",
                    index=models.Index(
                        models.F("key"),
                        models.F("queue"),
                        models.OrderBy(models.F("priority"), descending=True),
                        models.F("id"),
                        condition=models.Q(waits_for="rate", due_at__isnull=True)
                        & models.Q(GreaterThan(Length("queue"), 0)),
                        name="pgbus_blocked_rates",
                    ),
                ),
            ],
        ),
    ]
