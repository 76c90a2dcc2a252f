"""Brokers for tests. `memory_broker` and `nats_broker` are entries for `PGBUS["BROKERS"]`."""

from __future__ import annotations

import uuid

import pytest

from django_pgbus.brokers.transports import reset_transports
from tests.processes.conftest import runworker
from tests.support.nats_cluster import NatsCluster, NatsServerMissing, find_server
from tests.support.transports import MEMORY_TRANSPORT

__all__ = ["runworker"]


@pytest.fixture(autouse=True)
def _fresh_transports():
    reset_transports()
    yield
    reset_transports()


@pytest.fixture(scope="session")
def nats_installed():
    try:
        find_server()
    except NatsServerMissing as error:
        pytest.skip(str(error))


@pytest.fixture(scope="session")
def nats_server(nats_installed):
    """One real server that all tests share. A test that kills a server must start its own."""
    with NatsCluster() as cluster:
        yield cluster


@pytest.fixture
def nats_broker(nats_server):
    """A STREAM and PREFIX of this test's own on the shared server."""
    name = f"test{uuid.uuid4().hex[:12]}"
    yield nats_server.broker_settings(STREAM=name, PREFIX=name, TIMEOUT=30)
    reset_transports()
    nats_server.request(f"$JS.API.STREAM.DELETE.{name}", timeout=30)


@pytest.fixture
def api(nats_server, nats_broker):
    """Call the JetStream API. `{stream}` stands for this test's stream."""

    def call(name, body=b""):
        answer = nats_server.request(f"$JS.API.{name.format(stream=nats_broker['STREAM'])}", body, timeout=30)
        assert "error" not in answer
        return answer

    return call


@pytest.fixture
def memory_broker():
    return {"TRANSPORT": MEMORY_TRANSPORT, "STREAM": "pgbus", "PREFIX": "pgbus"}
