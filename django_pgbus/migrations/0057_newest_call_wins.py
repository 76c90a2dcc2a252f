"""Index the jobs of `debounce` and `keep_last` keys in every state, and let a dead letter name the job that superseded it."""

from django.db import migrations, models
from django.db.models import F, Func, Q

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField

IS_DEBOUNCED = """strpos(constraints::text, '"debounce": {"key": ') > 0"""
HAS_RULE = f"""({IS_DEBOUNCED} OR strpos(constraints::text, '"unstarted_delivery": ') > 0)"""
KEY = f"""hashtextextended(
    split_part(split_part(
        constraints::text, CASE WHEN {IS_DEBOUNCED} THEN '"debounce": {{"key": ' ELSE '"unique": {{"key": ' END, 2
    ), ', "name": ', 1),
    hashtextextended(CASE WHEN {IS_DEBOUNCED} THEN '' ELSE task END, 0)
)"""

# A rollback runs the next three statements, because workers of 0.10.1 would leave these jobs parked. They promote a job that
# waits for a uniqueness key once nothing holds that key.
WAIT_FOR_KEY_INSTEAD = "UPDATE pgbus_blocked_executions SET waits_for = 'key' WHERE waits_for = 'older_job'"
NOT_WAITING_FOR_FEATURE = """
    UPDATE pgbus_blocked_executions SET waits_for = 'key', key = 'pgbus-debounce:' || id
    WHERE waits_for = 'feature' AND key ~ ': (.*,)?debounce(,.*)?$'
"""
# Removes "debounce" from the required features, and the list itself if it is then empty. Each unmerged call then runs once.
WITHOUT_FEATURE = r"""
    UPDATE {table}
    SET constraints = regexp_replace(
        regexp_replace(constraints::text, '"debounce", |, "debounce"(?=[]])|"debounce"(?=[]])', ''),
        '^[[][[][]], (.*)[]]$', '\1'
    )::json
    WHERE constraints::text ~ '^[[][[][^]]*"debounce"'
"""
TABLES = ("pgbus_messages", "pgbus_delayed", "pgbus_blocked_executions", "pgbus_dead_letters")


def _build(model: str, table: str, name: str, condition: str = "", *conditions: Q) -> migrations.RunSQL:
    key = Func(template=KEY, output_field=models.BigIntegerField())
    has_rule = Func(template=HAS_RULE, output_field=models.BooleanField())
    index = models.Index(key, F("id") + 0, name=name, condition=Q(has_rule, *conditions))
    return migrations.RunSQL(
        sql=[
            # An interrupted build leaves an invalid index behind.
            f"DROP INDEX CONCURRENTLY IF EXISTS {name}",
            f"CREATE INDEX CONCURRENTLY {name} ON {table} ({KEY}, (id + 0)) WHERE {HAS_RULE}{condition}",
        ],
        reverse_sql=[f"DROP INDEX IF EXISTS {name}"],
        state_operations=[migrations.AddIndex(model_name=model, index=index)],
    )


class Migration(OnlineMigration):
    # The indexes are built concurrently, so that jobs can run meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0056_removed_retention"),
    ]

    operations = [
        RepeatableAddField(
            model_name="deadletter",
            name="superseded_by",
            field=models.BigIntegerField(editable=False, null=True),
        ),
        _build("message", "pgbus_messages", "pgbus_messages_newest"),
        _build(
            "delayed",
            "pgbus_delayed",
            "pgbus_delayed_newest",
            " AND NOT (reason = 'scheduled')",
            ~Q(reason="scheduled"),
        ),
        _build("blockedexecution", "pgbus_blocked_executions", "pgbus_blocked_newest"),
        _build(
            "deadletter",
            "pgbus_dead_letters",
            "pgbus_dead_letters_newest",
            " AND superseded_by IS NULL",
            Q(superseded_by__isnull=True),
        ),
        migrations.RunSQL(migrations.RunSQL.noop, [WAIT_FOR_KEY_INSTEAD, NOT_WAITING_FOR_FEATURE]),
        *(migrations.RunSQL(migrations.RunSQL.noop, [WITHOUT_FEATURE.format(table=table)]) for table in TABLES),
    ]
