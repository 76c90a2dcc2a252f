"""Which queues a worker serves, when, and how soon."""

from __future__ import annotations

import time
from datetime import timedelta
from itertools import pairwise
from statistics import median

import pytest
from django.db import connection

from django_pgbus import enqueue_many
from django_pgbus.tasks import lifecycle
from tests.processes.support import tasks
from tests.processes.support.harness import (
    count,
    database_time,
    execute,
    finished,
    is_archived,
    runs,
    until,
    until_equal,
    value,
    when,
)

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


def put(queue: str, name: str | None = None):
    return tasks.note.using(queue_name=queue).enqueue(name or queue)


def put_by_sql(queue: str, name: str, priority: int = 0) -> None:
    """Do as somebody with psql does: nobody is told."""
    execute(
        "INSERT INTO pgbus_messages (queue, priority, task, payload)"
        " VALUES (%s, %s, 'tests.processes.support.tasks.note', %s::json)",
        queue,
        priority,
        f'{{"args": ["{name}"], "kwargs": {{}}}}',
    )


@pytest.mark.parametrize(
    ("options", "served", "left"),
    [
        (["--queues=mail_*: 1; reports: 1"], ["mail_fast", "reports"], ["default", "mail"]),
        (["--queues=*,!mail_*"], ["default", "mail", "reports"], ["mail_fast"]),
        (["--queues=mail*,reports", "--exclude-queues=reports"], ["mail", "mail_fast"], ["default", "reports"]),
    ],
    ids=lambda value: " ".join(value) if isinstance(value, list) else None,
)
def test_a_worker_serves_only_the_given_queues(runworker, options, served, left):
    worker = runworker(*options)
    worker.ready()
    for queue in (*left, *served):  # first what it must not take
        put(queue)
    until(lambda: all(runs(queue) for queue in served))
    assert worker.stop() == 0
    assert [queue for queue in left if runs(queue)] == []
    assert count("pgbus_messages") == len(left)
    assert value("SELECT coalesce(max(delivery), 0) FROM pgbus_messages") == 0


def test_an_unregistered_level_is_found_when_a_worker_starts(runworker):
    put_by_sql("orphaned", "orphan", priority=-7)
    worker = runworker()
    until(lambda: runs("orphan"))
    assert worker.stop() == 0


def test_an_unregistered_level_is_found_by_the_dispatcher(runworker):
    worker = runworker("--processes=2", sweep_every=1.0)  # a minute else
    worker.ready(2)
    until(lambda: value("SELECT count(*) FROM pgbus_election"))
    put_by_sql("orphaned", "orphan", priority=-7)
    put_by_sql("default", "another priority", priority=33)
    until(lambda: runs("orphan") and runs("another priority"))
    assert worker.stop() == 0


@pytest.mark.release
def test_delayed_jobs_start_when_they_are_due(runworker):
    worker = runworker("--threads=4")
    worker.ready()
    due = {}
    for n, seconds in enumerate((0.3, 0.7, 1.5, 2.2, 3.1)):
        due[f"delayed {n}"] = database_time() + seconds
        tasks.note.using(run_after=timedelta(seconds=seconds)).enqueue(f"delayed {n}")
    until(lambda: all(runs(name) for name in due))
    late = [when(name, "ran") - moment for name, moment in due.items()]
    print("late by ms:", [round(seconds * 1000) for seconds in late])
    assert min(late) > 0, "None of them ran early."
    assert max(late) < 2
    assert worker.stop() == 0


@pytest.mark.release
def test_a_paused_queue_stops_within_a_second_and_continues_when_resumed(runworker):
    worker = runworker("--processes=2", "--threads=2")
    worker.ready(2)
    enqueue_many(tasks.naps, [(("busy", 0.01), {})] * 800)
    until(lambda: runs("busy") > 50)
    lifecycle.pause_queue("default", by="a test")
    paused = database_time()
    put("other")
    until(lambda: runs("other"))
    until(lambda: value("SELECT count(*) FROM pgbus_messages WHERE leased_until IS NOT NULL") == 0)
    until(lambda: database_time() > paused + 3)
    last = when("busy", "ran", "max")
    print(f"the last job ended {last - paused:.3f} s after the pause; {runs('busy')} of 800 had run")
    assert last < paused + 2
    assert runs("busy") < 800
    assert value("SELECT max(attempts) FROM pgbus_messages") == 0

    lifecycle.resume_queue("default", by="a test")
    resumed = database_time()
    until(
        lambda: value("SELECT count(*) FROM process_test_runs WHERE name = 'busy' AND at > to_timestamp(%s)", resumed)
    )
    went_on = "SELECT extract(epoch FROM min(at)) FROM process_test_runs WHERE name = 'busy' AND at > to_timestamp(%s)"
    print(f"it went on {float(value(went_on, resumed)) - resumed:.3f} s after the resumption")
    until_equal(lambda: runs("busy"), 800)
    assert worker.stop() == 0
    assert runs("busy") == 800


