"""The checks of `pgbus_doctor` that compare the database schema with the pgbus models and migrations."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from django.apps import apps
from django.core import checks
from django.db import connections, models
from django.db.migrations.loader import MigrationLoader

from django_pgbus.conf import database
from django_pgbus.limits import admission_sql
from django_pgbus.operations.doctor import schema_sql
from django_pgbus.operations.doctor.indexes import invalid_indexes, missing_indexes
from django_pgbus.operations.doctor.project import APP_LABEL, from_system_checks
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade

FOREIGN_KEY_KIND: Final = "f"


class Trigger(NamedTuple):
    """Where to look for a trigger, and which migration the remedy names if it is missing."""

    table: str
    migration: str


# The check constraints (by table), triggers and functions that migrations create with raw SQL, so no model declares them.
# A test compares these lists with the migrations.
RAW_SQL_CHECKS: Final = {"pgbus_subscriptions": ("pgbus_subscriptions_regex",)}
TRIGGERS: Final = {
    "pgbus_check_features": Trigger(table="pgbus_messages", migration="0024"),
    "pgbus_end_concurrent_waits": Trigger(table="pgbus_workflow_waits", migration="0027"),
    "pgbus_keep_ordered_slot": Trigger(table="pgbus_semaphore_slots", migration="0031"),
    "pgbus_mark_tenant_schedule": Trigger(table="pgbus_schedules", migration="0069"),
}
# Each of these has a second function whose name ends in "_in".
STREAM_FUNCTIONS: Final = ("create_log", "attach_partition", "detach_partition", "drop_partition", "append")
FUNCTIONS: Final = (
    "pgbus_take_transaction_id",
    *TRIGGERS,  # A trigger's function has the trigger's name.
    "pgbus_archive_success",
    *admission_sql.FUNCTIONS,
    *(f"pgbus_{name}{suffix}" for name in STREAM_FUNCTIONS for suffix in ("", "_in")),
)


def migrations() -> Findings:
    """Check that PostgreSQL is new enough and that the applied migrations match the installed version of pgbus."""
    messages = checks.run_checks(tags=[checks.Tags.database], databases=[database()])
    ok_text = "the PostgreSQL version is supported and all migrations are applied"
    yield from from_system_checks("schema", messages, ok_text)

    loader = MigrationLoader(connection=None, ignore_no_migrations=True)
    names_on_disk = {name for app, name in loader.disk_migrations if app == APP_LABEL}
    # A migration that is applied but has no file here comes from a newer version of pgbus.
    unknown_names = sorted(row.name for row in schema_sql.APPLIED.rows() if row.name not in names_on_disk)
    if unknown_names:
        yield Finding(
            Grade.WARN,
            "schema",
            f"the database has migrations that this code does not know: {', '.join(unknown_names)}",
            "Upgrade this installation to the version of pgbus that added these migrations.",
            where=unknown_names[0],
        )


def tables() -> Findings:
    """Check that every table, column, index, constraint and function exists and is valid."""
    pgbus_models = list(apps.get_app_config(APP_LABEL).get_models())
    table_names = [model._meta.db_table for model in pgbus_models]
    columns = _read_columns(table_names)
    indexes = schema_sql.INDEXES.rows()
    constraints = schema_sql.CONSTRAINTS.rows(tables=table_names)
    editor = sql_writing_editor()

    # A missing table gets one finding, and none for its columns, indexes and constraints.
    remedy = f"Run `manage.py migrate {APP_LABEL}`."
    findings = [_missing("table", name, remedy) for name in table_names if name not in columns]
    models_with_table = [model for model in pgbus_models if model._meta.db_table in columns]

    for model in models_with_table:
        findings += _missing_columns(model, columns[model._meta.db_table])
    for model in models_with_table:
        findings += missing_indexes(model, indexes, editor)
    for model in models_with_table:
        findings += _missing_constraints(model, constraints, editor)
    findings += _missing_triggers()
    findings += _missing_functions()
    findings += invalid_indexes(models_with_table, indexes)
    findings += _unvalidated_constraints(constraints)

    yield from findings
    if not findings:
        yield Finding(Grade.OK, "tables", f"{len(table_names)} tables and {len(indexes)} indexes exist and are valid")


def _read_columns(table_names: list[str]) -> dict[str, dict[str, Any]]:
    """Return {table: {column: its row}} for those of the tables that exist."""
    columns: defaultdict[str, dict[str, Any]] = defaultdict(dict)
    for column in schema_sql.COLUMNS.rows(tables=table_names):
        columns[column.table_name][column.name] = column
    return columns


def sql_writing_editor() -> Any:
    """Return a schema editor that runs nothing. It writes the SQL for the remedies."""
    connection = connections[database()]
    return connection.SchemaEditorClass(connection, collect_sql=True)


def _missing(kind: str, name: str, remedy: str, table: str = "") -> Finding:
    of_table = f" of {table}" if table else ""
    return Finding(Grade.FAIL, "tables", f"the {kind} {name}{of_table} is missing", remedy, where=name)


def _missing_columns(model: Any, columns: Mapping[str, Any]) -> Findings:
    """Report the model's columns that its table lacks, or that have lost the default which the database must supply."""
    table = model._meta.db_table
    remedy = (
        f"A migration is recorded as applied but did not run (--fake?). See `manage.py sqlmigrate {APP_LABEL} ...`."
    )
    for field in model._meta.local_concrete_fields:
        if field.column is None:  # A composite primary key has no column.
            continue

        needs_default = field.has_db_default() or isinstance(field, models.AutoField)
        if field.column not in columns:
            yield _missing("column", field.column, remedy, table=table)
        elif needs_default and not columns[field.column].has_default:
            yield _missing("default of the column", field.column, remedy, table=table)


