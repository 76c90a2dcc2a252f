"""SQL is written in modules named `sql` or `*_sql`. docs/contributing/sql.md describes the exceptions."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[2] / "django_pgbus"
COMMAND = re.compile(
    r"[\s(]*(SELECT|WITH|INSERT|UPDATE|DELETE|MERGE|TRUNCATE|CREATE|ALTER|DROP|LOCK|SET|RESET|SHOW|LISTEN|NOTIFY|VACUUM"
    r"|ANALYZE|SAVEPOINT|ROLLBACK)\s"
)

EXCEPTIONS = {
    # They set up, watch or inspect a session.
    "storage/postgres/cancelling.py",
    "storage/postgres/listen.py",
    "storage/postgres/local_settings.py",
    "storage/postgres/optional_settings.py",
    "storage/postgres/own_connection.py",
    "storage/postgres/pooler.py",
    "storage/postgres/schema_changes.py",
    "storage/postgres/stall_detection.py",
    "storage/postgres/tenants.py",
    # They put the name of a table into the statement at run time.
    "schedules/beat/sources.py",
    "streams/logs.py",
    "streams/partitions.py",
    # It has the fragments that the `sql` modules share.
    "storage/queues/fragments.py",
    # They show SQL to an operator, or recognise that of a job, and do not run it.
    "operations/doctor/indexes.py",
    "operations/doctor/permissions.py",
    "operations/doctor/schema.py",
    "operations/doctor/sequences.py",
    "operations/doctor/vacuum.py",
    "operations/reporting/health/database.py",
    "storage/postgres/session_state.py",
}


def has_sql(source: str) -> bool:
    """Return whether a literal in the source starts with an SQL command."""
    values = [node.value for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Constant)]
    return any(COMMAND.match(value.decode("latin-1") if isinstance(value, bytes) else str(value)) for value in values)


def test_only_the_listed_modules_have_sql_outside_an_sql_module() -> None:
    found = {
        path.relative_to(PACKAGE).as_posix()
        for path in PACKAGE.rglob("*.py")
        if path.parent.name != "migrations"
        and not re.fullmatch(r"(\w+_)?sql", path.stem)
        and has_sql(path.read_text(encoding="utf-8"))
    }
    assert found == EXCEPTIONS


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ('Statement(sql="""\n    SELECT 1""")', True),
        ('cursor.execute(f"UPDATE {table} SET id = 1")', True),
        ('cursor.execute(b"RESET jit")', True),
        ('print("Grant SELECT on it.")  # SELECT 1', False),
    ],
)
def test_sql_is_told_from_other_text(source: str, *, expected: bool) -> None:
    assert has_sql(source) is expected
