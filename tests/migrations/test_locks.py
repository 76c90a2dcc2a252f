"""Migrations never make the application queue behind them."""

from __future__ import annotations

import re
from contextlib import contextmanager, suppress
from io import StringIO
from itertools import count
from types import SimpleNamespace

import pytest
from django.core.management import CommandError, call_command
from django.core.management.sql import emit_post_migrate_signal
from django.db import connection, migrations, transaction
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.state import ProjectState

from django_pgbus import Stream, apps
from django_pgbus.migrations import _base
from django_pgbus.migrations._base import OnlineMigration
from django_pgbus.models import StreamLog
from django_pgbus.storage.postgres import schema_changes
from tests.migrations.ours import OURS
from tests.support.bouncer import Bouncer, is_installed
from tests.support.ranges import a_stream, empty_registries
from tests.support.sessions import POOLED, execute, sessions
from tests.tiers import by_depth

pytestmark = pytest.mark.skipif(POOLED, reason="these tests change session settings")

TABLES = "SELECT tablename FROM pg_tables WHERE schemaname = 'scratch' AND tablename ~ '^pgbus_' ORDER BY 1"
SCHEMA = """
    SELECT concat_ws(' ', table_name, column_name, data_type, column_default)
    FROM information_schema.columns
    WHERE table_schema = 'scratch' AND table_name ~ '^pgbus_'
    UNION ALL
    SELECT indexdef FROM pg_indexes WHERE schemaname = 'scratch' AND tablename ~ '^pgbus_'
    UNION ALL
    SELECT pg_get_triggerdef(pg_trigger.oid)
    FROM pg_trigger JOIN pg_class ON pg_class.oid = tgrelid
    WHERE relnamespace = 'scratch'::regnamespace AND NOT tgisinternal
    ORDER BY 1
"""
TABLE_IDS = "SELECT oid, relname FROM pg_class WHERE relnamespace = 'scratch'::regnamespace AND relkind = 'r'"
LOCKED_AGAINST_WRITES = """
    SELECT relation FROM pg_locks
    WHERE pid = pg_backend_pid() AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
"""
INDEX_IS_VALID = "SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('pgbus_a_n')"
BUILD_INDEX = ["DROP INDEX CONCURRENTLY IF EXISTS pgbus_a_n", "CREATE INDEX CONCURRENTLY pgbus_a_n ON pgbus_a (n)"]
ALTER_BOTH = ["ALTER TABLE pgbus_a ADD COLUMN m int", "ALTER TABLE pgbus_b ADD COLUMN m int"]


@pytest.fixture
def scratch(transactional_db, monkeypatch):
    """Yield a second session. Both sessions work in an empty schema."""
    monkeypatch.setattr(schema_changes, "LOCK_MILLISECONDS", 20)
    monkeypatch.setattr(schema_changes, "WEAK_LOCK_MILLISECONDS", 20)
    monkeypatch.setattr(schema_changes, "PAUSE_SECONDS", 0.01)
    execute("CREATE SCHEMA scratch")
    execute("SET search_path = scratch")
    try:
        with sessions() as other:
            other.sql("SET search_path = scratch")
            yield other
    finally:
        execute("RESET ALL")
        execute("DROP SCHEMA scratch CASCADE")


@pytest.fixture
def blocker(scratch):
    """Return a session whose open transaction has written to pgbus_b."""
    execute("CREATE TABLE pgbus_a (n int)")
    execute("CREATE TABLE pgbus_b (n int)")
    scratch.open()
    scratch.sql("INSERT INTO pgbus_b VALUES (1)")
    return scratch


@contextmanager
def between_tries(call):
    """Call `call` in place of each pause, and yield the list of its results."""
    results = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(_base, "time", SimpleNamespace(sleep=lambda seconds: results.append(call())))
        yield results


def apply(statements, *, atomic=True, using=connection):
    migration = OnlineMigration("9999_example", "pgbus")
    migration.operations, migration.atomic = [migrations.RunSQL(statements)], atomic
    with using.schema_editor(atomic=atomic) as editor:
        migration.apply(ProjectState(), editor)


def sql_of(name, **options):
    return call_command("sqlmigrate", "pgbus", name, stdout=StringIO(), skip_checks=True, **options)


def test_every_migration_has_the_base_class():
    assert len(OURS) >= 23
    assert [found.name for found in OURS if not isinstance(found, OnlineMigration)] == []


@pytest.mark.django_db
def test_no_migration_since_the_first_release_blocks_writers_while_it_scans_a_table():
    loader = MigrationLoader(connection)
    for migration in OURS[10:]:
        sql = "\n".join(loader.collect_sql([(migration, False)]))
        new = set(re.findall(r'CREATE TABLE "?(\w+)', sql))
        indexed = re.findall(r'CREATE (?:UNIQUE )?INDEX (?!CONCURRENTLY)[^;]*? ON "?(\w+)', sql)
        scanned = re.findall(r'ALTER TABLE "?(\w+)[^;]*(?:ADD CONSTRAINT(?![^;]*NOT VALID)|SET NOT NULL| TYPE )', sql)
        assert {*indexed, *scanned} <= new, migration.name


