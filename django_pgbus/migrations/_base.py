"""The base class of every pgbus migration."""

from __future__ import annotations

import time
from collections.abc import Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from django.core.management import CommandError
from django.db import migrations, router
from django.db.backends.postgresql.schema import DatabaseSchemaEditor
from django.db.migrations.state import ProjectState

from django_pgbus.postgres.schema_changes import LOCK_MILLISECONDS, run_with_retries

# Every job that can still run, including the dead letters, which an operator may retry. One snapshot covers all tables, so
# a job that moves between them is found.
JOBS: Final = """(
    SELECT id, payload, constraints, event_id, false AS is_dead FROM pgbus_messages
    UNION ALL SELECT id, payload, constraints, event_id, false FROM pgbus_delayed
    UNION ALL SELECT id, payload, constraints, event_id, false FROM pgbus_blocked_executions
    UNION ALL SELECT id, payload, constraints, event_id, true FROM pgbus_dead_letters
) AS job"""
FINISH_JOBS: Final = "Let them finish or discard them."
COLUMN_EXISTS: Final = "SELECT 1 FROM pg_attribute WHERE attrelid = to_regclass(%s::text) AND attname = %s"
TABLE_EXISTS: Final = "SELECT 1 FROM pg_tables WHERE schemaname = current_schema() AND tablename = %s"


class RollbackGuard(NamedTuple):
    """Rows that the code from before a migration would strand, lose or run wrongly."""

    table: str  # A table, which is locked against writes until the migration is reversed, or a subquery such as JOBS.
    where: str
    found: str  # A plural noun, such as "jobs with a rate limit".
    remedy: str
    label: str = "id"  # The column that identifies a row in the error.
    lock: str = ""  # A table to lock in place of `table`.

    def objection(self, cursor: Any, *, lock: bool) -> str | None:
        """Return a message that names the rows, or None if there are none."""
        if lock and (table := self.lock or self.table).isidentifier():
            cursor.execute(f"LOCK TABLE {table} IN EXCLUSIVE MODE")
        cursor.execute(
            f"SELECT DISTINCT {self.label}, count(*) OVER () FROM {self.table} WHERE {self.where} ORDER BY 1 LIMIT 5"  # noqa: S608
        )
        if not (rows := cursor.fetchall()):
            return None
        examples = ", ".join(repr(label) for label, _ in rows)
        return f"expected no {self.found}, found {rows[0][1]} (such as {examples}). {self.remedy}"


def has_member(column: str, *names: str) -> str:
    """Return the SQL condition that the JSON object in `column` has one of these members."""
    # The text search spares parsing most rows. PostgreSQL cannot parse every \u escape that it stores, so they are replaced.
    document = f"replace({column}::text, chr(92) || 'u', chr(92) || 'n')::json"
    return " OR ".join(
        f"""CASE WHEN strpos({column}::text, '"{name}"') > 0 THEN {document} -> '{name}' IS NOT NULL END"""
        for name in names
    )


class RepeatableAddField(migrations.AddField):
    """Add or remove a column, unless an interrupted run has already done so."""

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
        options = state.apps.get_model(app_label, self.model_name)._meta
        return _finds_row(editor, COLUMN_EXISTS, options.db_table, options.get_field(self.name).column)


class RepeatableCreateModel(migrations.CreateModel):
    """Create a table, unless an interrupted run has already done so. The reverse is not repeatable."""

    def database_forwards(
        self, app_label: str, schema_editor: Any, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        table = to_state.apps.get_model(app_label, self.name)._meta.db_table
        if schema_editor.collect_sql or not _finds_row(schema_editor, TABLE_EXISTS, table):
            super().database_forwards(app_label, schema_editor, from_state, to_state)


def _finds_row(editor: Any, sql: str, *params: str) -> bool:
    with editor.connection.cursor() as cursor:
        cursor.execute(sql, params)
        return cursor.fetchone() is not None


def prepare_rollback(plan: Sequence[tuple[migrations.Migration, bool]]) -> None:
    """Tell the migrations that `migrate` is about to reverse which others it will reverse."""
    ours = [migration for migration, backwards in plan if backwards and isinstance(migration, OnlineMigration)]
    for migration in ours:
        migration.rollback_plan = ours


class OnlineMigration(migrations.Migration):
    """
    A migration that waits only briefly for table locks, and retries until it gets them.

    With `atomic = False`, each operation commits separately, and must be repeatable after an interruption. Set it to
    build an index concurrently, or to change several existing tables: a transaction that holds one busy table while it
    waits for another can deadlock with the workers on every try.
    """

    # The migration is not reversed while any of these rows exist. It is reversed in one transaction, whatever
    # `atomic` says, so that the guards keep their locks.
    rollback_guards: Sequence[RollbackGuard] = ()
    rollback_plan: Sequence[OnlineMigration] = ()  # Set by prepare_rollback().

    def apply(self, project_state: ProjectState, schema_editor: Any, collect_sql: bool = False) -> ProjectState:  # noqa: FBT001, FBT002
        for step in self._steps(backwards=False):
            project_state = self._run(step, project_state, schema_editor, backwards=False)
        return project_state

    def unapply(self, project_state: ProjectState, schema_editor: Any, collect_sql: bool = False) -> ProjectState:  # noqa: FBT001, FBT002
        steps = self._steps(backwards=True)
        states = [project_state]
        for step in steps[:-1]:
            states.append(step.mutate_state(states[-1]))
        for step, state in reversed(list(zip(steps, states, strict=True))):
            self._run(step, state, schema_editor, backwards=True)
        return project_state

    def _steps(self, *, backwards: bool) -> list[migrations.Migration]:
        """Split the operations into plain migrations, each of which is retried as a whole."""
        is_guarded = backwards and bool(self.rollback_guards)
        is_split = not self.atomic and not is_guarded
        steps = []
        for operations in [[operation] for operation in self.operations] if is_split else [self.operations]:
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
        """Raise CommandError if a guard finds rows. The first migration of a rollback checks for all of them."""
        plan = self.rollback_plan or [self]
        if plan[-1].initial and plan[-1].app_label == "pgbus":
            return  # `migrate pgbus zero` removes the app with all its data.
        # The later migrations take their locks when their turn comes. They are checked first, while nothing is locked.
        checked = [*plan[1:], self] if self is plan[0] else [self]
        with connection.cursor() as cursor:
            objections = [
                f"Cannot reverse {migration}: {objection}"
                for migration in checked
                for guard in migration.rollback_guards
                if (objection := guard.objection(cursor, lock=migration is self))
            ]
        if objections:
            raise CommandError("\n".join(objections))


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
