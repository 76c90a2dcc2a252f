"""The threads that run an inbox, against the in-memory broker."""

from __future__ import annotations

import threading

import pytest
from django.core.exceptions import ImproperlyConfigured

from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import state
from django_pgbus.brokers.inbox.loop import SHORT_FETCH_SECONDS, Fetcher
from django_pgbus.brokers.models import ReceivedMessage
from django_pgbus.brokers.transports import BrokerUnavailable, Outgoing, get_transport
from django_pgbus.models import InboxState, Message
from django_pgbus.worker.config import make_plan
from tests.brokers import inbox_tasks as tasks
from tests.brokers.inbox_tasks import SUBJECT, inbox_settings, job
from tests.brokers.inboxes import running, signals_logged
from tests.support.sessions import execute
from tests.support.transports import MEMORY_TRANSPORT
from tests.support.waiting import until

committed = pytest.mark.django_db(transaction=True)


@pytest.fixture(autouse=True)
def broker(settings):
    settings.PGBUS = inbox_settings({"TRANSPORT": MEMORY_TRANSPORT})
    return get_transport()


@pytest.mark.parametrize(("option", "names"), [(None, ("default",)), ("*", ("default",)), ("", ())])
def test_a_worker_runs_all_inboxes_unless_told_otherwise(option, names):
    assert make_plan(queues="mail", inboxes=option).process.inboxes == names


def test_an_unknown_inbox_is_an_error():
    with pytest.raises(ValueError, match="unknown"):
        make_plan(inboxes="unknown")


@committed
def test_the_loop_stores_acknowledges_and_counts(broker):
    for number in range(1200):
        broker.inject(SUBJECT, job(tasks.ship, number), id=str(number % 1100))
    broker.inject(SUBJECT, b"")
    with running() as loop:
        until(lambda: loop.is_empty_since(0))
    totals = InboxState.objects.values_list("accepted", "duplicates", "dead_lettered").get()
    assert (totals, Message.objects.count(), loop.failed) == ((1100, 100, 1), 1100, 1)
    assert broker.status(get_config().inboxes["default"].subscription).unacknowledged == 0


def test_burst_does_not_mistake_a_slow_broker_for_an_empty_one(broker, monkeypatch):
    fetch = broker.fetch

    def slow_fetch(subscription, limit, timeout):
        return fetch(subscription, limit, timeout) if timeout > SHORT_FETCH_SECONDS else []

    monkeypatch.setattr(broker, "fetch", slow_fetch)
    broker.inject(SUBJECT, job(tasks.ship), id="a")
    fetcher = Fetcher(get_config().inboxes["default"], lambda: None, burst=True)
    fetcher.identify(state.KnownInbox("this database", is_new=True))
    fetcher.step()
    assert [message.id for batch in fetcher.fetched for message in batch] == ["a"]


@pytest.mark.parametrize("lost_data", [False, True])
def test_a_failed_acknowledgement_is_repeated_unless_the_broker_has_lost_data(broker, monkeypatch, lost_data):
    broker.inject(SUBJECT, job(tasks.ship), id="a")
    fetcher = Fetcher(get_config().inboxes["default"], lambda: None, burst=True)
    fetcher.identify(state.KnownInbox("this database", is_new=True))
    fetcher.step()
    fetcher.stored.append(fetcher.fetched.popleft())
    with broker.outage(), pytest.raises(BrokerUnavailable) as failure:
        fetcher.step()
    fetcher.on_error(failure.value)
    monkeypatch.setattr(broker, "recover", lambda *args: lost_data)
    fetcher.step()
    assert fetcher.contact.status.unacknowledged == int(lost_data)


@committed
def test_a_broker_outage_is_logged_once_and_recorded(broker, caplog):
    caplog.set_level("INFO", "django_pgbus")
    with running() as loop:
        with broker.outage("No quorum."):
            until(lambda: loop.failed and InboxState.objects.filter(error="No quorum.").exclude(failing_since=None))
            assert (loop.trouble(), loop.drained) == (None, True)
        broker.inject(SUBJECT, job(tasks.ship), id="a")
        until(lambda: Message.objects.exists() and InboxState.objects.filter(error="", failing_since=None))
    assert signals_logged(caplog) == ["broker_lost", "broker_back"]
    assert loop.failed == 0


@committed
def test_an_unavailable_broker_still_fails_a_burst_after_the_shutdown(broker):
    with broker.outage(), running() as loop:
        until(lambda: loop.failed)
        loop.drain()
        until(lambda: all(fetcher._has_acknowledged_last_batch for fetcher in loop._fetchers))
    assert loop.failed == 1


