"""
The database goes back in time, as after a failover to a standby that lagged behind.

The tests delete rows and set the sequences back, which is what such a standby looks like. Connections stay open, as they
do behind a pooler.
"""

from __future__ import annotations

import uuid
from dataclasses import replace

import pytest

from django_pgbus import signals
from django_pgbus.concurrency import semaphore_slots as slot_verbs
from django_pgbus.events import processed_events
from django_pgbus.models import Archived, Message, ProcessedEvent, Slot, Subscription
from django_pgbus.runtime.execution import killed
from django_pgbus.storage.jobs import end, recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.jobs.outcomes import HeldMessage
from django_pgbus.storage.queues import leases, queue
from django_pgbus.storage.queues.claimer import Claimer
from django_pgbus.tasks import lifecycle
from tests.events import sample_handlers
from tests.support.constrained import alone, alone_and_one, enqueue, keys, one, run
from tests.support.mutations import resolve_statement
from tests.support.queueing import (
    COMMITTED,
    DEFAULT,
    LEASE,
    claim,
    claim_one,
    complete,
    dead_letter,
    fail,
    holding,
    put,
    snooze,
    state,
)
from tests.support.sessions import execute
from tests.support.settlements import success

pytestmark = [COMMITTED, pytest.mark.races]

TABLES = ("messages", "delayed", "archive", "semaphore_slots", "uniqueness_keys", "processed_events", "levels")


def lose_everything_from(delivery):
    """Go back to the moment before the job of this delivery was enqueued."""
    for table in TABLES:
        execute(f"DELETE FROM pgbus_{table}")
    execute("SELECT setval('pgbus_task_id', %s, false)", [delivery.id])
    execute("SELECT setval('pgbus_position', %s, false)", [delivery.position])


def change_server():
    """Change what identifies the server, as crash recovery does; other test databases must not notice."""
    for name in ("CLAIM", "POLL", "NOTIFY", "NOTIFY_ONE"):
        statement = getattr(*resolve_statement(name))
        text = statement.sql.replace("pg_stat_get_bgwriter_stat_reset_time()", "to_timestamp(0)")
        assert text != statement.sql
        setattr(*resolve_statement(name), replace(statement, sql=text))


@pytest.fixture(autouse=True)
def same_server_afterwards(monkeypatch):
    for name in ("CLAIM", "POLL", "NOTIFY", "NOTIFY_ONE"):
        monkeypatch.setattr(*resolve_statement(name), getattr(*resolve_statement(name)))
    yield
    processed_events.completed.clear()


def plain_job():
    put()
    return claim_one(worker=uuid.UUID(int=1))  # The same process gets both the old and the new job.


def constrained_job():
    enqueue(alone_and_one, "key", "limit")
    return run()


def reissued(start):
    """Return a lost delivery, and one of another job with the same id and delivery number."""
    old = start()
    lose_everything_from(old)
    new = start()
    assert (new.id, new.delivery) == (old.id, old.delivery)
    return old, new


def everything():
    return [list(model.objects.values()) for model in (Message, Slot, ProcessedEvent)], keys()


def reap(delivery):
    return recover.reap([HeldMessage(id=delivery.id, delivery=delivery.delivery, claimed_at=delivery.claimed_at)])


def time_out(delivery):
    return killed.fail_timed_out(
        delivery.id, delivery.delivery, claimed_at=delivery.claimed_at, max_attempts=5, ran_for=1.0, worker="w"
    )


ENDINGS = {
    "success": complete,
    "retry": fail,
    "snooze": snooze,
    "dead letter": dead_letter,
    "hand back": lambda delivery: recover.requeue([delivery.token]),
    "hand back from a buffer": lambda delivery: recover.requeue_uncontested([delivery])[0],
    "crash": reap,
    "hard timeout": time_out,
}


# --- an id and a delivery number are issued again -----------------------------------------------------


@pytest.mark.parametrize(
    "start", [plain_job, constrained_job, sample_handlers.picked_up], ids=["plain", "limited", "event"]
)
@pytest.mark.parametrize("ending", ENDINGS)
def test_only_the_new_delivery_settles_a_reissued_id(start, ending):
    old, new = reissued(start)
    before = everything()
    assert not ENDINGS[ending](old)
    assert everything() == before
    assert ENDINGS[ending](new)
    assert state(new.id) != "running"


@pytest.mark.parametrize(
    "start", [plain_job, constrained_job, sample_handlers.picked_up], ids=["plain", "limited", "event"]
)
def test_a_lost_delivery_renews_nothing_and_is_superseded(start):
    old, new = reissued(start)
    before = everything()
    slot_verbs.renew_leases([old])
    processed_events.renew_leases([old])
    assert leases.renew(holding(old), LEASE).superseded == [old]
    assert everything() == before
    assert leases.renew(holding(new), LEASE).superseded == []
    assert everything() != before


def test_a_claim_that_was_lost_does_not_settle_the_next_claim_of_its_job():
    old = plain_job()
    Message.objects.update(leased_until=None, claimed_at=None, worker=None, delivery=0, attempts=0)
    new = claim_one(worker=uuid.UUID(int=1))
    assert new.delivery == old.delivery
    assert complete(old) == set()
    assert complete(new) == {new.id}


