"""Processes are replaced after so many jobs or so much memory; no job is lost by it, and none runs twice."""

from __future__ import annotations

import pytest

from django_pgbus import enqueue_many
from tests.processes.support import pool_tasks, tasks
from tests.processes.support.harness import (
    alive,
    archived,
    count,
    execute,
    finished,
    runs,
    until,
    until_equal,
    value,
    when,
)

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


def test_a_process_is_replaced_after_max_jobs_and_nothing_is_lost_or_doubled(runworker):
    worker = runworker("--processes=2", "--threads=4", "--max-jobs=100")
    worker.ready(2)
    jobs = enqueue_many(tasks.naps, [((f"job {n}", 0.02), {}) for n in range(600)])
    until_equal(lambda: count("pgbus_archive"), 600, 100)
    assert worker.stop() == 0
    assert len(jobs) == 600
    assert execute("SELECT name FROM process_test_runs GROUP BY name HAVING count(*) <> 1") == []
    assert value("SELECT count(DISTINCT name) FROM process_test_runs") == 600
    assert value("SELECT max(attempts) FROM pgbus_archive") == 1
    assert value("SELECT max(jobs) FROM (SELECT count(*) AS jobs FROM process_test_runs GROUP BY pid) AS each") == 100
    replaced = worker.log.count("Recycling this process: ")
    print(f"600 jobs in {value('SELECT count(DISTINCT pid) FROM process_test_runs')} processes, {replaced} replaced")
    assert replaced >= 2
    assert " died" not in worker.log


@pytest.mark.full_start
def test_a_process_that_uses_too_much_memory_is_replaced(runworker):
    worker = runworker("--threads=1", "--max-memory=200M")
    children = worker.ready()
    for n in range(6):
        tasks.grows.enqueue(30)
        tasks.note.enqueue(f"note {n}")
    until(lambda: worker.children() and worker.children() != children)
    until(lambda: count("pgbus_archive") == 12)
    assert worker.stop() == 0
    assert " MiB of memory in use" in worker.log
    assert value("SELECT max(attempts) FROM pgbus_archive") == 1
    assert [runs(f"note {n}") for n in range(6)] == [1] * 6


@pytest.mark.parametrize("threads", [1, 8])
def test_each_process_runs_exactly_max_jobs_and_claims_no_more(runworker, threads):
    enqueue_many(tasks.note if threads == 1 else tasks.areads, [((f"job {n}",), {}) for n in range(12)])
    assert runworker("--burst", f"--threads={threads}", "--max-jobs=5").wait() == 0
    assert execute("SELECT count(*) FROM process_test_runs GROUP BY pid ORDER BY 1") == [(2,), (5,), (5,)]
    assert value("SELECT max(delivery) FROM pgbus_archive") == 1


def test_idle_children_do_not_let_the_jobs_of_a_single_thread_overlap(runworker, holding):
    with holding("first"):
        pool_tasks.waits_in_thread.enqueue("first")
        runworker("--pool=process", "--threads=1", "--max-jobs=1", pgbus={"BEAT_INTERVAL": 0.2})
        until(lambda: runs("first"))
        second, began = pool_tasks.waits_in_thread.enqueue("second"), when("first", "began")
        until(lambda: value("SELECT max(extract(epoch FROM beat_at)) FROM pgbus_workers") > began + 1.2)
        assert execute("SELECT state FROM pgbus_workers") == [("running",)]
        assert runs("second") == 0
    finished(second)


def test_the_queue_goes_on_while_a_recycled_process_waits_for_a_job_beyond_the_grace(runworker, holding):
    # There is no hurry, and a job that is interrupted by every replacement would never end.
    with holding("long"):
        long = tasks.holds.enqueue("long", 0)
        worker = runworker("--threads=2", "--max-jobs=10", "--grace=0")
        (first,) = worker.ready()
        enqueue_many(tasks.nothing, [((n,), {}) for n in range(12)])
        until(lambda: value("SELECT state FROM pgbus_workers WHERE pid = %s", first) == "draining")
        tasks.nothing.enqueue()
        until_equal(lambda: count("pgbus_archive"), 13)
    finished(long)
    assert (runs("long"), archived(long.id)["attempts"], archived(long.id)["delivery"]) == (2, 1, 1)
    until(lambda: not alive(first))
    assert len(worker.ready()) == 1
    assert worker.stop() == 0


def test_a_burst_runs_what_a_recycled_process_enqueues_after_its_replacement_has_finished(runworker, holding):
    with holding("long"):
        tasks.holds_and_enqueues.enqueue("long")
        worker = runworker("--burst", "--threads=2", "--max-jobs=1")
        worker.until_logged("finished with exit code 0")
    assert (worker.wait(), runs("after long")) == (0, 1)


@pytest.mark.full_start
def test_a_process_that_starts_above_its_memory_limit_is_not_replaced_before_it_has_had_work(runworker):
    worker = runworker("--max-memory=1M", pgbus={"VISIBILITY_TIMEOUT": 3, "BEAT_INTERVAL": 0.5})
    (first,) = worker.ready()
    until(lambda: value("SELECT bool_or(beat_at > started_at + interval '1.5 s') FROM pgbus_workers"))
    assert worker.children() == [first]
    finished(tasks.note.enqueue())
    until(lambda: not alive(first))


def test_a_process_that_waits_to_be_replaced_obeys_signals(runworker):
    worker = runworker("--threads=2", "--max-jobs=10", "--grace=0.5")
    worker.ready()
    tasks.holds.enqueue("long", 600)
    until(lambda: runs("long", "began"))
    enqueue_many(tasks.nothing, [((n,), {}) for n in range(20)])
    until_equal(lambda: count("pgbus_archive"), 20)
    assert worker.stop(15) == 0
    assert value("SELECT attempts FROM pgbus_messages") == 0
