"""Checking the database before the worker starts. In a deploy, it may not be up or migrated yet."""

from __future__ import annotations

import contextlib
import pkgutil
import time
from collections.abc import Iterator
from importlib import import_module
from typing import Any, Final

from django.db import DatabaseError, OperationalError, connections
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.postgres import Statement
from django_pgbus.postgres.own_connection import close, own_connection
from django_pgbus.postgres.retrying import is_refusal
from django_pgbus.worker.shutdown import Demands, Level

PATIENCE: Final = 60.0
LOOK_EVERY: Final = 1.0
MOST_REFUSALS: Final = 3  # in a row: a server that was just created may get its roles and databases a moment later
LABEL: Final = "pgbus"

# Only what no worker can do without; pgbus_doctor checks the rest.
MISSING_PRIVILEGES = Statement(
    sql="""
    SELECT name, string_agg(privilege, ', ') AS privileges
    FROM unnest(ARRAY['pgbus_messages', 'pgbus_workers']) AS name,
         unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS privilege
    WHERE has_table_privilege(to_regclass(name), privilege) IS NOT TRUE
    GROUP BY name
    ORDER BY name
    """
)


@contextlib.contextmanager
def _connected() -> Iterator[Any]:
    alias = database()
    before = connections[alias]
    connection = own_connection("start")
    try:
        yield connection
    finally:
        close(connection)
        connections[alias] = before


def missing_migrations() -> list[str]:
    """Return the migrations of the project that the pgbus database lacks, as app.name; raises DatabaseError."""
    with _connected() as connection:
        try:
            executor = MigrationExecutor(connection)
            plan = executor.migration_plan(executor.loader.graph.leaf_nodes())
        except DatabaseError:
            raise
        except Exception:  # A broken migration of another app is for `migrate` to report.
            applied = MigrationRecorder(connection).applied_migrations()
            return [f"{LABEL}.{name}" for name in _our_migrations() if (LABEL, name) not in applied]
        return [f"{migration.app_label}.{migration.name}" for migration, _ in plan]


def _our_migrations() -> list[str]:
    module, _ = MigrationLoader.migrations_module(LABEL)
    found = pkgutil.iter_modules(import_module(module).__path__) if module else ()
    return sorted(info.name for info in found if info.name[0].isdigit())


def missing_privileges() -> list[str]:
    """Return what the worker's role needs and lacks, as "PRIVILEGES on table"; raises DatabaseError."""
    with _connected():
        return [f"{row.privileges} on {row.name}" for row in MISSING_PRIVILEGES.rows()]


def wait_for_migrations(wishes: Demands, *, seconds: float = PATIENCE) -> list[str]:
    """
    Wait until the database has the migrations of pgbus, and return those that it still lacks.

    Says once what it waits for. Returns early when asked to stop. Migrations of other apps only get a warning: they may
    be held back on purpose. Raises OperationalError when the server refuses the login, or is still away at the end.
    """
    deadline = time.monotonic() + seconds
    said = False
    refusals = 0
    while True:
        try:
            missing, away = missing_migrations(), None
        except OperationalError as error:
            missing, away = [], error
        ours = [name for name in missing if name.startswith(f"{LABEL}.")]
        if wishes.level > Level.RUN:
            return []
        if not (ours or away):
            if missing:
                signals.migrations_unapplied.send_robust(wait_for_migrations, missing=missing, database=database())
            return []
        if not said:
            said = True
            if away:
                signals.database_lost.send_robust(wait_for_migrations, part="supervisor", exception=away)
            else:
                signals.migrations_awaited.send_robust(wait_for_migrations, missing=ours, database=database())
        refusals = refusals + 1 if away and is_refusal(away) else 0
        if time.monotonic() >= deadline or refusals >= MOST_REFUSALS:
            if away:
                raise away
            return ours
        wishes.wait(LOOK_EVERY)
