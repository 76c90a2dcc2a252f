"""pgbus works with other drivers, extensions and server settings, on a full disk and on a read-only file system."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from ctypes.util import find_library
from importlib.util import find_spec

import psycopg
import pytest

from tests.compatibility.servers import POSTGRES_15, server
from tests.local_development.conftest import Project
from tests.processes.support.harness import until

pytestmark = [pytest.mark.processes, pytest.mark.release, pytest.mark.timeout(300)]

MANAGE = """
from django.core.management import execute_from_command_line

if __name__ == "__main__":
    execute_from_command_line()
"""
TASKS = """
import time

from asgiref.sync import sync_to_async
from django.db import connection

from django_pgbus import Stream, task

ledger = Stream("ledger")


def query(sql, *parameters):
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return [row[0] for row in cursor] if cursor.description else None


@task(max_attempts=1)
def plain(*statements, pause=0):
    for sql in statements:
        time.sleep(pause)
        rows = query(sql)
    return rows


@task(max_attempts=1, transactional=True)
def atomic(*statements):
    return plain.call(*statements)


@task(max_attempts=1)
async def coroutine(*statements, pause=0):
    return await sync_to_async(plain.func)(*statements, pause=pause)
"""
STREAMS = """
from django_pgbus import consume

from app.tasks import ledger, query


@consume(ledger, group="totals", transactional=True)
def note(entry):
    query("INSERT INTO handled VALUES (%s)", entry.payload)
"""
RESULTS = "SELECT result FROM pgbus_archive ORDER BY id"
UNFINISHED = "SELECT id FROM pgbus_messages UNION ALL SELECT id FROM pgbus_dead_letters"


def install(on, settings="", tasks=""):
    """Return a migrated project on this server. It lives in the server's folder, which the server's user can read."""
    (on.folder / "project").mkdir()
    project = Project(on.folder / "project")
    login = {"ENGINE": "django.db.backends.postgresql", **on.database}
    project.configure(f"DATABASES = {{'default': {login!r}}}\nPGBUS = {{}}\n{settings}")
    project.write("manage.py", MANAGE)
    project.write("app/tasks.py", TASKS + tasks)
    project.write("app/streams.py", STREAMS)
    on.sql("CREATE TABLE handled (number int PRIMARY KEY)")
    project.manage("migrate", "-v0")
    return project


def shell(project, code):
    project.manage("shell", "-v0", "-c", f"from app.tasks import *\n{code}")


@contextmanager
def worker(project, *arguments):
    command = [sys.executable, "manage.py", "runworker", *arguments]
    with subprocess.Popen(command, cwd=project.folder, env=project.environment) as process:
        try:
            yield process
        finally:
            process.terminate()
    assert process.returncode == 0


def skip_unless_mounts_work():
    if not shutil.which("unshare") or os.geteuid() or subprocess.run(["unshare", "--mount", "true"]).returncode:
        pytest.skip("Needs Linux, and the right to mount file systems.")


@pytest.fixture
def postgres():
    with server() as made:
        yield made.create().start()


def test_postgis():
    if not find_library("gdal") or not list(POSTGRES_15.parent.glob("lib/postgis-*")):
        pytest.skip("Needs GDAL, and PostgreSQL 15 with PostGIS in PGBUS_PG15_BIN.")
    tasks = """
from django.contrib.gis.geos import Point

@task(max_attempts=1, transactional=True)
def locate(x):
    from app.models import Place

    Place.objects.create(point=Point(x, 0))
    return Place.objects.get(point__dwithin=(Point(x, 0), 0.5)).point.x

@task(max_attempts=1)
async def async_locate(x):
    return await sync_to_async(locate.func)(x)
"""
    settings = """
