"""
A parked job is never stranded beside a free slot, and parking or settling waits for no caller's transaction.

Both parking and freeing are followed by a promotion check after the commit, so the last to commit sees both changes.
The sweep covers a process that died before its check.
"""

from __future__ import annotations

import itertools
import json

import pytest
from django.db import OperationalError, transaction

from django_pgbus import limits_concurrency, task
from django_pgbus.concurrency import operations as slot_operations
from django_pgbus.limits import admission, admission_sql, promoting
from django_pgbus.limits.sweeps import PromotionSweep, SlotReaper
from django_pgbus.models import BlockedExecution, Message, Slot, UniquenessKey
from django_pgbus.storage.jobs import end as job_end
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.tasks import lifecycle
from django_pgbus.worker.loops.sweeps import SWEEPS
from tests.support import constrained
from tests.support.constrained import (
    alone,
    alone_and_one,
    claim_and_pick_up,
    enqueue,
    expire_job_and_slot_leases,
    keys,
    make_parked_due,
    one,
    one_or_error,
    parked,
    run,
    slots,
    two,
    unique_and_one,
    unique_or_error,
)
from tests.support.factories import SemaphoreFactory, SlotFactory, UniquenessKeyFactory
from tests.support.guards import run_without_blocking, skipping_promotion_check, started, without_promotion_check
from tests.support.mutations import fails_if, without
from tests.support.queueing import COMMITTED, claim_one, complete, dead_letter, snooze, state
from tests.support.sessions import sessions

pytestmark = [pytest.mark.usefixtures("long_lock_timeout"), COMMITTED, pytest.mark.races]


@limits_concurrency(to=2, key=lambda key: key, on_conflict="raise")
@task
def two_or_error(key): ...


# --- park while somebody frees ------------------------------------------------------------------------

STEPS = ("settle", "its commit", "park", "the park's commit")
ORDERS = [
    order
    for order in itertools.permutations(STEPS)
    if order.index("settle") < order.index("its commit") and order.index("park") < order.index("the park's commit")
]


@pytest.mark.parametrize("order", ORDERS, ids=", ".join)
@fails_if(without_promotion_check)
def test_a_job_parked_while_the_slot_is_freed_is_promoted(order):
    """Whichever way park and release overlap (rails/solid_queue#689); without the look after a commit it is stranded."""
    delivery = started(one, "a")
    with sessions(2) as (worker, web):
        ids = []
        for step in order:
            match step:
                case "settle":
                    worker.open()
                    assert worker.do(complete, delivery) == {delivery.id}
                case "its commit":
                    worker.commit()
                case "park":
                    web.open()
                    ids.append(web.do(enqueue, one, "a"))
                case "the park's commit":
                    web.commit()
    (second,) = ids
    assert (state(second), slots("a")) == ("ready", {second: 1})


@pytest.mark.parametrize("end", ["succeed", "snooze", "give up", "discard", "presumed dead", "release"])
@fails_if(without_promotion_check)
def test_every_way_of_freeing_a_slot_promotes_a_job_parked_meanwhile(end):
    """The park is not committed yet when the slot is freed; without the looks it is stranded."""
    delivery = started(one, "a")
    ends = {
        "succeed": lambda: complete(delivery),
        "snooze": lambda: snooze(delivery),
        "give up": lambda: dead_letter(delivery),
        "discard": lambda: (recover.requeue([(delivery.id, delivery.delivery)]), lifecycle.discard([delivery.id])),
        "presumed dead": lambda: (expire_job_and_slot_leases(delivery), slot_operations.free_expired_slots(10)),
        "release": lambda: slot_operations.release("a", even_running=True),
    }
    with sessions() as web:
        web.open()
        second = web.do(enqueue, one, "a")
        ends[end]()
        assert slots() == {}
        web.commit()
    assert (state(second), slots("a")) == ("ready", {second: 1})


@fails_if(without_promotion_check)
def test_a_job_parked_while_its_key_is_freed_is_promoted():
    """The pick-up sees the key held and parks; its holder, who waits for that, frees it. Without the looks: stranded."""
    holder = started(alone, "a")
    second = enqueue(alone, "a")
    with sessions(2) as (other, worker):
        other.open()
        assert [d.id for d in other.do(claim_and_pick_up).parked] == [second]
        settlement = worker.begin(complete, holder)
        worker.wait_until_blocked()
        other.commit()
        assert settlement.result(20) == {holder.id}
    assert state(second) == "ready"


