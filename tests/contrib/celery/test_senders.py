"""How a send gets to the database: transactions, connections, apps and processes."""

from __future__ import annotations

import asyncio
import logging
import os
import pickle
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import kombu.exceptions
import pytest
from celery import Celery
from django.core.exceptions import ImproperlyConfigured
from django.core.management.sql import emit_post_migrate_signal, emit_pre_migrate_signal
from django.db import Error, InternalError, OperationalError, connection, transaction
from django.db.backends.signals import connection_created
from django.db.transaction import TransactionManagementError
from django.test.utils import CaptureQueriesContext
from kombu import Exchange, Queue

from django_pgbus import Batch, ensures_uniqueness, task
from django_pgbus.contrib.celery.models import CeleryId
from django_pgbus.contrib.celery.url import url_problem
from django_pgbus.storage.queues.models import Delayed, Message
from django_pgbus.testing import enqueued, run_enqueued
from tests.contrib.celery.send_tasks import alert, record, seen
from tests.processes.support.harness import ROOT

pytestmark = pytest.mark.django_db
commits = pytest.mark.django_db(transaction=True)


def sent():
    return [job.args[0] for job in enqueued()]


def warnings(caplog):
    return [text for name, level, text in caplog.record_tuples if (name, level) == ("django_pgbus", logging.WARNING)]


@contextmanager
def rolled_back():
    with transaction.atomic():
        yield
        transaction.set_rollback(True)


@contextmanager
def on_new_connections(function):
    def receive(connection, **kwargs):
        function(connection)

    connection_created.connect(receive)
    try:
        yield
    finally:
        connection_created.disconnect(receive)


@pytest.mark.parametrize(
    ("options", "model"), [({}, Message), ({"countdown": 60}, Delayed), ({"countdown": -1}, Message)]
)
def test_a_send_is_one_statement(options, model, django_assert_num_queries):
    with django_assert_num_queries(1):
        result = record.apply_async(**options)
    assert CeleryId.objects.get(task_id=result.id).job_id == model.objects.get().id


# --- transactions -------------------------------------------------------------------------------------


@commits
def test_the_call_overrides_the_task_and_the_task_the_project(settings, celery_app):
    with rolled_back():
        record.delay("default")
        alert.delay("task")
        celery_app.send_task(alert.name, ["by name"])
        record.s("call").set(send_at_once=True).delay()
        alert.apply_async(["not this call"], send_at_once=False)
        with Batch():
            alert.delay("member")
        settings.PGBUS = {**settings.PGBUS, "CELERY_SEND_AT_ONCE": True}
        record.delay("project")
        with pytest.raises(TypeError):
            record.apply_async(send_at_once="no")
    assert sent() == ["task", "by name", "call", "project"]


@commits
def test_a_failed_transaction_sends_only_at_once():
    with transaction.atomic():
        with suppress(Error):
            connection.cursor().execute("SELECT 1 / 0")
        with pytest.raises(InternalError) as aborted:
            record.delay("aborted")
        transaction.set_rollback(True)
        with pytest.raises(TransactionManagementError) as marked:
            record.delay("marked")
        alert.delay("at once")
    assert sent() == ["at once"]
    assert aborted.value.__cause__.sqlstate == "25P02"
    for error in (aborted.value, pickle.loads(pickle.dumps(marked.value))):
        assert isinstance(error, kombu.exceptions.OperationalError)


@task
@ensures_uniqueness(key=lambda text: "only")
def converted(text): ...


@commits
def test_a_send_at_once_does_not_wait_forever_for_its_callers_key(celery_app, monkeypatch):
    monkeypatch.setattr("django_pgbus.contrib.celery.storing.KEY_TIMEOUT", "20ms")
    with transaction.atomic():
        celery_app.send_task(converted.module_path, ["holder"])
        with pytest.raises(kombu.exceptions.OperationalError):
            celery_app.send_task(converted.module_path, ["waiter"], send_at_once=True)
    assert sent() == ["holder"]


def test_no_send_leaves_the_transaction_of_a_test_case():
    async def view():
        record.delay("coroutine")

    with rolled_back():
        alert.delay("at once")
        asyncio.run(view())
        with ThreadPoolExecutor(1) as thread:
            thread.submit(record.delay, "thread").result()
        assert sent() == ["at once", "coroutine", "thread"]
    assert sent() == []


@commits
def test_only_what_a_rollback_drops_is_logged(caplog):
    with pytest.raises(ZeroDivisionError), transaction.atomic():
        transaction.on_commit(lambda: 1 / 0)  # Django then discards the later hooks.
        kept = [record.delay("before")]
        with rolled_back():
            inner = record.delay("savepoint")
        kept.append(record.delay("after"))
    with rolled_back():
        with transaction.atomic():
            outer = record.delay("released")
        kept.append(alert.delay("at once"))
    with transaction.atomic():
        closed = record.delay("closed")
        connection.close()
    assert sent() == ["before", "after", "at once"]
    for result, line in zip((inner, outer, closed), warnings(caplog), strict=True):
        assert record.name in line
        assert result.id in line
        assert not any(one.id in line for one in kept)


@commits
def test_the_log_of_a_rollback_may_send_a_task():
    handler = logging.Handler()
    handler.emit = lambda entry: record.delay("logged")
    logging.getLogger("django_pgbus").addHandler(handler)
    try:
        with rolled_back():
            record.delay("dropped")
    finally:
        logging.getLogger("django_pgbus").removeHandler(handler)
    assert sent() == ["logged"]


def test_the_end_of_a_test_case_logs_nothing(caplog):
    block = transaction.atomic()
    block._from_testcase = True
    with block:
        with transaction.atomic():
            record.delay()
        transaction.set_rollback(True)
    assert not warnings(caplog)


