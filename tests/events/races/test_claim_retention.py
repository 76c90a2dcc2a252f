"""How long a worker caches a completed event claim, and when the sweep may purge a claim."""

from __future__ import annotations

import uuid

import pytest
from django.db import transaction

from django_pgbus import publish
from django_pgbus.events import claiming
from django_pgbus.events import processed_events as verbs
from django_pgbus.events import sweeps as claim_sweeps
from django_pgbus.events.processed_events import completed
from django_pgbus.models import BlockedExecution, ProcessedEvent
from django_pgbus.tasks import lifecycle
from tests.events.races.claims import age, comes_to_one_run, held_by, holder_and_duplicate, is_held, run_beside_another
from tests.events.sample_handlers import (
    ONCE,
    claim_event,
    claim_of,
    pick_up,
    picked_up,
    publish_once,
)
from tests.support.factories import BlockedExecutionFactory
from tests.support.guards import run_without_blocking
from tests.support.mutations import fails_if, without
from tests.support.queueing import (
    COMMITTED,
    complete,
    dead_letter,
    fail,
    state,
)
from tests.support.sessions import execute, sessions

pytestmark = [pytest.mark.usefixtures("long_lock_timeout", "nothing_is_remembered"), COMMITTED, pytest.mark.races]


# --- what is broken on purpose ------------------------------------------------------------------------


def pending_ones_are_remembered(monkeypatch):
    """if what is owned is remembered as done"""
    real = claiming.EventDecisions.send_signals

    def announced(self):
        completed.add(delivery for delivery, *_ in self.skipped)
        return real(self)

    monkeypatch.setattr(claiming.EventDecisions, "send_signals", announced)


# --- what is remembered -------------------------------------------------------------------------------


@fails_if(pending_ones_are_remembered)
def test_only_completed_claims_are_cached():
    event, holder, duplicate, third = holder_and_duplicate(2)
    assert len(completed) == 0
    assert pick_up(duplicate).skipped == [duplicate]
    assert len(completed) == 0, "its holder may still fail"
    fail(holder, delay=60)
    assert len(completed) == 0
    assert pick_up(third).taken == [third]
    complete(third)
    assert third in completed
    comes_to_one_run(event)


def test_an_uncommitted_completion_is_not_cached():
    event = uuid.uuid4()
    holder = picked_up(event)
    with transaction.atomic():
        complete(holder)
        transaction.set_rollback(True)
    assert holder not in completed
    comes_to_one_run(event)


def test_a_completion_seen_in_a_rolled_back_transaction_is_not_cached():
    """As in a test of a project: what it saw there never was."""
    event, holder, duplicate = holder_and_duplicate()
    with transaction.atomic():
        complete(holder)
        assert pick_up(duplicate).skipped == [duplicate]
        transaction.set_rollback(True)
    assert holder not in completed
    assert state(duplicate.id) == "running"
    comes_to_one_run(event, [holder])


def test_a_completion_that_lost_its_claim_is_not_cached():
    event, holder, duplicate, _ = run_beside_another()
    complete(holder)
    assert holder not in completed
    comes_to_one_run(event, [duplicate])


def test_the_completion_cache_is_bounded_and_expires(monkeypatch):
    monkeypatch.setattr(verbs, "MAX_CACHED_CLAIMS", 3)
    deliveries = [picked_up() for _ in range(5)]
    for delivery in deliveries:
        completed.add([delivery])
    assert [delivery in completed for delivery in deliveries] == [False, False, True, True, True]
    monkeypatch.setattr(verbs, "CACHE_TTL_SECONDS", -1.0)
    completed.add(deliveries[4:])
    assert deliveries[4] not in completed


def test_expired_entries_leave_the_cache_before_it_is_full(monkeypatch):
    cache, old, new = verbs.CompletedCache(), picked_up(), picked_up()
    with monkeypatch.context() as patch:
        patch.setattr(verbs, "CACHE_TTL_SECONDS", -1.0)
        cache.add([old])
    cache.add([new])
    assert (len(cache), new in cache) == (1, True)


# --- retention ----------------------------------------------------------------------------------------


def done_long_ago():
    event = uuid.uuid4()
    complete(picked_up(event))
    age(3600 * 24 * 8, event)
    return event


def test_an_old_completed_claim_is_purged_and_a_recent_one_is_not():
    old, young = done_long_ago(), uuid.uuid4()
    complete(picked_up(young))
    assert claim_sweeps.purge_claims() == 1
    assert (claim_of(old), held_by(young)[2]) == (None, True)


