"""Index the deadline of jobs that wait for a rate limit."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    # The index is built concurrently, so that jobs can be parked meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0018_rate_limits"),
    ]

    operations = [
        migrations.RunSQL(
            sql=["ALTER TABLE pgbus_blocked_executions ADD COLUMN IF NOT EXISTS deadline double precision"],
            reverse_sql=["ALTER TABLE pgbus_blocked_executions DROP COLUMN IF EXISTS deadline"],
            state_operations=[
                migrations.AddField(
                    model_name="blockedexecution",
                    name="deadline",
                    field=models.FloatField(editable=False, null=True),
                ),
            ],
        ),
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_blocked_deadline",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_blocked_deadline ON pgbus_blocked_executions (deadline) "
                    "WHERE deadline IS NOT NULL"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_blocked_deadline"],
            state_operations=[
                migrations.AddIndex(
                    model_name="blockedexecution",
                    index=models.Index(
                        condition=models.Q(("deadline__isnull", False)),
                        fields=["deadline"],
                        name="pgbus_blocked_deadline",
                    ),
                ),
            ],
        ),
    ]
