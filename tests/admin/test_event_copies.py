"""An event's copies as jobs: what their pages show, their actions and their permissions."""

from __future__ import annotations

import uuid
from typing import Any

import pytest
from django.test import Client
from django.urls import reverse

from django_pgbus.models import Archived, Message
from django_pgbus.storage.releases.needs import Need
from django_pgbus.tasks.masking import MASK
from tests.admin import handlers  # noqa: F401  (the handlers are declared)
from tests.admin.conftest import Login
from tests.admin.event_pages import (
    COPIES,
    LISTS,
    PAGE,
    RECEIPT,
    SECRET,
    a_copy_everywhere,
    jobs,
    long_up,  # noqa: F401  (an autouse fixture)
    nothing_declared,  # noqa: F401  (an autouse fixture)
    page,
    shown,
    text,
)
from tests.admin.job_lists import decide, told
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    ProcessedEventFactory,
    RunningMessageFactory,
    SubscriptionFactory,
)
from tests.support.locks_page import logged

pytestmark = pytest.mark.django_db


# --- what a copy carries ------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "make", [MessageFactory, RunningMessageFactory, DelayedFactory, ArchivedFactory, DeadLetterFactory]
)
def test_a_copy_is_shown_as_an_event_with_sensitive_keys_masked(make: Any, admin_client: Client) -> None:
    body = {"order_id": 1043, "token": SECRET, "lines": [{"token": [SECRET], "sku": "LP-17"}]}
    error = rows.error(traceback=f"ValueError: bad token {SECRET!r}")
    headers = {"correlation_id": "abc-1", "token": SECRET}
    job = make(**rows.event(body, headers, task=RECEIPT, topic="orders.paid", errors=[error]))
    said = page(admin_client, job)
    for part in ("orders.paid", str(job.event_id), RECEIPT, '"order_id": 1043', '"sku": "LP-17"', "abc-1", MASK):
        assert part in said
    for part in (SECRET, "field-arguments", "field-result_text", "cannot be imported here"):
        assert part not in said


@pytest.mark.parametrize("task", [rows.GONE_HANDLER, rows.TASK, "", "tests.admin.exits.on_import"])
def test_every_value_is_masked_for_a_missing_handler(task: str, admin_client: Client) -> None:
    headers = {"correlation_id": "abc-1", "tenant": SECRET}
    job = MessageFactory(**rows.event({"token": SECRET, "lines": [SECRET, {"cents": 1999}]}, headers, task=task))
    said = page(admin_client, job)
    assert "cannot be imported here" in said
    assert "its values are hidden" in said
    assert f"<pre>{MASK}</pre>" in said
    for part in (SECRET, "1999", "cents", "abc-1"):
        assert part not in said


@pytest.mark.parametrize("task", [rows.HANDLER, RECEIPT, rows.GONE_HANDLER])
@pytest.mark.parametrize(
    "stored",
    ["[1, 2]", '"text"', "{}", "null", '{"payload": 1}', "[" * 900 + "]" * 900, '{"args": ["a"], "kwargs": {}}'],
)
def test_rows_written_by_hand_break_no_page(stored: str, task: str, admin_client: Client) -> None:
    said = page(admin_client, MessageFactory(**{**rows.event(task=task), "payload": stored}))
    if task != rows.HANDLER:
        assert MASK in said


@pytest.mark.parametrize("lacking", ["topic", "event_id"])
def test_an_incomplete_event_is_shown_as_an_event_in_every_state(lacking: str, admin_client: Client) -> None:
    event = uuid.uuid4()
    made = [
        make(**{**rows.event(event_id=event, constraints=constraints), lacking: None})
        for make in (MessageFactory, RunningMessageFactory, DelayedFactory, DeadLetterFactory)
        for constraints in ('{"idempotent": true}', None)
    ]
    made.append(ArchivedFactory(**{**rows.event(event_id=event), lacking: None}))
    listed = len(made) if lacking == "topic" else 0
    for query in ({}, {"q": rows.HANDLER}, {"q": "orders"}, {"q": str(event)}):
        context = shown(admin_client, **query)
        sections = [context[name] for name in ("pending", "dead", "recent", "processed", "copies") if context.get(name)]
        found = 0 if query == {"q": "orders"} else listed
        assert sum(len(section["rows"]) for section in sections) == found, query
        assert text(admin_client, **query).count("without a topic") == found
    for job in made:
        said = page(admin_client, job)
        assert ("without a topic" in said) == (lacking == "topic")
        assert '"order_id": 17' in said  # of the payload, which is no task's arguments
    for name in LISTS:
        for query in ({}, {"kind": "events"}, {"event": str(event)}, {"q": "audit"}):
            assert (
                admin_client.get(reverse(f"admin:pgbus_{name}_changelist", query=query), follow=True).status_code == 200
            )
    listing = admin_client.get(reverse("admin:pgbus_message_changelist")).content.decode()
    assert listing.count(">without a topic<") == (8 if listed else 0)


