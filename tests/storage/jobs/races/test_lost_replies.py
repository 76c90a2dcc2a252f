"""
A settlement repeated after a lost COMMIT reply is a success, and changes nothing a second time.

The statement took effect, the connection was lost before its reply: the completer settles the same outcomes again.
"""

from __future__ import annotations

import time
import uuid

import pytest
from django.db import OperationalError

from django_pgbus.models import Archived, DeadLetter, Delayed, Message
from django_pgbus.runtime.execution.executor import Superseded
from django_pgbus.storage.jobs import recover
from django_pgbus.tasks import lifecycle
from tests.support.mutations import fails_if, resolve_statement, without_code
from tests.support.queueing import (
    COMMITTED,
    claim,
    claim_one,
    complete,
    dead_letter,
    expire_leases,
    fail,
    put,
    requeue,
    requeue_expired,
    state,
)
from tests.support.settlements import completer as completer
from tests.support.settlements import dead_lettered, requeued, retry, success
from tests.support.settlements import superseded as superseded

pytestmark = [COMMITTED, pytest.mark.races]


def losing_its_reply(monkeypatch, name):
    """Let the connection be lost after the next statement of this name took effect."""
    statement = getattr(*resolve_statement(name))

    class Lost:
        sql, locks = statement.sql, statement.locks

        def tuples(self, **params):
            statement.tuples(**params)
            monkeypatch.setattr(*resolve_statement(name), statement)
            raise OperationalError("server closed the connection unexpectedly")

        rows = tuples

    monkeypatch.setattr(*resolve_statement(name), Lost())


@pytest.mark.parametrize(
    ("outcome", "statement", "where"),
    [(success, "SUCCEED", "succeeded"), (retry, "RESCHEDULE", "delayed"), (dead_lettered, "DEAD_LETTER", "dead")],
    ids=["succeed", "put off", "give up"],
)
@fails_if(
    without_code(
        "if by_id[row.id].delivery == row.delivery", "if False", fault="a repeated settlement is not recognised"
    )
)
def test_a_repeated_settlement_is_written_once_and_not_called_superseded(
    outcome, statement, where, completer, superseded, monkeypatch
):
    ids = put(3)
    outcomes = [outcome(delivery) for delivery in claim()]
    losing_its_reply(monkeypatch, statement)
    with pytest.raises(OperationalError):
        completer.settle(*outcomes)
    assert len(completer) == 3, "kept, to be settled again"
    completer.step_in_session()
    assert {state(id) for id in ids} == {where}
    assert Archived.objects.count() + Delayed.objects.count() + DeadLetter.objects.count() == 3
    assert superseded == []
    assert (completer.done, completer.superseded, len(completer.held)) == (3, 0, 0)
    assert completer.counted() == {{"succeeded": "succeeded", "delayed": "failed", "dead": "dead"}[where]: 3}


@pytest.mark.parametrize("then", ["it is in the line again", "it runs again"])
def test_a_rescheduled_job_may_have_moved_on_before_the_repetition(then, completer, superseded, monkeypatch):
    (id,) = put()
    outcome = retry(claim_one())
    losing_its_reply(monkeypatch, "RESCHEDULE")
    with pytest.raises(OperationalError):
        completer.settle(outcome)
    recover.move_due(["default"])
    if then == "it runs again":
        claim_one()
    before = Message.objects.values().get(id=id)
    completer.step_in_session()
    assert Message.objects.values().get(id=id) == before
    assert superseded == []


@pytest.mark.parametrize("how", ["released", "taken over", "handed back", "dead", "done by its successor"])
def test_a_superseded_repeated_settlement_is_reported_as_superseded(how, completer, superseded, caplog):
    (id,) = put()
    old = claim_one()
    if how == "handed back":
        requeue(old)
    else:
        expire_leases(id)
        requeue_expired(id)
    if how == "taken over":
        claim_one()
    elif how == "dead":
        dead_letter(claim_one())
    elif how == "done by its successor":
        complete(claim_one())
    completer.settle(success(old))
    assert superseded == [old]
    assert f"#{id} (delivery 1, attempt 1) was superseded" in caplog.text
    assert completer.superseded == 1
    assert completer.counted() == {"superseded": 1}