def test_every_migration_gives_way_in_both_directions(scratch):
    def run(migration, state, *, backwards):
        scratch.open()
        for (table,) in execute(TABLES):
            scratch.sql(f"LOCK TABLE {table} IN ROW EXCLUSIVE MODE")
        with between_tries(lambda: scratch.sql("ROLLBACK")) as pauses:
            state = (executor.unapply_migration if backwards else executor.apply_migration)(state.clone(), migration)
        scratch.commit()
        if pauses:
            waited.add((migration.name[:4], backwards))
        emit_post_migrate_signal(0, False, "default", plan=[], apps=ProjectState().apps)
        return state

    executor, waited, steps, state = MigrationExecutor(connection), set(), [], ProjectState()
    executor.recorder.ensure_schema()
    with empty_registries():
        for migration in OURS:
            steps.append((migration, state, execute(SCHEMA)))
            state = run(migration, state, backwards=False)
        assert len(executor.recorder.applied_migrations()) == len(OURS)
        for migration, state, schema in reversed(steps):
            run(migration, state, backwards=True)
            assert execute(SCHEMA) == schema, migration.name

    altering = ["0002", "0003", "0004", "0007", "0009", "0010", "0014", "0015", "0016", "0017", "0019", "0021", "0022"]
    assert waited >= {(number, backwards) for number in altering for backwards in (False, True)}


def migrate_one(migration, state, *, backwards=False):
    with connection.schema_editor(atomic=migration.atomic) as editor:
        return (migration.unapply if backwards else migration.apply)(state.clone(), editor)


def test_migrations_lock_one_table_at_a_time(scratch):
    def run(migration, state, *, backwards):
        def watch(send, *arguments):
            result = send(*arguments)
            locked = {tables[oid] for (oid,) in connection.connection.execute(LOCKED_AGAINST_WRITES) if oid in tables}
            if len(locked) > 1:
                together[migration.name, backwards] = locked
            return result

        tables = dict(execute(TABLE_IDS))
        with connection.execute_wrapper(watch):
            return migrate_one(migration, state, backwards=backwards)

    together = {}
    steps = []
    state = ProjectState()
    for migration in OURS[:10]:  # No worker ran before the first release.
        state = migrate_one(migration, state)
    for migration in OURS[10:]:
        steps.append((migration, state))
        state = run(migration, state, backwards=False)
    for migration, state in reversed(steps):
        if migration.name > "0031":  # The reverse of an earlier one may drop several tables together.
            run(migration, state, backwards=True)
    assert together == {}


def test_a_migration_can_be_repeated_after_an_interruption_at_each_commit(scratch, monkeypatch):
    def interrupted(migration, state, commits, *, backwards):
        def commit(*args, **kwargs):
            result = schema_changes.run_with_retries(*args, **kwargs)
            if next(numbers) == commits:
                raise InterruptedError
            return result

        numbers = count(1)
        with monkeypatch.context() as patch, suppress(InterruptedError):
            patch.setattr(_base, "run_with_retries", commit)
            migrate_one(migration, state, backwards=backwards)

    following = ProjectState()
    for migration in OURS:
        state = following
        before = execute(SCHEMA)
        following = migrate_one(migration, state)
        after = execute(SCHEMA)
        if migration.atomic or migration not in by_depth(quick=OURS[-10:], full=OURS):  # Released ones never change.
            continue
        for commits in range(1, len(migration.operations) + 1):
            interrupted(migration, state, commits, backwards=True)
            migrate_one(migration, state, backwards=True)
            assert execute(SCHEMA) == before, (migration.name, commits)
            interrupted(migration, state, commits, backwards=False)
            migrate_one(migration, state)
            assert execute(SCHEMA) == after, (migration.name, commits)


def test_a_blocked_migration_releases_its_locks_and_names_the_blocker(blocker, capsys):
    pid = execute("SELECT pg_backend_pid()")[0][0]

    def look():
        held = blocker.sql("SELECT locktype FROM pg_locks WHERE pid = %s", pid)
        blocker.commit()
        return held

    with between_tries(look) as held:
        apply(ALTER_BOTH)

    assert held == [[]]  # It keeps neither the lock on pgbus_a nor a transaction id.
    assert execute("SELECT a.m, b.m FROM pgbus_b AS b LEFT JOIN pgbus_a AS a ON true") == [(None, None)]
    message = capsys.readouterr().err
    assert "pgbus_b" in message
    assert f"pid {blocker.pid} " in message
    assert "pgbus_a" not in message


def test_the_locks_of_one_transaction_share_the_timeout(scratch, monkeypatch):
    monkeypatch.setattr(schema_changes, "LOCK_MILLISECONDS", 100)
    apply(
        [
            "CREATE TABLE pgbus_a ()",
            "SELECT pg_sleep(0.1)",
            "CREATE TABLE seen AS SELECT current_setting('lock_timeout')",
        ]
    )
    assert execute("TABLE seen") == [("10ms",)]


