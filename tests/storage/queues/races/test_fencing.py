"""A superseded delivery changes nothing, whatever its outcome."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from django_pgbus.models import Message
from django_pgbus.runtime.execution.executor import Executor, Superseded
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.queues import leases
from tests.storage import jobs
from tests.support.mutations import mutated_statement, resolve_statement
from tests.support.queueing import (
    COMMITTED,
    LEASE,
    SAME_HELD,
    SAME_OUTCOME,
    claim_one,
    complete,
    complete_transactional,
    dead_letter,
    expire_leases,
    fail,
    holding,
    put,
    requeue,
    requeue_expired,
    snooze,
)
from tests.support.sessions import sessions

pytestmark = [COMMITTED, pytest.mark.races]


def renew(delivery):
    return [delivery.id] if not leases.renew(holding(delivery), LEASE).superseded else []


OLDER = SAME_OUTCOME, "true"
RELEASED = "message.leased_until IS NOT NULL", "true"
OLDER_HELD = "message.delivery = held.delivery", "true"
# What a run may come to, and the guards of its statement: against an older delivery, against a released one.
ENDINGS = {
    "complete": (complete, "SUCCEED", OLDER, RELEASED),
    "fail": (fail, "RESCHEDULE", OLDER, RELEASED),
    "snooze": (snooze, "RESCHEDULE", OLDER, RELEASED),
    "give up": (dead_letter, "DEAD_LETTER", OLDER, RELEASED),
    "hand back": (requeue, "REQUEUE", OLDER_HELD, RELEASED),
    "renew": (renew, "RENEW", (SAME_HELD, "true"), ("message.leased_until > statement_timestamp()", "true")),
}


def released(delivery):
    expire_leases(delivery.id)
    assert requeue_expired(delivery.id) == [delivery.id]


def taken_over(delivery):
    released(delivery)
    assert claim_one().delivery > delivery.delivery


def handed_back_by_its_supervisor(delivery):
    assert requeue(delivery) == [delivery.id]
    assert claim_one().delivery > delivery.delivery


@pytest.mark.parametrize(
    "guarded", [True, pytest.param(False, marks=pytest.mark.mutation)], ids=["holds", "fails without its guard"]
)
@pytest.mark.parametrize("supersede", [released, taken_over, handed_back_by_its_supervisor])
@pytest.mark.parametrize("ending", ENDINGS)
def test_a_superseded_delivery_changes_nothing(ending, supersede, guarded, monkeypatch):
    end, statement, older, not_leased = ENDINGS[ending]
    (id,) = put()
    delivery = claim_one()
    supersede(delivery)
    row = Message.objects.values().get(id=id)
    if not guarded:
        monkeypatch.setattr(
            *resolve_statement(statement),
            mutated_statement(statement, *(not_leased if supersede is released else older)),
        )
    untouched = not end(delivery) and Message.objects.filter(id=id).values().first() == row
    # A renewal whose guard against older deliveries is missing would lengthen its successor's lease.
    assert untouched is guarded


@pytest.mark.parametrize("supersede", [released, taken_over, handed_back_by_its_supervisor])
def test_a_superseded_transactional_job_is_not_archived(supersede):
    put()
    delivery = claim_one()
    supersede(delivery)
    row = Message.objects.values().get()
    assert not complete_transactional(delivery)
    assert Message.objects.values().get() == row


def test_a_transactional_job_is_archived_only_with_the_number_and_time_of_its_claim():
    """After a failover has lost a claim, the next claim has the same delivery number."""
    put()
    delivery = claim_one()
    assert not complete_transactional(replace(delivery, claimed_at=delivery.claimed_at - 1))
    assert not complete_transactional(replace(delivery, delivery=delivery.delivery - 1))
    assert complete_transactional(delivery)


@pytest.mark.parametrize("ending", [name for name in ENDINGS if name != "renew"])
def test_a_settlement_that_waited_for_the_release_changes_nothing(ending):
    """Both saw the lapsed lease; the look was first, and the run that comes back waits for it and finds it gone."""
    end = ENDINGS[ending][0]
    (id,) = put()
    delivery = claim_one()
    expire_leases(id)
    with sessions(2) as (look, run):
        look.open()
        assert look.do(requeue_expired, id) == [id]
        outcome = run.begin(end, delivery)
        run.wait_until_blocked()
        look.commit()
        assert not outcome.result(20)
    assert (claim_one().delivery, Message.objects.get().attempts) == (delivery.delivery + 1, 1)


def test_a_run_that_returns_before_its_expired_lease_is_released_is_settled():
    """The lease lapsed, but nobody released it or took over: it may still complete."""
    (id,) = put()
    delivery = claim_one()
    expire_leases(id)
    assert complete(delivery) == {id}


def test_an_older_renewal_cannot_shorten_its_successors_lease():
    (id,) = put()
    old = claim_one()
    taken_over(old)
    before = Message.objects.get(id=id).leased_until
    beat = leases.renew(holding(old), 1.0)
    assert [d.id for d in beat.superseded] == [id]
    assert old.superseded
    assert Message.objects.get(id=id).leased_until == before


@pytest.mark.parametrize("job", [jobs.note, jobs.anote], ids=["sync", "async"])
@pytest.mark.parametrize("why", ["superseded", "not confirmed for a lease"])
def test_a_job_that_may_have_been_taken_over_does_not_start(why, job):
    """Buffered in a process that stood still: its threads wake up before its heart finds out."""
    jobs.calls.clear()
    job.enqueue("never")
    delivery = claim_one()
    if why == "superseded":
        delivery.superseded = True
    else:
        delivery.confirmed_at -= LEASE + 0.1
    executor = Executor(worker="w", watch=TimeoutWatch())
    run = executor.prepare(delivery)
    outcome = asyncio.run(executor.arun(run)) if job is jobs.anote else run.sync()
    assert type(outcome) is Superseded
    assert jobs.calls == []
