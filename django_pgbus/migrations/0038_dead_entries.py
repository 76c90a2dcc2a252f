"""Index the age of the dead letters of streams, so that their purge reads only those that have expired."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    # The index is built concurrently, so that consumers keep running. The step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0037_breakers_and_replays"),
    ]

    operations = [
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_stream_exceptions_dead",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_stream_exceptions_dead ON pgbus_stream_exceptions (failed_at) "
                    "WHERE status = 'dead' AND failed_at IS NOT NULL"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_stream_exceptions_dead"],
            state_operations=[
                migrations.AddIndex(
                    model_name="entryexception",
                    index=models.Index(
                        condition=models.Q(("status", "dead"), ("failed_at__isnull", False)),
                        fields=["failed_at"],
                        name="pgbus_stream_exceptions_dead",
                    ),
                ),
            ],
        ),
    ]
