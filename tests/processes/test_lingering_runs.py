"""A coroutine that has ended keeps its outcome, although its process exits before its calls in threads have ended."""

from __future__ import annotations

import pytest

from django_pgbus import Stream, publish
from tests.processes.support import tasks as plain
from tests.processes.support.harness import alive, archived, count, execute, is_archived, is_dead, runs, until, value
from tests.processes.support.overdue import tasks as overdue
from tests.processes.support.returning import tasks
from tests.settings import WORKER_APPS

pytestmark = [
    pytest.mark.usefixtures("_nothing_is_remembered"),
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]

RETURNING = {"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.returning"]}
OVERDUE = {"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.overdue"]}
SHORT_LEASE = {"VISIBILITY_TIMEOUT": 2}
NAMES = ("coroutine", "decorated", "event", "entry")


@pytest.mark.parametrize("ending", ["replaced", "stopped"])
def test_each_kind_of_work_with_a_key_succeeds_once(runworker, ending):
    margin = 0.5 if ending == "replaced" else 600
    options = ("--threads=2", "--grace=0.5", "--queues=*, @*", "--streams=returning")
    stream = Stream("returning")
    stream.ensure()
    worker = runworker(*options, settings=RETURNING, hard_margin=margin)
    (first,) = worker.ready()
    until(
        lambda: execute(
            "SELECT 1 FROM pgbus_subscriptions WHERE handler LIKE %s", "tests.processes.support.returning.%"
        )
    )
    stream.append({})
    publish("returning", {})
    tasks.coroutine.enqueue()
    tasks.decorated.enqueue()
    until(lambda: all(runs(name) for name in NAMES))
    if ending == "replaced":
        until(lambda: not alive(first))
        worker.ready()
    assert worker.stop() == 0
    assert execute("SELECT outcome FROM pgbus_archive") == [("succeeded",)] * 3
    assert (count("pgbus_stream_leases"), count("pgbus_stream_exceptions")) == (0, 0)
    assert [runs(name) for name in NAMES] == [1] * len(NAMES)


@pytest.mark.parametrize("cause", ["four leases", "timeout", "shutdown"])
def test_each_kind_of_work_that_fails_beside_a_hung_call_keeps_its_error_and_ends_its_process(runworker, cause):
    worker_options = {
        "four leases": {"settings": OVERDUE, "pgbus": SHORT_LEASE},
        "timeout": {
            "settings": {**OVERDUE, "OVERDUE_TIMEOUT": 3},
            "hard_margin": 5,
            "pgbus": {"VISIBILITY_TIMEOUT": 6},
        },
        "shutdown": {"settings": OVERDUE},
    }
    stream = Stream("overdue")
    stream.ensure()
    worker = runworker("--threads=2", "--grace=2", "--queues=*, @*", "--streams=overdue", **worker_options[cause])
    worker.ready()
    until(lambda: execute("SELECT 1 FROM pgbus_subscriptions WHERE handler LIKE %s", "%.overdue.%"))

    stream.append({})
    publish("overdue", {})
    overdue.coroutine.enqueue()
    overdue.decorated.enqueue()
    names = list(NAMES)
    if cause != "shutdown":  # A shutdown requeues the job of a child that outlasts the grace period.
        overdue.pooled.enqueue()
        names.append("pooled")
    until(lambda: all(runs(name) for name in names))
    if cause == "shutdown":
        assert worker.stop() == 0

    until(lambda: count("pgbus_dead_letters") + count("pgbus_stream_exceptions") == len(names))
    until(lambda: not any(alive(pid) for (pid,) in execute("SELECT pid FROM process_test_runs")))
    errors = execute(
        "SELECT errors::text FROM pgbus_dead_letters UNION ALL SELECT exception FROM pgbus_stream_exceptions"
    )
    assert all("LookupError" in error and "TaskTimeout" not in error for (error,) in errors)
    assert [runs(name) for name in names] == [1] * len(names)


@pytest.mark.parametrize("timeout", [None, 1])
def test_each_kind_of_work_that_fails_beside_a_live_reader_keeps_its_process(runworker, timeout):
    stream = Stream("overdue")
    stream.ensure()
    settings = {**OVERDUE, "OVERDUE_READ_SECONDS": 0.05, "OVERDUE_TIMEOUT": timeout}
    options = ("--threads=2", "--queues=*, @*", "--streams=overdue")
    worker = runworker(*options, settings=settings, pgbus=SHORT_LEASE, hard_margin=3)
    (first,) = worker.ready()
    until(lambda: execute("SELECT 1 FROM pgbus_subscriptions WHERE handler LIKE %s", "%.overdue.%"))

    stream.append({})
    publish("overdue", {})
    overdue.coroutine.enqueue()
    overdue.decorated.enqueue()
    until(lambda: count("pgbus_dead_letters") + count("pgbus_stream_exceptions") == len(NAMES))
    assert execute("SELECT pid, state FROM pgbus_workers") == [(first, "running")]
    assert [runs(name) for name in NAMES] == [1] * len(NAMES)


def test_a_failed_job_keeps_its_error_although_its_task_blocks_the_shared_thread(runworker):
    worker = runworker(settings=OVERDUE, pgbus=SHORT_LEASE)
    (first,) = worker.ready()
    job = overdue.blocks_the_shared_thread.enqueue()
    until(lambda: is_dead(job.id) and not alive(first))
    job.refresh()
    assert [error.exception_class for error in job.errors] == [LookupError]


def test_the_statement_of_a_failed_jobs_task_ends_before_the_key_is_freed(runworker):
    statements = "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE %s"
    runworker(settings=OVERDUE, pgbus=SHORT_LEASE).ready()
    job = overdue.leaves_a_statement.enqueue()
    until(lambda: value(statements, "SELECT pg_sleep%left_behind"))
    until(lambda: is_dead(job.id))
    assert value(statements, "SELECT pg_sleep%left_behind") == 0


@pytest.mark.full_start
def test_a_reloading_worker_goes_on_after_it_was_recycled(runworker):
    runworker("--reload", settings=OVERDUE, pgbus=SHORT_LEASE)
    overdue.coroutine.enqueue()
    overdue.coroutine.enqueue()
    until(lambda: runs("coroutine") == 2)
    assert value("SELECT count(DISTINCT pid) FROM process_test_runs") == 2


def test_a_burst_fails_if_a_job_stores_its_error_just_before_the_exit(runworker):
    overdue.coroutine.enqueue()
    assert runworker("--burst", settings=OVERDUE, pgbus=SHORT_LEASE).wait() == 1


def test_the_reader_of_a_failed_job_with_a_timeout_interrupts_no_other_job(runworker, holding):
    worker = runworker(
        "--grace=0", settings={**OVERDUE, "OVERDUE_TIMEOUT": 3}, pgbus={"VISIBILITY_TIMEOUT": 5}, hard_margin=2
    )
    (first,) = worker.ready()
    with holding("long"):
        long_job = plain.holds_alone.enqueue("long", 0)
        until(lambda: runs("long"))
        failed_job = overdue.coroutine.enqueue()
        until(lambda: value("SELECT count(*) FROM pgbus_workers") == 2)  # The replacement has started.
        assert alive(first)
    until(lambda: is_archived(long_job.id) and is_dead(failed_job.id))
    assert archived(long_job.id)["delivery"] == 1