def test_a_repeated_hand_back_changes_nothing():
    (id,) = put()
    delivery = claim_one()
    assert requeue(delivery) == [id]
    row = Message.objects.values().get()
    assert requeue(delivery) == []
    assert Message.objects.values().get() == row


def test_one_bad_row_never_fails_its_neighbours(completer, superseded):
    """PostgreSQL refuses the batch because of it; the others are written one by one, and it gets a substitute."""
    ids = put(5)
    good, bad, put_off, bad_too, dead = claim()
    completer.settle(
        success(good), success(bad, result="not json"), retry(put_off), retry(bad_too, error="{"), dead_lettered(dead)
    )
    assert [state(id) for id in ids] == ["succeeded", "dead", "delayed", "delayed", "dead"]
    assert len(completer.held) == 0
    assert superseded == []
    assert completer.counted() == {"succeeded": 1, "failed": 2, "dead": 2}


def test_a_failed_requeue_does_not_drop_the_other_outcomes(completer, monkeypatch):
    ids = put(2)
    done, returned = claim()

    def broken(pairs, **options):
        raise RuntimeError("no")

    monkeypatch.setattr(recover, "requeue", broken)
    completer.settle(success(done), requeued(returned))
    assert [state(id) for id in ids] == ["succeeded", "running"]
    assert len(completer.held) == 0, "its lease lapses"
    assert completer.counted() == {"succeeded": 1}


def test_a_job_that_cannot_be_settled_is_not_renewed_for_ever(completer, monkeypatch):
    """Whatever went wrong: it is not held any longer, so its lease lapses."""
    put()
    delivery = claim_one()

    def broken(*args):
        raise RuntimeError("no")

    monkeypatch.setattr(completer, "_write", broken)
    monkeypatch.setattr(completer, "_write_one_by_one", broken)
    completer.settle(success(delivery))
    assert state(delivery.id) == "running"
    assert len(completer.held) == 0


def test_a_superseded_outcome_in_a_batch_is_reported_and_the_rest_written(completer, superseded):
    ids = put(2)
    good, gone = claim()
    completer.settle(success(good), Superseded(delivery=gone, ran_for=0.1))
    assert state(ids[0]) == "succeeded"
    assert superseded == [gone]
    assert completer.counted() == {"succeeded": 1, "superseded": 1}


def test_a_job_settled_before_the_connection_was_lost_is_counted_once(completer, superseded, monkeypatch):
    """The whole batch is settled again, also what had been before the reply was lost."""
    put(4)
    first, second, third, fourth = claim()
    losing_its_reply(monkeypatch, "RESCHEDULE")
    with pytest.raises(OperationalError):
        completer.settle(success(first), retry(second), dead_lettered(third), requeued(fourth))
    completer.step_in_session()
    assert superseded == []
    assert completer.counted() == {"succeeded": 1, "failed": 1, "dead": 1, "handed_back": 1}


def test_a_job_that_an_operator_discarded_meanwhile_is_no_dead_letter(completer):
    ids = put(3)
    deliveries = claim()
    lifecycle.discard(ids)
    one, two, three = deliveries
    completer.settle(success(one), dead_lettered(two), requeued(three))
    assert completer.counted() == {"succeeded": 1, "failed": 1}


def test_flush_sees_a_batch_that_is_being_written(completer):
    """Between taking it out and having written it, it is neither waiting nor done."""
    put()
    delivery = claim_one()
    seen = []

    class Watched(type(completer._outcomes)):
        def take(self):
            seen.append(completer._is_writing)
            return super().take()

    completer._outcomes = Watched()
    completer.settle(success(delivery))
    assert seen == [True]
    assert completer.flush(time.monotonic()) is True


def test_a_claim_whose_reply_was_lost_expires_and_costs_no_attempt():
    """Nobody knows that he holds it: it is released once its lease is over, as one that never started."""
    (id,) = put()
    claim(worker=uuid.uuid4())
    expire_leases(id)
    requeue_expired(id)
    delivery = claim_one()
    assert (delivery.delivery, delivery.attempts) == (2, 1)


def test_fail_is_repeated_without_a_second_attempt_or_entry():
    (id,) = put()
    delivery = claim_one()
    assert fail(delivery, delay=60) == {id: False}
    assert fail(delivery, delay=60) == {}
    row = Delayed.objects.get(id=id)
    assert (row.attempts, len(row.errors)) == (1, 1)
