"""Transactional code may use a second connection. If it gives up its own, the attempt fails and is rolled back."""

from __future__ import annotations

import asyncio
import contextlib
import os
from types import SimpleNamespace
from unittest import mock

import pytest
from django.contrib.auth.models import Group
from django.db import Error, OperationalError, close_old_connections, connection, connections, transaction
from django.db.backends.postgresql.base import DatabaseWrapper
from django.db.transaction import TransactionManagementError

from django_pgbus import publish, subscribe, task, workflows
from django_pgbus.contrib.celery import connecting
from django_pgbus.events.handlers import handlers
from django_pgbus.models import DeadLetter, EntryException
from django_pgbus.streams import logs
from django_pgbus.testing import consume_stream, declare_subscriptions, deliver_published, run_enqueued
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until

committing = pytest.mark.django_db(transaction=True, available_apps=["django_pgbus", "django.contrib.auth"])
pytestmark = pytest.mark.usefixtures("long_server_uptime")

plan = SimpleNamespace(between=None)


def transfer(item=None):
    Group.objects.create(name="debit")
    plan.between()
    Group.objects.create(name="credit")


def stubborn_transfer(item=None):
    Group.objects.create(name="debit")
    for action in (plan.between, lambda: Group.objects.create(name="credit")):
        with contextlib.suppress(Error):
            action()


def work(item=None):
    """The first call follows the plan. The next shows that the thread can still run a job."""
    if plan.calls:
        plan.calls.pop()()
    else:
        Group.objects.create(name="next")


@task(transactional=True, max_attempts=1)
def transactional_task():
    work()


@task(max_attempts=1)
def workflow():
    workflows.step("work", work, atomic=True)


@task(max_attempts=1)
def plain_task():
    work()


def start_handler():
    subscribe("reconnecting.asked", transactional=True, max_attempts=1)(work)
    declare_subscriptions()
    return lambda: publish("reconnecting.asked", {})


def start_stream_handler():
    stream = a_stream()
    a_group(work, transactional=True, max_attempts=1)
    return lambda: stream.append({})


# For each twin: a function that declares it and returns its trigger, and the test helper that runs it.
TWINS = {
    "task": (lambda: transactional_task.enqueue, run_enqueued),
    "step": (lambda: workflow.enqueue, run_enqueued),
    "handler": (start_handler, deliver_published),
    "stream handler": (start_stream_handler, lambda: consume_stream("ledger")),
}


def connect():
    connection.connect()


def close_and_connect():
    connection.close()
    connection.connect()


def drop_session():
    connection.connection = None


def drop_connection():
    del connections["default"]


def swap_connection():
    connections["default"] = connections.create_connection("default")


def connect_in_savepoint():
    with transaction.atomic():
        connection.connect()


def close_and_drop():
    connection.close()
    drop_connection()


def close_and_swap():
    connection.close()
    swap_connection()


def close_session_and_swap():
    connection.connection.close()
    swap_connection()


def drop_session_and_swap():
    drop_session()
    swap_connection()


def lose():
    with contextlib.suppress(OperationalError):
        execute("SELECT pg_terminate_backend(pg_backend_pid())")


@contextlib.contextmanager
def second_connection():
    own = connections["default"]
    swap_connection()
    try:
        yield
    finally:
        connection.close()
        connections["default"] = own


REPLACING = [connect, drop_session, drop_session_and_swap, connect_in_savepoint]
CLOSING = [
    close_and_connect,
    close_and_drop,
    close_and_swap,
    close_session_and_swap,
    connections.close_all,
    close_old_connections,
]


@pytest.fixture(autouse=True)
def _only_these():
    before = dict(handlers)
    plan.calls = []
    with empty_registries():
        logs.forget()
        yield
        logs.forget()
    handlers.clear()
    handlers.update(before)


@pytest.fixture(params=["unpooled", "pool"])
def _each_pooling(request, monkeypatch):
    if request.param == "pool":
        pytest.importorskip("psycopg_pool")
        settings = connections.settings["default"]
        options = {**settings["OPTIONS"], "pool": {"min_size": 1, "max_size": 2, "timeout": TIMEOUT_SECONDS}}
        monkeypatch.setitem(connections.settings, "default", {**settings, "CONN_MAX_AGE": 0, "OPTIONS": options})
    yield
    if pool := DatabaseWrapper._connection_pools.pop("default", None):
        pool.close()


def written():
    return sorted(Group.objects.values_list("name", flat=True))


def failures():
    return DeadLetter.objects.count() + EntryException.objects.count()


@committing
@pytest.mark.usefixtures("_each_pooling")
@pytest.mark.parametrize("twin", TWINS)
def test_in_a_worker_the_attempt_fails_without_writes_and_the_thread_goes_on(twin):
    trigger = TWINS[twin][0]()
    cases = [(between, body) for between in REPLACING + CLOSING for body in (transfer, stubborn_transfer)]
    with a_worker("*,@*", threads=1, streams=("*",), poll=0.05):
        for count, (plan.between, body) in enumerate(cases, 1):
            plan.calls = [body]
            trigger()
            until(lambda count=count: failures() == count or written())
            assert written() == [], (plan.between, body)
        trigger()
        until(written)
    assert (written(), failures()) == (["next"], len(cases))


