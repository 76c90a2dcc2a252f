"""The admin and MCP describe the jobs of a dead worker truthfully, and the pages link jobs and workers."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.contrib.messages import get_messages
from django.urls import reverse

from django_pgbus.operations.reporting import job_status
from django_pgbus.operations.reporting.job import read_job
from django_pgbus.tasks import lifecycle
from tests.support import rows
from tests.support.factories import MessageFactory, RunningMessageFactory, WorkerFactory

pytestmark = pytest.mark.django_db
WORKERS = "admin:pgbus_worker_changelist"


def a_dead_worker():
    return WorkerFactory(name="gone", beat_at=rows.now() - timedelta(minutes=2))


def page_of(job):
    return reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk])


def reason_of(client, job):
    """Return the reason on the job's page, after checking that MCP gives the same status."""
    shown = client.get(page_of(job)).context["pgbus_standing"]
    assert read_job(job.pk).status == shown
    return shown.reason


def test_no_rerun_is_promised_if_no_worker_serves_the_queue(admin_client):
    RunningMessageFactory(worker=a_dead_worker().id, queue="mail")
    WorkerFactory(name="here", queues="default: 1")
    gone, _ = admin_client.get(reverse(WORKERS)).context["rows"]
    assert gone["detail"].endswith(": mail")


def test_no_rerun_is_promised_in_a_paused_queue(admin_client):
    job = RunningMessageFactory(worker=a_dead_worker().id, leased_until=rows.now() - timedelta(seconds=1))
    WorkerFactory(name="here")
    lifecycle.pause_queue("default")
    assert reason_of(admin_client, job) != job_status.LEASE_EXPIRED % {"worker": "gone"}
    assert admin_client.get(reverse(WORKERS)).context["rows"][0]["detail"].endswith(": default")


def test_the_job_of_a_dead_worker_is_not_running_even_before_its_lease_expires(admin_client):
    job = RunningMessageFactory(worker=a_dead_worker().id)
    WorkerFactory(name="here")
    assert reason_of(admin_client, job) == job_status.HEARTBEAT_MISSED % {"worker": "gone"}


def test_a_dead_worker_is_not_shown_as_running_jobs(admin_client):
    a_dead_worker()
    (listed,) = admin_client.get(reverse(WORKERS)).context["rows"]
    (summary,) = admin_client.get(reverse("admin:app_list", args=["pgbus"])).context["workers"]["rows"]
    assert not listed["running"].isdigit()
    assert not summary["running"].isdigit()


def test_a_dead_worker_is_not_said_to_have_been_asked_to_stop(admin_client):
    job = RunningMessageFactory(worker=a_dead_worker().id)
    response = admin_client.post(reverse("admin:pgbus_message_discard", args=[job.pk]), {"post": "yes"})
    (message,) = get_messages(response.wsgi_request)
    assert "unresponsive" in str(message)
    assert reason_of(admin_client, job) == job_status.LEASE_EXPIRED_DISCARDED % {"worker": "gone"}


def test_a_worker_lists_its_longest_running_jobs(admin_client):
    worker, other = WorkerFactory(name="a"), WorkerFactory(name="b")
    jobs = [
        RunningMessageFactory(worker=worker.id, claimed_at=rows.now() - timedelta(minutes=number))
        for number in range(12)
    ]
    MessageFactory(worker=other.id)
    response = admin_client.get(reverse(WORKERS))
    busy, idle = response.context["rows"]

    assert [job["url"] for job in busy["jobs"]] == [page_of(job) for job in reversed(jobs[2:])]
    assert busy["jobs"][0]["time"].startswith("11")
    assert busy["held"] == "12"
    assert f"worker={worker.id}" in busy["jobs_url"]
    assert "jobs" not in idle
    assert f'id="worker-{worker.id}"' in response.content.decode()


def test_a_job_and_its_attempts_link_to_registered_workers(admin_client):
    now, before = WorkerFactory(), WorkerFactory(name=rows.MARKUP)
    job = RunningMessageFactory(worker=now.id, errors=[rows.error(), rows.error(worker=str(before.id))])
    text = admin_client.get(page_of(job)).content.decode()
    assert text.count("#worker-") == 2
    assert all(f'href="{reverse(WORKERS)}#worker-{worker.id}"' in text for worker in (now, before))
    assert rows.MARKUP not in text


def test_links_between_jobs_and_workers_need_the_view_permission(login):
    job = RunningMessageFactory(worker=WorkerFactory().id)
    assert "#worker-" not in login("view_message").get(page_of(job)).content.decode()
    assert "import_order" not in login("view_worker", username="ben").get(reverse(WORKERS)).content.decode()
