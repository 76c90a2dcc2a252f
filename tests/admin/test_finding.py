"""The lists of jobs, events, errors and batches find what an operator looks for, and describe it truthfully."""

from __future__ import annotations

import csv
import io

import pytest
from django.contrib.admin import site
from django.urls import reverse

from django_pgbus import Limit, subscribe, task, workflows
from django_pgbus.admin import batches
from django_pgbus.admin.entries import MAX_QUERY_CHARACTERS
from django_pgbus.admin.errors import page as errors_page
from django_pgbus.admin.jobs import paging
from django_pgbus.models import Archived, Batch, BlockedExecution
from django_pgbus.operations.reporting import search
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.storage.postgres.keys import stored
from django_pgbus.tasks import secret_keys
from django_pgbus.tasks.masking import MASK
from django_pgbus.testing import run_enqueued
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BatchFactory,
    DeadLetterFactory,
    MessageFactory,
    ProcessedEventFactory,
    RunningMessageFactory,
    SubscriptionFactory,
    WorkerFactory,
)
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db

LONG = "https://example.com/" + "a" * 330
NAME = "finding-mailer"


@task(limit=Limit(to=1, key=lambda url: url))
def fetch(url):
    pass


@task(limit=Limit(to=1, key=lambda token: token), sensitive=("token",))
def call(token):
    pass


@task
def crawl():
    workflows.gather("pages", [(fetch, ["a"], {})])


@subscribe("finding.#", name=NAME)
def send_notice(event):
    pass


def url(model, **query):
    return reverse(f"admin:pgbus_{model}_changelist", query=query)


def ids(response):
    return [int(row["id"]) for row in response.context["rows"]]


def ask_to_cancel_all(client, path):
    return client.post(path, {"action": "discard", "select_across": 1})


@pytest.mark.parametrize("kind", ["hash", "secret", "missing code"])
def test_the_reference_of_a_key_lists_counts_exports_and_cancels_the_same_jobs(kind, admin_client):
    target = fetch if kind == "hash" else call
    target.enqueue("another-key")
    jobs = [int(target.enqueue(LONG).id) for _ in range(3)][::-1]
    if kind == "missing code":
        BlockedExecution.objects.update(task="gone.fetch")
    reference = secret_keys.reference(stored(LONG), LONG if kind == "hash" else MASK)
    path = url("message", q=reference)

    page = admin_client.get(path)
    assert (ids(page), page.context["matching"]) == (jobs, "3 matching jobs")
    assert "discard" in dict(page.context["matching_actions"])
    text = b"".join(admin_client.get(f"{path}&export=csv").streaming_content).decode("utf-8-sig")
    assert [int(line["id"]) for line in csv.DictReader(io.StringIO(text))] == jobs
    assert [job["id"] for job in document("jobs", "--search", reference)["jobs"]] == jobs

    hidden = dict(ask_to_cancel_all(admin_client, path).context["hidden"])
    admin_client.post(path, {**hidden, "post": "yes", "number_shown": 3, "number_typed": 3})
    assert set(Archived.objects.values_list("id", flat=True)) == set(jobs)


def test_the_hash_of_a_secret_key_confirms_no_guess(admin_client):
    call.enqueue(LONG)
    call.enqueue(LONG)
    assert not search.find(JobFilter(text=stored(LONG))).jobs
    assert not ids(admin_client.get(url("message", q=stored(LONG))))


@pytest.mark.parametrize("text", [f"{__name__}.send_notice", "SEND_NOTICE"])
def test_a_named_handler_is_found_by_its_path(text, admin_client, monkeypatch):
    monkeypatch.setattr("django_pgbus.operations.reporting.scan.FIRST_STEP_ROWS", 1)  # Later steps preselect in SQL.
    jobs = [make(**rows.event(task=NAME)).pk for make in (MessageFactory, DeadLetterFactory, ArchivedFactory)]
    MessageFactory(**rows.event())
    SubscriptionFactory(handler=NAME, pattern="finding.more")
    ProcessedEventFactory(handler=NAME)
    assert ids(admin_client.get(url("message", q=text))) == jobs[::-1]
    events = admin_client.get(url("subscription", q=text)).context
    assert [int(row["job"]) for name in ("pending", "dead", "processed") for row in events[name]["rows"]] == jobs
    assert {row["name"] for row in events["subscriptions"]["rows"]} == {NAME}
    assert len(events["claims"]["rows"]) == 1


