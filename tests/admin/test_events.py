"""The Events page, event copies in the job lists, their actions and their permissions."""

from __future__ import annotations

import re
import uuid
from datetime import timedelta
from html import unescape
from itertools import product
from math import inf
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone
from django.utils.html import strip_tags

from django_pgbus import publish
from django_pgbus.admin.events import UNBIND
from django_pgbus.admin.jobs.labels import SKIP_REASON_BY_NOTE
from django_pgbus.events import stats, stats_sql
from django_pgbus.events.text_ids import id_from_text
from django_pgbus.models import Archived, Message, Subscription
from django_pgbus.operations.reporting import job_status
from django_pgbus.storage.formats.document import with_external_id
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.stats import Count
from django_pgbus.storage.releases.needs import Need
from django_pgbus.tasks.masking import MASK
from tests.admin import handlers  # noqa: F401  (the handlers are declared)
from tests.admin.conftest import Login
from tests.admin.hostile import SHORT
from tests.admin.job_lists import decide, found, states, told
from tests.events import sample_handlers
from tests.events.sample_handlers import ONCE
from tests.support import rows, stored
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
from tests.support.locks_page import logged, open_confirmation, post_confirmation
from tests.support.markup import EVIL, harmless, listed_ids, outcomes
from tests.support.queueing import complete
from tests.support.scale.measure import visit
from tests.support.scale.pages import Page
from tests.support.texts import replaced

pytestmark = pytest.mark.django_db
PAGE = "admin:pgbus_subscription_changelist"
RECEIPT = "tests.admin.handlers.receipt"
SECRET = "tok_live_31337"
UP_SINCE = "pg_postmaster_start_time()"
LISTS = ("message", "delayed", "archived", "deadletter")
COPIES = ("view_message", "view_delayed", "view_deadletter", "view_archived")


@pytest.fixture(autouse=True)
def nothing_declared() -> None:
    """Begin without the subscriptions that `post_migrate` may have written of what is loaded."""
    Subscription.objects.all().delete()


