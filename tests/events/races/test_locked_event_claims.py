"""While another transaction locks an event claim, the worker continues, and the copy is neither lost nor run."""

from __future__ import annotations

import time
import uuid

import pytest

from django_pgbus import publish, signals, subscribe
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.events.sweeps import purge_orphaned
from django_pgbus.models import Message, ProcessedEvent
from django_pgbus.storage.queues import leases
from django_pgbus.tasks import lifecycle
from tests.events.sample_handlers import ONCE, claim_events, pick_up, picked_up, publish_once
from tests.storage.jobs import noop
from tests.support.queueing import COMMITTED, LEASE, complete, holding, state
from tests.support.running import a_worker
from tests.support.sessions import execute, sessions
from tests.support.waiting import until

pytestmark = [COMMITTED, pytest.mark.races]

ran = []
at_once: list[int] = []
_now: list[int] = []


@subscribe("contested.a", idempotent=True, queue_name="contested_a")
def first(event):
    ran.append("first")


@subscribe("contested.b", idempotent=True, queue_name="contested_b")
def second(event):
    ran.append("second")


@subscribe("contested.slow", idempotent=True, queue_name="contested_slow")
def slow(event):
    _now.append(1)
    at_once.append(len(_now))
    time.sleep(0.1)
    _now.pop()
    ran.append("slow")


@pytest.fixture(autouse=True)
def mine():
    for seen in (ran, at_once, _now):
        seen.clear()
    subscriptions.declare(handler for path, handler in handlers.items() if path.startswith(f"{__name__}."))
    yield
    subscriptions.unbind(f"{__name__}.first")


def held_by(person, event, handler):
    """Let the transaction of a person have the claim."""
    person.sql(
        "INSERT INTO pgbus_processed_events (event_id, handler, message_id, delivery, leased_until) "
        "VALUES (%s, %s, 0, 1, now())",
        event,
        handler,
    )


def publish_held(person, topic, handler):
    event = uuid.uuid4()
    held_by(person, event, f"{__name__}.{handler}")
    publish(topic, event_id=event)


def test_a_session_lost_while_retrying_one_locked_claim_loses_no_other_job():
    with sessions() as person:
        person.open()
        publish_held(person, "contested.a", "first")
        publish_held(person, "contested.b", "second")
        with a_worker("@contested_a: 1; @contested_b: 1") as worker:
            until(lambda: len(worker.process._consumer._intake._contended) == 2)
            until(
                lambda: execute(
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'pgbus consumer' "
                    "AND wait_event_type = 'Lock' AND datname = current_database()"
                )
            )
            person.roll_back()
            until(lambda: sorted(ran) == ["first", "second"])


def test_suspects_with_locked_claims_run_one_at_a_time():
    with sessions() as person:
        person.open()
        for _ in range(3):
            publish_held(person, "contested.slow", "slow")
        execute("UPDATE pgbus_messages SET suspect = true")
        execute("INSERT INTO pgbus_levels (queue, priority, suspect) VALUES ('@contested_slow', 0, true)")
        with a_worker("@contested_slow") as worker:
            until(lambda: worker.process._consumer._intake._contended)
            person.roll_back()
            until(lambda: len(ran) == 3)
    assert at_once == [1, 1, 1]


def test_a_job_with_a_locked_claim_is_requeued_when_its_queue_is_paused():
    with sessions() as person:
        person.open()
        publish_held(person, "contested.a", "first")
        with a_worker("@contested_a") as worker:
            until(lambda: worker.process._consumer._intake._contended)
            lifecycle.pause_queue("@contested_a")
            until(lambda: Message.objects.get().leased_until is None)
            person.roll_back()
            assert not worker.process._consumer._intake._contended
    assert (ran, Message.objects.get().attempts) == ([], 0)


def test_a_job_with_a_locked_claim_reserves_capacity():
    with sessions() as person:
        person.open()
        for _ in range(6):
            publish_held(person, "contested.a", "first")
        with a_worker("@contested_a: 2") as worker:
            until(lambda: len(worker.process._consumer._intake._contended) == 2)
            assert Message.objects.filter(leased_until__isnull=False).count() == 2
            person.roll_back()
            until(lambda: len(ran) == 6)


def test_acquired_jobs_are_requeued_when_a_receiver_exits():
    def exits(**kwargs):
        raise SystemExit(3)

    event = publish_once()
    publish_once(event)
    signals.event_skipped.connect(exits)
    try:
        with a_worker("@events"):
            until(lambda: not Message.objects.exists())
    finally:
        signals.event_skipped.disconnect(exits)
    assert ProcessedEvent.objects.get().completed_at


# --- subscriptions that somebody has locked -----------------------------------------------------------


def test_a_worker_that_cannot_store_subscriptions_runs_and_retries(monkeypatch):
    monkeypatch.setattr("django_pgbus.events.subscriptions.DECLARE_RETRY_SECONDS", 0.3)
    execute("UPDATE pgbus_subscriptions SET declared_at = declared_at - interval '1 hour'")
    with sessions() as person:
        person.open()
        person.sql("UPDATE pgbus_subscriptions SET priority = priority")
        id = int(noop.enqueue().id)
        with a_worker("*"):
            until(lambda: state(id) == "succeeded")
            person.roll_back()
            until(
                lambda: (
                    not execute(
                        "SELECT 1 FROM pgbus_subscriptions WHERE declared_at < statement_timestamp() - interval '1 minute' "
                        "AND handler LIKE %s",
                        [f"{__name__}.%"],
                    )
                )
            )


# --- claims that are damaged, or cannot be stamped ----------------------------------------------------


def test_a_renewed_job_is_confirmed_even_if_its_claim_could_not_be_renewed(monkeypatch):
    delivery = picked_up(uuid.uuid4())
    before = delivery.confirmed_at

    def fails(deliveries):
        raise RuntimeError("the table of the claims is locked")

    monkeypatch.setattr("django_pgbus.events.hooks.on_renewed", fails)
    with pytest.raises(RuntimeError):
        leases.renew(holding(delivery), LEASE)
    assert delivery.confirmed_at > before


@pytest.mark.parametrize("constraints", ["{}", '{"idempotent": false}', '"yes"', '{"new": 1}'])
def test_a_copy_not_marked_as_idempotent_claims_and_completes_nothing(constraints):
    event = publish_once()
    publish_once(event)
    execute("UPDATE pgbus_messages SET constraints = %s::json", [constraints])
    deliveries = claim_events()
    assert pick_up(*deliveries).taken == deliveries
    assert complete(*deliveries) == {delivery.id for delivery in deliveries}
    assert not ProcessedEvent.objects.exists()


def test_a_pending_claim_without_a_lease_counts_as_expired():
    event = publish_once()
    execute(
        "INSERT INTO pgbus_processed_events (event_id, handler, message_id, delivery) VALUES (%s, %s, 0, 1)",
        [event, ONCE],
    )
    (delivery,) = claim_events()
    assert pick_up(delivery).taken == [delivery]
    execute("DELETE FROM pgbus_messages")
    execute("UPDATE pgbus_processed_events SET leased_until = NULL")
    assert purge_orphaned() == 1