def test_a_migration_gives_up_and_changes_nothing(blocker, monkeypatch):
    monkeypatch.setattr(schema_changes, "MAX_WAIT_SECONDS", 0.05)
    before = execute(SCHEMA)
    with pytest.raises(CommandError, match=rf"pgbus_b.*pid {blocker.pid} "):
        apply(ALTER_BOTH)
    assert execute(SCHEMA) == before
    assert not connection.in_atomic_block


def test_a_migration_outwaits_maintenance_with_a_lock_that_blocks_no_writer(blocker):
    """PostgreSQL cancels an autovacuum only for a session that has waited for `deadlock_timeout`."""
    blocker.sql("LOCK TABLE pgbus_b IN SHARE UPDATE EXCLUSIVE MODE")
    sent = []
    with (
        between_tries(blocker.commit),
        connection.execute_wrapper(lambda run, sql, *rest: sent.append(sql) or run(sql, *rest)),
    ):
        apply(ALTER_BOTH)
    assert "LOCK TABLE pgbus_b IN SHARE UPDATE EXCLUSIVE MODE" in sent


def test_an_interrupted_index_build_is_repeated(blocker, monkeypatch):
    blocker.sql("INSERT INTO pgbus_a VALUES (1)")
    with monkeypatch.context() as patch:
        patch.setattr(schema_changes, "MAX_WAIT_SECONDS", 0)
        with pytest.raises(CommandError, match=rf"pgbus_a.*pid {blocker.pid} "):
            apply(BUILD_INDEX, atomic=False)
    assert execute(INDEX_IS_VALID) == [(False,)]

    with between_tries(lambda: blocker.sql("ROLLBACK")):
        apply(BUILD_INDEX, atomic=False)
    assert execute(INDEX_IS_VALID) == [(True,)]


@pytest.mark.parametrize("concurrently", [False, True])
def test_the_timeouts_of_the_role_do_not_apply_and_are_restored(scratch, concurrently):
    execute("SET lock_timeout = '1h'")
    execute("SET statement_timeout = '2h'")
    show = "SELECT current_setting('lock_timeout') AS lock, current_setting('statement_timeout') AS statement"
    if concurrently:
        apply([f"CREATE TABLE seen AS {show}", BUILD_INDEX[0]], atomic=False)
        assert execute(show) == [("1h", "2h")]
    else:
        with transaction.atomic():
            apply([f"CREATE TABLE seen AS {show}"])
            assert execute(show) == [("1h", "2h")]
    assert execute("TABLE seen") == [("20ms", "0")]


@pytest.mark.processes
@pytest.mark.skipif(not is_installed(), reason="PgBouncer is not installed")
def test_behind_a_pooler_no_session_setting_is_changed(blocker):
    blocker.sql("INSERT INTO pgbus_a VALUES (1)")
    bouncer = Bouncer(connection.settings_dict, pool=1)
    pooled = connection.copy()
    pooled.settings_dict.update(bouncer.database(connection.settings_dict["NAME"], OPTIONS={}))

    def look():
        with pooled.cursor() as cursor:
            cursor.execute("SHOW lock_timeout")
            blocker.sql("ROLLBACK")
            return cursor.fetchone()

    try:
        with pooled.cursor() as cursor:
            cursor.execute("SET search_path = scratch")  # The pool has one session.
        execute("SELECT pg_sleep(0.03)")  # The blocker must be older than the timeout.
        with between_tries(look) as seen:
            apply(BUILD_INDEX, atomic=False, using=pooled)
        assert set(seen) == {("0",)}
        assert execute(INDEX_IS_VALID) == [(True,)]
    finally:
        pooled.close()
        bouncer.stop()


def test_declaring_a_stream_gives_way(transactional_db, monkeypatch):
    monkeypatch.setattr(schema_changes, "LOCK_MILLISECONDS", 20)
    monkeypatch.setattr(schema_changes, "MAX_WAIT_SECONDS", 0)
    with empty_registries(), sessions() as other:
        a_stream()
        Stream("ledger", retention=3600)
        other.open()
        other.sql("SELECT FROM pgbus_streams FOR NO KEY UPDATE")
        with pytest.raises(CommandError, match=rf"pgbus_streams.*pid {other.pid} "):
            apps._after_migrate(using="default", plan=[])
        other.commit()
        apps._after_migrate(using="default", plan=[])
    assert StreamLog.objects.get(name="ledger").retention.total_seconds() == 3600


@pytest.mark.django_db
def test_sqlmigrate_shows_the_timeout_and_builds_indexes_outside_transactions():
    lines = [line.split()[:3] for line in sql_of("0019").splitlines() if not line.startswith("--")]
    assert [line[0] for line in lines] == ["BEGIN;", "SET", "ALTER", "COMMIT;", "DROP", "CREATE"]
    assert lines[1] == ["SET", "LOCAL", "lock_timeout"]
