"""The purge action of the Queues page."""

from __future__ import annotations

import pytest
from django.contrib.admin.models import LogEntry
from django.contrib.messages import get_messages
from django.urls import reverse

from django_pgbus.admin import queues
from django_pgbus.models import Archived, BlockedExecution, Message
from django_pgbus.storage.jobs import operations
from tests.support.factories import BlockedExecutionFactory, DelayedFactory, MessageFactory

pytestmark = pytest.mark.django_db
PURGE = "/admin/pgbus/queuestate/default/purge/"
NEEDED = ("view_queuestate", "discard_job")


def submit(client, page, url=PURGE):
    number = page.context["type_number"]
    typed = {"number_shown": number, "number_typed": number} if number else {}
    return client.post(url, {**dict(page.context["hidden"]), **typed, "post": "yes"})


def test_one_confirmation_purges_logs_and_counts_the_parked_jobs(admin_client, admin_user):
    MessageFactory(), DelayedFactory()
    for _ in range(7):
        BlockedExecutionFactory()
    page = admin_client.get(PURGE)
    later = MessageFactory()
    assert not Archived.objects.exists()
    told = [str(message) for message in get_messages(submit(admin_client, page).wsgi_request)]

    assert (Archived.objects.count(), BlockedExecution.objects.count(), Message.objects.get().pk) == (2, 7, later.pk)
    assert list(LogEntry.objects.values_list("user", "object_id")) == [(admin_user.pk, "default")]
    assert told[-1] == page.context["aside"]
    assert told[-1].startswith("7 ")
    assert "pgbus cancel --queue default" in told[-1]
    assert reverse("admin:pgbus_semaphore_changelist") in told[-1]


def test_a_large_queue_is_purged_over_several_requests(admin_client, monkeypatch):
    monkeypatch.setattr(operations, "JOBS_PER_TRANSACTION", 2)
    monkeypatch.setattr(queues, "TRANSACTIONS_PER_REQUEST", 2)
    for _ in range(5):
        MessageFactory()
    page = submit(admin_client, admin_client.get(PURGE))
    assert (page.context["progress"].done, page.context["progress"].total, Message.objects.count()) == (4, 5, 1)
    assert submit(admin_client, page).status_code == 302
    assert (Archived.objects.count(), LogEntry.objects.count()) == (5, 3)


@pytest.mark.parametrize("name", ["a/b ?#%_é", ".."])
def test_the_overview_and_the_queues_page_link_to_the_purge(name, admin_client):
    MessageFactory(queue=name)
    (listed,) = admin_client.get(reverse("admin:pgbus_queuestate_changelist")).context["rows"]
    url = listed["purge_url"]
    assert f'href="{url}"' in admin_client.get("/admin/pgbus/").content.decode()
    submit(admin_client, admin_client.get(url), url)
    assert not Message.objects.exists()


@pytest.mark.parametrize("missing", NEEDED)
def test_every_permission_is_needed(missing, login):
    MessageFactory()
    client = login("view_message", *(name for name in NEEDED if name != missing))
    assert client.post(PURGE, {"post": "yes"}).status_code == 403
    assert "/purge/" not in client.get("/admin/pgbus/").content.decode()


def test_the_parked_count_needs_its_view_permission(login):
    MessageFactory(), BlockedExecutionFactory()
    assert "1" not in login(*NEEDED).get(PURGE).context["aside"]


def test_nothing_is_purged_without_the_time_and_the_typed_number_or_with_a_bad_name(admin_client):
    MessageFactory()
    fields = {**dict(admin_client.get(PURGE).context["hidden"]), "post": "yes"}
    assert admin_client.post(PURGE, fields).status_code == 200
    fields |= {"number_shown": 1, "number_typed": 1}
    for wrong in ({"seen": "soon"}, {"number_typed": 2}, {"number_typed": ""}):
        assert admin_client.post(PURGE, fields | wrong).status_code == 200
    assert admin_client.post(PURGE.replace("default", "a%00"), fields).status_code == 302
    assert Message.objects.exists()