# --- lost connections ---------------------------------------------------------------------------------


@commits
@pytest.mark.parametrize("has_rules", [False, True])
def test_a_lost_connection_neither_doubles_nor_loses(has_rules, monkeypatch):
    if has_rules:  # Such a job gets its id from a statement of its own.
        monkeypatch.setattr("django_pgbus.tasks.create.is_plain", lambda *args: False)

    def lose_reply(execute, sql, *args):
        answer = execute(sql, *args)
        if "INSERT INTO pgbus_messages" in sql:
            raise OperationalError("the connection was lost")
        return answer

    connection.ensure_connection()
    with connection.execute_wrapper(lose_reply):
        record.apply_async(["reply"], task_id="same")
    connection.connection.pgconn.finish()
    record.apply_async(["request"], task_id="same", retry=False)
    assert sent() == ["reply", "request"]


@commits
def test_an_outage_is_retried_as_the_policy_says(monkeypatch, celery_conf):
    def refuse(connection):
        if outage and outage.pop():
            raise OperationalError("the database system is starting up")

    monkeypatch.setattr(time, "sleep", (pauses := []).append)
    connection.close()
    with on_new_connections(refuse):
        outage = [True] * 4
        record.apply_async(["late"], retry_policy={"interval_start": 1, "interval_step": 2, "interval_max": 4})
        assert pauses == [0, 1, 3, 4]
        outage = [True] * 5
        with pytest.raises(kombu.exceptions.OperationalError):
            record.delay("too late")
        celery_conf(task_publish_retry=False)
        outage = [True] * 2
        with pytest.raises(OperationalError):
            record.delay("not retried")
    assert sent() == ["late"]


# Nothing here imports pgbus or sets up Django before the first send.
SCRIPT = """
import asyncio, logging, os, threading
from django.conf import settings
settings.DATABASES["default"]["NAME"] = os.environ["NAME"]
settings.LOGGING = {"version": 1, "root": {"level": "CRITICAL"}}
from tests.contrib.celery.app import app
send = lambda text: app.send_task("send-email", [text], ignore_result=True)
send("no set-up")
assert logging.getLogger().level == logging.WARNING

from django.db import connection, transaction
assert connection.connection is None
def ask(sql):
    with connection.cursor() as cursor:
        return cursor.execute(sql).fetchall()
SPARE = "FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'pgbus sender'"
before = ask(f"SELECT pid {SPARE}")
async def view():
    send("coroutine")
asyncio.run(view())
(thread := threading.Thread(target=send, args=["thread"])).start()
thread.join()
assert ask(f"SELECT pid {SPARE}") == before and len(before) == 1

with transaction.atomic():
    if not (child := os.fork()):
        send("child")
        os._exit(0)
    os.waitpid(child, 0)
    transaction.set_rollback(True)

ask(f"SELECT pg_terminate_backend(pid, 5000) {SPARE}")
connection.close()
send("reconnected")
"""


@pytest.mark.processes
@commits
def test_a_script_sends_from_any_thread_or_process():
    variables = {"NAME": connection.settings_dict["NAME"], "DJANGO_SETTINGS_MODULE": "tests.settings"}
    subprocess.run([sys.executable, "-c", SCRIPT], cwd=ROOT, env=os.environ | variables, check=True, timeout=60)
    assert sent() == ["no set-up", "coroutine", "thread", "child", "reconnected"]


# --- apps and URLs ------------------------------------------------------------------------------------


def test_the_sending_app_decides():
    other = Celery(broker="pgbus://", set_as_current=False)
    other.conf.update(
        task_queues=[Queue("second", Exchange("of-second", "topic"), "a.#")],
        task_send_sent_event=True,
        event_exchange="events-of-second",
    )
    other.amqp.argsrepr_maxsize = 3
    other.send_task(record.name, ["a long argument"], exchange="of-second", routing_key="a.b")
    [job] = Message.objects.all()
    assert job.queue == "second"
    assert "sensitive" not in str(job.payload)


def test_a_url_must_not_name_another_database(monkeypatch):
    for name, value in {"HOST": "db", "PORT": "", "NAME": "shop"}.items():
        monkeypatch.setitem(connection.settings_dict, name, value)
    for url in ("", "localhost//", "default", "db", "me@DB:5432/shop", "/shop"):
        assert url_problem(f"pgbus://{url}") is None
    for url in ("other", "db:5433", "db/other", "/other", "localhost/shop", "db:x"):
        assert url_problem(f"pgbus://{url}")
    with CaptureQueriesContext(connection) as queries, pytest.raises(ImproperlyConfigured):
        Celery(broker="pgbus:///other", set_as_current=False).send_task(record.name)
    assert not queries


# --- data migrations ----------------------------------------------------------------------------------


def test_a_migration_sends_before_the_tables_exist(caplog):
    @contextmanager
    def migrate():
        emit_pre_migrate_signal(0, False, "default", plan=[])
        try:
            yield connection.cursor().execute
        finally:
            emit_post_migrate_signal(0, False, "default", plan=[])

    with migrate() as execute:  # as `migrate shop`, or one that fails later
        execute("ALTER TABLE pgbus_celery_ids RENAME TO not_yet")
        first = record.delay("first")
        record.apply_async(["delayed"], countdown=60)
        with rolled_back():
            record.delay("failed")
    assert "pgbus_celery_held" in warnings(caplog)[-1]
    with migrate() as execute:
        execute("ALTER TABLE not_yet RENAME TO pgbus_celery_ids")
        record.delay("second")
    seen.clear()
    run_enqueued()
    assert [(args, request.id == first.id) for args, _, request in seen] == [(["first"], True), (["second"], False)]
    assert Delayed.objects.count() == 1
    assert "pgbus_celery_held" not in connection.introspection.table_names()
