"""The Events page: recent and pending events, claims, and unhandled topics."""

from __future__ import annotations

import re
import uuid
from datetime import timedelta
from itertools import product
from math import inf
from typing import Any

import pytest
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone
from django.utils.html import strip_tags

from django_pgbus import publish
from django_pgbus.admin.jobs.labels import SKIP_REASON_BY_NOTE
from django_pgbus.events import stats, stats_sql
from django_pgbus.events.text_ids import id_from_text
from django_pgbus.models import Archived, Message, Subscription
from django_pgbus.operations.reporting import job_status
from django_pgbus.storage.formats.document import with_external_id
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks.masking import MASK
from tests.admin import handlers  # noqa: F401  (the handlers are declared)
from tests.admin.conftest import Login
from tests.admin.event_pages import (
    COPIES,
    LISTS,
    PAGE,
    RECEIPT,
    SECRET,
    UP_SINCE,
    a_copy_everywhere,
    jobs,
    long_up,  # noqa: F401  (an autouse fixture)
    nothing_declared,  # noqa: F401  (an autouse fixture)
    page,
    shown,
    text,
)
from tests.admin.hostile import SHORT
from tests.admin.job_lists import found, states
from tests.events import sample_handlers
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    EventCountFactory,
    MessageFactory,
    ProcessedEventFactory,
    QueueStateFactory,
    RunningMessageFactory,
    SubscriptionFactory,
    WorkerFactory,
)
from tests.support.markup import EVIL, harmless, listed_ids
from tests.support.queueing import complete
from tests.support.scale.measure import visit
from tests.support.scale.pages import Page
from tests.support.texts import replaced

pytestmark = pytest.mark.django_db


def recent(client: Client) -> list[str]:
    return [row["event"] for row in shown(client)["recent"]["rows"]]


def counted_states(client: Client) -> list[list[tuple[str, str]]]:
    return [[(one["state"], one["number"]) for one in row["states"]] for row in shown(client)["recent"]["rows"]]


def webhook(id: str, payload: Any = None, **fields: Any) -> dict[str, Any]:
    """Return the fields of a copy whose publisher gave the event's id."""
    event = rows.event(payload, event_id=id_from_text(id), **fields)
    return {**event, "payload": with_external_id(event["payload"], id)}


# --- what happened lately -----------------------------------------------------------------------------


def test_the_page_starts_with_who_listens_what_failed_and_what_happened(admin_client: Client) -> None:
    sections = re.findall(r'<section aria-labelledby="(\w+)"', text(admin_client))
    assert sections == ["subscriptions", "dead", "unhandled", "recent", "pending", "claims"]


def test_recent_events_are_listed_once_in_order_under_the_publishers_id(admin_client: Client) -> None:
    SubscriptionFactory()
    SubscriptionFactory(handler=RECEIPT)
    ids = [f"gateway:evt_{number}" for number in range(12)] + [str(uuid.UUID(int=1))]
    for id in ids:
        publish("orders.paid", event_id=id)
    assert recent(admin_client) == ids[::-1][:10]

    publish("orders.paid", event_id=ids[-2])
    assert recent(admin_client)[:3] == [ids[-2], ids[-1], ids[-3]]
    link = shown(admin_client)["recent"]["rows"][0]["event_url"]
    assert len(admin_client.get(link).context["copies"]["rows"]) == 4


def test_recent_events_show_only_the_jobs_that_the_user_may_view(admin_client: Client, login: Login) -> None:
    ArchivedFactory.create_batch(2, **webhook("first"))
    DeadLetterFactory(**webhook("first"))
    DelayedFactory(**webhook("second"))
    BlockedExecutionFactory(waits_for="feature", **webhook("third"))
    ProcessedEventFactory(holder=RunningMessageFactory(**webhook("fourth")))
    assert recent(admin_client) == ["fourth", "third", "second", "first"]
    assert [number for _, number in counted_states(admin_client)[-1]] == ["2", "1"]
    assert shown(admin_client)["claims"]["rows"][0]["event"] == "fourth"

    reader = login("view_subscription", "view_archived", "view_processedevent")
    assert counted_states(reader) == [[("succeeded", "2")]]
    assert "fourth" not in text(reader)


