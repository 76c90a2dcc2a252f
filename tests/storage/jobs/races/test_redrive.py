"""A redriven dead letter goes into the line once, under its id, with its history."""

from __future__ import annotations

import pytest

from django_pgbus.models import DeadLetter, Message
from django_pgbus.storage.postgres.values import numbers
from django_pgbus.tasks import lifecycle
from tests.support.mutations import resolve_statement
from tests.support.queueing import COMMITTED, claim_one, complete, dead_letter, put, state
from tests.support.sessions import sessions
from tests.support.waiting import TIMEOUT_SECONDS

pytestmark = [COMMITTED, pytest.mark.races]


def redrive(ids):
    return lifecycle.redrive(ids).ids


@pytest.fixture
def dead():
    (id,) = put()
    dead_letter(claim_one())
    return id


def test_two_concurrent_redrives_requeue_the_job_once(dead):
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(redrive, [dead]) == [dead]
        late = bob.begin(redrive, [dead])
        bob.wait_until_blocked()
        ann.commit()
        assert late.result(TIMEOUT_SECONDS) == []
    assert Message.objects.filter(id=dead).count() == 1


def test_only_one_of_a_concurrent_redrive_and_discard_finds_the_dead_letter(dead):
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(redrive, [dead]) == [dead]
        late = bob.begin(lifecycle.discard_dead, [dead])
        bob.wait_until_blocked()
        ann.commit()
        assert late.result(TIMEOUT_SECONDS) == []
    assert state(dead) == "ready"


def test_a_redrive_that_rolls_back_leaves_the_dead_letter(dead):
    with sessions() as person:
        person.open()
        person.do(redrive, [dead])
        person.roll_back()
    assert DeadLetter.objects.get().id == dead
    assert not Message.objects.exists()


def test_a_redriven_job_has_fresh_attempts_its_history_and_a_higher_delivery(dead):
    redrive([dead])
    delivery = claim_one()
    assert (delivery.id, delivery.attempts, delivery.delivery > 1) == (dead, 1, True)
    assert "ValueError" in delivery.errors
    assert complete(delivery) == {dead}


def test_a_claim_waits_for_no_redrive(dead):
    other = put()
    with sessions() as person:
        person.open()
        person.do(redrive, [dead])
        assert [claim_one().id] == other
        person.commit()
    assert claim_one().id == dead


def test_the_run_that_died_cannot_come_back_after_the_redrive(dead):
    (old_id,) = put()
    old = claim_one()
    dead_letter(old)
    redrive([old_id])
    assert complete(old) == set()
    assert state(old_id) == "ready"


@pytest.mark.parametrize("decide", [redrive, lifecycle.discard_dead])
def test_an_action_that_hits_a_conflict_is_retried_as_a_whole(dead, decide, monkeypatch):
    """Also for ids that can be read only once."""
    from django.db import OperationalError

    name = {redrive: "REDRIVE", lifecycle.discard_dead: "DISCARD_DEAD"}[decide]
    real, tries = getattr(*resolve_statement(name)), []

    class Conflict(OperationalError):
        sqlstate = "40P01"

    class Once:
        def rows(self, **params):
            tries.append(params["ids"])
            if len(tries) == 1:
                raise Conflict("deadlock")
            return real.rows(**params)

    monkeypatch.setattr(*resolve_statement(name), Once())
    assert decide(id for id in [dead]) == [dead]
    assert tries in ([[dead]] * 2, [numbers([dead])] * 2)
