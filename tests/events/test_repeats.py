"""Every handler skips an exact repeat of an event whose id the publisher gave."""

from __future__ import annotations

import uuid
from contextlib import contextmanager
from datetime import date, timedelta
from unittest import mock

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from django_pgbus import GiveUp, limits_concurrency, publish, publish_many, subscribe
from django_pgbus.events import processed_events, stats, subscriptions, sweeps
from django_pgbus.events.digests import digest_of
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Archived, DeadLetter, Message, ProcessedEvent, Slot
from django_pgbus.operations.reporting.job.view import JobView
from django_pgbus.runtime.execution.aborting import excludes_others
from django_pgbus.storage.jobs import stats as job_stats
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.tasks.middleware import TenantAware
from django_pgbus.testing import deliver_published, published
from tests.events.examples import run, run_all, seen, take
from tests.support.running import run_burst
from tests.support.terminal import pgbus

pytestmark = pytest.mark.django_db

ERRORS: list[BaseException] = []  # The next runs raise these.


def handle(event):
    if ERRORS:
        raise ERRORS.pop(0)
    seen.append(event.payload)


@subscribe("repeats.sync", "repeats.other", backoff=60)
def sync(event):
    handle(event)


@subscribe("repeats.async", backoff=60)
async def asynchronous(event):
    handle(event)


@subscribe("repeats.transactional", transactional=True, backoff=60)
def transactional(event):
    handle(event)


@limits_concurrency(to=1)
@subscribe("repeats.limited", backoff=60)
def limited(event):
    handle(event)


@subscribe("repeats.idempotent", idempotent=True, backoff=60)
def idempotent(event):
    handle(event)


class Tenant(TenantAware):
    name = "tenant"
    selected = None

    def capture(self):
        return Tenant.selected

    @contextmanager
    def wrap(self, context, job):
        yield


PLAIN = ["repeats.sync", "repeats.async", "repeats.transactional", "repeats.limited"]
ALL = [*PLAIN, "repeats.idempotent"]
DAY = date(2025, 1, 31)


@pytest.fixture(autouse=True)
def _declared(nobody_subscribed):
    ERRORS.clear()
    subscriptions.declare(handler for path, handler in handlers.items() if path.startswith(f"{__name__}."))


def deliver(include_delayed=True):
    deliver_published(include_delayed=include_delayed, raise_failures=False)


def outcomes():
    return list(Archived.objects.order_by("id").values_list("outcome", flat=True))


@pytest.mark.parametrize("topic", ALL)
@pytest.mark.parametrize(
    "repeat",
    [
        lambda topic: publish(topic, "paid", event_id="a"),
        lambda topic: publish(topic, "paid", event_id="a", headers={"try": 2}, correlation_id="other", priority=5),
        lambda topic: publish(topic, "paid", event_id="a", delay=60),
        lambda topic: publish_many([(topic, "paid")] * 2, event_ids=["a", "a"]),
    ],
    ids=["same", "headers", "delayed", "many"],
)
def test_an_exact_repeat_is_skipped(topic, repeat):
    publish(topic, "paid", event_id="a")
    repeat(topic)
    deliver()
    repeat(topic)
    deliver()
    assert seen == ["paid"]
    assert set(outcomes()) == {"succeeded", "skipped"}
    assert not Slot.objects.exists()


@pytest.mark.django_db(transaction=True)
def test_a_worker_skips_repeats_and_handles_each_change():
    for topic in PLAIN:
        publish_many([(topic, f"{topic} {state}") for state in ("paid", "shipped") * 2], event_ids=["a"] * 4)
    run_burst("@events", threads=3)
    assert sorted(seen) == sorted(f"{topic} {state}" for topic in PLAIN for state in ("paid", "shipped"))
    assert not ProcessedEvent.objects.filter(completed_at=None).exists()


@pytest.mark.parametrize("topic", ALL)
def test_only_an_idempotent_handler_skips_another_payload(topic):
    for state in ("paid", "shipped"):
        publish(topic, state, event_id="order-42")
        deliver()
    assert seen == (["paid", "shipped"] if topic in PLAIN else ["paid"])


@pytest.mark.parametrize(
    ("first", "second", "runs"),
    [
        ({"a": 1, "b": {"c": 2, "d": 3}}, {"b": {"d": 3, "c": 2}, "a": 1}, 1),
        ({"a": DAY, "b": DAY, 1: 1, DAY: 2}, {DAY: 2, 1: 1, "b": DAY, "a": DAY}, 1),
        (None, None, 1),
        ([1, 2], [2, 1], 2),
        (DAY, DAY.isoformat(), 2),
        ({1: 1}, {"1": 1}, 2),
        (1, True, 2),
    ],
)
def test_payloads_are_compared_as_the_handler_receives_them(first, second, runs):
    for payload in (first, second):
        publish("repeats.sync", payload, event_id="a")
    assert len(published()) == runs
    deliver()
    assert len(seen) == runs


