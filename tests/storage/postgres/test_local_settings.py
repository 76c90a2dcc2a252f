"""A statement keeps its result when pgbus and the project's execute wrappers both add commands to it."""

from __future__ import annotations

import contextlib
import os

import pytest
from django.db import connection, transaction

from django_pgbus.exceptions import WorkflowError
from django_pgbus.models import Message
from django_pgbus.storage.postgres import idle_transactions
from django_pgbus.storage.postgres.cleanup import savepoint_per_query
from django_pgbus.storage.postgres.pooler import LocalSettingsWrapper
from django_pgbus.storage.postgres.sql_text import command_of
from django_pgbus.workflows import steps
from tests.support.queueing import COMMITTED, put
from tests.support.sessions import execute

pytestmark = COMMITTED

ACTOR = "SELECT set_config('audit.actor', 'worker', true)"
LIMIT = "SELECT current_setting('idle_in_transaction_session_timeout')"


def reads_the_last_result(send, sql, params, many, context):
    result = send(f"{ACTOR}; {sql}", params, many, context)
    while context["cursor"].nextset():
        pass
    return result


def skips_its_own_result(send, sql, params, many, context):
    result = send(f"{ACTOR}; {sql}", params, many, context)
    context["cursor"].nextset()
    return result


def adds_a_last_command(send, sql, *rest):
    return send(f"{sql}; {ACTOR}", *rest)


@pytest.fixture(autouse=True)
def _client_side_binding(settings, monkeypatch):
    if connection.settings_dict["OPTIONS"].get("server_side_binding"):
        pytest.skip("A message with several commands cannot have server-side parameters.")
    settings.PGBUS = {"VISIBILITY_TIMEOUT": 47}
    monkeypatch.setattr(idle_transactions.Process, "worker_pid", os.getpid())


@contextlib.contextmanager
def behind_a_pooler():
    session = connection.connection
    cursor_factory = session.cursor_factory
    wrapper = LocalSettingsWrapper(connection)
    wrapper.add_settings({"jit": "off", "idle_in_transaction_session_timeout": "47s"})
    try:
        yield
    finally:
        connection.execute_wrappers.remove(wrapper)
        session.cursor_factory = cursor_factory


@pytest.mark.parametrize("ours", [idle_transactions.idle_timeout, behind_a_pooler])
@pytest.mark.parametrize("wrapper", [reads_the_last_result, skips_its_own_result, adds_a_last_command])
@pytest.mark.parametrize("ours_is_outer", [True, False])
def test_the_caller_reads_its_own_result(ours, wrapper, ours_is_outer):
    theirs = connection.execute_wrapper(wrapper)
    outer, inner = (ours(), theirs) if ours_is_outer else (theirs, ours())
    with transaction.atomic(), outer, inner, connection.cursor() as cursor:
        cursor.execute(f"{LIMIT}, generate_series(1, %s)", [2])
        assert (cursor.rowcount, cursor.fetchall()) == (2, [("47s", 1), ("47s", 2)])


@pytest.mark.parametrize("ours", [idle_transactions.idle_timeout, behind_a_pooler])
def test_a_server_side_cursor_returns_its_rows(ours):
    ids = put()
    with transaction.atomic(), ours():
        assert [job.id for job in Message.objects.iterator()] == ids


@pytest.mark.parametrize(
    ("sql", "command"),
    [
        (f"{ACTOR}; DELETE FROM shop", "DELETE"),
        (f"SET LOCAL jit=off;{ACTOR}; /* ; */ savepoint a", "SAVEPOINT"),
        ("set /* ; */ local audit.actor = 'a; DELETE'; -- ;\nUPDATE shop SET cents = 1", "UPDATE"),
        (f"{ACTOR};", "SELECT"),
        ("SELECT 1; COMMIT", "SELECT"),
        ("SET search_path = shop; SELECT 1", "SET"),
    ],
)
def test_settings_in_front_do_not_hide_a_statements_command(sql, command):
    assert command_of(sql) == command


def test_a_key_function_can_use_savepoints():
    with connection.execute_wrapper(reads_the_last_result), transaction.atomic():
        with savepoint_per_query("default"), transaction.atomic():
            assert execute("SELECT 1") == [(1,)]


def test_an_atomic_step_refuses_a_write_to_another_database(monkeypatch):
    monkeypatch.setattr(steps, "database", lambda: "other")
    with connection.execute_wrapper(reads_the_last_result):
        with steps.refusing_uncovered_writes("step", "default"), pytest.raises(WorkflowError):
            execute("DELETE FROM pgbus_messages")
