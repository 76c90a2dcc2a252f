"""
A job that commits after higher positions were claimed is not lost below the floor.

A worker's floor passes only positions that were claimed some time before its previous claim. The tests advance its
clock by hand, so that the floor is certainly above the late job.
"""

from __future__ import annotations

import pytest

from django_pgbus.storage.queues.claimer import Claimer
from django_pgbus.storage.queues.message import Level
from tests.support.late_commits import claim_until_floor_passes
from tests.support.late_commits import clock as clock
from tests.support.mutations import fails_if, without_code
from tests.support.queueing import COMMITTED, DEFAULT, LEASE, claim, claim_one, complete, put
from tests.support.sessions import sessions
from tests.support.waiting import until

pytestmark = [COMMITTED, pytest.mark.races]


def look(line, clock, leases=LEASE):
    clock.advance(5)
    return line.poll([DEFAULT], ["default"], leases)


@pytest.fixture
def late(clock):
    """A line whose floor is above a message that only now is committed."""
    line = Claimer()
    with sessions() as producer:
        producer.open()
        (id,) = producer.do(put)
        put()
        claim_until_floor_passes(line, clock)
        producer.commit()
    assert claim(line) == []
    return line, id


def test_a_late_commit_is_found_by_its_notification(late):
    line, id = late
    line.lower(DEFAULT, 1)
    assert claim_one(claimer=line).id == id


def test_a_late_commit_is_found_by_a_rescan(late, clock):
    line, id = late
    assert look(line, clock).ready_levels == {DEFAULT}
    assert claim_one(claimer=line).id == id


@fails_if(without_code("poll.below_floor[job.level].append(job)", fault="a rescan ignores jobs below the floor"))
def test_a_late_commit_is_found_by_a_rescan_after_the_worker_was_idle(clock):
    """An idle worker takes over the end of the line as its floor; the late one was in it already."""
    line = Claimer()
    put()
    look(line, clock)
    complete(claim_one(claimer=line))
    with sessions() as producer:
        producer.open()
        (id,) = producer.do(put)
        for _ in range(5):
            look(line, clock)
        assert line.floors[DEFAULT].floor >= 2
        producer.commit()
    assert claim(line) == []
    assert look(line, clock).ready_levels == {DEFAULT}
    assert claim_one(claimer=line).id == id


def test_a_slightly_late_commit_needs_neither_notification_nor_rescan():
    """Its wake-up may have been coalesced: a floor moves past a position only 50 ms after a claim that saw it."""
    line = Claimer()
    with sessions() as producer:
        producer.open()
        (id,) = producer.do(put)
        put()
        assert len(claim(line)) == 1
        producer.commit()
    assert claim_one(claimer=line).id == id


def test_without_notification_and_rescan_a_late_commit_would_be_lost(late, clock):
    """What the nets above are for: claims alone never find it."""
    line, _ = late
    put()
    for _ in range(5):
        clock.advance(1)
        claim(line)
    assert claim(line) == []


def test_a_notification_is_applied_after_the_claim_in_flight(clock):
    """One that was read before the claim raised the floor would be overwritten; `Consumer` reads notes between claims."""
    line = Claimer()
    with sessions() as producer:
        producer.open()
        (id,) = producer.do(put)
        put()
        line.lower(DEFAULT, 1)  # as if the note had been read too early
        claim_until_floor_passes(line, clock)
        producer.commit()
    assert claim(line) == []
    line.lower(DEFAULT, 1)
    assert claim_one(claimer=line).id == id


def test_lowering_reaches_below_what_claims_have_passed_but_not_the_floor(clock):
    line = Claimer()
    ids = put(2)
    with sessions() as other:
        other.open()
        other.sql("SELECT 1 FROM pgbus_messages WHERE id = %s FOR UPDATE", ids[0])
        assert claim_one(claimer=line).id == ids[1]
        other.commit()
    line.lower(DEFAULT, 1)
    clock.advance(1)
    assert claim_one(claimer=line).id == ids[0]


def test_the_first_position_ever_is_not_below_the_floor(clock):
    """A fresh sequence says 1 before it has given it: an idle worker must not take that as passed."""
    with sessions() as other:
        other.sql("ALTER SEQUENCE pgbus_position RESTART WITH 1")
    line = Claimer()
    for _ in range(5):
        look(line, clock)
    (id,) = put()
    assert claim_one(claimer=line).id == id


def test_a_long_row_of_leases_above_the_floor_does_not_hide_the_rest(clock):
    """Other workers hold more than a look reads: the floor must not pass what is free behind it."""
    line = Claimer()
    look(line, clock)
    put(1100)
    put(1)
    look(line, clock)
    assert len(claim(Claimer(), limit=1100)) == 1100
    look(line, clock)
    assert len(claim(line)) == 1


def test_rescans_advance_the_low_water_mark_between_polls_too(clock):
    """Polls are more frequent than looks; what one of them proves must not be forgotten before the next look."""
    line = Claimer()
    put(3)
    claim(line)
    look(line, clock)

    def moved():
        line.poll([DEFAULT], ["default"], LEASE)  # no look: too early
        look(line, clock)
        return line.floors[DEFAULT].base > 0

    until(moved)


def test_late_notifications_do_not_hold_the_floor_down(clock):
    """Under load most of them do: what they name was claimed already, and only what is not below them is in doubt."""
    line = Claimer()
    for _ in range(40):
        put()
        (delivery,) = claim(line)
        complete(delivery)
        clock.advance(0.01)
        line.lower(DEFAULT, delivery.position)
    assert delivery.position - line.floors[DEFAULT].floor < 20


def test_a_notification_from_far_below_lowers_the_floor_to_it(clock):
    line = Claimer()
    put(10)
    first, *_ = claim_until_floor_passes(line, clock, 10)
    line.lower(DEFAULT, first.position)
    assert line.floors[DEFAULT].floor == line.floors[DEFAULT].reached_position() == first.position - 1


def test_a_claim_that_reached_its_limit_raises_the_floor_only_as_far_as_it_scanned(clock):
    line = Claimer()
    with sessions() as producer:
        producer.open()
        late = producer.do(put, 3)
        put()
        claim(line)
        producer.commit()
    clock.advance(1)
    assert [delivery.id for delivery in claim(line, 1)] == late[:1]
    clock.advance(1)
    assert [delivery.id for delivery in claim(line)] == late[1:]


def test_levels_behind_one_that_fills_a_claim_count_as_not_scanned(clock):
    line, levels = Claimer(), [Level("default", 9), DEFAULT]
    with sessions() as producer:
        producer.open()
        (late,) = producer.do(put)
        put()
        claim(line, levels=levels)
        producer.commit()
    for _ in range(5):
        clock.advance(1)
        put(priority=9)
        assert claim(line, 1, levels)[0].level.priority == 9
    assert claim_one(claimer=line, levels=levels).id == late
