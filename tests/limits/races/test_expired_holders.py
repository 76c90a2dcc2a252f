"""An enqueue that replaces an expired job, while a worker or another enqueue reaches for that job."""

from __future__ import annotations

import pytest

from django_pgbus import enqueue_many
from django_pgbus.limits import expiry
from django_pgbus.models import Message
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.testing import inline
from tests.limits import expiring
from tests.limits.expiring import EACH_RULE, has_expired, let_expire
from tests.support.constrained import enqueue, keys, slots
from tests.support.guards import outcome_of, run_without_blocking
from tests.support.queueing import COMMITTED, claim, state
from tests.support.sessions import sessions

pytestmark = [COMMITTED, pytest.mark.races]


def expired_holder(task, key="k"):
    id = enqueue(task, key)
    let_expire(id)
    return id


def waiting_calls(task):
    return [task.get_result(str(job.id)).args for job in Message.objects.order_by("id")]


@EACH_RULE
@pytest.mark.parametrize("commits", [True, False], ids=["commit", "rollback"])
def test_one_of_two_enqueues_replaces_the_holder(task, commits):
    stale = expired_holder(task)
    with sessions(2) as (first, second):
        first.open()
        first.do(task.enqueue, "k", "first")
        call = second.begin(task.enqueue, "k", "second")
        second.wait_until_blocked()
        first.commit() if commits else first.roll_back()
        outcome_of(call)
    assert (has_expired(stale), waiting_calls(task)) == (True, [["k", "first" if commits else "second"]])


@EACH_RULE
@pytest.mark.parametrize("is_committed", [True, False], ids=["claimed", "being claimed"])
def test_a_worker_ends_the_holder_that_it_has_claimed_too_late(task, is_committed, expiries):
    stale = expired_holder(task)
    with sessions(2) as (worker, caller):
        worker.open()
        (delivery,) = worker.do(claim)
        if is_committed:
            worker.commit()
        fresh = run_without_blocking(caller, enqueue, task, "k")
        if not is_committed:
            worker.commit()
    assert (state(stale), state(fresh)) == ("running", "ready")
    assert pick_up([delivery]).taken == [delivery]
    inline._InlineExecutor().run_and_settle(delivery)
    assert (has_expired(stale), expiries, {*keys().values(), *slots()}) == (True, [stale], {fresh})


@EACH_RULE
def test_a_holder_that_ends_just_after_the_refusal_does_not_cost_the_call(task, monkeypatch):
    stale, examine = expired_holder(task), expiry.examine
    with sessions() as other:

        def end_first(*args):
            other.open()
            other.do(operations.cancel_queued, [stale])
            other.commit()
            return examine(*args)

        monkeypatch.setattr(expiry, "examine", end_first)
        monkeypatch.setattr("django_pgbus.storage.jobs.blocked_executions._promote_collected", lambda awaited: None)
        task.enqueue("k", "fresh")
    assert waiting_calls(task) == [["k", "fresh"]]


def test_a_bulk_enqueue_does_not_hold_a_later_key_while_it_waits_for_an_earlier_one():
    stale = expired_holder(expiring.unique_or_none, "b")
    with sessions(2) as (first, second):
        first.open()
        first.do(expiring.unique_or_none.enqueue, "a")
        call = second.begin(enqueue_many, expiring.unique_or_none, [(["b"], {}), (["a"], {})])
        second.wait_until_blocked()
        run_without_blocking(first, expiring.unique_or_none.enqueue, "b")
        first.commit()
        assert isinstance(outcome_of(call), list)
    assert (has_expired(stale), waiting_calls(expiring.unique_or_none)) == (True, [["a"], ["b"]])
