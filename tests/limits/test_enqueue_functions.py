"""The database functions that enqueue one job: their installed text, their cost, and the places where they must work."""

from __future__ import annotations

import os
import subprocess

import pytest
from django.db import ProgrammingError, connection, transaction
from django.test.utils import CaptureQueriesContext

from django_pgbus import ConcurrencyLimitExceeded, JobNotUnique
from django_pgbus.embedded import find_binaries
from django_pgbus.limits.admission_sql import FUNCTIONS
from django_pgbus.operations.doctor import schema
from django_pgbus.runtime.plugins.findings import Grade
from tests.support.bouncer import in_front_of, is_installed
from tests.support.constrained import enqueue, one_or_error, slots, unique
from tests.support.enqueue_functions import EVERY_WAY, enqueue_in_every_way
from tests.support.mutations import fails_if, without_in_function
from tests.support.queueing import COMMITTED
from tests.support.sessions import POOLED, connected, execute

pytestmark = COMMITTED

SETTINGS = "SELECT name, setting FROM pg_settings"


def installed_text():
    definitions = execute("SELECT pg_get_functiondef(unnest(%s::regproc[]))", [list(FUNCTIONS)])
    return [definition.split() for (definition,) in definitions]


def test_the_migrations_install_the_text_of_the_package():
    migrated = installed_text()
    with transaction.atomic():
        for definition in FUNCTIONS.values():
            execute(definition)
        in_package = installed_text()
        transaction.set_rollback(True)
    assert migrated == in_package, "A changed function needs a migration. See docs/contributing/sql.md."


@pytest.mark.parametrize(
    ("task", "error"), [(unique, JobNotUnique), (one_or_error, ConcurrencyLimitExceeded)], ids=["duplicate", "full"]
)
def test_a_refusal_is_one_statement_that_locks_no_row(task, error):
    enqueue(task, "a")
    with transaction.atomic():
        with CaptureQueriesContext(connection) as sent, pytest.raises(error):
            task.enqueue("a")
        assert len(sent) == 1
        assert execute("SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND mode = 'RowShareLock'") == []


@fails_if(
    without_in_function(
        "pgbus_send_with_slot",
        ("'lock_timeout', max_wait,", "'lock_timeout', '1s',"),
        ("IF max_wait IS NOT NULL", "IF true"),
    )
)
def test_a_job_that_may_not_wait_takes_its_slot_in_one_statement_of_the_callers_transaction():
    with transaction.atomic():
        execute("SET LOCAL lock_timeout = '7s'")
        before = execute(SETTINGS)
        with CaptureQueriesContext(connection) as sent:
            id = enqueue(one_or_error, "a")
        assert (len(sent), slots("a")) == (1, {id: 1})
        assert execute(SETTINGS) == before


@pytest.mark.skipif(POOLED or not is_installed(), reason="The test starts a PgBouncer of its own.")
def test_clients_of_a_pooler_share_a_session_and_leave_no_setting_in_it():
    info = connection.cursor().connection.info
    with in_front_of({"HOST": info.host, "PORT": str(info.port)}, pool=1) as bouncer:
        for key in "ab":
            with connected(**bouncer.database(connection.settings_dict["NAME"])):
                before = dict(execute(SETTINGS))
                assert enqueue_in_every_way(key) == EVERY_WAY
                assert before.items() <= dict(execute(SETTINGS)).items()


@pytest.mark.needs_session("it sets the search_path of the session")
def test_the_functions_use_the_tables_that_the_search_path_finds():
    tables = execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename ~ '^pgbus_[a-z_]+$'")
    execute("CREATE SCHEMA tenant; CREATE SCHEMA own_tables")
    try:
        for (table,) in tables:
            execute(f"CREATE TABLE own_tables.{table} (LIKE public.{table} INCLUDING ALL)")
        for path, key in [("public", "a"), ("tenant, public", "b"), ("own_tables, public", "a"), ("public", "c")]:
            execute(f"SET search_path = {path}")
            assert enqueue_in_every_way(key) == EVERY_WAY
        assert execute("SELECT count(*) FROM own_tables.pgbus_messages") == [(3,)]
    finally:
        execute("RESET search_path; DROP SCHEMA tenant, own_tables CASCADE")


@pytest.mark.skipif(POOLED, reason="The pooler does not know the restored database.")
def test_the_functions_work_in_a_restored_dump():
    info = connection.cursor().connection.info
    name = f"{info.dbname}_restored"
    variables = {"PGHOST": info.host, "PGPORT": str(info.port), "PGUSER": info.user, "PGPASSWORD": info.password}

    def run(program, *arguments, input=None):
        command = [find_binaries() / program, *arguments]
        return subprocess.run(command, input=input, env=os.environ | variables, capture_output=True, check=True).stdout

    first = enqueue(unique, "old")
    execute(f'CREATE DATABASE "{name}" TEMPLATE template0')
    try:
        run("pg_restore", "--exit-on-error", "--dbname", name, input=run("pg_dump", "--format=custom", info.dbname))
        with connected(NAME=name):
            assert enqueue_in_every_way("a") == EVERY_WAY
            with pytest.raises(JobNotUnique) as refusal:
                unique.enqueue("old")
        assert refusal.value.holder == str(first)
    finally:
        execute(f'DROP DATABASE "{name}" WITH (FORCE)')


def test_the_doctor_and_the_enqueue_point_to_migrate_if_the_functions_are_missing():
    with transaction.atomic():
        execute(f"DROP FUNCTION {', '.join(FUNCTIONS)}")
        assert {finding.where for finding in schema.tables() if finding.grade is Grade.FAIL} == FUNCTIONS.keys()
        with pytest.raises(ProgrammingError, match="manage.py migrate"):
            unique.enqueue("a")
        transaction.set_rollback(True)
