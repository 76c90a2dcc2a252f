"""A relay worker and three NATS nodes, of which first one and then two are killed."""

from __future__ import annotations

import re

import pytest

from django_pgbus import Stream, remote
from django_pgbus.brokers import stats
from django_pgbus.brokers.remote import GROUP, STREAM
from django_pgbus.brokers.transports import reset_transports
from tests.brokers import inbox_tasks
from tests.processes.support.harness import count, suspend, until
from tests.support.nats_cluster import NatsCluster, NatsServerMissing
from tests.support.ranges import empty_registries

pytestmark = [pytest.mark.release, pytest.mark.processes, pytest.mark.timeout(600)]

JOBS = 50  # in each step
MAX_ATTEMPTS = 2
ELECTION_SECONDS = 90  # on a loaded machine
# After a write that it could not replicate, NATS 2.10 refuses the message's id for this long, and the relay must wait.
DUPLICATE_WINDOW_SECONDS = 120


@pytest.fixture
def cluster():
    try:
        cluster = NatsCluster(3)
    except NatsServerMissing as error:
        pytest.skip(str(error))
    with cluster, empty_registries():
        yield cluster
        reset_transports()


def lag():
    return Stream(STREAM).lag(GROUP).entries


def enqueue():
    remote("shop.tasks.ship", to="warehouse").enqueue_many([([number], {}) for number in range(JOBS)])


def send_sizes(worker):
    return [int(size) for size in re.findall(r"<send (\d+)>", worker.log)]


def test_a_relay_outlasts_a_killed_leader_and_a_lost_quorum(cluster, runworker, settings):
    """The two cases share one test, because starting the cluster and each election take seconds."""
    settings.PGBUS = {
        "ORIGIN": "shop",
        "BROKERS": {
            "default": cluster.broker_settings(
                TIMEOUT=1, TRANSPORT="tests.processes.support.recording_transport.RecordingTransport"
            )
        },
        "REMOTES": {"warehouse": {"DATABASES": ["east"]}},
        "MAX_ATTEMPTS": MAX_ATTEMPTS,
        "BACKOFF_BASE": 0.05,
        "BACKOFF_CAP": 0.2,
    }
    # Wait for the stream's first election here, so that the relay meets only the faults that the test injects.
    stream = {"name": "pgbus", "subjects": ["pgbus.>"], "num_replicas": 3}
    until(lambda: "error" not in cluster.request("$JS.API.STREAM.CREATE.pgbus", stream, timeout=30), ELECTION_SECONDS)
    cluster.leader()
    worker = runworker("--streams=*", "--processes=1", pgbus=settings.PGBUS)
    until(lambda: count("pgbus_stream_cursors"))

    def assert_all_arrive_once(total):
        until(lambda: lag() == 0, ELECTION_SECONDS + DUPLICATE_WINDOW_SECONDS)
        assert cluster.message_count() == total
        assert count("pgbus_stream_exceptions") == 0
        assert set(send_sizes(worker)) == {JOBS}  # No entry was tried singly.

    enqueue()
    assert_all_arrive_once(JOBS)

    # The leader is killed during a send. It is suspended first, so that it cannot answer before the kill.
    leader, sends = cluster.leader(), len(send_sizes(worker))
    suspend(cluster.processes[leader].pid)
    enqueue()
    until(lambda: len(send_sizes(worker)) > sends)
    cluster.kill(leader)
    assert_all_arrive_once(2 * JOBS)

    # There is no quorum for more sends than an entry has attempts.
    second = cluster.leader()
    cluster.kill(second)
    failures = worker.log.count("<unavailable>")
    enqueue()
    until(lambda: worker.log.count("<unavailable>") > failures + MAX_ATTEMPTS)
    assert lag() == JOBS
    assert count("pgbus_stream_exceptions") == 0
    cluster.restart(leader)
    cluster.restart(second)
    assert_all_arrive_once(3 * JOBS)
    assert worker.stop() == 0


def test_no_job_is_lost_if_the_quorum_goes_while_it_is_sent(cluster, runworker, settings):
    """The leader stays up and takes the messages, but cannot replicate them. NATS 2.10 calls their retries duplicates."""
    transport = "tests.processes.support.recording_transport.RecordingTransport"
    settings.PGBUS = {
        "ORIGIN": "east",
        "BROKERS": {"default": cluster.broker_settings(TIMEOUT=1, TRANSPORT=transport)},
        "REMOTES": {"warehouse": {"DATABASES": ["east"]}},
        "INBOXES": {"default": {"TASKS": [inbox_tasks.ship.module_path]}},
    }
    # With the default duplicate window, the relay would wait for two minutes.
    stream = {"name": "pgbus", "subjects": ["pgbus.>"], "num_replicas": 3, "duplicate_window": 30 * 10**9}
    assert cluster.request("$JS.API.STREAM.CREATE.pgbus", stream, timeout=30).get("error") is None
    worker = runworker("--streams=*", "--queues=unused", "--processes=1", pgbus=settings.PGBUS)
    until(lambda: count("pgbus_stream_cursors"))

    def send(numbers):
        remote(inbox_tasks.ship.module_path, to="warehouse").enqueue_many([([number], {}) for number in numbers])

    send(range(JOBS))
    until(lambda: count("pgbus_messages") == JOBS, ELECTION_SECONDS)

    leader = cluster.leader()
    followers = [node for node in cluster.running if node != leader]
    for node in followers:
        cluster.kill(node)
    sends = len(send_sizes(worker))
    send(range(JOBS, 2 * JOBS))
    # Until it steps down, the leader answers retries. Its unreplicated messages are gone once the others elect a new one.
    until(lambda: lag() == 0 or len(send_sizes(worker)) > sends + 5, ELECTION_SECONDS)
    cluster.kill(leader)
    for node in followers:
        cluster.restart(node)
    cluster.leader()
    cluster.restart(leader)

    until(lambda: lag() == 0, 2 * ELECTION_SECONDS)
    until(lambda: count("pgbus_messages") >= 2 * JOBS, ELECTION_SECONDS)
    assert worker.stop() == 0
    assert (count("pgbus_messages"), count("pgbus_stream_exceptions"), count("pgbus_dead_letters")) == (2 * JOBS, 0, 0)
    assert not stats.inboxes()[0].lost