@fails_if(
    without(
        "PURGE_CLAIMS",
        ("claim.completed_at < statement_timestamp() - %(age)s::interval", "true"),
        ("claim.completed_at >=", "claim.claimed_at >="),
        ("FROM completed_at", "FROM claimed_at"),
    )
)
def test_a_pending_claim_is_never_purged():
    event = uuid.uuid4()
    holder = picked_up(event)
    execute("DELETE FROM pgbus_messages")
    for column in ("claimed_at", "processed_at", "leased_until"):
        execute(f"UPDATE pgbus_processed_events SET {column} = {column} - interval '30 days'")
    assert claim_sweeps.purge_claims() == 0
    assert is_held(event, holder)


def a_month_ago():
    for column in ("claimed_at", "processed_at", "leased_until"):
        execute(f"UPDATE pgbus_processed_events SET {column} = {column} - interval '30 days'")


@fails_if(without("PURGE_ORPHANED", ("message.id = claim.message_id", "false")))
def test_a_pending_claim_is_kept_while_its_job_exists_in_any_state():
    event = uuid.uuid4()
    holder = picked_up(event)
    a_month_ago()
    assert claim_sweeps.purge_orphaned() == 0
    fail(holder, delay=3600)
    execute("UPDATE pgbus_delayed SET delivery = %s", [holder.delivery])
    execute(
        "INSERT INTO pgbus_processed_events (event_id, handler, message_id, delivery, leased_until) "
        "VALUES (%s, %s, %s, %s, statement_timestamp() - interval '30 days')",
        [event, ONCE, holder.id, holder.delivery],
    )
    assert claim_sweeps.purge_orphaned() == 0


@fails_if(without("PURGE_ORPHANED", ("- %(age)s::interval", "+ interval '1 hour'")))
def test_a_claim_without_a_job_is_purged_long_after_its_last_heartbeat():
    picked_up(uuid.uuid4())
    execute("DELETE FROM pgbus_messages")
    assert claim_sweeps.purge_orphaned() == 0
    a_month_ago()
    assert claim_sweeps.purge_orphaned() == 1
    assert not ProcessedEvent.objects.exists()


def keeps_it(table):
    copy = f"FROM {table} AS copy\n              WHERE "
    return without("PURGE_CLAIMS", (copy, f"{copy}false AND "))


def none_is_kept(monkeypatch):
    """if copies keep no claim"""
    for table in ("pgbus_messages", "pgbus_delayed", "pgbus_dead_letters"):
        keeps_it(table)(monkeypatch)


@pytest.mark.parametrize("where", ["ready", "running", "delayed", "dead"])
@fails_if(none_is_kept)
def test_a_claim_is_kept_while_a_copy_of_its_event_may_still_come(where):
    event = done_long_ago()
    publish_once(event, delay=60) if where == "delayed" else publish_once(event)
    if where in {"running", "dead"}:
        delivery = claim_event()
        if where == "dead":
            dead_letter(delivery)
    assert claim_sweeps.purge_claims() == 0
    completed.clear()
    if where == "dead":
        lifecycle.redrive([delivery.id])
    comes_to_one_run(event)


def test_a_claim_is_kept_while_a_copy_waits_for_a_newer_worker():
    kept = done_long_ago()
    done_long_ago()
    BlockedExecutionFactory(waits_for="feature")  # A task's job has no event id.
    copy = BlockedExecutionFactory(waits_for="feature", event_id=kept, task=ONCE)
    assert claim_sweeps.purge_claims() == 1
    assert ProcessedEvent.objects.get().event_id == kept
    copy.delete()
    assert claim_sweeps.purge_claims() == 1


def test_a_parked_copy_keeps_the_claim_under_a_name_that_this_process_does_not_know():
    BlockedExecutionFactory(waits_for="feature", event_id=done_long_ago(), task="newer.release.renamed")
    assert claim_sweeps.purge_claims() == 0


def test_claims_are_purged_however_many_jobs_wait_for_a_newer_worker():
    kept = done_long_ago()
    done_long_ago()
    BlockedExecution.objects.bulk_create(BlockedExecutionFactory.build_batch(10_001, waits_for="feature", key="a"))
    BlockedExecutionFactory(waits_for="feature", key="z", event_id=kept, task=ONCE)
    assert claim_sweeps.purge_claims() == 1
    assert ProcessedEvent.objects.get().event_id == kept


def test_a_copy_of_another_handler_keeps_no_claim():
    event = done_long_ago()
    publish("eventful.plain", event_id=event)
    assert claim_sweeps.purge_claims() == 1


def test_purging_claims_never_blocks():
    done_long_ago()
    with sessions(2) as (person, sweeper):
        person.open()
        person.sql("SELECT 1 FROM pgbus_processed_events FOR UPDATE")
        assert run_without_blocking(sweeper, claim_sweeps.purge_claims) == 0
        person.roll_back()
    assert claim_sweeps.purge_claims() == 1
