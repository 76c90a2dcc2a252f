"""No job is lost after kill -9 of a worker process, the supervisor or both, and recovery needs no operator."""

from __future__ import annotations

import os
import signal
import time

import pytest
from django.db import transaction

from django_pgbus import enqueue_many
from django_pgbus.tasks import lifecycle
from tests.processes.support import tasks
from tests.processes.support.harness import (
    alive,
    archived,
    count,
    database_time,
    execute,
    is_archived,
    row,
    runs,
    suspend,
    until,
    value,
    when,
)
from tests.processes.support.workers import reported, warm_up

pytestmark = [
    pytest.mark.processes,
    pytest.mark.full_start,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]


def test_jobs_of_a_killed_process_are_requeued_at_once_and_the_process_is_replaced(runworker):
    # The lease outlasts the test, so only the supervisor can requeue the jobs.
    worker = runworker("--threads=1", pgbus={"VISIBILITY_TIMEOUT": 3600})
    (child,) = worker.ready()
    warm_up()
    with transaction.atomic():
        long = tasks.holds.enqueue("long", 60)
        behind = enqueue_many(tasks.note, [(("behind",), {})] * 20)
    reported("long")
    os.kill(child, signal.SIGSTOP)  # it might hand back what it buffers; behind a long job it does so soon
    ids = [int(result.id) for result in behind]
    lifecycle.pause_queue("default")  # The replacement must not claim the job before the test has read its row.
    os.kill(child, signal.SIGKILL)
    until(lambda: row(long.id)["suspect"])

    back = row(long.id)
    assert (back["attempts"], "WorkerLost" in (back["errors"] or "")) == (1, True)
    lifecycle.resume_queue("default")
    (replacement,) = worker.ready()
    assert replacement != child
    until(lambda: execute("SELECT count(*) FROM pgbus_archive WHERE id = ANY(%s)", ids)[0][0] == 20)
    rows = execute("SELECT attempts, errors::text FROM pgbus_archive WHERE id = ANY(%s)", ids)
    assert set(rows) == {(1, None)}, "What had not started lost no attempt."
    until(lambda: is_archived(long.id))
    assert archived(long.id)["attempts"] == 2
    assert runs("long", "began") == 2
    assert worker.stop() == 0


def test_without_a_supervisor_the_children_finish_their_jobs_and_exit(runworker):
    worker = runworker("--processes=2", "--threads=1", pgbus={"VISIBILITY_TIMEOUT": 60})
    children = worker.ready(2)
    job = tasks.holds.enqueue("long", 2)
    until(lambda: runs("long", "began"))
    os.kill(worker.pid, signal.SIGKILL)
    worker.wait()
    began = time.monotonic()
    tasks.note.enqueue("after")
    until(lambda: not any(alive(pid) for pid in children))
    print(f"the children were gone {time.monotonic() - began:.2f} s after their supervisor (the job runs 2 s)")

    assert archived(job.id)["attempts"] == 1
    assert runs("long") == 2
    assert count("pgbus_workers") == 0, "They took leave."
    assert value("SELECT count(*) FROM pgbus_messages WHERE leased_until IS NOT NULL") == 0


@pytest.mark.release
def test_without_a_supervisor_a_job_that_outlasts_the_grace_runs_again_after_its_lease(runworker):
    worker = runworker("--threads=1", "--grace=0.5", pgbus={"VISIBILITY_TIMEOUT": 4})
    (child,) = worker.ready()
    job = tasks.ticks.enqueue("stubborn", 7)
    until(lambda: runs("stubborn", "lives") > 5)
    os.kill(worker.pid, signal.SIGKILL)
    worker.wait()
    until(lambda: not alive(child))
    last_sign = when("stubborn", "lives", "max")
    second = runworker("--threads=1", pgbus={"VISIBILITY_TIMEOUT": 4})
    until(lambda: is_archived(job.id))
    assert (runs("stubborn", "began"), runs("stubborn", "ended")) == (2, 1)
    assert when("stubborn", "began", "max") > last_sign
    assert second.stop() == 0


def test_when_everything_is_killed_the_jobs_run_again_after_the_lease(runworker):
    lease = 4.0
    pgbus = {"VISIBILITY_TIMEOUT": lease}
    worker = runworker("--threads=2", pgbus=pgbus)
    (child,) = worker.ready()
    jobs = [tasks.holds.enqueue("long", 60), tasks.holds.enqueue("long", 60)]
    until(lambda: runs("long", "began") == 2)
    # A beat has said that they run: what only the dead process knew is lost with it.
    until(lambda: all(row(job.id)["started"] for job in jobs))
    suspend(worker.pid)  # It must not see that its process is gone.
    os.kill(child, signal.SIGKILL)
    os.kill(worker.pid, signal.SIGKILL)
    worker.wait()
    killed = database_time()
    second = runworker("--threads=2", pgbus=pgbus)
    until(lambda: all(is_archived(job.id) for job in jobs))
    again = when("long", "began", "max") - killed
    print(f"run again {again:.2f} s after the kill (lease {lease:g} s)")
    assert runs("long", "began") == 4
    assert runs("long", "ended") == 2
    assert [archived(job.id)["attempts"] for job in jobs] == [2, 2]
    assert second.stop() == 0
