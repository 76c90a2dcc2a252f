"""Drop the indexes that only processes of 0.10.1 used."""

from importlib import import_module
from typing import Any

from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration

FAILURE_TASKS = import_module("django_pgbus.migrations.0043_failure_tasks")
DUPLICATES = import_module("django_pgbus.migrations.0046_index_of_duplicates")

HAS_FAILURE_FLAG = f"outcome = 'discarded' AND note IN ('', 'expired') AND {FAILURE_TASKS.HAS_FLAG}"
# Later releases leave the flag in the archive. After a rollback to 0.10.1, a sweep would enqueue these tasks again.
CLEAR_FAILURE_FLAGS = f"""
    UPDATE pgbus_archive
    SET constraints = replace(constraints::text, '"on_failure_pending": true', '"on_failure_pending": false')::json
    WHERE {HAS_FAILURE_FLAG}
"""  # noqa: S608


class DropIndex(migrations.RunSQL):
    """Drop an index, or build it again. Both are concurrent, and can be repeated."""

    def __init__(self, removal: migrations.RemoveIndex | migrations.RemoveConstraint, definition: str) -> None:
        kind = "UNIQUE INDEX" if isinstance(removal, migrations.RemoveConstraint) else "INDEX"
        drop = f"DROP INDEX CONCURRENTLY IF EXISTS {removal.name}"
        # An interrupted build leaves an invalid index behind.
        self.build = [drop, f"CREATE {kind} CONCURRENTLY {removal.name} ON {definition}"]
        super().__init__(sql=[drop], reverse_sql=self.build, state_operations=[removal])

    def database_backwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        # A test may reverse the migrations inside its transaction, where nothing can be built concurrently.
        in_transaction = schema_editor.connection.in_atomic_block and not schema_editor.collect_sql
        build = [statement.replace(" CONCURRENTLY", "") for statement in self.build] if in_transaction else self.build
        migrations.RunSQL(build).database_forwards(app_label, schema_editor, from_state, to_state)


class Migration(OnlineMigration):
    atomic = False

    dependencies = [
        ("pgbus", "0060_enqueue_functions"),
    ]

    operations = [
        DropIndex(
            migrations.RemoveIndex("message", "pgbus_messages_duplicates"),
            f"pgbus_messages ({DUPLICATES.COLUMNS}) WHERE {DUPLICATES.CONDITION}",
        ),
        DropIndex(
            migrations.RemoveIndex("blockedexecution", "pgbus_blocked_duplicates"),
            f"pgbus_blocked_executions ({DUPLICATES.COLUMNS}) WHERE {DUPLICATES.CONDITION} AND due_at IS NULL",
        ),
        DropIndex(
            migrations.RemoveConstraint("delayed", "pgbus_delayed_debounce"),
            "pgbus_delayed (debounce_key) WHERE debounce_key IS NOT NULL",
        ),
        # A rollback runs this after it has built the next index, which finds the rows.
        migrations.RunSQL(sql=migrations.RunSQL.noop, reverse_sql=[CLEAR_FAILURE_FLAGS]),
        DropIndex(
            migrations.RemoveIndex("archived", "pgbus_archive_on_failure"),
            f"pgbus_archive (id) WHERE {HAS_FAILURE_FLAG}",
        ),
        DropIndex(
            migrations.RemoveIndex("entryexception", "pgbus_stream_exceptions_key"),
            "pgbus_stream_exceptions (group_id, key, position) WHERE key IS NOT NULL AND NOT (status = 'dead')",
        ),
    ]
