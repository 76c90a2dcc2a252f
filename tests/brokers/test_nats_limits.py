"""The transport within the limits of a NATS server, account, stream, consumer and link."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import threading
import time
from types import SimpleNamespace

import pytest

from django_pgbus.brokers.transports import BrokerUnavailable, jetstream, nats_connection
from tests.brokers.clients import Client, ids, retried, until
from tests.brokers.nats_files import wait_until_consumers_are_saved
from tests.support.nats_cluster import HOST, NatsCluster

pytestmark = [pytest.mark.usefixtures("nats_installed")]

ACCOUNT = "accounts {{ shop {{ users: [{{user: shop, password: shop}}]\n{} }} }}\nno_auth_user: shop"


@pytest.fixture
def broker(settings, nats_broker):
    return Client(settings, nats_broker)


def client_of(settings, server, **options):
    return Client(settings, server.broker_settings(**{"PREFIX": "pgbus", "TIMEOUT": 30, **options}))


def create_stream(broker, api, **options):
    name = broker.broker["STREAM"]
    return api("STREAM.CREATE.{stream}", {"name": name, "subjects": [f"{name}.>"], **options})["config"]


def change_consumer(broker, api, **options):
    config = api("CONSUMER.INFO.{stream}.east~default")["config"] | options
    api("CONSUMER.DURABLE.CREATE.{stream}.east~default", {"stream_name": broker.broker["STREAM"], "config": config})


@pytest.mark.parametrize("answer", [b'"seq":0,"duplicate":true', b'"seq":0', b'"seq":null'])
def test_an_answer_without_a_sequence_is_no_acknowledgement(broker, answer):
    reply = SimpleNamespace(headers=None, data=b'{"stream":"pgbus",%s}' % answer)
    with pytest.raises(BrokerUnavailable):
        asyncio.run(jetstream._send_result(None, reply, broker.message("a")))


def test_a_duplicate_of_a_deleted_message_is_no_acknowledgement(broker, api):
    create_stream(broker, api, max_msgs=1)
    broker.send("a", "b")
    assert broker.send("b") == ["duplicate"]
    with pytest.raises(BrokerUnavailable):
        broker.send("a")


def test_a_message_that_never_fits_into_the_stream_is_rejected(broker, api):
    create_stream(broker, api, max_bytes=2000, discard="new")
    assert broker.send(broker.message("large", body=b"x" * 2000), "a") == ["rejected", "stored"]
    with pytest.raises(BrokerUnavailable):  # This one fits once "a" has expired.
        broker.send(broker.message("b", body=b"x" * 1850))


def test_stream_options_that_delete_unread_messages_are_reported(broker, api):
    config = create_stream(broker, api, storage="memory")
    assert (broker.status().is_volatile, broker.status().max_messages_per_subject) == (True, None)
    api("STREAM.UPDATE.{stream}", config | {"max_msgs_per_subject": 3})
    assert broker.status().max_messages_per_subject == 3


def test_the_size_limit_of_the_account_applies(settings):
    with NatsCluster(config=ACCOUNT.format("jetstream: enabled, limits { max_payload: 5000 }")) as server:
        broker = client_of(settings, server, USER="shop", PASSWORD="shop")
        assert broker.send(broker.message("large", body=b"x" * 5000), "a") == ["rejected", "stored"]
        assert broker.status().max_payload == 5000


def test_the_size_limit_may_change_while_connected(settings):
    with NatsCluster(config="max_payload: 5000") as server:
        broker = client_of(settings, server)
        for limit, expected in [(5000, "rejected"), (9000, "stored"), (4000, "rejected")]:
            server.reload(f"max_payload: {limit}")
            assert retried(lambda id=str(limit): broker.send(broker.message(id, body=b"x" * 6000))) == [expected]
        assert ids(broker.fetch(1)) == ["9000"]


def test_an_inbox_reads_within_limits_of_the_server_that_are_lowered(settings):
    with NatsCluster(jetstream="limits { max_ack_pending: 100, max_request_batch: 4, duplicate_window: 9s }") as server:
        broker = client_of(settings, server)
        broker.send(*"abcdefgh")
        assert ids(broker.poll(timeout=30)) == list("abcd")
        server.jetstream = "limits { max_ack_pending: 50, max_request_batch: 2 }"
        wait_until_consumers_are_saved(server)
        server.restart(0)
        broker.configure(ACK_WAIT=60)  # The consumer is saved again.
        broker.send("i")
        assert 0 < len(retried(lambda: broker.poll(timeout=30))) <= 2


def test_an_inbox_reads_within_the_limit_of_the_account(settings):
    with NatsCluster(config=ACCOUNT.format("jetstream { max_ack_pending: 3 }")) as server:
        broker = client_of(settings, server, USER="shop", PASSWORD="shop")
        broker.send(*"abcd")
        broker.transport.acknowledge(broker.fetch(3))
        assert ids(broker.fetch(1)) == ["d"]


@pytest.mark.parametrize("limit", [{"max_batch": 1}, {"max_bytes": 500}, {"max_expires": 10**8}], ids=str)
def test_an_inbox_follows_a_new_limit_of_its_consumer(broker, api, limit):
    broker.poll()
    change_consumer(broker, api, **limit)
    broker.send("a", broker.message("b", body=b"x" * 1000), "c")
    assert ids(broker.fetch(3)) == ["a", "b", "c"]


def test_changes_to_the_consumer_that_lose_messages_are_reverted(broker, api):
    broker.poll()
    change_consumer(broker, api, headers_only=True, inactive_threshold=10**12)
    assert broker.transport.claim(broker.subscription, "this database")
    assert not api("CONSUMER.INFO.{stream}.east~default")["config"].keys() & {"headers_only", "inactive_threshold"}


@pytest.mark.parametrize("may_read_messages", [True, False])
def test_permissions_for_only_the_basic_calls_suffice(settings, may_read_messages):
    calls = ["STREAM.INFO.pgbus", "STREAM.CREATE.pgbus", "CONSUMER.LIST.pgbus"]
    calls += [f"CONSUMER.{call}.pgbus.east~default" for call in ("INFO", "DURABLE.CREATE", "MSG.NEXT", "DELETE")]
    calls += ["STREAM.MSG.GET.pgbus"] * may_read_messages
    allowed = ["pgbus.east.>", "$JS.ACK.>", *(f"$JS.API.{call}" for call in calls)]
    user = f"{{user: east, password: east, permissions: {{publish: {allowed}, subscribe: '_INBOX.>'}}}}"
    with NatsCluster(config=f"authorization {{ users: [{user}] }}") as server:
        broker = client_of(settings, server, USER="east", PASSWORD="east", TIMEOUT=300)
        assert broker.transport.claim(broker.subscription, "this database")
        broker.send("a")
        broker.transport.acknowledge(fetched := broker.fetch(1))
        assert not broker.transport.recover(broker.subscription, [fetched[0].broker_id])
        assert broker.transport.subscriptions() == [broker.subscription]


@contextlib.contextmanager
def slow_link(port, bytes_per_second):
    """Yield the URL of a port that forwards to `port` at this rate in each direction."""

    def copy(source, target):
        with contextlib.suppress(OSError), source:
            while data := source.recv(8192):
                target.sendall(data)
                time.sleep(len(data) / bytes_per_second)
            target.shutdown(socket.SHUT_RDWR)

    def serve():
        with contextlib.suppress(OSError):
            while True:
                near, far = listener.accept()[0], socket.create_connection((HOST, port))
                for ends in ((near, far), (far, near)):
                    threading.Thread(target=copy, args=ends, daemon=True).start()

    with socket.create_server((HOST, 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"nats://{HOST}:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


def test_a_message_larger_than_a_fetch_is_delivered(broker, monkeypatch):
    monkeypatch.setattr(nats_connection, "FIRST_FETCH_BYTES", 1000)
    broker.send(broker.message("large", body=b"x" * 2000))
    assert ids(broker.poll(timeout=30)) == ["large"]


def test_a_transfer_may_take_longer_than_the_timeout(broker, nats_server):
    sent = [broker.message(id, body=b"x" * 100_000) for id in "abcdefgh"]
    with slow_link(nats_server.ports[0], 300_000) as url:
        broker.configure(SERVERS=[url], TIMEOUT=2, ACK_WAIT=600)
        assert broker.send(*sent) == ["stored"] * 8
        assert ids(broker.poll(timeout=0.5)) == list("abcdefgh")
        assert broker.transport._thread._connection.fetch_bytes < nats_connection.FIRST_FETCH_BYTES


def test_other_traffic_does_not_keep_an_unanswered_send_waiting(broker, api):
    create_stream(broker, api, no_ack=True)
    broker.configure(TIMEOUT=0.5)
    finished = threading.Event()
    other = threading.Thread(target=until, args=[lambda: retried(broker.transport.status) and finished.is_set()])
    other.start()
    with pytest.raises(BrokerUnavailable):
        broker.send("a")
    finished.set()
    other.join()