@pytest.mark.parametrize("later_tasks", [0, 6])
@pytest.mark.parametrize(
    ("make", "section"),
    [
        (MessageFactory, "pending"),
        (DelayedFactory, "pending"),
        (DeadLetterFactory, "dead"),
        (ArchivedFactory, "processed"),
    ],
)
def test_copies_keep_the_publishing_order_among_tasks(
    make: Any, section: str, later_tasks: int, admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stats, "MAX_SEARCHED_ROWS", 6)
    ids = [f"evt_{number}" for number in range(6)]
    make.create_batch(3)
    for id in ids:
        make(**webhook(id))
    make.create_batch(later_tasks)
    listed = [row["event"] for row in shown(admin_client, q="orders")[section]["rows"]]
    assert listed == (ids if section == "pending" else ids[::-1])
    assert recent(admin_client) == ids[::-1]


def test_the_newest_events_are_found_among_more_than_can_be_read(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stats, "MAX_SEARCHED_ROWS", 3)
    newest = [ArchivedFactory(**webhook(f"evt_{number}")).event_id for number in range(20)][::-1][:3]
    assert [copy.event_id for copy in stats.processed(most=3)] == newest
    assert [event.event_id for event in stats.recent(["done"], 3)] == newest


@pytest.mark.parametrize(
    ("handler", "earlier_jobs", "masked"), [(RECEIPT, 1, True), (rows.GONE_HANDLER, 1, False), (RECEIPT, 3, False)]
)
def test_a_listed_id_hides_what_any_handler_may_call_sensitive(
    handler: str, earlier_jobs: int, masked: bool, login: Login, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stats, "MAX_COPIES", 2)
    event = webhook(f"paid:{SECRET}", {"token": SECRET})
    DeadLetterFactory.create_batch(earlier_jobs, **event)
    ArchivedFactory(**{**event, "task": handler})
    reader = login("view_subscription", "view_deadletter")
    assert recent(reader) == [f"paid:{MASK}" if masked else str(event["event_id"])]
    assert SECRET not in text(reader)


def test_an_events_page_hides_its_id_if_some_jobs_were_not_read(admin_client: Client, monkeypatch) -> None:
    monkeypatch.setattr(stats, "MAX_COPIES", 2)
    event = webhook(f"paid:{SECRET}", {"card": SECRET})
    ArchivedFactory.create_batch(4, **event)
    assert shown(admin_client, q=event["event_id"])["external_id"] == ""


def test_a_card_counts_the_events_without_a_handler(admin_client: Client) -> None:
    EventCountFactory(name="orders.lost", amount=3)
    publish("nobody.hears")
    (card,) = [card for card in shown(admin_client)["cards"] if card["url"] == "#unhandled"]
    assert (card["number"], card["alarm"]) == ("4", True)


# --- what waits, and why ------------------------------------------------------------------------------


