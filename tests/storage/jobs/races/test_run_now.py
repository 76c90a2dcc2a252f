"""An operator runs delayed jobs now. Each is queued once, under the same rules as a job that is due."""

from __future__ import annotations

from datetime import timedelta

import pytest

from django_pgbus.models import BlockedExecution, Delayed, Message, Slot
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues import queue, wake
from django_pgbus.storage.queues.message import Level
from django_pgbus.tasks import lifecycle
from tests.support.constrained import enqueue, make_parked_due, one
from tests.support.queueing import (
    COMMITTED,
    claim,
    claim_one,
    complete,
    fail,
    insert,
    make_due,
    new_job,
    put,
    snooze,
    state,
)
from tests.support.running import a_worker
from tests.support.sessions import sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [COMMITTED, pytest.mark.races]


def later(seconds=3600.0, **more):
    return insert(new_job(due=timedelta(seconds=seconds), **more)).id


def parked_until_due(key="a"):
    """Return a job that snoozed: it has given its slot back and is parked until it is due."""
    id = enqueue(one, key)
    (delivery,) = pick_up(claim()).taken
    snooze(delivery, delay=3600)
    assert BlockedExecution.objects.get(id=id).due_at is not None
    return id


def test_the_job_is_queued_last_with_all_its_fields():
    (id,) = put(queue="mail", priority=4)
    fail(claim_one(levels=[Level("mail", 4)]), delay=3600)
    before = Delayed.objects.values().get(id=id)
    (waiting,) = put(queue="mail", priority=4)
    assert lifecycle.run_now([id]).in_line == {id}
    after = Message.objects.values().get(id=id)
    only_of_delayed_jobs = {"due_at", "reason", "debounce_key", "first_call_at", "released_key", "released_at"}
    kept = before.keys() - only_of_delayed_jobs
    assert {name: after[name] for name in kept} == {name: before[name] for name in kept}
    assert (after["attempts"], len(after["errors"]), after["suspect"]) == (1, 1, False)
    assert [d.id for d in claim(levels=[Level("mail", 4)])] == [waiting, id]


def test_run_now_reports_the_outcome_of_each_job():
    parked_one, delayed_one = parked_until_due(), later()
    running, ready = put(2)
    assert claim(limit=1)[0].id == running
    told = lifecycle.run_now([ready, running, delayed_one, parked_one, 10**9])
    assert (told.in_line, told.parked, told.left) == ({delayed_one}, {parked_one}, {ready, running, 10**9})


@pytest.mark.needs_session("it is woken by a notification", listen="none")
def test_run_now_notifies_an_idle_worker(monkeypatch):
    monkeypatch.setattr(wake, "is_due_soon", lambda seconds: seconds < 60)
    id = later()
    with a_worker(poll=30.0) as worker:
        until(lambda: worker.process._consumer._claimer.floors)
        lifecycle.run_now([id])
        until(lambda: state(id) == "succeeded")


def test_run_now_waits_for_a_mover_and_the_job_is_queued_once():
    id = later()
    make_due(id)
    with sessions(2) as (mover, person):
        mover.open()
        assert len(mover.do(recover.move_due, ["default"])) == 1
        asked = person.begin(lifecycle.run_now, [id])
        person.wait_until_blocked()
        mover.commit()
        assert asked.result(TIMEOUT_SECONDS).left == {id}
    assert [d.id for d in claim()] == [id]


def test_run_now_moves_the_job_if_a_mover_rolls_back():
    id = later()
    make_due(id)
    with sessions(2) as (mover, person):
        mover.open()
        mover.do(recover.move_due, ["default"])
        asked = person.begin(lifecycle.run_now, [id])
        person.wait_until_blocked()
        mover.roll_back()
        assert asked.result(TIMEOUT_SECONDS).in_line == {id}
    assert [d.id for d in claim()] == [id]


