"""Celery jobs keep their guarantees when a worker of a release takes over from a killed new one, and the reverse."""

import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest

from tests.compatibility.database import HERE, ROOT, connect, environment, run_program
from tests.processes.support.harness import signal_if_there, until
from tests.support.previous_release import PREVIOUS, database, released  # noqa: F401

pytestmark = pytest.mark.processes

SETTINGS_OF = "0.3.0"  # the first release that runs Celery tasks
OLDER = [
    pytest.param(release, marks=pytest.mark.release)
    for release in ("0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0")
]
TABLES = "CREATE TABLE app_holds (name text, source text); CREATE TABLE app_releases (pattern text)"
ENDS = """
    SELECT task_id, state
    FROM (SELECT id, outcome AS state FROM pgbus_archive UNION ALL SELECT id, 'dead' FROM pgbus_dead_letters) AS job
    JOIN pgbus_celery_ids ON job_id = id
"""
BLOCKED = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"


@pytest.mark.timeout(300)
@pytest.mark.parametrize("released", [PREVIOUS, *OLDER], indirect=True)
@pytest.mark.parametrize("killed", ["new", pytest.param("old", marks=pytest.mark.release)])
def test_the_other_release_runs_only_what_a_killed_worker_had_not_started(killed, database, released):  # noqa: F811
    first, second = (ROOT, released) if killed == "new" else (released, ROOT)

    @contextmanager
    def command(source, *arguments):
        variables = environment(database, SETTINGS_OF, source=source, lease=3)
        with subprocess.Popen(
            [sys.executable, "-m", "django", *arguments], env=variables, cwd=HERE / "project"
        ) as process:
            try:
                yield process
            finally:
                process.terminate()

    def worker(source):
        return command(source, "runworker", "--queues=celery", "--threads=3", "--grace=1")

    def rows(statement):
        return connection.execute(statement).fetchall()

    def have_begun(*names):
        return set(names) <= {name for (name,) in rows("SELECT name FROM app_holds")}

    with connect(database) as connection, connect(database) as blocker:
        connection.execute(TABLES)
        with command(ROOT, "migrate", "--verbosity=0") as migrate:
            assert migrate.wait(100) == 0
        run_program("enqueue_celery", database, SETTINGS_OF, "claimed", "warm 1", "warm 2", source=first)
        # While its row is locked, a job can be claimed but its start cannot be recorded.
        blocker.execute("BEGIN; SELECT FROM pgbus_celery_ids WHERE task_id = 'claimed' FOR UPDATE")
        with worker(first) as supervisor:
            # Once a child has run a job, the new worker's claim records the start of its next one.
            until(lambda: have_begun("warm 1", "warm 2") and rows(BLOCKED), 60)
            connection.execute("INSERT INTO app_releases VALUES ('warm%')")
            until(lambda: len(rows(ENDS)) == 2)
            run_program("enqueue_celery", database, SETTINGS_OF, "started", "late", "stored", source=first)
            until(lambda: have_begun("started", "late"))
            supervisor.kill()
            for (pid,) in rows("SELECT pid FROM pgbus_workers"):
                signal_if_there(pid, signal.SIGKILL)
        connection.execute(f"SELECT pg_terminate_backend(pid, 30000) FROM ({BLOCKED}) AS blocked")
        until(lambda: not rows("SELECT FROM pg_stat_activity WHERE datname = current_database() OFFSET 2"))
        blocker.execute("ROLLBACK")
        connection.execute("INSERT INTO app_releases VALUES ('%')")

        with worker(second):
            until(lambda: len(rows(ENDS)) == 6, 60)

        succeeded = dict.fromkeys(["claimed", "warm 1", "warm 2", "late", "stored"], "succeeded")
        assert dict(rows(ENDS)) == succeeded | {"started": "dead"}
        assert rows("SELECT errors -> -1 ->> 'exception' FROM pgbus_dead_letters") == [
            ("django_pgbus.exceptions.WorkerLost",)
        ]
        by_first = [(name, str(first)) for name in ("warm 1", "warm 2", "started", "late")]
        by_second = [(name, str(second)) for name in ("claimed", "late", "stored")]
        assert sorted(rows("SELECT name, source FROM app_holds")) == sorted(by_first + by_second)
