"""
A batch finishes exactly once and only with no outstanding member, under concurrent settlements and reopening.

A transaction that finds the batch locked skips it, and the lock holder checks again after its commit.
"""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest
from django.db import connections, transaction

from django_pgbus import Batch, BatchFinished
from django_pgbus.batches import counts, finish
from django_pgbus.batches.sweeps import BatchFinisher
from django_pgbus.models import Batch as Row
from django_pgbus.models import BatchCount, Message, UniquenessKey
from django_pgbus.tasks import lifecycle
from tests.batches.tasks import CALLBACKS, called
from tests.storage.jobs import noop
from tests.support.guards import outcome_of, run_without_blocking, skipping_promotion_check, without_promotion_check
from tests.support.mutations import fails_if, without, without_code
from tests.support.queueing import COMMITTED, claim, complete, dead_letter
from tests.support.sessions import execute, repeatable_read_session, sessions
from tests.support.waiting import until

pytestmark = [COMMITTED, pytest.mark.races]

ENDED = {"finish": 1, "success": 1}
MEMBER = "SELECT 1 FROM pgbus_messages AS message WHERE message.batch_id = batch.id"


def opened(members: int = 2) -> tuple[Batch, list]:
    with Batch(**CALLBACKS) as batch:
        for _ in range(members):
            noop.enqueue()
    return batch, claim()


def nobody_looks_again_after_the_lock(monkeypatch):
    """if who held the lock does not look again"""
    monkeypatch.setattr(finish, "MAX_ROUNDS", 1)


# --- the last two -------------------------------------------------------------------------------------


@fails_if(
    without("batches.LOCK_UNFINISHED", "FOR UPDATE SKIP LOCKED"), without("batches.LOCK_UNFINISHED", "SKIP LOCKED")
)
def test_one_of_two_concurrent_finishers_skips_the_batch():
    """Without the lock both enqueue the callbacks; without SKIP LOCKED the second waits for the first's commit."""
    batch, deliveries = opened()
    with skipping_promotion_check():
        complete(*deliveries)
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(finish._finish_one, batch.id)[0] is not None
        assert run_without_blocking(bob, finish.finish_batches, [batch.id]) == 0
        ann.commit()
    assert called() == ENDED


@fails_if(nobody_looks_again_after_the_lock, without_promotion_check)
def test_a_member_that_ends_while_the_batch_is_locked_is_seen_by_the_lock_holder():
    """Ann looks with one outstanding and holds the lock; Bob settles the last one, finds it locked and goes."""
    _batch, (first, second) = opened()
    fold = counts.fold

    def fold_then_let_bob_settle(id: int):
        standing = fold(id)
        if bob is not None and not done:
            done.append(bob.do(complete, second))
        return standing

    done: list = []
    with (
        sessions() as bob,
        mock.patch.object(counts, "FOLD_THRESHOLD_ROWS", 0),
        mock.patch.object(finish.counts, "fold", fold_then_let_bob_settle),
    ):
        complete(first)
    assert (done, called()) == ([{second.id}], ENDED)


def test_of_two_concurrent_settlements_the_later_one_finishes_the_batch():
    _batch, (first, second) = opened()
    with sessions(2) as (ann, bob):
        ann.open()
        bob.open()
        ann.do(complete, first)
        bob.do(complete, second)
        ann.commit()
        assert called() == {}
        bob.commit()
    assert called() == ENDED


def test_twenty_members_that_end_at_the_same_instant_finish_the_batch_once():
    batch, deliveries = opened(20)
    start = threading.Barrier(20)

    def end(delivery) -> None:
        try:
            start.wait(20)
            complete(delivery)
        finally:
            connections.close_all()

    with ThreadPoolExecutor(20) as pool:
        list(pool.map(end, deliveries))
    assert called() == ENDED
    assert (batch.progress().succeeded, BatchCount.objects.count()) == (20, 0)


def test_the_sweep_finishes_a_batch_if_the_last_settler_dies():
    _batch, deliveries = opened()
    with skipping_promotion_check():
        complete(*deliveries)
    assert called() == {}
    assert BatchFinisher().sweep() == 1
    assert (BatchFinisher().sweep(), called()) == (0, ENDED)


def test_a_finisher_that_dies_before_its_commit_has_finished_nothing():
    batch, deliveries = opened()
    with skipping_promotion_check():
        complete(*deliveries)
    with sessions() as ann:
        ann.open()
        assert ann.do(finish._finish_one, batch.id)[0] is not None
        ann.roll_back()
    assert (called(), batch.progress().finished_at) == ({}, None)
    assert BatchFinisher().sweep() == 1
    assert called() == ENDED


# --- nobody waits -------------------------------------------------------------------------------------


def test_settling_and_enqueueing_do_not_wait_for_a_locked_batch():
    batch, (first, second) = opened()
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(counts.lock_unfinished, [batch.id]) == [batch.id]
        assert run_without_blocking(bob, complete, first) == {first.id}
        ann.commit()
    assert at_once_here(complete, second) == {second.id}


def at_once_here(call, *args):
    with sessions() as one:
        return run_without_blocking(one, call, *args)


