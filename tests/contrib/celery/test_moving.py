"""`celery migrate` moves waiting messages between Redis and pgbus."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from datetime import datetime
from decimal import Decimal

import pytest
from celery.contrib.migrate import migrate_tasks, move
from django.db import connection, transaction
from kombu import Connection, Consumer, Exchange, Queue

from django_pgbus import Batch
from django_pgbus.contrib.celery import REPORT_ENDS
from django_pgbus.contrib.celery.models import CeleryId
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.storage.jobs import operations
from django_pgbus.testing import run_enqueued
from tests.contrib.celery import control_tasks, converted
from tests.contrib.celery.app import app
from tests.contrib.celery.commands import FAR, jobs, migrate
from tests.contrib.celery.conftest import PGBUS
from tests.contrib.celery.tasks import add, echo
from tests.processes.support.harness import ROOT, subprocess_database_settings, value
from tests.settings import CELERY_APPS, WORKER_APPS
from tests.support.redis_server import redis_server
from tests.support.waiting import until

pytestmark = pytest.mark.django_db


@pytest.fixture
def redis():
    with redis_server() as url:
        yield url


def waiting_in(url, queue="celery"):
    """Return {id: message} as a Celery worker would receive them, and leave them in the queue."""
    with app.connection_for_read(url) as broker:
        channel = broker.default_channel
        messages = list(iter(lambda: channel.basic_get(queue, no_ack=True), None))
        for message in messages:
            channel._put(queue, message._raw)
    for message in messages:
        message.accept = {message.content_type}
    found = {message.headers.get("id"): message for message in messages}
    assert len(found) == len(messages)
    return found


def test_messages_go_there_and_back_unchanged(redis, celery_conf):
    celery_conf(
        accept_content=["json", "pickle"],
        broker_transport_options={"global_keyprefix": "shop:", "priority_steps": list(range(10)), "sep": ":"},
        task_queues=[
            Queue("celery"),
            Queue("a,b", Exchange("news", "topic"), "#"),
            Queue("c", Exchange("news", "topic"), "#"),
        ],
    )
    app.finalize()
    with app.connection_for_write(redis) as old:
        echo.apply_async([Decimal("1.5"), FAR], {"text": "é"}, task_id="typed", headers={"at": FAR}, connection=old)
        echo.apply_async([{1, 2}], task_id="pickled", serializer="pickle", compression="zlib", connection=old)
        echo.apply_async(["x" * 99], task_id="compressed", compression="bzip2", priority=7, connection=old)
        add.apply_async([1, 2], task_id="delayed", eta=FAR, expires=FAR, link=add.s(3), connection=old)
        control_tasks.hourly.apply_async([1], task_id="parked", connection=old)
        echo.apply_async(task_id="fanned", queue="c", routing_key="any", exchange="news", connection=old)
        app.amqp.queues["a,b"](old.default_channel).declare()
        echo.apply_async(task_id="twice", queue="c", routing_key="any", exchange="news", connection=old)

    def contents():
        return {
            (queue, id): (one.decode(), one.content_type, one.properties["priority"], one.headers)
            for queue in ("celery", "a,b", "c")
            for id, one in waiting_in(redis, queue).items()
        }

    before = contents()
    assert migrate(redis, "pgbus://", "-a").exit_code == 0
    assert (len(before), len(jobs()), contents()) == (8, 8, {})
    assert (Delayed.objects.get().due_at, BlockedExecution.objects.count()) == (FAR, 1)
    assert Message.objects.exclude(priority=0).get().priority == -7
    assert migrate("pgbus://", redis, "-a", "-Q", "celery,a%2Cb,c").exit_code == 0
    assert (contents(), jobs(), Archived.objects.count()) == (before, [], 0)
    assert app.AsyncResult("delayed").state == "PENDING"


def test_a_job_leaves_with_its_own_due_time_and_retries(redis):
    add.apply_async([1, 2], task_id="hurried", eta=FAR)
    control_tasks.hourly_retry.apply_async(task_id="retried")
    run_enqueued(raise_failures=False)
    operations.run_now([CeleryId.objects.get(task_id="hurried").job_id])
    add.apply_async([1, 2], task_id="snoozed", countdown=60, expires=FAR)
    Delayed.objects.filter(task=add.name).update(due_at=FAR)
    migrate("pgbus://", redis, "-a")
    found = waiting_in(redis)
    assert (found["hurried"].headers["eta"], found["retried"].headers["retries"]) == (None, 1)
    assert datetime.fromisoformat(found["snoozed"].headers["eta"]) == FAR


def test_jobs_that_another_broker_would_lose_or_wrongly_run_stay(redis):
    add.delay(1, "dead")
    run_enqueued(raise_failures=False)
    converted.invert.using(queue_name="celery").enqueue(1)
    app.send_task(converted.invert.module_path, [1])
    add.delay(1, 2).revoke()
    app.control.revoke(["revoked", "revoked link"])
    add.apply_async([1, 2], task_id="revoked")
    (add.s(1, 2) | add.s(3).set(task_id="revoked link")).delay()
    with Batch():
        add.delay(1, 2)
    for name in ("running", "crashed", "damaged"):
        add.apply_async([1, 2], task_id=name)
    ids = dict(CeleryId.objects.values_list("task_id", "job_id"))
    Message.objects.filter(id=ids["running"]).update(leased_until=FAR)
    Message.objects.filter(id=ids["damaged"]).update(payload="{}")
    CeleryId.objects.filter(task_id="crashed").update(started=1)
    add.apply_async([1, 2], queue="other")
    staying = jobs()
    assert REPORT_ENDS in {job.task for job in staying}
    free = add.delay(1, 2)

    done = migrate("pgbus://", redis, "-a")
    assert (done.exit_code, list(waiting_in(redis)), jobs(), DeadLetter.objects.count()) == (0, [free.id], staying, 1)
    assert "other" in done.output
    run_enqueued(raise_failures=False)  # The guide's next step runs them. The damaged job has further attempts.
    assert [job.id for job in jobs()] == [ids["running"], ids["damaged"]]


def test_refused_messages_stay_and_do_not_block_the_others(redis):
    with app.connection_for_write(redis) as old:
        echo.apply_async(["x" * 2**21], task_id="large", connection=old)
        old.Producer().publish({"task": "protocol 1"}, routing_key="celery")
        echo.apply_async(task_id="small", connection=old)
        echo.apply_async(queue="forgotten", connection=old)
    done = migrate(redis, "pgbus://", "-a")
    assert (done.exit_code, len(jobs()), list(waiting_in(redis))) == (1, 1, ["large", None])
    assert all(word in done.output for word in ("[large]", "task_protocol", "forgotten"))


def test_a_message_that_a_celery_worker_holds_moves_after_its_visibility_timeout(redis, celery_conf):
    celery_conf(task_queues=[Queue("celery", Exchange("news", "topic"), "#")])
    with app.connection_for_write(redis) as killed:
        add.apply_async([1, 2], eta=FAR, exchange="news", routing_key="any", connection=killed)
        killed.default_channel.do_restore = False
        killed.default_channel.basic_get("celery")
    assert ("3600" in migrate(redis, "pgbus://", "-a").output, jobs()) == (True, [])
    celery_conf(broker_transport_options={"visibility_timeout": 0})
    migrate(redis, "pgbus://", "-a")
    assert Delayed.objects.get().due_at == FAR


@pytest.mark.parametrize("to_pgbus", [True, False])
def test_options_never_copy_a_message(redis, to_pgbus):
    brokers = [redis, "pgbus://"] if to_pgbus else ["pgbus://", redis]

    def counts():
        return (len(waiting_in(redis)), len(jobs()))[:: 1 if to_pgbus else -1]

    with app.connection_for_write(brokers[0]) as source:
        for task in (echo, add, add, add):
            task.apply_async([1, 2], connection=source)
    assert (migrate(*brokers).exit_code, counts()) == (1, (4, 0))
    assert (migrate("pgbus://", "pgbus://", "-a").exit_code, counts()) == (1, (4, 0))
    assert (migrate(*brokers, "-a", "--limit=1", "--tasks", add.name).exit_code, counts()) == (0, (3, 1))
    assert (migrate(*brokers, "-a", "--tasks", add.name).exit_code, counts()) == (0, (1, 3))


def test_celerys_functions_read_jobs():
    for number in range(3):
        add.delay(number, 0)
    with Connection("pgbus://") as source, Connection("memory://") as memory:
        options = {"app": app, "queues": "celery:moved", "timeout": 0.01}
        assert (migrate_tasks(source, memory, **options).count, len(jobs())) == (3, 3)  # a copy, as on any broker
        memory.default_channel.queue_purge("moved")
        kept = []
        with Consumer(source, [Queue("celery")], on_message=kept.append):
            source.drain_events(timeout=0)
        with pytest.raises(NotImplementedError):
            kept[0].ack()
        move(
            lambda body, message: Queue("mail", Exchange("mail"), "mail"),
            connection=source,
            app=app,
            source=["celery"],
            limit=1,
        )
        assert [job.queue for job in jobs()] == ["celery", "celery", "mail"]
        migrate_tasks(source, memory, ack_messages=True, **options)
        assert (memory.default_channel.queue_purge("moved"), len(jobs())) == (2, 1)


def start_migrate(*arguments):
    project = {
        "database": subprocess_database_settings(connection.settings_dict, {}),
        "pgbus": PGBUS,
        "settings": {"INSTALLED_APPS": [*WORKER_APPS, *CELERY_APPS]},
    }
    variables = {name: text for name, text in os.environ.items() if name != "DATABASE_URL"} | {
        "DJANGO_SETTINGS_MODULE": "tests.processes.support.settings",
        "PGBUS_TEST_WORKER": json.dumps(project),
        "PGBUS_EMBEDDED": "0",
    }
    command = [
        sys.executable,
        "-m",
        "celery",
        "-A",
        "tests.contrib.celery.app",
        "migrate",
        *arguments,
        "--ack-messages",
    ]
    return subprocess.Popen(command, env=variables, cwd=ROOT)


@pytest.mark.processes
@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("number", [signal.SIGKILL, pytest.param(signal.SIGINT, marks=pytest.mark.release)])
@pytest.mark.parametrize("to_pgbus", [True, False])
def test_an_interruption_loses_no_message(redis, to_pgbus, number):
    brokers = [redis, "pgbus://"] if to_pgbus else ["pgbus://", redis]
    with app.connection_for_write(brokers[0]) as source:
        sent = sorted(add.apply_async([1, 2], connection=source).id for _ in range(3))
    # In each direction, the command needs this table while it holds a message.
    blocked = "SELECT count(*) FROM pg_locks WHERE relation = 'pgbus_celery_ids'::regclass AND NOT granted"
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("LOCK pgbus_celery_ids")
        process = start_migrate(*brokers)
        until(lambda: value(blocked) or process.poll() is not None, seconds=60, pause=0.02)
        process.send_signal(number)
    assert process.wait(60) == (130 if number == signal.SIGINT else -number)
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("LOCK pgbus_messages, pgbus_celery_ids")  # Wait until PostgreSQL has noticed the exit.

    assert migrate(*brokers, "-a").exit_code == 0
    stored = [json.loads(job.payload)["celery"]["headers"]["id"] for job in jobs()]
    arrived, left = (stored, waiting_in(redis)) if to_pgbus else (waiting_in(redis), stored)
    assert (sorted(set(arrived)), len(left)) == (sent, 0)
    assert len(arrived) <= 3 + (number == signal.SIGKILL)


@pytest.mark.release
@pytest.mark.processes
def test_a_job_is_moved_or_run_but_never_both(redis, celery_worker):
    celery_worker("-c", "2")
    process = start_migrate("pgbus://", redis, "--forever")
    sent = set()
    try:
        while not (Archived.objects.count() > 200 < len(sent) - Archived.objects.count() - len(jobs())):
            with transaction.atomic():
                sent |= {add.delay(1, 2).id for _ in range(200)}
            until(lambda: not jobs(), seconds=30, pause=0.05)
    finally:
        process.terminate()
        process.wait()
    ran = [json.loads(job.payload)["celery"]["headers"]["id"] for job in Archived.objects.all()]
    assert sorted([*ran, *waiting_in(redis)]) == sorted(sent)


@pytest.mark.release
@pytest.mark.processes
def test_a_worker_runs_a_job_that_it_had_to_skip(celery_worker):
    results = [add.delay(1, number) for number in range(3)]

    def hold(message):
        celery_worker("-c", "1")
        until(lambda: Archived.objects.count() == 2, seconds=60, pause=0.05)

    with Connection("pgbus://") as source, Consumer(source, [Queue("celery")], on_message=hold):
        source.drain_events(timeout=0)
    assert results[0].get(timeout=30, interval=0.05) == 1
