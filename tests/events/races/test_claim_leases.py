"""An event claim's lease follows the database's clock, and the heartbeat renews it only for the run that holds it."""

from __future__ import annotations

import time
import uuid

import pytest
import time_machine

from django_pgbus.events import processed_events as verbs
from tests.events.races.claims import (
    beat,
    comes_to_one_run,
    copies,
    fall_silent,
    holder_and_duplicate,
    is_held,
    pass_by,
    redelivered,
    silent_holder_and_duplicate,
)
from tests.events.sample_handlers import (
    ONCE,
    claim_event,
    claim_events,
    claim_of,
    pick_up,
    picked_up,
    publish_once,
)
from tests.support import queueing
from tests.support.guards import run_without_blocking
from tests.support.mutations import fails_if, without
from tests.support.queueing import (
    COMMITTED,
    LEASE,
    complete,
    requeue_expired,
    server_started,
)
from tests.support.sessions import execute, sessions

pytestmark = [pytest.mark.usefixtures("long_lock_timeout", "nothing_is_remembered"), COMMITTED, pytest.mark.races]


@pytest.fixture
def moment(monkeypatch, settings):
    """Return a thirtieth of the lease. Lengthen the lease, so that the test's own run time cannot use up that margin."""
    lease = 1800.0
    monkeypatch.setattr(queueing, "LEASE", lease)
    monkeypatch.setattr("tests.events.races.claims.LEASE", lease)
    monkeypatch.setattr(f"{__name__}.LEASE", lease)
    settings.PGBUS = {"VISIBILITY_TIMEOUT": lease}
    return lease / 30


STAMPS_COMPLETED = without("RENEW_LEASES", "AND claim.completed_at IS NULL")
STAMPS_OTHERS = without("RENEW_LEASES", "AND claim.delivery = held.delivery")


def what_has_ended_is_stamped(monkeypatch):
    """if what has ended is renewed"""

    def stamp(deliveries):
        verbs.sql.RENEW_LEASES.execute(
            ids=[d.id for d in deliveries],
            deliveries=[d.delivery for d in deliveries],
            claimed_at=[d.claimed_at for d in deliveries],
            lease=f"{LEASE} seconds",
        )

    monkeypatch.setattr("django_pgbus.events.hooks.on_renewed", stamp)


@pytest.mark.parametrize("minutes", [-10, 10])
def test_hosts_whose_clocks_are_ten_minutes_apart_agree(minutes):
    event, holder, duplicate, third = holder_and_duplicate(2)
    away = time.time() + minutes * 60
    with time_machine.travel(away):
        assert pick_up(duplicate).skipped == [duplicate], "it is alive, whatever the time is here"
        fall_silent(holder)
        assert pick_up(third).taken == [third]
        publish_once(event)
        fourth = [one for one in claim_events() if one.id not in {holder.id}]
    assert pick_up(*fourth).skipped == fourth, "and so is who took it over there"
    assert is_held(event, third)
    comes_to_one_run(event, [third])


@pytest.mark.parametrize("minutes", [-10, 10])
def test_a_claim_made_by_a_host_with_a_wrong_clock_expires_on_time(minutes, moment):
    event = uuid.uuid4()
    with time_machine.travel(time.time() + minutes * 60):
        holder = picked_up(event)
        beat(holder)
    publish_once(event)
    duplicate = claim_event()
    pass_by(LEASE - moment)
    execute(
        "UPDATE pgbus_messages SET leased_until = clock_timestamp() + interval '1 hour' WHERE id = %s", [duplicate.id]
    )
    assert verbs.find([verbs.key_of(duplicate)])[event, ONCE].silent is False
    pass_by(2 * moment)
    assert pick_up(duplicate).taken == [duplicate]
    comes_to_one_run(event, [duplicate])


