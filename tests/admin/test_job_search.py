"""Searching and filtering the job lists, and acting on all matching jobs."""

from __future__ import annotations

import html
import re
from datetime import timedelta

import pytest
from django.contrib.admin.models import LogEntry
from django.urls import reverse
from django.utils import timezone

from django_pgbus.admin.jobs import paging, selection
from django_pgbus.models import Archived, DeadLetter, Delayed, Message
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
    WorkerFactory,
)
from tests.support.markup import listed_ids

pytestmark = pytest.mark.django_db

JOBS = "admin:pgbus_message_changelist"
CHARGE = "tests.admin.tasks.charge"
HOUR = timedelta(hours=1)


def url(**query):
    return reverse(JOBS, query=query)


def ids(response):
    return [int(row["id"]) for row in response.context["rows"]]


def ask(client, path, action):
    return client.post(path, {"action": action, "select_across": 1})


def confirm(client, path, page):
    return client.post(path, {**dict(page.context["hidden"]), "post": "yes"})


def test_search_finds_arguments_in_every_state(admin_client):
    makers = (
        MessageFactory,
        RunningMessageFactory,
        DelayedFactory,
        BlockedExecutionFactory,
        DeadLetterFactory,
        ArchivedFactory,
    )
    jobs = [make(payload=rows.payload("order-abc")) for make in makers]
    MessageFactory(payload=rows.payload("other"))
    assert ids(admin_client.get(url(q="order-abc"))) == [job.pk for job in reversed(jobs)]
    assert ids(admin_client.get(url(q="order-abc", state="finished"))) == [jobs[-1].pk]
    assert ids(admin_client.get(url(state=["dead", "parked"]))) == [jobs[4].pk, jobs[3].pk]
    for model in ("message", "delayed", "blockedexecution", "deadletter", "archived"):
        text = admin_client.get(
            reverse(f"admin:pgbus_{model}_changelist", query={"o": "1"}), follow=True
        ).content.decode()
        assert re.search(r'class="pgbus-arguments"[^>]*>[^<]*order-abc', text), model
        target = reverse(f"admin:pgbus_{model}_changelist") if model == "blockedexecution" else url()
        assert f'action="{target}"' in text


def test_filters_are_exact(admin_client):
    worker = WorkerFactory()
    same = {"task": CHARGE, "queue": "mail", "worker": worker.id, "errors": [rows.error(exception="a.Timeout")]}
    wanted = DeadLetterFactory(**same)
    for change in (
        {"task": f"{CHARGE}_reminder"},
        {"queue": "mail2"},
        {"worker": None},
        {"errors": [rows.error(exception="a.TimeoutError")]},
        {"died_at": rows.now() - 2 * HOUR},
    ):
        DeadLetterFactory(**same | change)
    for who in (worker.id, "shop-1"):
        response = admin_client.get(url(task=CHARGE, queue="mail", worker=who, exception="Timeout", since="1h"))
        assert ids(response) == [wanted.pk]
    assert f'{reverse("admin:pgbus_worker_changelist")}#worker-{worker.id}"' in response.content.decode()


def test_a_time_without_an_offset_is_in_the_time_zone_of_the_admin(admin_client, settings):
    settings.TIME_ZONE = "Asia/Tokyo"
    job = DeadLetterFactory()
    since, until = (f"{timezone.localtime(rows.now() + shift):%Y-%m-%d %H:%M}" for shift in (-HOUR, HOUR))
    assert ids(admin_client.get(url(since=since, until=until))) == [job.pk]


def test_the_links_in_a_row_filter_the_combined_list(admin_client):
    job = DeadLetterFactory(task=CHARGE, queue="mail", errors=[rows.error(exception="a.Timeout")])
    text = admin_client.get(reverse("admin:pgbus_deadletter_changelist"), follow=True).content.decode()
    links = re.findall(r'class="pgbus-filter-link" href="([^"]+)"', text)
    DeadLetterFactory(worker=None)
    MessageFactory(task=CHARGE, queue="mail")
    assert len(links) >= 3
    for link in links:
        assert ids(admin_client.get(html.unescape(link))) == [job.pk]


@pytest.mark.parametrize(
    "query",
    [
        {"since": "soon"},
        {"since": "1h", "until": "2h"},
        {"until": "0001-01-01T00:00:00+23:00"},
        {"worker": "nobody"},
        {"state": "dead,x"},
        {"q": "x" * 2_000},
        {"q": "x", "cursor": "x"},
    ],
)
def test_an_invalid_search_is_explained(query, admin_client):
    DeadLetterFactory()
    response = admin_client.get(url(**query))
    assert response.context["problem"]
    assert ids(response) == response.context["matching_actions"] == []


def test_a_search_that_is_cut_short_can_be_continued(admin_client, monkeypatch):
    jobs = [MessageFactory(task=CHARGE).pk for _ in range(3)]
    find = paging.find
    monkeypatch.setattr(paging, "find", lambda wanted, **options: find(wanted, **options | {"limit": 2}))
    first = admin_client.get(url(task=CHARGE))
    assert first.context["coverage"]
    assert not first.context["now"], "an expensive search must not refresh itself"
    second = admin_client.get(url() + first.context["continue_url"])
    assert ids(first) + ids(second) == jobs[::-1]
    assert not second.context["continue_url"]


