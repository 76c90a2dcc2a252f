"""A run that ends completes or releases its own event claim, and no other."""

from __future__ import annotations

import uuid

import pytest

from django_pgbus.events import processed_events as verbs
from django_pgbus.events.sql import TOPIC_SEPARATOR
from django_pgbus.models import ProcessedEvent
from django_pgbus.runtime.execution import killed
from django_pgbus.tasks import lifecycle
from tests.events.races.claims import (
    comes_to_one_run,
    fall_silent,
    held_by,
    holder_and_duplicate,
    is_held,
    reap,
    redelivered,
    run_beside_another,
    silent_holder_and_duplicate,
)
from tests.events.races.mutations import COMPLETES_OTHERS
from tests.events.sample_handlers import (
    claim_events,
    claim_of,
    pick_up,
    picked_up,
    publish_once,
)
from tests.support.guards import waits
from tests.support.mutations import fails_if, without
from tests.support.queueing import (
    COMMITTED,
    complete,
    dead_letter,
    expire_leases,
    fail,
    requeue,
    requeue_expired,
    snooze,
    state,
)
from tests.support.sessions import sessions
from tests.support.settlements import success

pytestmark = [pytest.mark.usefixtures("long_lock_timeout", "nothing_is_remembered"), COMMITTED, pytest.mark.races]


# --- completion ---------------------------------------------------------------------------------------


@fails_if(COMPLETES_OTHERS)
def test_a_completion_that_lost_its_claim_rolls_back_and_its_neighbours_do_not():
    event, holder, duplicate, neighbour = run_beside_another()
    assert complete(holder, neighbour) == {neighbour.id}
    assert (state(holder.id), state(neighbour.id)) == ("running", "succeeded"), "nothing of it is archived"
    assert is_held(event, duplicate)
    comes_to_one_run(event, [duplicate])


@fails_if(COMPLETES_OTHERS)
def test_a_second_completion_of_an_event_rolls_back():
    event, holder, duplicate, _ = run_beside_another()
    assert complete(duplicate) == {duplicate.id}
    assert complete(holder) == set()
    assert held_by(event) == (duplicate.id, duplicate.delivery, True)
    comes_to_one_run(event)


@fails_if(without("COMPLETE_HELD", "AND claim.message_id = %(id)s::bigint"))
def test_a_single_completion_that_lost_its_claim_rolls_back():
    event, holder, duplicate, _ = run_beside_another()
    assert complete(holder) == set()
    assert is_held(event, duplicate)
    comes_to_one_run(event, [duplicate])


@fails_if(without("COMPLETE_HELD", "AND claim.delivery = %(delivery)s::int"))
def test_a_run_does_not_complete_the_claim_of_a_later_run():
    event = uuid.uuid4()
    holder = picked_up(event)
    ProcessedEvent.objects.update(delivery=holder.delivery + 1)
    assert complete(holder) == set()
    assert held_by(event) == (holder.id, holder.delivery + 1, False)


@fails_if(without("COMPLETE_HELD", ("WHERE of_topic.event_id", "WHERE false AND of_topic.event_id")))
def test_a_claim_under_the_name_with_the_topic_comes_first():
    """Both claims can be taken if a completed claim for another topic is deleted at that moment."""
    event, holder, duplicate = holder_and_duplicate()
    name = f"{claim_of(event).handler}{TOPIC_SEPARATOR}{holder.topic}"
    ProcessedEvent.objects.create(event_id=event, handler=name, message_id=duplicate.id, delivery=duplicate.delivery)
    assert complete(holder) == set()
    assert complete(duplicate) == {duplicate.id}


def test_of_two_completions_at_the_same_time_one_counts():
    event, holder, duplicate, _ = run_beside_another()
    with sessions(2) as (ann, bob):
        ann.open()
        assert ann.do(complete, duplicate) == {duplicate.id}
        begun = bob.begin(complete, holder)
        assert waits(bob, begun)
        ann.commit()
        assert begun.result(20) == set()
    comes_to_one_run(event)


def test_a_run_whose_claim_was_deleted_by_hand_counts_all_the_same():
    event = uuid.uuid4()
    holder = picked_up(event)
    ProcessedEvent.objects.all().delete()
    assert complete(holder) == {holder.id}
    assert held_by(event) == (holder.id, holder.delivery, True)
    comes_to_one_run(event)