def test_the_page_of_an_event_marks_its_reruns(admin_client):
    original = ArchivedFactory(**rows.event(task=NAME, topic="finding.one"))
    document("rerun", original.pk)
    page = admin_client.get(url("subscription", q=original.event_id))
    assert [row["original"] for row in page.context["copies"]["rows"]] == ["", str(original.pk)]
    assert page.text.count(f"runs job {original.pk} again") == 1


def test_no_message_is_presented_as_that_of_a_whole_error_group(admin_client):
    for message in ("card expired", "no funds"):
        DeadLetterFactory(errors=[rows.error(exception="ValueError", traceback=f"ValueError: {message}")])
    page = admin_client.get(url("error"))
    assert "no funds" in page.text.partition("Latest message:")[2]
    assert page.text.count("no funds") == 1
    confirmation = admin_client.get(page.context["rows"][0]["buttons"][0]["url"])
    assert dict(confirmation.context["criteria"])["Error group"] == "ValueError"
    assert "latest: ValueError: no funds" in pgbus("errors").out


def test_a_page_past_the_end_is_the_last_page(admin_client, monkeypatch, short_lists):
    monkeypatch.setattr(paging, "PER_PAGE", 2)
    monkeypatch.setattr(errors_page, "GROUPS_PER_PAGE", 2)
    jobs = [DeadLetterFactory(task=f"shop.task_{number}").pk for number in range(3)]
    assert ids(admin_client.get(url("message", state="dead", p=99))) == jobs[:1]
    assert admin_client.get(url("message", state="delayed", p=99)).context["is_first"]
    assert len(admin_client.get(url("error", offset=99)).context["rows"]) == 1
    oldest, *_others = [BatchFactory(description="import") for _ in range(6)]
    assert admin_client.get(url("batch", q="import", p=99)).context["cl"].result_list == [oldest]


def test_cancel_all_confirms_in_the_words_of_the_page(admin_client):
    def criteria(**query):
        return dict(ask_to_cancel_all(admin_client, url("message", **query)).context["criteria"])

    fetch.enqueue(LONG)
    fetch.enqueue(LONG)
    for key in (stored(LONG), secret_keys.reference(stored(LONG), MASK)):
        shown = criteria(state="parked", waits_for="semaphore", key=key)
        assert (shown["Key"], shown["Waits for"]) == (LONG, BlockedExecution.WaitsFor("semaphore").label)
    worker = WorkerFactory()
    RunningMessageFactory(**rows.event(worker=worker.id))
    shown = criteria(state="running", kind="events", worker=worker.id)
    assert (shown["Kind"], shown["Worker"]) == ("Events", worker.name)


def test_the_batches_of_workflows_are_listed_apart_and_a_search_covers_all(admin_client, monkeypatch):
    def listed(**query):
        return admin_client.get(url("batch", **query)).context["cl"].result_list

    own = BatchFactory(description="Import of März", key="file-x")
    parent = crawl.enqueue()
    run_enqueued()
    children = Batch.objects.exclude(pk=own.pk).get()
    assert listed() == listed(q="import of") == listed(q="FILE-x") == [own]
    assert listed(creator="workflows") == listed(q=f"job {parent.id}") == listed(q=children.pk) == [children]
    monkeypatch.setattr(batches, "MAX_SEARCHED_BATCHES", 1)
    assert (listed(q="import"), own in listed(q=own.pk)) == ([], True)


def test_every_list_refuses_a_huge_query_without_repeating_it(admin_client, django_assert_num_queries):
    for model in site._registry:
        if model._meta.app_label == "pgbus":
            for name in ("q", "task"):
                with django_assert_num_queries(0):
                    response = admin_client.get(url(model._meta.model_name, **{name: "x" * 100_000}))
                assert (response.status_code, "xxx" in response.text) == (400, False)
                assert str(MAX_QUERY_CHARACTERS) in response.text
    assert admin_client.get(url("message", q="x" * (MAX_QUERY_CHARACTERS - 1))).status_code == 200
