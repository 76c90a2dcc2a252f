"""Parked jobs: found by their key, explained, discarded like any other; and dead letters that cannot be redriven."""

from __future__ import annotations

from datetime import timedelta
from html import unescape
from string import ascii_lowercase
from typing import Any

import pytest
from django.contrib.admin.models import LogEntry
from django.test import Client
from django.urls import reverse

from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Message
from django_pgbus.storage.jobs.constraints import texts_for
from tests.admin.conftest import Places
from tests.admin.job_lists import decide, found, listed, select, states, told
from tests.support import rows
from tests.support.constrained import enqueue, one, one_or_error, run, unique
from tests.support.factories import (
    BlockedExecutionFactory,
    DeadLetterFactory,
    LeasedSlotFactory,
    MessageFactory,
    QueueStateFactory,
    RunningMessageFactory,
    SemaphoreFactory,
    SlotFactory,
    WorkerFactory,
)
from tests.support.markup import outcomes
from tests.support.queueing import dead_letter, state

pytestmark = pytest.mark.django_db
MODEL = "blockedexecution"


def page(client: Client, job: Any) -> str:
    response = client.get(reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk]))
    assert response.status_code == 200
    return " ".join(response.content.decode().split())


def test_the_longest_waiting_job_is_listed_first(admin_client: Client) -> None:
    ids = [BlockedExecutionFactory(parked_at=rows.now() - timedelta(minutes=ago)).pk for ago in (2, 9, 5)]
    assert found(admin_client, MODEL) == [ids[1], ids[2], ids[0]]


def test_jobs_of_one_key_are_listed_in_promotion_order(admin_client: Client) -> None:
    later = BlockedExecutionFactory(priority=9, due_at=rows.now() + timedelta(hours=1)).pk
    old, urgent, young = (
        BlockedExecutionFactory().pk,
        BlockedExecutionFactory(priority=5).pk,
        BlockedExecutionFactory().pk,
    )
    BlockedExecutionFactory(key="other")
    BlockedExecutionFactory(key="printer", waits_for="key")
    assert found(admin_client, MODEL, key="printer", waits_for="semaphore") == [urgent, old, young, later]


def test_a_key_and_a_queue_narrow_the_list(admin_client: Client) -> None:
    slot = BlockedExecutionFactory(key="a").pk
    key = BlockedExecutionFactory(key="a", waits_for="key", queue="mail").pk
    BlockedExecutionFactory(key="b")
    MessageFactory(queue="mail")
    assert sorted(found(admin_client, MODEL, key="a")) == [slot, key]
    assert found(admin_client, MODEL, waits_for="key") == [key]
    assert found(admin_client, MODEL, queue="mail") == [key]
    assert found(admin_client, MODEL, key="no such") == []
    active = listed(admin_client, MODEL, key="a")["form"]["active"]
    assert [(str(one["label"]), one["value"]) for one in active] == [("Key", "a")]
    assert len(admin_client.get(active[0]["url"]).context["rows"]) == 3


def test_invalid_query_parameters_cause_no_server_error(admin_client: Client) -> None:
    for query in ("key=%00", "waits_for=x", "waits_for=%00", "key=&waits_for=", "o=9.-1"):
        response = admin_client.get(reverse(f"admin:pgbus_{MODEL}_changelist") + f"?{query}", follow=True)
        assert response.status_code == 200
    for query in ("semaphore=a", "constraints__contains=a", "parked_at__gt=1"):
        assert admin_client.get(reverse(f"admin:pgbus_{MODEL}_changelist") + f"?{query}").status_code == 400


