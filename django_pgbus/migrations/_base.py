"""The base class of every pgbus migration."""

from __future__ import annotations

import time
from collections.abc import Sequence
from functools import partial
from typing import Any, NamedTuple

from django.core.management import CommandError
from django.db import migrations, router
from django.db.migrations.state import ProjectState

from django_pgbus.migrations._locks import LOCK_MILLISECONDS, run_with_retries


class RollbackGuard(NamedTuple):
    """Rows that the code from before a migration would strand, lose or run wrongly."""

    table: str
    where: str
    found: str  # A plural noun, such as "jobs that wait for a rate limit".
    remedy: str


class OnlineMigration(migrations.Migration):
    """
    A migration that waits only briefly for table locks, and retries until it gets them.

    The operations run in one transaction. If one of them builds or drops an index concurrently, set `atomic = False`.
    Each operation then runs separately, and must be repeatable after an interruption.
    """

    # The migration is not reversed while any of these rows exist.
    rollback_guards: Sequence[RollbackGuard] = ()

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
        is_split = any(_is_concurrent(operation, backwards=backwards) for operation in self.operations)
        steps = []
        for operations in [[operation] for operation in self.operations] if is_split else [self.operations]:
            step = migrations.Migration(self.name, self.app_label)
            step.operations, step.atomic = operations, self.atomic
            steps.append(step)
        return steps

    def _run(self, step: migrations.Migration, state: ProjectState, editor: Any, *, backwards: bool) -> ProjectState:
        connection = editor.connection
        run = step.unapply if backwards else step.apply
        if connection.vendor != "postgresql" or not router.allow_migrate(connection.alias, self.app_label):
            return run(state, editor, editor.collect_sql)
        concurrently = any(_is_concurrent(operation, backwards=backwards) for operation in step.operations)

        def change() -> ProjectState:
            editor.deferred_sql.clear()
            if backwards and not editor.collect_sql:
                self._refuse_unsafe_rollback(connection, lock=not concurrently)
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

    def _refuse_unsafe_rollback(self, connection: Any, *, lock: bool) -> None:
        with connection.cursor() as cursor:
            for guard in self.rollback_guards:
                if lock:
                    cursor.execute(f"LOCK TABLE {guard.table} IN SHARE MODE")
                cursor.execute(f"SELECT count(*) FROM {guard.table} WHERE {guard.where}")  # noqa: S608
                if count := cursor.fetchone()[0]:
                    raise CommandError(
                        f"Cannot reverse {self}: expected no {guard.found}, found {count}. {guard.remedy}"
                    )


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