def test_an_acquisition_that_races_with_a_settlement_waits_and_gets_the_key():
    holder = started(alone, "a")
    second = enqueue(alone, "a")
    with sessions(2) as (worker, other):
        worker.open()
        worker.do(complete, holder)
        picking = other.begin(claim_and_pick_up)
        other.wait_until_blocked()
        worker.commit()
        assert [d.id for d in picking.result(20).taken] == [second]


# --- a process that died in between -------------------------------------------------------------------


def test_the_sweep_promotes_a_job_whose_process_died_after_parking_it():
    with skipping_promotion_check():
        ids = [enqueue(one, key) for key in "aab"]
    assert parked() == ids
    assert PromotionSweep().sweep() == 2
    assert [state(id) for id in ids] == ["ready", "parked", "ready"]


def test_the_sweep_promotes_a_job_whose_slot_a_process_freed_before_dying():
    running, alone_there = started(one, "a"), started(alone, "k")
    waits_for_slot, waits_for_key = enqueue(one, "a"), enqueue(alone, "k")
    claim_and_pick_up()
    with skipping_promotion_check():
        complete(running, alone_there)
    assert parked() == [waits_for_slot, waits_for_key]
    assert PromotionSweep().sweep() == 2
    assert [state(waits_for_slot), state(waits_for_key)] == ["ready", "ready"]


def test_the_sweep_promotes_a_due_job_that_no_promotion_check_saw():
    later = enqueue(one, "a", after=60)
    make_parked_due(later)
    PromotionSweep().sweep()
    assert state(later) == "ready"


@fails_if(without("TRY_LOCK_SEMAPHORES", "SKIP LOCKED"))
def test_the_sweep_is_correct_when_two_run_it():
    SemaphoreFactory(key="a", capacity=2)
    with skipping_promotion_check():
        ids = [enqueue(two, "a") for _ in range(4)]
    with sessions(2) as (first, second):
        first.open()
        assert first.do(PromotionSweep().sweep) == 2
        assert run_without_blocking(second, PromotionSweep().sweep) == 0
        first.commit()
        assert second.do(PromotionSweep().sweep) == 0
    assert (slots("a"), parked()) == ({ids[0]: 1, ids[1]: 2}, ids[2:])


# --- a caller's transaction ---------------------------------------------------------------------------


def every_job_decides_at_once(monkeypatch):
    """if enqueueing took the slot"""
    monkeypatch.setattr(admission.Candidate, "refusing_limit", property(lambda self: self.limit))


@fails_if(every_job_decides_at_once)
def test_an_enqueue_waits_for_no_callers_transaction():
    """Both park a row of their own; if enqueueing took the slot, the second would wait for the first's commit."""
    enqueue(two, "a")
    with sessions(2) as (ann, bob):
        ann.open()
        first = ann.do(enqueue, two, "a")
        second = run_without_blocking(bob, enqueue, two, "a")
        assert state(second) == "ready"
        ann.commit()
    assert state(first) == "parked"


@fails_if(without("TRY_LOCK_SEMAPHORES", "SKIP LOCKED"), without_promotion_check)
def test_a_completion_waits_for_no_callers_transaction():
    """
    The caller holds the semaphore, since it had to be decided at once whether its job is let in.

    A completion that locked the semaphore would wait until the caller is through; one that passes over it relies on the
    caller's look after the commit.
    """
    delivery = started(two_or_error, "a")
    with sessions(2) as (caller, worker):
        caller.open()
        accepted = caller.do(enqueue, two_or_error, "a")
        third = run_without_blocking(worker, enqueue, two, "b")
        waiting = run_without_blocking(worker, enqueue, two, "a")
        assert state(waiting) == "parked"
        assert run_without_blocking(worker, complete, delivery) == {delivery.id}
        assert state(waiting) == "parked", "its semaphore is the caller's"
        caller.commit()
    assert slots("a") == {accepted: 2, waiting: 1}
    assert slots("b") == {third: 1}


