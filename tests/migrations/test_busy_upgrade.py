"""Upgrade and roll back under load, with real workers of the previous release beside those of this checkout."""

import json
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from django_pgbus import __version__
from tests.compatibility.database import ROOT, connect
from tests.migrations.ours import OURS
from tests.processes.support.harness import until
from tests.support.previous_release import PREVIOUS
from tests.support.previous_release import database as database
from tests.support.previous_release import released as released

pytestmark = [pytest.mark.processes, pytest.mark.timeout(300)]

HERE = Path(__file__).resolve().parent
JOB_KINDS = ("plain", "unique", "limited", "ordered", "event")
KINDS = (*JOB_KINDS, "entry", "transactional entry")
KEYS = 3
MAX_BACKLOG = 10  # entries. A slow machine must still catch up.
CALLS = "CREATE TABLE calls (kind text, number int, version text, began timestamptz, ended timestamptz)"
MOST_AT_ONCE = """
    SELECT max((SELECT count(*) FROM calls WHERE kind = later.kind AND began <= later.began AND later.began < ended))
    FROM calls AS later
    WHERE kind = %s
"""
LAST_APPLIED = "SELECT max(name) FROM django_migrations WHERE app = 'pgbus'"
# A migration that holds one table while it waits for another blocks the workers, even if a later try succeeds.
LOCKED_TOGETHER = """
    SELECT array_agg(relname::text)
    FROM pg_locks JOIN pg_stat_activity USING (pid) JOIN pg_class ON pg_class.oid = relation
    WHERE datname = current_database() AND application_name = 'migrate' AND relkind = 'r' AND mode = 'AccessExclusiveLock'
    HAVING count(*) > 1 AND NOT bool_and(granted)
"""


@contextmanager
def command(database, source, *arguments):
    """Run a management command with the package in `source`. Stop it after the block, and expect a clean exit."""
    variables = {
        **os.environ,
        "DJANGO_SETTINGS_MODULE": "busy_app.settings",
        "PYTHONPATH": os.pathsep.join([str(source), str(HERE)]),
        "PGAPPNAME": arguments[0],
        "BUSY_APP_DATABASE": json.dumps(database),
    }
    process = subprocess.Popen([sys.executable, "-m", "django", *arguments], env=variables, cwd=HERE)
    try:
        yield process
    finally:
        process.terminate()
        process.wait(60)
    assert process.returncode == 0


@contextmanager
def appending(database, *queues):
    """Append consecutive numbers during the block. Their jobs and events go to each of the queues in turn."""

    def append():
        with connect(database) as connection:
            [number] = connection.execute("SELECT count(*) FROM pgbus_stream_1").fetchone()
            while not stop.wait(0.01):
                [calls] = connection.execute("SELECT count(*) FROM calls").fetchone()
                if number - calls / len(KINDS) < MAX_BACKLOG:
                    entry = {"number": number, "key": number % KEYS, "queue": queues[number % len(queues)]}
                    connection.execute("SELECT pgbus_append('numbers', %s::json)", [json.dumps(entry)])
                    number += 1

    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        producer = pool.submit(append)
        try:
            yield
        finally:
            stop.set()
            producer.result()


def test_workers_of_the_previous_release_share_work_with_new_ones_and_outlast_both_migrations(database, released):
    def column(statement, *values):
        return [value for (value,) in connection.execute(statement, values)]

    def calls(kind):
        return column("SELECT number FROM calls WHERE kind = %s ORDER BY began", kind)

    def appended():
        return column("SELECT (payload ->> 'number')::int FROM pgbus_stream_1 ORDER BY position")

    def has_ended(process):
        assert column(LOCKED_TOGETHER) == []
        return process.poll() is not None

    def migrate(target):
        with command(database, ROOT, "migrate", "pgbus", target) as process:
            until(lambda: has_ended(process), 100)
        assert column(LAST_APPLIED) == [target]

    def wait_for_more_calls(version, kinds=KINDS):
        [now] = column("SELECT clock_timestamp()")
        busy = "SELECT kind FROM calls WHERE version = %s AND began > %s GROUP BY kind HAVING count(*) >= 10"
        until(lambda: set(column(busy, version, now)) >= set(kinds), 60)

    def catch_up():
        until(lambda: all(set(calls(kind)) == set(appended()) for kind in KINDS), 100)

    def worker(source, *options):
        return command(database, source, "runworker", *options)

    with connect(database) as connection:
        connection.execute(CALLS)
        with command(database, released, "migrate") as process:
            process.wait(100)
        [old_schema] = column(LAST_APPLIED)

        with worker(released, "--queues=old,@old: 4"), ExitStack() as old_consumer:
            old_consumer.enter_context(worker(released, "--streams=*"))
            with appending(database, "old"):
                wait_for_more_calls(PREVIOUS)
                migrate(OURS[-1].name)
                wait_for_more_calls(PREVIOUS)

            # Each release serves one of the two queues, so slots, keys and turns must change sides.
            with worker(ROOT, "--queues=new,@new: 4", "--streams=*"):
                with appending(database, "old", "new"):
                    wait_for_more_calls(__version__, JOB_KINDS)
                    old_consumer.close()  # The new worker takes over the groups, and enqueues for the old one.
                    wait_for_more_calls(__version__)
                    wait_for_more_calls(PREVIOUS, JOB_KINDS)
                catch_up()

            with worker(released, "--streams=*"):
                with appending(database, "old"):
                    wait_for_more_calls(PREVIOUS)
                    migrate(old_schema)
                    wait_for_more_calls(PREVIOUS)
                catch_up()

        for kind in KINDS:
            assert sorted(calls(kind)) == appended(), kind
        for kind in ("ordered", "entry", "transactional entry"):
            assert sorted(calls(kind), key=key_of) == sorted(appended(), key=key_of), kind
        assert column(MOST_AT_ONCE, "unique") == [1]
        assert column(MOST_AT_ONCE, "limited") <= [2]
        assert column("SELECT DISTINCT attempts FROM pgbus_archive") == [1]
        assert column("SELECT key FROM pgbus_semaphore_slots UNION ALL SELECT key FROM pgbus_uniqueness_keys") == []


def key_of(number):
    return number % KEYS