def _missing_constraints(model: Any, all_constraints: Sequence[Any], editor: Any) -> Findings:
    """Report the model's check constraints and foreign keys that are missing. Unique constraints count as indexes."""
    table = model._meta.db_table
    constraints = [row for row in all_constraints if row.table_name == table]

    existing_names = {row.name for row in constraints}
    for constraint in model._meta.constraints:
        if isinstance(constraint, models.CheckConstraint) and constraint.name not in existing_names:
            yield _missing("constraint", constraint.name, f"{constraint.create_sql(model, editor)};", table=table)
    for name in RAW_SQL_CHECKS.get(table, ()):
        if name not in existing_names:
            yield _missing(
                "constraint", name, "Recreate it manually with the SQL from the pgbus migrations.", table=table
            )

    # Django generates the name of a foreign key, so look for its column.
    foreign_keys = {tuple(row.columns) for row in constraints if row.kind == FOREIGN_KEY_KIND}
    for field in model._meta.local_concrete_fields:
        if field.remote_field and field.db_constraint and (field.column,) not in foreign_keys:
            target = field.remote_field.model._meta
            create = (
                f"ALTER TABLE {table} ADD FOREIGN KEY ({field.column}) REFERENCES {target.db_table} "
                f"({target.pk.column}) DEFERRABLE INITIALLY DEFERRED;"
            )
            yield _missing("foreign key", f"on {field.column}", create, table=table)


def _missing_triggers() -> Findings:
    for name, trigger in TRIGGERS.items():
        enabled_names = [row.tgname for row in schema_sql.ENABLED_TRIGGERS.rows(table=trigger.table)]
        if name not in enabled_names:
            remedy = f"Enable it, or create it as `manage.py sqlmigrate {APP_LABEL} {trigger.migration}` shows."
            yield _missing("trigger", name, remedy, table=trigger.table)


def _missing_functions() -> Findings:
    remedy = f"Run `manage.py migrate`. If it is still missing, `sqlmigrate {APP_LABEL}` shows how it is created."
    for name in FUNCTIONS:
        if not schema_sql.FUNCTION_EXISTS.row(name=name).is_there:
            yield _missing("function", name, remedy)


def _unvalidated_constraints(constraints: Sequence[Any]) -> Findings:
    for constraint in constraints:
        if not constraint.is_valid:
            yield Finding(
                Grade.WARN,
                "tables",
                f"the constraint {constraint.name} of {constraint.table_name} was never validated: older rows may "
                "violate it",
                f"ALTER TABLE {constraint.table_name} VALIDATE CONSTRAINT {constraint.name};",
                where=constraint.name,
            )