def test_each_pending_copy_says_why_it_waits(admin_client: Client) -> None:
    worker = WorkerFactory(queues="@events: 5")
    QueueStateFactory(queue="@paused", paused_at=rows.now(), paused_by="anna")
    soon = rows.now() + timedelta(minutes=5)
    waits = {
        MessageFactory(**rows.event()).pk: "ready",
        RunningMessageFactory(worker=worker.id, **rows.event()).pk: "running",
        RunningMessageFactory(leased_until=rows.now() - timedelta(seconds=1), **rows.event()).pk: "worker unresponsive",
        MessageFactory(**rows.event(queue="@paused")).pk: "queue paused",
        MessageFactory(**rows.event(queue="@nobody")).pk: "no worker",
        DelayedFactory(due_at=soon, **rows.event()).pk: "scheduled",
        DelayedFactory(due_at=soon, reason="retry", attempts=2, **rows.event()).pk: "retrying",
        DelayedFactory(due_at=soon, reason="owned", **rows.event()).pk: "waiting for an earlier delivery",
        DelayedFactory(due_at=rows.now() - timedelta(seconds=1), **rows.event()).pk: "due",
    }
    pending = shown(admin_client)["pending"]["rows"]
    assert {int(row["job"]): str(row["standing"].state) for row in pending} == waits
    told = text(admin_client)
    assert str(job_status.DELAYS["owned"][1]) in told
    assert job_status.NOT_SERVED % {"queue": "@nobody"} in told
    assert "attempt 3 of 4, due" in told


def test_an_unknown_handler_shows_no_attempt_limit(admin_client: Client) -> None:
    soon = rows.now() + timedelta(minutes=5)
    DelayedFactory(due_at=soon, reason="retry", attempts=2, **rows.event(task=rows.GONE_HANDLER))
    (row,) = shown(admin_client)["pending"]["rows"]
    assert row["due"].startswith("attempt 3, due")
    assert not row["importable"]


def test_jobs_of_tasks_are_not_listed_as_events(admin_client: Client) -> None:
    for make in (MessageFactory, RunningMessageFactory, DelayedFactory, DeadLetterFactory, ArchivedFactory):
        make()
    context = shown(admin_client)
    assert [context[name]["rows"] for name in ("pending", "dead", "recent")] == [[], [], []]
    assert stats.processed() == []
    assert {card["number"] for card in context["cards"]} == {"0"}


def test_the_cards_show_counts_and_link_to_the_lists(admin_client: Client) -> None:
    for _ in range(2):
        made = a_copy_everywhere()
    MessageFactory()
    for outcome in ("skipped", "discarded"):
        ArchivedFactory(event_id=made["done"].event_id, topic=made["done"].topic, outcome=outcome)
    EventCountFactory(name=rows.HANDLER, amount=3, status="skipped", reason="owned")
    cards = {str(card["label"]): card for card in shown(admin_client)["cards"]}
    assert {label: card["number"] for label, card in cards.items()} == {
        "ready": "2",
        "running": "2",
        "delayed": "2",
        "dead letters": "2",
        "no handler": "0",
        "processed": "2",
        "skipped": "3",
    }
    for label, which in (("ready", "ready"), ("running", "running"), ("delayed", "delayed"), ("processed", "done")):
        list_of = listed_ids(admin_client, cards[label]["url"])
        assert made[which].pk in list_of
        assert len(list_of) == 2
        assert all(row["topic"] for row in admin_client.get(cards[label]["url"]).context["rows"])


def test_capped_counts_are_marked_as_capped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stats, "MAX_COUNT", 2)
    for _ in range(3):
        a_copy_everywhere()
    counted = stats.counts()
    assert counted.delayed == counted.dead == counted.processed == Count(2, True)
    assert counted.ready.more
    assert counted.running.more


def test_the_page_shows_the_first_rows_and_links_to_the_full_lists(admin_client: Client) -> None:
    made = [MessageFactory(**rows.event(event_id=uuid.UUID(int=nth))).pk for nth in range(20)]
    pending = shown(admin_client)["pending"]
    assert jobs(pending) == made[:15], "what was published first stands first"
    assert pending["most"] == "15"
    assert "first 15" in text(admin_client)
    assert found(admin_client, "message", kind="events") == made[::-1]


def rest_of(client: Client, section: Any) -> dict[str, list[int]]:
    """Follow each link after "All of them", and return the jobs that it lists."""
    pages = {str(link["label"]): client.get(link["url"]) for link in section["lists"]}
    return {label: [int(row["id"]) for row in response.context["rows"]] for label, response in pages.items()}


