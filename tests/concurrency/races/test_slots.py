"""
A key never has more than N current runs, and a slot is freed once, by the settlement of its own job.

A run that lost its lease may keep computing, but it can write nothing, free no slot and promote no job.
"""

from __future__ import annotations

import pytest

from django_pgbus.concurrency import operations as slot_operations
from django_pgbus.concurrency import semaphore_slots as slots_module
from django_pgbus.concurrency import semaphore_slots as sweeps
from django_pgbus.limits import promoting
from django_pgbus.limits.sweeps import PromotionSweep, SlotReaper
from django_pgbus.models import BlockedExecution, Message, Slot, UniquenessKey
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.queues import leases
from tests.support.constrained import (
    alone_and_one,
    claim_and_pick_up,
    enqueue,
    expire_job_and_slot_leases,
    expire_slot_leases,
    one,
    parked,
    slots,
    two,
)
from tests.support.factories import SlotFactory
from tests.support.guards import run_without_blocking, skipping_promotion_check, started, waits
from tests.support.mutations import fails_if, mutated_statement, resolve_statement, without
from tests.support.queueing import (
    COMMITTED,
    LEASE,
    SAME_HELD,
    SAME_OUTCOME,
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

pytestmark = [COMMITTED, pytest.mark.races]

OLDER = SAME_OUTCOME, "true"
OLDER_HELD = "message.delivery = held.delivery", "true"
RELEASED = "message.leased_until IS NOT NULL", "true"


def fenced_in(key="a"):
    """Return the runs that hold a place and could write something."""
    return [
        id
        for (id,) in execute(
            "SELECT message.id FROM pgbus_messages AS message"
            " WHERE message.leased_until > clock_timestamp()"
            " AND message.constraints->'limit'->>'key' = %s ORDER BY message.id",
            [key],
        )
    ]


def slot_lease(id):
    return Slot.objects.get(message_id=id).leased_until


def renew(*deliveries):
    return leases.renew(holding(*deliveries), LEASE)


def everything():
    """Return all that constrains: slots, keys and parked jobs, each row whole."""
    return [list(model.objects.order_by("pk").values()) for model in (Slot, UniquenessKey, BlockedExecution)]


# --- the beat -----------------------------------------------------------------------------------------


def test_a_heartbeat_renews_the_slot_with_the_job():
    delivery = started(one, "a")
    expire_slot_leases(delivery.id)
    before = slot_lease(delivery.id)
    assert renew(delivery).superseded == []
    assert slot_lease(delivery.id) > before


@fails_if(without("concurrency.RENEW", "SKIP LOCKED"))
def test_a_heartbeat_skips_a_locked_slot_and_renews_it_next_time():
    delivery, other = started(one, "a"), started(one, "b")
    before = slot_lease(delivery.id), slot_lease(other.id)
    with sessions(2) as (somebody, heart):
        somebody.open()
        somebody.sql("SELECT 1 FROM pgbus_semaphore_slots WHERE message_id = %s FOR UPDATE", delivery.id)
        assert run_without_blocking(heart, renew, delivery, other).superseded == []
        assert slot_lease(delivery.id) == before[0]
        assert slot_lease(other.id) > before[1]
        somebody.commit()
        heart.do(renew, delivery)
    assert slot_lease(delivery.id) > before[0]


@fails_if(without("concurrency.RENEW", (SAME_HELD, "true")))
def test_an_older_delivery_renews_no_slot_of_its_successor():
    old = started(one, "a")
    expire_leases(old.id)
    requeue_expired(old.id)
    assert claim_and_pick_up().taken
    before = slot_lease(old.id)
    slots_module.renew_leases([old])
    assert slot_lease(old.id) == before


@fails_if(without("concurrency.RENEW", ("message.leased_until > statement_timestamp()", "true")))
def test_a_run_that_lost_its_lease_renews_no_slot():
    delivery = started(one, "a")
    expire_leases(delivery.id)
    before = slot_lease(delivery.id)
    assert renew(delivery).superseded == []  # nobody took over yet; it is not confirmed either
    slots_module.renew_leases([delivery])
    assert slot_lease(delivery.id) == before


@fails_if(without("concurrency.RENEW", "AND num_nonnulls(slot.leased_until) = 1"))
def test_a_heartbeat_starts_no_slot_lease_before_acquisition():
    """Claimed, not yet picked up: its slot has no lease yet, and a job that waits must not seem to run."""
    id = enqueue(one, "a")
    renew(claim_one())
    assert slot_lease(id) is None


# --- a superseded delivery ----------------------------------------------------------------------------

# How a run may end, and the statement whose guards fence it.
ENDINGS = {
    "succeed": (complete, "SUCCEED", OLDER),
    "fail": (fail, "RESCHEDULE", OLDER),
    "snooze": (snooze, "PARK", (SAME_HELD, "true")),
    "give up": (dead_letter, "DEAD_LETTER", OLDER),
    "hand back": (requeue, "REQUEUE", OLDER_HELD),
}


@pytest.mark.parametrize("guarded", [True, False], ids=["holds", "fails without its guards"])
@pytest.mark.parametrize("supersede", ["released", "runs again", "presumed dead"])
@pytest.mark.parametrize("ending", ENDINGS)
def test_a_superseded_delivery_frees_and_promotes_nothing(ending, supersede, guarded, monkeypatch):
    end, statement, older = ENDINGS[ending]
    old = started(alone_and_one, "k", "a")
    with skipping_promotion_check():
        waiting = [enqueue(alone_and_one, "k", "a"), enqueue(alone_and_one, "k", "a")]
    if supersede == "presumed dead":
        expire_job_and_slot_leases(old)
        assert slot_operations.free_expired_slots(10) == 1
        assert list(slots("a")) == waiting[:1]
    else:
        expire_leases(old.id)
        assert requeue_expired(old.id) == [old.id]
    if supersede == "runs again":
        assert [d.id for d in claim_and_pick_up().taken] == [old.id]
    before = everything()
    if not guarded:
        monkeypatch.setattr(*resolve_statement(statement), mutated_statement(statement, *older))
        monkeypatch.setattr(*resolve_statement(statement), mutated_statement(statement, *RELEASED))
    untouched = not end(old) and everything() == before
    assert untouched is guarded


# --- presumed dead ------------------------------------------------------------------------------------


@fails_if(without("LOCK_UNLESS_LOCKED", "SKIP LOCKED"))
def test_a_holder_with_a_heartbeat_in_progress_is_not_presumed_dead():
    """Its beat is not committed yet, and what can be seen is silence: locked means live."""
    delivery = started(one, "a")
    waiting = enqueue(one, "a")
    expire_slot_leases(delivery.id)
    with sessions(2) as (heart, sweeper):
        heart.open()
        assert heart.do(renew, delivery).superseded == []
        assert run_without_blocking(sweeper, slot_operations.free_expired_slots, 10) == 0
        heart.commit()
        assert sweeper.do(slot_operations.free_expired_slots, 10) == 0
    assert (state(waiting), slots("a")) == ("parked", {delivery.id: 1})
    assert complete(delivery) == {delivery.id}


@fails_if(without("LOCK_UNLESS_LOCKED", "SKIP LOCKED"))
def test_a_holder_that_settles_at_this_moment_is_not_presumed_dead():
    """Its lease and its slot's have passed and nobody took over: it may still complete, and is doing it."""
    delivery = started(one, "a")
    waiting = enqueue(one, "a")
    expire_job_and_slot_leases(delivery)
    with sessions(2) as (worker, sweeper):
        worker.open()
        assert worker.do(complete, delivery) == {delivery.id}
        assert run_without_blocking(sweeper, slot_operations.free_expired_slots, 10) == 0
        worker.commit()
        assert sweeper.do(slot_operations.free_expired_slots, 10) == 0
    assert (state(delivery.id), slots("a")) == ("succeeded", {waiting: 1})


def no_ending_is_fenced(monkeypatch):
    """without the fences of its statements"""
    for _, name, older in ENDINGS.values():
        for guard in (older, RELEASED):
            if guard[0] in getattr(*resolve_statement(name)).sql:
                monkeypatch.setattr(*resolve_statement(name), mutated_statement(name, *guard))


@pytest.mark.parametrize("ending", ENDINGS)
@fails_if(no_ending_is_fenced)
def test_a_holder_that_was_presumed_dead_comes_back_and_changes_nothing(ending):
    """It waits for the transaction that fences it out, and finds itself superseded."""
    end = ENDINGS[ending][0]
    delivery = started(one, "a")
    waiting = enqueue(one, "a")
    expire_job_and_slot_leases(delivery)
    with sessions(2) as (sweeper, worker):
        sweeper.open()
        assert sweeper.do(slot_operations.free_expired_slots, 10) == 1
        begun = worker.begin(end, delivery)
        assert waits(worker, begun)
        sweeper.commit()
        assert not begun.result(20)
    assert (state(delivery.id), slots("a")) == ("ready", {waiting: 1})
    assert Message.objects.get(id=delivery.id).delivery > delivery.delivery


@fails_if(without("RENEW", "SKIP LOCKED"))
def test_a_heartbeat_does_not_wait_for_a_takeover_and_reports_it_next_time():
    delivery = started(one, "a")
    with sessions(2) as (person, heart):
        person.open()
        assert person.do(lambda: slot_operations.release("a", even_running=True)) == 1
        assert run_without_blocking(heart, renew, delivery).superseded == []
        person.commit()
        assert heart.do(renew, delivery).superseded == [delivery]


@fails_if(without("REQUEUE", "delivery = message.delivery + 1,"))
def test_a_holder_presumed_dead_is_superseded_before_the_next_job_is_promoted():
    """Its number is raised by the transaction that frees its slot, so that its supervisor's hand-back comes too late."""
    delivery = started(one, "a")
    enqueue(one, "a")
    expire_job_and_slot_leases(delivery)
    assert slot_operations.free_expired_slots(10) == 1
    assert operations.find(delivery.id).delivery == delivery.delivery + 1


def test_after_a_restart_no_holder_is_presumed_dead_for_the_length_of_a_lease(monkeypatch):
    delivery = started(one, "a")
    expire_job_and_slot_leases(delivery)
    monkeypatch.undo()
    server_started(monkeypatch, "10 seconds")
    assert slot_operations.free_expired_slots(10) == 0
    assert slots("a") == {delivery.id: 1}
    assert renew(delivery).superseded == []
    monkeypatch.undo()
    server_started(monkeypatch, "1 day")
    expire_slot_leases(delivery.id)
    assert slot_operations.free_expired_slots(10) == 0, "it was renewed in that time"


def test_the_sweep_frees_the_slot_of_a_dead_holder_and_promotes_the_next_job(monkeypatch):
    """rails/solid_queue#735, janbjorge/pgqueuer#475: a dead holder's slot and its job are both free again."""
    delivery = started(one, "a")
    waiting = enqueue(one, "a")
    assert PromotionSweep().sweep() == 0
    expire_job_and_slot_leases(delivery)
    assert PromotionSweep().sweep() == 1
    assert (state(delivery.id), slots("a")) == ("ready", {waiting: 1})
    complete(*claim_and_pick_up().taken)
    assert slots("a") == {delivery.id: 1}


# --- the cascade --------------------------------------------------------------------------------------


def every_pick_up_finds_a_slot(monkeypatch):
    """if the limit is not tested again at pick-up"""
    monkeypatch.setattr(slots_module, "start_leases", lambda ids: dict.fromkeys(ids, False))


@pytest.mark.parametrize("comes_back_by", ["beat", "completion", "failure", "hand back"])
@fails_if(every_pick_up_finds_a_slot)
def test_one_expired_lease_never_causes_a_chain_of_runs(comes_back_by):
    """
    A holder loses its lease, is presumed dead, and comes back while the next runs.

    A counter would be lowered twice, and two would run from then on. Without the test at pick-up the old job would run
    again beside the next.
    """
    old = started(one, "a")
    following = [enqueue(one, "a") for _ in range(3)]
    expire_job_and_slot_leases(old)
    assert fenced_in() == []
    assert slot_operations.free_expired_slots(10) == 1
    picked = claim_and_pick_up()
    assert fenced_in() == following[:1]
    assert [d.id for d in picked.taken] == following[:1]
    if comes_back_by == "beat":
        assert renew(old).superseded == [old]
    else:
        assert not {"completion": complete, "failure": fail, "hand back": requeue}[comes_back_by](old)
    assert slots("a") == {following[0]: 1}
    assert claim_and_pick_up().taken == []
    assert fenced_in() == following[:1], "the limit is one at once"
    done, running = [], picked.taken
    while running:
        assert len(fenced_in()) == 1
        done += complete(*running)
        running = claim_and_pick_up().taken
    assert sorted(done) == sorted([old.id, *following])
    assert (slots(), parked()) == ({}, [])


@fails_if(without("SUCCEED", OLDER))
def test_a_job_that_is_taken_over_keeps_its_slot_for_the_new_delivery():
    """Its lease lapsed and a look released it; it is claimed again, with the slot it has. The old run is over."""
    old = started(one, "a")
    waiting = enqueue(one, "a")
    expire_leases(old.id)
    requeue_expired(old.id)
    (new,) = claim_and_pick_up().taken
    assert fenced_in() == [old.id]
    assert complete(old) == set()
    assert renew(old).superseded == [old]
    assert slots("a") == {old.id: 1}
    assert complete(new) == {old.id}
    assert slots("a") == {waiting: 1}


@fails_if(every_pick_up_finds_a_slot)
def test_the_limit_holds_in_the_first_second_after_everything_was_killed():
    """rails/solid_queue#735: all holders died at once, and a worker claims whatever stands in the line."""
    deliveries = [started(two, "a") for _ in range(2)]
    with skipping_promotion_check():
        waiting = [enqueue(two, "a") for _ in range(3)]
    Slot.objects.filter(message_id=deliveries[1].id).update(message_id=-1)  # as if another holder lived
    expire_leases(*(d.id for d in deliveries))
    requeue_expired(*(d.id for d in deliveries))
    picked = claim_and_pick_up()
    assert [d.id for d in picked.taken] == [deliveries[0].id]
    assert len(fenced_in()) == 1
    assert len(slots("a")) == 2
    assert set(waiting) < set(parked())


# --- finish against sweep, and the reaper -------------------------------------------------------------


def test_the_limit_holds_if_a_run_finishes_during_the_sweep():
    delivery = started(one, "a")
    waiting = [enqueue(one, "a") for _ in range(2)]
    with sessions(2) as (worker, sweeper):
        worker.open()
        worker.do(complete, delivery)
        assert run_without_blocking(sweeper, PromotionSweep().sweep) == 0
        worker.commit()
        assert sweeper.do(PromotionSweep().sweep) == 0
    assert (slots("a"), parked()) == ({waiting[0]: 1}, waiting[1:])


def it_looks_only_once(monkeypatch):
    """if who held the semaphore does not look again"""
    monkeypatch.setattr(slots_module, "MAX_ROUNDS", 1)


@fails_if(it_looks_only_once)
def test_the_limit_holds_if_a_run_finishes_during_a_promotion():
    """The completion finds the semaphore locked and passes over; who held it looks again after its commit."""
    first, second = started(two, "a"), started(two, "a")
    with skipping_promotion_check():
        waiting = [enqueue(two, "a") for _ in range(3)]
        complete(first)
    with sessions() as worker, pytest.MonkeyPatch.context() as patch:
        real = slots_module._promote_locked

        def meanwhile(*args):
            patch.setattr(slots_module, "_promote_locked", real)
            moved = real(*args)
            assert run_without_blocking(worker, complete, second) == {second.id}
            return moved

        patch.setattr(slots_module, "_promote_locked", meanwhile)
        promoting.promote_parked(["a"])
    assert (sorted(slots("a")), parked()) == (waiting[:2], waiting[2:])


@fails_if(
    without(
        "concurrency.REAP",
        "AND NOT EXISTS (SELECT 1 FROM pgbus_messages AS message WHERE message.id = slot.message_id OFFSET 0)",
    )
)
def test_the_reaper_leaves_a_slot_whose_message_came_back_meanwhile():
    """It stood nowhere when it was looked at; its slot is locked, and then looked at again in a second statement."""
    id = enqueue(one, "a")
    message = Message.objects.values().get(id=id)
    Message.objects.filter(id=id).delete()
    with pytest.MonkeyPatch.context() as patch:
        real = sweeps.sql.LOCK_UNOWNED

        def meanwhile(**params):
            Message.objects.create(**message)
            return real.tuples(**params)

        patch.setattr(sweeps.sql, "LOCK_UNOWNED", type("Meanwhile", (), {"tuples": staticmethod(meanwhile)})())
        assert SlotReaper().reap() == 0
    assert slots("a") == {id: 1}


@fails_if(without("concurrency.LOCK_UNOWNED", "SKIP LOCKED"))
def test_the_slot_reaper_never_blocks():
    id = enqueue(one, "a")
    waiting = enqueue(one, "a")
    Message.objects.filter(id=id).delete()
    with sessions(2) as (somebody, reaper):
        somebody.open()
        somebody.sql("SELECT 1 FROM pgbus_semaphore_slots WHERE message_id = %s FOR UPDATE", id)
        assert run_without_blocking(reaper, SlotReaper().reap) == 0
        somebody.commit()
        assert reaper.do(SlotReaper().reap) == 1
    assert slots("a") == {waiting: 1}


def test_an_orphaned_slot_is_eventually_freed():
    """Only a restore or a hand in psql leaves one; what waits behind it is let in."""
    SlotFactory(message_id=2**40, key="a", ordinal=1, duration=900)
    with skipping_promotion_check():
        waiting = enqueue(one, "a")
    assert PromotionSweep().sweep() == 0
    assert SlotReaper().reap() == 1
    assert (state(waiting), slots("a")) == ("ready", {waiting: 1})
