"""A fork shares no connection with its parent and keeps its logging. The worker warns once about what it lacks."""

import contextlib
import json
import socket

import pytest

from tests.processes.support.harness import archived, finished
from tests.settings import WORKER_APPS

pytestmark = [
    pytest.mark.processes,
    pytest.mark.full_start,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]


@pytest.fixture
def port(tmp_path):
    """Listen on a TCP port and a Unix socket. The connections stay in the backlog."""
    with socket.create_server(("127.0.0.1", 0)) as tcp, socket.socket(socket.AF_UNIX) as unix:
        with contextlib.chdir(tmp_path):  # The full path may be too long for a socket.
            unix.bind("server.sock")
        unix.listen()
        yield tcp.getsockname()[1]


@pytest.fixture
def start(runworker, port):
    def start(*arguments, on_import, **pgbus):
        apps = [*WORKER_APPS, "tests.processes.support.forked"]
        settings = {"INSTALLED_APPS": apps, "ON_IMPORT": on_import, "SERVER_PORT": port}
        return runworker(*arguments, settings=settings, pgbus=pgbus)

    return start


def run(name, text="text"):
    from tests.processes.support.forked import tasks

    return json.loads(archived(finished(getattr(tasks, name).enqueue(text)).id)["result"])


def records(folder):
    return [sorted(file.read_text().split()) for file in folder.glob("*.records")]


def test_a_child_sees_inherited_connections_as_closed_and_the_worker_warns_once(start, port, tmp_path):
    worker = start("--no-preload", "--max-jobs=1", on_import=["connections", "threads", "listeners"])
    assert run("in_child", "a")["closed"] == ["from C", "tcp", "unix"]
    assert run("in_thread", "b")["closed"] == []
    assert run("in_child", "c")["closed"] == ["from C", "tcp", "unix"]
    assert worker.stop() == 0
    assert records(tmp_path) == [["a", "b", "c"]] * 4
    warnings = [line for line in worker.log.splitlines() if "POOL_START_METHOD" in line]
    assert len(warnings) == 3
    for subject in (f"127.0.0.1:{port}", "server.sock", "lost-flusher"):
        assert any(subject in line for line in warnings)
    assert "BrokenPipeError" not in worker.log  # The SysLogHandler has reconnected.


def test_queued_logging_works_in_a_preloaded_process_and_its_children(start, tmp_path):
    worker = start("--preload", on_import=["listeners"])
    assert run("in_thread", "a")["imported_by"] == run("in_child", "b")["imported_by"] == worker.pid
    assert worker.stop() == 0
    assert records(tmp_path) == [["a", "b"]] * 4
    assert "POOL_START_METHOD" not in worker.log


def test_a_spawned_child_has_its_own_connections_and_threads(start):
    worker = start("--no-preload", on_import=["connections", "threads", "start method"], POOL_START_METHOD="spawn")
    child = run("in_child")
    assert (child["imported_by"], child["closed"]) == (child["pid"], [])
    assert "lost-flusher" in child["threads"]
    assert worker.stop() == 0
    assert "POOL_START_METHOD" not in worker.log