def test_a_lost_delivery_does_not_carry_out_the_discard_of_the_new_job():
    old, new = reissued(plain_job)
    lifecycle.discard([new.id])
    recover.requeue([old.token])
    assert state(new.id) == "running"


def test_the_supervisor_finds_the_token_of_an_unreported_claim():
    assert [plain_job().token] == queue.held_by(uuid.UUID(int=1))


@pytest.mark.parametrize("order", [1, -1])
def test_acquisition_distinguishes_two_jobs_with_one_id(order):
    enqueue(one, "old limit")
    old = claim_one()
    lose_everything_from(old)
    enqueue(alone, "new key")
    new = claim_one()
    picked = pick_up([old, new][::order])
    assert (picked.taken, picked.gone) == ([new], [old])
    assert list(keys().values()) == [new.id]


def test_acquisition_distinguishes_two_events_with_one_id():
    old, new = reissued(lambda: sample_handlers.publish_once() and sample_handlers.claim_event())
    picked = sample_handlers.pick_up(old, new)
    assert (picked.taken, picked.lost) == ([new], [old])
    assert [claim.event_id for claim in ProcessedEvent.objects.all()] == [new.event]


def test_the_end_of_the_new_job_is_not_taken_for_a_lost_reply():
    old, new = reissued(plain_job)
    complete(new)
    assert end.settled_before([old]) == set()
    assert end.settled_before([new]) == {new.id}


# --- what a process remembers -------------------------------------------------------------------------


def claimed_and_passed(line):
    """Run jobs and poll until the base of `line` has passed them; return the first."""
    put(5)
    deliveries = claim(line)
    complete(*deliveries)
    floor = line.floors[DEFAULT]
    floor.base = floor.floor = deliveries[-1].position
    assert not line.poll([DEFAULT], [], LEASE).new_server
    return deliveries[0]


def test_floors_are_reset_for_a_new_server_whose_sequence_has_caught_up():
    line = Claimer()
    lose_everything_from(claimed_and_passed(line))
    change_server()
    ids = put(10)
    assert line.poll([DEFAULT], [], LEASE).new_server
    assert [delivery.id for delivery in claim(line)] == ids
    assert not line.poll([DEFAULT], [], LEASE).new_server


def test_floors_are_reset_when_the_same_server_goes_back():
    line = Claimer()
    lose_everything_from(claimed_and_passed(line))
    ids = put(2)
    assert line.poll([DEFAULT], [], LEASE).new_server
    assert [delivery.id for delivery in claim(line)] == ids


def test_a_role_without_privileges_can_identify_the_server():
    assert execute(
        "SELECT has_function_privilege('public', 'pg_stat_get_bgwriter_stat_reset_time()', 'EXECUTE'),"
        " pg_stat_get_bgwriter_stat_reset_time() IS NOT NULL"
    ) == [(True, True)]


def test_a_producer_registers_its_levels_with_a_new_server():
    put(queue="mail")
    execute("DELETE FROM pgbus_levels")
    put(queue="mail")
    assert execute("SELECT queue FROM pgbus_levels") == []
    change_server()
    put(queue="mail")
    assert execute("SELECT queue FROM pgbus_levels") == [("mail",)]


def test_an_event_whose_completion_was_lost_is_handled_again_before_any_poll():
    event = uuid.uuid4()
    old = sample_handlers.picked_up(event)
    complete(old)
    lose_everything_from(old)
    change_server()
    sample_handlers.publish_once(event)
    new = sample_handlers.claim_event()
    assert sample_handlers.pick_up(new).taken == [new]


def test_the_consumer_resets_without_a_reconnect(worker):
    changes = []

    def note(**kwargs):
        changes.append(kwargs["sender"])

    put(3)
    put(queue="mail")
    w = worker("*")
    w.settle()
    lost = w.group.remove_buffered()
    for floor in w.loop._claimer.floors.values():
        floor.base = floor.floor = max(delivery.position for delivery in lost)
    lose_everything_from(min(lost, key=lambda delivery: delivery.id))
    change_server()
    execute("INSERT INTO pgbus_messages (queue, task, payload) SELECT 'default', 't', '{}' FROM generate_series(1, 5)")
    signals.server_changed.connect(note)
    w.settle()
    w.settle()
    assert len(changes) == 1
    assert len(w.group.buffer) == 5
    assert set(w.stopped) == set(lost)
    assert execute("SELECT queue FROM pgbus_levels ORDER BY queue") == [("default",), ("mail",)]


def test_the_consumer_declares_again_after_a_failover(worker):
    w = worker()
    w.loop._subscriptions._declare = sample_handlers.declare
    w.settle()
    Subscription.objects.all().delete()
    change_server()
    w.settle()
    w.settle()
    assert Subscription.objects.count() == 2


def test_one_batch_of_outcomes_stores_the_result_of_the_new_job(completer, superseded):
    old, new = reissued(plain_job)
    completer.settle(replace(success(new), result='"new"'), replace(success(old), result='"old"'))
    assert Archived.objects.get().result == '"new"'
    assert superseded == [old]
