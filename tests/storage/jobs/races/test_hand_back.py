"""An operator takes a running job from its worker. The run is superseded first, and the job runs again."""

from __future__ import annotations

import pytest
from django.db import transaction

from django_pgbus.models import Message, Slot
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues import leases
from django_pgbus.tasks import lifecycle
from tests.storage import jobs
from tests.support.constrained import enqueue, one
from tests.support.guards import patch_lifecycle
from tests.support.queueing import (
    COMMITTED,
    LEASE,
    claim,
    claim_one,
    complete,
    dead_letter,
    expire_leases,
    fail,
    holding,
    put,
    requeue_expired,
    snooze,
    state,
)
from tests.support.running import a_worker
from tests.support.sessions import execute, sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [COMMITTED, pytest.mark.races]

ENDINGS = {"succeed": complete, "fail": fail, "snooze": snooze, "give up": dead_letter}
ENDED = {"succeed": "succeeded", "fail": "delayed", "snooze": "delayed", "give up": "dead"}


def now():
    return execute("SELECT statement_timestamp()")[0][0]


def test_a_handed_back_job_is_ready_and_its_worker_learns_at_the_next_heartbeat():
    (id,) = put()
    delivery = claim_one()
    assert lifecycle.hand_back_running([id]) == [id]
    message = Message.objects.get(id=id)
    assert (message.leased_until, message.delivery, message.attempts, message.suspect) == (None, 2, 0, False)
    assert leases.renew(holding(delivery), LEASE).superseded == [delivery]
    assert complete(delivery) == set()
    assert [(d.id, d.delivery) for d in claim()] == [(id, 3)]


def test_only_running_jobs_are_handed_back():
    running, ready = put(2)
    assert [d.id for d in claim(limit=1)] == [running]
    assert lifecycle.hand_back_running([running, ready, 10**9]) == [running]


def test_a_job_claimed_after_the_operator_saw_it_is_not_handed_back():
    (id,) = put()
    seen = now()
    delivery = claim_one()
    assert lifecycle.hand_back_running([id], seen) == []
    assert lifecycle.hand_back_running([id], now()) == [id]
    assert complete(delivery) == set()


def test_a_job_marked_for_discard_is_not_handed_back():
    (id,) = put()
    claim()
    lifecycle.discard([id])
    assert lifecycle.hand_back_running([id]) == []
    assert state(id) == "running"


@pytest.mark.parametrize("ending", ENDINGS)
def test_a_run_that_ends_before_the_hand_back_counts(ending):
    (id,) = put()
    delivery = claim_one()
    with sessions(2) as (worker, person):
        worker.open()
        worker.do(ENDINGS[ending], delivery)
        taken = person.begin(lifecycle.hand_back_running, [id])
        person.wait_until_blocked()
        worker.commit()
        assert taken.result(TIMEOUT_SECONDS) == []
    assert state(id) == ENDED[ending]


@pytest.mark.parametrize("ending", ENDINGS)
def test_a_run_that_ends_after_the_hand_back_changes_nothing(ending):
    (id,) = put()
    delivery = claim_one()
    with sessions(2) as (person, worker):
        person.open()
        assert person.do(lifecycle.hand_back_running, [id]) == [id]
        late = worker.begin(ENDINGS[ending], delivery)
        worker.wait_until_blocked()
        person.commit()
        assert not late.result(TIMEOUT_SECONDS)
    assert state(id) == "ready"


def test_only_one_of_two_concurrent_hand_backs_takes_the_job():
    (id,) = put()
    claim()
    with sessions(2) as (one_person, other):
        one_person.open()
        assert one_person.do(lifecycle.hand_back_running, [id]) == [id]
        taken = other.begin(lifecycle.hand_back_running, [id])
        other.wait_until_blocked()
        one_person.commit()
        assert taken.result(TIMEOUT_SECONDS) == []
    assert Message.objects.get(id=id).delivery == 2


def test_a_job_claimed_again_between_read_and_lock_is_not_handed_back(monkeypatch):
    (id,) = put()
    claim()
    requeue = recover.requeue

    def meanwhile(pairs, **more):
        requeue(pairs)
        claim_one()
        return requeue(pairs, **more)

    patch_lifecycle(monkeypatch, "requeue", meanwhile)
    assert lifecycle.hand_back_running([id]) == []
    assert (state(id), Message.objects.get(id=id).delivery) == ("running", 3)


def test_a_handed_back_job_keeps_its_slot_and_no_other_is_promoted():
    id, other = enqueue(one, "a"), enqueue(one, "a")
    pick_up(claim())
    assert lifecycle.hand_back_running([id]) == [id]
    assert (state(other), Slot.objects.get().message_id, Slot.objects.get().leased_until) == ("parked", id, None)
    assert [d.id for d in pick_up(claim()).taken] == [id]


def test_a_rolled_back_hand_back_leaves_the_run_alone():
    (id,) = put()
    delivery = claim_one()
    with sessions() as person:
        person.open()
        person.do(lifecycle.hand_back_running, [id])
        person.roll_back()
    assert complete(delivery) == {id}


def lose_the_lease(ids):
    with transaction.atomic():  # No beat comes in between.
        expire_leases(*ids)
        return requeue_expired(*ids)


@pytest.mark.parametrize(("take_away", "next_delivery"), [(lose_the_lease, 2), (lifecycle.hand_back_running, 3)])
def test_a_superseded_async_run_is_cancelled_and_runs_again(take_away, next_delivery):
    jobs.reached["awaits"].clear()
    jobs.reached["cancelled"].clear()
    id = int(jobs.awaits.enqueue(60).id)
    with a_worker(beat=0.1):
        assert jobs.reached["awaits"].wait(TIMEOUT_SECONDS)
        jobs.reached["awaits"].clear()
        assert take_away([id]) == [id]
        assert jobs.reached["cancelled"].wait(TIMEOUT_SECONDS), "the first run is cancelled"
        assert jobs.reached["awaits"].wait(TIMEOUT_SECONDS), "it begins once more"
        assert Message.objects.get(id=id).delivery == next_delivery
        lifecycle.discard([id])
        until(lambda: state(id) == "discarded")
