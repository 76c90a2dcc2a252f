"""Firing against other workers, crashes and callers' open transactions."""

from __future__ import annotations

import pytest
from django.db import Error, OperationalError, connection

from django_pgbus import pause_schedule, recurring, run_schedule, schedule, unschedule
from django_pgbus.schedules import firing, sweeps
from django_pgbus.schedules.deploys import CodeVersion
from tests.schedules.support import at, fire, limited_block, plain, queued_slots, row, unique_reject
from tests.support.mutations import fails_if, without
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute, sessions
from tests.support.statements import LockGuard

pytestmark = [COMMITTED, pytest.mark.usefixtures("clock")]

HOUR = 3600


@pytest.fixture
def other():
    with sessions() as session:
        yield session


@fails_if(without("schedules.LOCK_DUE", "FOR UPDATE SKIP LOCKED"))
def test_second_worker_skips_a_schedule_that_is_being_fired(other):
    schedule("one", plain, every=HOUR)
    other.open()
    other.do(fire, at(1))
    try:
        assert fire(at(1)).schedules == 0
    except OperationalError as error:
        raise AssertionError("The second worker waited for the first one's lock.") from error
    other.commit()
    assert fire(at(1)).schedules == 0
    assert queued_slots() == [at(1)]


def test_worker_that_dies_before_its_commit_loses_no_slot(other, monkeypatch):
    schedule("one", plain, every=HOUR)
    with monkeypatch.context() as patch:
        patch.setattr(
            firing, "isolate_commit_hooks", lambda *_: execute("SELECT pg_terminate_backend(pg_backend_pid())")
        )
        with pytest.raises(Error):
            other.do(fire, at(1))
    execute("SELECT FROM pgbus_schedules FOR UPDATE")  # Waits until the server has rolled back.
    assert queued_slots() == []
    fire(at(1))
    assert queued_slots() == [at(1)]


@pytest.mark.parametrize(
    ("change", "later_slots"),
    [
        (lambda: schedule("one", plain, every=HOUR, args=["new"]), [at(2)]),
        (lambda: pause_schedule("one"), []),
        (lambda: unschedule("one"), []),
    ],
    ids=["edit", "pause", "unschedule"],
)
def test_change_waits_for_the_firing_transaction_and_repeats_no_slot(change, later_slots):
    schedule("one", plain, every=HOUR, missed="all")
    with sessions(2) as (worker, caller):
        worker.open()
        worker.do(fire, at(1))
        changed = caller.begin(change)
        caller.wait_until_blocked()
        worker.commit()
        assert changed.result()
    fire(at(2))
    assert queued_slots() == [at(1), *later_slots]


def test_two_callers_create_one_schedule():
    with sessions(2) as (first, second):
        first.open()
        first.do(schedule, "one", plain, every=HOUR, args=[1])
        replaced = second.begin(schedule, "one", plain, every=HOUR, args=[2])
        second.wait_until_blocked()
        first.commit()
        assert not replaced.result().created
    assert [job.args for job in fire(at(1)).results] == [[2]]


def test_open_transaction_delays_only_the_schedule_that_it_changed(other):
    for name in ("changed", "unchanged"):
        schedule(name, plain, every=HOUR, args=[name])
    other.open()
    other.do(pause_schedule, "changed")
    other.do(schedule, "unchanged", plain, every=HOUR, args=["unchanged"])
    assert [job.args for job in fire(at(1)).results] == [["unchanged"]]
    other.roll_back()
    assert [job.args for job in fire(at(1)).results] == [["changed"]]


def test_open_transaction_that_holds_a_uniqueness_key_delays_no_other_schedule(other):
    for name in ("one", "free"):
        schedule(name, unique_reject, every=HOUR, args=[name])
    other.open()
    other.do(unique_reject.enqueue, "one")
    assert [job.args for job in fire(at(1)).results] == [["free"]]
    assert (row().next_slot, row().error) == (at(1), "")
    other.roll_back()
    assert [job.args for job in fire(at(1, 0, 1)).results] == [["one"]]


def test_locked_row_delays_no_other_schedule_of_a_deploy(other, empty_registry):
    schedule("locked", plain, every=HOUR)
    for name in ("locked", "second"):
        recurring(every=HOUR, name=name)(plain)
    version = CodeVersion(empty_registry.definitions(), lease_seconds=30)
    other.open()
    other.do(pause_schedule, "locked")
    assert not version.sync(lock_timeout="1ms")
    assert row("second").declared_by == [version.fingerprint]
    other.roll_back()
    assert version.sync()
    assert row("locked").declared_by == [version.fingerprint]


def test_operations_follow_the_lock_order(empty_registry):
    guard = LockGuard()
    recurring(every=HOUR, args=["key"], overlap="skip")(limited_block)
    version = CodeVersion(empty_registry.definitions(), lease_seconds=30)
    with connection.execute_wrapper(guard):
        version.sync()
        assert len(fire(at(1), version.fingerprint).results) == 1
        schedule("one", unique_reject, every=HOUR, args=["key"])
        run_schedule("one")
        assert fire(at(1)).schedules == 1
        pause_schedule("one")
        unschedule("one")
        sweeps.mark_removed()
    assert {"schedule_versions", "schedules"} <= set(guard.seen)
