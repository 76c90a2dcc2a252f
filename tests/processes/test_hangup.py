"""SIGHUP stops a worker as SIGTERM does, and `/ready` reports output that nothing reads."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import sys
from http.client import HTTPConnection
from pathlib import Path

import pytest

from tests.processes.support import output_tasks
from tests.processes.support.harness import (
    archived,
    finished,
    is_archived,
    runs,
    session_members,
    signal_if_there,
    until,
    value,
)

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

POOL = ("--pool=process", "--threads=1")
BUFFERED = {"PYTHONUNBUFFERED": ""}


def after(code):
    """Return the prefix of a command that runs after this Python code, in the same process."""
    return [sys.executable, "-c", f"import os, signal, sys; {code}; os.execv(sys.argv[1], sys.argv[1:])"]


def hang_up_all(worker):
    for pid in session_members(worker.pid):
        signal_if_there(pid, signal.SIGHUP)


KILLED_BY_HANGUP = after("signal.signal(signal.SIGHUP, signal.SIG_DFL)")  # The tests may run under nohup.


@pytest.mark.parametrize("options", [(), POOL], ids=["thread", "child"])
def test_a_running_job_finishes_after_sighup_to_every_process(runworker, holding, options):
    worker = runworker(*options, prefix=KILLED_BY_HANGUP)
    with holding("job"):
        job = output_tasks.prints_at_the_end.enqueue("job")
        until(lambda: runs("job", "began"))
        hang_up_all(worker)
        worker.until_logged("Stopping")

    assert worker.wait() == 0
    assert archived(job.id)["delivery"] == 1


@pytest.mark.full_start
def test_the_reloader_stops_in_order_after_sighup_to_both_processes(runworker, holding):
    worker = runworker("--reload", prefix=KILLED_BY_HANGUP)
    with holding("job"):
        job = output_tasks.prints_at_the_end.enqueue("job")
        until(lambda: runs("job", "began"))
        hang_up_all(worker)

    assert worker.wait() == 0
    assert archived(job.id)["delivery"] == 1


@pytest.mark.parametrize("options", [(), POOL], ids=["thread", "child"])
def test_a_job_that_prints_finishes_after_the_terminal_has_closed(runworker, holding, options):
    window, terminal = os.openpty()
    attach = f"os.login_tty(os.open({os.ttyname(terminal)!r}, os.O_RDWR))"
    with holding("job"):
        with open(window, "rb"), open(terminal, "rb"):
            worker = runworker(*options, prefix=[*KILLED_BY_HANGUP, *after(attach)], environment=BUFFERED)
            job = output_tasks.prints_at_the_end.enqueue("job")
            until(lambda: runs("job", "began"))
        stderr = Path(f"/proc/{value('SELECT pid FROM process_test_runs')}/fd/2")
        until(lambda: stderr.readlink() == Path(os.devnull))

    assert worker.wait() == 0
    assert archived(job.id)["delivery"] == 1


@pytest.mark.parametrize("options", [(), POOL], ids=["thread", "child"])
def test_under_nohup_the_worker_and_its_programs_ignore_sighup(runworker, options):
    worker = runworker(*options, prefix=["nohup"])
    processes = worker.ready()
    hang_up_all(worker)

    job = finished(output_tasks.ignores_hangup.enqueue())

    assert json.loads(archived(job.id)["result"]) == [True, True]
    assert worker.children() == processes


def test_ready_fails_while_nothing_reads_the_output(runworker, tmp_path):
    def ready():
        with contextlib.suppress(ConnectionRefusedError), contextlib.closing(HTTPConnection(*address)) as probe:
            probe.request("GET", "/ready")
            response = probe.getresponse()
            return response.status, " ".join(json.load(response)["reasons"])
        return None, ""

    with socket.create_server(("127.0.0.1", 0)) as free:
        address = free.getsockname()
    os.mkfifo(pipe := tmp_path / "pipe")
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as reader:
        # Another file takes the number of the closed stdout, and must not count as an output.
        redirect = after(f"os.dup2(os.open({str(pipe)!r}, os.O_WRONLY), 2); os.close(1)")
        runworker(f"--health-port=127.0.0.1:{address[1]}", prefix=redirect)
        until(lambda: ready()[0] == 200)

        job = output_tasks.floods.enqueue(2)
        until(lambda: ready()[0] == 503)
        assert "stderr" in ready()[1]
        assert "stdout" not in ready()[1]

        until(lambda: not reader.read() and is_archived(job.id))
        until(lambda: not reader.read() and ready()[0] == 200)
