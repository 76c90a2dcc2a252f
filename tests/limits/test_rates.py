"""Rate limits: tokens, waiting in order, and how they combine with the other features."""

from __future__ import annotations

import time
from datetime import timedelta

import pytest
from django.db import transaction

from django_pgbus import Batch, Rate, enqueue_many, ensures_uniqueness, limits_concurrency, limits_rate, task
from django_pgbus.jobs import recover
from django_pgbus.jobs.claim import pick_up
from django_pgbus.limits import promoting
from django_pgbus.limits.rate import pacing
from django_pgbus.limits.rate import tokens as rate_state
from django_pgbus.limits.rate.starts import replace_missed_token
from django_pgbus.limits.rate.tokens import delete_idle
from django_pgbus.limits.sweeps import PromotionSweep, SlotReaper
from django_pgbus.models import Archived, BlockedExecution, Message, RateLimit, Slot
from django_pgbus.models import Batch as BatchRow
from django_pgbus.queues.message import Level
from django_pgbus.tasks import lifecycle
from django_pgbus.tasks.compat import InvalidTask
from django_pgbus.tasks.execution.outcomes import Requeued, outcome_if_skipped
from django_pgbus.testing import run_enqueued
from tests.limits.constrained import claim_and_pick_up, enqueue, keys, parked, slots
from tests.mutations import fails_if, without_code
from tests.queueing import claim, complete, fail, make_due, state
from tests.running import a_worker
from tests.sessions import execute, sessions, until

pytestmark = pytest.mark.django_db(transaction=True)
starts = []


@limits_rate(to=1, per=timedelta(hours=1), key=lambda key="k": key)
@task
def hourly(key="k"): ...


@task
@limits_rate(to=3, per=3600, burst=3)
def three_at_once(): ...


@limits_rate(to=10, per=1)
@task
def ten_a_second(): ...


@limits_rate(to=20, per=0.2, key=lambda: "fast")
@task
def fast():
    starts.append(time.monotonic())


@limits_rate(to=20, per=0.2, key=lambda: "fast")
@task
async def fast_async():
    starts.append(time.monotonic())


@limits_rate(to=1, per=3600, key=lambda: "k")
@limits_concurrency(to=1, key=lambda: "slot")
@ensures_uniqueness(key=lambda: "alone", strategy="while_executing")
@task
def everything(): ...


def let_pass(seconds):
    execute(
        "UPDATE pgbus_rate_limits SET next_at = next_at - %s::interval, wake_at = wake_at - %s::interval",
        [timedelta(seconds=seconds)] * 2,
    )
    pacing.release_due()


def start_all():
    taken = claim_and_pick_up(levels=[Level("default", 5), Level("default", 0)]).taken
    if taken:
        complete(*taken)
    return [delivery.id for delivery in taken]


@pytest.mark.parametrize(
    "options",
    [
        {"per": 1},
        {"to": 1},
        {"to": True, "per": 1},
        {"to": 1, "per": "1"},
        {"to": 1, "per": float("nan")},
        {"to": 1, "per": 10**400},
        {"to": 1, "per": 1, "burst": 2},
        {"to": 1, "per": 1, "key": "k"},
    ],
)
def test_invalid_options_are_refused(options):
    with pytest.raises(InvalidTask):
        limits_rate(**options)


@pytest.mark.parametrize(("to", "per"), [(10, 1), (200, 1), (100, 60), (1, 86400)])
def test_a_late_start_and_punctual_ones_keep_to_the_limit(to, per):
    rate = Rate(to=to, per=per)
    assert to * rate.interval - rate.allowance == pytest.approx(per)
    assert per / rate.interval >= 0.97 * to


def test_the_surplus_waits_in_order_unclaimed_and_no_burst_follows_an_outage():
    ids = [enqueue(hourly) for _ in range(4)]
    urgent = enqueue(hourly.using(priority=5))
    order = start_all()
    let_pass(3000)
    assert start_all() == []
    for _ in range(4):
        let_pass(86400)
        started = start_all()
        assert len(started) == 1
        order += started
    assert order == [ids[0], urgent, *ids[1:]]
    assert set(Archived.objects.values_list("attempts", "delivery")) == {(1, 1)}


def test_keys_are_independent():
    ids = [enqueue(hourly, key) for key in "aba"]
    assert start_all() == ids[:2]


def test_burst_is_the_most_that_starts_at_once():
    enqueue_many(three_at_once, [([], {})] * 8)
    assert len(start_all()) == 3
    let_pass(86400)
    assert len(start_all()) == 3


@fails_if(without_code("state.next_at = rate.advance(state.next_at, now)"))
def test_tokens_are_one_interval_apart():
    enqueue_many(ten_a_second, [([], {})] * 100)
    times = [delivery.start.earliest for delivery in claim_and_pick_up().taken]
    assert len(times) == 3
    assert times[1] - times[0] >= 0.1


def test_a_backlog_stays_parked_while_no_worker_claims():
    enqueue_many(ten_a_second, [([], {})] * 20)
    for _ in range(3):
        let_pass(60)
    assert Message.objects.count() == 3


