"""What `runworker` checks before it starts a process, and when it gives up."""

from __future__ import annotations

import errno
import json
import os
import resource
import socket
from argparse import ArgumentTypeError
from socketserver import TCPServer

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.db import OperationalError, connection, connections
from django.db.migrations.exceptions import NodeNotFoundError
from django.test import override_settings

from django_pgbus import signals
from django_pgbus.management import argument_types
from django_pgbus.storage.postgres.listen import Listener
from django_pgbus.worker import django_setup, migration_wait, run, under_test
from django_pgbus.worker.shutdown import ShutdownRequests, ShutdownStage
from django_pgbus.worker.supervisor import exit_codes
from django_pgbus.worker.supervisor.http_health import HealthServer, SupervisorStatus
from django_pgbus.worker.supervisor.reported_state import ReportedState
from tests.support.privileges import skip_unless_superuser
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute
from tests.worker.health import FINE, slot


@pytest.fixture
def wishes(monkeypatch):
    monkeypatch.setattr(migration_wait, "POLL_SECONDS", 0.01)
    demands = ShutdownRequests()
    yield demands
    demands.close()


# --- the database -------------------------------------------------------------------------------------


def test_migrations_of_other_apps_only_get_a_warning(monkeypatch, wishes):
    looks, warned = [], []
    monkeypatch.setattr(migration_wait, "missing_migrations", lambda: looks.append(1) or ["shop.0002_x"])
    signals.migrations_unapplied.connect(receiver := lambda missing, **kwargs: warned.append(missing))
    try:
        assert migration_wait.wait_for_migrations(wishes, seconds=1) == []
    finally:
        signals.migrations_unapplied.disconnect(receiver)
    assert (looks, warned) == ([1], [["shop.0002_x"]])


@COMMITTED
def test_a_broken_migration_of_another_app_does_not_hide_ours(monkeypatch):
    def broken(connection):
        raise NodeNotFoundError("a parent is missing", ("shop", "0001_x"))

    monkeypatch.setattr(migration_wait, "MigrationExecutor", broken)
    assert migration_wait.missing_migrations() == []
    monkeypatch.setattr(migration_wait.MigrationRecorder, "applied_migrations", lambda self: {})
    assert "pgbus.0001_initial" in migration_wait.missing_migrations()


@COMMITTED
@pytest.mark.needs_session("a pooler has refusals of its own")
@pytest.mark.parametrize("key", ["NAME", "USER"])
def test_a_refused_login_is_not_waited_for(monkeypatch, wishes, key):
    looks, real = [], migration_wait.missing_migrations
    monkeypatch.setattr(migration_wait, "missing_migrations", lambda: looks.append(1) or real())
    with monkeypatch.context() as wrong:
        wrong.setitem(connection.settings_dict, key, "pgbus_nobody")
        with pytest.raises(run.CannotStart, match="pgbus_nobody"):
            run._await_database(wishes)
    assert len(looks) == migration_wait.MAX_REJECTED_LOGINS


@pytest.mark.parametrize(
    ("message", "is_login_failure"),
    [
        ('FATAL:  password authentication failed for user "shop"', True),
        ("fe_sendauth: no password supplied", True),
        ('FATAL:  permission denied for database "shop"', True),
        ("FATAL:  the database system is starting up", False),
        ("FATAL:  sorry, too many clients already", False),
        ("Connection refused", False),
        ("failed to resolve host 'db': Name or service not known", False),
    ],
)
def test_only_a_refusal_ends_the_wait(message, is_login_failure):
    assert migration_wait.is_login_failure(OperationalError(message)) is is_login_failure


@COMMITTED
@pytest.mark.needs_session("it sets a role for the session")
def test_a_role_without_privileges_is_refused(monkeypatch, wishes):
    skip_unless_superuser(to="switch roles")
    run._await_database(wishes)
    with monkeypatch.context() as limited:
        limited.setitem(connection.settings_dict["OPTIONS"], "assume_role", "pg_read_all_data")
        with pytest.raises(run.CannotStart, match="INSERT, UPDATE, DELETE on pgbus_messages"):
            run._await_database(wishes)
        limited.setitem(connection.settings_dict["OPTIONS"], "assume_role", "pg_monitor")
        with pytest.raises(run.CannotStart, match="django_migrations"):
            run._await_database(wishes)


# --- processes that cannot start ----------------------------------------------------------------------


def ledger(*, started=False, error=None, away=False):
    books = ReportedState()
    books.record(("state", {"state": "running" if started else "starting"}))
    books.start_error = error and (error, away)
    return books


def ends_until_given_up(*ledgers, code=1):
    watch = exit_codes.StartFailures(lambda: None)
    for count, books in enumerate(ledgers, 1):
        watch.ended("w", books, code, [])
        if watch.failure:
            return count
    return None