def test_the_digest_that_claims_store_does_not_change():
    assert digest_of("orders.paid", '{"payload":{"order":42},"headers":{}}') == "b5573080ced7d797c896a5889199b59c"


def test_another_topic_id_or_no_id_is_no_repeat():
    for topic, id in [("sync", "a"), ("other", "a"), ("sync", "b"), ("sync", None), ("sync", None)]:
        publish(f"repeats.{topic}", "paid", event_id=id)
    deliver()
    assert outcomes() == ["succeeded"] * 5


@pytest.mark.parametrize("topic", ALL)
@pytest.mark.parametrize("id", ["a", uuid.UUID(int=1)])
def test_each_tenant_has_its_own_repeats(settings, topic, id):
    settings.PGBUS = {"MIDDLEWARE": [f"{__name__}.Tenant"]}
    for name in ("acme", "globex") * 2:
        with mock.patch.object(Tenant, "selected", name):
            publish(topic, "paid", event_id=id)
        deliver()
    assert outcomes() == ["succeeded", "succeeded", "skipped", "skipped"]


@pytest.mark.parametrize("topic", ALL)
@pytest.mark.parametrize(("error", "dead_letters"), [(OSError(), 0), (GiveUp(), 1)])
def test_a_repeat_runs_if_the_first_copy_has_failed(topic, error, dead_letters):
    ERRORS.append(error)
    for _ in range(2):
        publish(topic, "paid", event_id="a")
        deliver(include_delayed=False)
    assert seen == ["paid"]
    deliver()
    assert (seen, DeadLetter.objects.count()) == (["paid"], dead_letters)


def test_a_running_copy_holds_up_no_other_change():
    for state in ("paid", "paid", "shipped"):
        publish("repeats.sync", state, event_id="a")
    picked = pick_up(take())
    assert (len(picked.taken), len(picked.skipped)) == (2, 1)
    assert not any(
        map(excludes_others, picked.taken)
    )  # They are neither aborted in an outage nor kept after a failure.
    for delivery in picked.taken:
        run(delivery)
    assert seen == ["paid", "shipped"]


@pytest.mark.parametrize("topic", ALL)
def test_a_rerun_runs_and_repeats_are_still_skipped(topic):
    publish(topic, "paid", event_id="a")
    deliver()
    assert pgbus("rerun", str(Archived.objects.get().id), "--yes").code == 0
    publish(topic, "paid", event_id="a")
    deliver()
    assert outcomes() == ["succeeded", "succeeded", "skipped"]


def test_a_claim_is_purged_once_no_copy_is_left():
    publish("repeats.sync", "paid", event_id="a")
    deliver()
    ProcessedEvent.objects.update(completed_at=timezone.now() - timedelta(days=30))
    publish("repeats.sync", "paid", event_id="a", delay=60)
    assert sweeps.purge_claims() == 0
    deliver()
    assert sweeps.purge_claims() == 1
    processed_events.completed.clear()
    publish("repeats.sync", "paid", event_id="a")
    deliver()
    assert outcomes() == ["succeeded", "skipped", "succeeded"]


def test_operators_see_which_job_handled_a_repeat_but_no_digest():
    publish_many([("repeats.sync", "paid")] * 2, event_ids=["a", "a"])
    deliver()
    handled, skipped = Archived.objects.order_by("id")
    [details] = job_stats.finished_jobs([skipped.id])
    assert JobView(details).handled_by == handled.id
    assert [claim.handler for claim in stats.claims_of(handled.event_id)] == [f"{__name__}.sync"]


def test_a_copy_is_not_marked_as_idempotent_for_workers_that_ignore_the_payload():
    publish("repeats.sync", "paid", event_id="a")
    with connection.cursor() as cursor:
        cursor.execute("SELECT constraints::jsonb - 'event_digest' = '{}' FROM pgbus_messages")
        assert cursor.fetchall() == [(True,)]


def test_an_event_without_an_id_takes_no_claim():
    with CaptureQueriesContext(connection) as queries:
        publish("repeats.sync", "paid")
        publish_many([("repeats.sync", "paid")] * 2)
        assert Message.objects.filter(constraints__isnull=True).count() == 3
        run_all()
    assert len(seen) == 3
    assert not [query for query in queries if "pgbus_processed_events" in query["sql"]]
