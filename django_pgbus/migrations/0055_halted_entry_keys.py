"""Let the dead letter of a stream entry halt its key. Those that are already stored halt nothing."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField


def add_index(index: models.Index, definition: str) -> migrations.RunSQL:
    """Return the operation that builds an index concurrently, so that consumers keep running. It can be repeated."""
    return migrations.RunSQL(
        sql=[
            # An interrupted build leaves an invalid index behind.
            f"DROP INDEX CONCURRENTLY IF EXISTS {index.name}",
            f"CREATE INDEX CONCURRENTLY {index.name} ON pgbus_stream_exceptions {definition}",
        ],
        reverse_sql=[f"DROP INDEX IF EXISTS {index.name}"],
        state_operations=[migrations.AddIndex(model_name="entryexception", index=index)],
    )


class Migration(OnlineMigration):
    atomic = False

    dependencies = [
        ("pgbus", "0054_topic_of_claims"),
    ]

    operations = [
        RepeatableAddField(model_name="entryexception", name="halts_key", field=models.BooleanField(db_default=False)),
        add_index(
            models.Index(
                fields=["group", "key", "position"],
                name="pgbus_stream_exceptions_order",
                condition=models.Q(key__isnull=False) & (~models.Q(status="dead") | models.Q(halts_key=True)),
            ),
            "(group_id, key, position) WHERE key IS NOT NULL AND (NOT (status = 'dead') OR halts_key)",
        ),
        add_index(
            models.Index(
                fields=["group", "position"],
                name="pgbus_stream_exceptions_halts",
                condition=models.Q(status="dead", halts_key=True),
            ),
            "(group_id, position) WHERE halts_key AND status = 'dead'",
        ),
    ]
