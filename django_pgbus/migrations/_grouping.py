"""
Apply consecutive changes to existing models as one operation, with the same SQL.

After each operation, Django copies the project's state and builds the changed model classes again. That takes most of the
time in which it creates a test database.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby
from typing import Any, Final

from django.db import migrations
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ProjectState

# The SQL of these operations does not depend on the model's other fields and indexes, provided that they exist.
INDEPENDENT: Final = (migrations.AddField, migrations.AlterField, migrations.AddIndex, migrations.AddConstraint)


def grouped(operations: Sequence[Any]) -> list[Any]:
    """Return the operations for migrating forwards, with each run of independent ones as a group."""
    result: list[Any] = []
    for is_independent, members in groupby(operations, lambda operation: type(operation) in INDEPENDENT):
        run = [_with_grouped_state(operation) for operation in members]
        result += [_Group(run)] if is_independent and len(run) > 1 else run
    return result


def _with_grouped_state(operation: Any) -> Any:
    if type(operation) is not migrations.SeparateDatabaseAndState:
        return operation
    return migrations.SeparateDatabaseAndState(operation.database_operations, grouped(operation.state_operations))


class _Group(Operation):
    def __init__(self, operations: Sequence[Any]) -> None:
        self.operations = operations

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        without_classes = ProjectState(state.models)
        for operation in self.operations:
            operation.state_forwards(app_label, without_classes)
        state.reload_models([(app_label, operation.model_name_lower) for operation in self.operations], delay=False)

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        for operation in self.operations:
            operation.database_forwards(app_label, schema_editor, from_state, to_state)
