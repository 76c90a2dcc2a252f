"""What every transport must do. Each test runs in memory and against a real NATS server."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from django_pgbus.brokers.transports import BrokerSubscription, BrokerUnavailable, Outgoing
from django_pgbus.brokers.transports.base import MAX_HEADER_BYTES, encode_headers
from tests.brokers.clients import Client, ids, until


@pytest.fixture(params=["memory_broker", "nats_broker"])
def broker(request, settings):
    return Client(settings, request.getfixturevalue(request.param))


def test_a_message_arrives_unchanged(broker):
    sent = broker.message("shop:größe:1", body=b"\x00\xff\r\nPUB x 0\r\n", headers={"tracestate": "a=1, b=2:3"})
    assert broker.send(sent) == ["stored"]
    (got,) = broker.fetch(1)
    assert (got.id, got.subject, got.body, got.headers) == (sent.id, sent.subject, sent.body, sent.headers)


def test_empty_calls_do_nothing(broker):
    broker.transport.acknowledge([])
    assert broker.send() == []
    assert broker.poll() == []


def test_a_repeated_id_is_stored_once(broker):
    assert broker.send("a", "b", "a") == ["stored", "stored", "duplicate"]
    assert broker.send("b", "c") == ["duplicate", "stored"]
    assert broker.status().messages == 3


def test_a_large_batch_keeps_its_order(broker):
    sent = [str(number) for number in range(1100)]
    assert broker.send(*sent) == ["stored"] * 1100
    assert ids(broker.fetch(100) + broker.fetch(1000)) == sent


def test_a_subject_that_nothing_takes_is_not_counted_as_sent(broker):
    with pytest.raises(BrokerUnavailable):
        broker.send(Outgoing("a", "nothing.is.bound", b"{}"))
    assert broker.status().messages == 0
    assert broker.send("a") == ["stored"]


def test_the_size_limit_includes_the_headers(broker):
    empty = broker.message("a", body=b"", headers={"tracestate": "größe"})
    room = broker.status().max_payload - len(encode_headers(empty))
    fits, too_large = replace(empty, body=b"x" * room), replace(empty, id="b", body=b"x" * (room + 1))
    assert broker.send(too_large, fits, "c") == ["rejected", "stored", "stored"]
    assert ids(broker.fetch(2)) == ["a", "c"]


def test_invalid_messages_are_rejected_and_their_neighbours_stored(broker):
    good = broker.message("bad")
    subjects = ["", "a..b", "a b", "a\r\nPUB b 0", "a.*", "a.>", "a.", "a\t", "\ud800", "a" * 5000]
    headers = [
        {"a": "b\r\nNats-Rollup: all"},
        {"a": "b\n"},
        {"a": "\ud800"},
        {"a": 1},
        {"a\r\nb": "c"},
        {"a: b": "c"},
        {"": "c"},
        {"Nats-Rollup": "all"},
        {"nats-msg-id": "other"},
        {"a": "x" * MAX_HEADER_BYTES},
    ]
    invalid = [
        *(broker.message("bad", subject) for subject in subjects),
        *(replace(good, headers=each) for each in headers),
        *(replace(good, id=id) for id in ("", "a\r\nb: c")),
        replace(good, subject=f"$JS.API.STREAM.PURGE.{broker.broker['STREAM']}"),
    ]
    assert broker.send("first", *invalid, "last") == ["stored", *["rejected"] * len(invalid), "stored"]
    assert ids(broker.fetch(2)) == ["first", "last"]


def test_each_subscription_has_its_own_subjects_and_position(broker):
    everything = BrokerSubscription("audit~default", f"{broker.broker['PREFIX']}.*.jobs")
    broker.send("a", broker.message("b", "west.jobs"), broker.message("c", "east.events.paid"))
    broker.transport.acknowledge(own := broker.fetch(2))
    assert ids(own) == ["a", "c"]
    assert ids(broker.fetch(2, everything)) == ["a", "b"]


def test_a_message_is_redelivered_until_it_is_acknowledged(broker):
    broker.configure(ACK_WAIT=0.1)
    broker.send("a")
    deliveries = [broker.fetch(1)[0] for _ in range(3)]
    assert len({(message.id, message.broker_id) for message in deliveries}) == 1
    broker.transport.acknowledge(deliveries[-1:])
    until(lambda: broker.status().unacknowledged == 0)
    assert broker.poll() == []


def test_status_follows_the_subscription(broker):
    broker.send("a", "b", "c")
    fetched = broker.fetch(2)
    broker.transport.acknowledge(fetched[:1])
    until(lambda: broker.status().acknowledged_floor == 1)
    status = broker.status()
    assert (status.first_sequence, status.last_sequence, status.messages) == (1, 3, 3)
    assert (status.pending, status.unacknowledged, status.dropped_unread) == (1, 1, 0)
    assert (status.max_age, status.max_messages, status.max_bytes) == (7 * 86400, None, None)
    assert status.first_stored_at.tzinfo is not None
    assert broker.transport.status().pending is None


def test_threads_share_a_transport(broker):
    def work(thread):
        broker.send(*(f"{thread}-{number}" for number in range(50)))
        broker.transport.acknowledge(fetched := broker.fetch(50))
        return ids(fetched)

    with ThreadPoolExecutor(4) as pool:
        received = [id for found in pool.map(work, range(4)) for id in found]
    assert sorted(received) == sorted(f"{thread}-{number}" for thread in range(4) for number in range(50))


def test_a_closed_transport_reopens(broker):
    broker.send("a")
    broker.transport.close()
    assert ids(broker.fetch(1)) == ["a"]


def test_the_memory_broker_simulates_time_and_outages(settings, memory_broker):
    broker = Client(settings, memory_broker)
    transport = broker.transport
    assert broker.send("a") + ids(broker.poll()) + ids(broker.poll()) == ["stored", "a"]
    transport.redeliver()
    assert ids(broker.poll()) == ["a"]
    transport.advance(transport.duplicate_window)
    assert broker.send("a") == ["stored"]
    with transport.outage():
        for call in (lambda: broker.send("b"), broker.poll, broker.status):
            with pytest.raises(BrokerUnavailable):
                call()
    transport.advance(transport.config.max_age)
    assert (transport.messages, broker.status().dropped_unread, broker.poll()) == ([], 1, [])