@pytest.fixture(autouse=True)
def long_up(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the server seem to have been up for long: right after its start no claim counts as silent."""
    assert UP_SINCE in stats_sql.CLAIMS.sql
    for name, statement in list(vars(stats_sql).items()):
        if isinstance(statement, Statement) and UP_SINCE in statement.sql:
            longer = statement.sql.replace(UP_SINCE, "(statement_timestamp() - interval '1 day')")
            monkeypatch.setattr(stats_sql, name, Statement(sql=longer))


def shown(client: Client, **query: Any) -> Any:
    response = client.get(reverse(PAGE, query=query))
    assert response.status_code == 200
    return response.context


def text(client: Client, **query: Any) -> str:
    return unescape(" ".join(client.get(reverse(PAGE, query=query)).content.decode().split()))


def jobs(section: Any) -> list[int]:
    return [int(row["job"]) for row in section["rows"]]


def page(client: Client, job: Any) -> str:
    response = client.get(reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk]))
    assert response.status_code == 200
    return unescape(response.content.decode())


def a_copy_everywhere(**fields: Any) -> dict[str, Any]:
    """Return one event's copy in each place."""
    event = rows.event(event_id=uuid.uuid4(), **fields)
    return {
        "ready": MessageFactory(**event),
        "running": RunningMessageFactory(**event),
        "delayed": DelayedFactory(**event),
        "dead": DeadLetterFactory(**event),
        "done": ArchivedFactory(**event, result=None),
    }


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


# --- subscriptions ------------------------------------------------------------------------------------


def test_subscriptions_say_whether_a_living_worker_drains_their_queue(admin_client: Client) -> None:
    WorkerFactory(queues="*: 10; @events: 2")
    WorkerFactory(queues="@silent", beat_at=rows.now() - timedelta(minutes=5))
    QueueStateFactory(queue="@paused", paused_at=rows.now(), paused_by="anna")
    for name in ("@events", "@paused", "@silent"):
        SubscriptionFactory(pattern=f"orders.{name[1:]}", queue=name)
    found = {row["queue"]: row["serving"]["state"] for row in shown(admin_client)["subscriptions"]["rows"]}
    assert found == {"@events": "served", "@paused": "paused", "@silent": "no worker"}


def a_worker_of(release: str, **options: Any) -> Any:
    stored.store(release, migrates=False, **options)
    return WorkerFactory(queues="@events: 2", release=release)


def subscription_states(client: Client) -> dict[str, str]:
    return {row["pattern"]: row["serving"]["state"] for row in shown(client)["subscriptions"]["rows"]}


def park_for_code(need: Need, number: int) -> list[int]:
    key = need.key("@events")
    parked_jobs = [
        BlockedExecutionFactory(key=key, waits_for="feature", **rows.event(task=need.name)) for _ in range(number)
    ]
    return [job.pk for job in parked_jobs]


def test_a_handler_is_served_only_while_a_running_worker_has_it(admin_client: Client) -> None:
    SubscriptionFactory(pattern="old", handler="keeper")
    SubscriptionFactory(pattern="new", handler="newcomer")
    a_worker_of("old", handler=stored.declared("keeper"))
    new_worker = a_worker_of("new", handler=stored.declared("keeper") | stored.declared("newcomer"))
    assert subscription_states(admin_client) == {"old": "served", "new": "served"}

    new_worker.delete()
    assert subscription_states(admin_client) == {"old": "served", "new": "no worker has the handler"}


def test_a_worker_has_the_aliases_of_its_handlers_and_those_that_only_its_migrate_imports(admin_client: Client) -> None:
    SubscriptionFactory(pattern="renamed", handler="old_name")
    SubscriptionFactory(pattern="lazy", handler=rows.HANDLER)
    stored.migrate("migrate", core="same", handler=stored.declared(rows.HANDLER))
    a_worker_of("worker", core="same", handler=stored.declared("new_name", aliases=["old_name"]))
    assert subscription_states(admin_client) == {"renamed": "served", "lazy": "served"}


def test_a_subscription_counts_and_links_to_the_jobs_that_wait_for_its_handler(
    admin_client: Client, login: Login
) -> None:
    WorkerFactory(queues="@events: 2")
    SubscriptionFactory(handler="newcomer")
    waiting_ids = park_for_code(Need("handler", "newcomer"), 3)
    other_ids = park_for_code(Need("handler", "newcomer-too"), 1)
    BlockedExecutionFactory(key=Need("task", rows.TASK).key("default"), waits_for="feature")

    context = shown(admin_client)
    (row,) = context["subscriptions"]["rows"]
    assert row["serving"]["state"] == "waiting for new code"
    assert row["waiting"].startswith("3 ")
    assert sorted(listed_ids(admin_client, row["waiting_url"])) == waiting_ids
    assert "Cancel all" in admin_client.get(row["waiting_url"]).text
    (card,) = [card for card in context["cards"] if card["label"] == "waiting for new code"]
    assert card["number"] == "4"
    assert sorted(listed_ids(admin_client, card["url"])) == waiting_ids + other_ids

    (row,) = shown(login("view_subscription"))["subscriptions"]["rows"]
    assert row["waiting_url"] == ""


def test_jobs_that_wait_for_a_new_pattern_leave_the_handlers_other_patterns_served(admin_client: Client) -> None:
    WorkerFactory(queues="@events: 2")
    SubscriptionFactory(pattern="orders.*")
    SubscriptionFactory(pattern="refunds.*")
    park_for_code(Need("handler", rows.HANDLER, "refunds.paid"), 1)
    assert subscription_states(admin_client) == {"orders.*": "served", "refunds.*": "waiting for new code"}


def test_the_index_names_queues_with_handlers_that_nobody_serves(admin_client: Client) -> None:
    SubscriptionFactory(pattern="orders.paid", queue="@mail")
    SubscriptionFactory(pattern="orders.#", queue="@events")
    index = reverse("admin:app_list", args=["pgbus"])

    def unserved() -> list[str]:
        warnings = admin_client.get(index).context["warnings"]
        return [one["subject"] for one in warnings if one["code"] == "unserved_subscriptions"]

    assert unserved() == [], "that no worker runs is said already"
    WorkerFactory(queues="@events: 5")
    assert unserved() == ["@mail"]
    WorkerFactory(queues="*, @*: 5")
    assert unserved() == []


def test_unbinding_is_confirmed_carried_out_and_logged(admin_client: Client) -> None:
    SubscriptionFactory(pattern="orders.*")
    SubscriptionFactory(pattern="orders.#")
    url = shown(admin_client)["subscriptions"]["rows"][0]["unbind_url"]
    asked = open_confirmation(admin_client, url)
    told_before = unescape(asked.content.decode())
    assert "Unbind tests.admin.handlers.audit from orders.#?" in told_before
    assert asked.context["warning"] in told_before
    assert Subscription.objects.count() == 2, "GET changes nothing"
    assert outcomes(post_confirmation(admin_client, url, asked)) == [("success", None)]
    assert [row.pattern for row in Subscription.objects.all()] == ["orders.*"]
    assert [(model, text) for model, _, text in logged()] == [("subscription", "Unbound from orders.#.")]
    again = admin_client.post(url, {"post": "yes"}, follow=True)
    assert told(again) == [UNBIND.not_found_message]
    assert len(logged()) == 1


def test_unbinding_a_handler_that_no_code_has_says_what_becomes_of_its_jobs(admin_client: Client, capsys: Any) -> None:
    def warning(handler: str) -> str:
        url = reverse("admin:pgbus_subscription_unbind", query={"handler": handler, "pattern": "#"})
        return str(open_confirmation(admin_client, url).context["warning"])

    for handler in (rows.HANDLER, rows.GONE_HANDLER):
        SubscriptionFactory(pattern="#", handler=handler)
    assert "dead letters" not in warning(rows.HANDLER)
    assert "dead letters" in warning(rows.GONE_HANDLER)

    worker = WorkerFactory()  # It has recorded no release, so it may have any handler.
    assert "dead letters" not in warning(rows.GONE_HANDLER)
    worker.delete()
    call_command("pgbus_subscriptions", "--unbind", rows.GONE_HANDLER)
    assert f"pgbus cancel --task {rows.GONE_HANDLER}" in capsys.readouterr().err


def test_unbinding_one_pattern_of_a_removed_handler_names_those_that_stay(admin_client: Client, capsys: Any) -> None:
    for pattern in ("a.*", "b.*", "c.*"):
        SubscriptionFactory(pattern=pattern, handler=rows.GONE_HANDLER)
    SubscriptionFactory(pattern="other.*")
    call_command("pgbus_subscriptions", "--unbind", rows.GONE_HANDLER, "--pattern", "a.*")
    assert "stays subscribed to “b.*”, “c.*”, so" in capsys.readouterr().err

    url = shown(admin_client, q="b.*")["subscriptions"]["rows"][0]["unbind_url"]
    assert "stays subscribed to “c.*”, so" in open_confirmation(admin_client, url).context["warning"]
    done = admin_client.post(url, {"post": "yes"}, follow=True)
    assert "stays subscribed to “c.*”." in told(done)[0]
    assert done.context["search"] == "b.*"

    url = shown(admin_client, q="c.*")["subscriptions"]["rows"][0]["unbind_url"]
    assert "create no jobs" in open_confirmation(admin_client, url).context["warning"]


def test_an_invalid_handler_is_reported_as_not_subscribed(admin_client: Client) -> None:
    for handler in ("", "no.such", "a\x00b"):
        path = reverse("admin:pgbus_subscription_unbind", query={"handler": handler, "pattern": "#"})
        response = admin_client.get(path, follow=True)
        assert told(response) == [UNBIND.not_found_message]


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
    for text in ("orders.paid", str(job.event_id), RECEIPT, '"order_id": 1043', '"sku": "LP-17"', "abc-1", MASK):
        assert text in said
    for text in (SECRET, "field-arguments", "field-result_text", "cannot be imported here"):
        assert text not in said


@pytest.mark.parametrize("task", [rows.GONE_HANDLER, rows.TASK, "", "tests.admin.exits.on_import"])
def test_every_value_is_masked_for_a_missing_handler(task: str, admin_client: Client) -> None:
    headers = {"correlation_id": "abc-1", "tenant": SECRET}
    job = MessageFactory(**rows.event({"token": SECRET, "lines": [SECRET, {"cents": 1999}]}, headers, task=task))
    said = page(admin_client, job)
    assert "cannot be imported here" in said
    assert "its values are hidden" in said
    assert f"<pre>{MASK}</pre>" in said
    for text in (SECRET, "1999", "cents", "abc-1"):
        assert text not in said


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


# --- the command --------------------------------------------------------------------------------------


def test_the_command_lists_removes_and_declares(capsys: pytest.CaptureFixture[str]) -> None:
    def called(*arguments: str) -> str:
        call_command("pgbus_subscriptions", *arguments)
        return capsys.readouterr().out

    assert called() == "No handler is subscribed.\n"
    SubscriptionFactory(pattern="orders.#")
    SubscriptionFactory(pattern="orders.*", queue="@other")
    SubscriptionFactory(pattern="orders.#", handler=rows.GONE_HANDLER)
    _, gone, first, second = called().splitlines()
    assert gone.split()[:3] == ["orders.#", rows.GONE_HANDLER, "@events"]
    assert gone.endswith("not in this code")
    assert first.split()[:3] == ["orders.#", rows.HANDLER, "@events"]
    assert "not in this code" not in first
    assert second.split()[:3] == ["orders.*", rows.HANDLER, "@other"]
    assert called("--unbind", rows.GONE_HANDLER) == f"{rows.GONE_HANDLER} unbound from orders.#\n"
    again = "The handler is still in the code, so the next worker start or migrate will subscribe it again.\n"
    assert called("--unbind", rows.HANDLER, "--pattern", "orders.*") == f"{rows.HANDLER} unbound from orders.*\n{again}"
    assert called("--unbind", rows.HANDLER) == f"{rows.HANDLER} unbound from orders.#\n{again}"
    with pytest.raises(CommandError, match="is not subscribed"):
        called("--unbind", rows.HANDLER)
    with pytest.raises(CommandError, match="--pattern needs --unbind"):
        called("--pattern", "orders.*")
    assert "subscriptions declared." in called("--declare")
    assert Subscription.objects.filter(handler=ONCE).count() == 1
