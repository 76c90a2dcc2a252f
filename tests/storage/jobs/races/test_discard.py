"""A discard settles a waiting job and marks a running one. A marked job is never requeued, however its run ends."""

from __future__ import annotations

import pytest
from django.db import connection

from django_pgbus.models import Archived, Message
from django_pgbus.runtime.execution import killed
from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.outcomes import Cancelled, HeldMessage
from django_pgbus.storage.queues import claim_sql, leases
from django_pgbus.storage.queues.claimer import Claimer
from django_pgbus.tasks import lifecycle
from tests.storage import jobs
from tests.support.mutations import mutated_statement, resolve_statement
from tests.support.queueing import (
    COMMITTED,
    DEFAULT,
    LEASE,
    claim,
    claim_one,
    complete,
    dead_letter,
    expire_leases,
    fail,
    holding,
    make_due,
    put,
    requeue,
    requeue_expired,
    snooze,
    state,
)
from tests.support.running import a_worker
from tests.support.sessions import sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [COMMITTED, pytest.mark.races]


def reap(delivery):
    recover.reap([HeldMessage(id=delivery.id, delivery=delivery.delivery, started=True)])


def let_lapse(delivery):
    expire_leases(delivery.id)
    requeue_expired(delivery.id)


def time_out(delivery):
    killed.fail_timed_out(delivery.id, delivery.delivery, max_attempts=5, ran_for=1, worker="w")


ENDINGS = {
    "fail": fail,
    "snooze": snooze,
    "give up": dead_letter,
    "hand back": requeue,
    "reap": reap,
    "lapse": let_lapse,
    "time out": time_out,
}


@pytest.mark.parametrize("ending", ENDINGS)
def test_a_marked_run_is_discarded_however_it_ends(ending):
    (id,) = put()
    delivery = claim_one()
    assert lifecycle.discard([id]).marked == {id}
    ENDINGS[ending](delivery)
    assert state(id) == "discarded"
    assert Archived.objects.get().note == ""
    assert not Message.objects.exists()


def test_a_marked_run_that_still_succeeds_counts_as_succeeded():
    (id,) = put()
    delivery = claim_one()
    lifecycle.discard([id])
    assert complete(delivery) == {id}
    assert (state(id), Archived.objects.get().note) == ("succeeded", "The discard came too late.")


@pytest.mark.parametrize("ending", ["hand back", "reap", "lapse"])
def test_a_settlement_that_waited_for_the_discard_mark_sees_it(ending, monkeypatch):
    """The person's transaction is still open when the run ends."""
    (id,) = put()
    delivery = claim_one()
    if ending == "lapse":  # A look waits for nobody: it comes again, and then it sees the mark.
        expire_leases(id)
        with sessions() as person:
            person.open()
            assert person.do(lifecycle.discard, [id]).marked == {id}
            assert requeue_expired(id) == []
            person.commit()
        assert requeue_expired(id) == []
    else:
        with sessions(2) as (person, worker):
            person.open()
            assert person.do(lifecycle.discard, [id]).marked == {id}
            late = worker.begin(ENDINGS[ending], delivery)
            worker.wait_until_blocked()
            person.commit()
            late.result(TIMEOUT_SECONDS)
    assert state(id) == "discarded"


def test_a_job_claimed_while_the_discard_waits_is_marked(monkeypatch):
    (id,) = put()
    with sessions(2) as (worker, person):
        worker.open()
        worker.do(claim)
        discard = person.begin(lifecycle.discard, [id])
        person.wait_until_blocked()
        worker.commit()
        assert discard.result(TIMEOUT_SECONDS).marked == {id}
    assert state(id) == "running"


def test_a_job_that_moves_while_the_discard_waits_is_still_found():
    (id,) = put()
    fail(claim_one())
    make_due(id)
    with sessions(2) as (mover, person):
        mover.open()
        assert len(mover.do(recover.move_due, ["default"])) == 1
        discard = person.begin(lifecycle.discard, [id])
        person.wait_until_blocked()
        mover.commit()
        assert discard.result(TIMEOUT_SECONDS).settled == {id}
    assert state(id) == "discarded"


