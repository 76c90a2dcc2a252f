"""The benchmarks' relays, which add latency and count round trips."""

from __future__ import annotations

import contextlib
import random
import socket
import tempfile

import pytest

from django_pgbus.embedded import EmbeddedPostgresError, find_binaries
from tools.benchmarks.latency_relay import HOST, LatencyRelay
from tools.benchmarks.server import Server
from tools.benchmarks.trip_counter import counted


@contextlib.contextmanager
def connected(latency):
    with tempfile.TemporaryDirectory() as folder:
        path = f"{folder}/socket"
        with (
            socket.create_server(path, family=socket.AF_UNIX) as listener,
            contextlib.closing(LatencyRelay(path, latency)) as relay,
            socket.create_connection((HOST, relay.port)) as client,
            listener.accept()[0] as server,
        ):
            yield relay, client, server


def test_latency_relay_delivers_more_than_a_buffer_in_order_before_it_closes():
    data = random.Random(0).randbytes(2_000_000)
    with connected(0.001) as (_, client, server), server.makefile("rb") as received:
        client.sendall(data)
        client.close()
        assert received.read() == data


def test_latency_relay_holds_requests_unless_the_latency_is_suspended():
    with connected(3600) as (relay, client, server):
        with relay.without_latency():
            client.sendall(b"a")
            assert server.recv(1) == b"a"
        client.sendall(b"b")
        for reply in (b"c", b"d"):  # By the second reply, the relay has handled the request.
            server.sendall(reply)
            assert client.recv(1) == reply
        with pytest.raises(BlockingIOError):
            server.recv(1, socket.MSG_DONTWAIT)


@pytest.mark.release
def test_trip_counter_counts_each_trip_that_ends_a_transaction():
    try:
        find_binaries()
    except EmbeddedPostgresError as error:
        pytest.skip(str(error))
    ended = {"CREATE TABLE t (n int)": 1, "SELECT 1": 1, "BEGIN": 0, "INSERT INTO t VALUES (1)": 0, "COMMIT": 1}
    with (
        contextlib.closing(Server.embedded()) as server,
        server.fresh("empty", lambda database: None) as direct,
        counted(server, direct) as (database, trips),
        database.connect(application_name="caller") as connection,
    ):
        for message in ended:
            connection.execute(message)
    assert [(trip.application, trip.transactions) for trip in trips] == [("caller", count) for count in ended.values()]
