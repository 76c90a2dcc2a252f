"""
The specification of the core that docs/architecture/core.md describes. Each test is one promise, shown with the public API.

Every task and handler here calls `work(name)`, and `runs()` lists those names. The job named "slow" does not end until the
test leaves the block of `while_running()`. `let_pass()` stands for waiting.

`run_enqueued()` and `deliver_published()` send no heartbeats, so they also play a worker that has died. `run_worker()` and
`run_maintenance()` call `runworker --burst`.
"""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import transaction
from django.db.models.functions import Now

from django_pgbus import (
    ConcurrencyLimitExceeded,
    JobNotUnique,
    Stream,
    cancel,
    consume,
    ensures_uniqueness,
    limits_concurrency,
    publish,
    subscribe,
    task,
)
from django_pgbus.models import Archived, BlockedExecution, Cursor, Message, ProcessedEvent, Slot
from django_pgbus.testing import consume_stream, declare_subscriptions, deliver_published, run_enqueued
from tests.support import locks_page
from tests.support.scenes import let_pass, run_maintenance, run_worker, runs, while_running, work
from tests.support.sessions import sessions
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), pytest.mark.django_db(transaction=True)]

LEASE = timedelta(hours=1)  # It is so long that only `let_pass()` can make a lease expire.
YEAR = timedelta(days=365)


@pytest.fixture(autouse=True)
def _scene(settings, tmp_path):
    settings.SCENE = str(tmp_path)
    settings.PGBUS = {"VISIBILITY_TIMEOUT": LEASE, "BEAT_INTERVAL": 0.1}


def parked() -> list[str]:
    """Return the ids of the parked jobs."""
    return [str(job.id) for job in BlockedExecution.objects.order_by("id")]


def holders() -> list[str]:
    """Return the ids of the jobs that hold a slot."""
    return [str(slot.message_id) for slot in Slot.objects.order_by("message_id")]


def outlast_the_lease(*leased_models) -> None:
    """Let one and a half leases pass in two steps. After each, wait for the heartbeat to renew these models' rows."""
    for _ in range(2):
        let_pass(LEASE * 0.75)
        for model in leased_models:
            until(model.objects.filter(leased_until__gt=Now() + LEASE / 2).exists)


# --- Uniqueness until a job has been executed ---------------------------------------------------------


@ensures_uniqueness(key="order")
@task
def unique(name):
    work(name)


@ensures_uniqueness(key="order", on_conflict="discard")
@task
def unique_or_discarded(name):
    work(name)


@ensures_uniqueness(key="order", on_conflict="log")
@task
def unique_or_logged(name):
    work(name)


def test_a_second_job_with_the_key_is_refused_and_the_holder_named():
    first = unique.enqueue("slow")
    with pytest.raises(JobNotUnique, match=f"job or batch {first.id} holds the key 'order'") as caught:
        unique.enqueue("duplicate")
    assert (caught.value.key, caught.value.holder) == ("order", first.id)

    with while_running(run_enqueued), pytest.raises(JobNotUnique):
        unique.enqueue("duplicate")
    assert runs() == ["slow"]


def test_a_discarded_duplicate_returns_the_first_job():
    first = unique_or_discarded.enqueue("first")
    assert unique_or_discarded.enqueue("duplicate").id == first.id

    run_enqueued()
    assert runs() == ["first"]


def test_a_duplicate_is_logged_under_log_and_not_under_discard(caplog):
    for dropping, expected_levels in [(unique_or_discarded, []), (unique_or_logged, ["WARNING"])]:
        dropping.enqueue("first")
        caplog.clear()
        dropping.enqueue("duplicate")
        assert [record.levelname for record in caplog.records] == expected_levels
        run_enqueued()
    assert runs() == ["first", "first"]


def test_a_key_ends_with_its_job_and_not_with_a_timer():
    unique.enqueue("first")
    let_pass(YEAR)
    run_maintenance()
    with pytest.raises(JobNotUnique):
        unique.enqueue("duplicate")

    run_enqueued()
    unique.enqueue("next")
    run_enqueued()
    assert runs() == ["first", "next"]


# --- Uniqueness while a job is executing --------------------------------------------------------------


@ensures_uniqueness(key="order", strategy="while_executing")
@task
def alone(name):
    work(name)


