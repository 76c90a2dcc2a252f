"""A link or a bulk action that leaves a searched list keeps the search."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from django.test import Client
from django.urls import reverse

from django_pgbus.events.handlers import handlers
from django_pgbus.models import DeadLetter, Message
from tests.admin import handlers as _declared  # noqa: F401
from tests.admin.job_lists import told
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
)

pytestmark = pytest.mark.django_db
RECEIPT = "tests.admin.handlers.receipt"


def page(client: Client, model: str, **query: str) -> Any:
    return client.get(reverse(f"admin:pgbus_{model}_changelist"), query)


def ids(response: Any) -> list[int]:
    return [int(row["id"]) for row in response.context["rows"]]


def tab(client: Client, response: Any, label: str) -> Any:
    return client.get(next(tab["url"] for tab in response.context["tabs"] if tab["label"] == label))


def test_retry_all_after_a_search_of_events_retries_only_what_it_found(admin_client: Client) -> None:
    for _ in range(19):
        DeadLetterFactory(**rows.event(task=RECEIPT))
        DeadLetterFactory(**rows.event({"note": "receipt"}))  # The search of Events reads no payloads.
    (link,) = page(admin_client, "subscription", q="Receipt").context["dead"]["lists"]
    asked = admin_client.post(link["url"], {"action": "redrive", "select_across": "1"})
    admin_client.post(link["url"], {**dict(asked.context["hidden"]), "post": "yes"})
    assert list(Message.objects.values_list("task", flat=True)) == [RECEIPT] * 19
    assert DeadLetter.objects.count() == 19


@pytest.mark.parametrize("search", ["orders.PAID", "handlers.receipt", "mailer"])
def test_each_table_of_events_links_to_the_jobs_that_it_found(
    search: str, admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(handlers, RECEIPT, replace(handlers[RECEIPT], name="mailer"))
    expected = []
    for make in (DeadLetterFactory, MessageFactory, DelayedFactory, BlockedExecutionFactory, ArchivedFactory):
        expected.append([make(**rows.event(task="mailer", topic="orders.paid")).pk])
        make(**rows.event())
        make(task=RECEIPT)
    context = page(admin_client, "subscription", q=search).context
    links = [link for name in ("dead", "pending", "processed") for link in context[name]["lists"]]
    lists = [admin_client.get(link["url"]) for link in links]
    assert list(map(ids, lists)) == expected
    assert all(f'<input type="hidden" name="name" value="{search}">' in response.text for response in lists)


def test_the_tabs_keep_the_filters_between_jobs_and_errors(admin_client: Client) -> None:
    wanted = DeadLetterFactory(queue="mail")
    DeadLetterFactory(queue="other")
    errors = tab(admin_client, page(admin_client, "message", queue="mail", state="all"), "Errors")
    assert [group["count"] for group in errors.context["rows"]] == ["1"]
    for label in ("All", "Dead"):
        assert ids(tab(admin_client, errors, label)) == [wanted.pk]


def test_errors_lists_nothing_for_a_search_that_it_cannot_apply(admin_client: Client) -> None:
    wanted = DeadLetterFactory(**rows.event(task=RECEIPT))
    DeadLetterFactory()
    errors = tab(admin_client, page(admin_client, "message", q="receipt"), "Errors")
    assert "cannot filter" in errors.context["problem"]
    assert "cannot filter" in admin_client.get(errors.request["PATH_INFO"] + errors.context["periods"][1]["url"]).text
    assert ids(tab(admin_client, errors, "Dead")) == [wanted.pk]


def test_the_key_of_a_parked_job_narrows_the_search(admin_client: Client) -> None:
    wanted = BlockedExecutionFactory(key="a", queue="mail")
    BlockedExecutionFactory(key="a", queue="other")
    BlockedExecutionFactory(key="b", queue="mail")
    listed = page(admin_client, "blockedexecution", queue="mail").context["rows"]
    assert ids(admin_client.get(next(row["key_url"] for row in listed if row["key"] == "a"))) == [wanted.pk]


@pytest.mark.parametrize(
    ("make", "model", "state"),
    [
        (MessageFactory, "message", "ready"),
        (DelayedFactory, "message", "delayed"),
        (DeadLetterFactory, "message", "dead"),
        (ArchivedFactory, "message", "finished"),
        (BlockedExecutionFactory, "blockedexecution", "parked"),
    ],
)
def test_go_without_an_action_says_so_on_the_same_list(make: Any, model: str, state: str, admin_client: Client) -> None:
    job = make(queue="mail")
    make(queue="other")
    url = reverse(f"admin:pgbus_{model}_changelist", query={"state": state, "queue": "mail"})
    response = admin_client.post(url, {"action": "", "index": "0", "_selected_action": job.pk}, follow=True)
    assert told(response) == ["No action selected."]
    assert ids(response) == [job.pk]
