"""The admin shows a job that hangs, says what stops it, and shows that it was cancelled with force."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.urls import reverse

from django_pgbus import Limit, Unique, task
from django_pgbus.models import BlockedExecution, Message, Slot, UniquenessKey
from django_pgbus.operations.reporting import forcing, health
from django_pgbus.operations.reporting.job import read_job
from django_pgbus.storage.jobs import operations
from tests.insights.rows import a_row
from tests.support import rows
from tests.support.factories import BlockedExecutionFactory, RunningMessageFactory, WorkerFactory

pytestmark = pytest.mark.django_db

CARD = "4111111111111111"


@task(sensitive=("card",), unique=Unique(key=lambda card: f"charge-{card}"))
def unique_charge(card): ...


@task(limit=Limit(to=1, key="export"))
def sync_export(card): ...


@task(limit=Limit(to=1, key="export"))
async def async_export(card): ...


def an_hour_ago():
    return rows.now() - timedelta(hours=1)


def start_an_hour_ago():
    Message.objects.update(started=True, claimed_at=an_hour_ago(), leased_until=rows.now() + timedelta(hours=1))


def overview(client):
    return client.get(reverse("admin:app_list", args=["pgbus"]))


def alarms(client, code):
    return [alarm for alarm in overview(client).context["warnings"] if alarm["code"] == code]


def test_a_long_job_is_on_the_overview_without_its_secret(admin_client):
    job = unique_charge.enqueue(CARD)
    start_an_hour_ago()

    (alarm,) = alarms(admin_client, "long_job")
    assert "unique_charge" in alarm["cause"]
    assert alarm["action"] == forcing.ADVICE
    assert alarm["url"] == reverse("admin:pgbus_message_change", args=[job.id])
    assert CARD not in overview(admin_client).text


def test_a_job_whose_task_usually_takes_long_is_not_on_the_overview(admin_client):
    RunningMessageFactory(task="report", claimed_at=an_hour_ago())
    a_row("1 day", resolution="total", task="report", run=3000, number=5)
    assert alarms(admin_client, "long_job") == []


def test_further_long_jobs_are_counted(admin_client):
    RunningMessageFactory.create_batch(7, claimed_at=an_hour_ago())
    *named, total = alarms(admin_client, "long_job")
    assert len(named) == health.MAX_LISTED_NAMES
    assert "7 jobs" in total["cause"]


@pytest.mark.parametrize("permission", ["view_message", "view_delayed", "view_worker", "view_uniquenesskey"])
def test_only_those_who_may_view_running_jobs_see_a_long_one(permission, login):
    RunningMessageFactory(claimed_at=an_hour_ago())
    assert bool(alarms(login(permission), "long_job")) is (permission == "view_message")


@pytest.mark.parametrize(
    ("holder", "is_running", "needs_force"),
    [(sync_export, True, True), (sync_export, False, False), (async_export, True, False), (unique_charge, True, True)],
)
def test_a_stuck_lock_advises_force_only_for_a_running_sync_holder(
    holder, is_running, needs_force, admin_client, django_capture_on_commit_callbacks
):
    with django_capture_on_commit_callbacks(execute=True):
        holder.enqueue(CARD)
    if holder is unique_charge:
        BlockedExecutionFactory(waits_for="key", key=UniquenessKey.objects.get().key)
    else:
        BlockedExecutionFactory(key=Slot.objects.get().key)
    Slot.objects.update(taken_at=an_hour_ago())
    UniquenessKey.objects.update(created_at=an_hour_ago())
    BlockedExecution.objects.update(parked_at=an_hour_ago())
    if is_running:
        start_an_hour_ago()

    (alarm,) = alarms(admin_client, "stuck_lock")
    assert (str(forcing.ADVICE) in alarm["action"]) is needs_force


def test_the_page_of_a_job_tells_a_forced_cancellation_from_a_plain_one(admin_client):
    job = RunningMessageFactory(worker=WorkerFactory().id)
    url = reverse("admin:pgbus_message_change", args=[job.pk])

    operations.cancel([job.pk])
    plain = admin_client.get(url).context["pgbus_standing"]
    operations.cancel([job.pk], force=True)
    forced = admin_client.get(url).context["pgbus_standing"]

    assert forced.state != plain.state
    assert forced.reason != plain.reason
    assert read_job(job.pk).status == forced
