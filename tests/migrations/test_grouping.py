"""Grouping the operations of a migration changes only its speed."""

from __future__ import annotations

import pytest
from django.db import connection, migrations
from django.db.migrations.autodetector import MigrationAutodetector
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.state import ProjectState

from django_pgbus.migrations._base import OnlineMigration
from django_pgbus.migrations._grouping import grouped


def applied(arrange):
    """Return the SQL of all migrations, and the resulting models."""
    state, statements = ProjectState(), []
    assert not state.apps.get_models()  # As in `migrate`, the classes exist from the start.
    for (app, name), found in sorted(MigrationLoader(None).disk_migrations.items()):
        if isinstance(found, OnlineMigration):
            plain = migrations.Migration(name, app)
            plain.operations = arrange(found.operations)
            with connection.schema_editor(collect_sql=True) as editor:
                state = plain.apply(state, editor)
            statements += editor.collected_sql
    return statements, ProjectState.from_apps(state.apps)


@pytest.mark.django_db
def test_grouped_operations_give_the_same_sql_and_models():
    (sql, state), (expected_sql, expected_state) = applied(grouped), applied(list)
    assert sql == expected_sql
    assert not MigrationAutodetector(state, expected_state).changes(MigrationLoader(None).graph)