def test_the_sweep_promotes_after_the_semaphore_holder_rolls_back():
    with sessions() as caller:
        caller.open()
        caller.do(enqueue, one_or_error, "a")
        waiting = enqueue(one, "a")
        assert state(waiting) == "parked"
        caller.roll_back()
    PromotionSweep().sweep()
    assert (state(waiting), slots("a")) == ("ready", {waiting: 1})


# --- delivery numbers ---------------------------------------------------------------------------------


@fails_if(without("PARK", ("delivery + delivery_increment", "delivery")))
def test_a_parked_delivery_has_settled_nothing():
    """Its number is raised: a settlement that is repeated does not take the parked row for its own."""
    enqueue(alone, "a")
    run()
    enqueue(alone, "a")
    (old,) = claim_and_pick_up().parked
    assert job_end.settled_before([old]) == set()
    assert complete(old) == set()


@pytest.mark.parametrize("through", ["parked for a slot", "parked for a key", "snoozed", "redriven"])
def test_no_path_through_parking_repeats_a_delivery_number(through):
    """Each run of a job has a number that no other run of it had, whatever way it took in between."""
    task, args = (alone, ("a",)) if through == "parked for a key" else (one, ("a",))
    id = enqueue(task, *args)
    numbers = []
    for _ in range(3):
        delivery = claim_one()
        numbers.append(delivery.delivery)
        if through == "parked for a slot":
            Slot.objects.update(message_id=-1)
            assert pick_up([delivery]).parked == [delivery]
            Slot.objects.all().delete()
            promoting.promote_parked(["a"])
        elif through == "parked for a key":
            UniquenessKey.objects.all().delete()  # what was kept for it
            UniquenessKeyFactory(key="a", message_id=-1, strategy="until_executed", queue="default")
            assert pick_up([delivery]).parked == [delivery]
            UniquenessKey.objects.all().delete()
            promoting.promote_parked((), ["a"])
        elif through == "snoozed":
            assert pick_up([delivery]).taken == [delivery]
            snooze(delivery)
            make_parked_due(id)
            recover.move_due(["default"])
        else:
            dead_letter(delivery)
            assert lifecycle.redrive([id]).ids == [id]
        assert complete(delivery) == set()
        where = BlockedExecution.objects.filter(id=id).first() or Message.objects.get(id=id)
        assert where.delivery >= delivery.delivery
    assert numbers == sorted(set(numbers))


# --- nothing else ends it -----------------------------------------------------------------------------


def test_a_parked_job_never_ages_out():
    """Whatever its age and whichever sweep runs: the ways out are promotion and a person's discard."""
    holder = started(one, "a")
    waiting = [enqueue(one, "a"), enqueue(one, "a", after=3600)]
    BlockedExecution.objects.update(parked_at="2000-01-01T00:00Z", enqueued_at="2000-01-01T00:00Z")
    for sweep in SWEEPS:
        sweep.function()
    assert [state(id) for id in waiting] == ["parked", "parked"]
    assert slots("a") == {holder.id: 1}
    complete(holder)
    assert state(waiting[0]) == "ready"


@pytest.mark.parametrize("end", [complete, dead_letter, snooze])
def test_a_settlement_that_rolls_back_leaves_slot_and_key_as_they_were(end):
    """Slot, key and message are one transaction: a process that dies in it has settled nothing."""
    delivery = started(alone_and_one, "k", "s")
    waiting = enqueue(alone_and_one, "k", "s")
    before = (slots(), keys(), parked(), Slot.objects.get().leased_until)
    with sessions() as worker:
        worker.open()
        assert worker.do(end, delivery)
        worker.roll_back()
    assert (slots(), keys(), parked(), Slot.objects.get().leased_until) == before
    assert end(delivery)
    assert state(waiting) == "ready"


class Died(BaseException):
    """The process ended here."""


