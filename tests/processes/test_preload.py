"""With `--preload`, worker processes share the supervisor's import, and are supervised like spawned ones."""

import gzip
import json
import os
import signal
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from tests.processes.support import tasks
from tests.processes.support.harness import (
    alive,
    archived,
    finished,
    is_dead,
    runs,
    session_members,
    signal_if_there,
    suspend,
    until,
    value,
)
from tests.settings import WORKER_APPS
from tests.support.redis_server import redis_server

pytestmark = [
    pytest.mark.processes,
    pytest.mark.full_start,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]


@pytest.fixture
def preloaded(runworker):
    def start(*arguments, **settings):
        apps = [*WORKER_APPS, "tests.processes.support.preloaded"]
        return runworker("--preload", *arguments, settings={"INSTALLED_APPS": apps, **settings})

    return start


def described(name="describes"):
    from tests.processes.support.preloaded import tasks

    return json.loads(archived(finished(getattr(tasks, name).enqueue()).id)["result"])


def test_replacements_and_children_share_the_import(preloaded, tmp_path):
    worker = preloaded("--max-jobs=1", ON_IMPORT="harmless things")
    seen = [described(), described(), described("describes_child")]
    assert {one["imported_by"] for one in seen} == {worker.pid}
    assert len({one["pid"] for one in seen}) == len({one["random"] for one in seen}) == 3
    assert worker.stop() == 0
    assert [file.name for file in tmp_path.glob("exit of *")] == [f"exit of {worker.pid}"]
    until(lambda: not any(map(alive, session_members(worker.pid))))


def test_a_burst_survives_crashes_and_exits_with_1(preloaded):
    crash, other = tasks.leaves.enqueue("crash", 7), tasks.note.enqueue()
    worker = preloaded("--burst", "--threads=1")
    assert worker.wait() == 1
    assert is_dead(crash.id)
    assert archived(other.id)
    assert "code 7" in worker.log


@pytest.mark.parametrize("number", [signal.SIGKILL, pytest.param(signal.SIGSTOP, marks=pytest.mark.release)])
def test_a_lost_template_costs_only_the_sharing(preloaded, number):
    worker = preloaded()
    [process] = worker.ready()
    [template] = [pid for pid in session_members(worker.pid) if pid != worker.pid == os.getpgid(pid)]
    if number == signal.SIGSTOP:
        suspend(template)
    else:
        os.kill(template, number)
        worker.until_logged("template")
    assert described()["pid"] == process
    os.kill(process, signal.SIGKILL)
    until(lambda: not alive(process))
    after = described()
    assert after["imported_by"] == after["pid"]
    assert worker.stop() == 0


@pytest.mark.parametrize("everyone", [True, False], ids=["SIGTERM to every process", "killed supervisor"])
def test_a_running_job_finishes_and_no_process_stays(preloaded, holding, everyone):
    worker = preloaded("--processes=2")
    worker.ready(2)
    with holding("job"):
        job = tasks.holds.enqueue("job", 0)
        until(lambda: runs("job", "began"))
        for pid in session_members(worker.pid) if everyone else [worker.pid]:
            signal_if_there(pid, signal.SIGTERM if everyone else signal.SIGKILL)
        until(lambda: value("SELECT count(*) FROM pgbus_workers") == 1)
    finished(job)
    assert runs("job", "began") == 1
    assert worker.wait() == (0 if everyone else -signal.SIGKILL)
    until(lambda: not any(map(alive, session_members(worker.pid))))


@pytest.mark.parametrize(("what", "logged"), [("thread", "flusher"), ("connection", "connected to")])
def test_a_project_that_cannot_be_forked_is_spawned(preloaded, what, logged):
    worker = preloaded(ON_IMPORT=what)
    seen = described()
    assert seen["imported_by"] == seen["pid"]
    assert logged in worker.log


def test_a_project_that_uses_the_redis_cache_on_import_is_shared(preloaded):
    with redis_server() as url:
        cache = {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": url}
        worker = preloaded(ON_IMPORT="cache", CACHES={"default": cache})
        assert described("reads_cache") == worker.pid
        assert described("reads_cache_in_child") == worker.pid


def test_a_project_that_subscribes_to_redis_on_import_is_spawned(preloaded):
    with redis_server() as url:
        preloaded(ON_IMPORT="subscription", REDIS_URL=url)
        seen = described()
        assert seen["imported_by"] == seen["pid"]


def test_a_job_in_a_child_has_the_sentry_tags_of_the_project_but_not_of_earlier_jobs(preloaded):
    preloaded("--pool=process", "--threads=1", ON_IMPORT="sentry tag")
    first, second = described("tags_child"), described("tags_child")
    assert first["pid"] == second["pid"]
    assert first["tags"] == second["tags"] == {"imported": "yes"}


def test_sentry_reports_from_a_fork_although_its_thread_was_running(preloaded):
    received = []

    class Sentry(BaseHTTPRequestHandler):
        def do_POST(self):
            received.append(gzip.decompress(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Sentry) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        try:
            job = tasks.fails.enqueue()
            worker = preloaded(ON_IMPORT="sentry", SENTRY_DSN=f"http://key@127.0.0.1:{server.server_port}/1")
            assert described()["imported_by"] == worker.pid
            until(lambda: is_dead(job.id))
            assert worker.stop() == 0
        finally:
            server.shutdown()
    assert sum(b'"exception":' in body for body in received) == 1