def test_the_page_shows_whether_a_handler_is_idempotent(admin_client: Client) -> None:
    assert "duplicates are skipped" not in page(admin_client, MessageFactory(**rows.event()))
    once = MessageFactory(**rows.event(constraints='{"idempotent": true}'))
    assert "duplicates are skipped" in page(admin_client, once)


# --- decisions ----------------------------------------------------------------------------------------


def test_a_dead_event_is_redriven_with_its_id_kept(admin_client: Client) -> None:
    letter = DeadLetterFactory(**rows.event())
    (row,) = shown(admin_client)["dead"]["rows"]
    assert [str(one["label"]) for one in row["decisions"]] == ["Retry", "Cancel"]
    response = admin_client.post(row["decisions"][0]["url"], {"post": "yes"}, follow=True)
    assert told(response) == ["1 job was queued for a retry."]
    job = Message.objects.get(pk=letter.pk)
    assert (job.event_id, job.topic, job.attempts) == (letter.event_id, letter.topic, 0)
    assert logged() == [("deadletter", str(letter.pk), "Retried.")]


@pytest.mark.parametrize("make", [MessageFactory, DelayedFactory, DeadLetterFactory])
def test_discarding_a_copy_leaves_the_other_copies(make: Any, admin_client: Client) -> None:
    job = make(**rows.event())
    other = MessageFactory(**rows.event(event_id=job.event_id, task=RECEIPT))
    decide(admin_client, job, "discard")
    archived = Archived.objects.get(pk=job.pk)
    assert (archived.outcome, archived.event_id) == ("discarded", job.event_id)
    assert Message.objects.filter(pk=other.pk).exists()
    assert logged() == [(job._meta.model_name, str(job.pk), "Cancelled.")]


def test_the_page_offers_only_the_actions_that_the_user_may_take(login: Login) -> None:
    a_copy_everywhere()
    SubscriptionFactory()
    address = reverse(PAGE)
    reader = login("view_subscription", "view_processedevent", *COPIES)
    said = reader.get(address).content.decode()
    assert "/change/" in said
    for decision in ("/unbind/", "/redrive/", "/discard/"):
        assert decision not in said
    decider = login("view_subscription", *COPIES, "discard_job", "redrive_dead_letter", username="decider")
    said = decider.get(address).content.decode()
    assert "/redrive/" in said
    assert said.count("/discard/") == 3  # ready, running and delayed
    assert "/unbind/" not in said


def test_a_copy_that_waits_for_newer_code_is_listed_for_those_who_may_view_parked_jobs(login: Login) -> None:
    job = BlockedExecutionFactory(key=Need("handler", rows.HANDLER).key("@events"), waits_for="feature", **rows.event())
    address = reverse("admin:pgbus_blockedexecution_change", args=[job.pk])
    reader = login("view_subscription", *COPIES)
    operator = login("view_subscription", *COPIES, "view_blockedexecution", username="operator")
    for search in ("", str(job.event_id)):
        assert address in operator.get(reverse(PAGE), {"q": search}).content.decode()
        assert address not in reader.get(reverse(PAGE), {"q": search}).content.decode()


def test_parked_tasks_do_not_hide_a_parked_copy(login: Login, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("django_pgbus.events.stats.MAX_SEARCHED_ROWS", 2)
    BlockedExecutionFactory.create_batch(3, key="a", waits_for="feature")
    job = BlockedExecutionFactory(key="z", waits_for="feature", **rows.event())
    operator = login("view_subscription", *COPIES, "view_blockedexecution")
    assert jobs(shown(operator)["pending"]) == [job.pk]
    assert jobs(shown(operator, q=job.event_id)["copies"]) == [job.pk]


def test_each_section_requires_its_own_permission(login: Login) -> None:
    made = a_copy_everywhere()
    ProcessedEventFactory(holder=made["running"])
    event = made["ready"].event_id
    nothing = login("view_subscription", username="nothing")
    assert [shown(nothing)[name] for name in ("pending", "dead", "recent", "claims")] == [None] * 4
    context = shown(nothing, q=rows.HANDLER)
    assert [context[name] for name in ("pending", "dead", "processed", "claims")] == [None] * 4
    context = shown(nothing, q=event)
    assert (context["copies"]["rows"], context["claims"]) == ([], None)
    for codename, section in (
        ("view_deadletter", "dead"),
        ("view_archived", "processed"),
        ("view_processedevent", "claims"),
    ):
        context = shown(login("view_subscription", codename, username=codename), q=rows.HANDLER)
        assert {name for name in ("pending", "dead", "processed", "claims") if context[name]} == {section}
    line = shown(login("view_subscription", "view_message", username="line"), q=event)
    assert jobs(line["copies"]) == [made["ready"].pk, made["running"].pk]
    assert "/archived/" not in text(login("view_subscription", "view_message", username="linked"), q=event)


def test_the_job_page_lists_other_copies_only_with_their_view_permission(login: Login) -> None:
    made = a_copy_everywhere()
    said = page(login("view_message"), made["ready"])
    assert "/subscription/" not in said
    assert f">{made['dead'].pk}<" not in said
