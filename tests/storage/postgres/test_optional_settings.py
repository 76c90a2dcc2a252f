"""The server ends the session of a vanished host. The project's values stay, and a refused setting stops nothing."""

from __future__ import annotations

import contextlib
import ctypes
import os
import secrets
import socket
import struct
import sys

import psycopg
import pytest
from django.db import connections
from psycopg.pq import TransactionStatus

from django_pgbus.embedded import EmbeddedPostgres, EmbeddedPostgresError, find_binaries
from django_pgbus.storage.postgres import cancelling
from django_pgbus.storage.postgres.own_connection import BASE_SETTINGS, STATEMENT_TIMEOUT, close, own_connection
from tests.settings import temporary_server_directory
from tests.support.bouncer import in_front_of, is_installed
from tests.support.waiting import until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the tests need Linux's socket options")

OF_JOBS = {
    "client_connection_check_interval": "100",
    "idle_session_timeout": "0",
    "tcp_keepalives_idle": "30",
    "tcp_keepalives_interval": "10",
    "tcp_keepalives_count": "3",
    "tcp_user_timeout": "60000",
}
OPTIONAL = [name for name in OF_JOBS if name != "idle_session_timeout"]
SO_ATTACH_FILTER = 26
# Before `pg_catalog` in the search path, this function imitates a server that refuses the setting in `test.refused`.
REFUSING = """
    CREATE FUNCTION public.set_config(name text, value text, is_local boolean) RETURNS text LANGUAGE plpgsql AS $$
    BEGIN
        IF name = current_setting('test.refused') THEN
            RAISE invalid_parameter_value;
        END IF;
        RETURN pg_catalog.set_config(name, value, is_local);
    END $$
"""


@pytest.fixture(scope="module")
def address():
    """Start a server that listens on a loopback address of its own. A Unix socket would ignore the TCP settings."""
    try:
        find_binaries()
    except EmbeddedPostgresError as error:
        pytest.skip(str(error))
    host = f"127.{1 + secrets.randbelow(250)}.{secrets.randbelow(250)}.1"
    server = EmbeddedPostgres(temporary_server_directory() / f"pgbus-tcp-{secrets.token_hex(4)}", keep=False)
    server.start(listen_addresses=host, fsync="off", idle_session_timeout="1h")
    try:
        with psycopg.connect(**server.dsn, autocommit=True) as session:
            session.execute(REFUSING)
        yield {"HOST": host, "PORT": str(server.dsn["port"])}
    finally:
        server.stop("immediate")


@pytest.fixture
def connect(address):
    with contextlib.ExitStack() as stack:

        def connect(**options):
            usual = {"host": address["HOST"], "port": address["PORT"], "user": "postgres", "autocommit": True}
            return stack.enter_context(contextlib.closing(psycopg.connect(dbname="postgres", **usual | options)))

        yield connect


def refusing(name):
    return f"-c search_path=public,pg_catalog -c test.refused={name}"


def set_in(session):
    """Return the settings that a statement has set in the session."""
    return dict(session.execute("SELECT name, setting FROM pg_settings WHERE source = 'session'").fetchall())


def without(settings, name):
    return {key: value for key, value in settings.items() if key != name}


def test_a_job_gets_every_setting_from_one_statement(connect):
    session, sent = connect(options="-c log_statement=all -c client_min_messages=log"), []
    session.add_notice_handler(sent.append)
    cancelling.abort_on_disconnect(session)
    cancelling.abort_on_disconnect(session)
    assert len(sent) == 1
    assert set_in(session) == OF_JOBS
    assert cancelling.is_direct(session)


@pytest.mark.parametrize("name", OPTIONAL)
@pytest.mark.parametrize("value", [0, 77])
def test_a_value_in_the_connection_options_stays(connect, name, value):
    session = connect(options=f"-c {name}={value}")
    cancelling.abort_on_disconnect(session)
    assert set_in(session) == without(OF_JOBS, name)


