"""The actions on a queue, a schedule, a workflow and a task, from the command line."""

from __future__ import annotations

from datetime import datetime, timedelta

import pytest
from django.utils import timezone

from django_pgbus import ensures_uniqueness, pause_queue, schedule, task
from django_pgbus.models import Delayed, Message, Schedule
from django_pgbus.storage.queues import stats
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows.models import WorkflowMessage
from tests.admin.workflow_jobs import echoes
from tests.storage import jobs
from tests.support import queueing
from tests.support.sessions import execute
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db


@ensures_uniqueness(key=lambda: "report")
@task
def report(): ...


def waiting(key="paid"):
    id = int(echoes.enqueue(key).id)
    run_enqueued()
    return id


def test_on_call_pause_a_queue_for_ten_minutes():
    queueing.put(queue="mail")
    ends = datetime.fromisoformat(document("pause", " Mail ", "--for", "10min")["paused_until"])
    assert stats.pauses().queues["mail"].until == ends
    assert timedelta(minutes=9) < ends - stats.pauses().now <= timedelta(minutes=10)


@pytest.mark.parametrize("time", ["23:59", "2999-01-01"])
def test_for_refuses_a_time(time):
    queueing.put(queue="mail")
    assert pgbus("pause", "mail", "--for", time).code == 2
    assert not stats.pauses().queues


@pytest.mark.parametrize("before", [None, timedelta(hours=5)])
def test_a_timed_pause_replaces_a_longer_one_and_says_whose(before):
    pause_queue("mail", "anna", until=before)
    assert "anna" in pgbus("pause", "mail", "--for", "10m").out
    assert stats.pauses().queues["mail"].until < timezone.now() + timedelta(hours=1)


@pytest.mark.parametrize("end", ["2020-01-01 10:00", "400d", "soon", ""])
def test_an_invalid_end_keeps_the_pause(end):
    pause_queue("mail", "anna")
    before = stats.pauses().queues
    assert pgbus("pause", "mail", "--until", end).code == 2
    assert stats.pauses().queues == before


def test_a_purge_does_not_guess_the_queue_and_mentions_workflows():
    waiting()
    assert pgbus("purge", "Default", "--yes").code == 1
    assert "workflow" in pgbus("purge", "default", "--dry-run").out
    assert Delayed.objects.exists()


def test_a_schedule_is_paused_run_and_resumed():
    schedule("nightly", jobs.noop, "0 3 * * *")
    assert [pgbus("pause", "--schedule", "Nightly ").code for _ in range(2)] == [0, 1]
    assert Schedule.objects.get().paused_at is not None
    assert document("run", "--schedule", "nightly")["id"] == Message.objects.get().pk
    assert [pgbus("resume", "--schedule", "nightly").code for _ in range(2)] == [0, 1]
    assert pgbus("run", "--schedule", "weekly").code == 1
    for refused in (("run", "--dry-run"), ("run", "1"), ("pause", "mail"), ("pause", "--for", "1h")):
        assert pgbus(*refused, "--schedule", "nightly").code == 2
    assert (Message.objects.count(), Schedule.objects.get().paused_at) == (1, None)


def test_on_call_send_a_waiting_workflow_its_message(django_capture_on_commit_callbacks):
    id = waiting()
    with django_capture_on_commit_callbacks(execute=True):
        assert document("send", "paid ", '{"amount": 5}')["waiting_job"] == id
    received = WorkflowMessage.objects.get()
    assert (received.key, received.value.replace(" ", "")) == ("paid", '{"amount":5}')
    run_enqueued()
    assert queueing.state(id) == "succeeded"


def test_send_tells_a_stored_message_from_a_duplicate_and_refuses_bad_input():
    assert document("send", "paid", "1", "--id", "a") == {"waiting_job": None}
    assert pgbus("send", "paid", "1", "--id", "a").code == 1
    for bad in (("paid", "yes"), ("paid", ""), ("paid", "NaN"), ("pgbus:x", "1"), ("", "1"), ("paid", "--id", "")):
        assert pgbus("send", *bad).code == 2
    assert WorkflowMessage.objects.count() == 1


def test_on_call_enqueue_a_task():
    assert pgbus("enqueue", echoes.module_path, "--args", "[1, 2]").code == 2
    assert document("enqueue", echoes.module_path, "--args", '["a"]')["id"] == Message.objects.get().pk


def test_enqueue_suggests_migrate_if_a_database_function_is_missing():
    execute("DROP FUNCTION pgbus_send_unique")
    result = pgbus("enqueue", report.module_path)
    assert result.code == 1
    assert "manage.py migrate" in result.err
