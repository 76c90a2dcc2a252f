"""The claim for a ready child records the start of a Celery task, and agrees with the workers that record it later."""

from __future__ import annotations

import os
import signal
from types import SimpleNamespace
from unittest import mock

import pytest
from django.db import OperationalError, connections

from django_pgbus.contrib.celery import sql
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.storage.queues.message import Level
from django_pgbus.storage.queues.requirements import UNBOUND_RULES, UNREGISTERED_WORKER
from django_pgbus.worker.reports import Reporter
from django_pgbus.worker.supervisor.exit_codes import ExitReason
from django_pgbus.worker.supervisor.recovery import DatabaseRepairs, Repair
from django_pgbus.worker.supervisor.reported_state import ReportedState
from tests.contrib.celery import run_tasks as tasks
from tests.contrib.celery.running import job_of
from tests.contrib.celery.start_marks import flags
from tests.contrib.celery.start_marks import w as w
from tests.contrib.celery.tasks import add
from tests.processes.support import pool_tasks
from tests.processes.support.harness import finished, runs, until, value
from tests.support.queueing import claim, expire_leases
from tests.support.sessions import execute, sessions

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), pytest.mark.django_db(transaction=True)]


def claim_as_a_thread():
    [job] = claim(levels=[Level("celery", 0), Level("celery", 0, suspect=True)], worker=UNREGISTERED_WORKER)
    return job


def may_start(result, job):
    """Record the start as a thread does."""
    return bool(sql.START.tuples(task_id=result.id, id=job.id, delivery=job.delivery))


def test_the_claim_marks_or_checks_only_what_may_start(w, celery_app):
    add.delay(1, 1)
    tasks.holds_late.delay("late")
    celery_app.control.revoke("revoked")
    add.apply_async((1, 1), task_id="revoked")
    add.delay("\x01", "")
    assert flags(w) == [(True, True), (True, False), (False, False), (False, False)]
    assert execute("SELECT started FROM pgbus_celery_ids WHERE job_id > 0 ORDER BY job_id") == [(1,), *[(None,)] * 3]
    assert len(w.claims) == 1


def test_a_claim_that_marks_has_no_task_among_its_parameters(w):
    add.delay(1, 1)
    assert flags(w) == [(True, True)]
    [(_, params)] = w.claims
    assert [name for name in (add.name, tasks.holds_late.name) if name in str(params)] == []


def test_the_claim_marks_a_job_whose_sender_had_not_finalized_the_app(w, celery_app):
    with mock.patch.object(celery_app, "finalized", False):
        add.delay(1, 1)
    assert flags(w) == [(True, True)]
    assert UNBOUND_RULES in w.child.buffer[0].constraints


def test_no_job_is_marked_if_one_may_wait_for_a_child_to_start(w):
    w.child.ready_children = 1
    add.delay(1, 1)
    add.delay(1, 1)
    assert flags(w) == [(False, False)] * 2


def test_the_claim_does_not_wait_for_a_locked_mark(w):
    add.delay(1, 1)
    with sessions() as other:
        other.open()
        other.sql("SELECT FROM pgbus_celery_ids FOR UPDATE")
        assert flags(w) == [(False, False)]


def test_a_task_that_a_thread_has_started_is_not_marked_again(w):
    result = add.delay(1, 1)
    job = claim_as_a_thread()
    assert may_start(result, job)
    recover.requeue([job.token])
    assert flags(w) == [(False, False)]
    assert not may_start(result, w.child.buffer[0])


@pytest.mark.parametrize("how", ["expired", "requeued"])
def test_a_thread_does_not_repeat_a_task_that_may_have_started_in_a_child(w, how):
    result = add.delay(1, 1)
    assert flags(w) == [(True, True)]
    [job] = w.child.buffer
    if how == "expired":
        expire_leases(job.id)
        recover.requeue_expired([job.id], 30.0)
    else:
        job.started = True
        recover.requeue_held([job])
    assert not may_start(result, claim_as_a_thread())


