"""
Check whether a web process is ready to receive requests.

A process is not ready if the database is unreachable, is a standby or lacks pgbus migrations, because enqueueing would
fail. Having no workers is only a warning: jobs can wait, whereas taking the web processes out of service would cause an
outage.
"""

from __future__ import annotations

import pkgutil
from dataclasses import dataclass, field
from functools import cache
from importlib import import_module
from typing import Any, Final

from django.apps import apps
from django.db import connections, transaction
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder

from django_pgbus.conf import database
from django_pgbus.observability.sql import SERVER
from django_pgbus.storage.postgres import is_connection_loss
from django_pgbus.storage.postgres.timeouts import time_limited
from django_pgbus.worker import stats

STATEMENT_TIMEOUT_MS: Final = 1_000


@dataclass(slots=True)
class Readiness:
    """
    The result of the readiness check.

    The check fails if there are any `reasons`; `warnings` do not affect it. `workers` is the number of workers in each
    health state.
    """

    reasons: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    workers: dict[str, int] = field(default_factory=dict)

    @property
    def ok(self) -> bool:
        """Return whether the health view answers with 200 instead of 503."""
        return not self.reasons

    def details(self) -> dict[str, Any]:
        """Return the full result, for clients that may read the metrics."""
        return {"ok": self.ok, "reasons": self.reasons, "warnings": self.warnings, "workers": self.workers}


def check_readiness() -> Readiness:
    """Check whether this process is ready for requests. Each SQL statement is limited to one second."""
    try:
        return _check_with_reconnect()
    # Report any error as "not ready", because the caller of a health check needs a status and not a traceback.
    except Exception as error:
        return Readiness(reasons=[f"database away ({type(error).__name__})"])


def _check_with_reconnect() -> Readiness:
    """Try a new connection if the existing one is lost, because a failover may have closed it since the last request."""
    connection = connections[database()]
    was_connected = connection.connection is not None
    may_reconnect = was_connected and not connection.in_atomic_block
    try:
        return _check()
    except Exception as error:
        if not may_reconnect or not is_connection_loss(error):
            raise
        connection.close()
        return _check()


def _check() -> Readiness:
    with transaction.atomic(using=database()), time_limited(STATEMENT_TIMEOUT_MS):
        if reasons := _database_problems():
            return Readiness(reasons=reasons)
        workers = stats.workers()

    readiness = Readiness()
    for health in stats.Health:
        readiness.workers[health.value] = sum(worker.health is health for worker in workers)
    if not any(worker.takes_jobs for worker in workers):
        readiness.warnings.append("no worker takes jobs")
    return readiness


def _database_problems() -> list[str]:
    problems = []
    if SERVER.row().standby:
        problems.append("database is a standby")
    recorder = MigrationRecorder(connections[database()])
    applied_migrations = {name for app, name in recorder.applied_migrations() if app == "pgbus"}
    if missing_migrations := _required_migrations() - applied_migrations:
        problems.append(f"{len(missing_migrations)} migrations of pgbus are missing")
    return problems


@cache
def _required_migrations() -> frozenset[str]:
    """Return the names of the migrations in the installed version of pgbus."""
    package_name, _is_explicit = MigrationLoader.migrations_module(apps.get_app_config("pgbus").label)
    if package_name is None:  # The project has disabled the migrations with MIGRATION_MODULES.
        return frozenset()
    modules = pkgutil.iter_modules(import_module(package_name).__path__)
    # Django's loader skips the same names.
    return frozenset(module.name for module in modules if not module.name.startswith(("_", "~")))
