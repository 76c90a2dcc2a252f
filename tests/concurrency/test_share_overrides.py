"""A share's weight, cap and pause apply to the jobs that wait, and hold up no other share."""

from __future__ import annotations

from collections import Counter
from datetime import timedelta
from enum import StrEnum

import pytest
from asgiref.sync import async_to_sync
from django.db import transaction
from django.db.models.functions import Now

from django_pgbus import (
    InvalidKey,
    Limit,
    TryLater,
    aset_concurrency_limit,
    aset_share_weight,
    circuit_breaker,
    concurrency,
    enqueue_many,
    ensures_uniqueness,
    limits_concurrency,
    publish,
    set_concurrency_limit,
    set_share_weight,
    subscribe,
    task,
)
from django_pgbus.limits.breakers import hooks, state
from django_pgbus.limits.breakers.models import Breaker
from django_pgbus.models import BlockedExecution, LimitOverride, Slot
from django_pgbus.observability import demand
from django_pgbus.operations.reporting.health import locks
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks.registry import task_rules
from django_pgbus.tasks.scrubbing import MASK
from django_pgbus.testing import declare_subscriptions, deliver_published, run_enqueued
from tests.support.constrained import claim_and_pick_up, make_parked_due
from tests.support.handover import hand_over
from tests.support.queueing import COMMITTED, complete
from tests.support.terminal import pgbus

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), COMMITTED]

RAN: list[object] = []
DOWN: list[bool] = []


def in_shares(to, key, **options):
    return limits_concurrency(to=to, key=key, share_by=lambda customer: customer, **options)


@in_shares(1, "single-slot")
@task
def one(customer):
    RAN.append(customer)


@in_shares(4, "four")
@task
def four(customer):
    RAN.append(customer)


@in_shares(4, "capped", each=1)
@task
def capped(customer): ...


@in_shares(1, "guarded")
@circuit_breaker(key="guarded", on=ConnectionError)
@task
def guarded(customer):
    if DOWN:
        raise TryLater(3600)
    RAN.append(customer)


@in_shares(1, "latest")
@ensures_uniqueness(key="report", strategy="while_executing", on_conflict="keep_last")
@task
def latest(customer):
    RAN.append(customer)


@limits_concurrency(to=1, key="plain")
@task
def plain(): ...


@limits_concurrency(to=1)
@task
def keyless(): ...


@limits_concurrency(to=2, key="events", share_by=lambda event: event.payload)
@subscribe("overrides.seen")
def handle(event):
    RAN.append(event.payload)


@pytest.fixture(autouse=True)
def _forget():
    for memory in (RAN, DOWN, hooks._last_seen_by_key, hooks._needs_reset_by_key):
        memory.clear()


def enqueue(what, customers):
    return enqueue_many(what, [((customer,), {}) for customer in customers])


def start():
    return claim_and_pick_up(worker=UNREGISTERED_WORKER).taken


def starts(count, end):
    """End the oldest run again and again with `end`, and return the customers of the jobs that start."""
    running, customers = start(), []
    while len(customers) < count:
        following = end(running.pop(0)) or start()
        customers += [int(run.payload.split("[")[1].split("]")[0]) for run in following]
        running += following
    return customers


def promote(run):
    complete(run)


