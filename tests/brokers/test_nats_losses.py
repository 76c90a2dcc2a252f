"""An inbox notices a NATS server that has lost data, misses no later message, and raises no false alarm."""

from __future__ import annotations

import shutil

import pytest

from django_pgbus.brokers import stats
from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox.loop import Fetcher
from django_pgbus.brokers.inbox.state import KnownInbox
from django_pgbus.brokers.models import InboxState, ReceivedMessage
from django_pgbus.brokers.transports import Outgoing, close_transports, get_transport
from django_pgbus.operations.doctor import brokers as doctor
from django_pgbus.runtime.plugins.findings import Grade
from tests.brokers import inbox_tasks as tasks
from tests.brokers.inbox_tasks import inbox_settings, job
from tests.brokers.inboxes import running, signals_logged
from tests.brokers.nats_files import wait_until_consumers_are_saved
from tests.support.nats_cluster import NatsCluster
from tests.support.waiting import until

pytestmark = [pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


@pytest.fixture
def server(settings, nats_installed):
    with NatsCluster() as server:
        settings.PGBUS = inbox_settings(server.broker_settings(TIMEOUT=30))
        yield server
        close_transports()


def send(ids, to="east"):
    get_transport().send([Outgoing(id, f"pgbus.{to}.jobs.0", job(tasks.ship)) for id in ids])


def subscription():
    return get_config().inboxes["default"].subscription


def run_inbox(expected=""):
    """Run the inbox until it has stored these ids and found the broker empty."""
    with running() as loop:
        until(lambda: ReceivedMessage.objects.filter(message_id__in=list(expected)).count() == len(expected))
        until(lambda: loop.is_empty_since(0))


def restart(server, change=lambda stream_folder: None):
    """Stop the server cleanly, so that only `change` decides what it loses."""
    close_transports()
    wait_until_consumers_are_saved(server)
    server.processes[0].terminate()
    server.processes[0].wait()
    change(server.folder / "node0/jetstream/$G/streams/pgbus")
    server.restart(0)


def cut_power(server, tmp_path, *, kept, lost):
    """Let the inbox read `kept` and `lost`, and take `lost` from the stream but not from the consumer."""
    send(kept)
    run_inbox(kept)
    restart(server, lambda stream: shutil.copytree(stream / "msgs", tmp_path / "msgs"))
    send(lost)
    run_inbox(lost)
    restart(
        server, lambda stream: (shutil.rmtree(stream / "msgs"), shutil.copytree(tmp_path / "msgs", stream / "msgs"))
    )


@pytest.mark.parametrize("later", ["x", "vwxyz"], ids=["still shorter", "longer again"])
def test_messages_after_a_lost_end_of_the_stream_arrive(server, tmp_path, caplog, later):
    cut_power(server, tmp_path, kept="ab", lost="cde")
    send(later)
    run_inbox(later)
    assert stats.inboxes()[0].lost
    assert InboxState.objects.get().duplicates == 0  # The inbox did not start again from the beginning.
    run_inbox()
    assert stats.inboxes()[0].lost
    assert signals_logged(caplog) == ["broker_data_lost"]


def test_a_consumer_ahead_of_its_stream_is_corrected_without_a_record(server, tmp_path):
    cut_power(server, tmp_path, kept="ab", lost="cde")
    InboxState.objects.update(status={})  # no status has been stored yet
    # Newer servers move such a consumer back when they start.
    is_ahead = get_transport().status(subscription()).is_ahead
    assert any(found.grade is Grade.FAIL for found in doctor.check()) == is_ahead
    send("x")
    run_inbox("x")
    assert stats.inboxes()[0].lost == is_ahead


def test_recovering_skips_no_unacknowledged_message_that_survived(server):
    transport = get_transport()
    send("abc")
    transport.acknowledge(transport.fetch(subscription(), 1, 30))
    until(lambda: transport.status(subscription()).acknowledged_floor == 1)
    stored_at = transport.status().last_broker_id.rpartition(":")[2]
    assert transport.recover(subscription(), [f"pgbus:9:{stored_at}"])
    assert [message.id for message in transport.fetch(subscription(), 2, 30)] == ["b", "c"]


@pytest.mark.parametrize("earlier", ["a", ""], ids=["used", "still empty"])
def test_a_recreated_stream_is_reported(server, earlier):
    send(earlier)
    run_inbox(earlier)
    run_inbox()
    send("b")
    restart(server, shutil.rmtree)
    send("xyz")
    run_inbox("xyz")
    assert stats.inboxes()[0].lost


def test_a_running_inbox_notices_a_recreated_stream(server):
    def delete_once_the_inbox_has_failed(stream_folder):
        until(lambda: loop.failed)
        shutil.rmtree(stream_folder)

    send("a")
    with running() as loop:
        until(ReceivedMessage.objects.exists)
        restart(server, delete_once_the_inbox_has_failed)
        until(lambda: stats.inboxes()[0].lost)


def test_a_stream_that_is_recreated_between_two_fetches_is_noticed_with_the_next_status(server, monkeypatch):
    send("a")
    fetcher = Fetcher(get_config().inboxes["default"], lambda: None, burst=True)
    fetcher.identify(KnownInbox("this database", is_new=True))
    monkeypatch.setattr("django_pgbus.brokers.inbox.loop.BUSY_STATUS_SECONDS", 3600)
    fetcher.step()
    restart(server, shutil.rmtree)
    send("xy")
    fetcher.step()  # The transport reconnects without an error.
    assert [message.id for batch in fetcher.fetched for message in batch] == ["a", "x", "y"]
    fetcher.fetched.clear()
    monkeypatch.setattr("django_pgbus.brokers.inbox.loop.BUSY_STATUS_SECONDS", 0)
    fetcher.step()
    assert fetcher.contact.lost_at is not None


def test_a_restart_a_deleted_consumer_and_deleted_messages_of_others_raise_no_alarm(server, caplog):
    send("a")
    run_inbox("a")
    server.request("$JS.API.CONSUMER.DELETE.pgbus.east~default")
    run_inbox()
    restart(server)
    send("bcd", to="west")
    run_inbox()
    server.request("$JS.API.STREAM.PURGE.pgbus")
    assert doctor.REMEDY_FOR_DELETED not in [found.remedy for found in doctor.check()]
    run_inbox()
    assert (stats.inboxes()[0].lost, stats.inboxes()[0].dropped, signals_logged(caplog)) == (False, 0, [])

    send("ef")
    config = server.request("$JS.API.STREAM.INFO.pgbus")["config"]
    server.request("$JS.API.STREAM.UPDATE.pgbus", config | {"max_msgs": 1})
    restart(server)
    run_inbox()
    assert (stats.inboxes()[0].lost, stats.inboxes()[0].dropped) == (False, 1)
