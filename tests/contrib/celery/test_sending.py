"""Sending Celery tasks through the `pgbus://` transport."""

from __future__ import annotations

import asyncio
import math
import os
import subprocess
import sys
import tracemalloc
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import pytest
from asgiref.sync import async_to_sync
from celery import Celery
from django.db import DatabaseError, connection, connections, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import translation
from kombu import Exchange, Queue
from kombu.common import Broadcast

from django_pgbus import Batch
from django_pgbus.compat import BaseTaskBackend
from django_pgbus.contrib.celery import payloads, sweeps
from django_pgbus.contrib.celery.models import CeleryId
from django_pgbus.exceptions import InvalidPayload, InvalidQueue
from django_pgbus.routers import PgbusRouter
from django_pgbus.storage.formats import document
from django_pgbus.storage.queues.models import Archived, Delayed, Message
from django_pgbus.tasks import tracing
from django_pgbus.testing import assert_enqueued, enqueued, run_enqueued
from tests.contrib.celery import tasks
from tests.contrib.celery.send_tasks import record, seen
from tests.processes.support.harness import ROOT, until
from tests.support.factories import CeleryIdFactory

pytestmark = pytest.mark.django_db
commits = pytest.mark.django_db(transaction=True)


def received(**options):
    """Run the waiting jobs, and return the arguments and request of the only call of `record`."""
    seen.clear()
    run_enqueued(**options)
    [call] = seen
    return call


def queues():
    return [job.task.queue_name for job in enqueued()]


def test_a_task_is_sent_and_run():
    result = tasks.add.delay(1, 2)
    assert result.state == "PENDING"
    assert_enqueued(tasks.add, args=[1, 2], queue="celery")
    assert_enqueued(tasks.add, kwargs={"x": 1, "y": 2})
    [job] = run_enqueued()
    assert (job.task.module_path, job.args, job.status) == ("tests.contrib.celery.tasks.add", [1, 2], "SUCCESSFUL")
    assert result.get() == 3


@pytest.mark.ci
@pytest.mark.processes
def test_a_worker_runs_the_tasks_of_an_escaped_queue(celery_worker, celery_app):
    celery_worker("--queues", "build%3Adefault")
    tasks.echo.apply_async(queue="build%3Adefault")
    result = celery_app.send_task("send-email", [1], {"to": "ada"}, queue="build:default")
    until(result.ready)
    assert result.get() == [[1], {"to": "ada"}]
    assert Message.objects.filter(queue="build%253Adefault").count() == 1


def test_connecting_logs_no_warning(celery_app, caplog):
    with celery_app.connection_for_write() as broker:
        broker.info()
    assert not caplog.records


WITHOUT_THE_APP = """
import sys, django
from django.conf import settings
settings.INSTALLED_APPS = [app for app in settings.INSTALLED_APPS if "celery" not in app]
django.setup()
from django.core import checks
checks.run_checks()
import django_pgbus.management.commands.pgbus, django_pgbus.worker.process
from django_pgbus.tasks.lookup import task_at
assert task_at("send-email") is None
assert not {"celery", "kombu"} & sys.modules.keys()
"""


@pytest.mark.ci
@pytest.mark.processes
def test_celery_is_not_imported_without_the_app():
    variables = {"DJANGO_SETTINGS_MODULE": "tests.settings", "PGBUS_EMBEDDED": "0"}
    subprocess.run([sys.executable, "-c", WITHOUT_THE_APP], cwd=ROOT, env=os.environ | variables, check=True)


# --- messages -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("options", [{}, {"compression": "zlib"}, {"serializer": "pickle", "compression": "bzip2"}])
def test_serializers_and_compression(celery_conf, options):
    celery_conf(accept_content=["json", "pickle"])
    result = record.apply_async([1], {"a": "é"}, headers={"tenant": "x"}, link=tasks.echo.si(2), app_id="7", **options)
    args, kwargs, request = received()
    assert (args, kwargs, request.id) == ([1], {"a": "é"}, result.id)
    assert (request.headers["tenant"], request.properties["app_id"]) == ("x", "7")
    assert Archived.objects.filter(task="send-email").count() == 1


TYPED = [
    UUID(int=1),
    Decimal("1.10"),
    date(2030, 1, 2),
    time(3, 4),
    datetime(2030, 1, 2, tzinfo=timezone(timedelta(hours=2))),
]


@pytest.mark.parametrize(
    "value", [TYPED, [b"text", b"\xff"], "a\0b", "\ud800", math.inf, 2**70, {"celery": {"a": 1}}], ids=ascii
)
def test_values_arrive_as_celery_would_deliver_them(value):
    record.apply_async([value], headers={"at": TYPED})
    args, _, request = received()
    assert repr(args) == repr([value])
    assert request.headers["at"] == TYPED


def test_typed_values_are_stored_as_for_any_task():
    record.delay(*TYPED)
    assert_enqueued(record, args=TYPED)