# --- Weights ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("end", [hand_over, promote])
@pytest.mark.parametrize(("what", "key", "shares"), [(one, "single-slot", 2), (four, "four", 6), (four, "four", 50)])
def test_a_weight_of_three_gives_three_times_the_starts(what, key, shares, end):
    count = max(120, 4 * shares)
    enqueue(what, [customer for customer in range(shares) for _ in range(2 * count // shares + 10)])
    for customer in range(0, shares, 2):
        set_share_weight(key, customer, 3)
    served = Counter(starts(count, end))
    paying = sum(number for customer, number in served.items() if customer % 2 == 0)
    assert 2.7 <= paying / (served.total() - paying) <= 3.3
    assert len(served) == shares


@pytest.mark.parametrize(("to", "weight"), [(5, 3), (6, 3), (4, 2), (8, 5)])
def test_a_weight_holds_if_the_slots_cannot_be_divided_in_its_ratio(to, weight):
    set_concurrency_limit("four", to)
    set_share_weight("four", 0, weight)
    enqueue(four, [0] * 130 + [1] * 60)
    served = Counter(starts(120, hand_over))
    assert served[0] / served[1] == pytest.approx(weight, rel=0.1)


def test_a_lowered_weight_ends_the_turn_that_has_begun():
    set_share_weight("single-slot", 0, 100)
    enqueue(one, [0] * 20)
    enqueue(one, [1] * 20)
    running = hand_over(*hand_over(*start()))
    set_share_weight("single-slot", 0, None)
    complete(*running)
    assert Counter(starts(10, hand_over))[1] >= 4


@pytest.mark.parametrize("removal", [None, 1])
def test_a_removed_weight_leaves_nothing(removal):
    set_share_weight("single-slot", 0, 3)
    set_share_weight("single-slot", 0, removal)
    enqueue(one, [0, 1] * 10)
    assert Counter(starts(10, hand_over)) == {0: 5, 1: 5}
    assert not LimitOverride.objects.exists()


def test_caps_and_priorities_win_over_a_weight():
    set_share_weight("capped", "big", 100)
    set_share_weight("single-slot", "big", 100)
    enqueue(capped, ["big"] * 3)
    assert Slot.objects.count() == 1

    enqueue(one, ["big"] * 3)
    one.using(priority=1).enqueue("urgent")
    run_enqueued()
    assert RAN == ["big", "urgent", "big", "big"]


def test_a_weight_is_rolled_back_with_its_transaction():
    with transaction.atomic():
        set_share_weight("single-slot", 0, 3)
        transaction.set_rollback(True)
    assert not LimitOverride.objects.exists()


# --- Caps and pauses ----------------------------------------------------------------------------------


def test_a_cap_replaces_each_in_both_directions_until_it_is_restored():
    enqueue(capped, ["a"] * 5)
    set_concurrency_limit("capped", 3, share="a")
    assert Slot.objects.count() == 3
    set_concurrency_limit("capped", None, share="a")
    complete(*start())
    assert Slot.objects.count() == 1

    set_concurrency_limit("four", 1, share="a")
    four.enqueue("a"), four.enqueue("a")
    assert Slot.objects.filter(key="four").count() == 1


class Plan(StrEnum):
    SEVEN = "7"


@pytest.mark.parametrize("share", [7, "7", Plan.SEVEN])
def test_a_paused_share_starts_no_job_however_it_is_enqueued(share):
    set_concurrency_limit("four", 0, share=share)
    set_share_weight("four", share, 3)
    set_share_weight("four", share, None)
    job = four.enqueue(7)
    with transaction.atomic():
        four.enqueue(7)
    four.using(priority=9).enqueue(7)
    enqueue(four, [7, 8, 8])
    run_enqueued()
    assert RAN == [8, 8]
    assert "share is paused" in pgbus("show", job.id).out
    assert not demand._count_startable_parked_jobs()

    set_concurrency_limit("four", None, share=share)
    run_enqueued()
    assert RAN.count(7) == 4


def test_a_handler_obeys_a_pause():
    declare_subscriptions()
    async_to_sync(aset_concurrency_limit)("events", 0, share="a")
    async_to_sync(aset_share_weight)("events", "a", 2)
    for customer in "ab":
        publish("overrides.seen", customer)
    deliver_published()
    assert RAN == ["b"]


def test_a_released_job_does_not_wait_for_a_paused_share():
    job, _ = one.enqueue("a"), one.enqueue("paused")
    set_concurrency_limit("single-slot", 0, share="paused")
    concurrency.release("single-slot")
    for _ in range(2):
        make_parked_due(int(job.id))
        recover.move_due(["default"])
    run_enqueued()
    assert RAN == ["a"]


def test_a_job_of_a_paused_share_replaces_none_that_could_run():
    set_concurrency_limit("latest", 0, share="paused")
    latest.enqueue("a"), latest.enqueue("paused")
    run_enqueued()
    assert RAN == ["a"]


@pytest.mark.parametrize("is_paused_first", [True, False])
def test_the_jobs_of_a_paused_share_waste_no_probe(is_paused_first, monkeypatch):
    monkeypatch.setattr(state, "CANDIDATES", 2)
    monkeypatch.setattr(state, "JOBS_PER_PAGE", 4)
    DOWN.append(True)
    if is_paused_first:
        set_concurrency_limit("guarded", 0, share="paused")
    enqueue(guarded, ["paused"] * 9 + ["other"] * 2 + ["paused"] * 9)
    run_enqueued(raise_failures=False)
    set_concurrency_limit("guarded", 0, share="paused")

    claims = dict(BlockedExecution.objects.values_list("id", "delivery"))

    DOWN.clear()
    Breaker.objects.update(next_at=Now())
    state.advance(["guarded"])
    run_enqueued()
    assert (RAN, Breaker.objects.count()) == (["other", "other"], 0)
    assert set(BlockedExecution.objects.values_list("id", "delivery")) <= set(claims.items())


def wait_for_hours():
    BlockedExecution.objects.update(parked_at=Now() - timedelta(hours=2))
    Slot.objects.update(taken_at=Now() - timedelta(hours=2))


@pytest.mark.parametrize(("what", "key"), [(one, "single-slot"), (capped, "capped")])
@pytest.mark.parametrize("holder", ["paused", "other"])
def test_a_pause_makes_no_key_stuck(what, key, holder):
    what.enqueue(holder)
    set_concurrency_limit(key, 0, share="paused")
    what.enqueue("paused")
    wait_for_hours()
    assert locks.stuck_keys() == []


def test_a_pause_hides_no_stuck_key():
    one.enqueue("hangs")
    set_concurrency_limit("single-slot", 0, share="paused")
    enqueue(one, ["paused"] * 30 + ["waits"])
    wait_for_hours()
    assert [key.label for key in locks.stuck_keys()] == ["single-slot"]


def test_a_share_is_stuck_at_its_own_cap():
    set_concurrency_limit("four", 1, share="a")
    enqueue(four, "aa")
    wait_for_hours()
    four.enqueue("b")
    assert [key.label for key in locks.stuck_keys()] == ["four"]


# --- Arguments ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("weight", [0, 101, 1.5, True, "3"])
def test_an_invalid_weight_is_refused(weight, django_assert_num_queries):
    with django_assert_num_queries(0), pytest.raises(ValueError, match="weight"):
        set_share_weight("single-slot", "a", weight)


@pytest.mark.parametrize("share", [None, "", True, 1.0, "a\0"])
def test_an_invalid_share_is_refused(share, django_assert_num_queries):
    with django_assert_num_queries(0):
        with pytest.raises(ValueError, match="share"):
            set_share_weight("single-slot", share, 2)
        with pytest.raises(ValueError, match="share"):
            set_concurrency_limit("single-slot", 0, share=share)


@pytest.mark.parametrize("key", ["plain", keyless.module_path])
def test_only_a_constant_key_without_shares_is_refused(key):
    with pytest.raises(InvalidKey, match="share_by"):
        set_share_weight(key, "a", 2)
    with pytest.raises(InvalidKey, match="share_by"):
        set_concurrency_limit(key, 0, share="a")
    set_concurrency_limit(key, None, share="a")  # A deploy may have removed the shares.
    set_share_weight("a key that this process does not know", "a", 2)


def test_a_share_that_may_be_a_secret_is_not_stored(monkeypatch):
    rule = Limit(to=1, key="secret", share_by=lambda api_key: api_key)
    monkeypatch.setitem(task_rules["limit"], one.module_path, rule)
    set_concurrency_limit("secret", 0, share="sk_live_1")
    set_share_weight("secret", "sk_live_1", 2)
    set_concurrency_limit("four", 0, share="Globex")
    assert set(LimitOverride.objects.values_list("name", flat=True)) == {MASK, "", "Globex"}