@pytest.mark.release
def test_jobs_behind_long_jobs_are_not_claimed_repeatedly(runworker):
    worker = runworker("--threads=4")
    worker.ready()
    enqueue_many(tasks.nothing, [((n,), {}) for n in range(200)])  # short ones: it begins to buffer
    until_equal(lambda: count("pgbus_archive"), 200)
    enqueue_many(tasks.naps, [(("long", 4.0), {})] * 4)
    until(lambda: value("SELECT count(*) FROM pgbus_messages WHERE leased_until IS NOT NULL") == 4)
    behind = enqueue_many(tasks.note, [(("behind",), {})] * 100)
    until_equal(lambda: runs("behind"), 100)
    until(lambda: all(is_archived(job.id) for job in behind))
    ids = [int(job.id) for job in behind]
    most = value("SELECT max(delivery) FROM pgbus_archive WHERE id = ANY(%s)", ids)
    total = value("SELECT sum(delivery) FROM pgbus_archive WHERE id = ANY(%s)", ids)
    print(f"100 jobs behind four long ones: {total} deliveries in all, at most {most} of one")
    assert value("SELECT max(attempts) FROM pgbus_archive") == 1
    assert most <= 8
    assert worker.stop() == 0


@pytest.mark.needs_session("it counts what a worker asks that listens", listen="none")
@pytest.mark.release
def test_an_idle_worker_runs_few_queries_and_writes_one_row_per_heartbeat(runworker):
    def numbers() -> dict[str, int]:
        # The task's own table is left out, because the session of its thread reports those rows up to ten seconds late.
        written = execute(
            "SELECT relname, n_tup_ins + n_tup_upd + n_tup_del FROM pg_stat_user_tables"
            " WHERE relname <> 'process_test_runs'"
        )
        asked = value("SELECT xact_commit + xact_rollback FROM pg_stat_database WHERE datname = current_database()")
        connection.close()  # tells what this session did
        return {"asked": asked, **dict(written)}

    def wait(seconds: float) -> None:
        end = time.monotonic() + seconds
        until(lambda: time.monotonic() > end)

    beat, length = 1.0, 5.0
    at_first = numbers()
    worker = runworker("--processes=2", pgbus={"VISIBILITY_TIMEOUT": 3 * beat})
    worker.ready(2)
    finished(tasks.note.enqueue())
    until(lambda: value("SELECT bool_and(listening) FROM pgbus_workers") and count("pgbus_election"))
    # A session that rests tells its numbers after ten seconds.
    until(lambda: numbers()["pgbus_archive"] > at_first["pgbus_archive"])
    wait(2)
    looks = [(time.monotonic(), numbers())]
    while time.monotonic() < looks[0][0] + length:
        wait(1)
        looks.append((time.monotonic(), numbers()))
    # What sessions tell late, of the start or of our own asking through a pooler, comes in one of these seconds.
    asked = median((now["asked"] - was["asked"]) / (at - since) for (since, was), (at, now) in pairwise(looks))
    (began, before), (ended, after) = looks[0], looks[-1]
    length = ended - began
    written = {name: n - before[name] for name, n in after.items() if n != before[name] and name != "asked"}
    print(f"two idle processes in {length:.1f} s: {asked / 2:.2f} transactions/s each; rows written {written}")
    # Each process stores its release when it starts, which may be reported late. A sweep marks it every two minutes.
    assert written.pop("pgbus_releases", 0) <= 3
    assert set(written) <= {"pgbus_workers", "pgbus_election"}
    assert length / beat <= written["pgbus_workers"] <= 2 * (length / beat + 3)
    assert written.get("pgbus_election", 0) <= length / beat + 3
    # A poll and a beat per second each, the election and the sweeps of one of them, and ours.
    assert asked <= 2 * 10
    assert worker.stop() == 0
