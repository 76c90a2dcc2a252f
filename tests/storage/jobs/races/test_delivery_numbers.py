"""A delivery number is never reused in the life of a job, whichever tables the job passes through."""

from __future__ import annotations

import json

import pytest

from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.outcomes import HeldMessage
from django_pgbus.tasks import lifecycle
from tests.support.mutations import fails_if, without
from tests.support.queueing import (
    COMMITTED,
    claim_one,
    dead_letter,
    expire_leases,
    fail,
    make_due,
    put,
    requeue,
    requeue_expired,
    snooze,
)

pytestmark = [COMMITTED, pytest.mark.races]


def retry(delivery):
    fail(delivery)
    recover.move_due(["default"])


def wait(delivery):
    snooze(delivery)
    make_due(delivery.id)
    recover.move_due(["default"])


def reap(delivery):
    recover.reap([HeldMessage(id=delivery.id, delivery=delivery.delivery, started=True)])


def let_lapse(delivery):
    expire_leases(delivery.id)
    requeue_expired(delivery.id)


def redrive(delivery):
    dead_letter(delivery)
    lifecycle.redrive([delivery.id])


WAYS = {"retry": retry, "snooze": wait, "hand back": requeue, "reap": reap, "lapse": let_lapse, "redrive": redrive}


def through_everything_twice():
    put()
    numbers = []
    for way in [*WAYS.values(), *reversed(WAYS.values())]:
        delivery = claim_one()
        numbers.append(delivery.delivery)
        way(delivery)
    numbers.append(claim_one().delivery)
    assert numbers == sorted(set(numbers)), numbers


def test_delivery_numbers_only_ever_rise():
    through_everything_twice()


@fails_if(without("REDRIVE", ("delivery + 1", "0")))
def test_a_redrive_starts_the_attempts_again_and_not_the_deliveries():
    through_everything_twice()


@fails_if(without("CLAIM", ("delivery = message.delivery + 1", "delivery = message.delivery")))
def test_each_claim_has_a_number_of_its_own():
    through_everything_twice()


@pytest.mark.parametrize(
    ("way", "attempts"),
    [("retry", 1), ("snooze", 0), ("hand back", 0), ("reap", 1), ("lapse", 0), ("redrive", 0)],
)
def test_attempts_are_counted_apart_from_deliveries(way, attempts):
    """A retry and a lost run that had started are attempts; a claim that came to no run is none."""
    put()
    WAYS[way](claim_one())
    delivery = claim_one()
    assert (delivery.delivery > 1, delivery.attempts) == (True, attempts + 1)


@fails_if(without("REQUEUE", "- CASE WHEN mine.counted THEN 0 ELSE 1 END"))
def test_five_deploys_over_one_long_job_do_not_use_up_its_attempts():
    put()
    for _ in range(5):
        requeue(claim_one())
    delivery = claim_one()
    assert (delivery.attempts, delivery.errors) == (1, None)


def test_the_error_history_follows_the_job_and_keeps_the_last_ten():
    (id,) = put()
    for _ in range(12):
        retry(claim_one())
    redrive(claim_one())
    let_lapse(claim_one())
    delivery = claim_one()
    assert len(json.loads(delivery.errors)) == 10
    assert delivery.id == id