DATABASES["default"]["ENGINE"] = "django.contrib.gis.db.backends.postgis"
INSTALLED_APPS += ["django.contrib.gis"]
"""
    with server(POSTGRES_15) as postgres:
        project = install(postgres.create().start("fsync=on"), settings, tasks)
        model = "class Place(models.Model):\n    point = models.PointField()"
        project.write("app/models.py", f"from django.contrib.gis.db import models\n{model}")
        project.manage("migrate", "--run-syncdb")
        shell(project, "for x in (1, 3, 5): locate.enqueue(x); async_locate.enqueue(x + 1); ledger.append(x)")
        project.manage("runworker", "--burst", "--threads=2")
        assert postgres.sql(RESULTS) == [1, 2, 3, 4, 5, 6]
        assert postgres.sql("SELECT number FROM handled ORDER BY 1") == [1, 3, 5]
        project.manage("pgbus_doctor")


@pytest.mark.skipif(not find_spec("psycopg2"), reason="Needs psycopg2.")
def test_psycopg2_beside_psycopg_3(postgres):
    tasks = f"""
import psycopg2

@task(max_attempts=1)
def drivers():
    own = psycopg2.connect(host={str(postgres.folder)!r}, user="postgres")
    with own, own.cursor() as cursor:
        cursor.execute("INSERT INTO handled VALUES (2)")
    own.close()
    return [connection.Database.__name__, *query("SELECT number FROM handled WHERE number = 2")]
"""
    project = install(postgres, tasks=tasks)
    shell(project, "drivers.enqueue(); ledger.append(1)")
    project.manage("runworker", "--burst")
    assert postgres.sql(RESULTS) == [["psycopg", 2]]
    assert postgres.sql("SELECT number FROM handled ORDER BY 1") == [1, 2]


def test_row_level_security(postgres):
    project = install(postgres)
    postgres.sql("""
        CREATE TABLE notes AS SELECT unnest(ARRAY['acme', 'globex']) AS tenant;
        ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON notes USING (tenant = current_setting('app.tenant', true));
        CREATE ROLE app LOGIN;
        GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO app;
        GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA public TO app
    """)
    shell(
        project,
        """
for kind in (plain, atomic, coroutine):
    kind.enqueue("SET app.tenant = 'acme'", "TABLE notes")
    kind.enqueue("TABLE notes")
""",
    )
    with (project.folder / "settings.py").open("a") as settings:
        settings.write("\nDATABASES['default']['USER'] = 'app'")

    postgres.sql("ALTER TABLE pgbus_messages ENABLE ROW LEVEL SECURITY")
    project.manage("runworker", "--burst", code=1)
    assert postgres.sql(RESULTS) == []

    postgres.sql("CREATE POLICY workers ON pgbus_messages TO app USING (true)")
    project.manage("runworker", "--burst", "--threads=1")
    assert postgres.sql(RESULTS) == [["acme"], []] * 3


def test_session_and_transaction_timeouts(postgres):
    if not postgres.sql("SELECT name FROM pg_settings WHERE name = 'transaction_timeout'"):
        pytest.skip("Needs PostgreSQL 17.")
    project = install(postgres)
    shell(
        project,
        """
atomic.enqueue("INSERT INTO handled VALUES (0)", "SELECT pg_sleep(60)")
for kind in (plain, coroutine):
    kind.enqueue("SELECT 0", "SELECT 1", pause=3)
atomic.enqueue("SELECT 1")
ledger.append(1)
""",
    )
    for name in ("transaction_timeout", "idle_session_timeout"):
        postgres.sql(f"ALTER ROLE postgres SET {name} = '2s'")
    with worker(project, "--threads=1"):
        until(lambda: postgres.sql("SELECT id FROM pgbus_messages") == [], 90)
        until(lambda: postgres.sql("TABLE handled") == [1], 60)
    assert postgres.sql(RESULTS) == [[1]] * 3
    assert postgres.sql("SELECT attempts FROM pgbus_dead_letters") == [1]
    assert (postgres.folder / "log").read_text().count("due to transaction timeout") == 1


def test_a_read_only_file_system_and_a_user_who_is_not_root(postgres):
    skip_unless_mounts_work()
    tasks = """
import os

@task(max_attempts=1)
def surroundings():
    folders = ("/", "/tmp", "/var/tmp", "/dev/shm", ".")
    return [os.getuid(), all(os.statvfs(folder).f_flag & os.ST_RDONLY for folder in folders)]
