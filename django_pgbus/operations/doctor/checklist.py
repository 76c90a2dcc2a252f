"""
List and run the checks of `pgbus_doctor`, which finds problems that could keep jobs from running.

Django's system checks run first, since they find most problems without a worker. The other checks inspect the live
database. They are read-only, independent of each other, and limited in rows and time. A check that raises an exception
is reported as a finding, and the remaining checks still run.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Final

from django.core.exceptions import ImproperlyConfigured
from django.db import connections

from django_pgbus.conf import database
from django_pgbus.events import doctor as events_doctor
from django_pgbus.operations.doctor import (
    brokers,
    connection_limits,
    permissions,
    problems,
    project,
    queues,
    schema,
    sequences,
    server,
    server_settings,
    streams,
    vacuum,
    workers,
)
from django_pgbus.operations.reporting.health import HealthReport
from django_pgbus.runtime.plugins.findings import Check, Finding, Findings, Grade, first_line
from django_pgbus.schedules import doctor as schedules_doctor
from django_pgbus.storage.postgres.own_connection import STATEMENT_TIMEOUT, close, own_connection
from django_pgbus.workflows import doctor as workflows_doctor

STATEMENT_TIMEOUT_SECONDS: Final = 5.0


def _all_clear(subject: str, text: str) -> Check:
    """Return the check of a subject that only `pgbus status` examines. Any of its problems replaces this finding."""
    return lambda: iter([Finding(Grade.OK, subject, text)])


# The checks that need the database, by the subject under which their findings are printed.
CHECKS: Final[dict[str, Check]] = {
    "database": server.server,
    "settings": server_settings.check,
    "schema": schema.migrations,
    "tables": schema.tables,
    "sequences": sequences.check,
    "permissions": permissions.check,
    "exposure": permissions.exposure,
    "notifications": server.notifications,
    "connections": connection_limits.check,
    "workers": workers.versions,
    "heartbeats": _all_clear("heartbeats", "no worker is unresponsive"),
    "queues": queues.check,
    "features": workers.required_features,
    "dead letters": _all_clear("dead letters", "none"),
    "locks": _all_clear("locks", "no key is stuck or halted, and no circuit breaker shows an outage"),
    "tasks": _all_clear("tasks", "the tasks of the waiting jobs can be imported"),
    "events": events_doctor.check,
    "workflows": workflows_doctor.check,
    "schedules": schedules_doctor.check,
    "streams": streams.check,
    "brokers": brokers.check,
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
    yield from _examine_database(alias)


def _examine_database(alias: str) -> Findings:
    """Run `CHECKS` on a connection of the doctor's own, so that its timeout does not stay on the caller's connection."""
    callers_connection = connections[alias]
    connection = own_connection("doctor")  # This replaces `connections[alias]`.
    try:
        connection.connect()
        STATEMENT_TIMEOUT.apply(milliseconds=str(int(STATEMENT_TIMEOUT_SECONDS * 1000)))
    except Exception as error:
        text = f"cannot connect to alias {alias!r}: {first_line(error)}"
        yield Finding(Grade.FAIL, "database", text, "Check DATABASES.")
    else:
        read_report = cache(problems.read)
        for subject in CHECKS:
            yield from diagnose(subject, read_report)
    finally:
        close(connection)
        connections[alias] = callers_connection


def diagnose(subject: str, read_report: Callable[[], HealthReport | Exception] = problems.read) -> Findings:
    """Return the findings of a subject's check, and the problems that `pgbus status` reports about that subject."""
    findings = _run_check(subject, CHECKS[subject])
    return problems.with_problems(subject, list(findings), read_report()) if subject in problems.SUBJECTS else findings


def _run_check(subject: str, check: Check) -> Findings:
    try:
        yield from check()
    except Exception as error:
        yield Finding(problems.grade_of_error(error), subject, f"the check could not run: {first_line(error)}")