@pytest.mark.django_db
@pytest.mark.parametrize("body", [transfer, stubborn_transfer])
@pytest.mark.parametrize("between", REPLACING)
@pytest.mark.parametrize("twin", TWINS)
def test_a_test_helper_raises_and_keeps_the_transaction_of_the_test(twin, between, body):
    start, run = TWINS[twin]
    Group.objects.create(name="fixture")
    plan.between, plan.calls = between, [body]
    start()()
    with pytest.raises(TransactionManagementError, match="keep its connection"):
        run()
    assert written() == ["fixture"]


@committing
@pytest.mark.parametrize("replace", [drop_connection, swap_connection])
@pytest.mark.parametrize("twin", TWINS)
def test_a_call_that_does_not_put_its_connection_back_fails_and_its_transaction_is_rolled_back(twin, replace):
    def write_and_replace():
        Group.objects.create(name="debit")
        replace()
        Group.objects.create(name="outside")
        replacements.append(connections["default"])

    start, run = TWINS[twin]
    replacements = []
    plan.calls = [write_and_replace]
    start()()
    with pytest.raises(TransactionManagementError, match="keep its connection"):
        run()
    assert written() == ["outside"]
    assert replacements[0].connection is None


@committing
@pytest.mark.parametrize("reconnect", [connect, drop_connection, swap_connection])
def test_a_reconnect_after_a_real_loss_fails_as_an_outage(reconnect):
    def lose_and_connect():
        lose()
        reconnect()

    plan.between, plan.calls = lose_and_connect, [stubborn_transfer]
    transactional_task.enqueue()
    with pytest.raises(OperationalError, match="keep its connection"):
        run_enqueued()
    assert written() == []


@committing
@pytest.mark.parametrize("between", [close_and_connect, connections.close_all])
def test_a_job_that_is_not_transactional_may_reconnect(between):
    plan.between, plan.calls = between, [transfer]
    plain_task.enqueue()
    run_enqueued()
    assert written() == ["credit", "debit"]


def query_beside():
    with contextlib.closing(connections.create_connection("default")) as second:
        second.ensure_connection()


def query_on_a_spare():
    with connecting.spare():
        execute("SELECT 1")
    connecting.close_idle()


def query_in_its_place():
    with second_connection():
        execute("SELECT 1")


def query_in_an_event_loop():
    """Django gives a running loop, such as that of `sync_playwright()`, a connection of its own."""

    async def query():
        with contextlib.closing(connection):
            execute("SELECT 1")

    with mock.patch.dict(os.environ, DJANGO_ALLOW_ASYNC_UNSAFE="true"):
        asyncio.run(query())


def reconnect_after_commit():
    transaction.on_commit(close_and_connect)


@committing
@pytest.mark.parametrize(
    "between", [query_beside, query_on_a_spare, query_in_its_place, query_in_an_event_loop, reconnect_after_commit]
)
def test_a_transactional_job_may_open_a_connection_that_does_not_replace_that_of_its_transaction(between):
    plan.between, plan.calls = between, [transfer]
    transactional_task.enqueue()
    run_enqueued()
    assert written() == ["credit", "debit"]


@committing
@pytest.mark.usefixtures("_each_pooling")
@pytest.mark.parametrize("twin", TWINS)
def test_a_write_on_a_second_connection_is_outside_the_transaction(twin):
    def audit_and_fail():
        Group.objects.create(name="debit")
        with second_connection():
            Group.objects.create(name="audit")
        raise ValueError

    trigger = TWINS[twin][0]()
    plan.calls = [audit_and_fail]
    with a_worker("*,@*", threads=1, streams=("*",), poll=0.05):
        trigger()
        until(failures)
    assert written() == ["audit"]


@committing
@pytest.mark.parametrize("transactional", [True, False])
def test_a_second_connection_does_not_hide_a_changed_session_from_the_next_call(transactional):
    def change_session():
        execute("SET work_mem = '77MB'")
        query_in_its_place()

    seen = []
    plan.calls = [lambda: seen.extend(execute("SHOW work_mem")), change_session]
    stream = a_stream()
    a_group(work, transactional=transactional, max_attempts=1)
    with a_worker("*,@*", threads=1, streams=("*",), poll=0.05):
        with transaction.atomic():  # The second call follows at once.
            stream.append({})
            stream.append({})
        until(lambda: seen)
    assert seen == execute("SHOW work_mem")


@committing
@pytest.mark.usefixtures("_each_pooling")
@pytest.mark.parametrize("twin", TWINS)
def test_the_connection_of_an_event_loop_is_closed_after_the_call(twin, monkeypatch):
    async def query():
        execute("SELECT 1")
        opened.append(connections["default"])

    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "true")
    opened = []
    trigger = TWINS[twin][0]()
    plan.calls = [lambda: asyncio.run(query())]
    with a_worker("*,@*", threads=1, streams=("*",), poll=0.05):
        trigger()
        until(lambda: opened and opened[0].connection is None)
    assert failures() == 0