@pytest.mark.parametrize("since", range(0, 10, 3))
def test_with_the_slowest_allowed_heartbeat_a_crash_loses_and_doubles_nothing(since, settings, moment):
    """Beats at a third of the lease, the crash at any time after the last one: silent when the lease ends, not before."""
    settings.PGBUS = {"VISIBILITY_TIMEOUT": LEASE, "HEARTBEAT_INTERVAL": LEASE / 3}
    event, holder, duplicate = holder_and_duplicate()
    for _ in range(4):
        pass_by(LEASE / 3)
        beat(holder)
        beat(duplicate)
    pass_by(since * moment)
    beat(duplicate)
    pass_by(LEASE - since * moment - moment)
    assert verbs.find([(event, ONCE)])[event, ONCE].silent is False
    publish_once(event)
    (third,) = [one for one in claim_events() if one.id not in {holder.id, duplicate.id}]
    assert pick_up(third).skipped == [third]
    beat(duplicate)
    pass_by(2 * moment)
    assert pick_up(duplicate).taken == [duplicate]
    comes_to_one_run(event, [duplicate])


def test_a_claim_taken_long_after_the_last_heartbeat_lasts_at_most_both_leases(moment):
    """The lease of the claim begins with it: redelivered at once, the only copy waits, and then runs."""
    event = publish_once()
    delivery = claim_event()
    pass_by(LEASE - moment)
    assert pick_up(delivery).taken == [delivery]
    pass_by(2 * moment)  # the message has lapsed, the claim has not
    assert requeue_expired(delivery.id) == [delivery.id]
    again = redelivered(delivery)
    picked = pick_up(again)
    assert copies(event) == [delivery.id]
    assert picked.taken == picked.skipped == []
    comes_to_one_run(event)


def test_a_heartbeat_renews_job_and_claim_together():
    event = uuid.uuid4()
    holder = picked_up(event)
    before = claim_of(event)
    pass_by(20)
    began = time.monotonic()
    beat(holder)
    took = time.monotonic() - began
    after = claim_of(event)
    assert after.processed_at > before.processed_at
    ((apart,),) = execute(
        "SELECT extract(epoch FROM claim.leased_until - message.leased_until) FROM pgbus_processed_events AS claim"
        " JOIN pgbus_messages AS message ON message.id = claim.message_id"
    )
    assert 0 <= apart < 1 + took


@fails_if(what_has_ended_is_stamped)
def test_the_claim_of_a_finished_run_is_no_longer_renewed():
    event = uuid.uuid4()
    holder = picked_up(event)
    before = claim_of(event)
    holder.ended = True
    beat(holder)
    assert claim_of(event).leased_until == before.leased_until


@fails_if(STAMPS_COMPLETED)
def test_a_heartbeat_never_revives_a_completed_claim():
    event = uuid.uuid4()
    holder = picked_up(event)
    assert complete(holder) == {holder.id}
    verbs.renew_leases([holder])  # a beat that renewed the message just before it was settled
    assert claim_of(event).leased_until is None


@fails_if(STAMPS_OTHERS)
def test_a_heartbeat_never_renews_the_claim_of_another_delivery():
    event = uuid.uuid4()
    old = picked_up(event)
    fall_silent(old)
    requeue_expired(old.id)
    new = redelivered(old)
    assert pick_up(new).taken == [new]
    before = claim_of(event)
    verbs.renew_leases([old])
    assert claim_of(event).leased_until == before.leased_until
    assert is_held(event, new)


@fails_if(without("RENEW_LEASES", "SKIP LOCKED"))
def test_a_heartbeat_waits_for_no_settlement():
    event = uuid.uuid4()
    holder = picked_up(event)
    with sessions(2) as (worker, heart):
        worker.open()
        worker.sql("SELECT 1 FROM pgbus_processed_events FOR UPDATE")
        assert run_without_blocking(heart, beat, holder).superseded == []
        worker.roll_back()
    assert is_held(event, holder)


def test_a_late_heartbeat_does_not_revive_an_expired_claim():
    event, holder, duplicate = silent_holder_and_duplicate()
    beat(holder)
    assert pick_up(duplicate).taken == [duplicate]
    assert beat(holder).superseded == [holder]
    assert is_held(event, duplicate)
    comes_to_one_run(event, [duplicate])


def test_after_a_restart_no_claim_is_taken_over_for_the_length_of_a_lease(monkeypatch):
    event, holder, duplicate = silent_holder_and_duplicate()
    monkeypatch.undo()
    server_started(monkeypatch, "10 seconds")
    assert pick_up(duplicate).skipped == [duplicate]
    beat(holder)
    assert is_held(event, holder)
    assert complete(holder) == {holder.id}
