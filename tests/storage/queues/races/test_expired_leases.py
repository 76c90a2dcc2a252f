"""Any worker's rescan finds an expired lease at any queue position, and it is released once."""

from __future__ import annotations

import pytest

from django_pgbus.models import Message
from django_pgbus.storage.queues import leases
from django_pgbus.storage.queues.claimer import Claimer
from tests.support.mutations import fails_if, without
from tests.support.queueing import (
    COMMITTED,
    DEFAULT,
    LEASE,
    SUSPECTS,
    claim,
    claim_one,
    complete,
    expire_leases,
    holding,
    leased_for,
    make_due,
    put,
    requeue_expired,
    server_started,
    snooze,
    state,
)
from tests.support.sessions import execute, sessions
from tests.support.waiting import until

pytestmark = [COMMITTED, pytest.mark.races]


def look(line, levels=(DEFAULT, SUSPECTS)):
    line.rescan_soon()
    return line.poll(list(levels), ["default"], LEASE)


def looks(line, number=5):
    for _ in range(number):
        polled = look(line)
    return polled


def held_below_the_base(line):
    """One message leased for long, many others done: the base has passed it."""
    put(20)
    first, *others = claim(line)
    complete(*others)
    until(lambda: look(line) and line.floors[DEFAULT].base >= first.position)
    return first


def test_an_expired_lease_below_the_low_water_mark_is_found():
    line = Claimer()
    held = held_below_the_base(line)
    assert looks(line).expired_leases == []
    expire_leases(held.id)
    assert look(line).expired_leases == [held.id]


def test_an_expired_lease_between_low_water_mark_and_floor_is_found():
    line = Claimer()
    with sessions() as older:
        older.open()
        older.sql("SELECT pg_current_xact_id()")  # keeps the base where it is
        put()
        held = claim_one(claimer=line)
        looks(line)
        assert line.floors[DEFAULT].base < held.position <= line.floors[DEFAULT].reached_position()
        expire_leases(held.id)
        assert look(line).expired_leases == [held.id]


@fails_if(without("POLL", "OR scanned.expired"))
def test_an_idle_worker_finds_the_expired_lease_of_another():
    """It never claimed anything: the lease stands above its floor, and later, when it is idle for long, below."""
    idle = Claimer()
    put()
    held = claim_one()
    assert looks(idle, 1).expired_leases == []
    expire_leases(held.id)
    assert look(idle).expired_leases == [held.id]
    looks(idle)
    assert look(idle).expired_leases == [held.id]


def test_a_locked_expired_lease_is_released_later():
    """The release waits for nobody. What it passed over below the base must not be forgotten."""
    line = Claimer()
    held = held_below_the_base(line)
    expire_leases(held.id)
    with sessions() as person:
        person.open()
        person.sql("SELECT 1 FROM pgbus_messages WHERE id = %s FOR UPDATE", held.id)
        assert look(line).expired_leases == [held.id]
        assert requeue_expired(held.id) == []
        person.commit()
    assert looks(line).expired_leases == [held.id]
    assert requeue_expired(held.id) == [held.id]
    assert looks(line).expired_leases == []


def test_two_rescans_release_an_expired_lease_once():
    put()
    held = claim_one()
    expire_leases(held.id)
    with sessions(2) as (one, two):
        one.open()
        assert one.do(requeue_expired, held.id) == [held.id]
        assert two.do(requeue_expired, held.id) == []
        one.commit()
    message = Message.objects.get()
    assert (message.delivery, message.attempts, message.suspect) == (1, 0, True)


def test_a_lease_renewed_between_rescan_and_release_is_kept():
    line = Claimer()
    put()
    held = claim_one(claimer=line)
    expire_leases(held.id)
    assert look(line).expired_leases == [held.id]
    execute("UPDATE pgbus_messages SET leased_until = statement_timestamp() + interval '30 s'")
    assert requeue_expired(held.id) == []
    assert state(held.id) == "running"


def test_a_released_job_is_claimed_again_from_the_end_of_the_queue():
    line = Claimer()
    held = held_below_the_base(line)
    put()
    expire_leases(held.id)
    requeue_expired(held.id)
    again = claim_one(claimer=line, levels=[SUSPECTS])
    assert (again.id, again.delivery, again.level) == (held.id, held.delivery + 1, SUSPECTS)
    assert again.position > held.position


@fails_if(without("RENEW", ("message.leased_until > statement_timestamp()", "true")))
def test_an_expired_lease_is_never_renewed():
    """Not by its own holder either: somebody may have seen it lapsed, and be about to release it."""
    put()
    delivery = claim_one()
    expire_leases(delivery.id)
    beat = leases.renew(holding(delivery), LEASE)
    assert leased_for(delivery.id) < 0
    assert not beat.superseded, "nobody has taken over yet: its process gives up when its own clock says so"


@pytest.fixture
def just_started(monkeypatch):
    monkeypatch.undo()
    server_started(monkeypatch, "5 s")


def test_after_a_restart_no_lease_expires_for_the_length_of_a_lease(just_started):
    line = Claimer()
    put()
    delivery = claim_one(claimer=line)
    expire_leases(delivery.id)
    assert look(line).expired_leases == []
    assert look(Claimer()).expired_leases == []
    assert requeue_expired(delivery.id) == []
    assert state(delivery.id) == "running"


def test_after_a_restart_live_workers_renew_leases_that_expired_meanwhile(just_started):
    put()
    delivery = claim_one()
    expire_leases(delivery.id)
    leases.renew(holding(delivery), LEASE)
    assert leased_for(delivery.id) > LEASE - 5


def test_after_a_restart_a_released_message_is_not_renewed(just_started):
    """Released before the server went down: no longer leased to anybody."""
    put()
    delivery = claim_one()
    execute("UPDATE pgbus_messages SET leased_until = NULL")
    assert leases.renew(holding(delivery), LEASE).superseded == [delivery]


def test_the_grace_after_a_restart_ends_with_one_lease(monkeypatch):
    monkeypatch.undo()
    server_started(monkeypatch, "31 s")
    put()
    delivery = claim_one()
    expire_leases(delivery.id)
    leases.renew(holding(delivery), LEASE)
    assert leased_for(delivery.id) < 0
    assert requeue_expired(delivery.id) == [delivery.id]


def test_a_delayed_job_has_no_lease_to_expire():
    put()
    delivery = claim_one()
    snooze(delivery, delay=3600)
    line = Claimer()
    assert looks(line).expired_leases == []
    assert requeue_expired(delivery.id) == []
    make_due(delivery.id)
    assert state(delivery.id) == "delayed"
    assert claim() == []