def test_a_parked_job_shows_what_it_waits_for(admin_client: Client) -> None:
    QueueStateFactory(queue="paused", paused_at=rows.now())
    WorkerFactory()
    jobs = {
        "waiting for a slot": BlockedExecutionFactory(),
        "waiting for its key": BlockedExecutionFactory(waits_for="key"),
        "queue paused": BlockedExecutionFactory(queue="paused"),
        "not due yet": BlockedExecutionFactory(due_at=rows.now() + timedelta(hours=1)),
        "due": BlockedExecutionFactory(due_at=rows.now() - timedelta(seconds=1)),
    }
    assert states(admin_client, MODEL) == {job.pk: state for state, job in jobs.items()}
    assert str(texts_for("key").reason) in unescape(page(admin_client, jobs["waiting for its key"]))


def test_the_job_page_shows_its_constraints(admin_client: Client) -> None:
    SlotFactory(message_id=MessageFactory().pk)
    bound = rows.constraints(unique="order-17", limit="printer", to=3)
    job = BlockedExecutionFactory(constraints=bound)
    text = page(admin_client, job)
    assert '<code class="pgbus-key">order-17</code>' in text
    assert "from enqueueing" in text
    assert "at most 3 jobs" in text
    assert "15 min 0 s" in text
    assert reverse("admin:pgbus_semaphore_changelist", query={"q": "printer"}) in text
    assert "Constraints" not in page(admin_client, MessageFactory())
    assert "order-17" in page(admin_client, MessageFactory(constraints=bound))


def test_a_hashed_key_is_shown_with_its_original_text(admin_client: Client) -> None:
    bound = rows.constraints(limit="sha256:0").replace('"name": ""', '"name": "order of the long name"')
    job = BlockedExecutionFactory(key="sha256:0", constraints=bound)
    assert "order of the long name" in page(admin_client, job)


def test_malformed_constraints_cause_no_server_error(admin_client: Client) -> None:
    for damaged in ("[]", '{"limit": {"x": 1}}', "7"):
        assert page(admin_client, BlockedExecutionFactory(constraints=damaged))


def test_a_parked_job_is_discarded_like_any_other(places: Places, admin_client: Client) -> None:
    response = decide(admin_client, places.parked, "discard")
    assert Archived.objects.get(pk=places.parked.pk).outcome == "discarded"
    assert told(response) == ["1 job was cancelled."]
    assert LogEntry.objects.get().get_change_message() == "Cancelled."
    many = [BlockedExecutionFactory().pk for _ in range(3)]
    text = select(admin_client, MODEL, "discard", BlockedExecution.objects.all(), index=0).content.decode()
    assert "Cancel 3 jobs?" in text
    select(admin_client, MODEL, "discard", BlockedExecution.objects.all(), post="yes")
    assert Archived.objects.filter(pk__in=many).count() == 3


def test_select_all_keeps_jobs_parked_after_the_confirmation(places: Places, admin_client: Client) -> None:
    text = select(admin_client, MODEL, "discard", select_across=1, index=0).content.decode()
    seen = text.split('name="seen" value="')[1].split('"')[0]
    later = BlockedExecutionFactory(enqueued_at=rows.now() - timedelta(days=1))
    select(admin_client, MODEL, "discard", select_across=1, post="yes", seen=seen)
    assert BlockedExecution.objects.get() == later


def test_a_job_that_is_parked_is_found_from_the_other_pages(places: Places, admin_client: Client) -> None:
    pk = places.parked.pk
    response = admin_client.get(reverse("admin:pgbus_message_change", args=[pk]), follow=True)
    assert response.redirect_chain[-1][0] == reverse(f"admin:pgbus_{MODEL}_change", args=[pk])
    assert outcomes(response) == [("info", pk)]
    text = admin_client.get(
        reverse("admin:pgbus_message_changelist", query={"q": pk, "state": "ready"})
    ).content.decode()
    assert reverse("admin:pgbus_blockedexecution_change", args=[pk]) in text


def test_the_index_counts_parked_jobs_and_links_to_them(places: Places, admin_client: Client) -> None:
    BlockedExecutionFactory(key="u", waits_for="key", parked_at=rows.now() - timedelta(minutes=7))
    text = " ".join(admin_client.get(reverse("admin:app_list", args=["pgbus"])).content.decode().split())
    assert "<strong>2</strong> parked" in text
    assert "oldest: 7 min" in text
    assert f'href="{reverse(f"admin:pgbus_{MODEL}_changelist")}"' in text


