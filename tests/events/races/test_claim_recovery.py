"""An event is neither lost nor handled twice after an operator's action or a crash."""

from __future__ import annotations

import uuid

import pytest
from django.db import OperationalError

from django_pgbus.events import sweeps as claim_sweeps
from django_pgbus.events.processed_events import completed
from django_pgbus.models import Archived
from django_pgbus.storage.jobs import claim as job_claim
from django_pgbus.storage.jobs import recover
from django_pgbus.tasks import lifecycle
from tests.events import sample_handlers
from tests.events.races.claims import (
    age,
    beat,
    comes_to_one_run,
    copies,
    fall_silent,
    held_by,
    holder_and_duplicate,
    is_held,
    its_only_copy_is_a_duplicate,
    reap,
    redelivered,
)
from tests.events.sample_handlers import (
    claim_event,
    claim_events,
    claim_of,
    expire_event_claim,
    pick_up,
    picked_up,
    publish_once,
)
from tests.support.guards import patch_lifecycle
from tests.support.mutations import fails_if, without
from tests.support.queueing import (
    COMMITTED,
    complete,
    dead_letter,
    expire_leases,
    fail,
    make_due,
    requeue,
    requeue_expired,
    snooze,
    state,
)
from tests.support.running import a_worker
from tests.support.sessions import execute, sessions
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("long_lock_timeout", "nothing_is_remembered"), COMMITTED, pytest.mark.races]


# --- what is broken on purpose ------------------------------------------------------------------------


WITHOUT_ITS_MESSAGE = without(
    "events.FIND",
    (
        "EXISTS (\n               SELECT 1",
        "true OR EXISTS (\n               SELECT 1",
    ),
)


def a_claim_goes_back_with_its_message(monkeypatch):
    """if a hand back of a running one releases its claim"""
    real = recover.requeue_runs

    def returned(rows, *args, keeps_event_claims=False, **kwargs):
        return real(rows, *args, **kwargs)

    patch_lifecycle(monkeypatch, "requeue_runs", returned)


# --- an operator --------------------------------------------------------------------------------------


@fails_if(its_only_copy_is_a_duplicate, a_claim_goes_back_with_its_message)
def test_a_run_that_an_operator_hands_back_is_neither_doubled_nor_lost():
    """Its run is told with the next beat; until then, or until the lease is over, nobody begins anew."""
    event = uuid.uuid4()
    holder = picked_up(event)
    assert recover.requeue([(holder.id, holder.delivery)], even_running=True) == [holder.id]
    again = redelivered(holder)
    picked = pick_up(again)
    assert picked.taken == []
    assert copies(event) == [holder.id]
    assert beat(holder).superseded == [holder]
    comes_to_one_run(event)


def test_a_job_that_an_operator_handed_back_survives_the_death_of_its_run():
    """The old hole: the second reader throws away the message, then the holder dies."""
    event = uuid.uuid4()
    holder = picked_up(event)
    publish_once(event)
    (duplicate,) = claim_events()
    recover.requeue([(holder.id, holder.delivery)], even_running=True)
    again = redelivered(holder)
    assert pick_up(duplicate).skipped == [duplicate]
    assert pick_up(again).waiting == [again]
    assert copies(event) == [holder.id]
    comes_to_one_run(event)


@pytest.mark.parametrize("end", [complete, fail, dead_letter, requeue, snooze])
def test_a_run_that_an_operator_handed_back_settles_nothing(end):
    event = uuid.uuid4()
    holder = picked_up(event)
    recover.requeue([(holder.id, holder.delivery)], even_running=True)
    assert not end(holder)
    assert is_held(event, holder), "its claim lasts as long as a lease: it was not told yet"
    comes_to_one_run(event)


def test_a_dead_letter_that_is_redriven_while_a_duplicate_runs_is_skipped_under_its_event():
    event = uuid.uuid4()
    dead = picked_up(event)
    dead_letter(dead)
    assert claim_of(event) is None
    holder = picked_up(event)
    assert lifecycle.redrive([dead.id]).ids == [dead.id]
    again = redelivered(dead)
    assert again.event == event
    assert pick_up(again).skipped == [again]
    comes_to_one_run(event, [holder])


