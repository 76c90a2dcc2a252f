"""
A `while_executing` key is held while its delivery has a lease. A takeover supersedes the old holder first.

A holder whose row is locked counts as alive. A superseded holder frees nothing, whatever its outcome.
"""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from django_pgbus import signals
from django_pgbus.concurrency import semaphore_slots as slots_module
from django_pgbus.limits import promoting
from django_pgbus.limits.sweeps import PromotionSweep
from django_pgbus.models import BlockedExecution, Message, Slot, UniquenessKey
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues import leases
from tests.support.constrained import (
    alone,
    alone_and_one,
    alone_or_none,
    claim_and_pick_up,
    enqueue,
    expire_job_and_slot_leases,
    keys,
    one,
    parked,
    run,
    slots,
    unique,
)
from tests.support.guards import run_without_blocking, skipping_promotion_check, started, waits
from tests.support.mutations import combined_mutations, fails_if, mutated_statement, resolve_statement, without
from tests.support.queueing import (
    COMMITTED,
    LEASE,
    SAME_OUTCOME,
    claim,
    claim_one,
    complete,
    dead_letter,
    expire_leases,
    fail,
    holding,
    requeue,
    requeue_expired,
    server_started,
    snooze,
    state,
)
from tests.support.sessions import execute, sessions

pytestmark = [pytest.mark.usefixtures("long_lock_timeout"), COMMITTED, pytest.mark.races]

OLDER = SAME_OUTCOME, "true"
OLDER_HELD = "message.delivery = held.delivery", "true"
RELEASED = "message.leased_until IS NOT NULL", "true"
ENDINGS = {
    "success": (complete, "SUCCEED", OLDER),
    "failure": (fail, "RESCHEDULE", OLDER),
    "snooze": (snooze, "RESCHEDULE", OLDER),
    "giving up": (dead_letter, "DEAD_LETTER", OLDER),
    "hand back": (requeue, "REQUEUE", OLDER_HELD),
}


def renew(delivery):
    return leases.renew(holding(delivery), LEASE)


def fenced_in():
    return [id for (id,) in execute("SELECT id FROM pgbus_messages WHERE leased_until > clock_timestamp() ORDER BY id")]


def silent_holder_and_next():
    """Return a run that holds the key and fell silent, and the claimed delivery of the next."""
    old = started(alone, "a")
    enqueue(alone, "a")
    new = claim_one()
    expire_leases(old.id)
    return old, new


# --- against its holder -------------------------------------------------------------------------------


def no_ending_is_fenced(monkeypatch):
    """without the fences of its statements"""
    for _, name, older in ENDINGS.values():
        for guard in (older, RELEASED):
            if guard[0] in getattr(*resolve_statement(name)).sql:
                monkeypatch.setattr(*resolve_statement(name), mutated_statement(name, *guard))


@pytest.mark.parametrize("ending", ENDINGS)
@fails_if(no_ending_is_fenced)
def test_a_holder_that_comes_back_during_the_take_over_finds_itself_superseded(ending):
    old, new = silent_holder_and_next()
    with sessions(2) as (taker, worker):
        taker.open()
        assert taker.do(pick_up, [new]).taken == [new]
        begun = worker.begin(ENDINGS[ending][0], old)
        assert waits(worker, begun)
        taker.commit()
        assert not begun.result(20)
    assert keys() == {"a": new.id}
    assert fenced_in() == [new.id]
    assert Message.objects.get(id=old.id).delivery == old.delivery + 1


@pytest.mark.parametrize("ending", ENDINGS)
def test_a_holder_that_settles_first_passes_the_key_to_the_next_job(ending):
    """Its lease lapsed and nobody had taken over: that end counts. Who wants the key waits for it, and no longer."""
    old, new = silent_holder_and_next()
    with sessions(2) as (worker, taker):
        worker.open()
        assert worker.do(ENDINGS[ending][0], old)
        begun = taker.begin(pick_up, [new])
        taker.wait_until_blocked()
        worker.commit()
        assert begun.result(20).taken == [new]
    assert keys() == {"a": new.id}
    where = {"success": "succeeded", "giving up": "dead", "hand back": "ready"}
    assert state(old.id) == where.get(ending, "delayed")


