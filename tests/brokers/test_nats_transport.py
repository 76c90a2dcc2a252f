"""What only a real NATS server shows: outages, deleted streams, and messages from other producers."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from nats.aio.client import Client as NatsClient

from django_pgbus.brokers.transports import BrokerUnavailable
from tests.brokers.clients import Client, ids, retried, until
from tests.support import nats_cluster as cluster
from tests.support.nats_cluster import HOST, NatsCluster, NatsServerMissing


@pytest.fixture
def broker(settings, nats_broker):
    return Client(settings, nats_broker)


@pytest.fixture
def own_server(nats_installed):
    with NatsCluster() as server:
        yield server


def test_an_existing_stream_is_not_changed_and_its_limits_are_reported(broker, api):
    name = broker.broker["STREAM"]
    api("STREAM.CREATE.{stream}", {"name": name, "subjects": [f"{name}.>"], "max_msgs": 2, "max_msg_size": 200})
    assert broker.status().dropped_unread == 0
    assert broker.send("a", broker.message("large", body=b"x" * 200), "b", "c", "d").count("rejected") == 1
    status = broker.status()
    assert (status.max_age, status.max_messages, status.max_payload, status.dropped_unread) == (None, 2, 200, 2)


def test_expired_messages_of_other_subjects_are_not_counted_as_dropped(broker, api):
    broker.send(*(broker.message(id, "west.jobs") for id in "abc"), "d")
    broker.fetch(1)
    api("STREAM.PURGE.{stream}", {"keep": 1})
    assert broker.status().dropped_unread == 0


def test_a_full_stream_is_an_outage_and_not_the_fault_of_the_message(broker, api):
    name = broker.broker["STREAM"]
    api("STREAM.CREATE.{stream}", {"name": name, "subjects": [f"{name}.>"], "max_msgs": 1, "discard": "new"})
    with pytest.raises(BrokerUnavailable):
        broker.send("a", "b")


def test_a_deleted_stream_is_recreated(broker, api):
    broker.configure(TIMEOUT=0.3, ACK_WAIT=1)  # The server does not answer a fetch from a deleted consumer.
    retried(lambda: broker.send("old"))
    old = retried(lambda: broker.fetch(1))
    api("STREAM.DELETE.{stream}")
    retried(lambda: broker.send("new"))
    new = retried(lambda: broker.fetch(1))
    assert ids(new) == ["new"]
    assert new[0].broker_id != old[0].broker_id


def test_the_consumer_never_gives_up_and_follows_the_settings(broker, api):
    broker.poll()
    broker.configure(ACK_WAIT=7)
    broker.poll()
    config = api("CONSUMER.INFO.{stream}.east~default")["config"]
    assert (config["max_deliver"], config["ack_wait"], config["max_ack_pending"]) == (-1, 7 * 10**9, 50_000)
    assert not config.get("inactive_threshold")


def test_malformed_messages_of_other_producers_are_delivered(broker, nats_server):
    subject = broker.message("").subject
    broker.status()
    headers = [b"", b"NATS/1.0", b"NATS/1.0 408 \xff\r\n\r\n", b"NATS/1.0\r\nStatus: 404\r\n\r\n", b"\xff" * 20]
    for each in headers:
        assert "seq" in nats_server.request(subject, b"x", headers=each, timeout=30)
    assert "seq" in nats_server.request(f"{subject}\udcff", b"x", timeout=30)
    broker.send("last")
    assert ids(broker.fetch(7)) == [None] * 6 + ["last"]


def test_a_failed_send_is_not_buffered_and_the_transport_reconnects(settings, own_server):
    broker = Client(settings, own_server.broker_settings(PREFIX="pgbus", TIMEOUT=30))
    broker.send("before")
    own_server.kill(0)
    for _ in range(70):  # nats-py's own reconnection would stop after 60 attempts.
        with pytest.raises(BrokerUnavailable):
            broker.send("during")
    own_server.restart(0)
    assert broker.send("after") == ["stored"]
    assert ids(broker.fetch(2)) == ["before", "after"]


def test_calls_to_a_frozen_server_end(settings, own_server):
    broker = Client(settings, own_server.broker_settings(PREFIX="pgbus", TIMEOUT=0.2))
    retried(broker.poll)
    server = own_server.processes[0]
    server.send_signal(signal.SIGSTOP)
    os.waitpid(server.pid, os.WUNTRACED)
    large = [broker.message(str(number), body=b"x" * 1_000_000) for number in range(20)]
    for call in (lambda: broker.send(*large), broker.poll):
        with pytest.raises(BrokerUnavailable):
            call()
    server.send_signal(signal.SIGCONT)
    assert retried(broker.status).messages < len(large)


def test_a_fetch_returns_its_messages_if_the_server_sends_no_final_status(broker, monkeypatch):
    publish = NatsClient.publish

    async def publish_without_expiry(self, subject, payload=b"", **options):
        if ".CONSUMER.MSG.NEXT." in subject:
            payload = b'{"batch": 10}'
        await publish(self, subject, payload, **options)

    monkeypatch.setattr(NatsClient, "publish", publish_without_expiry)
    broker.configure(TIMEOUT=300)  # longer than the test may take
    broker.send("a")
    assert ids(broker.poll()) == ["a"]


def test_a_server_that_is_down_is_skipped(broker, nats_server):
    with socket.socket() as closed:
        closed.bind((HOST, 0))
        broker.configure(SERVERS=[f"nats://{HOST}:{closed.getsockname()[1]}", *nats_server.urls])
        for id in "abcdef":  # Each new connection starts with a random server.
            assert broker.send(id) == ["stored"]
            broker.transport.close()


def test_close_ends_a_waiting_fetch_and_the_thread(broker, api):
    broker.status()
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(broker.poll, timeout=100)
        until(lambda: api("CONSUMER.INFO.{stream}.east~default")["num_waiting"])
        broker.transport.close()
        assert isinstance(waiting.exception(), BrokerUnavailable)
    until(lambda: "pgbus-broker-default" not in [thread.name for thread in threading.enumerate()])


def test_a_missing_nats_server_is_reported(monkeypatch):
    monkeypatch.setattr(cluster.shutil, "which", lambda *args, **kwargs: None)
    with pytest.raises(NatsServerMissing):
        NatsCluster()


@pytest.mark.processes
def test_the_servers_die_with_their_parent(nats_installed, tmp_path):
    code = (
        "import sys; from tests.support.nats_cluster import NatsCluster; "
        "cluster = NatsCluster(1, sys.argv[1]).start(); print(cluster.ports[0], flush=True); input()"
    )
    command, root = [sys.executable, "-c", code, tmp_path], Path(__file__).parents[2]
    with subprocess.Popen(command, cwd=root, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
        with socket.create_connection((HOST, int(parent.stdout.readline())), 60) as client:
            assert client.recv(4) == b"INFO"
            parent.kill()
            with contextlib.suppress(ConnectionResetError):
                while data := client.recv(4096):
                    assert b"-ERR" not in data  # The server itself closes a silent connection with an error.
