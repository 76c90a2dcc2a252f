"""The hidden tasks and events of real network clients neither keep a workflow awake nor lose its work."""

from __future__ import annotations

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from django_pgbus import workflows
from django_pgbus.workflows.patience import UNFINISHED_STEP
from tests.processes.support import client_tasks
from tests.processes.support.harness import execute, finished, until
from tests.support.nats_cluster import NatsCluster, NatsServerMissing

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


@pytest.fixture
def nats_url():
    try:
        cluster = NatsCluster()
    except NatsServerMissing as error:
        pytest.skip(str(error))
    with cluster:
        yield cluster.urls[0]


@pytest.fixture
def quotes():
    """Yield the URL of an HTTP server, and the event that lets it answer."""
    may_answer = threading.Event()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            may_answer.wait()
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"42")

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield f"http://127.0.0.1:{server.server_port}/", may_answer
        may_answer.set()
        server.shutdown()


def is_suspended(job):
    return bool(execute("SELECT 1 FROM pgbus_delayed WHERE id = %s AND reason = 'snoozed'", int(job.id)))


def steps(job):
    return [step.name for step in workflows.get_steps(job)]


def test_workflows_with_httpx_aiohttp_and_nats(runworker, nats_url, quotes):
    url, may_answer = quotes
    requests = [client_tasks.request_beside_a_wait.enqueue(library, url) for library in ("httpx", "aiohttp")]
    runworker("--threads=2").ready()
    until(lambda: all(steps(job) == ["answer"] for job in requests))

    inside = client_tasks.connect_in_a_step.enqueue(nats_url)
    outside = client_tasks.connect_outside_steps.enqueue(nats_url)
    until(lambda: is_suspended(inside) and is_suspended(outside) and steps(outside) == ["go", UNFINISHED_STEP])
    assert steps(inside) == ["connect", "go"]
    assert not any(map(is_suspended, requests))

    may_answer.set()
    workflows.send("in a step", None)
    workflows.send("outside steps", None)
    for job in (*requests, inside, outside):
        finished(job)
        job.refresh()
    assert [job.return_value for job in (*requests, inside, outside)] == ["42", "42", None, None]
    assert steps(outside) == ["go"]
