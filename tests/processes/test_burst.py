"""`--burst` runs until the queues are empty, and its exit code tells how that went."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import transaction

from django_pgbus import enqueue_many
from tests.processes.support import tasks
from tests.processes.support.harness import count, execute, row, runs, until

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


@pytest.mark.full_start
def test_a_burst_runs_all_jobs_and_exits_with_0(runworker):
    enqueue_many(tasks.note, [(("note",), {})] * 300)
    for _ in range(20):
        tasks.areads.enqueue("async")
    tasks.note.using(run_after=timedelta(hours=1)).enqueue("later")
    assert runworker("--burst", "--processes=2").wait() == 0
    assert (runs("note"), runs("async"), runs("later")) == (300, 20, 0)
    assert count("pgbus_archive") == 320
    assert count("pgbus_delayed") == 1


def read_and_deleted():
    """Return the rows of the line so far; a session tells of both together, a while after."""
    (counts,) = execute(
        "SELECT seq_tup_read + idx_tup_fetch, n_tup_del FROM pg_stat_user_tables WHERE relid = 'pgbus_messages'::regclass"
    )
    return counts


@pytest.mark.release
def test_a_burst_does_not_rescan_a_freshly_vacuumed_table_for_each_batch(runworker):
    jobs = 10_000
    execute("ALTER TABLE pgbus_messages SET (autovacuum_enabled = false)")
    try:
        with transaction.atomic():
            enqueue_many(tasks.nothing, [((0,), {})] * 1000)
            transaction.set_rollback(True)
        execute("VACUUM (ANALYZE, TRUNCATE false) pgbus_messages")
        enqueue_many(tasks.nothing, [((0,), {})] * jobs)
        read, deleted = read_and_deleted()
        assert runworker("--burst").wait() == 0
        until(lambda: read_and_deleted()[1] >= deleted + jobs)
    finally:
        execute("ALTER TABLE pgbus_messages RESET (autovacuum_enabled)")
    assert (read_and_deleted()[0] - read) / jobs < 10


@pytest.mark.release
@pytest.mark.full_start
def test_a_burst_with_nothing_to_do_exits_with_0(runworker):
    assert runworker("--burst").wait() == 0


def test_a_burst_in_which_a_job_failed_exits_with_1(runworker):
    tasks.fails.enqueue()
    tasks.note.enqueue()
    assert runworker("--burst").wait() == 1
    assert runs("note") == 1
    assert count("pgbus_dead_letters") == 1


@pytest.mark.full_start
def test_a_burst_whose_process_a_job_kills_continues_and_exits_with_1(runworker):
    tasks.leaves.enqueue("killer", 0)
    enqueue_many(tasks.note, [(("note",), {})] * 20)
    assert runworker("--burst", "--threads=1").wait(60) == 1
    assert runs("note") >= 20  # One that ended in the last moment of a process, not yet settled, runs again.
    assert count("pgbus_archive") == 20
    assert count("pgbus_dead_letters") == 1
    assert count("pgbus_messages") == count("pgbus_delayed") == 0


def test_a_burst_runs_the_jobs_that_its_jobs_enqueue_with_or_without_notifications(runworker):
    tasks.enqueues_by_sql.enqueue(30)
    assert runworker("--burst", "--threads=2").wait() == 0
    assert runs("chain") == 31
    assert count("pgbus_messages") == 0


def test_a_burst_completes_the_retention(runworker):
    execute(
        "INSERT INTO pgbus_archive (id, queue, task, payload, outcome, enqueued_at, finished_at) "
        "SELECT -n, 'default', 't', '{}', 'succeeded', '2020-01-01', '2020-01-01' FROM generate_series(1, 8500) AS n"
    )
    assert runworker("--burst").wait() == 0
    assert count("pgbus_archive") == 0


def test_at_its_time_limit_a_burst_requeues_its_jobs_and_still_reports_failures(runworker, holding):
    tasks.fails.enqueue()
    job = tasks.holds.enqueue("long", 0)
    with holding("long"):
        assert runworker("--burst", "--time-limit=8", "--grace=0").wait() == 1
    assert runs("long", "began") == 1
    assert (row(job.id)["attempts"], row(job.id)["leased_until"]) == (0, None)


def test_a_burst_stops_when_asked(runworker, holding):
    tasks.holds.enqueue("long", 0)
    enqueue_many(tasks.note, [(("note",), {})] * 20)
    with holding("long"):
        worker = runworker("--burst", "--threads=1", logs_drain=True)
        until(lambda: runs("long", "began"))
        worker.drain()
    assert worker.wait() == 0
    assert runs("long") == 2
    assert count("pgbus_messages") == 20
