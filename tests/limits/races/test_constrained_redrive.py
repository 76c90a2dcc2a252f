"""A redriven dead letter acquires its key and slot like a new job, or stays a dead letter with the reason."""

from __future__ import annotations

import pytest

from django_pgbus import ConcurrencyLimitExceeded, JobNotUnique
from django_pgbus.models import DeadLetter
from django_pgbus.storage.jobs.outcomes import KeyConflict, LimitReached
from django_pgbus.tasks import lifecycle
from tests.support.constrained import enqueue, keys, one, one_or_error, parked, run, slots, unique, unique_and_one
from tests.support.guards import outcome_of, run_without_blocking, started, waits
from tests.support.mutations import combined_mutations, fails_if, without, without_in_function
from tests.support.queueing import COMMITTED, complete, dead_letter, state
from tests.support.sessions import sessions

pytestmark = [COMMITTED, pytest.mark.races]


def dead(task, *args):
    delivery = started(task, *args)
    dead_letter(delivery)
    return delivery.id


def enqueue_came_to(key):
    try:
        return enqueue(unique, key)
    except JobNotUnique:
        return JobNotUnique


def redrive(*ids):
    return lifecycle.redrive(ids)


@fails_if(without("LOCK_DEAD", "FOR UPDATE OF letter"))
def test_two_concurrent_redrives_requeue_the_job_once():
    id = dead(one, "a")
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(redrive, id).ids == [id]
        begun = bob.begin(redrive, id)
        bob.wait_until_blocked()
        ann.commit()
        came = outcome_of(begun)
        assert not isinstance(came, type)
        assert came.ids == []
    assert slots("a") == {id: 1}
    assert not DeadLetter.objects.exists()


LETS_ALL_IN = combined_mutations(
    without("ADMIT", ("OR taken.message_id IS NOT NULL", "OR true")),
    without_in_function(
        "pgbus_send_unique", ("IF job_id IS NULL THEN", "job_id := coalesce(job_id, 0); IF false THEN")
    ),
)


@pytest.mark.parametrize("end", ["commits", "rolls back"])
@fails_if(LETS_ALL_IN)
def test_an_enqueue_waits_for_a_redrive_that_takes_its_key(end):
    id = dead(unique, "a")
    with sessions(2) as (person, web):
        person.open()
        assert person.do(redrive, id).ids == [id]
        begun = web.begin(enqueue, unique, "a")
        assert waits(web, begun)
        person.commit() if end == "commits" else person.roll_back()
        came = outcome_of(begun)
    assert (came is JobNotUnique) == (end == "commits")
    assert enqueue_came_to("a") is JobNotUnique
    assert keys() == {"a": id if end == "commits" else came}
    assert state(id) == ("ready" if end == "commits" else "dead")


@pytest.mark.parametrize("end", ["commits", "rolls back"])
@fails_if(LETS_ALL_IN)
def test_a_redrive_waits_for_an_enqueue_that_takes_its_key(end):
    id = dead(unique, "a")
    with sessions(2) as (web, person):
        web.open()
        other = web.do(enqueue, unique, "a")
        begun = person.begin(redrive, id)
        assert waits(person, begun)
        web.commit() if end == "commits" else web.roll_back()
        redriven = begun.result(20)
    if end == "commits":
        assert redriven.refused == {id: KeyConflict(key="a", holder=other)}
    else:
        assert redriven.ids == [id]
    assert state(id) == ("dead" if end == "commits" else "ready")
    assert enqueue_came_to("a") is JobNotUnique


def test_a_redrive_and_an_enqueue_never_both_get_the_last_slot():
    id = dead(one_or_error, "a")
    with sessions(2) as (person, web):
        person.open()
        assert person.do(redrive, id).ids == [id]
        begun = web.begin(enqueue, one_or_error, "a")
        web.wait_until_blocked()
        person.commit()
        assert outcome_of(begun) is ConcurrencyLimitExceeded
    assert slots("a") == {id: 1}


def test_each_job_of_a_bulk_redrive_has_its_own_outcome():
    free, held, full, plain = dead(unique, "a"), dead(unique, "b"), dead(one_or_error, "c"), dead(one, "d")
    holder = enqueue(unique, "b")
    enqueue(one_or_error, "c")
    redriven = redrive(free, held, full, plain)
    assert redriven.ids == [free, plain]
    assert redriven.refused == {held: KeyConflict(key="b", holder=holder), full: LimitReached(key="c", to=1)}
    assert [state(id) for id in (free, held, full, plain)] == ["ready", "dead", "dead", "ready"]


def test_the_first_of_two_dead_letters_with_one_key_gets_it():
    first, second = dead(unique, "a"), dead(unique, "a")
    redriven = redrive(second, first)
    assert redriven.ids == [first]
    assert redriven.refused == {second: KeyConflict(key="a", holder=first)}


def test_a_redrive_makes_no_completion_wait():
    running = started(one_or_error, "a")
    dead_letter(running)
    id, other = running.id, started(one, "a")
    assert redrive(id).refused == {id: LimitReached(key="a", to=1)}
    with sessions(2) as (person, worker):
        person.open()
        assert person.do(redrive, id).ids == []
        assert run_without_blocking(worker, complete, other) == {other.id}
        assert person.do(redrive, id).ids == [id]
        waiting = run_without_blocking(worker, enqueue, one, "a")
        person.commit()
    assert (slots("a"), parked()) == ({id: 1}, [waiting])


def test_the_run_that_died_cannot_come_back_after_the_redrive():
    delivery = started(unique_and_one, "a")
    dead_letter(delivery)
    redrive(delivery.id)
    assert complete(delivery) == set()
    assert (keys(), slots()) == ({"a": delivery.id}, {delivery.id: 1})
    assert run().delivery > delivery.delivery + 1