def test_repeated_failed_starts_end_the_worker():
    most, broken, healthy = exit_codes.MAX_FAILED_STARTS_IN_A_ROW, ledger(error="ImportError"), ledger(started=True)
    assert ends_until_given_up(broken) == 1
    assert ends_until_given_up(*[ledger()] * most) == most
    assert ends_until_given_up(healthy, *[broken] * most) == most + 1
    assert ends_until_given_up(healthy, *[ledger()] * most, code=-9) is None
    assert ends_until_given_up(healthy, *[ledger()] * most, code=255) == most + 1
    assert ends_until_given_up(*[healthy, broken] * most * 2) is None
    assert ends_until_given_up(*[ledger(error="OperationalError", away=True)] * most * 2) is None


@pytest.mark.parametrize(
    ("number", "one_runs", "gives_up"),
    [(errno.ENOENT, False, True), (errno.ENOENT, True, True), (errno.EAGAIN, False, True), (errno.EAGAIN, True, False)],
)
def test_repeated_failures_to_create_a_process_end_the_worker(number, one_runs, gives_up):
    watch = exit_codes.StartFailures(lambda: None)
    for _ in range(exit_codes.MAX_FAILED_STARTS_IN_A_ROW):
        assert watch.failure is None
        watch.not_created("w", OSError(number, "the reason"), [ledger(started=one_runs)])
    assert ("the reason" in (watch.failure or "")) is gives_up


# --- started by a test --------------------------------------------------------------------------------


@pytest.mark.django_db
def test_a_worker_is_refused_inside_the_transaction_of_a_test():
    with pytest.raises(ImproperlyConfigured, match="TransactionTestCase"):
        django_setup.describe(from_command_line=False)


@pytest.mark.parametrize("setting", ["DATABASE", "LISTEN_DATABASE"])
def test_a_worker_is_refused_on_an_alias_without_a_test_database(monkeypatch, setting):
    monkeypatch.setitem(connections["other"].settings_dict, "NAME", "real")
    with override_settings(PGBUS={setting: "other"}), pytest.raises(ImproperlyConfigured):
        django_setup.describe(from_command_line=False)


@COMMITTED
def test_processes_get_the_test_databases_and_may_use_no_other(monkeypatch):
    monkeypatch.setitem(connections["other"].settings_dict, "NAME", "real")
    described = django_setup.describe(from_command_line=False)
    assert [(described.database_settings["default"]["NAME"],)] == execute("SELECT current_database()")
    assert described.forbidden_aliases == ("other",)


def test_a_subprocess_that_was_given_its_own_database_keeps_it(monkeypatch):
    monkeypatch.setattr(under_test, "is_test_run", lambda: False)
    monkeypatch.setenv(under_test.TEST_DATABASES_VARIABLE, json.dumps({"default": "test_another_project"}))
    assert not under_test.adopt_test_databases()


# --- descriptors and addresses ------------------------------------------------------------------------


@pytest.fixture
def many_open_files():
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    if 0 <= limits[1] < 2048:
        pytest.skip("This system allows too few open files.")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(2048, limits[0]), limits[1]))
    held = [os.open(os.devnull, os.O_RDONLY) for _ in range(1030)]
    yield
    for descriptor in held:
        os.close(descriptor)
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


@COMMITTED
def test_waiting_works_on_descriptors_above_1023(many_open_files):
    demands, listener = ShutdownRequests(), Listener()
    try:
        listener.open()
        demands.ask(ShutdownStage.DRAIN)
        assert listener.wait(60, demands.fileno()) == []
        assert demands.wait(60) == ShutdownStage.DRAIN
    finally:
        listener.close()
        demands.close()


def can_bind_ipv6_loopback():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


@pytest.mark.parametrize(
    ("option", "has_ipv6", "asked_for", "client"),
    [("0", True, "::", "127.0.0.1"), ("[::1]:0", True, "::1", "::1"), ("0", False, "", "127.0.0.1")],
)
def test_the_health_port_listens_on_ipv6_where_the_host_has_it(monkeypatch, option, has_ipv6, asked_for, client):
    if has_ipv6 and not can_bind_ipv6_loopback():
        pytest.skip("This host has no IPv6.")
    asked, real_bind = [], TCPServer.server_bind

    def bind_to_loopback(server):
        """Bind "::" to the IPv4 loopback address, which works only on a socket that takes both families."""
        asked.append(host := server.server_address[0])
        server.server_address = ({"::": "::ffff:127.0.0.1", "": "127.0.0.1"}.get(host, host), 0)
        real_bind(server)

    monkeypatch.setattr(TCPServer, "server_bind", bind_to_loopback)
    monkeypatch.setattr(socket, "has_dualstack_ipv6", lambda: has_ipv6)
    server = HealthServer(argument_types.address(option), lambda: FINE)
    try:
        socket.create_connection((client, server.port), 10).close()
    finally:
        server.close()
    assert asked == [asked_for]


@pytest.mark.parametrize("text", ["::1", "2001:db8::1", "[::1]"])
def test_an_ipv6_address_without_a_port_is_refused(text):
    with pytest.raises(ArgumentTypeError):
        argument_types.address(text)


def test_a_process_with_a_stuck_loop_is_not_ready():
    status = SupervisorStatus.of(
        [slot({"state": "running", "troubles": ["stuck"]})],
        stage=ShutdownStage.RUN,
        last_iteration_at=float("inf"),
        jobs_to_requeue=0,
    )
    assert (len(status.not_ready), status.not_live) == (1, [])