def test_a_mover_skips_a_job_that_run_now_is_moving():
    mine, other = later(), later()
    make_due(mine, other)
    with sessions() as person:
        person.open()
        assert person.do(lifecycle.run_now, [mine]).in_line == {mine}
        assert len(queue.move_due(["default"])) == 1
        assert [d.id for d in claim()] == [other], "nobody sees it before the commit"
        person.commit()
    assert queue.move_due(["default"]) == []
    assert [d.id for d in claim()] == [mine]


def test_only_one_of_two_concurrent_calls_moves_the_job():
    ids = [later() for _ in range(3)]
    with sessions(2) as (one_person, other):
        one_person.open()
        assert one_person.do(lifecycle.run_now, ids[:2]).in_line == {*ids[:2]}
        asked = other.begin(lifecycle.run_now, ids[::-1])
        other.wait_until_blocked()
        one_person.commit()
        told = asked.result(TIMEOUT_SECONDS)
    assert (told.in_line, told.left) == ({ids[2]}, {*ids[:2]})
    assert sorted(d.id for d in claim()) == ids


@pytest.mark.parametrize("first", ["discard", "run now"])
def test_a_concurrent_discard_and_run_now_agree(first):
    id = later()
    calls = {"discard": lifecycle.discard, "run now": lifecycle.run_now}
    (second,) = calls.keys() - {first}
    with sessions(2) as (one_person, other):
        one_person.open()
        one_person.do(calls[first], [id])
        asked = other.begin(calls[second], [id])
        other.wait_until_blocked()
        one_person.commit()
        told = asked.result(TIMEOUT_SECONDS)
    # A discard looks for what has moved meanwhile; there is nothing left to run of what was discarded.
    assert (told.settled if first == "run now" else told.left) == {id}
    assert state(id) == "discarded"


def test_a_rolled_back_run_now_changes_nothing():
    id, parked_one = later(), parked_until_due()
    before = Delayed.objects.values().get(id=id), BlockedExecution.objects.values().get(id=parked_one)
    with sessions() as person:
        person.open()
        person.do(lifecycle.run_now, [id, parked_one])
        person.roll_back()
    assert (Delayed.objects.values().get(id=id), BlockedExecution.objects.values().get(id=parked_one)) == before


def test_a_job_that_a_worker_claimed_meanwhile_is_unchanged():
    id = later()
    make_due(id)
    recover.move_due(["default"])
    delivery = claim_one()
    assert lifecycle.run_now([id]).left == {id}
    assert complete(delivery) == {id}


def test_a_retried_job_runs_with_the_slot_that_it_kept():
    id = enqueue(one, "a")
    other = enqueue(one, "a")
    fail(*pick_up(claim()).taken, delay=3600)
    assert lifecycle.run_now([id]).in_line == {id}
    assert [d.id for d in pick_up(claim()).taken] == [id]
    assert (state(other), Slot.objects.get().message_id) == ("parked", id)


def test_a_parked_job_gets_no_slot_that_is_taken():
    id = parked_until_due()
    other = enqueue(one, "a")
    (running,) = pick_up(claim()).taken
    assert running.id == other
    assert lifecycle.run_now([id]).parked == {id}
    assert (state(id), BlockedExecution.objects.get(id=id).due_at) == ("parked", None)
    complete(running)
    assert [d.id for d in pick_up(claim()).taken] == [id]


def test_a_parked_job_is_promoted_if_a_slot_is_free():
    id = parked_until_due()
    assert lifecycle.run_now([id]).parked == {id}
    assert [d.id for d in pick_up(claim()).taken] == [id]


def test_run_now_waits_for_a_mover_of_a_parked_job_and_one_slot_is_given():
    id = parked_until_due()
    make_parked_due(id)
    with sessions(2) as (mover, person):
        mover.open()
        mover.do(recover.move_due, ["default"])
        asked = person.begin(lifecycle.run_now, [id])
        person.wait_until_blocked()
        mover.commit()
        assert asked.result(TIMEOUT_SECONDS).left == {id}
    until(lambda: state(id) == "ready")
    assert Slot.objects.get().message_id == id
