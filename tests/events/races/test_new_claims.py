"""A job that has inherited a slot claims its event without a transaction, unless anything stands in the way."""

from __future__ import annotations

import uuid

import pytest

from django_pgbus.events.processed_events import take_new
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.queues.message import identity_of
from tests.events.races.claims import held_by, is_held
from tests.events.sample_handlers import claim_events, pick_up, publish_once
from tests.support.queueing import COMMITTED
from tests.support.sessions import sessions

pytestmark = [COMMITTED, pytest.mark.races]


def copies(count):
    event = uuid.uuid4()
    for _ in range(count):
        publish_once(event)
    return event, *sorted(claim_events(), key=lambda delivery: delivery.id)


def test_only_the_first_of_two_copies_gets_the_claim():
    event, first, second = copies(2)
    assert take_new([first, second]) == {first.id}
    assert take_new([second]) == set()
    assert is_held(event, first)


def test_a_job_that_has_lost_its_lease_gets_no_claim():
    event, job = copies(1)
    recover.requeue([identity_of(job)])
    assert (take_new([job]), held_by(event)) == (set(), None)


def test_a_job_that_is_being_requeued_gets_no_claim():
    event, job = copies(1)
    with sessions() as operator:
        operator.open()
        operator.do(recover.requeue, [identity_of(job)])
        assert take_new([job]) == set()
        operator.commit()
    assert held_by(event) is None


def test_an_uncommitted_claim_is_not_waited_for():
    event, first, second = copies(2)
    with sessions() as other:
        other.open()
        assert other.do(pick_up, first).taken == [first]
        assert take_new([second]) == set()
        other.commit()
    assert is_held(event, first)
