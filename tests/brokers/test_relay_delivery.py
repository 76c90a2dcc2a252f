"""Each remote job takes effect once, whatever happens to its relay. These tests use a real NATS server."""

from __future__ import annotations

import signal

import pytest
from django.db import connection

from django_pgbus import Stream, relay, remote, task
from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.remote import STREAM, declare
from django_pgbus.brokers.transports import Outgoing, get_transport
from django_pgbus.streams import groups, logs
from django_pgbus.testing import consume_stream
from tests.brokers.inboxes import receive
from tests.processes.support.harness import count, execute, started, until, value
from tests.support.ranges import empty_registries

JOBS = 3
SHORT_WINDOW = 0.1


@task
def pack(order):
    pass


@pytest.fixture
def pgbus(nats_broker, settings):
    """Return the settings of a database that sends remote jobs to its own inbox."""
    settings.PGBUS = {
        "ORIGIN": "shop",
        "BROKERS": {"default": nats_broker},
        "REMOTES": {"packing": {"DATABASES": ["shop"]}},
        "INBOXES": {"default": {"SUBJECT": f"{nats_broker['PREFIX']}.shop.>", "TASKS": [pack.module_path]}},
    }
    with empty_registries():
        logs.forget()
        declare()
        yield settings.PGBUS
        logs.forget()


def enqueue_jobs():
    Stream(STREAM).ensure()
    remote(pack, to="packing").enqueue_many([([order], {}) for order in range(JOBS)])


def create_broker_stream(server, broker, *, window=120, subjects="shop.>"):
    name = broker["STREAM"]
    options = {"name": name, "subjects": [f"{name}.{subjects}"], "duplicate_window": int(window * 1e9)}
    assert "error" not in server.request(f"$JS.API.STREAM.CREATE.{name}", options, timeout=30)


def wait_for_the_window(broker):
    """Wait until the broker has forgotten a new id, and so all earlier ones. This adds two messages to no inbox."""
    probe = [Outgoing("probe", f"{broker['PREFIX']}.probe", b"")]
    get_transport().send(probe)
    until(lambda: get_transport().send(probe)[0].state == "stored")


def receive_all(messages):
    """Check that this many messages wait for the inbox, and return the number of jobs that they become."""
    subscription = get_config().inboxes["default"].subscription
    # The server acknowledges a send before it counts the message for an existing consumer.
    until(lambda: get_transport().status(subscription).pending >= messages)
    assert get_transport().status(subscription).pending == messages
    until(lambda: receive(timeout=0.05) is not None and not get_transport().status(subscription).pending)
    assert count("pgbus_dead_letters") == 0
    return count("pgbus_messages")


@pytest.mark.processes
@pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])
@pytest.mark.parametrize("after_window", [False, True], ids=["restarted at once", "restarted after the window"])
def test_a_relay_killed_between_acknowledgement_and_commit(pgbus, nats_server, nats_broker, tmp_path, after_window):
    create_broker_stream(nats_server, nats_broker, window=SHORT_WINDOW if after_window else 120, subjects=">")
    enqueue_jobs()
    deadly = {"default": {**nats_broker, "TRANSPORT": "tests.brokers.killing.KilledAfterSend"}}
    with started(tmp_path, connection.settings_dict) as start:
        worker = start(f"--streams={STREAM}", "--processes=1", pgbus={**pgbus, "BROKERS": deadly, "INBOXES": {}})
        assert worker.wait() == -signal.SIGKILL
    assert nats_server.message_count(nats_broker["STREAM"]) == JOBS
    assert Stream(STREAM).lag("relay").entries == JOBS

    if after_window:
        wait_for_the_window(nats_broker)
    execute("UPDATE pgbus_stream_leases SET until = clock_timestamp()")
    assert consume_stream(STREAM) == JOBS

    assert receive_all(2 * JOBS if after_window else JOBS) == JOBS


def test_a_rewound_relay_sends_again_and_causes_no_second_job(db, pgbus, nats_server, nats_broker):
    create_broker_stream(nats_server, nats_broker, window=SHORT_WINDOW, subjects=">")
    enqueue_jobs()
    consume_stream(STREAM)
    assert receive_all(JOBS) == JOBS
    wait_for_the_window(nats_broker)

    groups.rewind(STREAM, "relay", 0)
    consume_stream(STREAM)

    assert receive_all(JOBS) == JOBS


def test_two_origins_with_the_same_stream_and_position_cause_two_jobs(db, pgbus, settings):
    enqueue_jobs()
    consume_stream(STREAM)

    groups.rewind(STREAM, "relay", 0)
    settings.PGBUS = {**pgbus, "ORIGIN": "outlet"}
    consume_stream(STREAM)

    settings.PGBUS = pgbus
    assert receive_all(2 * JOBS) == 2 * JOBS


def test_an_entry_of_the_maximum_size_is_one_dead_letter(db, pgbus, nats_server, nats_broker):
    relay("out", to="shop")
    Stream("out").ensure()
    Stream("out").append_many([1, "x" * ((1 << 20) - 2), 3])

    consume_stream("out", raise_failures=False)

    assert nats_server.message_count(nats_broker["STREAM"]) == 2
    assert execute("SELECT position, attempts, status FROM pgbus_stream_exceptions") == [(2, 1, "dead")]


def test_a_relay_waits_while_no_stream_takes_its_subject_and_says_so(db, pgbus, nats_server, nats_broker):
    name = nats_broker["STREAM"]
    create_broker_stream(nats_server, nats_broker)
    relay("out", to="east")
    Stream("out").ensure()
    Stream("out").append_many([1, 2, 3])

    assert consume_stream("out") == 0
    assert f"{name}.east.streams.out" in value("SELECT backoff_reason FROM pgbus_stream_groups")
    assert count("pgbus_stream_exceptions") == 0

    nats_server.request(f"$JS.API.STREAM.UPDATE.{name}", {"name": name, "subjects": [f"{name}.>"]}, timeout=30)
    assert consume_stream("out", include_delayed=True) == 3
    assert nats_server.message_count(name) == 3
