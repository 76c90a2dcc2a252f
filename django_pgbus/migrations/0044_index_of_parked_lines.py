"""Index the jobs that wait for a slot or a uniqueness key by queue, so that those of a paused queue need not be read."""

from django.db import migrations, models
from django.db.models.functions import Length
from django.db.models.lookups import GreaterThan

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    # The index is built concurrently, so that jobs can be parked meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0043_failure_tasks"),
    ]

    operations = [
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_blocked_line_by_queue",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_blocked_line_by_queue ON pgbus_blocked_executions "
                    "(waits_for, key, queue, priority DESC, id) "
                    "WHERE due_at IS NULL AND waits_for IN ('semaphore', 'key') AND length(queue) > 0"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_blocked_line_by_queue"],
            state_operations=[
                migrations.AddIndex(
                    model_name="blockedexecution",
                    index=models.Index(
                        models.F("waits_for"),
                        models.F("key"),
                        models.F("queue"),
                        models.F("priority").desc(),
                        models.F("id"),
                        name="pgbus_blocked_line_by_queue",
                        condition=models.Q(waits_for__in=["semaphore", "key"], due_at__isnull=True)
                        & models.Q(GreaterThan(Length("queue"), 0)),
                    ),
                ),
            ],
        ),
    ]