def test_a_claim_skips_a_job_that_is_being_discarded():
    doomed, other = put(2)
    with sessions() as person:
        person.open()
        assert person.do(lifecycle.discard, [doomed]).settled == {doomed}
        assert [d.id for d in claim()] == [other]
        person.commit()
    assert state(doomed) == "discarded"


def test_a_discard_that_rolls_back_leaves_everything_as_it_was():
    ready, later = put(2)
    line = Claimer()
    snooze(claim_one(claimer=line, limit=1))
    with sessions() as person:
        person.open()
        assert person.do(lifecycle.discard, [ready, later]).settled == {ready, later}
        person.roll_back()
    assert {state(ready), state(later)} == {"ready", "delayed"}
    assert len(claim(line)) == 1


def test_a_bulk_discard_reports_the_outcome_of_each_job():
    ids = put(3)
    running, later, ready = claim()
    snooze(later)
    requeue(ready)
    found = lifecycle.discard([*ids, 10**9])
    assert found.settled == {later.id, ready.id}
    assert found.marked == {running.id}
    assert found.gone == {10**9}


def test_a_discard_takes_its_locks_in_order():
    """Inside a caller's transaction all of them are held at the same time: the line first, then the delayed."""
    order = ["DISCARD_READY", "REQUEST_CANCEL", "DISCARD_DELAYED"]
    ids = put(2)
    _running, later = claim()
    snooze(later)
    seen = []

    def note(run, text, *args):
        seen.extend(name for name in order if getattr(*resolve_statement(name)).sql == text)
        return run(text, *args)

    with connection.execute_wrapper(note):
        lifecycle.discard(ids)
    assert seen == order


def test_the_heartbeat_reports_a_discard_to_the_worker_once():
    (id,) = put()
    delivery = claim_one()
    lifecycle.discard([id])
    held = holding(delivery)
    assert leases.renew(held, LEASE).discarded == [delivery]
    assert leases.renew(held, LEASE).discarded == []
    assert delivery.discard
    assert not delivery.superseded


def test_a_rescan_never_shows_a_marked_job_as_free():
    (id,) = put()
    claim()
    lifecycle.discard([id])
    expire_leases(id)
    line = Claimer()
    assert line.poll([DEFAULT], ["default"], LEASE).ready_levels == set()


@pytest.mark.ci
def test_an_async_run_that_is_discarded_is_cancelled_and_settled():
    jobs.reached["awaits"].clear()
    result = jobs.awaits.enqueue(60)
    with a_worker(beat=0.1):
        assert jobs.reached["awaits"].wait(TIMEOUT_SECONDS)
        lifecycle.discard([int(result.id)])
        until(lambda: state(int(result.id)) == "discarded")


def test_a_discarded_job_that_had_not_started_does_not_start():
    """It waited in the buffer when its worker learned of the discard."""
    jobs.calls.clear()
    result = jobs.note.enqueue("never")
    delivery = claim_one()
    lifecycle.discard([delivery.id])
    leases.renew(holding(delivery), LEASE)
    outcome = Executor(worker="w", watch=TimeoutWatch()).prepare(delivery).sync()
    assert type(outcome) is Cancelled
    requeue(outcome.delivery)
    assert state(int(result.id)) == "discarded"
    assert jobs.calls == []


def test_a_claim_that_ignored_leases_would_rerun_a_marked_job(monkeypatch):
    """What keeps a marked message out of the line is that it stays leased, lapsed or not."""
    (id,) = put()
    claim()
    lifecycle.discard([id])
    expire_leases(id)
    assert claim() == []
    monkeypatch.setattr(claim_sql, "CLAIM", mutated_statement("CLAIM", "AND candidate.leased_until IS NULL"))
    assert [d.id for d in claim()] == [id]
