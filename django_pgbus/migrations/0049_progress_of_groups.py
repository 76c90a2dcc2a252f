"""Record when consumer groups last made progress. The columns are nullable, so no table is rewritten."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


def add_timestamp(model: str, table: str, name: str, *, editable: bool = True) -> migrations.RunSQL:
    """Return an operation that adds a column, and can be repeated after a failure."""
    return migrations.RunSQL(
        sql=[f"ALTER TABLE {table} ADD COLUMN IF NOT EXISTS {name} timestamptz"],
        reverse_sql=[f"ALTER TABLE {table} DROP COLUMN IF EXISTS {name}"],
        state_operations=[
            migrations.AddField(model_name=model, name=name, field=models.DateTimeField(null=True, editable=editable))
        ],
    )


class Migration(OnlineMigration):
    # Workers use these tables together, so only one is locked at a time.
    atomic = False

    dependencies = [
        ("pgbus", "0048_entries_permission"),
    ]

    operations = [
        add_timestamp("consumergroup", "pgbus_stream_groups", "resumed_at", editable=False),
        add_timestamp("cursor", "pgbus_stream_cursors", "advanced_at"),
        add_timestamp("rangelease", "pgbus_stream_leases", "advanced_at"),
        add_timestamp("entryexception", "pgbus_stream_exceptions", "advanced_at"),
    ]