def test_pending_links_to_the_lists_that_have_its_jobs_and_names_their_key(admin_client: Client) -> None:
    parked = [BlockedExecutionFactory(key="payout-1", **rows.event()).pk for _ in range(18)]
    pending = shown(admin_client)["pending"]
    assert rest_of(admin_client, pending) == {"Parked jobs": parked[::-1]}
    assert ">payout-1</code>" in text(admin_client)
    assert len(admin_client.get(pending["rows"][0]["key_url"]).context["rows"]) == 18

    later = DelayedFactory(**rows.event())
    assert rest_of(admin_client, shown(admin_client)["pending"])["Delayed jobs"] == [later.pk]


def test_parked_copies_take_no_rows_from_a_user_who_may_not_view_them(login: Login) -> None:
    for _ in range(18):
        BlockedExecutionFactory(key="payout-1", **rows.event())
    delayed = [DelayedFactory(**rows.event()).pk for _ in range(3)]
    reader = login("view_subscription", *COPIES)
    pending = shown(reader)["pending"]
    assert (jobs(pending), pending["most"]) == (delayed, "")
    assert "payout-1" not in text(reader)


def test_an_event_with_many_jobs_links_to_the_rest(admin_client: Client, login: Login) -> None:
    event = rows.event()
    first, *_ = ArchivedFactory.create_batch(stats.MAX_COPIES + 1, **event)
    dead = DeadLetterFactory(**event)
    DeadLetterFactory(**rows.event())
    job_page = admin_client.get(reverse("admin:pgbus_archived_change", args=[first.pk]))
    for response, name in (
        (admin_client.get(reverse(PAGE), {"q": dead.event_id}), "copies"),
        (job_page, "pgbus_copies"),
    ):
        assert "All of them:" in response.text
        assert rest_of(admin_client, response.context[name])["Jobs"][0] == dead.pk

    reader = login("view_subscription", "view_deadletter")
    assert rest_of(reader, shown(reader, q=dead.event_id)["copies"]) == {"Jobs": [dead.pk]}
    assert "All of them:" in text(reader, q=dead.event_id)


def test_claims_of_one_id_on_two_topics_show_the_handler_and_the_topic(admin_client: Client) -> None:
    first = ProcessedEventFactory(topic="orders.paid", completed_at=timezone.now())
    ProcessedEventFactory(event_id=first.event_id, handler=f"{first.handler}@#orders.refunded")
    expected = {(first.handler, "orders.paid"), (first.handler, "orders.refunded")}
    for claims in (stats.claims(), stats.claims_of(first.event_id)):
        assert {(claim.handler, claim.topic) for claim in claims} == expected
    for search in (first.event_id, first.handler):
        words = strip_tags(admin_client.get(reverse(PAGE), {"q": search}).text).split()
        assert {"orders.paid", "orders.refunded", first.handler} <= set(words)


def test_processed_and_dead_copies_are_listed_newest_event_first(admin_client: Client) -> None:
    ids = [uuid.UUID(int=nth) for nth in range(3)]
    done = [ArchivedFactory(**rows.event(event_id=id)).pk for id in ids]
    dead = [DeadLetterFactory(**rows.event(event_id=id)).pk for id in ids]
    context = shown(admin_client, q="orders")
    assert jobs(context["processed"]) == done[::-1]
    assert jobs(context["dead"]) == dead[::-1]
    assert "BrokenRow: line 1043" in context["dead"]["rows"][0]["error"]


@pytest.mark.parametrize(
    ("note", "why"),
    [
        ("completed", "The handler had already handled this event in another job."),
        ("cached", "according to the worker"),
        ("owned", "The handler was handling this event in another job."),
        ("of another version", "of another version"),
    ],
)
def test_a_skipped_copy_shows_the_reason(note: str, why: str, admin_client: Client) -> None:
    job = ArchivedFactory(outcome="skipped", note=note, **rows.event())
    assert states(admin_client, "archived") == {job.pk: "skipped"}
    assert found(admin_client, "archived", outcome="skipped") == [job.pk]
    assert why in page(admin_client, job)
    assert why in text(admin_client, q=job.topic)


