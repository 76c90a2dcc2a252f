"""Enqueueing a task, sending a message and pausing for a time, in the admin."""

from __future__ import annotations

import pytest
from django.contrib import messages
from django.contrib.admin.models import LogEntry
from django.db import connection
from django.test.utils import CaptureQueriesContext

from django_pgbus import pause_queue
from django_pgbus.models import Message, QueueState
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows.models import WorkflowMessage
from tests.admin.workflow_jobs import CARD, fulfil, label, naps

pytestmark = pytest.mark.django_db
ENQUEUE = "/admin/pgbus/message/enqueue/"


@pytest.fixture
def allowed(settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "ENQUEUEABLE_TASKS": [label.module_path]}


def levels(response):
    return [message.level for message in messages.get_messages(response.wsgi_request)]


def logged():
    return [f"{entry.object_repr} {entry.change_message}" for entry in LogEntry.objects.all()]


def test_nothing_can_be_enqueued_by_default(admin_client):
    assert ENQUEUE not in admin_client.get("/admin/pgbus/").content.decode()
    assert levels(admin_client.post(ENQUEUE, {"post": "yes", "task": naps.module_path})) == [messages.WARNING]
    assert not Message.objects.exists()


@pytest.mark.usefixtures("allowed")
def test_an_allowed_task_is_enqueued_and_logged_without_its_arguments(admin_client, login):
    assert ENQUEUE in admin_client.get("/admin/pgbus/").content.decode()
    assert ENQUEUE not in login("view_message").get("/admin/pgbus/").content.decode()
    response = admin_client.post(ENQUEUE, {"post": "yes", "task": label.module_path, "args": f'["{CARD}"]'})
    job, (entry,) = Message.objects.get(), logged()
    assert (response.url, CARD in job.payload) == (f"/admin/pgbus/message/{job.pk}/change/", True)
    assert CARD not in entry + admin_client.get(response.url).content.decode()


@pytest.mark.usefixtures("allowed")
@pytest.mark.parametrize(
    "given", [{"task": naps.module_path}, {}, {"args": "[1, 2]"}, {"args": "{}"}, {"kwargs": "[" * 100_000}]
)
def test_an_invalid_call_shows_the_form_again_without_touching_the_queue(given, admin_client):
    with CaptureQueriesContext(connection) as queries:
        page = admin_client.post(ENQUEUE, {"post": "yes", "task": label.module_path, **given})
    assert page.context["error"] or page.context["form"].errors
    assert not [query for query in queries if "INSERT" in query["sql"]]


def test_a_message_is_sent_once_to_a_secret_key_that_no_page_shows(admin_client):
    id = fulfil.enqueue(7, CARD).id
    run_enqueued()
    (step,) = admin_client.get(f"/admin/pgbus/delayed/{id}/change/").context["pgbus_awaited"]
    page = admin_client.get(step["send_url"])
    form = {**dict(page.context["hidden"]), "post": "yes", "value": '"pin-1234"'}
    admin_client.post(step["send_url"], form)
    assert levels(admin_client.post(step["send_url"], form)) == [messages.SUCCESS, messages.WARNING]
    assert WorkflowMessage.objects.get().key == f"order-7/{CARD}"
    (entry,) = logged()
    assert "order-7/" in page.context["key"]
    assert CARD not in step["send_url"] + page.content.decode() + entry
    assert "pin-1234" not in entry


def test_a_job_is_not_reached_through_another_tables_page(login):
    id = fulfil.enqueue(7).id
    run_enqueued()
    client = login("view_blockedexecution", "send_message")
    assert client.post(f"/admin/pgbus/blockedexecution/{id}/send/?step=5", {"post": "yes"}).status_code == 302
    assert not WorkflowMessage.objects.exists()


def test_pausing_a_paused_queue_is_no_success_unless_it_sets_an_end(admin_client):
    pause_queue("mail", "anna")
    url = "/admin/pgbus/queuestate/mail/pause/"
    assert "anna" in admin_client.get(url).context["aside"]
    assert admin_client.post(url, {"post": "yes", "until": "soon"}).context["form"].errors
    assert (levels(admin_client.post(url, {"post": "yes"})), logged()) == ([messages.WARNING], [])
    admin_client.post(url, {"post": "yes", "until": "10 minutes"})
    assert (QueueState.objects.get().paused_until is not None, len(logged())) == (True, 1)
