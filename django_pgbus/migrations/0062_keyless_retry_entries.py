"""Index the retry entries without a key, so that a search for them does not read those that wait behind a key."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration

INDEX = models.Index(
    fields=["group", "position"],
    name="pgbus_stream_exceptions_no_key",
    condition=models.Q(key__isnull=True) & ~models.Q(status="dead"),
)


class Migration(OnlineMigration):
    atomic = False

    dependencies = [
        ("pgbus", "0061_drop_old_indexes"),
    ]

    operations = [
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                f"DROP INDEX CONCURRENTLY IF EXISTS {INDEX.name}",
                (
                    f"CREATE INDEX CONCURRENTLY {INDEX.name} ON pgbus_stream_exceptions (group_id, position) "
                    "WHERE key IS NULL AND NOT (status = 'dead')"
                ),
            ],
            reverse_sql=[f"DROP INDEX IF EXISTS {INDEX.name}"],
            state_operations=[migrations.AddIndex(model_name="entryexception", index=INDEX)],
        ),
    ]