def test_a_copy_that_waits_for_a_claim_is_found_among_the_delayed_jobs(admin_client: Client) -> None:
    job = DelayedFactory(reason="owned", **rows.event())
    DelayedFactory()
    assert found(admin_client, "delayed", reason="owned") == [job.pk]
    assert states(admin_client, "delayed", reason="owned") == {job.pk: "waiting for an earlier delivery"}
    assert str(job_status.DELAYS["owned"][1]) in page(admin_client, job)


# --- one event ----------------------------------------------------------------------------------------


def test_one_event_is_shown_wherever_its_copies_are(admin_client: Client) -> None:
    made = a_copy_everywhere()
    a_copy_everywhere()
    ProcessedEventFactory(holder=made["running"])
    context = shown(admin_client, q=made["ready"].event_id)
    assert jobs(context["copies"]) == [job.pk for job in made.values()]
    assert [row["job"] for row in context["claims"]["rows"]] == [str(made["running"].pk)]
    for row in context["copies"]["rows"]:
        assert admin_client.get(row["url"]).status_code == 200


@pytest.mark.parametrize("which", ["ready", "running", "delayed", "dead", "done"])
def test_a_copy_links_to_its_event_and_to_the_other_copies(which: str, admin_client: Client) -> None:
    made = a_copy_everywhere()
    job = made[which]
    shown_page = page(admin_client, job)
    assert reverse(PAGE, query={"q": job.event_id}) in shown_page
    assert "Other jobs for this event" in shown_page
    for name, other in made.items():
        address = reverse(f"admin:pgbus_{other._meta.model_name}_change", args=[other.pk])
        assert (f'<th scope="row"><a href="{address}">' in shown_page) == (name != which)


def test_copies_are_found_among_the_jobs_by_event_topic_and_handler(admin_client: Client) -> None:
    made = a_copy_everywhere(topic="orders.created")
    MessageFactory()
    MessageFactory(**rows.event(topic="payments.failed", task=RECEIPT))
    event, both = made["ready"].event_id, [made["running"].pk, made["ready"].pk]
    assert found(admin_client, "message", q=str(event)) == both
    assert found(admin_client, "message", q=f" {event.hex} ") == both
    assert found(admin_client, "message", event=str(event)) == both
    assert found(admin_client, "message", q="S.CREATED") == both
    assert found(admin_client, "message", q="handlers.audit") == both
    assert found(admin_client, "message", event="nonsense") == []
    assert found(admin_client, "message", kind="nonsense") == []
    assert found(admin_client, "deadletter", event=str(event)) == [made["dead"].pk]


def test_the_search_covers_topics_handlers_and_patterns(admin_client: Client) -> None:
    made = a_copy_everywhere(topic="orders.created")
    a_copy_everywhere(topic="payments.failed", task=RECEIPT)
    ProcessedEventFactory(holder=made["running"])
    SubscriptionFactory(pattern="orders.#")
    SubscriptionFactory(pattern="payments.*", handler=RECEIPT)
    EventCountFactory(name="orders.lost")
    EventCountFactory(name="payments.lost")
    for search, patterns, lost in (
        ("Orders", ["orders.#"], ["orders.lost"]),
        ("orders.created", ["orders.#"], []),
        ("handlers.AUDIT", ["orders.#"], []),
    ):
        context = shown(admin_client, q=search)
        assert jobs(context["pending"]) == [made[which].pk for which in ("ready", "running", "delayed")]
        assert jobs(context["dead"]) == [made["dead"].pk]
        assert jobs(context["processed"]) == [made["done"].pk]
        assert [row["pattern"] for row in context["subscriptions"]["rows"]] == patterns
        assert [row["topic"] for row in context["unhandled"]["rows"]] == lost
    assert len(shown(admin_client, q="audit")["claims"]["rows"]) == 1
    assert shown(admin_client, q="receipt")["claims"]["rows"] == []
    assert jobs(shown(admin_client, q="100%")["pending"]) == []
    assert "Nothing matches." in text(admin_client, q="100%")
    assert shown(admin_client, q="orders")["cards"] == []
    assert shown(admin_client, q="a\x00b")["search"] == "ab"


