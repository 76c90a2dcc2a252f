"""The base class of every pgbus migration."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

from django.core.management import CommandError
from django.db import migrations, router
from django.db.backends.postgresql.schema import DatabaseSchemaEditor
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ProjectState

from django_pgbus.migrations._guards import OLDEST_SCHEMA, stored_work
from django_pgbus.storage.postgres.schema_changes import LOCK_MILLISECONDS, run_with_retries

COLUMN_EXISTS: Final = "SELECT 1 FROM pg_attribute WHERE attrelid = to_regclass(%s::text) AND attname = %s"
TABLE_EXISTS: Final = "SELECT 1 FROM pg_tables WHERE schemaname = current_schema() AND tablename = %s"


class _Repeatable(Operation):
    """An operation that is skipped if an interrupted run has already made its change."""

    def database_forwards(
        self, app_label: str, schema_editor: Any, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        if schema_editor.collect_sql or not self._exists(app_label, schema_editor, to_state):
            super().database_forwards(app_label, schema_editor, from_state, to_state)

    def database_backwards(
        self, app_label: str, schema_editor: Any, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        if schema_editor.collect_sql or self._exists(app_label, schema_editor, from_state):
            super().database_backwards(app_label, schema_editor, from_state, to_state)

    def _exists(self, app_label: str, editor: Any, state: ProjectState) -> bool:
        raise NotImplementedError


class RepeatableAddField(_Repeatable, migrations.AddField):
    def _exists(self, app_label: str, editor: Any, state: ProjectState) -> bool:
        options = state.apps.get_model(app_label, self.model_name)._meta
        return _finds_row(editor, COLUMN_EXISTS, options.db_table, options.get_field(self.name).column)


class RepeatableCreateModel(_Repeatable, migrations.CreateModel):
    def _exists(self, app_label: str, editor: Any, state: ProjectState) -> bool:
        return _finds_row(editor, TABLE_EXISTS, state.apps.get_model(app_label, self.name)._meta.db_table)


def _finds_row(editor: Any, sql: str, *params: str) -> bool:
    with editor.connection.cursor() as cursor:
        cursor.execute(sql, params)
        return cursor.fetchone() is not None


def prepare_rollback(plan: Sequence[tuple[migrations.Migration, bool]]) -> None:
    """Set the guards of the migrations that `migrate` is about to reverse, which depend on how far it goes."""
    ours = [migration for migration, backwards in plan if backwards and isinstance(migration, OnlineMigration)]
    if not ours or ours[-1].app_label != "pgbus":
        return
    if ours[-1].initial:  # `migrate pgbus zero` removes the app with all its data.
        for migration in ours:
            migration.rollback_guard = None
    elif ours[-1].name <= OLDEST_SCHEMA:
        ours[0].rollback_guard = stored_work  # The first one checks, so that a refusal reverses nothing.


class OnlineMigration(migrations.Migration):
    """
    A migration that waits only briefly for table locks, and retries until it gets them.

    With `atomic = False`, each operation commits separately, and must be repeatable after an interruption. Set it to
    build an index concurrently, or to change several existing tables: a transaction that holds one busy table while it
    waits for another can deadlock with the workers on every try.
    """

    # Called with a cursor before the migration is reversed. If it returns a message, `migrate` fails with that.
    rollback_guard: Callable[[Any], str | None] | None = None

    def apply(self, project_state: ProjectState, schema_editor: Any, collect_sql: bool = False) -> ProjectState:  # noqa: FBT001, FBT002
        for step in self._steps():
            project_state = self._run(step, project_state, schema_editor, backwards=False)
        return project_state

    def unapply(self, project_state: ProjectState, schema_editor: Any, collect_sql: bool = False) -> ProjectState:  # noqa: FBT001, FBT002
        steps = self._steps()
        states = [project_state]
        for step in steps[:-1]:
            states.append(step.mutate_state(states[-1]))
        for step, state in reversed(list(zip(steps, states, strict=True))):
            self._run(step, state, schema_editor, backwards=True)
        return project_state

    def _steps(self) -> list[migrations.Migration]:
        """Split the operations into plain migrations, each of which is retried as a whole."""
        steps = []
        for operations in [self.operations] if self.atomic else [[operation] for operation in self.operations]:
            step = migrations.Migration(self.name, self.app_label)
            step.operations, step.atomic = operations, self.atomic
            steps.append(step)
        return steps

    def _run(self, step: migrations.Migration, state: ProjectState, editor: Any, *, backwards: bool) -> ProjectState:
        connection = editor.connection
        run = step.unapply if backwards else step.apply
        if connection.vendor != "postgresql":  # Other databases get no tables, so that the project can migrate there.
            return state if backwards else step.mutate_state(state, preserve=False)
        if not router.allow_migrate(connection.alias, self.app_label):
            return run(state, editor, editor.collect_sql)
        if not connection.schema_editor().atomic_migration:
            # This backend declines transactions, so that it can build every index concurrently. A retry needs the
            # transaction, and these migrations already choose their locks, so use Django's own editor.
            with DatabaseSchemaEditor(connection, collect_sql=editor.collect_sql, atomic=False) as plain:
                if editor.collect_sql:
                    plain.collected_sql = editor.collected_sql
                return self._run_online(step, state, plain, backwards=backwards)
        return self._run_online(step, state, editor, backwards=backwards)

    def _run_online(
        self, step: migrations.Migration, state: ProjectState, editor: Any, *, backwards: bool
    ) -> ProjectState:
        connection = editor.connection
        run = step.unapply if backwards else step.apply
        concurrently = any(_is_concurrent(operation, backwards=backwards) for operation in step.operations)
        begins_rollback = backwards and step.operations[-1:] == self.operations[-1:]

        def change() -> ProjectState:
            editor.deferred_sql.clear()
            if begins_rollback and not editor.collect_sql:
                self._refuse_unsafe_rollback(connection)
            changed = run(state.clone(), editor, editor.collect_sql)
            # Django would run these statements after the migration, where a lock timeout could not be retried.
            while editor.deferred_sql:
                editor.execute(editor.deferred_sql.pop(0), None)
            return changed

        if not editor.collect_sql:
            title = f"Migration {self}"
            return run_with_retries(connection, title, change, concurrently=concurrently, pause=partial(_pause, editor))
        first = len(editor.collected_sql)
        changed = change()
        if not concurrently and not all(line.startswith("--") for line in editor.collected_sql[first:]):
            editor.collected_sql.insert(first, f"SET LOCAL lock_timeout = '{LOCK_MILLISECONDS}ms';")
            if not self.atomic:
                editor.collected_sql.insert(first, "BEGIN;")
                editor.collected_sql.append("COMMIT;")
        return changed

    def _refuse_unsafe_rollback(self, connection: Any) -> None:
        if self.rollback_guard:
            with connection.cursor() as cursor:
                if objection := self.rollback_guard(cursor):
                    raise CommandError(objection)


def _is_concurrent(operation: Any, *, backwards: bool) -> bool:
    """Return whether the operation builds or drops an index concurrently, which cannot be done in a transaction."""
    sql = getattr(operation, "reverse_sql" if backwards else "sql", "")
    return "CONCURRENTLY" in f"{type(operation).__name__} {sql}".upper()


def _pause(editor: Any, seconds: float) -> None:
    """Sleep outside the schema editor's transaction, whose id would hold back vacuum and the consumers of streams."""
    editor.deferred_sql.clear()
    editor.__exit__(None, None, None)
    try:
        time.sleep(seconds)
    finally:
        editor.__enter__()