def test_a_retry_takes_a_token_and_waiting_costs_no_attempt():
    id = enqueue(hourly)
    fail(*claim_and_pick_up().taken)
    make_due(id)
    recover.move_due(["default"])
    assert len(claim_and_pick_up().parked) == 1
    let_pass(3700)
    assert [delivery.attempts for delivery in claim_and_pick_up().taken] == [2]


def test_a_paused_queue_releases_nothing_and_does_not_block_others():
    first = enqueue(hourly)
    lifecycle.pause_queue("default")
    second = enqueue(hourly)
    other = enqueue(hourly.using(queue_name="other"))
    assert [state(id) for id in (first, second, other)] == ["ready", "parked", "ready"]
    lifecycle.discard([other])
    lifecycle.resume_queue("default")
    PromotionSweep().sweep()
    assert start_all() == [first]
    let_pass(3700)
    assert start_all() == [second]


def test_discarding_a_released_job_lets_the_next_one_go():
    first, second = enqueue(hourly), enqueue(hourly)
    lifecycle.discard([first])
    let_pass(2)
    assert start_all() == [second]


@pytest.mark.parametrize("end", ["run", "discard", "discard_parked"])
def test_a_waiting_job_keeps_its_slot_but_not_its_running_key(end):
    enqueue(hourly)
    start_all()
    first, second = enqueue(everything), enqueue(everything)
    assert len(claim_and_pick_up().parked) == 1
    SlotReaper().reap()
    assert (list(slots()), keys(), Slot.objects.get().leased_until) == ([first], {}, None)
    if end == "run":
        let_pass(3700)
        assert start_all() == [first]
    elif end == "discard":
        lifecycle.discard([first])
    else:
        promoting.discard_parked("k", waits_for="rate")
    assert list(slots()) == [second]


def test_a_batch_waits_for_its_parked_members():
    with Batch():
        ids = [enqueue(hourly), enqueue(hourly)]
    start_all()
    assert BatchRow.objects.get().finished_at is None
    lifecycle.discard(ids[1:])
    assert BatchRow.objects.get().finished_at is not None


def test_two_workers_cannot_take_the_same_token():
    ids = [enqueue(hourly, after=60) for _ in range(2)]
    lifecycle.run_now(ids)
    mine, theirs = claim(limit=2)
    with sessions() as other, transaction.atomic():
        assert pick_up([mine]).taken == [mine]
        assert other.do(lambda: pick_up([theirs])).contested == [theirs]
    assert pick_up([theirs]).parked == [theirs]


def test_an_open_enqueue_does_not_block_workers():
    id = enqueue(hourly)
    with sessions() as other, transaction.atomic():
        enqueue(hourly)
        assert other.do(start_all) == [id]


def test_the_sweep_releases_jobs_whose_producer_died_after_its_commit(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("django_pgbus.jobs.parked.promote_after_commit", lambda awaited: None)
        id = enqueue(hourly)
    assert parked() == [id]
    PromotionSweep().sweep()
    assert start_all() == [id]


def test_a_missed_start_time_is_refused_and_can_be_replaced():
    enqueue(hourly)
    (delivery,) = claim_and_pick_up().taken
    missed = delivery.start = delivery.start._replace(earliest=0.0, latest=0.0)
    assert isinstance(outcome_if_skipped(delivery), Requeued)
    replace_missed_token(delivery)
    assert delivery.start.earliest > 0
    missed = delivery.start = missed._replace(next_at=missed.next_at - 60)  # Another job has taken a token since.
    replace_missed_token(delivery)
    assert delivery.start == missed


def test_the_clock_keeps_its_best_measurement_until_the_server_changes():
    clock = rate_state._DatabaseClock()
    clock.measure(10.0, 1000.0, 10.001)
    clock.measure(11.0, 1001.0, 11.5)
    assert clock.monotonic(1002.0) == pytest.approx(12.001)
    clock.measure(12.0, 900.0, 12.001)
    assert clock.monotonic(901.0) == pytest.approx(13.001)


def test_only_idle_keys_are_deleted():
    enqueue(hourly, "old")
    start_all()
    let_pass(86400)
    enqueue(hourly, "recent")
    start_all()
    assert delete_idle() == 1
    assert RateLimit.objects.get().key == "recent"


def test_a_job_with_a_malformed_limit_leaves_the_queue():
    enqueue(hourly)
    start_all()
    id = enqueue(hourly)
    execute("""UPDATE pgbus_blocked_executions SET constraints = '{"rate": 1}'""")
    let_pass(3700)
    assert state(id) == "ready"


def test_a_callback_cannot_have_a_rate_limit():
    with pytest.raises(InvalidTask, match="rate limit"):
        Batch(on_success=hourly)


def test_run_enqueued_leaves_the_surplus_unless_asked():
    with transaction.atomic():
        enqueue_many(hourly, [([], {})] * 3)
        assert len(run_enqueued()) == 1
        assert len(run_enqueued(include_delayed=True)) == 2


def test_two_workers_run_every_job_once():
    starts.clear()
    with a_worker(), a_worker():
        enqueue_many(fast, [([], {})] * 25)
        enqueue_many(fast_async, [([], {})] * 25)
        until(lambda: Archived.objects.count() == 50)
    assert not BlockedExecution.objects.exists()
    assert set(Archived.objects.values_list("attempts", flat=True)) == {1}
    assert len(starts) == 50
