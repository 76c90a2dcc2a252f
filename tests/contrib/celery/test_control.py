"""Celery's control commands, answered from the tables."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
import tomllib
import uuid
from datetime import timedelta

import pytest
from celery import chain, group
from django.db import connection, transaction
from django.utils import timezone
from kombu import Exchange, Queue

from django_pgbus.contrib.celery import control
from django_pgbus.models import Archived, BlockedExecution, Delayed, Message
from django_pgbus.storage.jobs import operations
from django_pgbus.testing import run_enqueued
from tests.contrib.celery import control_tasks, tasks
from tests.contrib.celery.app import app
from tests.contrib.celery.conftest import PGBUS
from tests.processes.support.harness import ROOT, subprocess_database_settings, until
from tests.settings import CELERY_APPS, WORKER_APPS
from tests.support.factories import BlockedExecutionFactory, IdleWorkerFactory, MessageFactory
from tests.support.tenants import MIDDLEWARE, tenant

pytestmark = pytest.mark.django_db


class CeleryWorkerFactory(IdleWorkerFactory):
    host = "host"
    pid = 7
    version = "1"
    features = "celery"
    queues = "*: 2"
    capacity = 2
    state = "working"


def waiting():
    return sum(model.objects.count() for model in (Message, Delayed, BlockedExecution))


# --- revoke -------------------------------------------------------------------------------------------


def test_revoke_cancels_ready_scheduled_and_parked_jobs():
    kept = tasks.add.delay(1, 1)
    ready, later = tasks.add.delay(2, 2), tasks.add.apply_async((3, 3), countdown=60)
    parked = control_tasks.hourly.delay(1)
    ready.revoke()
    app.control.revoke([later.id, uuid.UUID(parked.id), None])
    assert Archived.objects.filter(outcome="discarded").count() == 3
    run_enqueued(include_delayed=True)
    assert [one.state for one in (kept, ready, later, parked)] == ["SUCCESS", "REVOKED", "REVOKED", "REVOKED"]


@pytest.mark.parametrize("nothing", [None, [], "unknown"])
def test_revoking_no_job_leaves_the_others(nothing):
    tasks.add.delay(1, 1)
    app.control.revoke(nothing)
    assert waiting() == 1


@pytest.mark.parametrize("signal", [None, "SIGKILL", "TERM", 9])
def test_terminate_accepts_the_signals_that_end_a_task(signal):
    tasks.add.delay(1, 1).revoke(terminate=True, signal=signal)
    assert Archived.objects.get().outcome == "discarded"


def test_a_group_is_revoked():
    result = group(tasks.add.s(n, n) for n in range(3)).delay()
    result.revoke(wait=True)
    run_enqueued()
    assert [one.state for one in result] == ["REVOKED"] * 3


def test_a_later_link_is_revoked_before_it_has_a_job():
    last = chain(tasks.add.s(1, 1), tasks.add.s(2)).delay()
    app.control.revoke(last.id)
    run_enqueued()
    assert (last.parent.state, last.state) == ("SUCCESS", "REVOKED")


def test_an_id_without_a_job_is_marked_after_the_commit(django_capture_on_commit_callbacks):
    app.backend.mark_as_done("finished", 1)
    with django_capture_on_commit_callbacks(execute=True):
        app.control.revoke(["unsent", "finished"])
    assert [app.AsyncResult(id).state for id in ("unsent", "finished")] == ["REVOKED", "SUCCESS"]


def test_a_job_that_waits_for_a_retry_is_revoked():
    result = control_tasks.retry_later.delay()
    run_enqueued(raise_failures=False)
    assert result.state == "RETRY"
    result.revoke()
    assert not Delayed.objects.exists()
    run_enqueued()
    assert result.state == "REVOKED"


def test_a_tenant_neither_revokes_nor_lists_the_task_of_another(settings):
    settings.PGBUS = {**PGBUS, "MIDDLEWARE": MIDDLEWARE}
    with tenant("acme"):
        kept, revoked = tasks.add.delay(1, 1), tasks.add.delay(2, 2)
        revoked.revoke()
    with tenant("globex"):
        kept.revoke()
    run_enqueued()
    assert (kept.state, revoked.state) == ("SUCCESS", "REVOKED")

    with tenant("acme"):
        claimed = tasks.add.delay(3, 3)
    Message.objects.update(worker=CeleryWorkerFactory(name="a").id, leased_until=timezone.now() + timedelta(hours=1))
    for name, ids in [("acme", [claimed.id]), ("globex", [])]:
        with tenant(name):
            assert list(app.control.inspect().query_task(claimed.id)["celery@a"]) == ids


def test_a_rollback_undoes_a_revoke():
    result = tasks.add.delay(1, 1)
    with transaction.atomic():
        result.revoke()
        transaction.set_rollback(True)
    run_enqueued()
    assert result.get() == 2


@pytest.mark.django_db(transaction=True)
def test_commands_work_in_a_coroutine():
    result = tasks.add.delay(1, 1)
    tasks.add.delay(2, 2)
    CeleryWorkerFactory(name="web")

    async def call():
        result.revoke()
        return app.control.ping(), app.control.purge()

    assert asyncio.run(call()) == ([{"celery@web": {"ok": "pong"}}], 1)
    assert Archived.objects.filter(outcome="discarded").count() == 2


@pytest.mark.parametrize("ids", ["a\0", "x" * 256, ["a", "b", "c"]])
def test_bad_ids_are_refused_before_any_sql(ids, monkeypatch, django_assert_num_queries):
    monkeypatch.setattr(control, "MAX_IDS", 2)
    with django_assert_num_queries(0), pytest.raises(ValueError, match="task ids"):
        app.control.revoke(ids)


@pytest.mark.processes
def test_running_tasks_are_listed_and_revoked(celery_worker, tmp_path):
    celery_worker("--name", "web", "--threads", "3")
    files = [tmp_path / name for name in ("plain", "retrying", "terminated")]
    plain, retrying, terminated = sent = [
        control_tasks.hold.delay(str(file), retry=file.name == "retrying") for file in files
    ]
    until(lambda: all(file.exists() for file in files))
    active = app.control.inspect().active()["celery@web"]
    assert [(job["id"], job["args"]) for job in active] == [(r.id, [str(f)]) for r, f in zip(sent, files, strict=True)]
    assert {job["delivery_info"]["redelivered"] for job in active} == {False}
    assert app.control.inspect().reserved() == {"celery@web": []}
    app.control.revoke([plain.id, retrying.id])
    terminated.revoke(terminate=True)
    until(lambda: terminated.state == "REVOKED")
    files[0].unlink()
    files[1].unlink()
    until(lambda: not waiting())
    assert (plain.state, retrying.state, files[1].exists()) == ("SUCCESS", "REVOKED", False)


@pytest.mark.processes
@pytest.mark.parametrize(
    ("pool", "state"), [("threads", "SUCCESS"), pytest.param("prefork", "REVOKED", marks=pytest.mark.release)]
)
def test_a_task_that_terminates_itself_finishes_on_threads(celery_worker, tmp_path, pool, state):
    worker = celery_worker("--threads=2", settings={"CELERY_WORKER_POOL": pool}, logs_drain=True)
    other = control_tasks.hold.delay(str(tmp_path / "other"))
    until((tmp_path / "other").exists)
    own = control_tasks.revoke_self_and.delay(other.id, str(file := tmp_path / "own"))
    until(lambda: other.state == "REVOKED")  # The worker has now seen both requests.
    if pool == "threads":
        until(lambda: file.exists() or own.ready())
        file.unlink(missing_ok=True)
    until(lambda: not waiting())
    assert own.state == state
    worker.drain()
    assert ("Celery tasks have" in worker.log, "without acks_late have" in worker.log) == (True, False)


# --- inspect ------------------------------------------------------------------------------------------


def test_ping_lists_the_live_workers_that_run_celery_jobs():
    assert (app.control.ping(), app.control.inspect().active()) == ([], None)
    for name in ("web:0", "web:1", "mail@host"):
        CeleryWorkerFactory(name=name)
    CeleryWorkerFactory(name="old", features="")
    CeleryWorkerFactory(name="dead", beat_at=timezone.now() - timedelta(minutes=5))
    pong = {"ok": "pong"}
    # The test would hang if the call waited for more replies.
    assert app.control.ping(timeout=3600) == [{"mail@host": pong}, {"celery@web": pong}]
    assert app.control.ping(limit=1) == [{"mail@host": pong}]
    assert app.control.inspect(["celery@web", "celery@gone"]).ping() == {"celery@web": pong}
    assert app.control.inspect(pattern="mail*", matcher="glob").ping() == {"mail@host": pong}
    assert app.control.inspect().stats()["celery@web"]["pool"] == {"max-concurrency": 4, "processes": [7, 7]}


def test_a_starting_celery_worker_finds_no_neighbours():
    CeleryWorkerFactory(name="web")
    assert app.control.inspect().hello("celery@old", []) is None


def test_replies_use_the_serializer_of_the_command(monkeypatch):
    monkeypatch.setattr(app.control.mailbox, "serializer", "pickle")
    monkeypatch.setattr(app.control.mailbox, "accept", ["pickle"])
    CeleryWorkerFactory(name="web")
    assert app.control.ping() == [{"celery@web": {"ok": "pong"}}]


def test_queues_tasks_and_revoked_ids_are_listed():
    CeleryWorkerFactory(name="all", queues="*,!mail: 1")
    CeleryWorkerFactory(name="some", queues="mail,build%3Adefault: 1")
    app.control.revoke("gone")
    inspect = app.control.inspect()
    names = {node: {queue["name"] for queue in queues} for node, queues in inspect.active_queues().items()}
    assert names["celery@some"] == {"mail", "build:default"}
    assert names["celery@all"] & {"celery", "mail"} == {"celery"}
    assert {"send-email", f"{control_tasks.hourly.name} [rate_limit=1/h]"} <= set(inspect.registered()["celery@all"])
    assert inspect.revoked() == {"celery@all": ["gone"], "celery@some": ["gone"]}


def test_claimed_jobs_are_listed_under_their_worker():
    CeleryWorkerFactory(name="a", queues="mail: 1")
    holder = CeleryWorkerFactory(name="b")
    eta = timezone.now() + timedelta(hours=1)
    running = [tasks.add.delay(n, n).id for n in range(holder.capacity)]
    claimed = tasks.echo.delay(eta, to="ada")
    Message.objects.update(worker=holder.id, claimed_at=timezone.now(), leased_until=eta)
    ready = tasks.add.delay(1, 2)
    inspect = app.control.inspect()
    assert inspect.active()["celery@a"] == inspect.reserved()["celery@a"] == []
    [job] = inspect.reserved()["celery@b"]
    assert (job["name"], job["args"], job["kwargs"], job["time_start"]) == ("send-email", [eta], {"to": "ada"}, None)
    assert [(job["id"], job["args"]) for job in inspect.active(safe=True)["celery@b"]] == [
        (running[0], "(0, 0)"),
        (running[1], "(1, 1)"),
    ]
    found = inspect.query_task(claimed.id, ready.id, running[0], "unknown")["celery@b"]
    states = {id: state for id, (state, _) in found.items()}
    assert states == {claimed.id: "reserved", running[0]: "active"}


@pytest.mark.parametrize(
    "command",
    [
        lambda: app.control.revoke_by_stamped_headers({"a": "b"}),
        lambda: app.control.rate_limit("send-email", "1/s"),
        lambda: app.control.cancel_consumer("celery"),
        lambda: app.control.shutdown(),
        lambda: app.control.revoke("id", terminate=True, signal="SIGUSR1"),
        lambda: app.control.inspect().conf(),
        lambda: app.control.inspect().scheduled(),
        lambda: app.control.broadcast("custom"),
    ],
)
def test_other_commands_are_refused(command):
    with pytest.raises(NotImplementedError):
        command()


# --- queues -------------------------------------------------------------------------------------------


@pytest.mark.parametrize("options", [{}, {"passive": True}, {"nowait": False}])
def test_a_declaration_returns_the_queue_length(options):
    tasks.add.apply_async((1, 1), queue="a:b")
    with app.connection_for_write() as broker:
        channel = broker.default_channel
        assert channel.queue_declare("a:b", durable=True, **options).message_count == 1
        assert Queue("a:b", channel=channel).queue_declare(**options).message_count == 1
        assert channel.queue_declare().message_count == 0


@pytest.mark.parametrize(("countdown", "length"), [(None, 1), (60, 0)])
def test_deleting_a_queue_if_empty_keeps_its_jobs(countdown, length):
    with app.connection_for_write() as broker:
        tasks.add.apply_async((1, 1), queue="kept", countdown=countdown, connection=broker)
        queue = Queue("kept", Exchange("kept"), "kept", channel=broker.default_channel)
        queue.declare()
        jobs = (Delayed if countdown else Message).objects
        job = jobs.get()
        queue.delete(if_empty=True)
        assert list(jobs.all()) == [job]
        assert queue.queue_declare().message_count == length


def test_a_send_does_not_count_the_queue_length(monkeypatch):
    counted = []
    monkeypatch.setattr(control, "size", counted.append)
    with app.connection_for_write() as broker:  # A new connection has declared nothing yet.
        tasks.add.apply_async((1, 1), connection=broker)
    assert Message.objects.count() == 1
    assert not counted


def test_the_message_count_includes_parked_jobs_behind_the_backlog_of_other_queues(monkeypatch):
    monkeypatch.setattr(operations, "MAX_COUNTED_ROWS", 3)
    for queue in ["bulk", "other"] * 4 + ["celery"] * 2:
        BlockedExecutionFactory(queue=queue)
    with app.connection_for_write() as broker:
        assert broker.default_channel.queue_declare("celery", passive=True).message_count == 2


def test_purge_cancels_only_the_waiting_celery_jobs_of_a_queue(monkeypatch):
    monkeypatch.setattr(control, "MAX_LISTED", 2)
    tasks.add.delay(0, 0)
    running = Message.objects.get()
    Message.objects.update(leased_until=timezone.now() + timedelta(hours=1))
    tasks.add.delay(1, 1)
    tasks.add.apply_async((2, 2), countdown=60)
    control_tasks.hourly.delay(1)
    tasks.add.apply_async((3, 3), queue="other")
    native = MessageFactory(queue="celery", task="shop.tasks.native", payload="{}")
    with app.connection_for_write() as broker:
        assert broker.default_channel.queue_declare("celery", passive=True).message_count == 3
        assert broker.default_channel.queue_purge("celery") == 3
        assert broker.default_channel.queue_purge("celery") == 0
    assert Message.objects.filter(id__in=[running.id, native.id], discard_requested=False).count() == 2
    assert Message.objects.filter(queue="other").count() == 1
    assert not Delayed.objects.exists()
    assert not BlockedExecution.objects.exists()


@pytest.mark.processes
@pytest.mark.django_db(transaction=True)
def test_the_celery_program_reaches_the_tables(tmp_path):
    CeleryWorkerFactory(name="web")
    # Install the plugin as pip would, in case the package is run from its source.
    plugins = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["entry-points"]["celery.commands"]
    (folder := tmp_path / "plugin-1.dist-info").mkdir()
    (folder / "entry_points.txt").write_text(f"[celery.commands]\npgbus = {plugins['pgbus']}\n")
    project = {
        "database": subprocess_database_settings(connection.settings_dict, {}),
        "pgbus": PGBUS,
        "settings": {"INSTALLED_APPS": [*WORKER_APPS, *CELERY_APPS]},
    }
    variables = {name: text for name, text in os.environ.items() if name != "DATABASE_URL"} | {
        "DJANGO_SETTINGS_MODULE": "tests.processes.support.settings",
        "PGBUS_TEST_WORKER": json.dumps(project),
        "PGBUS_EMBEDDED": "0",
        "PYTHONPATH": os.pathsep.join(filter(None, [str(ROOT), str(tmp_path), os.environ.get("PYTHONPATH")])),
    }

    def celery(*arguments):
        command = [sys.executable, "-m", "celery", "-A", "tests.contrib.celery.app", *arguments]
        return subprocess.run(command, env=variables, stdout=subprocess.PIPE, text=True, timeout=60, check=False)

    status = celery("status")
    assert (status.returncode, "celery@web: OK" in status.stdout) == (0, True)
    assert celery("inspect", "ping", "-d", "celery@other").returncode == os.EX_UNAVAILABLE