@ensures_uniqueness(key="order", strategy="while_executing", on_conflict="discard")
@task
def alone_or_discarded(name):
    work(name)


@ensures_uniqueness(key="order", strategy="while_executing", on_conflict="log")
@task
def alone_or_logged(name):
    work(name)


@ensures_uniqueness(key="order", strategy="while_executing", on_conflict="keep_last")
@task
def alone_keeping_last(name):
    work(name)


def test_a_duplicate_of_a_running_job_waits_for_it():
    alone.enqueue("slow")
    with while_running(run_enqueued):
        duplicate = alone.enqueue("duplicate")
        run_enqueued()
        assert parked() == [duplicate.id]
    assert runs() == ["slow", "duplicate"]


@pytest.mark.parametrize("dropping", [alone_or_discarded, alone_or_logged], ids=["discard", "log"])
def test_a_duplicate_is_dropped_only_while_the_first_job_runs(dropping):
    dropping.enqueue("slow")
    with while_running(run_enqueued):
        dropping.enqueue("duplicate")
        run_enqueued()

    dropping.enqueue("next")
    run_enqueued()
    assert runs() == ["slow", "next"]


def test_keep_last_runs_only_the_newest_waiting_duplicate():
    alone_keeping_last.enqueue("slow")
    with while_running(run_enqueued):
        for name in ("old", "newer", "newest"):
            alone_keeping_last.enqueue(name)
        run_enqueued()
    assert runs() == ["slow", "newest"]


# --- Concurrency limits -------------------------------------------------------------------------------


@limits_concurrency(to=1, key="gateway")
@task
def one_at_a_time(name):
    work(name)


@limits_concurrency(to=2, key="gateway")
@task
def two_at_a_time(name):
    work(name)


@limits_concurrency(to=1, on_conflict="discard")
@task
def one_or_discarded(name):
    work(name)


@limits_concurrency(to=1, on_conflict="raise")
@task
def one_or_refused(name):
    work(name)


def test_a_full_limit_parks_a_job_until_a_slot_is_free():
    one_at_a_time.enqueue("slow")
    with while_running(run_enqueued):
        second = one_at_a_time.enqueue("second")
        run_enqueued()
        assert parked() == [second.id]
    assert runs() == ["slow", "second"]


def test_a_full_limit_with_discard_drops_the_job():
    one_or_discarded.enqueue("first")
    one_or_discarded.enqueue("second")

    run_enqueued()
    assert runs() == ["first"]


def test_a_full_limit_with_raise_refuses_the_job():
    one_or_refused.enqueue("first")
    with pytest.raises(ConcurrencyLimitExceeded):
        one_or_refused.enqueue("second")

    run_enqueued()
    assert runs() == ["first"]


def test_a_parked_job_never_ages_out():
    one_at_a_time.enqueue("first")
    second = one_at_a_time.enqueue("second")
    let_pass(YEAR)
    run_maintenance()
    assert parked() == [second.id]

    run_enqueued()
    assert runs() == ["first", "second"]


def test_a_promotion_never_exceeds_the_limit():
    two_at_a_time.using(queue_name="early").enqueue("first")
    ids = [two_at_a_time.enqueue("later").id for _ in range(4)]
    assert parked() == ids[1:]

    run_enqueued("early")  # One job ends, so one slot is free for the three parked jobs.
    assert (holders(), parked()) == (ids[:2], ids[2:])


def test_a_promotion_applies_each_jobs_own_limit_to_a_shared_key():
    first = two_at_a_time.enqueue("first")
    second = two_at_a_time.enqueue("second")
    tolerant = two_at_a_time.enqueue("tolerant")
    strict = one_at_a_time.enqueue("strict")

    with transaction.atomic():  # Both slots become free at once, but the strict job may not run beside another.
        cancel(first)
        cancel(second)
    assert (holders(), parked()) == ([tolerant.id], [strict.id])


def test_a_long_job_keeps_its_slot():
    first = one_at_a_time.enqueue("slow")
    second = one_at_a_time.enqueue("second")
    with while_running(run_worker):
        outlast_the_lease(Message, Slot)
        run_enqueued()
        assert (holders(), parked()) == ([first.id], [second.id])
    assert runs() == ["slow", "second"]


