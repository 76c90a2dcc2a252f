"""A heartbeat renews all leases of its process in one statement, and never blocks."""

from __future__ import annotations

import time

import pytest
from django.db import connection, transaction

from django_pgbus.models import Message
from django_pgbus.storage.queues import leases
from tests.support.mutations import fails_if, without
from tests.support.queueing import COMMITTED, LEASE, claim, claim_one, complete, holding, leased_for, put
from tests.support.sessions import execute, sessions

pytestmark = [COMMITTED, pytest.mark.races]


def shorten(*ids):
    execute(
        "UPDATE pgbus_messages SET leased_until = statement_timestamp() + interval '5 s' WHERE id = ANY (%s)",
        [list(ids)],
    )


def test_a_heartbeat_skips_locked_jobs_without_calling_them_superseded():
    first, second = put(2)
    locked, free = claim()
    shorten(first, second)
    held = holding(locked, free)
    locked.confirmed_at = free.confirmed_at = 0.0
    with sessions() as person:
        person.open()
        person.sql("SELECT 1 FROM pgbus_messages WHERE id = %s FOR UPDATE", first)
        with transaction.atomic():
            execute("SET LOCAL lock_timeout = '1s'")
            beat = leases.renew(held, LEASE)
        assert leased_for(first) < 6
        assert leased_for(second) > LEASE - 5
        assert (beat.superseded, locked.superseded) == ([], False)
        assert (locked.confirmed_at, free.confirmed_at > 0) == (0.0, True)
        person.commit()
    leases.renew(held, LEASE)
    assert leased_for(first) > LEASE - 5
    assert locked.confirmed_at > 0


def test_a_heartbeat_does_not_block_key_share_locks():
    """It takes the weaker lock: a foreign key to the line, if somebody makes one, does not stop beats."""
    put()
    delivery = claim_one()
    shorten(delivery.id)
    with sessions() as person:
        person.open()
        person.sql("SELECT 1 FROM pgbus_messages FOR KEY SHARE")
        leases.renew(holding(delivery), LEASE)
        assert leased_for(delivery.id) > LEASE - 5
        person.commit()


def test_a_heartbeat_takes_one_statement_for_any_number_of_jobs():
    put(50)
    held = holding(*claim())
    seen = []
    with connection.execute_wrapper(lambda run, *args: seen.append(args[0]) or run(*args)):
        leases.renew(held, LEASE)
    assert len(seen) == 1


def test_a_job_that_this_process_just_settled_is_not_called_superseded():
    put()
    delivery = claim_one()
    held = holding(delivery)
    deliveries = held.all
    held.all = lambda: (deliveries(), complete(delivery), held.drop([delivery]))[0]
    assert leases.renew(held, LEASE).superseded == []
    assert not delivery.superseded


def test_a_heartbeat_records_which_runs_have_started():
    put(2)
    started, buffered = claim()
    started.started = True
    leases.renew(holding(started, buffered), LEASE)
    assert dict(Message.objects.values_list("id", "started")) == {started.id: True, buffered.id: False}


@fails_if(without("RENEW", ("message.started OR mine.started", "mine.started")))
def test_a_recorded_start_is_never_cleared():
    """A suspect counts as started from its claim on, whatever its worker has got to."""
    put()
    delivery = claim_one()
    execute("UPDATE pgbus_messages SET started = true")
    leases.renew(holding(delivery), LEASE)
    assert Message.objects.get().started


def test_a_lease_is_confirmed_as_of_before_the_statement_was_sent():
    put()
    delivery = claim_one()
    before = time.monotonic()
    leases.renew(holding(delivery), LEASE)
    assert before <= delivery.confirmed_at <= time.monotonic()


def test_a_heartbeat_without_jobs_runs_no_statement():
    seen = []
    with connection.execute_wrapper(lambda run, *args: seen.append(args[0]) or run(*args)):
        leases.renew(holding(), LEASE)
    assert seen == []


def test_a_newer_delivery_of_the_same_message_takes_the_place_of_the_older():
    """Claimed again by the process that still runs the old one: the old one's end does not drop the new one."""
    put()
    old = claim_one()
    held = holding(old)
    execute("UPDATE pgbus_messages SET leased_until = NULL")
    new = claim_one()
    held.add([new])
    assert held.all() == [new]
    assert held.drop([old]) == [], "the supervisor is not told that this message is held no more"
    assert held.has(new)
    assert leases.renew(held, LEASE).superseded == []
