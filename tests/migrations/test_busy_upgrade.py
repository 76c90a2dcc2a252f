"""Migrate forwards and backwards while workers of the last release with an older schema are busy."""

import json
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.compatibility.database import RELEASES, ROOT, connect, dump_of
from tests.migrations.ours import OURS
from tests.processes.support.harness import until
from tests.support.previous_release import database as database
from tests.support.previous_release import released as released

pytestmark = [pytest.mark.processes, pytest.mark.timeout(300)]

HERE = Path(__file__).resolve().parent
OLDER = [release for release in RELEASES if OURS[-1].name not in dump_of(release).read_text(encoding="utf-8")][-1]
GROUPS = ("plain", "transactional")
STRIDES = {"plain": 1, "transactional": 1, "job": 10, "event": 10}
MAX_BACKLOG = 100  # A slow machine must still catch up at the end.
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
def appending(database):
    """Append consecutive numbers during the block, and yield the growing list of them."""

    def append():
        with connect(database) as connection:
            while not stop.wait(0.005):
                [handled] = connection.execute("SELECT count(*) FROM calls WHERE kind = 'transactional'").fetchone()
                if len(numbers) - handled >= MAX_BACKLOG:
                    continue
                connection.execute("SELECT pgbus_append('numbers', to_json(%s::int))", [len(numbers)])
                numbers.append(len(numbers))

    numbers = []
    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        producer = pool.submit(append)
        try:
            yield numbers
        finally:
            stop.set()
            producer.result()


@pytest.mark.parametrize("released", [OLDER], indirect=True)
def test_migrate_finishes_beside_busy_workers_which_lose_and_repeat_nothing(database, released):
    def column(statement, *values):
        return [value for (value,) in connection.execute(statement, values)]

    def calls(kind):
        return column("SELECT number FROM calls WHERE kind = %s ORDER BY id", kind)

    def has_ended(process):
        assert column(LOCKED_TOGETHER) == []
        return process.poll() is not None

    def migrate(target):
        with command(database, ROOT, "migrate", "pgbus", target) as process:
            until(lambda: has_ended(process), 100)

    def wait_for_more_calls():
        before = {kind: len(calls(kind)) for kind in STRIDES}
        until(lambda: all(len(calls(kind)) > before[kind] for kind in STRIDES), 60)

    with connect(database) as connection:
        connection.execute("CREATE TABLE calls (kind text, number int, id serial)")
        with command(database, released, "migrate") as process:
            process.wait(100)
        [old_schema] = column(LAST_APPLIED)
        assert old_schema < OURS[-1].name
        with command(database, released, "runworker", "--processes=3"):
            until(lambda: column("SELECT count(*) FROM pgbus_workers") == [3], 60)
            with appending(database) as numbers:
                wait_for_more_calls()
                for target in (OURS[-1].name, old_schema):
                    migrate(target)
                    assert column(LAST_APPLIED) == [target]
                    wait_for_more_calls()
            until(lambda: all(set(calls(kind)) == set(numbers[::stride]) for kind, stride in STRIDES.items()), 100)

        for kind, stride in STRIDES.items():
            assert sorted(calls(kind)) == numbers[::stride], kind
        for group in GROUPS:
            assert sorted(calls(group), key=key_of) == sorted(numbers, key=key_of), group


def key_of(number):
    return number % 50
