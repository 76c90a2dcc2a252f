"""
Compare the indexes in the database with those that the pgbus models need. `schema.py` runs this for `pgbus_doctor`.

An index in the database is a row of `schema_sql.INDEXES`. The schema editor only writes the SQL for the remedies.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from django.db import models
from django.db.models.functions import Collate

from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade


@dataclass(frozen=True, slots=True, kw_only=True)
class ExpectedIndex:
    """An index that a model needs."""

    table: str
    name: str = ""  # empty if Django or PostgreSQL generates the name
    columns: tuple[str, ...]
    is_unique: bool
    is_partial: bool = False
    create_sql: str

    def matches(self, index: Any) -> bool:
        """Return whether an index in the database can serve as this one."""
        columns = tuple(index.columns)
        if self.is_unique and not index.is_unique:
            return False
        # A unique index, or one that the model declares by name, must have exactly the expected columns.
        if self.is_unique or self.name:
            return columns == self.columns and index.is_partial == self.is_partial
        # For a field's `db_index`, accept any index that starts with the same column: it serves the same lookups.
        return columns[: len(self.columns)] == self.columns


def missing_indexes(model: Any, indexes_of_all_tables: Sequence[Any], editor: Any) -> Findings:
    """Report the model's indexes that are missing or differ."""
    table = model._meta.db_table
    indexes = [index for index in indexes_of_all_tables if index.table_name == table]
    indexes_by_name = {index.name: index for index in indexes}

    for expected in expected_indexes(model, editor):
        # An index with a generated name cannot be looked up by it, so any index that fits will do.
        if not expected.name:
            if not any(expected.matches(index) for index in indexes):
                yield _missing_index(expected)
        elif expected.name not in indexes_by_name:
            yield _missing_index(expected)
        elif not expected.matches(indexes_by_name[expected.name]):
            yield _different_index(expected, indexes_by_name[expected.name])


def _missing_index(expected: ExpectedIndex) -> Finding:
    label = expected.name or f"on ({', '.join(expected.columns)})"
    return Finding(
        Grade.FAIL, "tables", f"the index {label} of {expected.table} is missing", expected.create_sql, where=label
    )


def _different_index(expected: ExpectedIndex, index: Any) -> Finding:
    return Finding(
        Grade.FAIL,
        "tables",
        f"the index {expected.name} of {expected.table} differs from the model: it is on "
        f"({', '.join(index.columns)}), expected ({', '.join(expected.columns)})",
        f"DROP INDEX CONCURRENTLY {expected.name}; {expected.create_sql}",
        where=expected.name,
    )


def expected_indexes(model: Any, editor: Any) -> Iterator[ExpectedIndex]:
    """Yield every index that the model needs."""
    yield from _indexes_of_fields(model)

    table = model._meta.db_table
    for index in model._meta.indexes:
        yield ExpectedIndex(
            table=table,
            name=index.name,
            columns=_columns_of(model, index),
            is_unique=False,
            is_partial=index.condition is not None,
            create_sql=f"{index.create_sql(model, editor, concurrently=True)};",
        )
    for constraint in model._meta.constraints:
        if isinstance(constraint, models.UniqueConstraint):
            yield ExpectedIndex(
                table=table,
                name=constraint.name,
                columns=_columns_of(model, constraint),
                is_unique=True,
                is_partial=constraint.condition is not None,
                create_sql=f"{constraint.create_sql(model, editor)};",
            )


def _indexes_of_fields(model: Any) -> Iterator[ExpectedIndex]:
    """Yield the indexes of the model's primary key, and of its fields that have `unique` or `db_index`."""
    meta = model._meta
    table = meta.db_table

    key_fields = getattr(meta, "pk_fields", [meta.pk])  # A composite primary key has several.
    key_columns = tuple(field.column for field in key_fields)
    create_sql = f"ALTER TABLE {table} ADD PRIMARY KEY ({', '.join(key_columns)});"
    yield ExpectedIndex(table=table, columns=key_columns, is_unique=True, create_sql=create_sql)

    for field in meta.local_concrete_fields:
        if field.unique and not field.primary_key and field.column is not None:
            create_sql = f"ALTER TABLE {table} ADD UNIQUE ({field.column});"
            yield ExpectedIndex(table=table, columns=(field.column,), is_unique=True, create_sql=create_sql)
        elif field.db_index and not field.unique:
            create_sql = f"CREATE INDEX CONCURRENTLY ON {table} ({field.column});"
            yield ExpectedIndex(table=table, columns=(field.column,), is_unique=False, create_sql=create_sql)


def _columns_of(model: Any, index: Any) -> tuple[str, ...]:
    """Return the column names of an index, with an empty string for each expression that is not a plain column."""
    field_names = [*index.fields, *(_field_name_of(expression) for expression in index.expressions)]
    return tuple(model._meta.get_field(name).column if name else "" for name in field_names)


def _field_name_of(expression: Any) -> str:
    """Return the name of the field in an expression such as `F("priority").desc()`, or "" if it computes a value."""
    operand = getattr(expression, "expression", expression)  # Unwrap an OrderBy.
    if isinstance(operand, Collate):  # PostgreSQL lists a column with a collation as a plain column.
        (operand,) = operand.get_source_expressions()
    return getattr(operand, "name", "")  # Only an F() has a name.


def invalid_indexes(pgbus_models: Sequence[Any], indexes: Sequence[Any]) -> Findings:
    """Report the indexes that PostgreSQL has marked as invalid, as it does when a concurrent build fails."""
    declared_names = {index.name for model in pgbus_models for index in model._meta.indexes}
    for index in indexes:
        if index.is_usable:
            continue

        is_declared = index.name in declared_names
        if is_declared:
            remedy = f"REINDEX INDEX CONCURRENTLY {index.name};"
        else:
            remedy = (
                f"DROP INDEX CONCURRENTLY {index.name}; if a failed REINDEX or CREATE INDEX left it behind. "
                "Otherwise REINDEX it."
            )
        # A unique index may be a primary key or a constraint, which `Meta.indexes` does not list.
        may_be_needed = is_declared or index.is_unique
        yield Finding(
            Grade.FAIL if may_be_needed else Grade.WARN,
            "tables",
            f"the index {index.name} of {index.table_name} is invalid: it slows down writes, but queries cannot use it",
            remedy,
            where=index.name,
        )
