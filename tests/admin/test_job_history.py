"""A job's History follows it through its tables."""

from __future__ import annotations

import pytest
from django.contrib.admin.models import CHANGE, LogEntry
from django.urls import reverse
from django.utils import translation

from django_pgbus.admin.jobs.results import log_changes
from django_pgbus.models import Batch, Delayed
from django_pgbus.storage.jobs import stats
from tests.support.factories import ArchivedFactory, DeadLetterFactory, DelayedFactory

pytestmark = pytest.mark.django_db


def act(client, model, action, id):
    url = reverse(f"admin:pgbus_{model}_{action}", args=[id])
    client.post(url, {**dict(client.get(url).context["hidden"]), "post": "yes"})


def history(client, model, id, **query):
    page = client.get(reverse(f"admin:pgbus_{model}_history", args=[id], query=query), follow=True)
    return [(entry.user.get_username(), entry.change_message) for entry in page.context["action_list"]]


def test_a_cancelled_job_names_who_cancelled_it(admin_client):
    id, other = DelayedFactory().pk, DelayedFactory().pk
    act(admin_client, "delayed", "discard", id)
    assert history(admin_client, "archived", id) == [("admin", "Cancelled.")]
    assert history(admin_client, "delayed", id) == [("admin", "Cancelled.")], "the old address leads to the History"
    assert history(admin_client, "delayed", other) == []


def test_the_entries_of_several_tables_are_in_order(admin_client):
    id = DeadLetterFactory().pk
    act(admin_client, "deadletter", "redrive", id)
    (retried,) = history(admin_client, "message", id)
    act(admin_client, "message", "discard", id)
    assert history(admin_client, "archived", id) == [retried, ("admin", "Cancelled.")]


def test_a_long_history_has_pages_and_no_entries_of_other_objects(admin_client, admin_user):
    id = ArchivedFactory().pk
    LogEntry.objects.log_actions(admin_user.pk, [Delayed(id=id)] * 101, CHANGE, "Changed.")
    LogEntry.objects.log_actions(admin_user.pk, [Batch(id=id, description="import")], CHANGE, "Another object.")
    assert history(admin_client, "archived", id, p=2) == [("admin", "Changed.")]


@pytest.mark.parametrize("language", ["en", "de", "fr"])
def test_the_entry_of_a_large_selection_is_in_the_history_of_its_jobs(language, admin_client, admin_user, rf):
    ids = [DelayedFactory().pk for _ in range(6)]
    request = rf.get("/")
    request.user = admin_user
    with translation.override(language):
        jobs = sorted(stats.jobs([*ids[:3], ids[4]]), key=lambda job: -job.id)
        log_changes(request, jobs, "Changed.", each_job=False)
    assert [len(history(admin_client, "delayed", id)) for id in ids] == [1, 1, 1, 0, 1, 0]


def test_only_the_newest_large_selections_are_searched(admin_client, admin_user, rf, monkeypatch):
    monkeypatch.setattr("django_pgbus.admin.jobs.history.MAX_SELECTIONS", 2)
    ids = [DelayedFactory().pk for _ in range(3)]
    request = rf.get("/")
    request.user = admin_user
    for id in ids:
        log_changes(request, stats.jobs([id]), "Changed.", each_job=False)
    assert [len(history(admin_client, "delayed", id)) for id in ids] == [0, 1, 1]
