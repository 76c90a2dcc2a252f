"""The benchmarks' relay, which adds latency."""

from __future__ import annotations

import contextlib
import random
import socket
import tempfile

import pytest

from tools.benchmarks.latency_relay import HOST, LatencyRelay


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