def test_a_dead_letter_that_is_redriven_after_its_event_was_done_is_skipped():
    event = uuid.uuid4()
    dead = picked_up(event)
    dead_letter(dead)
    complete(picked_up(event))
    age(3600 * 24 * 30, event)
    assert claim_sweeps.purge_claims() == 0, "a copy of it may still come"
    completed.clear()
    lifecycle.redrive([dead.id])
    again = redelivered(dead)
    assert pick_up(again).skipped == [again]
    comes_to_one_run(event)


def test_a_redriven_dead_letter_of_an_unhandled_event_runs():
    event = uuid.uuid4()
    dead = picked_up(event)
    dead_letter(dead)
    lifecycle.redrive([dead.id])
    again = redelivered(dead)
    assert pick_up(again).taken == [again]
    comes_to_one_run(event, [again])


@fails_if(WITHOUT_ITS_MESSAGE)
def test_a_duplicate_is_not_skipped_for_a_holder_whose_message_is_gone():
    """Somebody deleted it by hand. Its run may go on, but can end nothing: the duplicate is the only copy."""
    event, holder, duplicate = holder_and_duplicate()
    execute("DELETE FROM pgbus_messages WHERE id = %s", [holder.id])
    picked = pick_up(duplicate)
    assert picked.taken == []
    assert copies(event) == [duplicate.id]
    assert beat(holder).superseded == [holder]
    assert complete(holder) == set()
    comes_to_one_run(event)


@fails_if(without("events.FIND", "AND NOT message.discard_requested"))
def test_a_duplicate_is_not_skipped_for_a_holder_that_is_to_be_discarded():
    """If its run fails, it is settled as discarded: somebody discarded that copy, not the duplicate."""
    event, holder, duplicate = holder_and_duplicate()
    assert lifecycle.discard([holder.id]).marked == {holder.id}
    assert pick_up(duplicate).waiting == [duplicate]
    assert fail(holder) == {holder.id: True}
    comes_to_one_run(event)


def test_a_duplicate_of_a_holder_that_is_to_be_discarded_and_succeeds_is_skipped():
    event, holder, duplicate = holder_and_duplicate()
    lifecycle.discard([holder.id])
    assert pick_up(duplicate).waiting == [duplicate]
    comes_to_one_run(event, [holder])


def test_a_duplicate_of_a_holder_that_waits_for_itself_is_skipped():
    """The message of the holder is among the delayed: it will run."""
    event, holder, duplicate = holder_and_duplicate()
    recover.requeue([(holder.id, holder.delivery)], even_running=True)
    assert pick_up(redelivered(holder)).waiting
    assert state(holder.id) == "delayed"
    assert pick_up(duplicate).skipped == [duplicate]
    comes_to_one_run(event)


# --- crashes ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("running", [False, True], ids=["before the handler", "in the handler"])
def test_a_crash_that_the_supervisor_sees_frees_the_claim_at_once(running):
    event = uuid.uuid4()
    holder = picked_up(event)
    assert reap(holder, running=running) == [holder.id]
    assert claim_of(event) is None
    again = redelivered(holder)
    assert pick_up(again).taken == [again]
    comes_to_one_run(event, [again])


def test_an_unnoticed_crash_leaves_a_claim_that_can_be_taken_over():
    event = uuid.uuid4()
    holder = picked_up(event)
    fall_silent(holder)
    assert requeue_expired(holder.id) == [holder.id]
    assert is_held(event, holder), "a look only puts the message back"
    again = redelivered(holder)
    assert again.level.suspect
    assert pick_up(again).taken == [again]
    assert is_held(event, again)
    comes_to_one_run(event, [again])