def test_an_unresponsive_run_that_was_not_taken_over_completes():
    event = uuid.uuid4()
    holder = picked_up(event)
    fall_silent(holder)
    comes_to_one_run(event, [holder])
    assert held_by(event) == (holder.id, holder.delivery, True)


def test_a_completion_repeated_after_a_lost_reply_is_a_success(completer, superseded):
    event, holder, duplicate = holder_and_duplicate()
    assert complete(holder) == {holder.id}  # committed, and the reply was lost
    completer.settle(success(holder))
    assert superseded == []
    assert (completer.done, completer.superseded) == (1, 0)
    assert pick_up(duplicate).skipped == [duplicate]
    comes_to_one_run(event)


def test_a_superseded_completion_is_reported_as_superseded(completer, superseded):
    event, holder, duplicate = silent_holder_and_duplicate()
    assert pick_up(duplicate).taken == [duplicate]
    completer.settle(success(holder))
    assert superseded == [holder]
    comes_to_one_run(event, [duplicate])


def test_an_acquisition_repeated_after_a_lost_reply_finds_its_own_claim():
    event = uuid.uuid4()
    holder = picked_up(event)
    assert pick_up(holder).taken == [holder]
    assert is_held(event, holder)


# --- whose claim is released --------------------------------------------------------------------------


def discards_it(delivery):
    """Mark it as an operator would, and let it fail."""
    assert lifecycle.discard([delivery.id]).marked == {delivery.id}
    return fail(delivery)


def discards_what_waits(delivery):
    expire_leases(delivery.id)
    requeue_expired(delivery.id)
    return lifecycle.discard([delivery.id]).settled


def discards_what_lapses(delivery):
    lifecycle.discard([delivery.id])
    expire_leases(delivery.id)
    assert requeue_expired(delivery.id) == []
    return state(delivery.id) == "discarded"


def times_out(delivery):
    killed.fail_timed_out(delivery.id, delivery.delivery, max_attempts=5, ran_for=1.0, worker="w")
    return state(delivery.id) == "delayed"


ENDS = {
    "fails": fail,
    "snoozes": snooze,
    "gives up": dead_letter,
    "is handed back": requeue,
    "is reaped": lambda delivery: reap(delivery, running=True),
    "is discarded": discards_it,
    "is discarded while it waits": discards_what_waits,
    "is discarded and lapses": discards_what_lapses,
    "times out with its process": times_out,
}


@pytest.mark.parametrize("end", ENDS)
def test_a_delivery_that_ends_without_success_releases_its_claim(end):
    event = uuid.uuid4()
    holder = picked_up(event)
    neighbour = picked_up()
    assert ENDS[end](holder)
    assert claim_of(event) is None
    assert is_held(neighbour.event, neighbour)
    publish_once(event)
    (next_one,) = [one for one in claim_events() if one.id != holder.id]
    assert pick_up(next_one).taken == [next_one]
    assert complete(next_one) == {next_one.id}


@pytest.mark.parametrize("end", ENDS)
def test_a_delivery_that_ends_releases_no_claim_but_its_own(end):
    event, holder, duplicate, _ = run_beside_another()
    assert ENDS[end](holder)
    assert is_held(event, duplicate)
    if end == "gives up":
        lifecycle.redrive([holder.id])
    comes_to_one_run(event, [duplicate])


@fails_if(
    without("events.RELEASE", "AND claim.delivery = ended.delivery"),
)
def test_an_older_delivery_of_the_same_message_releases_nothing():
    event = uuid.uuid4()
    old = picked_up(event)
    fall_silent(old)
    requeue_expired(old.id)
    new = redelivered(old)
    assert pick_up(new).taken == [new]
    assert verbs.release([(old.id, old.delivery)]) == set()
    assert is_held(event, new)


@fails_if(without("events.RELEASE", "AND claim.completed_at IS NULL"))
def test_a_completed_claim_is_never_released():
    event = uuid.uuid4()
    holder = picked_up(event)
    complete(holder)
    assert verbs.release([(holder.id, holder.delivery)]) == set()
    assert held_by(event) == (holder.id, holder.delivery, True)


def test_a_copy_that_is_skipped_or_waits_releases_nothing():
    event, holder, duplicate = holder_and_duplicate()
    assert pick_up(duplicate).skipped == [duplicate]
    assert not requeue(duplicate)
    assert not fail(duplicate)
    assert is_held(event, holder)