def test_two_callers_add_to_one_batch_without_blocking():
    batch, _ = opened()

    def add() -> None:
        with Batch.get(batch.id) as again:
            again.add(noop)

    with sessions(2) as (ann, bob):
        ann.open()
        ann.do(add)
        run_without_blocking(bob, add)
        ann.commit()
    assert batch.progress().total == 4


# --- open it again ------------------------------------------------------------------------------------


@fails_if(without("batches.REOPEN", "FOR SHARE"))
def test_a_reopened_batch_is_not_finished_meanwhile():
    """Without the lock it ends with the member settled, and the one being added comes too late."""
    batch, deliveries = opened(1)

    def begin() -> Batch:
        again = Batch.get(batch.id)
        again.__enter__()
        return again

    def end(again: Batch) -> None:
        noop.enqueue()
        again.__exit__(None, None, None)

    with sessions() as caller:
        again = caller.do(begin)
        complete(*deliveries)
        assert called() == {}
        caller.do(end, again)
        assert called() == {}
        complete(*claim())
    assert (called(), batch.progress().total) == (ENDED, 2)


def test_a_batch_whose_last_member_ended_while_it_was_open_ends_with_the_block():
    batch, deliveries = opened(1)
    with sessions() as caller:
        caller.open()
        assert caller.do(finish.reopen, batch.id)
        complete(*deliveries)
        assert called() == {}
        caller.do(finish.finish_after_commit, [batch.id])
        caller.commit()
    assert called() == ENDED


def test_a_batch_whose_last_member_ended_while_it_was_open_in_a_block_that_raised_ends_with_the_sweep():
    batch, deliveries = opened(1)
    with sessions() as caller:
        caller.open()
        assert caller.do(finish.reopen, batch.id)
        complete(*deliveries)
        caller.roll_back()
    assert called() == {}
    assert BatchFinisher().sweep() == 1
    assert called() == ENDED


def test_reopening_a_batch_that_is_being_finished_waits_and_fails():
    batch, deliveries = opened()
    with skipping_promotion_check():
        complete(*deliveries)

    def again() -> None:
        with Batch.get(batch.id):
            noop.enqueue()

    with sessions(2) as (finisher, caller):
        finisher.open()
        assert finisher.do(finish._finish_one, batch.id)[0] is not None
        call = caller.begin(again)
        caller.wait_until_blocked()
        finisher.commit()
        assert outcome_of(call) is BatchFinished
    assert (called(), batch.progress().total) == (ENDED, 2)