# --- redrive ------------------------------------------------------------------------------------------


@pytest.mark.django_db(transaction=True)
def test_a_redrive_that_is_refused_says_why(admin_client: Client) -> None:
    held, full, free = enqueue(unique, "a"), enqueue(one_or_error, "b"), enqueue(one, "c")
    for _ in range(3):
        dead_letter(run(limit=1))
    holder = enqueue(unique, "a")
    letters = DeadLetter.objects.filter(pk__in=[held, full, free])
    response = select(admin_client, "deadletter", "redrive", letters, post="yes")
    assert told(response) == [
        "2 jobs were queued for a retry.",
        f"1 job was left unchanged (ID {held}): job or batch {holder} holds its uniqueness key a.",
    ]
    assert (state(held), Message.objects.filter(pk=free).count()) == ("dead", 1)


@pytest.mark.django_db(transaction=True)
def test_a_redrive_that_finds_no_slot_says_so_and_stays_on_its_page(admin_client: Client) -> None:
    first = enqueue(one_or_error, "a")
    dead_letter(run())
    enqueue(one_or_error, "a")
    response = decide(admin_client, DeadLetter.objects.get(), "redrive")
    assert outcomes(response) == [("warning", 1)]
    assert "concurrency key a " in told(response)[0]
    assert response.redirect_chain[-1][0] == reverse("admin:pgbus_deadletter_change", args=[first])
    assert LogEntry.objects.count() == 0


@pytest.mark.django_db(transaction=True)
def test_many_refusals_are_counted_and_the_first_ones_explained(admin_client: Client) -> None:
    for key in ascii_lowercase[:13]:
        enqueue(unique, key)
    letters = [DeadLetterFactory(constraints=rows.constraints(unique=key)) for key in ascii_lowercase[:13]]
    said = told(select(admin_client, "deadletter", "redrive", letters, post="yes"))
    assert len(said) == 11
    assert said[-1].startswith("3 more")


@pytest.mark.usefixtures("long_up")
def test_a_holder_with_an_unresponsive_worker_is_not_shown_as_healthy(admin_client: Client) -> None:
    SemaphoreFactory()
    holder = RunningMessageFactory()
    LeasedSlotFactory(message_id=holder.pk)
    waits = BlockedExecutionFactory()
    assert "leased until " in page(admin_client, waits)
    Message.objects.filter(pk=holder.pk).update(leased_until=rows.now() - timedelta(minutes=1))
    for job in (waits, holder):
        text = page(admin_client, job)
        assert "leased until " not in text
        assert "unresponsive since" in text


@pytest.mark.parametrize("most", [1, 100])
def test_the_kind_filter_lists_all_jobs_of_a_rare_or_a_common_kind(
    admin_client: Client, monkeypatch, most: int
) -> None:
    monkeypatch.setattr("django_pgbus.operations.reporting.scan.MAX_LINKED_ROWS", most)
    BlockedExecutionFactory(key="a")
    waiting = [
        BlockedExecutionFactory(key=key, waits_for="key", parked_at=rows.now() - timedelta(minutes=ago)).pk
        for key, ago in (("c", 3), ("b", 2), ("a", 1))
    ]
    assert found(admin_client, MODEL, waits_for="key") == waiting[::-1]


def test_a_search_for_an_event_finds_parked_jobs(admin_client: Client) -> None:
    event = "0192b3f4-aaaa-7000-8000-0123456789ab"
    jobs = [
        BlockedExecutionFactory(event_id=event, topic="orders.paid", parked_at=rows.now() - timedelta(minutes=ago)).pk
        for ago in (3, 2, 1)
    ]
    assert found(admin_client, MODEL, q=event) == jobs[::-1]
