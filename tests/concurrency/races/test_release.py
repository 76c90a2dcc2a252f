"""
Releasing slots leaves that of a current run, unless forced. A forced release supersedes the run first.

Release and acquisition see each other in either order: the release checks its condition again on the slot's row, and
the acquisition updates that row.
"""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from django_pgbus import concurrency
from django_pgbus.concurrency import semaphore_slots as slots_module
from django_pgbus.models import Delayed, Slot
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues import leases
from tests.support.constrained import claim_and_pick_up, enqueue, one, parked, slots
from tests.support.guards import (
    outcome_of,
    run_without_blocking,
    skipping_promotion_check,
    started,
    waits,
    without_promotion_check,
)
from tests.support.mutations import fails_if, without
from tests.support.queueing import (
    COMMITTED,
    LEASE,
    SAME_HELD,
    claim,
    claim_one,
    complete,
    fail,
    holding,
    make_due,
    state,
)
from tests.support.sessions import execute, sessions

pytestmark = [COMMITTED, pytest.mark.races]


def release(key="a"):
    return concurrency.release(key)


def release_all(key="a"):
    return concurrency.release(key, even_running=True)


def every_pick_up_finds_a_slot(monkeypatch):
    """if the limit is not tested again at pick-up"""
    monkeypatch.setattr(slots_module, "start_leases", lambda ids: dict.fromkeys(ids, False))


@fails_if(every_pick_up_finds_a_slot)
def test_a_job_whose_slot_was_released_before_its_acquisition_is_parked():
    first = enqueue(one, "a")
    assert release() == 1  # No job waits for the key, so this one stays in its queue.
    second = enqueue(one, "a")
    assert slots("a") == {second: 1}
    picked = claim_and_pick_up()
    assert ([d.id for d in picked.taken], [d.id for d in picked.parked]) == ([second], [first])
    assert slots("a") == {second: 1}


@fails_if(without("FREE_IF_UNCHANGED", ("slot.leased_until IS NOT DISTINCT FROM seen.leased_until", "true")))
def test_a_release_that_waited_for_an_acquisition_leaves_its_slot():
    """What it saw on the slot's row is tested again after the wait: the lease has changed."""
    id = enqueue(one, "a")
    with sessions(2) as (worker, person):
        worker.open()
        worker.do(slots_module.start_leases, {id: 1})
        begun = person.begin(release)
        assert waits(person, begun)
        worker.commit()
        assert outcome_of(begun) == 0
    assert slots("a") == {id: 1}


@fails_if(without("FREE_IF_UNCHANGED", ("message.leased_until IS NOT NULL", "false")))
def test_a_release_that_meets_a_claim_leaves_the_slot():
    """Its job was to be tried again and stood among the delayed; it is claimed while the release is under way."""
    delivery = started(one, "a")
    fail(delivery, delay=60)
    assert Delayed.objects.exists()
    with pytest.MonkeyPatch.context() as patch:
        real = slots_module.free_if_unchanged

        def meanwhile(seen):
            with sessions() as worker:
                worker.do(make_due, delivery.id)
                worker.do(recover.move_due, ["default"])
                assert worker.do(claim_one).id == delivery.id
            return real(seen)

        patch.setattr(slots_module, "free_if_unchanged", meanwhile)
        assert release() == 0
    assert slots("a") == {delivery.id: 1}


@fails_if(without("LOCK_UNLESS_LOCKED", "SKIP LOCKED"))
def test_a_release_skips_a_job_that_is_acquiring_its_slot():
    id = enqueue(one, "a")
    delivery = claim_one()
    with sessions(2) as (worker, person):
        worker.open()
        assert worker.do(pick_up, [delivery]).taken == [delivery]
        assert run_without_blocking(person, release) == 0
        assert run_without_blocking(person, release_all) == 0, "locked means live"
        worker.commit()
    assert slots("a") == {id: 1}
    assert complete(delivery) == {id}


@fails_if(without("LOCK_LEASED", "FOR UPDATE OF message"))
def test_an_acquisition_waits_for_a_release_that_leaves_its_slot():
    id = enqueue(one, "a")
    delivery = claim_one()
    with sessions(2) as (person, worker):
        person.open()
        assert person.do(release) == 0, "it is claimed, and so it is as good as running"
        begun = worker.begin(pick_up, [delivery])
        assert waits(worker, begun)
        person.commit()
        assert begun.result(20).taken == [delivery]
    assert slots("a") == {id: 1}


