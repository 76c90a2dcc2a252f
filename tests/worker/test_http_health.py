"""The worker's HTTP health endpoints."""

from __future__ import annotations

import http.client
import json
import os
import socket
import sys
from functools import partialmethod
from types import SimpleNamespace

import pytest

from django_pgbus.worker.shutdown import ShutdownStage
from django_pgbus.worker.supervisor import http_health
from django_pgbus.worker.supervisor.http_health import MAX_ITERATION_SECONDS, HealthServer, SupervisorStatus
from tests.worker.health import FINE, NOW, slot


@pytest.fixture(autouse=True)
def _frozen_clock(monkeypatch):
    monkeypatch.setattr(http_health, "time", SimpleNamespace(monotonic=lambda: NOW))


@pytest.fixture
def serve(monkeypatch):
    servers = []
    # `close()` waits for the server's next poll, which is up to half a second away by default.
    monkeypatch.setattr(http_health._Server, "serve_forever", partialmethod(http_health._Server.serve_forever, 0.01))

    def start(look):
        server = HealthServer(("127.0.0.1", 0), look)
        servers.append(server)
        server.start()
        return server

    yield start
    for server in servers:
        server.close()


def ask(server, path, method="GET"):
    connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=10)
    try:
        connection.request(method, path)
        response = connection.getresponse()
        return response.status, response.read(), response.headers
    finally:
        connection.close()


def status(*slots, level=ShutdownStage.RUN, turned=0.0, lost=0):
    return SupervisorStatus.of(slots, stage=level, last_iteration_at=NOW - turned, jobs_to_requeue=lost)


@pytest.mark.parametrize("stalled", [False, True])
def test_a_process_that_drains_beside_its_replacement_is_listed_and_must_respond(stalled):
    found = status(slot({"state": "running"}), slot({"state": "draining"}, stalled=stalled, is_replaced=True))

    assert ([one["state"] for one in found.processes], len(found.not_ready)) == (["running", "draining"], stalled)


def test_a_worker_that_works_is_live_and_ready(serve):
    server = serve(lambda: status(slot({"state": "running", "running": 3})))

    for path in ("/live", "/ready", "/ready/", "/live?verbose"):
        code, body, headers = ask(server, path)
        assert (code, json.loads(body)["ok"], json.loads(body)["reasons"]) == (200, True, [])
        assert headers["Content-Type"] == "application/json"
        assert "Python" not in headers["Server"]
    assert json.loads(body)["processes"][0]["running"] == 3


@pytest.mark.parametrize(
    ("against", "reason"),
    [
        (lambda: status(slot({})), "w: starting"),
        (lambda: status(slot({"state": "starting"})), "w: starting"),
        (lambda: status(slot({"state": "draining"})), "w: draining"),
        (lambda: status(slot({"state": "running", "database": False})), "w: database away"),
        (lambda: status(slot({"state": "running"}, stalled=True, heard=33)), "w: no heartbeat for 33 s"),
        (lambda: status(slot(failures=3)), "w: exited 3 times in a row, restarting"),
        (lambda: status(slot()), "w: not running"),
        (lambda: status(slot({"state": "running"}), level=ShutdownStage.DRAIN), "stopping"),
        (lambda: status(slot({"state": "running"}), lost=5), "5 jobs of exited processes are waiting to be requeued"),
    ],
)
def test_a_worker_that_is_not_ready_says_why_and_stays_live(serve, against, reason):
    server = serve(against)

    code, body, _ = ask(server, "/ready")
    assert (code, json.loads(body)["reasons"]) == (503, [reason])
    assert ask(server, "/live")[0] == 200


def test_a_supervisor_that_hangs_is_not_live(serve):
    server = serve(lambda: status(slot({"state": "running"}), turned=MAX_ITERATION_SECONDS + 1))

    code, body, _ = ask(server, "/live")
    assert (code, json.loads(body)["reasons"]) == (503, ["main loop has not run for 31 s"])
    assert ask(server, "/ready")[0] == 503


def test_other_paths_and_methods_are_refused(serve):
    server = serve(lambda: FINE)

    assert ask(server, "/")[0] == 404
    assert ask(server, "/metrics")[0] == 404
    assert ask(server, "/live", "HEAD")[:2] == (200, b"")
    assert ask(server, "/live", "POST")[0] == 501


def test_an_idle_client_blocks_no_other(serve):
    server = serve(lambda: FINE)

    with socket.create_connection(("127.0.0.1", server.port)):
        assert ask(server, "/live")[0] == 200


def test_a_port_that_is_taken_is_an_error_at_once(serve):
    taken = serve(lambda: FINE).port

    with pytest.raises(OSError, match="in use"):
        HealthServer(("127.0.0.1", taken), lambda: FINE)


def test_a_port_is_free_again_after_the_end():
    server = HealthServer(("127.0.0.1", 0), lambda: FINE)
    server.close()
    HealthServer(("127.0.0.1", server.port), lambda: FINE).close()


@pytest.fixture
def full_pipe():
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    os.set_inheritable(writing, True)
    with open(reading, "rb", buffering=0) as reader, open(writing, "wb", buffering=0) as writer:
        fill(writer)
        yield reader, writer


def fill(writer):
    while writer.write(b"x" * 4096):
        pass


def reasons_later(watch, monkeypatch):
    """Check the output now and after the tolerated time, and return the reasons."""
    watch.check()
    later = http_health.time.monotonic() + http_health.MAX_FULL_OUTPUT_SECONDS + 1
    monkeypatch.setattr(http_health.time, "monotonic", lambda: later)
    watch.check()
    return watch.reasons()


@pytest.mark.parametrize("name", ["stdout", "stderr"])
def test_an_output_counts_as_blocked_only_while_it_stays_full(full_pipe, monkeypatch, name):
    reader, writer = full_pipe
    monkeypatch.setattr(sys, f"__{name}__", writer)
    watch = http_health.OutputWatch()

    (reason,) = reasons_later(watch, monkeypatch)
    assert name in reason

    reader.read(1 << 20)
    watch.check()
    fill(writer)
    watch.check()
    assert watch.reasons() == []


@pytest.mark.parametrize("fault", ["no reader", "closed stream", "closed descriptor", "reused descriptor", "absent"])
def test_a_closed_output_is_not_blocked(full_pipe, monkeypatch, fault):
    reader, writer = full_pipe
    streams = {"absent": None, "closed descriptor": SimpleNamespace(fileno=lambda: 1 << 20)}
    monkeypatch.setattr(sys, "__stdout__", streams.get(fault, writer))
    if fault == "no reader":
        reader.close()
    elif fault == "closed stream":
        writer.close()
    elif fault == "reused descriptor":
        os.set_inheritable(writer.fileno(), False)

    assert reasons_later(http_health.OutputWatch(), monkeypatch) == []
