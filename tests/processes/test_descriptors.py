"""A process or child without free file descriptors is replaced, and later work keeps its attempts."""

import socket
from contextlib import closing
from http.client import HTTPConnection

import pytest

from django_pgbus import Stream
from django_pgbus.runtime.execution import descriptors
from tests.processes.support.harness import archived, execute, finished, row, until
from tests.processes.support.leaking.handlers import connects, hoards, leaks, peaks
from tests.settings import WORKER_APPS

pytestmark = [
    pytest.mark.usefixtures("_nothing_is_remembered"),
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]

APPS = {"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.leaking", "tests.processes.support.failing_threads"]}


@pytest.fixture
def start(runworker, tmp_path):
    def start(*arguments, is_patient=False):
        if not is_patient:
            (tmp_path / "impatient").touch()
        return runworker(*arguments, "--queues=*", "--streams=files/reader", "--grace=0", settings=APPS)

    return start


def pid_of(job):
    """Wait for a job to succeed at its first attempt, and return the process that ran it."""
    found = archived(finished(job).id)
    assert found["attempts"] == 1
    return int(found["result"])


def test_a_process_that_has_leaked_its_descriptors_is_replaced(start):
    leak = leaks.enqueue()
    worker = start("--threads=1")
    until(lambda: descriptors.REASON in worker.log)
    assert pid_of(connects.enqueue()) != pid_of(leak)


def test_a_child_that_has_leaked_its_descriptors_is_replaced(start):
    leak, unrelated = leaks.enqueue(), connects.enqueue()
    start("--pool=process", "--threads=1")
    assert pid_of(unrelated) != pid_of(leak)


@pytest.mark.parametrize("pool", ["thread", "process"])
def test_a_job_that_opens_too_many_files_is_excused_once(start, pool):
    hoards.enqueue()
    start(f"--pool={pool}", "--threads=1")
    until(lambda: execute("SELECT FROM pgbus_dead_letters"))
    assert execute("SELECT delivery, attempts FROM pgbus_dead_letters") == [(2, 1)]


def test_a_stream_handler_that_opens_too_many_files_uses_its_attempt(start):
    stream = Stream("files")
    stream.ensure()
    stream.append("hoard")
    start()
    until(lambda: execute("SELECT FROM pgbus_stream_exceptions WHERE status = 'dead'"))


def test_a_stream_handler_keeps_its_attempts(start, tmp_path):
    stream = Stream("files")
    stream.ensure()
    stream.append_many(["leak", "read"])
    start()
    until((tmp_path / "read").exists)
    assert not execute("SELECT FROM pgbus_stream_exceptions WHERE status = 'dead'")


def test_a_process_takes_no_work_and_is_not_ready_until_a_job_has_closed_its_files(start, holding):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]

    def readiness():
        with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as probe:
            probe.request("GET", "/ready")
            return probe.getresponse().status

    start(f"--health-port=127.0.0.1:{port}", is_patient=True).ready()
    until(lambda: readiness() == 200)
    with holding("peak"):
        peak = peaks.enqueue()
        until(lambda: readiness() == 503)
        unrelated = connects.enqueue()
        until(lambda: execute("SELECT FROM pgbus_workers WHERE state = 'no_descriptors'"))
        assert row(unrelated.id)["delivery"] == 0
    assert pid_of(unrelated) == pid_of(peak)
    until(lambda: readiness() == 200)


def test_a_job_that_holds_all_descriptors_for_long_finishes_beside_the_new_process(start, holding):
    with holding("peak"):
        peak = peaks.enqueue()
        start()
        until(lambda: execute("SELECT FROM pgbus_workers WHERE state = 'draining'"))
        new_pid = pid_of(connects.enqueue())
    assert pid_of(peak) != new_pid
