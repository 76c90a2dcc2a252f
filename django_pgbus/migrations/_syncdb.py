"""
Create what the models do not describe in a database that is built without migrations.

Django creates the tables straight from the models under `TEST: {"MIGRATE": False}`, `pytest --no-migrations` and
`MIGRATION_MODULES = {"pgbus": None}`. The RunSQL operations of the migrations are then run from here. The migration loader
skips this module because of its underscore.
"""

from __future__ import annotations

import pkgutil
from importlib import import_module

from django.db import connections, migrations, router
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.state import ProjectState

PACKAGE = "django_pgbus.migrations"


def before_tables(using: str) -> None:
    """Create the sequences that column defaults refer to."""
    if _is_unmigrated(using) and not _exists(using, "to_regclass", "pgbus_task_id"):
        _run(using, [_sequences()])


def after_tables(using: str) -> None:
    """Create functions, constraints and storage parameters, unless a kept database already has them."""
    if (
        _is_unmigrated(using)
        and _exists(using, "to_regclass", "pgbus_streams")
        and not _exists(using, "to_regproc", "pgbus_take_transaction_id")
    ):
        names = sorted(module.name for module in pkgutil.iter_modules(import_module(PACKAGE).__path__))
        operations = [
            operation
            for name in names
            if not name.startswith("_")
            for operation in import_module(f"{PACKAGE}.{name}").Migration.operations
            # With state_operations, the models describe the result and Django has created it.
            if isinstance(operation, migrations.RunSQL) and not operation.state_operations
        ]
        _run(using, [operation for operation in operations if operation is not _sequences()])


def _sequences() -> migrations.RunSQL:
    operation: migrations.RunSQL = import_module(f"{PACKAGE}.0001_initial").SEQUENCES
    return operation


def _is_unmigrated(using: str) -> bool:
    return (
        MigrationLoader.migrations_module("pgbus")[0] is None
        and connections[using].vendor == "postgresql"
        and router.allow_migrate(using, "pgbus")
    )


def _exists(using: str, lookup: str, name: str) -> bool:
    with connections[using].cursor() as cursor:
        cursor.execute(f"SELECT {lookup}(%s::text) IS NOT NULL", [name])
        return bool(cursor.fetchone()[0])


def _run(using: str, operations: list[migrations.RunSQL]) -> None:
    state = ProjectState()
    with connections[using].schema_editor() as editor:
        for operation in operations:
            operation.database_forwards("pgbus", editor, state, state)