@pytest.mark.parametrize("how", ["drain", "stale"])
def test_a_marked_job_that_is_handed_back_has_not_started(w, how):
    result = add.delay(1, 1)
    assert flags(w) == [(True, True)]
    w.child.size, w.child.stale_jobs = 0, list(w.child.buffer)
    if how == "drain":
        w.loop.drain()
    w.step()
    assert may_start(result, claim_as_a_thread())


def test_the_jobs_of_a_claim_whose_reply_was_lost_have_not_started(w, monkeypatch):
    earlier = add.delay(1, 1)
    w.settle()
    run = Statement._run

    def loses_reply(statement, params, read):
        rows = run(statement, params, read)
        if "for_children" in statement.sql and statement.locks == sql.CLAIM_AND_START.locks:
            w.child.size = 0
            raise OperationalError("The reply is lost.")
        return rows

    monkeypatch.setattr(Statement, "_run", loses_reply)
    lost = add.delay(2, 2)
    with pytest.raises(OperationalError):
        w.step()
    assert job_of(lost).state == "running"
    w.settle()
    assert may_start(lost, claim_as_a_thread())
    assert job_of(earlier).state == "running"


@pytest.mark.parametrize(
    ("reports", "ending", "is_unstarted"),
    [
        ([], ExitReason.DIED, True),
        (["claimed"], ExitReason.DIED, True),
        (["claimed"], ExitReason.STOPPED, True),
        (["claimed", "started"], ExitReason.DIED, False),
        (["claimed", "started"], ExitReason.STOPPED, False),
        (["claimed", "started", "ended"], ExitReason.DIED, False),  # Its outcome could not be stored.
    ],
)
def test_the_supervisor_undoes_the_mark_unless_a_start_was_reported(w, reports, ending, is_unstarted):
    result = add.delay(1, 1)
    assert flags(w) == [(True, True)]
    [job], state = w.child.buffer, ReportedState()
    reporter = Reporter(SimpleNamespace(send=state.record), HeldDeliveries())
    for kind in reports:
        getattr(reporter, kind)(job if kind == "started" else [job])
    repair = Repair(
        exit_reason=ending, worker=UNREGISTERED_WORKER, held=state.held(), last_claimed_at=state.last_claimed_at
    )
    with sessions() as session:
        session.do(connections.close_all)  # The supervisor brings its own.
        session.do(repair.carry_out, repairs := DatabaseRepairs())
        session.do(repairs.disconnect)
    assert may_start(result, claim_as_a_thread()) == is_unstarted


@pytest.mark.processes
def test_a_full_process_pool_claims_nothing_and_lets_other_jobs_pass(celery_worker, holding):
    with holding("full"):
        waiting = [tasks.holds.delay("full") for _ in range(4)]
        celery_worker("--threads=2")
        until(lambda: runs("full", "began") == 2)
        for native in (pool_tasks.in_thread, pool_tasks.in_coroutine):
            finished(native.using(queue_name="celery").enqueue())
        assert value("SELECT sum(delivery) FROM pgbus_messages") == 2
    until(lambda: value("SELECT count(*) FROM pgbus_messages") == 0)
    assert [(one.state, job_of(one).delivery) for one in waiting] == [("SUCCESS", 1)] * 4


@pytest.mark.processes
def test_a_child_that_has_worked_runs_no_statement_to_start_a_task(celery_worker, holding):
    def is_marked_by_claim(result):
        same = "ids.xmin = message.xmin FROM pgbus_celery_ids AS ids JOIN pgbus_messages AS message ON id = job_id"
        return value(f"SELECT {same} WHERE task_id = %s AND ids.started = 1", result.id)

    worker = celery_worker("--threads=1", pgbus={"VISIBILITY_TIMEOUT": 3600})
    [process] = worker.ready()
    with holding("first"):
        first = tasks.holds.delay("first")
        until(lambda: runs("first"))
        assert is_marked_by_claim(first) is False
    with holding("second"):
        second = tasks.holds.delay("second")
        until(lambda: runs("second"))
        assert is_marked_by_claim(second) is True
        os.kill(process, signal.SIGKILL)
        until(second.ready)
    assert (second.state, runs("second", "began")) == ("FAILURE", 1)
