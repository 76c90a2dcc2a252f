"""Tasks that share a key with a limit of 1 act as a single active consumer, with failover."""

from __future__ import annotations

import os
import signal

import pytest

from tests.processes.support import tasks
from tests.processes.support.harness import count, execute, runs, suspend, until, until_equal, value

pytestmark = [
    pytest.mark.processes,
    pytest.mark.release,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]


def events():
    return execute("SELECT name, event FROM process_test_runs ORDER BY id")


def one_at_a_time(names):
    return [(name, event) for name in names for event in ("began", "ended")]


@pytest.mark.parametrize(
    "functions", [[tasks.pushes_invoice], [tasks.pushes_invoice, tasks.pushes_refund]], ids=["one-task", "two-tasks"]
)
def test_three_processes_run_one_job_at_a_time(runworker, functions):
    # Each process has its own queue, so the slot has to move between them.
    queues = ["default", "mail", "reports"]
    for worker in [runworker(f"--queues={queue}") for queue in queues]:
        worker.ready()
    names = [str(number) for number in range(200)]
    for number, name in enumerate(names):
        functions[number % len(functions)].using(queue_name=queues[number // 5 % 3]).enqueue(name, 0.005)
    until_equal(lambda: count("pgbus_archive"), 200)
    assert events() == one_at_a_time(names)
    assert value("SELECT count(DISTINCT pid) FROM process_test_runs") == 3


@pytest.mark.parametrize("with_supervisor", [False, True], ids=["process", "process-and-supervisor"])
def test_the_job_of_a_killed_process_runs_again_before_any_other(runworker, holding, with_supervisor):
    # A supervisor requeues the job at once, so only the job of a dead supervisor may depend on a short lease.
    pgbus = {"VISIBILITY_TIMEOUT": 4 if with_supervisor else 600}
    first = runworker(pgbus=pgbus)
    (child,) = first.ready()
    with holding("a"):
        for name in "abc":
            tasks.pushes_invoice.enqueue(name)
        until(lambda: runs("a", "began"))
        runworker(pgbus=pgbus).ready()
        if with_supervisor:
            suspend(first.pid)  # It must not see that its process is gone.
        os.kill(child, signal.SIGKILL)
        if with_supervisor:
            os.kill(first.pid, signal.SIGKILL)
        until(lambda: runs("a", "began") == 2)
    until(lambda: count("pgbus_archive") == 3)
    assert events() == [("a", "began"), *one_at_a_time("abc")]