def test_a_text_search_that_is_cut_short_links_to_locks_if_the_text_may_be_a_key(admin_client, login, monkeypatch):
    MessageFactory.create_batch(3, payload=rows.payload("order-abc"))
    locks_url = reverse("admin:pgbus_semaphore_changelist", query={"q": "order-abc"})

    def links_to_locks(client, **filters):
        response = client.get(url(q="order-abc", **filters))
        assert ids(response)
        return f'href="{locks_url}"' in response.text

    assert not links_to_locks(admin_client), "the search is complete"
    find = paging.find
    monkeypatch.setattr(paging, "find", lambda wanted, **options: find(wanted, **options | {"limit": 2}))
    assert links_to_locks(admin_client)
    assert not links_to_locks(admin_client, state="ready"), "the search leaves out parked jobs"
    assert not links_to_locks(login("view_message", "view_blockedexecution")), "the user may not view Locks"


def test_search_and_actions_cover_only_permitted_tables(login):
    ready, dead = MessageFactory(), DeadLetterFactory()
    client = login("view_message", "discard_job", "discard_dead_letter", "redrive_dead_letter")
    path = url(task=ready.task)
    assert ids(client.get(path)) == [ready.pk]
    assert ids(client.get(url(state="dead"))) == []
    assert ask(client, path, "redrive").status_code == 403
    confirm(client, path, ask(client, path, "discard"))
    assert (Message.objects.count(), DeadLetter.objects.get().pk) == (0, dead.pk)


def test_an_action_affects_the_jobs_that_matched_when_it_was_confirmed(admin_client):
    wanted = {DeadLetterFactory(task=CHARGE).pk for _ in range(2)}
    DeadLetterFactory(task=CHARGE, died_at=rows.now() - 2 * HOUR)
    DeadLetterFactory(task=f"{CHARGE}_reminder")
    DelayedFactory(task=CHARGE)
    path = url(task=CHARGE, since="1h")
    page = ask(admin_client, path, "redrive")
    assert dict(page.context["hidden"])["total"] == 2
    assert not Message.objects.exists()
    DeadLetterFactory(task=CHARGE, died_at=rows.now())
    assert confirm(admin_client, path, page).status_code == 302
    assert set(Message.objects.values_list("pk", flat=True)) == wanted
    assert LogEntry.objects.count() == 2


def test_a_large_action_runs_over_several_requests(admin_client, monkeypatch):
    monkeypatch.setattr(selection, "MAX_COUNT", 2)
    for make in (MessageFactory, DelayedFactory, BlockedExecutionFactory, DeadLetterFactory, DelayedFactory):
        make(queue="mail")
    kept = DelayedFactory()
    path = url(queue="mail", task="")
    page, done = ask(admin_client, path, "discard"), []
    for _ in range(3):
        page = confirm(admin_client, path, page)
        done.append((page.context["progress"].done, page.context["progress"].over))
    assert done == [(2, False), (4, False), (5, True)]
    assert (Archived.objects.count(), Delayed.objects.get().pk) == (5, kept.pk)


def test_an_action_on_all_matches_is_refused_without_a_search(admin_client):
    job = DeadLetterFactory()
    assert ask(admin_client, url(), "discard").status_code == 302
    admin_client.post(url(), {"action": "discard", "select_across": 1, "post": "yes"})
    assert DeadLetter.objects.get().pk == job.pk


def test_an_action_processes_no_more_jobs_than_were_confirmed(admin_client):
    DeadLetterFactory()
    page = ask(admin_client, url(state="dead"), "discard")
    DeadLetterFactory(died_at=rows.now() - HOUR)  # Its transaction committed late.
    confirm(admin_client, url(state="dead"), page)
    assert DeadLetter.objects.count() == 1


def test_delayed_jobs_are_sorted_by_due_time_across_queues_and_pages(admin_client, monkeypatch):
    monkeypatch.setattr("django_pgbus.admin.jobs.paging.PER_PAGE", 2)
    now = rows.now()
    plan = (("b", 3), ("a", 5), ("c", 1), ("a", 2), ("b", 4))
    jobs = {hours: DelayedFactory(queue=queue, due_at=now + hours * HOUR).pk for queue, hours in plan}

    def listed(pages, **query):
        return [id for p in range(pages) for id in listed_ids(admin_client, url(state="delayed", p=p + 1, **query))]

    assert listed(3) == [jobs[hours] for hours in (1, 2, 3, 4, 5)]
    DelayedFactory(queue="a", due_at=now + 9 * HOUR)
    assert listed(1, queue="a") == [jobs[2], jobs[5]]
    Delayed.objects.update(due_at=now)
    assert len(set(listed(3))) == 6


def test_select_all_does_not_present_the_paging_limit_as_the_count(admin_client, monkeypatch):
    monkeypatch.setattr("django_pgbus.admin.jobs.paging.MAX_COUNT", 4)
    monkeypatch.setattr("django_pgbus.admin.jobs.paging.PER_PAGE", 2)
    for _ in range(5):
        DelayedFactory()
    last = admin_client.get(url(state="delayed", queue="default", p=2)).context
    assert last["matching"].startswith("5 ")
    assert (len(last["rows"]), last["older_url"]) == (2, "")
    assert last["coverage"]