@fails_if(without("LOCK_LEASED", (SAME_HELD, "true"), ("message.leased_until IS NOT NULL", "true")))
def test_an_acquisition_that_waited_for_its_eviction_is_superseded(monkeypatch):
    """The sterner text: the claimed job goes back into the line under a raised number, and its pick-up comes too late."""
    monkeypatch.setattr("django_pgbus.storage.postgres.timeouts.BATCH_LOCK_TIMEOUT", "20s")
    id = enqueue(one, "a")
    delivery = claim_one()
    with sessions(2) as (person, worker):
        person.open()
        assert person.do(release_all) == 1
        begun = worker.begin(pick_up, [delivery])
        assert waits(worker, begun)
        person.commit()
        assert begun.result(20).lost == [delivery]
    assert (state(id), complete(delivery)) == ("ready", set())


@fails_if(without("CLAIM", "SKIP LOCKED"))
def test_a_claim_skips_a_job_whose_slot_is_being_released():
    enqueue(one, "a")
    other = enqueue(one, "b")
    with sessions(2) as (person, worker):
        person.open()
        assert person.do(release) == 1
        assert [d.id for d in run_without_blocking(worker, claim)] == [other]
        person.commit()


@pytest.mark.parametrize("comes_back_by", ["beat", "completion"])
@fails_if(without_promotion_check)
def test_release_of_all_never_goes_past_the_limit(comes_back_by):
    """The run that held the slot is fenced out, the next is let in, and the old job has to wait for its turn."""
    old = started(one, "a")
    with skipping_promotion_check():
        second = enqueue(one, "a")
    assert release_all() == 1
    assert slots("a") == {second: 1}
    picked = claim_and_pick_up()
    assert [d.id for d in picked.taken] == [second]
    if comes_back_by == "beat":
        assert leases.renew(holding(old), LEASE).superseded == [old]
    else:
        assert complete(old) == set()
    assert (slots("a"), parked()) == ({second: 1}, [old.id])


@fails_if(without("LOCK_UNLESS_LOCKED", "SKIP LOCKED"))
def test_two_concurrent_releases_free_a_slot_once():
    id = enqueue(one, "a")
    waiting = enqueue(one, "a")
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(release) == 1
        assert run_without_blocking(bob, release) == 0
        ann.commit()
    assert slots("a") == {waiting: 1}
    assert state(id) == "parked"
    assert Slot.objects.count() == 1


@pytest.fixture
def briefly(monkeypatch):
    """Yield a session whose open transaction commits when an action first pauses."""
    with sessions() as other:
        other.open()
        clock = SimpleNamespace(monotonic=lambda: 0, sleep=lambda seconds: other.commit())
        monkeypatch.setattr("django_pgbus.concurrency.operations.time", clock)
        yield other


def test_a_release_waits_for_a_heartbeat(briefly):
    running = started(one, "a")
    waiting = enqueue(one, "a")
    briefly.do(leases.renew, holding(running), LEASE)
    assert release_all() == 1
    assert (slots("a"), parked()) == ({waiting: 1}, [running.id])


def test_a_release_frees_the_slot_of_a_job_that_fails_during_the_wait(briefly):
    running = started(one, "a")
    waiting = enqueue(one, "a")
    briefly.do(fail, running, delay=60)
    assert release() == 1
    assert slots("a") == {waiting: 1}


@pytest.mark.parametrize("is_being_queued", [False, True])
def test_a_release_waits_for_a_locked_job_that_is_delayed(briefly, is_being_queued):
    retrying = started(one, "a")
    waiting = enqueue(one, "a")
    fail(retrying, delay=60)
    briefly.do(make_due, retrying.id)
    if is_being_queued:
        briefly.do(recover.move_due, ["default"])
    assert release() == 1
    assert (slots("a"), parked()) == ({waiting: 1}, [retrying.id])


def test_a_release_leaves_a_slot_that_is_passed_on_during_the_wait(briefly):
    running = started(one, "a")
    waiting = enqueue(one, "a")
    briefly.do(complete, running)
    assert release_all() == 0
    assert slots("a") == {waiting: 1}


def test_a_discard_waits_for_a_locked_job(briefly):
    started(one, "a")
    *shown, later = (enqueue(one, "a") for _ in range(4))
    briefly.do(execute, "SELECT id FROM pgbus_blocked_executions WHERE id = %s FOR UPDATE", [shown[1]])
    assert concurrency.discard_parked("a", up_to=shown[-1]) == 3
    assert parked() == [later]