@fails_if(
    without("LOCK_UNLESS_LOCKED", "SKIP LOCKED"),
    without("uniqueness.REVOKE", ("message.leased_until IS NOT NULL", "false")),
)
def test_a_holder_whose_message_is_locked_is_alive():
    """Somebody is about to settle or to renew it; what can be seen of its lease is old. Who wants the key parks."""
    old, new = silent_holder_and_next()
    with sessions(2) as (worker, taker):
        worker.open()
        worker.sql("SELECT 1 FROM pgbus_messages WHERE id = %s FOR UPDATE", old.id)
        assert run_without_blocking(taker, pick_up, [new]).parked == [new]
        assert keys() == {"a": old.id}
        assert worker.do(complete, old) == {old.id}
        worker.commit()
    assert (state(new.id), keys()) == ("ready", {"a": new.id})  # kept for it until it is picked up


@fails_if(without("RENEW", ("message.leased_until > statement_timestamp()", "true")))
def test_a_late_heartbeat_does_not_revive_an_expired_key():
    """A lapsed lease is never renewed, so the test of silence that the taker made holds."""
    old, new = silent_holder_and_next()
    renew(old)
    assert pick_up([new]).taken == [new]
    assert renew(old).superseded == [old]
    assert keys() == {"a": new.id}


@fails_if(without("RENEW", "SKIP LOCKED"))
def test_a_heartbeat_waits_for_no_takeover():
    """Its other runs are renewed, though one of them is being taken over."""
    old, new = silent_holder_and_next()
    other = started(one, "b")
    old_and_other = holding(old, other)
    with sessions(2) as (taker, heart):
        taker.open()
        # Seen as not lapsed by the beat: the moment in which both look.
        execute(
            "UPDATE pgbus_messages SET leased_until = clock_timestamp() + interval '1 hour' WHERE id = %s", [old.id]
        )
        taker.sql("SELECT 1 FROM pgbus_messages WHERE id = %s FOR UPDATE", old.id)
        before = Message.objects.get(id=other.id).leased_until
        assert run_without_blocking(heart, leases.renew, old_and_other, LEASE).superseded == []
        assert Message.objects.get(id=other.id).leased_until > before
        taker.roll_back()
    assert new


@fails_if(
    combined_mutations(
        without("uniqueness.FIND_EXPIRED", ("message.leased_until >= statement_timestamp()", "false")),
        without("uniqueness.REVOKE", ("message.leased_until IS NOT NULL", "false")),
    ),
)
def test_a_holder_with_heartbeats_keeps_its_key():
    holder = started(alone, "a")
    second = enqueue(alone, "a")
    with sessions(2) as (heart, taker):
        heart.open()
        assert heart.do(renew, holder).superseded == []
        new = claim_one()
        # The test of silence says no, and the row of the key is the holder's; nobody waits for the beat.
        picked = run_without_blocking(taker, pick_up, [new])
        heart.commit()
    assert [d.id for d in picked.parked] == [second]
    assert keys() == {"a": holder.id}


def test_after_a_restart_no_key_is_taken_over_for_the_length_of_a_lease(monkeypatch):
    old, new = silent_holder_and_next()
    monkeypatch.undo()
    server_started(monkeypatch, "10 seconds")
    assert pick_up([new]).parked == [new]
    assert renew(old).superseded == []
    assert keys() == {"a": old.id}


@fails_if(without("REQUEUE", "delivery = message.delivery + 1,"))
def test_the_old_holder_is_superseded_before_the_new_one_runs():
    old, new = silent_holder_and_next()
    assert pick_up([new]).taken == [new]
    assert (state(old.id), operations.find(old.id).delivery) == ("ready", old.delivery + 1)
    again = claim()
    assert [d.id for d in again] == [old.id]
    assert pick_up(again).parked == again


def test_a_takeover_sends_a_signal():
    told = []

    def note(key, **kwargs):
        told.append(key)

    signals.key_taken_over.connect(note)
    try:
        _, new = silent_holder_and_next()
        pick_up([new])
    finally:
        signals.key_taken_over.disconnect(note)
    assert told == ["a"]


