"""After SIGTERM, running jobs may finish within the grace period. The rest are requeued without an attempt."""

from __future__ import annotations

import signal

import pytest
from django.db import transaction

from django_pgbus import enqueue_many
from tests.processes.support import tasks
from tests.processes.support.harness import (
    archived,
    count,
    execute,
    is_archived,
    row,
    runs,
    signal_if_there,
    until,
    value,
    when,
)
from tests.processes.support.workers import warm_up

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


def leased() -> int:
    return value("SELECT count(*) FROM pgbus_messages WHERE leased_until IS NOT NULL")


def test_on_stop_a_running_job_finishes_and_buffered_jobs_are_requeued_without_an_attempt(runworker, holding):
    worker = runworker("--threads=1", keeps_buffer=True)
    worker.ready()
    warm_up()
    with holding("long"):
        with transaction.atomic():  # They are claimed together, the long one first.
            long = tasks.holds.enqueue("long", 0)
            behind = enqueue_many(tasks.note, [(("behind",), {})] * 20)
        until(lambda: runs("long", "began") and leased() == 21)
        worker.send(signal.SIGTERM)
        until(lambda: leased() == 1)

    assert worker.wait() == 0

    assert archived(long.id) == {"delivery": 1, "attempts": 1, "result": "null"}
    assert runs("long") == 2
    left = execute(
        "SELECT delivery, attempts, suspect, leased_until FROM pgbus_messages WHERE id = ANY(%s)",
        [int(result.id) for result in behind],
    )
    assert len(left) == 20 - runs("behind") == 20
    assert {tuple(rest) for _, *rest in left} == {(0, False, None)}
    assert max(delivery for delivery, *_ in left) >= 2  # one claim, one hand-back
    print("deliveries of what was buffered:", sorted(delivery for delivery, *_ in left))


def test_a_sync_job_that_ignores_the_grace_period_is_requeued_after_its_process_ends(runworker, holding):
    worker = runworker("--threads=1", "--grace=0.5")
    worker.ready()
    with holding("stubborn"):
        job = tasks.ticks.enqueue("stubborn", 0)
        until(lambda: runs("stubborn", "lives") > 5)
        assert worker.stop() == 0

    back = row(job.id)
    last_sign = when("stubborn", "lives", "max")
    assert back["ready_at"] > last_sign, "It was handed back while it ran."
    assert (back["attempts"], back["leased_until"], back["suspect"], back["errors"]) == (0, None, False, None)
    assert back["delivery"] == 2

    next_worker = runworker("--threads=1")
    until(lambda: is_archived(job.id))
    assert next_worker.stop() == 0
    assert (runs("stubborn", "began"), runs("stubborn", "ended")) == (2, 1)
    assert when("stubborn", "began", "max") > last_sign
    assert archived(job.id)["attempts"] == 1


@pytest.mark.parametrize("cleans", [0.0, 1.0])
def test_an_async_job_is_cancelled_and_requeued_once_it_has_stopped(runworker, cleans):
    worker = runworker("--grace=0.2")
    (child,) = worker.ready()
    job = tasks.awaits.enqueue("async", 60, cleans)
    until(lambda: runs("async", "began"))
    assert worker.stop() == 0

    back = row(job.id)
    assert back["ready_at"] > when("async", "cancelled")
    assert (back["attempts"], back["leased_until"], back["errors"], back["delivery"]) == (0, None, None, 2)
    assert f"(pid {child}) finished" in worker.log


def test_an_async_job_that_raises_on_cancellation_is_requeued_too(runworker):
    worker = runworker("--grace=0.2")
    worker.ready()
    job = tasks.fails_when_cancelled.enqueue("async")
    until(lambda: runs("async", "began"))
    assert worker.stop() == 0
    assert runs("async", "cancelled") == 1
    back = row(job.id)
    assert (back["attempts"], back["leased_until"], back["errors"], back["delivery"]) == (0, None, None, 2)


def test_the_second_signal_ends_at_once(runworker):
    worker = runworker("--grace=600")
    worker.ready()
    jobs = [tasks.ticks.enqueue("stubborn", 600), tasks.awaits.enqueue("async", 600)]
    until(lambda: runs("stubborn", "lives") and runs("async", "began"))
    worker.send(signal.SIGTERM)
    worker.until_logged("Stopping (drain)")
    assert worker.process.poll() is None
    assert worker.hurry() == 0

    for job in jobs:
        back = row(job.id)
        assert (back["attempts"], back["leased_until"], back["errors"], back["delivery"]) == (0, None, None, 2)
    assert row(jobs[0].id)["ready_at"] > when("stubborn", "lives", "max")


@pytest.mark.full_start
def test_a_signal_that_reaches_all_processes_counts_as_one_shutdown_request(runworker, holding):
    worker = runworker("--processes=2", "--threads=1", "--grace=60")
    children = worker.ready(2)
    with holding("long"):
        job = tasks.holds.enqueue("long", 2)  # long enough for a process that wrongly stops at once to end it
        until(lambda: runs("long", "began"))
        for pid in [worker.pid, *children]:
            signal_if_there(pid, signal.SIGTERM)
        worker.until_logged("Stopping (drain)")
        for pid in children:
            signal_if_there(pid, signal.SIGINT)
    assert worker.wait() == 0
    assert archived(job.id)["attempts"] == 1
    assert runs("long") == 2


def test_a_kill_during_the_grace_period_costs_no_attempt(runworker, holding):
    worker = runworker("--grace=600", pgbus={"VISIBILITY_TIMEOUT": 3})
    (child,) = worker.ready()
    with holding("long"):
        job = tasks.holds.enqueue("long", 0)
        until(lambda: value("SELECT bool_or(started) FROM pgbus_messages"))
        worker.send(signal.SIGTERM)
        until(lambda: value("SELECT state FROM pgbus_workers") == "stopping")
        for pid in (worker.pid, child):
            signal_if_there(pid, signal.SIGKILL)
    runworker(pgbus={"VISIBILITY_TIMEOUT": 3})
    until(lambda: is_archived(job.id))
    assert (archived(job.id)["attempts"], runs("long", "began")) == (1, 2)


@pytest.mark.full_start
def test_a_worker_stops_even_while_it_is_starting(runworker):
    worker = runworker("--processes=2")
    until(worker.children)
    assert worker.stop() == 0
    assert not worker.children()
    assert count("pgbus_workers") == 0
