"""Which statements count as changing their session."""

from __future__ import annotations

import sys

import pytest

import django_pgbus.worker.process  # noqa: F401  (imports the statements)
from django_pgbus.storage.postgres.session_state import changes_session
from django_pgbus.storage.postgres.statement import Statement

CHANGES = [
    "set search_path to acme",
    "/* tagged */ SET\nSESSION AUTHORIZATION reader",
    "SELECT 1; -- it's next\n SET TIME ZONE 'Asia/Tokyo'",
    "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
    "RESET ALL",
    "SELECT set_config('app.tenant', %s, false)",
    "SELECT set_config('a.a', 'true', true), set_config('a.b', lower(%s), %s)",
    'SELECT "t"."id", SET_CONFIG(%s, %s, false) AS "x" FROM "t"',
    'SELECT "t"."id" FROM "t" WHERE pg_try_advisory_lock("t"."id")',
    "SELECT pg_advisory_lock_shared(1)",
    "CREATE GLOBAL TEMPORARY TABLE t (n int)",
    "SELECT 1 INTO TEMP t",
    "CREATE FUNCTION pg_temp.f() RETURNS int RETURN 1",
    "DECLARE c CURSOR WITH HOLD FOR SELECT 1",
    "SELECT auth.set_tenant(7)",
    'SELECT "set_tenant"(7)',
    "SELECT * FROM set_tenant(7)",
    "CALL anything()",
    "DO $$ BEGIN NULL; END $$",
]
HARMLESS = [
    'UPDATE "t" SET "n" = 1',
    "UPDATE t\nSET n = 1",
    "INSERT INTO t VALUES ('a; SET b', E'\\'; SET c')",
    "INSERT INTO temperature VALUES (1)",
    'SELECT COUNT(*) AS "__count" FROM "t"',
    "SELECT max(n) FROM t",
    "SELECT pg_sleep(1)",
    "SELECT pg_advisory_xact_lock(1)",
    "SELECT set_config('a.b', coalesce(%s, ')'), true)",
    "SET LOCAL lock_timeout = 1",
    "SET  CONSTRAINTS ALL IMMEDIATE",
    "SET TRANSACTION READ ONLY",
    "CREATE TEMP TABLE t (n int) ON COMMIT DROP",
]


def test_statements_that_change_the_session_are_recognised():
    assert [sql for sql in CHANGES if not changes_session(sql)] == []


def test_other_statements_are_not():
    assert [sql for sql in HARMLESS if changes_session(sql)] == []


@pytest.mark.parametrize("package", ["storage.queues", "storage.jobs", "events", "streams", "limits", "batches"])
def test_the_statements_that_jobs_run_for_pgbus_cost_no_reconnect(package):
    modules = [module for name, module in sys.modules.copy().items() if name.startswith(f"django_pgbus.{package}.")]
    found = {name: value for module in modules for name, value in vars(module).items() if type(value) is Statement}
    for maintenance in ("SET_LOCK_TIMEOUT", "TRY_RETENTION_SESSION_LOCK"):
        found.pop(maintenance, None)
    assert found
    assert [name for name, statement in found.items() if changes_session(statement.sql)] == []