# --- claims -------------------------------------------------------------------------------------------


def test_claims_show_whether_their_holder_sends_heartbeats(admin_client: Client) -> None:
    late = rows.now() - timedelta(seconds=20)
    ProcessedEventFactory(holder=RunningMessageFactory(**rows.event()))
    ProcessedEventFactory(holder=DelayedFactory(delivery=1, **rows.event()), leased_until=late)
    ProcessedEventFactory(holder=RunningMessageFactory(**rows.event()), leased_until=late)  # its message was renewed
    ProcessedEventFactory(holder=ArchivedFactory(**rows.event()), leased_until=None, completed_at=late)
    context = shown(admin_client, q=rows.HANDLER)["claims"]
    told = [row["state"].split()[0].rstrip(",") for row in context["rows"]]
    assert told == ["running", "unresponsive", "running", "completed"]
    assert jobs(shown(admin_client)["claims"]) == jobs(context)[:3], "only a search lists completed claims"
    assert shown(admin_client)["claim_counts"] == {"running": "2", "silent": "1", "completed": "1"}
    for row in context["rows"]:
        assert admin_client.get(row["url"], follow=True).status_code == 200


def test_no_claim_is_unresponsive_for_one_lease_after_a_server_restart(
    monkeypatch: pytest.MonkeyPatch, admin_client: Client
) -> None:
    monkeypatch.undo()
    for name in ("COUNTERS", "CLAIMS"):
        now = replaced(getattr(stats_sql, name).sql, UP_SINCE, "statement_timestamp()")
        monkeypatch.setattr(stats_sql, name, Statement(sql=now))
    ProcessedEventFactory(holder=DelayedFactory(**rows.event()), leased_until=rows.now() - timedelta(seconds=20))
    assert stats.counters().silent == Count(0)
    assert not stats.claims()[0].silent
    (row,) = shown(admin_client)["claims"]["rows"]
    assert row["state"].startswith("lease not renewed since ")


@pytest.mark.django_db(transaction=True)
def test_the_page_reads_the_rows_that_real_claims_write(admin_client: Client) -> None:
    running = sample_handlers.picked_up()
    sample_handlers.publish_once(running.event)
    second = sample_handlers.claim_event()
    assert sample_handlers.pick_up(second).skipped == [second]
    publish("nobody.hears")
    context = shown(admin_client)
    assert jobs(context["pending"]) == [running.id]
    assert jobs(shown(admin_client, q=second.task)["processed"]) == [second.id]
    assert [(row["job"], row["state"].split(",")[0]) for row in context["claims"]["rows"]] == [
        (str(running.id), "running")
    ]
    assert [(str(row["reason"]), row["number"]) for row in context["skipped"]] == [("being handled", "1")]
    assert [(row["topic"], row["handled"]) for row in context["unhandled"]["rows"]] == [("nobody.hears", False)]
    assert str(SKIP_REASON_BY_NOTE["owned"]) in page(admin_client, Archived.objects.get(pk=second.id))
    complete(running)
    (claim,) = shown(admin_client, q=running.task)["claims"]["rows"]
    assert claim["state"].startswith("completed ")


