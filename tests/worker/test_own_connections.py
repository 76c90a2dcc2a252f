"""The dedicated connections of a worker follow the project's receivers, backend and current settings, as Django's do."""

from __future__ import annotations

import threading

import pytest
from django.db import connection, connections
from django.db.backends.postgresql.base import DatabaseWrapper
from django.db.backends.signals import connection_created

from django_pgbus.models import Message
from django_pgbus.runtime.plugins.loops import ConnectedLoop
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.postgres.listen import Listener
from django_pgbus.storage.postgres.own_connection import close, own_connection
from django_pgbus.worker.supervisor.recovery import DatabaseRepairs
from tests.storage.jobs import note
from tests.support.sessions import execute, sessions
from tests.support.waiting import until

pytestmark = [
    pytest.mark.django_db(transaction=True, databases=["default", "other"]),
    pytest.mark.needs_session("the tests read the settings of a session"),
]


@pytest.fixture(autouse=True)
def entry(monkeypatch):
    """Give this thread a new connection with a private entry of `DATABASES`, and return that entry."""
    before, usual = connections["default"], connections.settings["default"]
    entry = {**usual, "OPTIONS": {**usual["OPTIONS"], "server_side_binding": False, "pool": False}}
    monkeypatch.setitem(connections.settings, "default", entry)
    del connections["default"]
    yield entry
    close(connections["default"])
    connections["default"] = before


@pytest.fixture
def receive():
    """Return a function that adds a `connection_created` receiver, which runs a statement in this thread."""
    receivers, thread = [], threading.current_thread()

    def add(*statement):
        receivers.append(lambda **kwargs: threading.current_thread() is thread and execute(*statement))
        connection_created.connect(receivers[-1])

    yield add
    for receiver in receivers:
        connection_created.disconnect(receiver)


@pytest.fixture(params=["loop", "supervisor", "listener"])
def reconnect(request):
    """Return a function that opens a dedicated connection again and returns its `lock_timeout`."""
    loop, repairs, listener = ConnectedLoop(), DatabaseRepairs(), Listener()
    loop.part = "test"

    def reconnect():
        if request.param == "listener":
            listener.open()
            return listener._session.execute("SHOW lock_timeout").fetchone()[0]
        if request.param == "loop":
            loop.disconnect()
            loop.connect()
        else:
            repairs.disconnect()
            repairs._connect()
        return execute("SHOW lock_timeout")[0][0]

    yield reconnect
    loop.disconnect()
    repairs.disconnect()
    listener.close()


def test_a_receiver_can_pass_a_parameter_to_set(receive, reconnect):
    receive("SET lock_timeout = %s", ["7s"])
    assert reconnect() == "7s"


def test_a_reconnect_uses_settings_that_were_changed_in_place(entry, reconnect):
    assert reconnect() == "0"
    entry["OPTIONS"]["options"] = "-c lock_timeout=7s"
    assert reconnect() == "7s"


@pytest.mark.parametrize("alias", ["default", "other"])
def test_a_reconnect_follows_an_alias_whose_entry_was_replaced(entry, reconnect, alias, settings, monkeypatch):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "LISTEN_DATABASE": alias}
    assert reconnect() == "0"
    monkeypatch.setitem(connections.settings, alias, {**entry, "OPTIONS": {"options": "-c lock_timeout=7s"}})
    assert reconnect() == "7s"


def test_the_projects_backend_opens_the_session(reconnect, monkeypatch):
    usual = DatabaseWrapper.get_new_connection
    monkeypatch.setattr(
        DatabaseWrapper,
        "get_new_connection",
        lambda self, params: usual(self, {**params, "options": "-c lock_timeout=7s"}),
    )
    assert reconnect() == "7s"


def test_our_statements_are_prepared_while_the_projects_keep_their_binding():
    loop = ConnectedLoop()
    loop.part = "test"
    loop.connect()
    assert Statement(sql="SELECT %(n)s::int AS answer").row(n=42).answer == 42
    execute("SET lock_timeout = %s", ["7s"])
    assert ("SELECT $1::int AS answer",) in execute("SELECT statement FROM pg_prepared_statements")


def audit(send, sql, params, many, context):
    """Put a command before each statement, as django-pghistory does before each write."""
    result = send(f"SELECT set_config('audit.source', 'alerts', true); {sql}", params, many, context)
    while context["cursor"].nextset():
        pass
    return result


def test_a_receiver_can_enqueue_under_a_wrapper_that_adds_a_command():
    loop = ConnectedLoop()
    loop.part = "test"
    loop.connect()
    note.enqueue(1)  # The statement now has a cached cursor.
    with connection.execute_wrapper(audit):
        note.enqueue(2)
    assert Message.objects.count() == 2

    assert Statement(sql="SELECT %(n)s::int AS later").row(n=1).later == 1
    assert ("SELECT $1::int AS later",) in execute("SELECT statement FROM pg_prepared_statements")


@pytest.mark.parametrize("change", ["credentials", "application_name"])
def test_a_slow_statement_is_not_taken_for_a_stall_after_a_change(entry, receive, change, monkeypatch):
    if change == "application_name":
        receive("SET application_name = 'shop'")
    own, valid, probes = own_connection("test", stall_seconds=0.05), {"password": entry["PASSWORD"]}, []
    own.connect()
    usual = DatabaseWrapper.get_new_connection

    def log_in(self, params):
        probes.append(self)
        return usual(self, {**params, "user": "refused"} if params.get("password", "") != valid["password"] else params)

    with sessions() as holder:
        holder.sql("SELECT pg_advisory_lock(3401)")
        if change == "credentials" and not entry["PASSWORD"]:  # The server trusts us, so any password works.
            entry["PASSWORD"] = valid["password"] = "rotated"
        monkeypatch.setattr(DatabaseWrapper, "get_new_connection", log_in)
        holder.begin(lambda: (until(lambda: len(probes) > 3), execute("SELECT pg_advisory_unlock(3401)")))
        assert execute("SELECT true FROM pg_advisory_xact_lock(3401)") == [(True,)]
    assert connection.connection is own.connection
    assert len(probes) > 3
