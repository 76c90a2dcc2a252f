"""Index the ready and parked `keep_last` jobs by task and uniqueness key, so that a backlog of them can be merged."""

from typing import Any

from django.db import migrations, models
from django.db.models import F, Func, Q, Value
from django.db.models.functions import Cast, StrIndex
from django.db.models.lookups import GreaterThan

from django_pgbus.migrations._base import OnlineMigration

KEY = """split_part(split_part(constraints::text, '"unique": {"key": ', 2), ', "name": ', 1)"""
COLUMNS = f"hashtextextended({KEY}, hashtextextended(task, 0)), (id + 0)"
CONDITION = """strpos(constraints::text, '"unstarted_delivery": ') > 0 AND batch_id IS NULL"""


def _index(name: str, **conditions: Any) -> models.Index:
    text = Cast("constraints", models.TextField())
    from_key = Func(text, Value('"unique": {"key": '), 2, function="split_part", output_field=models.TextField())
    key = Func(from_key, Value(', "name": '), 1, function="split_part", output_field=models.TextField())
    seed = Func("task", 0, function="hashtextextended", output_field=models.BigIntegerField())
    task_and_key = Func(key, seed, function="hashtextextended", output_field=models.BigIntegerField())
    keeps_last = GreaterThan(StrIndex(text, Value('"unstarted_delivery": ')), 0)
    return models.Index(
        task_and_key, F("id") + 0, name=name, condition=Q(keeps_last, batch_id__isnull=True, **conditions)
    )


def _build(model: str, table: str, index: models.Index, condition: str) -> migrations.RunSQL:
    return migrations.RunSQL(
        sql=[
            # An interrupted build leaves an invalid index behind.
            f"DROP INDEX CONCURRENTLY IF EXISTS {index.name}",
            f"CREATE INDEX CONCURRENTLY {index.name} ON {table} ({COLUMNS}) WHERE {condition}",
        ],
        reverse_sql=[f"DROP INDEX IF EXISTS {index.name}"],
        state_operations=[migrations.AddIndex(model_name=model, index=index)],
    )


class Migration(OnlineMigration):
    # The indexes are built concurrently, so that jobs can run meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0045_index_of_parked_events"),
    ]

    operations = [
        _build("message", "pgbus_messages", _index("pgbus_messages_duplicates"), CONDITION),
        _build(
            "blockedexecution",
            "pgbus_blocked_executions",
            _index("pgbus_blocked_duplicates", due_at__isnull=True),
            f"{CONDITION} AND due_at IS NULL",
        ),
    ]