@fails_if(
    without_code(
        "if counts.fold(id).outstanding:",
        "if counts.fold(id) is None:",
        fault="a batch finishes with members outstanding",
    ),
    without("batches.READ_COMMITTED", ("SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "SELECT 1")),
)
def test_under_repeatable_read_a_member_added_before_the_lock_is_seen():
    """By the snapshot of the statement that asked for the lock, the batch would be finished without it."""
    batch, deliveries = opened(1)
    with skipping_promotion_check():
        complete(*deliveries)
    lock = counts.lock_unfinished

    def add() -> None:
        with Batch.get(batch.id) as again:
            again.add(noop)

    def add_after_the_snapshot(ids):
        execute("SELECT 1")
        with sessions() as caller:
            caller.do(add)
        return lock(ids)

    with mock.patch.object(counts, "lock_unfinished", add_after_the_snapshot), repeatable_read_session() as finisher:
        finished = finisher.do(finish.finish_batches, [batch.id])
    assert (finished, called(), batch.progress().outstanding) == (0, {}, 1)


def test_a_batch_that_cannot_be_finished_does_not_block_the_others(caplog):
    broken, deliveries = opened(1)
    whole, more = opened(1)
    with skipping_promotion_check():
        complete(*deliveries, *more)
    execute("UPDATE pgbus_batches SET callbacks = '[]' WHERE id = %s", [broken.id])
    assert BatchFinisher().sweep() == 1
    assert f"Could not finish batch {broken.id};" in caplog.text
    assert (broken.progress().finished_at, whole.progress().finished_at is None) == (None, False)


# --- keys ---------------------------------------------------------------------------------------------


def test_the_second_of_two_batches_with_one_key_waits_and_is_refused():
    def open_one() -> int | None:
        with Batch(key="import", on_conflict="discard") as batch:
            noop.enqueue()
        return batch.id

    with sessions(2) as (ann, bob):
        ann.open()
        first = ann.do(open_one)
        second = bob.begin(open_one)
        bob.wait_until_blocked()
        ann.commit()
        assert second.result(20) is None
    assert [*Row.objects.values_list("id", flat=True)] == [first]


# --- repairs ------------------------------------------------------------------------------------------


@fails_if(without("batches.FIND_MISSING_MEMBERS", ("message.batch_id BETWEEN batch.id AND batch.id", "false")))
def test_the_repair_counts_no_existing_member_as_lost():
    batch, deliveries = opened()
    assert finish.repair_batches([batch.id]) == 0
    assert batch.progress().failed == 0
    complete(*deliveries)
    assert called() == ENDED


def test_the_repair_skips_an_open_batch():
    batch, _deliveries = opened(1)
    with sessions() as caller:
        caller.open()
        assert caller.do(finish.reopen, batch.id)
        Message.objects.all().delete()
        assert at_once_here(finish.repair_batches, [batch.id]) == 0
        caller.commit()
    assert finish.repair_batches([batch.id]) == 1


def test_a_dead_letter_redriven_while_its_batch_ends_counts_once():
    batch, (first, second) = opened()
    with sessions() as person:
        dead_letter(first)
        person.open()
        assert person.do(lifecycle.redrive, [first.id]).members == {first.id: batch.id}
        complete(second)
        person.commit()
    complete(*claim())
    assert (batch.progress().succeeded, batch.progress().failed, called()) == (1, 1, {"finish": 1, "failure": 1})


def test_a_caller_that_rolls_back_has_added_nothing():
    batch, deliveries = opened(1)
    with pytest.raises(ZeroDivisionError), transaction.atomic():
        with Batch.get(batch.id) as again:
            again.add(noop)
        raise ZeroDivisionError
    complete(*deliveries)
    assert (called(), batch.progress().total) == (ENDED, 1)


# --- dying between any two steps ----------------------------------------------------------------------


class Died(BaseException):
    """What kill -9 looks like from inside: nothing after it happens."""


def dying_before_step(nth: int, call, *args) -> int | None:
    """
    Call in a session that is gone just before its nth statement; return how many it made if it came to its end.

    PostgreSQL rolls back what was open, as it does for a process that was killed; no hook runs and nothing is caught.
    """
    made = 0

    def die(execute, sql, params, many, context):
        nonlocal made
        made += 1
        if made == nth:
            context["connection"].connection.close()
            raise Died
        return execute(sql, params, many, context)

    def run() -> int | None:
        try:
            with connections["default"].execute_wrapper(die):
                call(*args)
        except BaseException as error:
            if not isinstance(error, Died):
                raise
            return None
        return made

    with sessions() as victim, mock.patch("django.db.backends.base.base.logger"):
        came_to_its_end = victim.do(run)
        if came_to_its_end is None:  # PostgreSQL learns of it a moment later.
            until(lambda: not execute("SELECT 1 FROM pg_stat_activity WHERE pid = %s", [victim.pid]))
        return came_to_its_end


def settle_all(deliveries: list) -> None:
    complete(*deliveries)


def open_a_batch() -> None:
    with Batch("new", key="import", **CALLBACKS):
        noop.enqueue()
        noop.enqueue()


def steps_of(call, *args) -> int:
    steps = dying_before_step(0, call, *args)
    assert steps
    return steps


@pytest.mark.needs_session("it waits for the end of a session of its own")
def test_a_batch_finishes_once_after_a_kill_at_any_step_of_finishing():
    _, deliveries = opened()
    steps = steps_of(settle_all, deliveries)
    assert (steps > 5, called()) == (True, ENDED)
    died = 0
    for nth in range(1, steps + 1):
        before = called()
        batch, deliveries = opened()
        died += dying_before_step(nth, settle_all, deliveries) is None  # a wake-up that was said lately is no step
        complete(*deliveries)  # if it had not been committed, the next delivery of the same jobs
        BatchFinisher().sweep()
        assert BatchFinisher().sweep() == 0
        after = called()
        assert {event: after[event] - before[event] for event in ENDED} == ENDED, f"killed before step {nth} of {steps}"
        assert (batch.progress().succeeded, batch.progress().outstanding) == (2, 0)
    assert died >= 8


@pytest.mark.needs_session("it waits for the end of a session of its own")
def test_a_kill_at_any_step_of_the_block_leaves_no_batch():
    steps = steps_of(open_a_batch)
    Row.objects.all().delete()
    UniquenessKey.objects.all().delete()
    died = 0
    for nth in range(1, steps + 1):
        if dying_before_step(nth, open_a_batch) is not None:
            break  # what had to be said once, the first time
        died += 1
        left = Row.objects.count()
        if left:  # it was committed, and died on the way to wake somebody
            assert (left, UniquenessKey.objects.count()) == (1, 1)
            assert Batch.get(Row.objects.get().id).progress().total == 2
            Row.objects.all().delete()
            UniquenessKey.objects.all().delete()
        else:
            assert not UniquenessKey.objects.exists()
    assert died >= 5
    Row.objects.all().delete()
    UniquenessKey.objects.all().delete()
    open_a_batch()
    assert Row.objects.count() == 1


@pytest.mark.needs_session("it waits for the end of a session of its own")
def test_a_caller_that_is_killed_in_the_block_has_opened_nothing():
    def begin() -> None:
        Batch("new", key="import", **CALLBACKS).__enter__()
        noop.enqueue()

    with sessions() as caller:
        caller.do(begin)
        execute("SELECT pg_terminate_backend(%s)", [caller.pid])
        until(lambda: not execute("SELECT 1 FROM pg_stat_activity WHERE pid = %s", [caller.pid]))
    assert not any(model.objects.exists() for model in (Row, BatchCount, Message, UniquenessKey))