@pytest.mark.parametrize("end", [complete, dead_letter, snooze])
@pytest.mark.parametrize("step", ["concurrency.semaphore_slots.free", "uniqueness.keys.free", "batches.hooks.on_end"])
def test_a_process_that_dies_while_it_settles_has_settled_nothing(step, end, monkeypatch):
    """At whatever step, in a transaction of its own: no caller's keeps it together."""
    delivery = started(alone_and_one, "k", "s")
    before = (state(delivery.id), slots(), keys())

    def dies(*args, **kwargs):
        raise Died

    with monkeypatch.context() as patch:
        patch.setattr(f"django_pgbus.{step}", dies)
        with pytest.raises(Died):
            end(delivery)
    assert (state(delivery.id), slots(), keys()) == before
    assert end(delivery)


@pytest.mark.parametrize("task", [unique_and_one, unique_or_error], ids=["block", "raise"])
def test_an_enqueue_with_a_lost_commit_reply_keeps_its_job_and_locks(task, monkeypatch):
    """The caller sees an error and the job is there: key and slot are kept beside it, and it runs."""
    name = "SEND_WITH_SLOT" if task is unique_and_one else "ADMIT"
    real = getattr(admission_sql, name)

    class LosesItsReply:
        def rows(self, **params):
            real.rows(**params)
            raise OperationalError("server closed the connection unexpectedly")

        row = rows
        sent = real.sent

    with monkeypatch.context() as patch:
        patch.setattr(admission_sql, name, LosesItsReply())
        if task is unique_and_one:  # in autocommit the statement has taken effect
            with pytest.raises(OperationalError):
                task.enqueue("a")
        else:  # in a transaction nothing has
            with pytest.raises(OperationalError):
                task.enqueue("a")
    PromotionSweep().sweep()
    if task is unique_and_one:
        delivery = run()
        assert keys() == {"a": delivery.id}
        assert slots() == {delivery.id: 1}
        complete(delivery)
    assert (keys(), slots(), parked()) == ({}, {}, [])
    task.enqueue("a")


def test_a_job_whose_code_is_gone_is_promoted_and_its_key_goes_with_it(monkeypatch):
    holder = started(unique_and_one, "a")
    UniquenessKey.objects.update(key="z")  # another job of the key, for the same slot
    waiting = enqueue(unique_and_one, "a")
    assert state(waiting) == "parked"
    monkeypatch.delattr(constrained, "unique_and_one")
    complete(holder)
    assert state(waiting) == "ready"
    dead_letter(run())
    assert (state(waiting), keys(), slots()) == ("dead", {}, {})


def test_a_savepoint_rollback_does_not_drop_the_promotion_check_of_other_enqueues():
    """Each look is bound to the outermost block that its job is sure to be committed with."""
    with transaction.atomic():
        with pytest.raises(ZeroDivisionError), transaction.atomic():
            enqueue(one, "a")
            1 / 0  # noqa: B018
        first = enqueue(one, "a")
        with transaction.atomic():
            second = enqueue(one, "b")
        third = enqueue(one, "a")
    assert [state(id) for id in (first, second, third)] == ["ready", "ready", "parked"]


# --- a row that cannot be read ------------------------------------------------------------------------


@pytest.mark.parametrize(
    "constraints",
    [{"limit": {"key": "a"}}, {"limit": None}, [], "a newer version's"],
    ids=["a field is missing", "no limit", "not an object", "a field more"],
)
def test_a_parked_row_that_cannot_be_read_never_stops_the_others(constraints):
    """Damaged by hand, or written by a newer version during a rolling deploy."""
    with skipping_promotion_check():
        bad, good = enqueue(one, "a"), enqueue(one, "b")
    if isinstance(constraints, str):
        constraints = json.loads(BlockedExecution.objects.get(id=bad).constraints)
        constraints["limit"]["newer"] = 1
    BlockedExecution.objects.filter(id=bad).update(constraints=json.dumps(constraints))
    PromotionSweep().sweep()
    assert state(good) == "ready"


@pytest.mark.parametrize("place", ["its own", "another's"])
def test_a_slot_that_a_restore_left_behind_stops_no_promotion(place):
    with skipping_promotion_check():
        bad, good = enqueue(one, "a"), enqueue(one, "b")
    SlotFactory(message_id=bad, key="a" if place == "its own" else "c", ordinal=1, duration=900)
    PromotionSweep().sweep()
    assert state(good) == "ready"
    SlotReaper().reap()
    assert state(bad) == "ready"
