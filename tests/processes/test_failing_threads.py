"""A worker whose threads die or cannot start recovers or exits with the error, and uses no attempts."""

import socket
from contextlib import closing
from http.client import HTTPConnection

import pytest

from django_pgbus import Stream
from tests.processes.support import pool_tasks, tasks
from tests.processes.support.harness import archived, dead, execute, finished, is_dead, row, runs, until
from tests.settings import WORKER_APPS

pytestmark = [
    pytest.mark.usefixtures("_nothing_is_remembered"),
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]

APPS = {
    "INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.followers", "tests.processes.support.failing_threads"]
}


@pytest.fixture
def start(runworker, tmp_path):
    def start(*arguments, faults=(), group="entries"):
        for fault in faults:
            (tmp_path / fault).touch()
        # With this grace period, a process that waits for stranded work fails the test.
        return runworker(*arguments, "--queues=*", f"--streams=steps/{group}", "--grace=600", settings=APPS)

    return start


@pytest.fixture
def port():
    with socket.create_server(("127.0.0.1", 0)) as free:
        return free.getsockname()[1]


@pytest.fixture
def status(port):
    def status(path):
        with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as probe:
            probe.request("GET", path)
            return probe.getresponse().status

    return status


def append(**payload):
    stream = Stream("steps")
    stream.ensure()
    stream.append({"name": "step", "n": 1, **payload})


def assert_gives_up(worker, fault):
    assert worker.wait() == 1
    assert f"injected: {fault}" in worker.log.splitlines()[-1]


def assert_handed_back(job):
    found = row(job.id)
    assert (found["attempts"], found["suspect"], found["leased_until"]) == (0, False, None)


@pytest.mark.parametrize(
    ("fault", "task", "arguments"),
    [
        ("no patches", tasks.nothing, []),
        ("no thread", tasks.nothing, ["--burst"]),
        ("thread dies", tasks.nothing, []),
        ("thread dies", pool_tasks.anywhere, ["--pool=process", "--burst"]),
        ("loop dies", tasks.anothing, []),
    ],
)
def test_a_lasting_fault_ends_the_worker_and_costs_no_attempt(start, fault, task, arguments):
    job = task.enqueue()
    assert_gives_up(start(*arguments, faults=[fault, "impatient"]), fault)
    assert_handed_back(job)


@pytest.mark.parametrize("fault", ["dispatcher dies", "no dispatcher"])
def test_a_worker_without_an_internal_loop_ends(start, fault):
    assert_gives_up(start(faults=[fault]), fault)


@pytest.mark.parametrize(("fault", "group"), [("thread dies", "entries"), ("no loop", "asleep")])
def test_a_group_hands_back_its_ranges_and_retry_entries(start, fault, group):
    append()
    assert start("--burst", group=group).wait() == 0
    execute(
        "INSERT INTO pgbus_stream_exceptions (group_id, position) SELECT id, 1 FROM pgbus_stream_groups WHERE name = %s",
        group,
    )
    append(n=2)
    assert_gives_up(start(faults=[fault, "impatient"], group=group), fault)
    assert execute("SELECT status, attempts FROM pgbus_stream_exceptions") == [("ready", 0)]
    assert not execute("SELECT FROM pgbus_stream_leases WHERE reclaims > 0 OR until > clock_timestamp()")


def test_a_new_process_takes_over_from_a_dead_event_loop(start, tmp_path, holding):
    append(seconds=600)
    stranded = tasks.awaits.enqueue("async", 600)
    with holding("sync"):
        healthy = tasks.holds.enqueue("sync", 0)
        start(group="asleep")
        until(lambda: runs("async") and runs("step 1") and runs("sync"))
        (tmp_path / "loop dies").touch()
        until(lambda: execute("SELECT FROM pgbus_workers WHERE state = 'draining'"))
        (tmp_path / "loop dies").unlink()
    until(lambda: runs("async") == runs("step 1") == 2)
    assert (archived(healthy.id)["attempts"], runs("sync", "began")) == (1, 1)
    assert row(stranded.id)["attempts"] == 1
    assert execute("SELECT reclaims FROM pgbus_stream_leases") == [(0,)]
    assert not execute("SELECT FROM pgbus_stream_exceptions")


def test_a_job_that_always_breaks_the_event_loop_becomes_a_dead_letter(runworker):
    job = tasks.breaks_the_event_loop.enqueue("breaks")
    runworker()
    until(lambda: is_dead(job.id) or runs("breaks") > 3)
    assert runs("breaks") == 3  # The first run only makes it a suspect.
    assert dead(job.id)["attempts"] == 2
    assert archived(finished(tasks.anothing.enqueue()).id)["attempts"] == 1


@pytest.mark.parametrize(
    ("fault", "task"), [("no thread", tasks.nothing), ("no loop", tasks.anothing), ("no thread", None)]
)
def test_a_process_is_not_ready_until_its_thread_starts(start, tmp_path, port, status, fault, task):
    worker = start(f"--health-port=127.0.0.1:{port}")
    processes = worker.ready()
    until(lambda: status("/ready") == 200)
    (tmp_path / fault).touch()
    job = task.enqueue() if task else append()
    until(lambda: status("/ready") == 503)
    assert status("/live") == 200
    (tmp_path / fault).unlink()
    until(lambda: status("/ready") == 200)
    if job:
        assert archived(finished(job).id)["attempts"] == 1
    else:
        until(lambda: runs("step 1", "ended"))
    assert worker.children() == processes


@pytest.mark.parametrize("has_job", [False, True])
def test_a_process_is_not_ready_until_a_child_starts(start, tmp_path, port, status, has_job):
    job = pool_tasks.anywhere.enqueue() if has_job else None
    worker = start(f"--health-port=127.0.0.1:{port}", "--pool=process", faults=["child hangs"])
    worker.ready()
    finished(tasks.anothing.enqueue())  # The process itself has started.
    assert (status("/ready"), status("/live")) == (503, 200)
    (tmp_path / "child hangs").unlink()
    until(lambda: status("/ready") == 200)
    if job:
        assert archived(finished(job).id)["attempts"] == 1


def test_a_burst_fails_if_it_leaves_a_job_for_lack_of_an_event_loop(start):
    tasks.anothing.enqueue()
    assert start("--burst", faults=["no loop"]).wait() == 1
