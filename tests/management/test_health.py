"""What the command line and the admin report about locks, schedules, errors, rates and workers."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.test import TestCase
from django.urls import reverse

from django_pgbus import Limit, run_schedule, schedule, set_concurrency_limit, task
from django_pgbus.insights import sweeps
from django_pgbus.insights.stats import Window, current_rates, slowdowns
from django_pgbus.models import (
    BlockedExecution,
    Election,
    Schedule,
    Slot,
    StreamLog,
    Subscription,
    UniquenessKey,
)
from django_pgbus.operations.reporting import health
from django_pgbus.schedules.history import MAX_RUNS
from django_pgbus.testing import run_enqueued
from tests.insights.rows import a_row
from tests.schedules.support import HOURLY, at, fire, plain
from tests.support import queueing, rows, stream_rows
from tests.support.factories import (
    BlockedExecutionFactory,
    ConsumerGroupFactory,
    DeadEntryFactory,
    DeadLetterFactory,
    ElectionFactory,
    MessageFactory,
    RunCountFactory,
    RunningMessageFactory,
    UniquenessKeyFactory,
    WorkerFactory,
)
from tests.support.terminal import document, listed, pgbus

pytestmark = pytest.mark.django_db

CARD = "4111111111111111"


@task(sensitive=("card",), limit=Limit(to=1, key=lambda card: f"limit-{card}"))
def limited(card):
    pass


@task(max_attempts=12)
def charge():
    raise TimeoutError


@pytest.fixture
def well(monkeypatch):
    """Register a healthy worker that serves every queue and is the dispatcher."""
    monkeypatch.setattr(health.database, "tables", list)  # Earlier tests leave dead rows.
    Subscription.objects.all().delete()
    StreamLog.objects.all().delete()
    worker = WorkerFactory()
    ElectionFactory(worker=worker.id)


def warnings(client, code):
    context = client.get(reverse("admin:app_list", args=["pgbus"])).context
    return [one for one in context["warnings"] if one["code"] == code]


@pytest.mark.usefixtures("well")
def test_on_call_get_an_alert_without_prometheus():
    assert pgbus("status", "--check").code == 0
    DeadLetterFactory()
    assert document("status", "--check", code=1)["health"] == "DEGRADED"
    assert pgbus("status").code == 0
    assert pgbus("status", "--check", "--watch").code == 2


@pytest.mark.usefixtures("well")
@pytest.mark.parametrize("of_stream", [False, True])
def test_the_check_can_ignore_old_dead_letters(of_stream):
    then = rows.now() - timedelta(hours=3)
    if of_stream:
        DeadEntryFactory(group=ConsumerGroupFactory(stream=stream_rows.a_stream()), position=1, failed_at=then)
    else:
        DeadLetterFactory(died_at=then)
    check = ("status", "--check", "--ignore-dead-older-than")
    assert [pgbus(*check, age).code for age in ("2h", "4h", "soon", "")] == [0, 1, 2, 2]
    assert pgbus("status", "--check").code == 1
    Election.objects.all().delete()
    assert pgbus(*check, "2h").code == 1


@pytest.mark.usefixtures("well")
def test_on_call_watch_a_drain():
    for _ in range(20):
        MessageFactory()
    a_row("40 seconds", number=5000)
    a_row("2 seconds", number=100)
    sweeps.roll_up_raw_rows()
    (queue,) = document("status")["queues"]
    assert (queue["finished_per_second"], queue["drain_seconds"]) == (10, 2)
    assert " 600 " in pgbus("status").out


def test_a_rate_falls_to_zero_after_a_drain_but_not_between_the_jobs_of_a_quiet_queue():
    a_row("15 seconds", queue="drained", number=5000)
    a_row("15 seconds", queue="quiet", number=3)
    assert current_rates() == {"drained": 0, "quiet": 0.05}


def test_on_call_find_the_task_that_became_slow(admin_client):
    averages = {"triple": (1, 3), "tenfold": (0.1, 1), "steady": (60, 61), "faster": (2, 1), "tiny": (0.001, 0.005)}
    for name, (before, now) in averages.items():
        RunCountFactory(minutes_ago=30 * 60, seconds=before, task=name)
        RunCountFactory(minutes_ago=2, seconds=now, task=name)
    RunCountFactory(minutes_ago=30 * 60, seconds=1, task="rare")
    RunCountFactory(minutes_ago=2, seconds=100, task="rare", succeeded=2)
    RunCountFactory(minutes_ago=2, seconds=100, task="new")
    for window in Window:
        assert [one.task for one in slowdowns(window)] == ["tenfold", "triple"]
    insights = admin_client.get(reverse("admin:app_list", args=["pgbus"])).context["pages"]["runcount"]
    assert [row["factor"] for row in admin_client.get(insights).context["slower"]] == ["10", "3"]


def park_behind_a_slot():
    with TestCase.captureOnCommitCallbacks(execute=True):
        limited.enqueue(CARD)
        limited.enqueue(CARD)
    long_ago = rows.now() - timedelta(minutes=20)
    assert Slot.objects.update(taken_at=long_ago) == BlockedExecution.objects.update(parked_at=long_ago) == 1


def test_a_stuck_lock_links_to_its_key_without_showing_the_secret(admin_client):
    park_behind_a_slot()
    (warning,) = warnings(admin_client, "stuck_lock")
    assert "limit-" in warning["text"]
    page = admin_client.get(warning["url"]).content.decode()
    assert "limit-" in page
    status = pgbus("status").out
    assert "limit-" in status
    assert CARD not in f"{warning} {page} {status}"


@pytest.mark.parametrize(
    "relief",
    [
        lambda: Slot.objects.update(taken_at=rows.now()),
        lambda: BlockedExecution.objects.update(parked_at=rows.now()),
        lambda: BlockedExecution.objects.update(due_at=rows.now() + timedelta(hours=1)),
        lambda: set_concurrency_limit(f"limit-{CARD}", 0),
        lambda: RunCountFactory(seconds=900, task=limited.module_path, resolution="total"),
    ],
    ids=["the slot changed hands", "just parked", "not due", "paused", "the task always takes long"],
)
def test_a_lock_that_works_as_intended_is_not_stuck(relief):
    park_behind_a_slot()
    assert health.locks.stuck_keys()
    relief()
    assert health.locks.stuck_keys() == []


def test_a_uniqueness_key_can_be_stuck():
    long_ago = rows.now() - timedelta(minutes=20)
    UniquenessKeyFactory(
        message_id=RunningMessageFactory().pk, key="order-17", strategy="while_executing", created_at=long_ago
    )
    BlockedExecutionFactory(key="order-17", waits_for="key", parked_at=long_ago)
    assert [(key.label, key.is_uniqueness_key) for key in health.locks.stuck_keys()] == [("order-17", True)]
    UniquenessKey.objects.update(created_at=rows.now())
    assert health.locks.stuck_keys() == []


@pytest.mark.usefixtures("clock")
def test_a_schedule_is_failing_until_a_later_job_succeeds(admin_client):
    def state():
        return document("schedules")["schedules"][0]["state"]

    schedule("one", plain, cron=HOURLY, timezone="UTC")
    first = int(fire(at(1)).results[0].id)
    queueing.dead_letter(queueing.claim_one())
    assert state() == "failing"
    second = int(run_schedule("one").id)
    assert state() == "failing"
    assert "one" in warnings(admin_client, "failing_schedules")[0]["text"]
    run_enqueued()
    assert state() == "active"
    runs = [(run["job"], run["manual"], run["state"]) for run in document("schedules", "one")["runs"]]
    assert runs == [(second, True, "succeeded"), (first, False, "dead")]
    page = admin_client.get(reverse("admin:pgbus_schedule_change", args=[Schedule.objects.get().pk]))
    assert [run["manual"] for run in page.context["runs"]] == [True, False]
    assert pgbus("schedules", "on").code == 1


@pytest.mark.usefixtures("clock")
def test_a_schedule_keeps_its_newest_runs():
    schedule("one", plain, cron=HOURLY, timezone="UTC", missed="all")
    ids = [int(job.id) for job in fire(at(12)).results]
    assert [run["job"] for run in document("schedules", "one")["runs"]] == ids[::-1][:MAX_RUNS]


@pytest.mark.usefixtures("clock")
def test_a_frequent_schedule_is_failing_although_its_recent_jobs_are_still_retrying():
    schedule("one", charge, cron=HOURLY, timezone="UTC", missed="all")
    fire(at(1))
    queueing.dead_letter(queueing.claim_one())
    fire(at(MAX_RUNS + 1))
    assert document("schedules")["schedules"][0]["state"] == "active"
    with pytest.raises(TimeoutError):
        run_enqueued()
    assert document("schedules")["schedules"][0]["state"] == "failing"


def test_an_error_group_keeps_its_first_failure_through_retries_and_a_redrive():
    id = int(charge.enqueue().id)
    firsts = set()
    for _ in range(24):
        with pytest.raises(TimeoutError):
            run_enqueued()
        (group,) = document("errors")["groups"]
        firsts.add(group["first_at"])
        assert pgbus("retry", id, "--yes").code == 0
    assert len(firsts) == 1
    assert group["state"] == "dead"


def test_an_earlier_failure_of_another_kind_is_not_the_first_of_a_group():
    old = (rows.now() - timedelta(days=1)).isoformat()
    DeadLetterFactory(errors=[rows.error(exception="builtins.KeyError", failed_at=old), rows.error()])
    (group,) = document("errors")["groups"]
    assert group["first_at"][:10] > old[:10]


def test_workers_with_one_name_are_told_apart():
    WorkerFactory(name="other")
    job = RunningMessageFactory(worker=WorkerFactory(name="web", pid=1).id)
    WorkerFactory(name="web", pid=2)
    WorkerFactory(name="web", pid=2)  # a restarted container
    labels = [worker["label"] for worker in document("workers")["workers"]]
    assert (labels[:2], len(set(labels))) == (["other", "web:1"], 4)
    assert listed("--worker", "web:1") == [job.pk]
    assert document("show", job.pk)["worker"] == "web:1"
