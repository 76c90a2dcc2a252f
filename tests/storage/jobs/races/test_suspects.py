"""
A job that kills its worker runs out of attempts, and its neighbours do not.

The tests simulate a process that claims jobs, starts some and dies, and a supervisor that requeues them.
"""

from __future__ import annotations

import uuid

import pytest

from django_pgbus.models import Message
from django_pgbus.storage.jobs import end as job_end
from django_pgbus.storage.jobs import operations, recover
from django_pgbus.storage.jobs.outcomes import DeadLettered, HeldMessage
from django_pgbus.storage.queues import leases
from django_pgbus.storage.queues.claimer import Claimer
from tests.support.mutations import fails_if, without
from tests.support.queueing import (
    COMMITTED,
    DEFAULT,
    LEASE,
    SUSPECTS,
    claim,
    claim_one,
    complete,
    expire_leases,
    fail,
    holding,
    put,
    requeue,
    requeue_expired,
)

pytestmark = [COMMITTED, pytest.mark.races]

THREADS = 10
MAX_ATTEMPTS = 5


def attempts():
    return dict(Message.objects.values_list("id", "attempts"))


def held(deliveries, started):
    return [
        HeldMessage(id=d.id, delivery=d.delivery, started=d.id in started or d.level.suspect, suspect=d.level.suspect)
        for d in deliveries
    ]


def run_until_dead(killer):
    """Play one life of a process: fill the buffer, run in order, a suspect alone beside a few others, die or finish."""
    line = Claimer()
    suspect = claim(line, 1, [SUSPECTS])
    others = claim(line, 40, [DEFAULT])
    ran = [*suspect, *others]
    spent = [d for d in ran if d.attempts > MAX_ATTEMPTS]
    ran = [d for d in ran if d not in spent]
    dies = next((place for place, d in enumerate(ran) if d.id == killer), None)
    if dies is None:
        complete(*ran)
    else:
        last_start = max(dies + 1, THREADS)
        survived = ran[:dies][: max(0, dies - THREADS)]
        complete(*survived)
        started = {d.id for d in ran[:last_start]}
        recover.reap(held([d for d in ran if d not in survived], started))
    return spent


def test_one_crashing_job_does_not_exhaust_a_hundred_others():
    ids = put(100)
    killer = ids[37]
    spent = []
    for _ in range(60):
        if not Message.objects.exists():
            break
        if gone := run_until_dead(killer):
            spent += gone
            for delivery in gone:
                job_end.dead_letter(
                    [DeadLettered(delivery=delivery, reason="exhausted", error=None, ran_for=0, ended=0, not_run=True)],
                    0,
                )
    assert [d.id for d in spent] == [killer]
    assert not Message.objects.exists()
    dead = operations.find(killer)
    assert (dead.state, dead.attempts) == ("dead", MAX_ATTEMPTS)
    assert {operations.find(id).state for id in ids if id != killer} == {"succeeded"}


def test_an_attempt_counts_only_if_it_had_started():
    put(3)
    first, second, third = claim()
    recover.reap(held([first, second, third], {first.id}))
    assert attempts() == {first.id: 1, second.id: 0, third.id: 0}
    assert set(Message.objects.values_list("suspect", flat=True)) == {True}


def test_if_a_suspect_ran_only_its_attempt_counts():
    put(3)
    first, *rest = claim()
    recover.reap(held([first], {first.id}))
    (suspect,) = claim(levels=[SUSPECTS])
    requeue(*rest)
    neighbours = claim(levels=[DEFAULT])
    recover.reap(held([suspect, *neighbours], {d.id for d in neighbours}))
    assert attempts() == {first.id: 2, **{d.id: 0 for d in neighbours}}


@fails_if(without("REQUEUE_EXPIRED", ("AND other.started", "AND false")))
def test_without_a_supervisor_the_rescan_counts_attempts_in_the_same_way():
    put(3)
    first, *rest = claim()
    expire_leases(first.id)
    leases.renew(holding(*rest), LEASE)
    requeue_expired(first.id)
    requeue(*rest)
    worker = uuid.uuid4()
    (suspect,) = claim(levels=[SUSPECTS], worker=worker)
    neighbours = claim(levels=[DEFAULT], worker=worker)
    for neighbour in neighbours:
        neighbour.started = True
    leases.renew(holding(suspect, *neighbours), LEASE)
    expire_leases(suspect.id, *(d.id for d in neighbours))
    assert len(requeue_expired(suspect.id, *(d.id for d in neighbours))) == 3
    assert attempts() == {first.id: 1, **{d.id: 0 for d in neighbours}}


def test_a_suspect_of_another_process_excuses_no_job():
    put(2)
    first, second = claim()
    recover.reap(held([first], {first.id}))
    (suspect,) = claim(levels=[SUSPECTS], worker=uuid.uuid4())
    second.started = True
    leases.renew(holding(second), LEASE)
    expire_leases(suspect.id, second.id)
    requeue_expired(suspect.id, second.id)
    assert attempts() == {first.id: 2, second.id: 1}


def test_an_expired_run_counts_if_a_heartbeat_recorded_its_start():
    put(2)
    started, buffered = claim()
    started.started = True
    leases.renew(holding(started, buffered), LEASE)
    expire_leases(started.id, buffered.id)
    requeue_expired(started.id, buffered.id)
    assert attempts() == {started.id: 1, buffered.id: 0}
    entry = Message.objects.get(id=started.id).errors[0]
    assert entry["exception"] == "django_pgbus.exceptions.WorkerLost"
    assert (entry["attempt"], set(entry)) == (
        1,
        {"exception", "traceback", "worker", "attempt", "started_at", "failed_at"},
    )


def test_suspects_form_a_level_of_their_own():
    put(2)
    suspect, other = claim()
    recover.reap(held([suspect], {suspect.id}))
    requeue(other)
    assert [d.id for d in claim(levels=[DEFAULT])] == [other.id]
    assert [d.id for d in claim(levels=[SUSPECTS])] == [suspect.id]


@pytest.mark.parametrize("end", [fail, requeue], ids=["fails", "is handed back"])
def test_a_normal_outcome_clears_the_mark_and_a_hand_back_does_not(end):
    put()
    delivery = claim_one()
    recover.reap(held([delivery], {delivery.id}))
    end(claim_one())
    recover.move_due(["default"])
    assert Message.objects.get().suspect is (end is requeue)


def test_a_crashed_suspect_that_is_reaped_twice_counts_once():
    """The supervisor repeats a repair whose reply was lost."""
    put()
    delivery = claim_one()
    assert recover.reap(held([delivery], {delivery.id})) == [delivery.id]
    assert recover.reap(held([delivery], {delivery.id})) == []
    assert attempts() == {delivery.id: 1}
