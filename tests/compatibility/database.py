"""Load the dump of a release into a scratch database, and run programs of the project in `project/` against it."""

import json
import os
import secrets
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import psycopg
from psycopg import sql

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# version: commit
RELEASES = {
    "0.1.0": "ec30a51",
    "0.2.0": "b34ccae0",
    "0.3.0": "5af8a957",
    "0.4.0": "02d2e8bf",
    "0.5.0": "47965886",
    "0.6.0": "2aa5f895",
    "0.7.0": "6f0ab0ee",
    "0.8.0": "1698d035",
    "0.9.0": "b78e3f53",
    "0.10.0": "e90664b9",
    "0.10.1": "0857d071",
    "0.11.0": "5d1b094d",
    "0.12.0": "0ed62f62",
}
LATEST = list(RELEASES)[-1]

TIMESTAMP_COLUMNS = """
    SELECT relname, attname
    FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid
    WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' AND atttypid = 'timestamptz'::regtype
"""
# A cursor stores the cluster and the transaction id for which it is valid. Rewriting both models an upgrade in place.
# `pgbus_doctor --repair-cursor` would also work, but would hide a change that makes existing cursors unusable.
ADOPT_CURSORS = """
    UPDATE pgbus_stream_cursors
    SET epoch = (SELECT system_identifier FROM pg_control_system()) || '/'
                || pg_relation_filenode(('pgbus_stream_' || groups.stream_id || '_position')::regclass),
        pending_xid = CASE WHEN pending_xid IS NOT NULL THEN pg_current_xact_id() END
    FROM pgbus_stream_groups AS groups
    WHERE groups.id = group_id
"""
# A job's stack is valid only for the claim whose time it stores, so that time must move with the column.
SHIFT_STACKS = """
    UPDATE pgbus_messages
    SET stack = stack || jsonb_build_object(
        'claimed_at', (stack ->> 'claimed_at')::numeric + extract(epoch FROM make_interval(secs => %(seconds)s)),
        'since', (stack ->> 'since')::timestamptz + make_interval(secs => %(seconds)s))
"""


def dump_of(release):
    return HERE / f"dump_{release.replace('.', '_')}.sql"


def configured_server():
    """Return the connection settings of the test server, bypassing a transaction pooler."""
    from django.conf import settings

    server = settings.DATABASES.get("direct") or settings.DATABASES["default"]
    return {key: server.get(key, "") for key in ("HOST", "PORT", "USER", "PASSWORD")}


def connect(database):
    keys = {"host": "HOST", "port": "PORT", "user": "USER", "password": "PASSWORD", "dbname": "NAME"}
    return psycopg.connect(autocommit=True, **{name: database[key] for name, key in keys.items() if database.get(key)})


@contextmanager
def empty_database(server):
    name = f"test_pgbus_compatibility_{secrets.token_hex(4)}"
    with connect({**server, "NAME": "postgres"}) as connection:
        connection.execute(f"CREATE DATABASE {name} TEMPLATE template0 ENCODING 'UTF8'")
        try:
            yield {**server, "NAME": name}
        finally:
            connection.execute(f"DROP DATABASE {name} WITH (FORCE)")


@contextmanager
def released_database(server, release):
    """Yield a database as a release left it ten minutes ago: leases have expired, no retention period has."""
    with empty_database(server) as database:
        with connect(database) as connection:
            connection.execute(dump_of(release).read_text(encoding="utf-8"))
            connection.execute("RESET ALL")
            [shift] = connection.execute("SELECT now() - interval '10 minutes' - written_at FROM app_dump").fetchone()
            for table, column in connection.execute(TIMESTAMP_COLUMNS).fetchall():
                update = sql.SQL("UPDATE {0} SET {1} = {1} + make_interval(secs => %s)")
                connection.execute(
                    update.format(sql.Identifier(table), sql.Identifier(column)), [shift.total_seconds()]
                )
            if release != "0.1.0":  # This column holds a time in seconds.
                connection.execute(
                    "UPDATE pgbus_blocked_executions SET deadline = deadline + %s", [shift.total_seconds()]
                )
            if tuple(map(int, release.split("."))) >= (0, 9):
                connection.execute(SHIFT_STACKS, {"seconds": shift.total_seconds()})
            connection.execute(ADOPT_CURSORS)
        yield database


def environment(database, release, *, source=ROOT, lease=30):
    """Return the variables that run the project with the django_pgbus package of the checkout `source`."""
    return {
        **os.environ,
        "DJANGO_SETTINGS_MODULE": "upgrade_app.settings",
        "PYTHONPATH": os.pathsep.join([str(Path(source).resolve()), str(HERE / "project")]),
        "UPGRADE_APP_DATABASE": json.dumps(database),
        "UPGRADE_APP_RELEASE": release,
        "UPGRADE_APP_LEASE": str(lease),
    }


def run_program(name, database, release, *arguments, source=ROOT, lease=30):
    """Run `project/<name>.py` with the django_pgbus package of the checkout `source`, and return its JSON output."""
    command = [sys.executable, str(HERE / "project" / f"{name}.py"), *arguments]
    variables = environment(database, release, source=source, lease=lease)
    done = subprocess.run(command, env=variables, cwd=HERE / "project", capture_output=True, text=True, timeout=100)
    assert done.returncode == 0, f"{name}.py exited with code {done.returncode}:\n{done.stdout}\n{done.stderr}"
    return json.loads(done.stdout)