@committed
def test_the_loop_reconnects_to_the_database(broker):
    with running():
        until(InboxState.objects.exists)
        execute(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
            "WHERE application_name = 'pgbus inbox' AND datname = current_database()"
        )
        broker.inject(SUBJECT, job(tasks.ship), id="a")
        until(Message.objects.exists)


@committed
def test_an_idle_inbox_saves_its_state_once(broker, monkeypatch):
    saves, fetches, fetch = [], [], broker.fetch
    monkeypatch.setattr(state, "save", lambda *args: saves.append(args))
    monkeypatch.setattr(broker, "fetch", lambda *args: fetches.append(args) or fetch(*args))
    with running() as loop:
        until(lambda: loop.wake() or (saves and len(fetches) > 3))
    assert len(saves) == 1


@committed
@pytest.mark.parametrize("subscribed", [True, False])
def test_messages_that_expired_unread_are_reported(broker, caplog, subscribed):
    if subscribed:
        broker.status(get_config().inboxes["default"].subscription)
    broker.inject(SUBJECT, job(tasks.ship), id="a")
    broker.advance(broker.config.max_age)
    with running():
        until(InboxState.objects.filter(dropped=1).exists)
    with running() as loop:
        until(lambda: loop.is_empty_since(0))
    assert signals_logged(caplog) == ["messages_dropped"]


@committed
def test_expired_messages_are_reported_once_if_the_state_is_saved_during_the_first_fetch(broker, caplog, monkeypatch):
    fetch = broker.fetch
    saved = threading.Event()

    def fetch_after_a_save(*args):
        until(saved.is_set)
        return fetch(*args)

    monkeypatch.setattr(broker, "fetch", fetch_after_a_save)
    broker.inject(SUBJECT, job(tasks.ship), id="a")
    broker.advance(broker.config.max_age)
    with running() as loop:
        until(lambda: loop.wake() or InboxState.objects.filter(dropped=1).exists())
        saved.set()
    with running() as loop:
        until(lambda: loop.is_empty_since(0))
    assert signals_logged(caplog) == ["messages_dropped"]


def send(id):
    subject = get_config().inboxes["default"].subscription.subject.replace(">", "jobs.0")
    get_transport().send([Outgoing(id, subject, job(tasks.ship))])


@committed
def test_a_first_start_after_nats_has_deleted_messages_is_reported(settings, nats_broker, nats_server):
    settings.PGBUS = inbox_settings(nats_broker)
    send("a")
    nats_server.request(f"$JS.API.STREAM.PURGE.{nats_broker['STREAM']}", timeout=30)
    with running():
        until(InboxState.objects.filter(dropped=1).exists)


@committed
def test_a_second_database_with_the_same_origin_reads_nothing_until_it_takes_over(settings, nats_broker, caplog):
    settings.PGBUS = inbox_settings(nats_broker)
    subscription = get_config().inboxes["default"].subscription
    for id in "ab":  # A restart keeps the identity.
        send(id)
        with running():
            until(ReceivedMessage.objects.filter(message_id=id).exists)
    first = state.identify("default").identity
    InboxState.objects.all().delete()
    ReceivedMessage.objects.all().delete()

    send("c")
    with running():
        until(InboxState.objects.exclude(error="").exists)
        assert get_transport().status(subscription).pending == 1
        state.take_over()
        until(lambda: ReceivedMessage.objects.exists() and InboxState.objects.filter(error=""))
    assert list(ReceivedMessage.objects.values_list("message_id", flat=True)) == ["c"]
    assert "broker_lost" in signals_logged(caplog)
    assert not get_transport().claim(subscription, first)


@committed
def test_deleting_the_consumer_after_a_change_of_subject_delivers_skipped_messages(settings, nats_broker, nats_server):
    settings.PGBUS = wide = inbox_settings(nats_broker)
    subscription = get_config().inboxes["default"].subscription
    narrow = subscription.subject.replace(">", "narrow")
    send("skipped")
    get_transport().send([Outgoing("read", narrow, job(tasks.ship))])
    settings.PGBUS = wide | {"INBOXES": {"default": wide["INBOXES"]["default"] | {"SUBJECT": narrow}}}
    with running():
        until(Message.objects.exists)
    settings.PGBUS = wide
    nats_server.request(f"$JS.API.CONSUMER.DELETE.{nats_broker['STREAM']}.{subscription.name}", timeout=30)
    with running():
        until(InboxState.objects.filter(accepted=2, duplicates=1).exists)
    assert Message.objects.count() == 2


def test_taking_over_an_unknown_inbox_is_an_error():
    with pytest.raises(ImproperlyConfigured):
        state.take_over("unknown")
