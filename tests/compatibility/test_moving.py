"""Consumer groups and relays go on without a repair after a restore, `pg_upgrade` or a logical cut-over."""

import subprocess
import sys

import pytest

from django_pgbus.embedded import find_binaries
from tests.compatibility.database import HERE, environment, released_database
from tests.compatibility.servers import POSTGRES_15, server
from tests.processes.support.harness import until

pytestmark = [pytest.mark.release, pytest.mark.processes, pytest.mark.timeout(300)]

INDEXES = """
    SELECT count(indexrelid) FILTER (WHERE indisunique AND indisvalid AND indisreplident) = 1 AND count(indexrelid) = 1
    FROM pg_class LEFT JOIN pg_index ON indrelid = pg_class.oid
    WHERE relname ~ '^pgbus_stream_[0-9]' AND relkind IN ('r', 'p')
    GROUP BY relname
"""


def manage(on, *arguments, app="moving_app"):
    variables = environment(on.database, "0.1.0") | {"DJANGO_SETTINGS_MODULE": f"{app}.settings"}
    command = [sys.executable, "-m", "django", *arguments]
    done = subprocess.run(command, env=variables, cwd=HERE / "project", capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def append(on, *numbers):
    on.sql(f"INSERT INTO pgbus_stream_1 (payload) SELECT to_json(unnest(ARRAY{list(numbers)}))")


def drain(on):
    """Run a worker until the group and the relay have caught up, and return all that the group has handled."""
    manage(on, "runworker", "--burst")
    assert (
        on.sql("SELECT committed FROM pgbus_stream_cursors") == on.sql("SELECT max(position) FROM pgbus_stream_1") * 2
    )
    return on.sql("SELECT number FROM handled ORDER BY 1")


def fill(on):
    """Leave a stream with the handled entries 1 and 2, a gap, and the unhandled entry 3."""
    on.sql("CREATE TABLE handled (number int PRIMARY KEY)")
    manage(on, "migrate")
    append(on, 1, 2)
    assert drain(on) == [1, 2]
    on.sql("SELECT nextval('pgbus_stream_1_position')")
    append(on, 3)


@pytest.fixture
def old():
    with server() as made:
        yield made.create("--data-checksums").start()


@pytest.fixture
def new():
    with server() as made:
        yield made


def test_pg_upgrade_from_postgresql_15(new):
    if not (POSTGRES_15 / "initdb").is_file() or POSTGRES_15.samefile(find_binaries()):
        pytest.skip("Needs PostgreSQL 15 in PGBUS_PG15_BIN, and a newer version for the suite.")
    with server(POSTGRES_15) as old:
        fill(old.create("--data-checksums").start())
        old.stop()
        new.create("--data-checksums")
        new.run("pg_upgrade", "-b", old.binaries, "-d", old.data, "-D", new.data, "--no-sync", "--link")
    append(new.start(), 4)
    assert drain(new) == [1, 2, 3, 4]


def restore_over_itself(on, *, before_each):
    on.run("pg_dump", "-Fc", "-f", "backup", on.database["NAME"])
    for options in (["--single-transaction"], ["-j", "4"], ["--if-exists", "--single-transaction", "--schema=public"]):
        on.sql("SELECT pgbus_attach_partition(1, 4)")  # The backup does not know this partition.
        on.sql(before_each)
        on.run("pg_restore", "--clean", "--exit-on-error", *options, "-d", on.database["NAME"], "backup")
        assert set(on.sql(INDEXES)) == {True}


def test_stream_tables_with_a_primary_key_are_converted_in_place_and_can_be_restored_over(old):
    files = "SELECT pg_relation_filenode('pgbus_stream_1_p0')"
    entries = "SELECT position FROM pgbus_stream_1 ORDER BY 1"
    with released_database(old.database, "0.3.0") as old.database:
        # This is too large to be indexed while appends wait. A plain column is not compressed.
        old.sql("ALTER TABLE pgbus_stream_1 ALTER payload SET STORAGE PLAIN")
        old.sql(
            "INSERT INTO pgbus_stream_1 (payload) SELECT ('3' || repeat(' ', 7000))::json FROM generate_series(1, 500)"
        )
        before = old.sql(files), old.sql(entries)
        manage(old, "migrate", app="upgrade_app")
        assert (old.sql(files), old.sql(entries)) == before
        assert set(old.sql(INDEXES)) == {True}

        restore_over_itself(old, before_each="DELETE FROM pgbus_stream_1")
        assert old.sql(entries) == before[1]


def test_a_backup_is_restored_over_its_database(old):
    fill(old)
    append(old, 4)
    assert drain(old) == [1, 2, 3, 4]
    append(old, 5)
    restore_over_itself(old, before_each="DELETE FROM handled")
    old.sql("SELECT pgbus_append(name, '6') FROM pgbus_streams WHERE id = 1")
    assert drain(old) == [1, 2, 3, 4, 5, 6]


def test_one_schema_is_restored_elsewhere_and_renamed(old, new):
    old.sql("CREATE SCHEMA shop; ALTER DATABASE postgres SET search_path = shop")
    fill(old)
    old.run("pg_dump", "-Fc", "-f", "backup")
    new.create().start().sql("CREATE SCHEMA shop")
    new.run("pg_restore", "--schema=shop", "--exit-on-error", "-d", "postgres", old.folder / "backup")
    new.sql("""
        ALTER SCHEMA shop RENAME TO copy;
        ALTER DATABASE postgres SET search_path = copy;
        CREATE ROLE app LOGIN;
        GRANT USAGE ON SCHEMA copy TO app;
        GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA copy TO app;
        GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA copy TO app
    """)
    new.database["USER"] = "app"
    manage(new, "shell", "-c", "from django_pgbus import Stream; Stream('late').ensure()")
    assert set(new.sql(INDEXES)) == {True}
    new.sql("SELECT pgbus_append(name, '4') FROM pgbus_streams WHERE id = 1")
    assert drain(new) == [1, 2, 3, 4]


def test_a_logical_cut_over(old, new):
    fill(old)
    old.run("pg_dump", "-Fc", "--schema-only", "-f", "schema")
    old.sql("CREATE PUBLICATION everything FOR ALL TABLES")
    new.create().start().run("pg_restore", "--exit-on-error", "-d", "postgres", old.folder / "schema")
    new.sql(f"CREATE SUBSCRIPTION copy CONNECTION 'host={old.folder} user=postgres' PUBLICATION everything")
    new.sql("ALTER SYSTEM SET wal_retrieve_retry_interval = '50ms'")
    new.sql("SELECT pg_reload_conf()")
    while left := new.sql("SELECT srrelid FROM pg_subscription_rel WHERE srsubstate <> 'r' ORDER BY 1"):
        until(lambda: new.sql("SELECT srrelid FROM pg_subscription_rel WHERE srsubstate <> 'r' ORDER BY 1") != left, 60)
    old.sql("DELETE FROM pgbus_stream_1 WHERE position = 1")  # Retention needs a replica identity.
    until(lambda: new.sql("SELECT position FROM pgbus_stream_1 ORDER BY 1") == [2, 4], 60)

    epochs = "SELECT DISTINCT epoch FROM pgbus_stream_cursors"
    manage(new, "migrate")
    assert new.sql(epochs) == old.sql(epochs)

    new.sql("ALTER SUBSCRIPTION copy DISABLE")
    append(new, 4)
    assert drain(new) == [1, 2, 3, 4]


def test_the_remedies_for_a_subscriber_that_lacks_new_partitions(old, new):
    def append_in_partition(number):
        old.sql(f"SELECT pgbus_attach_partition(1, {number})")
        old.sql(f"SELECT setval('pgbus_stream_1_position', {number} * partition_size) FROM pgbus_streams WHERE id = 1")
        append(old, number)

    def catch_up():
        entries = "SELECT position FROM pgbus_stream_1 ORDER BY 1"
        until(lambda: new.sql("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel") == [True], 60)
        until(lambda: new.sql(entries) == old.sql(entries), 60)

    manage(old, "migrate")
    old.run("pg_dump", "-Fc", "--schema-only", "-f", "schema")
    old.sql("CREATE PUBLICATION warehouse FOR TABLE pgbus_streams, pgbus_stream_1")
    new.create().start("wal_retrieve_retry_interval=200ms")
    new.run("pg_restore", "--exit-on-error", "-d", "postgres", old.folder / "schema")
    new.sql(f"CREATE SUBSCRIPTION copy CONNECTION 'host={old.folder} user=postgres' PUBLICATION warehouse")
    catch_up()

    append_in_partition(3)
    until(lambda: new.sql("SELECT apply_error_count > 0 FROM pg_stat_subscription_stats") == [True], 60)
    new.sql("SELECT pgbus_attach_partition(1, 3)")
    new.sql("ALTER SUBSCRIPTION copy REFRESH PUBLICATION")
    catch_up()

    old.sql("ALTER PUBLICATION warehouse SET (publish_via_partition_root = true)")
    new.sql("SELECT pgbus_attach_partition(1, n) FROM generate_series(4, 5) AS n")
    new.sql("ALTER SUBSCRIPTION copy REFRESH PUBLICATION WITH (copy_data = false)")
    append_in_partition(5)
    catch_up()

    new.sql("CREATE TABLE pgbus_stream_1_rest PARTITION OF pgbus_stream_1 DEFAULT")
    new.sql("ALTER TABLE pgbus_stream_1_rest REPLICA IDENTITY USING INDEX pgbus_stream_1_rest_position_idx")
    append_in_partition(6)
    catch_up()
    assert new.sql("SELECT count(*) FROM pgbus_stream_1") == [3]
    old.sql("DELETE FROM pgbus_stream_1")
    catch_up()


def test_point_in_time_recovery(old, new):
    old.sql("ALTER SYSTEM SET wal_keep_size = '1GB'")
    old.sql("SELECT pg_reload_conf()")
    old.run("pg_basebackup", "-D", new.data, "--checkpoint=fast", "--no-sync")
    fill(old)
    old.sql("SELECT pg_create_restore_point('target')")
    append(old, 4)
    assert drain(old) == [1, 2, 3, 4]
    old.stop()

    (new.data / "recovery.signal").touch(0o644)
    restore = f"restore_command='cp {old.data}/pg_wal/%f %p'"
    new.start(restore, "recovery_target_name=target", "recovery_target_action=promote")
    until(lambda: new.sql("SELECT pg_is_in_recovery()") == [False], 60)
    append(new, 5)
    assert drain(new) == [1, 2, 3, 5]