"""
    project = install(postgres, tasks=tasks)
    postgres.folder.chmod(0o755)
    jobs = "surroundings.enqueue(); atomic.enqueue('SELECT 1'); coroutine.enqueue('SELECT 2')"
    shell(project, f"{jobs}; ledger.append(1)")
    # With `bind`, a remount affects only the new mount namespace. The user has no account, as in Kubernetes.
    script = """
        for folder in / /tmp /var/tmp /dev/shm; do
            mount -o remount,bind,ro "$(findmnt -no TARGET -T $folder | tail -1)" || exit
        done
        exec setpriv --reuid=10001 --regid=10001 --clear-groups "$@"
    """
    command = ["unshare", "--mount", "sh", "-c", script, "sh", sys.executable, "manage.py", "runworker", "--burst"]
    environment = project.environment | {"HOME": "/", "USER": "", "LOGNAME": ""}
    subprocess.run([*command, "--processes=2"], cwd=project.folder, env=environment, check=True)
    assert postgres.sql(RESULTS) == [[10001, True], [1], [2]]
    assert postgres.sql("TABLE handled") == [1]


@pytest.fixture
def small_disk():
    """Yield a server whose data directory, which does not exist yet, is on a small disk."""
    skip_unless_mounts_work()
    with server() as made:
        disk = made.folder / "disk"
        disk.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=150m", "tmpfs", disk], check=True)
        made.data = disk / "data"
        try:
            yield made
        finally:
            made.run("pg_ctl", "-D", made.data, "-m", "immediate", "stop", check=False)
            subprocess.run(["umount", "--lazy", disk], check=True)


def fill_disk(postgres):
    """Use up the free space of the server's disk, and return the file that holds it."""
    filler = postgres.data.parent / "filler"
    with filler.open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(filler).free)
    return filler


def test_jobs_wait_while_the_disk_of_the_tables_is_full(small_disk):
    postgres = small_disk.create("--waldir", small_disk.folder / "wal").start()
    project = install(postgres)
    postgres.sql("CREATE TABLE written (job int, number int)")
    shell(
        project,
        """
for job in range(30):
    (plain, atomic, coroutine)[job % 3].enqueue(f"INSERT INTO written SELECT {job}, generate_series(1, 1000)")
""",
    )
    filler = fill_disk(postgres)
    with worker(project, "--threads=3"):
        until(lambda: (postgres.folder / "log").read_text().count("No space left on device") > 30, 60)
        filler.unlink()
        until(lambda: len(postgres.sql(RESULTS)) == 30, 120)
    assert postgres.sql(UNFINISHED) == []
    assert postgres.sql("SELECT count(*) FROM written GROUP BY job") == [1000] * 30


def test_a_worker_outlives_a_server_that_has_no_room_for_its_wal(small_disk):
    postgres = small_disk.create().start("restart_after_crash=off")
    project = install(postgres, tasks="\n@task(transactional=True)\ndef retried(sql):\n    query(sql)")
    with worker(project, "--threads=3"):
        shell(project, "ledger.append(1)")
        until(lambda: postgres.sql("TABLE handled") == [1], 60)
        postgres.sql("CREATE TABLE gate (); INSERT INTO gate DEFAULT VALUES")
        postgres.sql("""
            CREATE FUNCTION pass(number int) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
                INSERT INTO handled VALUES (number);
                WHILE EXISTS (TABLE gate) LOOP PERFORM pg_sleep(0.1); END LOOP;
            END $$
        """)
        shell(project, "for number in range(2, 12): retried.enqueue(f'SELECT pass({number})')")
        until(lambda: len(postgres.sql("SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'")) == 3, 60)
        filler = fill_disk(postgres)
        with pytest.raises(psycopg.OperationalError):
            postgres.sql("SELECT pg_logical_emit_message(true, '', repeat('x', 40000000))")
        until(lambda: not (postgres.data / "postmaster.pid").exists(), 60)
        filler.unlink()
        postgres.start().sql("DELETE FROM gate")
        shell(project, "ledger.append(12)")
        until(lambda: postgres.sql(UNFINISHED) == [] and len(postgres.sql("TABLE handled")) == 12, 120)
    assert len(postgres.sql(RESULTS)) == 10
