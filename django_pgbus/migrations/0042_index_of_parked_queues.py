"""Index the parked jobs by queue, so that they can be counted."""

from django.db import migrations, models
from django.db.models.functions import Length
from django.db.models.lookups import GreaterThan

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    # The index is built concurrently, so that jobs can be parked meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0041_tenants"),
    ]

    operations = [
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_blocked_queue",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_blocked_queue ON pgbus_blocked_executions (queue) "
                    "WHERE length(waits_for) > 0"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_blocked_queue"],
            state_operations=[
                migrations.AddIndex(
                    model_name="blockedexecution",
                    index=models.Index(
                        condition=models.Q(GreaterThan(Length("waits_for"), 0)),
                        fields=["queue"],
                        name="pgbus_blocked_queue",
                    ),
                ),
            ],
        ),
    ]