@pytest.mark.parametrize("gone", ["released by a look", "claimed again and not yet picked up"])
def test_a_holder_without_a_lease_of_its_delivery_holds_nothing(gone):
    old = started(alone, "a")
    enqueue(alone, "a")
    new = claim_one()
    expire_leases(old.id)
    requeue_expired(old.id)
    if gone != "released by a look":
        again = claim_one()
        assert again.id == old.id
    assert pick_up([new]).taken == [new]
    assert keys() == {"a": new.id}
    if gone != "released by a look":
        assert pick_up([again]).parked == [again]


@pytest.mark.parametrize("how", ["lapsed", "released"])
@fails_if(
    combined_mutations(
        without("uniqueness.FIND_EXPIRED", "AND held.strategy = 'while_executing'"),
        without(
            "uniqueness.REVOKE",
            "AND held.delivery IS NOT DISTINCT FROM expired.delivery",
            "AND held.strategy = 'while_executing'",
        ),
    ),
)
def test_a_key_that_is_held_until_executed_is_never_taken_over(how):
    held = started(unique, "a")
    enqueue(alone, "a")
    new = claim_one()
    UniquenessKey.objects.update(created_at=timezone.now() - timedelta(hours=1))
    expire_leases(held.id)
    if how == "released":
        requeue_expired(held.id)
    assert pick_up([new]).parked == [new]
    assert keys() == {"a": held.id}
    assert Message.objects.get(id=held.id).delivery == held.delivery


# --- two takers ---------------------------------------------------------------------------------------


KEY_OF_ANYBODY = without(
    "uniqueness.TAKE",
    ("held.message_id = excluded.message_id", "true"),
)


@fails_if(KEY_OF_ANYBODY)
def test_only_one_of_two_concurrent_takeovers_gets_the_key():
    old, new = silent_holder_and_next()
    enqueue(alone, "a")
    third = claim_one()
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(pick_up, [new]).taken == [new]
        begun = bob.begin(pick_up, [third])
        bob.wait_until_blocked()
        ann.commit()
        assert begun.result(20).parked == [third]
    assert keys() == {"a": new.id}
    assert fenced_in() == [new.id]
    assert old.id not in parked()


@fails_if(KEY_OF_ANYBODY)
def test_only_one_of_two_concurrent_jobs_gets_a_free_key():
    enqueue(alone, "a")
    enqueue(alone, "a")
    first, second = claim()
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(pick_up, [first]).taken == [first]
        begun = bob.begin(pick_up, [second])
        bob.wait_until_blocked()
        ann.commit()
        assert begun.result(20).parked == [second]
    assert keys() == {"a": first.id}


def test_a_task_that_drops_is_dropped_by_a_live_holder_only():
    """Behind a silent one it runs."""
    old = started(alone_or_none, "a")
    enqueue(alone_or_none, "a")
    new = claim_one()
    expire_leases(old.id)
    assert pick_up([new]).taken == [new]
    assert pick_up(claim()).taken == []
    assert state(old.id) == "discarded"


# --- slot and key -------------------------------------------------------------------------------------


def slots_are_kept(monkeypatch):
    """if who waits for a key keeps its slot"""
    monkeypatch.setattr(slots_module, "free", lambda ids: [])


@fails_if(slots_are_kept)
def test_a_job_that_waits_for_the_key_gives_its_slot_to_the_next():
    running = started(alone_and_one, "k", "x")
    waits_for_key = enqueue(alone_and_one, "k", "s")
    waits_for_slot = enqueue(alone_and_one, "other", "s")
    assert (state(waits_for_slot), slots("s")) == ("parked", {waits_for_key: 1})
    assert [d.id for d in claim_and_pick_up().parked] == [waits_for_key]
    assert slots("s") == {waits_for_slot: 1}
    assert running


def every_pick_up_finds_a_slot(monkeypatch):
    """if who has no slot is let in"""
    monkeypatch.setattr(slots_module, "start_leases", lambda ids: dict.fromkeys(ids, False))


