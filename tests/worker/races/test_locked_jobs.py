"""A job that a caller's open transaction has locked stops no claims: it is handed back later, and its result waits."""

from __future__ import annotations

import pytest

from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.tasks import lifecycle
from django_pgbus.worker.loops import completer
from tests.support.constrained import enqueue, one
from tests.support.queueing import COMMITTED, claim, complete, expire_leases, put, requeue_expired, state
from tests.support.running import a_worker
from tests.support.sessions import sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [COMMITTED, pytest.mark.races]


def step_until(step, true):
    until(lambda: (step(), true())[1])


def test_the_consumer_keeps_claiming_beside_a_locked_job(worker):
    doomed, other = put(2)
    w = worker(poll=60.0)
    w.settle()
    with sessions() as caller:
        caller.open()
        caller.do(lifecycle.discard, [doomed])
        w.group.stale_jobs = list(w.group.buffer)
        w.settle()
        assert [(d.id, d.delivery) for d in w.group.buffer] == [(other, 3)], "claimed, handed back, claimed"
        assert w.step() < 1, "it asks again before its next poll"
        caller.commit()
    step_until(w.step, lambda: len(w.held) == 1)
    assert state(doomed) == "discarded"


def test_a_draining_consumer_retries_a_locked_job(worker):
    spared, other = put(2)
    w = worker()
    w.settle()
    with sessions() as caller:
        caller.open()
        caller.do(lifecycle.discard, [spared])
        w.loop.drain()
        assert w.step() < 1
        assert (state(spared), state(other)) == ("running", "ready")
        caller.roll_back()
    step_until(w.step, lambda: not w.held)
    assert state(spared) == "ready"


def test_a_locked_slot_does_not_block_requeueing_other_jobs():
    locked, other = enqueue(one, "a"), enqueue(one, "b")
    deliveries = pick_up(claim()).taken
    with sessions() as caller:
        caller.open()
        caller.sql("SELECT FROM pgbus_semaphore_slots WHERE message_id = %s FOR NO KEY UPDATE", locked)
        returned, contested = recover.requeue_uncontested(deliveries)
        caller.commit()
    assert (returned, [delivery.id for delivery in contested]) == ([other], [locked])
    assert recover.requeue_uncontested(contested) == ([locked], [])


def test_a_result_waits_for_the_lock_and_counts_unless_its_expired_lease_was_released():
    (id,) = put()
    (delivery,) = claim()
    expire_leases(id)
    with sessions(2) as (caller, completer):
        caller.open()
        caller.sql("SELECT FROM pgbus_messages WHERE id = %s FOR UPDATE", id)
        settling = completer.begin(complete, delivery)
        completer.wait_until_blocked()
        assert requeue_expired(id) == []
        caller.roll_back()
        assert settling.result(TIMEOUT_SECONDS) == {id}
    assert state(id) == "succeeded"


def test_a_worker_whose_results_cannot_be_written_stops_claiming_and_goes_on_afterwards(monkeypatch):
    """Else it runs the whole backlog, holds every outcome, and all of it runs again if it dies."""
    monkeypatch.setattr(completer, "MAX_PENDING_OUTCOMES", 20)
    put()
    with sessions() as caller:
        caller.open()
        caller.sql("LOCK TABLE pgbus_archive")
        with a_worker(threads=2, poll=60.0) as running:
            try:
                consumer = running.process._consumer
                until(lambda: running.process._completer._is_writing)
                ids = put(2000)
                consumer.catch_up()
                until(lambda: consumer._waits_for_completer or len(running.process._held) > len(ids))
                rounds, work = [], consumer.work
                monkeypatch.setattr(consumer, "work", lambda: (work(), rounds.append(None))[0])
                held = len(running.process._held)
                until(lambda: (consumer.on_capacity(), len(rounds) > 20)[1])
                assert len(running.process._held) <= held < len(ids)
            finally:
                caller.commit()
            until(lambda: state(ids[-1]) == "succeeded")