def test_a_crash_between_job_claim_and_acquisition_leaves_no_event_claim():
    event = publish_once()
    delivery = claim_event()
    expire_leases(delivery.id)
    requeue_expired(delivery.id)
    again = redelivered(delivery)
    assert pick_up(delivery).lost == [delivery]
    assert claim_of(event) is None
    assert pick_up(again).taken == [again]
    comes_to_one_run(event, [again])


def test_a_crash_during_acquisition_leaves_no_claim():
    event = publish_once()
    delivery = claim_event()
    with sessions() as worker:
        worker.open()
        assert worker.do(pick_up, delivery).taken == [delivery]
        worker.roll_back()
    assert claim_of(event) is None
    comes_to_one_run(event)


def test_a_crash_before_the_completion_is_committed_leaves_message_and_claim():
    event = uuid.uuid4()
    holder = picked_up(event)
    with sessions() as worker:
        worker.open()
        assert worker.do(complete, holder) == {holder.id}
        worker.roll_back()
    assert (state(holder.id), is_held(event, holder)) == ("running", True)
    assert holder not in completed
    comes_to_one_run(event)


def test_a_crash_after_the_completion_was_committed_changes_nothing():
    event, holder, duplicate = holder_and_duplicate()
    assert complete(holder) == {holder.id}
    completed.clear()
    assert held_by(event) == (holder.id, holder.delivery, True)
    assert pick_up(duplicate).skipped == [duplicate]
    assert reap(holder, running=True) == []
    comes_to_one_run(event)


def test_a_suspect_that_has_to_wait_for_its_own_claim_stays_a_suspect():
    """It may be what ended its worker: nobody may start beside it unseen."""
    event = uuid.uuid4()
    holder = picked_up(event)
    expire_leases(holder.id)  # the lease of the claim, written a little later, is not quite over
    requeue_expired(holder.id)
    again = redelivered(holder)
    assert again.level.suspect
    assert pick_up(again).taken == []
    expire_event_claim(event)
    if state(holder.id) == "running":  # asked for again by the one that has it
        assert pick_up(again).taken == [again]
    else:
        make_due(holder.id)
        recover.move_due(["@events"])
        again = redelivered(again)
        assert pick_up(again).taken == [again]
    assert again.level.suspect
    comes_to_one_run(event, [again])


@pytest.mark.ci
def test_a_worker_continues_while_a_suspect_waits_for_its_own_claim():
    """It asks again now and then, and runs it once it may."""
    event = uuid.uuid4()
    holder = picked_up(event)
    expire_leases(holder.id)
    requeue_expired(holder.id)
    with a_worker("@*"):
        others = [publish_once() for _ in range(5)]
        until(lambda: all(held_by(other) and held_by(other)[2] for other in others))
        assert (state(holder.id), is_held(event, holder)) == ("running", True)
        assert ("once", event) not in sample_handlers.ran
        expire_event_claim(event)
        until(lambda: state(holder.id) == "succeeded")
    assert sample_handlers.ran.count(("once", event)) == 1
    assert held_by(event)[2]


@pytest.mark.ci
@pytest.mark.parametrize("when", ["before the commit", "after it, and the reply was lost"])
def test_a_failed_acquisition_in_a_worker_loses_nothing_and_leaves_no_claim(when, monkeypatch):
    real, failed = job_claim.pick_up, []

    def fails(deliveries):
        if failed:
            return real(deliveries)
        failed.extend(deliveries)
        if when != "before the commit":
            assert real(deliveries).taken == list(deliveries)
        raise OperationalError("server closed the connection unexpectedly")

    monkeypatch.setattr(job_claim, "pick_up", fails)
    event = publish_once()
    with a_worker("@*"):
        until(lambda: state(failed[0].id) == "succeeded" if failed else False)
    archived = Archived.objects.get(event_id=event)
    assert (archived.attempts, archived.delivery) == (1, 3), "claimed, handed back, claimed"
    assert held_by(event) == (archived.id, 3, True)
    assert sample_handlers.ran == [("once", event)]