def test_a_dead_holder_loses_its_slot_and_runs_again_later():
    one_at_a_time.enqueue("slow")
    second = one_at_a_time.enqueue("second")
    with while_running(run_enqueued):
        let_pass(2 * LEASE)
        run_maintenance()
        assert holders() == [second.id]
    assert runs() == ["slow", "second", "slow"]


# --- The admin's Locks page ---------------------------------------------------------------------------


def click(client, button: str) -> None:
    """Click a button of the key "gateway" on the Locks page, and confirm."""
    row = locks_page.limited(client)["gateway"]
    locks_page.confirm(client, row[f"{button}_url"])


def test_release_gives_the_slot_to_the_next_job_and_parks_the_holder(admin_client):
    first = one_at_a_time.enqueue("slow")
    second = one_at_a_time.enqueue("second")
    with while_running(run_enqueued):
        click(admin_client, "release")
        assert (holders(), parked()) == ([second.id], [first.id])

    run_enqueued(include_delayed=True)  # A released job is not due at once, so that the parked jobs go first.
    assert runs() == ["slow", "second", "slow"]


def test_release_of_a_uniqueness_key_admits_a_duplicate_and_keeps_the_holder(admin_client):
    unique.enqueue("first")

    row = locks_page.unique_rows(admin_client)["order"]
    locks_page.confirm(admin_client, row["discard_url"])  # The button is labelled Release.
    unique.enqueue("duplicate")

    run_enqueued()
    assert runs() == ["first", "duplicate"]


def test_discard_drops_the_parked_jobs_and_keeps_the_holder(admin_client):
    first = one_at_a_time.enqueue("first")
    one_at_a_time.enqueue("second")
    one_at_a_time.enqueue("third")

    click(admin_client, "discard")
    assert (holders(), parked()) == ([first.id], [])

    run_enqueued()
    assert runs() == ["first"]


# --- Idempotent event handlers ------------------------------------------------------------------------


@subscribe("core.paid", idempotent=True)
def ship(event):
    work(event.payload["name"])


def publish_copy(name: str) -> None:
    """Publish the same event each time, as a repeated webhook would. `name` tells the copies apart."""
    declare_subscriptions()
    publish("core.paid", {"name": name}, event_id="payment-1")


def outcomes() -> list[str]:
    """Return how the finished jobs have ended, in the order in which they were enqueued."""
    return [job.outcome for job in Archived.objects.order_by("id")]


def test_a_slow_idempotent_handler_keeps_its_claim_and_runs_once():
    publish_copy("slow")
    with while_running(run_worker):
        outlast_the_lease(Message, ProcessedEvent)
        publish_copy("duplicate")
        until(outcomes)  # The worker has dealt with the duplicate.
    assert runs() == ["slow"]
    assert outcomes() == ["succeeded", "skipped"]


def test_a_duplicate_defers_to_a_live_claim():
    publish_copy("slow")
    with while_running(deliver_published):
        publish_copy("duplicate")
        deliver_published()
        assert outcomes() == ["skipped"]
    assert runs() == ["slow"]
    assert outcomes() == ["succeeded", "skipped"]


def test_a_silent_claim_is_taken_over():
    publish_copy("slow")
    with while_running(deliver_published):
        let_pass(2 * LEASE)
        publish_copy("duplicate")
        deliver_published()
    assert runs() == ["slow", "duplicate"]
    assert outcomes() == ["skipped", "succeeded"]  # The silent run has ended too, but its result does not count.


# --- Streams ------------------------------------------------------------------------------------------

ledger = Stream("core_ledger")


@consume(ledger, group="totals")
def add_to_totals(entry):
    work(entry.payload["name"])


def cursor() -> int:
    """Return the position up to which the group has finished every entry."""
    return Cursor.objects.get(group__stream__name=ledger.name).committed


def test_a_cursor_does_not_pass_an_entry_that_commits_late():
    ledger.ensure()
    first = ledger.append({"name": "first"})
    with sessions() as producer:
        producer.open()
        producer.do(ledger.append, {"name": "late"})
        last = ledger.append({"name": "last"})

        consume_stream(ledger)
        assert cursor() == first
        producer.commit()

    consume_stream(ledger)
    assert cursor() == last
    assert sorted(runs()) == ["first", "last", "late"]