@fails_if(every_pick_up_finds_a_slot)
def test_crossed_waits_for_slot_and_key_do_not_block():
    """
    One has lost its slot and wants a key that is free, the other has the slot and wants the same key.

    The first takes neither, so the second goes, though the first's pick-up is not committed yet.
    """
    with skipping_promotion_check():
        first, second = enqueue(alone_and_one, "k", "s"), enqueue(alone_and_one, "k", "s")
        promoting.promote_parked(["s"])
        first_delivery = claim_one()
        Slot.objects.all().delete()
        promoting.promote_parked(["s"])
        second_delivery = claim_one()
    assert slots("s") == {second: 1}
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(pick_up, [first_delivery]).parked == [first_delivery]
        assert run_without_blocking(bob, pick_up, [second_delivery]).taken == [second_delivery]
        ann.commit()
    assert (keys(), slots()) == ({"k": second}, {second: 1})
    row = BlockedExecution.objects.get()
    assert (row.id, row.waits_for, row.key) == (first, "semaphore", "s")
    complete(second_delivery)
    assert run().id == first


def test_two_bulk_acquisitions_in_opposite_order_do_not_deadlock():
    for key in "abc":
        enqueue(alone, key)
    for key in "cba":
        enqueue(alone, key)
    claimed = claim()
    with sessions(3) as (between, ann, bob):
        between.open()
        between.do(enqueue, unique, "b")
        first = ann.begin(pick_up, claimed[:3])
        ann.wait_until_blocked()
        second = bob.begin(pick_up, list(claimed[3:]))
        bob.wait_until_blocked()
        between.roll_back()
        assert first.result(20).taken == claimed[:3]
        assert second.result(20).parked == claimed[3:]


def test_a_waiter_that_finds_no_slot_waits_for_that_and_the_next_has_the_key():
    holder = started(alone_and_one, "k", "x")
    blocked_by = started(one, "s")
    Slot.objects.filter(message_id=blocked_by.id).update(key="s")
    with skipping_promotion_check():
        ids = []
        for limit in ("s2", "t"):
            ids.append(enqueue(alone_and_one, "k", limit))
            promoting.promote_parked([limit])
            assert [d.id for d in claim_and_pick_up().parked] == ids[-1:]
    Slot.objects.filter(message_id=blocked_by.id).update(key="s2")  # the place of the first waiter is another's now
    complete(holder)
    first, second = ids
    assert (state(first), state(second)) == ("parked", "ready")
    row = BlockedExecution.objects.get()
    assert (row.waits_for, row.key) == ("semaphore", "s2")
    complete(blocked_by)
    assert PromotionSweep().sweep() in (0, 1)
    assert slots("t") == {second: 1}


# --- who waits behind a silent holder -----------------------------------------------------------------


@pytest.mark.parametrize("released", [False, True], ids=["lapsed", "released by a look"])
def test_the_sweep_promotes_a_job_behind_an_unresponsive_holder(released):
    old = started(alone, "a")
    waiting = enqueue(alone, "a")
    claim_and_pick_up()
    assert parked() == [waiting]
    expire_job_and_slot_leases(old)
    if released:
        requeue_expired(old.id)
    PromotionSweep().sweep()
    assert state(waiting) == "ready"
    assert complete(old) == set()
    assert keys() == {"a": waiting}


def test_the_sweep_leaves_a_holder_with_heartbeats_alone():
    holder = started(alone, "a")
    waiting = enqueue(alone, "a")
    claim_and_pick_up()
    assert PromotionSweep().sweep() == 0
    assert (state(waiting), keys()) == ("parked", {"a": holder.id})
    assert complete(holder) == {holder.id}


def test_a_settlement_waits_for_no_caller_who_takes_the_key_that_it_has_freed(monkeypatch):
    monkeypatch.setattr("django_pgbus.storage.postgres.timeouts.BATCH_LOCK_TIMEOUT", "1ms")
    holders = [started(alone, key) for key in "ab"]
    stays, goes = enqueue(alone, "a"), enqueue(alone, "b")
    claim_and_pick_up()
    with skipping_promotion_check():
        complete(*holders)
    with sessions(2) as (caller, worker):
        caller.open()
        caller.do(enqueue, unique, "a")
        assert worker.do(promoting.promote_parked, (), ["a", "b"]) == 1
        assert (parked(), keys()) == ([stays], {"b": goes})
        caller.roll_back()
    assert PromotionSweep().sweep() == 1
    assert keys() == {"a": stays, "b": goes}
