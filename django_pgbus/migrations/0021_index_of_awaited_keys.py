"""Index the keys of parked jobs that are due."""

from django.db import migrations, models
from django.db.models.functions import Collate, Length
from django.db.models.lookups import GreaterThan

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    # The index is built concurrently, so that jobs can be parked meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0020_workflows"),
    ]

    operations = [
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_blocked_awaited",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_blocked_awaited ON pgbus_blocked_executions "
                    '(waits_for, (key COLLATE "C")) WHERE due_at IS NULL AND length(key) > 0'
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_blocked_awaited"],
            state_operations=[
                migrations.AddIndex(
                    model_name="blockedexecution",
                    index=models.Index(
                        models.F("waits_for"),
                        Collate("key", "C"),
                        condition=models.Q(due_at__isnull=True) & models.Q(GreaterThan(Length("key"), 0)),
                        name="pgbus_blocked_awaited",
                    ),
                ),
            ],
        ),
    ]
