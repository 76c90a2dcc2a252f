"""Build the page of tables for users from the models, and the page of triggers for maintainers."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from generators.columns import COLUMNS
from generators.common import code_list, paragraphs, table

INTRO = """# Tables

All tables are in the database that `PGBUS["DATABASE"]` names. You can read them freely. Change them only through the pgbus
API, the admin or `django_pgbus.tasks.lifecycle`, which keep related columns consistent. Job ids come from the sequence
`pgbus_task_id`, and queue positions from `pgbus_position`. Columns are NOT NULL unless they are marked nullable.

As an exception, you can delete stream entries, and most archived jobs with their logs and progress.
[Erasing data](../operations/data-and-privacy.md#erasing-data) lists the supported deletions.

Each stream also has a table `pgbus_stream_<id>`, such as `pgbus_stream_1`. It is partitioned by position, and has the
columns `position`, `appended_at` and `payload`. [Streams](../guides/streams.md) explains how other programs can write
to it."""

OTHERS_INTRO = """## Other tables

The source of each model gives the types and meanings of these columns. pgbus reads `note` in `pgbus_archive` to learn how
a job ended, so do not edit it."""

TRIGGERS_INTRO = """# Triggers

The models do not show these triggers, which migrations and `streams/logs.py` create. [Tables](../reference/tables.md) lists
the tables, and the comments in the models explain their columns."""

JOB_TABLES = ("pgbus_messages", "pgbus_delayed", "pgbus_blocked_executions", "pgbus_archive", "pgbus_dead_letters")
JOB_COLUMNS = {*COLUMNS["job"], "queue", "enqueued_at"}
CORE_TABLES = ("pgbus_uniqueness_keys", "pgbus_semaphores", "pgbus_blocked_executions", "pgbus_processed_events")

# The name, table, event and purpose of each trigger. tests/docs/test_generated.py compares the first three with pg_trigger.
TRIGGERS = [
    (
        "pgbus_take_transaction_id",
        "pgbus_stream_<id>",
        "BEFORE INSERT",
        "Gives the transaction its id before an entry gets its position, so that "
        "[no entry is skipped](streams.md#five-facts). Each partition has it too.",
    ),
    (
        "pgbus_check_features",
        "pgbus_messages",
        "BEFORE UPDATE OF worker",
        "Parks a job if the worker that claims it lacks a [required feature](index.md#required-features).",
    ),
    (
        "pgbus_keep_ordered_slot",
        "pgbus_semaphore_slots",
        "BEFORE DELETE",
        "Keeps an ordered job's slot until the job has ended or waits for a slot again, and while it halts its key.",
    ),
    (
        "pgbus_end_concurrent_waits",
        "pgbus_workflow_waits",
        "AFTER DELETE OR UPDATE OF delivery",
        "Deletes the job's rows in `pgbus_concurrent_waits`.",
    ),
    (
        "pgbus_mark_tenant_schedule",
        "pgbus_schedules",
        "BEFORE UPDATE",
        "Marks the `backend` of a tenant's schedule, so that an older worker cannot fire it in the public schema.",
    ),
]


def page() -> str:
    """Return the job columns, the tables of the core, and the names in the other tables."""
    models = _models()
    shared = [field for field in models["pgbus_messages"]._meta.local_concrete_fields if field.column in JOB_COLUMNS]
    parts = [
        INTRO,
        "## Job columns",
        f"A job moves between five tables: {code_list(JOB_TABLES)}. All five have these columns. The defaults are those "
        "of `pgbus_messages`.",
        _columns(shared, COLUMNS["job"]),
    ]
    for name in CORE_TABLES:
        parts += _section(models[name])
    others = [_names(model) for name, model in models.items() if name not in CORE_TABLES]
    return "\n\n".join([*parts, OTHERS_INTRO, table(("Table", "Model", "Columns", "Indexes"), others)])


def triggers_page() -> str:
    """Return the table of triggers."""
    rows = [(f"`{name}`", f"`{on}`", f"`{event}`", purpose) for name, on, event, purpose in TRIGGERS]
    return "\n\n".join([TRIGGERS_INTRO, table(("Trigger", "Table", "When", "What it does"), rows)])


def _models() -> dict[str, Any]:
    """Return the app's models by the names of their tables, in alphabetical order."""
    from django.apps import apps

    models = (model for model in apps.get_app_config("pgbus").get_models() if model._meta.managed)
    return dict(sorted((model._meta.db_table, model) for model in models))


def _own_fields(model: Any) -> list[Any]:
    """Return a model's fields, without those that all job tables share."""
    shared = JOB_COLUMNS if model._meta.db_table in JOB_TABLES else ()
    return [field for field in model._meta.local_concrete_fields if field.column not in shared]


def _section(model: Any) -> Iterator[str]:
    """Yield the paragraphs about one table."""
    name = model._meta.db_table
    summary = f"{paragraphs(model.__doc__)[0]} Model: `{model.__name__}`."
    yield f"## {name}"
    yield f"{summary} It has the [job columns](#job-columns) and these:" if name in JOB_TABLES else summary
    yield _columns(_own_fields(model), COLUMNS.get(name, {}))
    if model._meta.indexes:
        yield f"Indexes: {', '.join(map(_index, model._meta.indexes))}."


def _names(model: Any) -> tuple[str, ...]:
    """Return the names of a table, its model, its columns and its indexes."""
    name = model._meta.db_table
    columns = ", ".join(
        f"`{field.column}`" + ("" if field.name == field.column else f" (field `{field.name}`)")
        for field in _own_fields(model)
    )
    return (
        f"`{name}`",
        f"`{model.__name__}`",
        f"The job columns, {columns}" if name in JOB_TABLES else columns,
        code_list(index.name for index in model._meta.indexes),
    )


def _index(index: Any) -> str:
    return f"`{index.name}`" + (f" ({', '.join(index.fields)})" if index.fields else "")


def _columns(model_fields: Any, meanings: dict[str, str]) -> str:
    """Return a table of the columns that need a description, and a compact list of the others."""
    unknown = meanings.keys() - {field.column for field in model_fields}
    assert not unknown, f"COLUMNS describes columns that do not exist: {unknown}."
    rows = [(f"`{field.column}`", _column_type(field), _column_notes(field, meanings)) for field in model_fields]
    described = [row for row in rows if row[2]]
    others = ", ".join(f"{column} ({type})" for column, type, notes in rows if not notes)
    if not described:
        return f"Columns: {others}."
    return table(("Column", "Type", "Meaning"), described) + (f"\n\nOther columns: {others}." if others else "")


def _column_type(field: Any) -> str:
    from django.db import connections

    from django_pgbus.conf import database

    parts = [field.db_type(connections[database()]).replace("timestamp with time zone", "timestamptz")]
    if field.primary_key:
        parts.append("primary key")
    if field.null:
        parts.append("nullable")
    if default := _column_default(field):
        parts.append(f"default {default}")
    return ", ".join(parts)


def _column_default(field: Any) -> str:
    from django.db.models import NOT_PROVIDED, Value

    default = getattr(field, "db_default", NOT_PROVIDED)
    if default is NOT_PROVIDED:
        return ""
    if isinstance(default, Value):
        default = default.value
    return f"`{getattr(default, 'template', None) or repr(default)}`"


def _column_notes(field: Any, meanings: dict[str, str]) -> str:
    values = [f"`{value}`" + ("" if str(label) == value else f" ({label})") for value, label in field.choices or ()]
    return (meanings.get(field.column, "") + (f" One of {', '.join(values)}." if values else "")).strip()
