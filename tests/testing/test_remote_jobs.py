"""The helpers for remote jobs, relays and inboxes work inside a test's transaction, without a broker."""

from __future__ import annotations

import json
import uuid

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.db import transaction
from django.test import TestCase, override_settings

from django_pgbus import Stream, relay, remote, task, testing
from django_pgbus.brokers.transports import get_transport, reset_transports
from django_pgbus.brokers.transports.memory import MemoryTransport
from django_pgbus.exceptions import MessageRefused
from django_pgbus.models import DeadLetter
from tests.support.ranges import empty_registries

pytestmark = pytest.mark.django_db


@task(sensitive=["card"])
def ship(order, card=None):
    return str(order)


@task
def unlisted():
    pass


BROKER = {"SERVERS": ["nats://127.0.0.1:1"]}  # No test in this module connects to it.
SETTINGS = {
    "ORIGIN": "shop",
    "BROKERS": {"default": BROKER},
    "REMOTES": {"east": {"DATABASES": ["east"]}, "west": {"DATABASES": ["west"]}},
    "INBOXES": {"default": {"TASKS": [ship.module_path], "TOPICS": ["relayed.booked"]}},
}


@pytest.fixture(autouse=True)
def brokers(db):
    with empty_registries(), override_settings(PGBUS=SETTINGS):
        testing.declare_remotes()
        yield
    reset_transports()


def test_remote_jobs_are_listed_until_they_are_sent(pgbus_enqueued_remotely):
    assert pgbus_enqueued_remotely() == []
    order = uuid.uuid4()
    sent = remote(ship, to="east").enqueue(order, card="4111")
    remote("elsewhere.tasks.pack", to="west").enqueue((1, 2))

    (job,) = testing.assert_enqueued_remotely(ship, args=[order], kwargs={"card": "4111"}, database="east", count=1)
    assert job.shard == sent.shard
    testing.assert_enqueued_remotely(ship, args=[order, "4111"])
    with pytest.warns(UserWarning, match="ignoring"):
        testing.assert_enqueued_remotely(ship, args=[])
    testing.assert_enqueued_remotely("elsewhere.tasks.pack", args=[(1, 2)])
    assert pgbus_enqueued_remotely(ship) == [job]
    testing.assert_not_enqueued(ship)

    assert len(testing.run_relays()) == 2
    assert pgbus_enqueued_remotely() == []


@pytest.mark.parametrize("filters", [{"args": [2]}, {"args": [1], "kwargs": {}}, {"database": "west"}, {"count": 2}])
def test_a_filter_that_does_not_match_fails_without_showing_secrets(filters):
    remote(ship, to="east").enqueue(1, card="4111")
    with pytest.raises(AssertionError) as raised:
        testing.assert_enqueued_remotely(ship, **filters)
    assert "4111" not in f"{raised.value} {testing.enqueued_remotely()}"


def test_a_rolled_back_job_is_not_listed_or_delivered(pgbus_deliver_relayed):
    with transaction.atomic():
        remote(ship, to="east").enqueue(1)
        with pytest.raises(AssertionError):
            testing.assert_not_enqueued_remotely(ship)
        transaction.set_rollback(True)
    testing.assert_not_enqueued_remotely(ship)
    assert pgbus_deliver_relayed() == 0


def test_only_new_messages_for_the_database_are_delivered():
    remote(ship, to="east").enqueue("earlier")
    testing.run_relays()
    remote(ship, to="east").enqueue("east")
    remote(ship, to="west").enqueue("west")
    assert testing.deliver_relayed(database="east") == 1
    assert [result.return_value for result in testing.run_enqueued()] == ["east"]


def test_a_refused_message_raises_after_the_others_are_delivered():
    remote(unlisted, to="east").enqueue()
    remote(ship, to="east").enqueue(1)
    with pytest.raises(MessageRefused):
        testing.deliver_relayed()
    testing.assert_enqueued(ship, count=1)
    testing.receive_message(b"not JSON", raise_failures=False)
    assert DeadLetter.objects.count() == 2


def test_a_relayed_entry_arrives_as_an_event():
    ledger = Stream("relayed-ledger")
    ledger.ensure()
    relay(ledger, to="east", topic="relayed.booked")
    ledger.append({"cents": 1})
    (message,) = testing.run_relays()
    assert json.loads(message.body) == {"topic": "relayed.booked", "payload": {"cents": 1}}
    ledger.append({"cents": 2})
    with testing.subscribed("relayed.#"):
        assert testing.deliver_relayed() == 1
        testing.assert_published("relayed.booked", {"cents": 2}, count=1)


def test_a_message_with_a_known_id_is_dropped():
    for id in ("one", "one", None, None):
        testing.receive_message({"task": ship.module_path, "args": [1]}, id=id)
    testing.assert_enqueued(ship, count=3)


def test_jobs_wait_during_an_outage_and_arrive_after_it():
    remote(ship, to="east").enqueue(1)
    with get_transport().outage():
        assert testing.deliver_relayed() == 0
    testing.assert_enqueued_remotely(ship, count=1)
    assert testing.deliver_relayed() == 1


def test_the_helpers_never_use_a_real_broker():
    assert isinstance(get_transport(), MemoryTransport)
    with override_settings(PGBUS={**SETTINGS, "BROKERS": {"default": {**BROKER, "USE_IN_TESTS": True}}}):
        with pytest.raises(ImproperlyConfigured):
            testing.run_relays()


def test_an_unknown_inbox_is_reported_before_anything_is_sent():
    remote(ship, to="east").enqueue(1)
    with pytest.raises(ImproperlyConfigured):
        testing.deliver_relayed("other")
    testing.assert_enqueued_remotely(ship)


class InTestCase(testing.PgbusTestMixin, TestCase):
    def test_the_mixin_offers_the_helpers(self):
        remote(ship, to="east").enqueue(1)
        self.assertEnqueuedRemotely(ship)
        self.deliver_relayed()
        self.assertNotEnqueuedRemotely(ship)
        self.assertEnqueued(ship, args=[1], count=1)

    async def test_the_async_helpers_work(self):
        await remote(ship, to="east").aenqueue(1)
        assert await testing.aassert_enqueued_remotely(ship) == await testing.aenqueued_remotely()
        assert await testing.adeliver_relayed() == 1
        await testing.aassert_not_enqueued_remotely(ship)
        await testing.areceive_message({"task": ship.module_path, "args": [2]})
        assert await testing.arun_relays() == []
        await testing.aassert_enqueued(ship, count=2)
