"""
`pgbus_doctor`: what could keep jobs from running here, each look in one line.

The system checks come first, since most of what can be wrong can be known without a worker. Then the looks at the
living system: they read and change nothing, are bounded (rows and seconds), and know nothing of each other; one that
cannot be made says so, and the next is made all the same.
"""

from __future__ import annotations

from typing import Final

from django.db import DatabaseError, connections

from django_pgbus.conf import database
from django_pgbus.diagnostics.doctor import (
    permissions,
    project,
    schedules,
    schema,
    sequences,
    server,
    settings,
    vacuum,
    workload,
)
from django_pgbus.diagnostics.doctor import streams as doctor_streams
from django_pgbus.diagnostics.doctor.findings import Finding, Findings, Grade, Look
from django_pgbus.postgres.own_connection import IMPATIENT, close, own_connection

LOOK_TAKES: Final = 5.0  # seconds that a statement may take

LOOKS: Final[dict[str, Look]] = {
    "database": server.server,
    "settings": settings.look,
    "schema": schema.migrations,
    "tables": schema.tables,
    "sequences": sequences.look,
    "permissions": permissions.look,
    "notifications": server.notifications,
    "connections": server.room,
    "workers": workload.workers,
    "queues": workload.queues,
    "tasks": workload.tasks,
    "events": workload.events,
    "schedules": schedules.look,
    "streams": doctor_streams.look,
    "autovacuum": vacuum.tables,
    "transactions": vacuum.transactions,
}


def examine() -> Findings:
    """Yield what is found, one look after the other."""
    yield from _look("configuration", project.configuration)
    yield from _look("routing", project.routing)
    alias = database()
    before = connections[alias]
    connection = own_connection("doctor")
    try:
        connection.connect()
        IMPATIENT.hold(milliseconds=str(int(LOOK_TAKES * 1000)))
    except Exception as error:
        yield Finding(Grade.FAIL, "database", f"alias {alias!r} cannot be reached: {_line(error)}", "Check DATABASES.")
    else:
        for subject, look in LOOKS.items():
            yield from _look(subject, look)
    finally:
        close(connection)
        connections[alias] = before


def _look(subject: str, look: Look) -> Findings:
    try:
        yield from look()
    except Exception as error:
        grade = Grade.WARN if isinstance(error, DatabaseError) else Grade.FAIL
        yield Finding(grade, subject, f"could not be looked at: {_line(error)}")


def _line(error: Exception) -> str:
    lines = str(error).strip().splitlines()
    return lines[0] if lines else repr(error)