@pytest.mark.parametrize("owner", ["ROLE postgres", "DATABASE postgres", "SYSTEM"])
def test_a_value_of_the_role_the_database_or_the_server_stays(connect, owner):
    admin = connect()

    def alter(change, expected):
        admin.execute(f"ALTER {owner} {change}")
        admin.execute("SELECT pg_reload_conf()")
        until(lambda: connect().execute("SHOW tcp_user_timeout").fetchone() == (expected,), pause=0.05)

    alter("SET tcp_user_timeout = 77000", "77000")
    try:
        session = connect()
        cancelling.abort_on_disconnect(session)
        assert set_in(session) == without(OF_JOBS, "tcp_user_timeout")
    finally:
        alter("RESET tcp_user_timeout", "0")


@pytest.mark.parametrize("refused", ["nothing", "client_connection_check_interval", "tcp_user_timeout"])
@pytest.mark.parametrize("state", ["autocommit", "no autocommit", "in a transaction"])
def test_a_job_gets_the_settings_that_the_server_accepts(connect, refused, state):
    session = connect(options=refusing(refused), autocommit=state == "autocommit")
    if state == "in a transaction":
        session.execute("CREATE TEMP TABLE earlier ()")
    before = session.info.transaction_status
    cancelling.abort_on_disconnect(session)
    assert session.info.transaction_status == before
    if before == TransactionStatus.INTRANS:
        session.execute("TABLE earlier")
    assert set_in(session) == without(OF_JOBS, refused)
    assert cancelling.is_direct(session)


@pytest.mark.parametrize("refused", ["nothing", "client_connection_check_interval", "tcp_keepalives_count"])
def test_a_dedicated_connection_gets_the_settings_that_the_server_accepts(address, refused, django_db_blocker):
    expected = {
        "jit": "off",
        "statement_timeout": "4321",
        "tcp_keepalives_idle": "10",
        "tcp_keepalives_count": "3",
        "tcp_user_timeout": "10000",
    }
    with django_db_blocker.unblock(), dedicated(address, f"{refusing(refused)} -c tcp_keepalives_idle=300") as session:
        assert without(expected, refused).items() <= set_in(session).items()


@contextlib.contextmanager
def dedicated(address, options=""):
    before = connections["default"]
    connection = own_connection("test", options=options)
    connection.settings_dict.update(address, NAME="postgres", USER="postgres")
    try:
        connection.connect()
        BASE_SETTINGS.apply()
        STATEMENT_TIMEOUT.apply(milliseconds="4321")
        yield connection.connection
    finally:
        close(connection)
        connections["default"] = before


@pytest.mark.skipif(not is_installed(), reason="PgBouncer is not installed: apt-get install pgbouncer")
def test_no_setting_reaches_the_other_clients_of_a_pooler(address, connect, django_db_blocker):
    with in_front_of(address, pool=1) as bouncer:
        session, other = (connect(host="127.0.0.1", port=bouncer.port) for _ in range(2))
        cancelling.abort_on_disconnect(session)
        assert not cancelling.is_direct(session)
        with django_db_blocker.unblock(), dedicated({"HOST": "127.0.0.1", "PORT": bouncer.port}):
            assert not set_in(other).keys() & OF_JOBS.keys()


def vanish(session):
    """Drop every packet that the server sends to the session, so that not even TCP answers."""
    drop_all = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))
    with socket.socket(fileno=os.dup(session.fileno())) as duplicate:
        duplicate.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)  # Acknowledge what has arrived so far.
        duplicate.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(drop_all)))


def test_the_server_frees_the_locks_of_a_vanished_host(connect, monkeypatch):
    for name, value in {"tcp_keepalives_idle": 1, "tcp_keepalives_interval": 1, "tcp_user_timeout": 1000}.items():
        monkeypatch.setitem(cancelling._JOB_SETTINGS, name, value)
    idle, busy, other = connect(), connect(), connect()
    for key, session in enumerate([idle, busy]):
        cancelling.abort_on_disconnect(session)
        session.execute(f"BEGIN; SELECT pg_advisory_xact_lock({key})")
    other.execute("SELECT pg_advisory_lock(2)")
    busy.pgconn.send_query(b"SELECT pg_advisory_xact_lock(2)")
    until(lambda: other.execute("SELECT FROM pg_locks WHERE NOT granted").rowcount)
    vanish(idle)
    vanish(busy)
    other.execute("SELECT pg_advisory_unlock(2)")  # The reply is never acknowledged, so TCP sends no keepalive.
    until(lambda: other.execute("SELECT pg_try_advisory_lock(0) AND pg_try_advisory_lock(1)").fetchone()[0], pause=0.05)
