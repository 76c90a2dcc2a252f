"""An event is a duplicate only if its id and its topic match."""

from __future__ import annotations

import uuid

import pytest

from django_pgbus import publish, subscribe
from django_pgbus.events import claiming, processed_events, stats, subscriptions
from django_pgbus.events import sql as event_sql
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Archived, ProcessedEvent
from django_pgbus.tasks import tenant_keys
from django_pgbus.testing import deliver_published, published
from tests.events.sample_handlers import claim_event, claim_events, pick_up
from tests.support.queueing import COMMITTED, complete, dead_letter, fail
from tests.support.sessions import sessions
from tests.support.terminal import document

pytestmark = [COMMITTED, pytest.mark.races]

ORDER = uuid.uuid4()
BOOK = f"{__name__}.book"
booked = []


@subscribe("shared.plain.*", idempotent=True)
def book(event):
    booked.append(event.topic.rpartition(".")[2])


@subscribe("shared.transactional.*", idempotent=True, transactional=True)
def book_in_transaction(event):
    booked.append(event.topic.rpartition(".")[2])


@subscribe("shared.async.*", idempotent=True)
async def abook(event):
    booked.append(event.topic.rpartition(".")[2])


@pytest.fixture(autouse=True)
def subscribed():
    booked.clear()
    subscriptions.declare(handler for name, handler in handlers.items() if name.startswith(f"{__name__}."))
    yield
    processed_events.completed.clear()


def send(*endings, kind="plain", event_id=ORDER):
    for ending in endings:
        publish(f"shared.{kind}.{ending}", event_id=event_id)


def deliver(*endings, **options):
    send(*endings, **options)
    deliver_published()


def claimed(ending):
    send(ending)
    return claim_event()


def started(ending):
    job = claimed(ending)
    assert pick_up(job).taken == [job]
    return job


@pytest.mark.parametrize("event_id", [ORDER, "order-42"], ids=["uuid", "text"])
@pytest.mark.parametrize("kind", ["plain", "transactional", "async"])
def test_each_topic_is_handled_once_even_after_its_job_is_deleted(kind, event_id):
    for _ in range(2):
        for ending in ("paid", "refunded", "paid", "closed", "refunded"):
            deliver(ending, kind=kind, event_id=event_id)
            Archived.objects.all().delete()
    assert booked == ["paid", "refunded", "closed"]


def test_each_tenant_handles_each_topic_once(monkeypatch):
    for name in ("acme", "globex") * 2:
        monkeypatch.setattr(tenant_keys, "owner", lambda tenant, name=name: name)
        deliver("paid", "refunded")
    assert booked == ["paid", "refunded"] * 2


def test_the_claims_without_a_tenant_cover_only_their_topics_in_a_tenant(monkeypatch):
    deliver("paid", "refunded")
    monkeypatch.setattr(tenant_keys, "owner", lambda tenant: "acme")
    deliver("paid", "refunded", "closed", "closed")
    assert booked == ["paid", "refunded", "closed"]


@pytest.mark.parametrize("end", [complete, dead_letter])
def test_another_topic_starts_when_the_first_run_has_ended(end):
    send("paid", "refunded", "paid", "refunded")
    paid, refunded, paid_again, refunded_again = jobs = claim_events()
    picked = pick_up(*jobs)
    assert (picked.taken, picked.skipped, picked.contested) == ([paid], [paid_again], [refunded, refunded_again])
    end(paid)
    picked = pick_up(refunded, refunded_again)
    assert (picked.taken, picked.skipped) == ([refunded], [refunded_again])


def test_another_topic_leaves_its_worker_while_the_first_run_is_long(monkeypatch):
    monkeypatch.setattr(claiming, "BRIEF_CLAIM_SECONDS", 0.0)
    paid, refunded = started("paid"), claimed("refunded")
    assert pick_up(refunded).waiting == [refunded]
    complete(paid)
    deliver_published(include_delayed=True)
    assert booked == ["refunded"]


def test_later_topics_run_side_by_side_and_are_retried():
    deliver("paid")
    refunded, closed = started("refunded"), started("closed")
    fail(refunded, delay=0)
    assert complete(closed) == {closed.id}
    deliver_published(include_delayed=True)
    deliver("paid", "refunded", "closed")
    assert booked == ["paid", "refunded"]


def test_one_of_two_workers_gets_a_later_topic():
    deliver("paid")
    first, second = claimed("refunded"), claimed("refunded")
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(pick_up, first).taken == [first]
        assert bob.do(pick_up, second).contested == [second]
        ann.commit()
        assert bob.do(pick_up, second).skipped == [second]


@pytest.mark.parametrize(("has_job", "expected"), [(True, ["paid", "refunded"]), (False, ["paid"])])
def test_a_claim_without_a_topic_has_that_of_its_job_or_else_every_topic(has_job, expected):
    deliver("paid")
    ProcessedEvent.objects.update(topic=None)
    if not has_job:
        Archived.objects.all().delete()
    deliver("paid", "refunded")
    Archived.objects.all().delete()
    deliver("paid", "refunded")
    assert booked == expected


def test_a_worker_that_ignores_topics_finds_the_id_claimed_whichever_topic_succeeds():
    dead_letter(started("paid"))
    deliver("refunded", "closed")
    assert processed_events.find([(ORDER, BOOK)])[ORDER, BOOK].completed


def test_a_later_topic_is_still_refused_once_the_first_claim_is_purged():
    deliver("paid", "refunded")
    ProcessedEvent.objects.filter(handler=BOOK).delete()
    deliver("refunded")
    assert booked == ["paid", "refunded"]


def test_the_claim_of_a_later_topic_is_kept_while_its_duplicate_waits():
    deliver("paid", "refunded")
    send("refunded")
    assert not event_sql.PURGE_CLAIMS.rows(age="0 seconds", after=0, limit=10, renamed=[])


@pytest.mark.parametrize("is_purged", [False, True])
def test_a_selection_runs_each_topic_again_once_and_duplicates_stay_refused(is_purged):
    deliver("paid", "refunded", "paid", "refunded")
    if is_purged:
        ProcessedEvent.objects.all().delete()
    document("rerun", "--task", BOOK, "--since", "1h", "--yes")
    deliver("paid", "refunded")
    assert booked == ["paid", "refunded"] * 2


def test_a_skipped_job_names_the_job_of_its_own_topic():
    deliver("paid", "refunded", "refunded")
    _, handled, skipped = Archived.objects.order_by("id")
    assert processed_events.holder_of(ORDER, skipped.topic, BOOK, "{}") == handled.id


def test_the_test_helpers_and_the_admin_list_each_topic():
    deliver("paid", "refunded", "paid")
    topics = ["shared.plain.paid", "shared.plain.refunded"]
    assert [event.topic for event in published()] == topics
    assert [event.topic for event in stats.recent(["done"], 10)] == topics
