"""Locks says why a holder is not running and lists the busiest matches first. Discard says which jobs it would drop."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from django_pgbus.management.cli import locks as locks_command
from django_pgbus.models import BlockedExecution, Delayed
from django_pgbus.operations.actions import keys as key_actions
from django_pgbus.operations.actions.rerun import RERUN
from django_pgbus.operations.reporting import formatting, parked_summary
from django_pgbus.operations.reporting import keys as key_names
from django_pgbus.storage.jobs import blocked_executions
from django_pgbus.tasks.masking import MASK
from django_pgbus.testing import run_enqueued
from tests.admin.key_tasks import TOKEN, call, download, in_order, secretive
from tests.support.constrained import enqueue, one, run, unique
from tests.support.factories import (
    BlockedExecutionFactory,
    QueueStateFactory,
    StoredStepFactory,
    UniquenessKeyFactory,
    WorkerFactory,
)
from tests.support.locks_page import PAGE, address, confirm, limited, open_confirmation, page_context, unique_rows
from tests.support.queueing import fail
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db(transaction=True)


def text_of(client, url):
    return open_confirmation(client, url).content.decode()


def summary(client):
    return open_confirmation(client, address("discard_parked", key="a")).context["parked"]


def days_ago(days):
    return timezone.now() - timedelta(days=days)


@pytest.mark.parametrize(("task", "rows"), [(one, limited), (unique, unique_rows)], ids=["slot", "uniqueness key"])
def test_a_row_says_why_its_holder_is_not_running(admin_client, task, rows):
    enqueue(task, "a")
    (unserved,) = rows(admin_client)["a"]["holders"][0]["obstacles"]
    assert "worker" in unserved

    WorkerFactory()
    assert rows(admin_client)["a"]["holders"][0]["obstacles"] == []

    fail(run(), delay=timedelta(days=3, minutes=10).total_seconds())
    QueueStateFactory(queue="default", paused_at=timezone.now())
    retry, paused = rows(admin_client)["a"]["holders"][0]["obstacles"]
    assert "ValueError" in retry
    assert formatting.age(timedelta(days=3).total_seconds()) in retry
    assert "paused" in paused
    assert retry in text_of(admin_client, reverse(PAGE))

    Delayed.objects.update(due_at=days_ago(1), errors=[{"exception": f"not a class {TOKEN}"}])
    overdue, _ = rows(admin_client)["a"]["holders"][0]["obstacles"]
    assert "ago" in overdue
    assert TOKEN not in overdue


def test_jobs_are_described_only_to_users_who_may_view_them(login):
    enqueue(one, "a")
    fail(run(), delay=600)
    BlockedExecutionFactory(key="a", task="shop.refund")
    for may_view, more in ((False, ["view_message"]), (True, ["view_delayed", "view_blockedexecution"])):
        client = login("view_semaphore", "discard_parked", *more, username=str(may_view))
        assert ("ValueError" in text_of(client, reverse(PAGE))) is may_view
        assert ("shop.refund" in text_of(client, address("discard_parked", key="a"))) is may_view


def test_the_query_counts_do_not_grow_with_holders_or_tasks(admin_client):
    def queries(url):
        open_confirmation(admin_client, url)
        with CaptureQueriesContext(connection) as captured:
            open_confirmation(admin_client, url)
        return len(captured)

    counts = []
    for keys in ("a", "bcdef"):
        for key in keys:
            for task in (one, unique):
                enqueue(task, key)
                fail(run(), delay=600)
            BlockedExecutionFactory(key="a", task=f"shop.{key}")
        counts.append([queries(reverse(PAGE)), queries(address("discard_parked", key="a"))])
    assert counts[0] == counts[1]


@pytest.mark.parametrize("reach", [100, 2], ids=["counted", "sampled"])
@pytest.mark.parametrize(("waits_for", "kind"), [("semaphore", "concurrency"), ("key", "unique")])
def test_a_search_ranks_its_matches_before_it_cuts_them(monkeypatch, waits_for, kind, reach):
    monkeypatch.setattr(key_names, "MAX_KEYS", 2)
    monkeypatch.setattr(locks_command, "MAX_KEYS", 2)
    monkeypatch.setattr(key_names, "MAX_SEARCHED_KEYS_PER_KIND", reach)
    for key, jobs in {"order-1": 1, "order-2": 1, "order-3": 2, "order-4": 3, "other": 4}.items():
        UniquenessKeyFactory(key=key)
        BlockedExecutionFactory.create_batch(jobs, key=key, waits_for=waits_for)
    found = document("locks", "--search", "order")[kind]
    assert [row["key"] for row in found[:2]] == ["order-4", "order-3"]


def test_a_search_by_wait_begins_with_the_longest_wait(admin_client, monkeypatch):
    monkeypatch.setattr(key_names, "MAX_KEYS", 2)
    for days in (1, 2, 3):
        BlockedExecutionFactory(key=f"order-{days}", parked_at=days_ago(days))
    assert next(iter(limited(admin_client, q="order", order="wait"))) == "order-3"


def test_discard_summarizes_only_the_jobs_that_it_would_drop(admin_client):
    syncs = BlockedExecutionFactory.create_batch(6, key="a", task="shop.sync", parked_at=days_ago(2))
    not_due = BlockedExecutionFactory(key="a", task="shop.refund", parked_at=days_ago(5), due_at=days_ago(-1))
    workflow = BlockedExecutionFactory(key="a", task="shop.workflow", parked_at=days_ago(9))
    StoredStepFactory(job_id=workflow.id)
    BlockedExecutionFactory(key="b", task="shop.other")

    found = summary(admin_client)
    assert found.tasks == [("shop.sync", "6"), ("shop.refund", "1")]
    assert found.oldest_wait == formatting.age(timedelta(days=2).total_seconds())
    assert [job.id for job in found.examples] == [job.id for job in (syncs[0], not_due, *syncs[1:4])]
    assert not found.note


def test_a_summary_says_what_it_leaves_out(admin_client, monkeypatch):
    monkeypatch.setattr(parked_summary, "MAX_TASKS", 1)
    for module in (key_actions.discard_parked, blocked_executions):
        monkeypatch.setattr(module, "MAX_COUNT", 3)
    for name in "abcd":
        BlockedExecutionFactory(key="a", task=f"shop.{name}")
    found = summary(admin_client)
    assert [number for _, number in found.tasks] == ["1", "2"]
    assert "3" in found.note


def test_the_page_and_the_command_show_masked_examples(admin_client):
    secretive.enqueue(TOKEN)
    job = secretive.enqueue(TOKEN)
    (row,) = limited(admin_client).values()
    command = ("release", f"api-{TOKEN}", "--discard-parked")
    for text in (text_of(admin_client, row["discard_url"]), pgbus(*command, "--dry-run").out, pgbus(*command).err):
        assert secretive.module_path in text
        assert MASK in text.partition(f"#{job.id} ")[2]
        assert TOKEN not in text


def test_discard_names_the_action_that_the_job_offers_afterwards(admin_client):
    enqueue(one, "a")
    job = enqueue(one, "a")
    url = address("discard_parked", key="a")
    assert str(RERUN.label) in text_of(admin_client, url)
    confirm(admin_client, url)
    assert str(RERUN.label) in text_of(admin_client, reverse("admin:pgbus_archived_change", args=[job]))


def test_a_key_names_the_paused_queue_of_its_parked_jobs(admin_client):
    BlockedExecutionFactory(key="a", queue="mail")
    BlockedExecutionFactory(key="a"), BlockedExecutionFactory(key="b")
    assert not limited(admin_client)["a"]["pauses"]

    QueueStateFactory(queue="mail", paused_at=timezone.now())
    assert "Queue mail is paused" in text_of(admin_client, reverse(PAGE))
    assert {key["key"]: key["paused_queues"] for key in document("locks")["concurrency"]} == {"a": ["mail"], "b": []}
    assert "Queue mail is paused" in pgbus("locks").err


def test_a_rate_key_names_the_paused_queue_of_its_parked_jobs(admin_client):
    call.enqueue("a")
    run_enqueued()
    BlockedExecutionFactory(key="a", waits_for="rate", queue="mail")
    QueueStateFactory(queue="mail", paused_at=timezone.now())
    assert "Queue mail is paused" in text_of(admin_client, reverse(PAGE))


@pytest.mark.parametrize("after", [None, 3600], ids=["holds its slot", "is only parked"])
@pytest.mark.parametrize("token", ["", TOKEN])
def test_a_long_key_is_shown_and_found_by_a_part(admin_client, after, token):
    enqueue(download, f"https://example.com/{'x' * 330}/März.pdf?token=", token, after=after)
    for query in ({}, {"q": "EXAMPLE.com"}, {"q": "/März.pdf"}):
        (label,) = limited(admin_client, **query)
        assert label.startswith("https://example.com/")
    assert page_context(admin_client, q=TOKEN)["no_match"]
    assert TOKEN not in pgbus("locks", "--json").out


def test_a_released_job_says_that_it_waits_behind_the_others(admin_client):
    WorkerFactory()
    released = enqueue(one, "a")
    run()
    enqueue(one, "a"), enqueue(one, "a")
    confirm(admin_client, address("release", key="a"))

    page = reverse("admin:pgbus_blockedexecution_change", args=[released])
    assert "released the job" in text_of(admin_client, page)
    assert "not due yet" not in text_of(admin_client, reverse("admin:pgbus_blockedexecution_changelist"))
    shown = pgbus("show", released).out
    assert "released the job" in shown
    assert "not due yet" not in shown

    BlockedExecution.objects.filter(pk=released).update(due_at=days_ago(-1))  # the time of its own retry
    assert "not due yet" in text_of(admin_client, page)


def test_the_history_of_a_discarded_job_names_the_operator(admin_client, admin_user):
    enqueue(one, "a")
    parked = enqueue(one, "a")
    confirm(admin_client, address("discard_parked", key="a"))
    history = admin_client.get(reverse("admin:pgbus_archived_history", args=[parked]))
    assert [entry.user for entry in history.context["action_list"]] == [admin_user]


def test_a_higher_limit_for_an_ordered_key_is_refused_in_the_forms_words(admin_client):
    in_order.enqueue()
    response = admin_client.post(address("set_limit", key="ledger", kind="semaphore"), {"post": "yes", "to": 3})
    assert "in order" in response.context["error"]
    assert "None" not in response.context["error"]
