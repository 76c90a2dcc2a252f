"""Index the retry entries without a key, and the keys by when they are due, so that a search reads no other entries."""

from django.db import migrations, models
from django.db.models.lookups import IsNull

from django_pgbus.migrations._base import OnlineMigration

INDEX = models.Index(
    fields=["group", "position"],
    name="pgbus_stream_exceptions_no_key",
    condition=models.Q(key__isnull=True) & ~models.Q(status="dead"),
)

CLAIMABLE_AT = models.Case(
    models.When(status="ready", then="due_at"),
    models.When(status="running", then="until"),
)
CLAIMABLE_AT_SQL = "CASE WHEN status = 'ready' THEN due_at WHEN status = 'running' THEN until END"
KEYS_INDEX = models.Index(
    "group",
    "key",
    CLAIMABLE_AT,
    name="pgbus_stream_exceptions_keys",
    condition=models.Q(IsNull(CLAIMABLE_AT, False), key__isnull=False),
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
        migrations.RunSQL(
            sql=[
                f"DROP INDEX CONCURRENTLY IF EXISTS {KEYS_INDEX.name}",
                (
                    f"CREATE INDEX CONCURRENTLY {KEYS_INDEX.name} "
                    f"ON pgbus_stream_exceptions (group_id, key, ({CLAIMABLE_AT_SQL})) "
                    f"WHERE {CLAIMABLE_AT_SQL} IS NOT NULL AND key IS NOT NULL"
                ),
            ],
            reverse_sql=[f"DROP INDEX IF EXISTS {KEYS_INDEX.name}"],
            state_operations=[migrations.AddIndex(model_name="entryexception", index=KEYS_INDEX)],
        ),
    ]
