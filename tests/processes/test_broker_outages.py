"""A relay worker and three NATS nodes, of which first one and then two are killed."""

from __future__ import annotations

import re

import pytest

from django_pgbus import Stream, remote
from django_pgbus.brokers.remote import GROUP, STREAM
from django_pgbus.brokers.transports import reset_transports
from tests.processes.harness import count, suspend, until
from tests.streams.following import empty_registries
from tools.brokers.cluster import NatsCluster, NatsServerMissing

pytestmark = [pytest.mark.processes, pytest.mark.timeout(300)]

JOBS = 50  # in each step
MAX_ATTEMPTS = 2
ELECTION_SECONDS = 90  # on a loaded machine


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
                TIMEOUT=1, TRANSPORT="tests.processes.recording_transport.RecordingTransport"
            )
        },
        "REMOTES": {"warehouse": {"DATABASES": ["east"]}},
        "MAX_ATTEMPTS": MAX_ATTEMPTS,
        "BACKOFF_BASE": 0.05,
        "BACKOFF_CAP": 0.2,
    }
    worker = runworker("--streams=*", "--processes=1", pgbus=settings.PGBUS)
    until(lambda: count("pgbus_stream_cursors"))

    def assert_all_arrive_once(total):
        until(lambda: lag() == 0, ELECTION_SECONDS)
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