@pytest.mark.parametrize(("size", "options"), [(900_000, {}), (3_000_000, {"compression": "zlib"})])
def test_large_arguments(size, options):
    record.apply_async(["x" * size], **options)
    assert received()[0] == ["x" * size]


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ({"args": ["x" * 1_100_000]}, InvalidPayload),
        ({"task_id": "x" * 256}, InvalidPayload),
        ({"task_id": "a\0"}, InvalidPayload),
        ({"headers": {"a": "\0"}}, InvalidPayload),
        ({"queue": "x" * 201}, InvalidQueue),
        ({"eta": "tomorrow"}, ValueError),
    ],
)
def test_bad_input_is_refused_before_any_sql(options, error, django_assert_num_queries, celery_conf):
    celery_conf()
    with django_assert_num_queries(0), pytest.raises(error):
        record.apply_async(**options)


@pytest.mark.parametrize("content_type", ["application/json", "application/x-python-serialize"])
def test_a_huge_body_is_refused_without_being_copied(settings, content_type):
    settings.PGBUS = {**settings.PGBUS, "MAX_PAYLOAD_BYTES": 1000}
    message = {"body": f'[["{"x" * 5_000_000}"], {{}}, {{}}]', "headers": {}, "content-type": content_type}
    tracemalloc.start()
    try:
        with pytest.raises(InvalidPayload, match="MAX_PAYLOAD_BYTES"):
            payloads.encode(message)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 1_000_000


def test_protocol_1_is_refused(celery_conf):
    celery_conf(task_protocol=1)
    with pytest.raises(InvalidPayload):
        record.delay()


def test_only_tasks_become_jobs(celery_app, celery_conf):
    celery_conf(task_send_sent_event=True)
    record.delay()
    with celery_app.producer_or_acquire() as producer, pytest.raises(InvalidPayload):
        producer.publish({"a": 1}, routing_key="celery")
    assert len(enqueued()) == 1


@pytest.mark.parametrize("eta", [datetime(2100, 1, 1, tzinfo=UTC), datetime(2100, 1, 1), "2100-01-01T02:00:00+02:00"])
def test_eta(eta):
    record.apply_async(eta=eta)
    assert Delayed.objects.get().due_at == datetime(2100, 1, 1, tzinfo=UTC)


def test_countdown():
    record.apply_async([1], countdown=3600)
    record.apply_async([2], countdown=-1)
    assert received()[0] == [2]
    assert received(include_delayed=True)[0] == [1]


# --- routing ------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("options", "order"), [({}, [255, 9, 3, None]), ({"priority_steps": [0, 9]}, [None, 3, 9, 255])]
)
def test_priorities(options, order):
    seen.clear()
    with Celery(set_as_current=False).connection_for_write("pgbus://", transport_options=options) as broker:
        for priority in (3, None, 255, 9):
            record.apply_async([priority], priority=priority, connection=broker)
    run_enqueued()
    assert [args[0] for args, _, _ in seen] == order


def test_routes_and_the_default_queue(celery_conf):
    celery_conf(task_routes={"send-*": {"queue": "mail"}}, task_default_queue="main")
    tasks.echo.delay()
    record.delay()
    record.apply_async(queue="@a*b")
    assert queues() == ["mail", "main", "%40a%2Ab"]


def test_exchanges_route_to_every_bound_queue(celery_conf):
    feeds = Exchange("feeds", "topic")
    celery_conf(task_queues=[Queue("celery"), Queue("all", feeds, "feed.#"), Queue("news", feeds, "*.new")])
    record.apply_async(exchange="feeds", routing_key="feed.new")
    record.apply_async(exchange="feeds", routing_key="feed.old")
    assert queues() == ["all", "news", "all"]
    with pytest.raises(InvalidQueue):
        record.apply_async(exchange="feeds", routing_key="other")


@pytest.mark.parametrize(
    "queue", [Broadcast("everyone"), Broadcast("everyone", queue="named"), Queue("everyone", Exchange("h", "headers"))]
)
def test_unsupported_queues_are_refused(celery_conf, queue):
    celery_conf(task_queues=[Queue("celery"), queue])
    with pytest.raises(InvalidQueue):
        record.apply_async(queue="everyone")


@pytest.mark.ci
@pytest.mark.processes
def test_celery_worker_refuses_to_start():
    done = subprocess.run(
        [sys.executable, "-m", "celery", "-A", "tests.contrib.celery.app", "worker", "--pool=solo"],
        cwd=ROOT,
        env=os.environ | {"DJANGO_SETTINGS_MODULE": "tests.settings", "PGBUS_EMBEDDED": "0", "CELERY_SKIP_CHECKS": "1"},
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert done.returncode == 1
    assert "runworker" in done.stderr


# --- transactions and contexts ------------------------------------------------------------------------


def test_a_rollback_drops_the_task():
    with transaction.atomic():
        record.delay()
        transaction.set_rollback(True)
    assert not enqueued()
    assert not CeleryId.objects.exists()


def test_a_broken_transaction_is_not_retried():
    with transaction.atomic():
        with pytest.raises(DatabaseError):
            connection.cursor().execute("SELECT 1 / 0")
        with CaptureQueriesContext(connection) as queries, pytest.raises(DatabaseError):
            record.apply_async(retry=True)
        transaction.set_rollback(True)
    assert len(queries) == 1


@pytest.mark.skipif(not hasattr(record, "delay_on_commit"), reason="added in Celery 5.4")
def test_delay_on_commit(django_capture_on_commit_callbacks):
    with django_capture_on_commit_callbacks(execute=True):
        record.delay_on_commit(1)
        assert not enqueued()
    assert received()[0] == [1]


@commits
def test_coroutines_and_threads():
    async def view():
        record.delay("coroutine")

    def thread(number):
        record.delay(number)
        connections.close_all()

    asyncio.run(view())
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(thread, range(4)))
    assert {job.args[0] for job in enqueued()} == {"coroutine", 0, 1, 2, 3}