@pytest.mark.django_db(transaction=True)
def test_a_redelivered_copy_waits_until_the_lease_of_the_existing_claim_ends(admin_client: Client) -> None:
    running = sample_handlers.picked_up()
    assert recover.requeue([(running.id, running.delivery)], even_running=True) == [running.id]
    assert sample_handlers.pick_up(*sample_handlers.claim_events()).waiting
    (row,) = shown(admin_client)["pending"]["rows"]
    assert (row["job"], str(row["standing"].state)) == (str(running.id), "waiting for an earlier delivery")
    assert states(admin_client, "delayed") == {running.id: "waiting for an earlier delivery"}


# --- what nobody handles, and what was skipped --------------------------------------------------------


def test_unhandled_topics_are_summed(admin_client: Client) -> None:
    late = rows.now() - timedelta(hours=1)
    EventCountFactory(name="orders.lost", amount=3, last_at=late)
    EventCountFactory(name="orders.lost", amount=4)
    EventCountFactory(name="payments.lost", amount=1, last_at=late)
    SubscriptionFactory(pattern="payments.*", handler=RECEIPT)
    found = shown(admin_client)["unhandled"]["rows"]
    assert [(row["topic"], row["number"], row["handled"]) for row in found] == [
        ("orders.lost", "7", False),
        ("payments.lost", "1", True),
    ]


def test_skipped_deliveries_are_summed_by_reason(admin_client: Client) -> None:
    for handler in (rows.HANDLER, RECEIPT):
        EventCountFactory(name=handler, amount=2, status="skipped", reason="completed")
    EventCountFactory(name=rows.HANDLER, amount=5, status="skipped", reason="owned")
    found = shown(admin_client)["skipped"]
    assert [(str(row["reason"]), row["number"]) for row in found] == [("already handled", "4"), ("being handled", "5")]
    assert "skipped" not in [card["label"] for card in shown(admin_client)["cards"] if not card["url"]]


def test_without_any_event_the_page_says_so(admin_client: Client) -> None:
    said = text(admin_client)
    for sentence in (
        "No events are waiting or running.",
        "No events are stored",
        "Every event had at least one handler.",
    ):
        assert sentence in said


# --- markup and questions -----------------------------------------------------------------------------


def test_untrusted_text_is_escaped(admin_client: Client) -> None:
    error = rows.error(exception=f"shop.{EVIL}", traceback=EVIL, worker=EVIL)
    fields = {"task": EVIL, "topic": EVIL[:255], "queue": EVIL, "errors": [error]}
    made = a_copy_everywhere(payload={SHORT: EVIL}, headers={SHORT: EVIL}, **fields)
    known = ArchivedFactory(outcome="skipped", note=EVIL, **rows.event({SHORT: EVIL}, {SHORT: EVIL}))
    ProcessedEventFactory(holder=made["running"])
    SubscriptionFactory(pattern="#", handler=EVIL, queue=EVIL)
    Subscription.objects.update(pattern=EVIL)
    SubscriptionFactory(pattern=EVIL, handler=SHORT, queue=SHORT, prefix="", suffix="", regex="^x$")
    EventCountFactory(name=EVIL)
    DeadLetterFactory(**webhook(EVIL))
    EventCountFactory(name=EVIL, amount=1, status="skipped", reason="owned")
    for query in ({}, {"q": EVIL}, {"q": made["ready"].event_id}):
        harmless(admin_client, reverse(PAGE, query=query))
    for job in (*made.values(), known):
        harmless(admin_client, reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk]))
        harmless(admin_client, reverse(f"admin:pgbus_{job._meta.model_name}_changelist", query={"kind": "events"}))
    path = reverse("admin:pgbus_subscription_unbind", query={"handler": EVIL, "pattern": EVIL})
    assert "&lt;script&gt;alert(1)&lt;/script&gt;" in harmless(admin_client, path)
    admin_client.post(path, {"post": "yes"})
    harmless(admin_client, reverse(PAGE))
    harmless(admin_client, reverse("admin:index"))  # recent actions


