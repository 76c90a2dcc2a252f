"""The supervisor requeues the jobs of an ended process, on a dedicated connection."""

from __future__ import annotations

import uuid

import pytest
from django.db import connection

from django_pgbus.storage.queues import sweeps
from django_pgbus.storage.queues.models import Delayed, Message
from django_pgbus.worker import sql as worker_sql
from django_pgbus.worker.supervisor.exit_codes import ExitReason
from django_pgbus.worker.supervisor.recovery import DatabaseRepairs, Repair, RepairLoop
from django_pgbus.worker.supervisor.reported_state import HeldJob, TimedOut
from tests.storage.jobs import noop
from tests.support.constrained import enqueue, one, parked
from tests.support.factories import RunningMessageFactory, from_now
from tests.support.guards import skipping_promotion_check
from tests.support.sessions import execute
from tests.support.waiting import until

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture
def repairs():
    repairs = RepairLoop(DatabaseRepairs(), lambda: None)
    repairs.start()
    yield repairs
    repairs.finish(10)


def make(repairs, ending, held, **given):
    repairs.submit(repair := Repair(exit_reason=ending, held=held, **{"worker": uuid.uuid4(), **given}))
    until(lambda: repairs.idle)
    return repair


class LeasedMessageFactory(RunningMessageFactory):
    queue = "q"
    task = noop.module_path
    payload = '{"args": [], "kwargs": {}}'
    started = False
    claimed_at = from_now()
    leased_until = from_now(minutes=5)


def test_jobs_of_a_dead_process_are_suspects_and_only_the_started_keep_their_attempt(repairs):
    started, buffered, superseded = LeasedMessageFactory(), LeasedMessageFactory(), LeasedMessageFactory(delivery=9)

    make(
        repairs,
        ExitReason.DIED,
        [
            HeldJob(started.id, 1, True, False),
            HeldJob(buffered.id, 1, False, False),
            HeldJob(superseded.id, 8, True, False),
        ],
    )

    rows = {m.id: (m.suspect, m.attempts, m.leased_until is None, m.delivery) for m in Message.objects.all()}
    assert rows == {
        started.id: (True, 1, True, 2),
        buffered.id: (True, 0, True, 2),
        superseded.id: (False, 1, False, 9),
    }


def test_jobs_of_a_stopped_process_are_requeued_without_an_attempt(repairs):
    job = LeasedMessageFactory()

    make(repairs, ExitReason.STOPPED, [HeldJob(job.id, 1, True, False)])

    job.refresh_from_db()
    assert (job.suspect, job.attempts, job.leased_until, job.delivery) == (False, 0, None, 2)


@pytest.mark.parametrize("ending", [ExitReason.DIED, ExitReason.TIMED_OUT])
def test_unreported_claims_of_a_dead_process_are_requeued_too(repairs, ending):
    worker = uuid.uuid4()
    unreported, of_another = LeasedMessageFactory(worker=worker), LeasedMessageFactory()
    sweeps.find_levels()

    make(repairs, ending, [], worker=worker)

    unreported.refresh_from_db()
    of_another.refresh_from_db()
    assert (unreported.suspect, unreported.attempts, unreported.leased_until) == (False, 0, None)
    assert unreported.delivery == 2
    assert of_another.leased_until is not None


def test_a_hard_timeout_is_a_failed_attempt_of_its_job_alone(repairs):
    stuck, other = LeasedMessageFactory(), LeasedMessageFactory()

    make(
        repairs,
        ExitReason.TIMED_OUT,
        [HeldJob(stuck.id, 1, True, False), HeldJob(other.id, 1, True, False)],
        timed_out=TimedOut(stuck.id, 5, 7.0),
    )

    assert Delayed.objects.get().id == stuck.id
    assert "TaskTimeout" in str(Delayed.objects.get().errors)
    other.refresh_from_db()
    assert (other.attempts, other.leased_until) == (0, None)


@pytest.mark.needs_session("it knows sessions by their names")
def test_between_repairs_no_connection_is_held(repairs):
    make(repairs, ExitReason.STOPPED, [HeldJob(LeasedMessageFactory().id, 1, True, False)])
    connected = "SELECT pid FROM pg_stat_activity WHERE application_name = 'pgbus supervisor'"
    until(lambda: not execute(connected), seconds=10)


@pytest.mark.needs_session("it knows sessions by their names")
def test_a_connection_that_was_cut_is_opened_anew(repairs):
    make(repairs, ExitReason.STOPPED, [HeldJob(LeasedMessageFactory().id, 1, True, False)])
    job = LeasedMessageFactory()
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'pgbus supervisor'"
        )
    make(repairs, ExitReason.STOPPED, [HeldJob(job.id, 1, True, False)])
    job.refresh_from_db()
    assert job.leased_until is None


def test_a_job_waiting_for_the_slot_of_a_dead_process_is_promoted_at_once(repairs):
    """It died between its commit and its look; with a kill a second no dispatcher lives long enough to sweep."""
    with skipping_promotion_check():
        id = enqueue(one, "a")
    assert parked() == [id]
    make(repairs, ExitReason.DIED, [])
    assert parked() == []


def test_a_dead_dispatcher_is_replaced_at_once(repairs):
    dead, other = uuid.uuid4(), uuid.uuid4()
    worker_sql.ACQUIRE_LEADERSHIP.rows(office="dispatcher", worker=dead, term="1 hour")
    make(repairs, ExitReason.DIED, [], worker=dead)
    assert worker_sql.ACQUIRE_LEADERSHIP.rows(office="dispatcher", worker=other, term="1 hour")