FORKS = """
import os, django
django.setup()
from django.db import connection
from tests.contrib.celery.tasks import echo
connection.settings_dict["NAME"] = os.environ["NAME"]
echo.delay("before")
connection.close()
if (child := os.fork()):
    os.waitpid(child, 0)
echo.delay("parent" if child else "child")
os._exit(0)
"""


@pytest.mark.ci
@pytest.mark.processes
@commits
def test_a_forked_process_sends():
    variables = {
        "NAME": connection.settings_dict["NAME"],
        "DJANGO_SETTINGS_MODULE": "tests.settings",
        "PGBUS_TEST_POOL": "0",
    }
    subprocess.run([sys.executable, "-c", FORKS], cwd=ROOT, env=os.environ | variables, check=True)
    assert [job.args for job in enqueued()] == [["before"], ["child"], ["parent"]]


@pytest.mark.django_db(databases=["default", "other"])
def test_another_database(settings):
    settings.PGBUS = {**settings.PGBUS, "DATABASE": "other"}
    record.delay()
    assert [model.objects.using(db).count() for db in ("default", "other") for model in (Message, CeleryId)] == [
        0,
        0,
        1,
        1,
    ]
    assert [PgbusRouter().allow_migrate(db, "pgbus_celery") for db in ("default", "other")] == [False, True]


def test_tasks_join_a_batch():
    with Batch() as batch:
        record.delay()
    assert Message.objects.get().batch_id == int(batch.id)
    run_enqueued()
    assert Archived.objects.get().batch_id == int(batch.id)


def test_tasks_of_a_dropped_batch_are_dropped():
    for _ in range(2):
        with Batch(key="nightly", on_conflict="discard"):
            record.delay()
    assert len(enqueued()) == 1


@commits
def test_tasks_join_an_async_batch():
    async def view():
        async with Batch() as batch:
            record.delay()
        return batch

    batch = async_to_sync(view)()
    assert Message.objects.get().batch_id == int(batch.id)
    assert CeleryId.objects.get().job_id == Message.objects.get().id


def test_middleware_context_and_trace_are_stored(settings):
    @contextmanager
    def sends(about):
        about.headers["traceparent"] = about.task
        yield

    settings.PGBUS = {**settings.PGBUS, "MIDDLEWARE": ["django_pgbus.middleware.LanguageMiddleware"]}
    tracing.register(hook := tracing.Hook(sends=sends))
    try:
        with translation.override("de"):
            tasks.echo.delay()
    finally:
        tracing.unregister(hook)
    [payload] = Message.objects.values_list("payload", flat=True)
    assert document.headers_in(payload) == {"traceparent": "send-email"}
    assert list(document.context_in(payload).values()) == ["de"]


def test_eager_tasks_run_no_sql(celery_conf, django_assert_num_queries):
    celery_conf(task_always_eager=True)
    with django_assert_num_queries(0):
        assert tasks.add.delay(1, 2).get() == 3


@pytest.mark.parametrize("backend", ["immediate.ImmediateBackend", "dummy.DummyBackend"])
def test_the_tasks_setting_does_not_apply(settings, backend):
    settings.TASKS = {"default": {"BACKEND": f"{BaseTaskBackend.__module__.removesuffix('base')}{backend}"}}
    record.delay(1)
    assert received()[0] == [1]


# --- the table of ids ---------------------------------------------------------------------------------


def test_the_sweep_keeps_only_what_is_needed():
    for id in ("finished", "deleted"):
        record.apply_async([id], task_id=id)
    run_enqueued()
    Archived.objects.filter(id=CeleryId.objects.get(task_id="deleted").job_id).delete()
    record.apply_async(task_id="ready")
    record.apply_async(task_id="delayed", countdown=60)
    past = datetime(2000, 1, 1, tzinfo=UTC)
    for id in ("finished", "delayed", "unknown"):
        CeleryIdFactory(task_id=id, job_id=0, check_at=past)
    CeleryId.objects.update(check_at=past)
    CeleryIdFactory(task_id="recent", job_id=0, check_at=datetime(2100, 1, 1, tzinfo=UTC))
    assert [sweeps.purge(), sweeps.purge()] == [7, 0]
    assert {(row.task_id, row.job_id == 0) for row in CeleryId.objects.all()} == {
        *(("finished", False), ("ready", False), ("delayed", False)),
        *(("delayed", True), ("recent", True)),
    }
