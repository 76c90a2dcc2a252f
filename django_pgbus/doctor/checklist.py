"""
List and run the checks of `pgbus_doctor`, which finds problems that could keep jobs from running.

Django's system checks run first, since they find most problems without a worker. The other checks inspect the live
database. They are read-only, independent of each other, and limited in rows and time. A check that raises an exception
is reported as a finding, and the remaining checks still run.
"""

from __future__ import annotations

from functools import cache
from typing import Final

from django.core.exceptions import ImproperlyConfigured
from django.db import DatabaseError, connections

from django_pgbus import features
from django_pgbus.conf import database
from django_pgbus.doctor import permissions, problems, project, schema, server, vacuum, workload
from django_pgbus.plugins.findings import Check, Finding, Findings, Grade, first_line
from django_pgbus.postgres.own_connection import STATEMENT_TIMEOUT, close, own_connection

STATEMENT_TIMEOUT_SECONDS: Final = 5.0  # The timeout for each SQL statement that a check runs.

CHECKS: Final[dict[str, Check]] = {
    "database": server.server,
    "settings": server.configuration,
    "schema": schema.migrations,
    "tables": schema.tables,
    "sequences": schema.sequence_values,
    "permissions": permissions.check,
    "exposure": permissions.exposure,
    "notifications": server.notifications,
    "connections": server.connection_limits,
    "workers": workload.workers,
    "heartbeats": workload.heartbeats,
    "queues": workload.queues,
    "features": workload.required_features,
    "overrides": workload.overrides,
    "dead letters": workload.dead_letters,
    "locks": workload.locks,
    "tasks": workload.tasks,
    **dict(features.collect("doctor", "CHECKS")),
    "autovacuum": vacuum.tables,
    "transactions": vacuum.transactions,
}


def examine() -> Findings:
    """Run all checks in order and yield their findings."""
    yield from _run_check("configuration", project.configuration)
    yield from _run_check("driver", project.driver)
    yield from _run_check("patches", project.patches)
    try:
        alias = database()
    except ImproperlyConfigured as error:
        yield Finding(Grade.FAIL, "database", str(error))
        return
    yield from _run_check("routing", project.routing)
    before = connections[alias]
    connection = own_connection("doctor")
    try:
        connection.connect()
        STATEMENT_TIMEOUT.hold(milliseconds=str(int(STATEMENT_TIMEOUT_SECONDS * 1000)))
    except Exception as error:
        yield Finding(
            Grade.FAIL, "database", f"cannot connect to alias {alias!r}: {first_line(error)}", "Check DATABASES."
        )
    else:
        reported = cache(problems.read)
        for subject, check in CHECKS.items():
            yield from problems.merged(subject, _run_check(subject, check), reported)
    finally:
        close(connection)
        connections[alias] = before


def _run_check(subject: str, check: Check) -> Findings:
    try:
        yield from check()
    except Exception as error:
        grade = Grade.WARN if isinstance(error, DatabaseError) else Grade.FAIL
        yield Finding(grade, subject, f"the check could not run: {first_line(error)}")