@pytest.mark.release
def test_the_query_count_does_not_grow_with_the_rows(admin_client: Client) -> None:
    asked = []
    for number in (10, 3000):
        with connection.cursor() as cursor:
            for table, more, values in (
                ("messages", "", ""),
                ("delayed", ", due_at, reason", ", now() + interval '1 hour', 'retry'"),
                ("dead_letters", ", reason", ", 'exhausted'"),
                ("archive", ", outcome", ", 'succeeded'"),
            ):
                cursor.execute(
                    f"INSERT INTO pgbus_{table} (queue, task, payload, event_id, topic{more})"
                    f" SELECT '@events', 'a.b' || n, '{{}}', gen_random_uuid(), 'orders.' || n{values}"
                    f" FROM generate_series(1, {number}) AS n"
                )
            cursor.execute(
                "INSERT INTO pgbus_processed_events (event_id, handler, message_id, delivery, completed_at)"
                " SELECT gen_random_uuid(), 'a.b', n, 1, CASE WHEN n %% 2 = 0 THEN now() END"
                " FROM generate_series(1, %s) AS n",
                [number],
            )
            cursor.execute(
                "INSERT INTO pgbus_event_counts (status, name)"
                " SELECT 'unrouted', 'lost.' || n FROM generate_series(1, %s) AS n",
                [number],
            )
            cursor.execute(
                "INSERT INTO pgbus_subscriptions (pattern, handler, queue, regex)"
                " SELECT 'n.' || n, 'h' || %s, '@events', '^x$' FROM generate_series(1, %s) AS n",
                [number, number],
            )
        job = Message.objects.filter(event_id__isnull=False).latest("id")
        paths = [
            *(reverse(PAGE, query=query) for query in ({}, {"q": "orders"}, {"q": job.event_id})),
            reverse("admin:pgbus_message_change", args=[job.pk]),
        ]
        counts = []
        for path in paths:
            admin_client.get(path)
            with CaptureQueriesContext(connection) as queries:
                assert admin_client.get(path).status_code == 200
            counts.append(len(queries))
        asked.append(counts)
        # These lists lead to the job search, which reads in steps and has its own limits.
        for name, query in product(LISTS, ({"kind": "events"}, {"q": job.event_id})):
            path = reverse(f"admin:pgbus_{name}_changelist", query=query)
            page = Page(name, admin_client.get(path).get("Location", path), most_milliseconds=inf, scans=True)
            assert visit(admin_client, page, times=1).complaint == ""
    assert asked[0] == asked[1]
    assert max(asked[0]) <= 22
    context = shown(admin_client)
    assert [len(context[name]["rows"]) for name in ("dead", "recent", "pending", "claims")] == [5, 10, 15, 15]
    context = shown(admin_client, q="a.b")
    assert [len(context[name]["rows"]) for name in ("pending", "dead", "processed", "claims")] == [15] * 4
    assert len(shown(admin_client)["subscriptions"]["rows"]) == 200
    assert len(shown(admin_client)["unhandled"]["rows"]) == 50


def test_an_event_search_among_many_other_jobs_uses_its_index() -> None:
    """A million tasks beside ten events: no statement walks through all the tasks."""
    with connection.cursor() as cursor:
        cursor.execute(
            "INSERT INTO pgbus_archive (queue, task, payload, outcome)"
            " SELECT 'default', 'a.b', '{}', 'succeeded' FROM generate_series(1, 20000)"
        )
        ArchivedFactory(**rows.event())
        cursor.execute("ANALYZE pgbus_archive")
        cursor.execute(
            "EXPLAIN " + stats.stats_sql.PROCESSED.sql,
            {"text": "x", "named": [], "reach": stats.MAX_SEARCHED_ROWS, "most": 15},
        )
        plan = "\n".join(line for (line,) in cursor.fetchall())
    assert "pgbus_archive_event" in plan
    assert "Seq Scan" not in plan
