"""How the calls of a debounced task are merged, alone and together with other features."""

from datetime import timedelta
from decimal import Decimal

import pytest
from asgiref.sync import async_to_sync

from django_pgbus import Batch, InvalidKey, Limit, Unique, cancel, debounce, enqueue_many, task
from django_pgbus.compat import InvalidTask, task_enqueued
from django_pgbus.formats.document import options_in
from django_pgbus.formats.payload import prepare
from django_pgbus.jobs import recover
from django_pgbus.jobs.claim import pick_up
from django_pgbus.limits import promoting
from django_pgbus.models import Delayed, Message
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import assert_enqueued, run_enqueued
from tests.limits.debounced import exclusive, hourly, let_pass, limited, reindex, secret, uncapped
from tests.support.mutations import fails_if, without
from tests.support.queueing import claim_one, complete, fail, make_due, snooze, state

pytestmark = pytest.mark.django_db


def due_after_first_call():
    job = Delayed.objects.get()
    return pytest.approx((job.due_at - (job.first_call_at or job.enqueued_at)).total_seconds(), abs=50)


def values():
    return [result.return_value for result in run_enqueued(include_delayed=True)]


def move(result):
    make_due(int(result.id))
    recover.move_due(["default"])


@fails_if(without("DEBOUNCE", ("excluded.payload::text,", "waiting.payload::text,")))
def test_each_call_postpones_the_job_up_to_at_most_and_the_last_arguments_win():
    ids = set()
    for passed, at, due in [(0, 0, 500), (400, 400, 900), (400, 800, 1200), (300, 1100, 1200)]:
        let_pass(passed)
        assert run_enqueued() == []
        ids.add(reindex.enqueue("a", at).id)
        assert due_after_first_call() == due
    let_pass(100)
    (ran,) = run_enqueued()
    assert ({ran.id}, ran.return_value) == (ids, 1100)
    assert not Delayed.objects.exists()


def test_without_at_most_calls_keep_postponing_the_job():
    for _ in range(5):
        let_pass(400)
        uncapped.enqueue("a")
    assert due_after_first_call() == 2100


def test_a_call_after_at_most_is_the_last_that_the_job_takes():
    first = reindex.enqueue("a", 1)
    let_pass(1300)
    assert reindex.enqueue("a", 2).id == first.id
    assert reindex.enqueue("a", 3).id != first.id
    assert values() == [2, 3]


def test_keys_and_tasks_are_independent():
    reindex.enqueue("a", 1)
    reindex.enqueue("b" * 10_000, 2)
    async_to_sync(uncapped.aenqueue)("a", 3)
    assert_enqueued(reindex, count=2)
    assert values() == [1, 2, 3]


@pytest.mark.parametrize("stage", ["ready", "running", "retrying", "snoozed", "run now", "discarded", "cancelled"])
def test_a_call_after_the_wait_makes_a_new_job(stage):
    first = reindex.enqueue("a", 1)
    if stage == "run now":
        lifecycle.run_now([int(first.id)])
    elif stage == "discarded":
        lifecycle.discard([int(first.id)])
    elif stage == "cancelled":
        assert cancel(first)
    else:
        move(first)
    if stage == "running":
        claim_one()
    elif stage == "retrying":
        fail(claim_one(), delay=60)
    elif stage == "snoozed":
        snooze(claim_one())
    second = reindex.enqueue("a", 2)
    assert second.id != first.id
    assert reindex.get_result(first.id).args == ["a", 1]
    assert reindex.enqueue("a", 3).id == second.id


def test_the_last_call_sets_the_priority():
    reindex.enqueue("a")
    reindex.using(priority=7).enqueue("a")
    assert Delayed.objects.get().priority == 7


def test_enqueue_many_merges_rows_in_one_statement_and_announces_only_new_jobs(django_assert_num_queries):
    waiting = reindex.enqueue("a", 0)
    announced = []

    def receiver(task_result, **kwargs):
        announced.append(task_result.id)

    task_enqueued.connect(receiver)
    try:
        with django_assert_num_queries(1):
            b1, a, b2 = enqueue_many(reindex, [(["b", 1], {}), (["a", 2], {}), (["b", 3], {})])
    finally:
        task_enqueued.disconnect(receiver)
    assert (a.id, b1.id, b1.args, announced) == (waiting.id, b2.id, ["b", 3], [b2.id])
    assert enqueue_many(reindex, []) == []
    assert sorted(values()) == [2, 3]


def test_batch_members_and_scheduled_jobs_are_not_debounced():
    reindex.enqueue("a", 0)
    with Batch():
        reindex.enqueue("a", 1)
        reindex.enqueue("a", 2)
    reindex.get_backend().enqueue_payloads(reindex, [prepare(["a", 3], {})])
    assert Message.objects.count() == 3
    assert values() == [1, 2, 3, 0]


@pytest.mark.parametrize("declared", [limited, exclusive])
def test_a_limit_keeps_the_second_job_waiting_for_the_first(declared):
    def start():
        """Claim a job, twice if it must first get a slot."""
        delivery = claim_one()
        if pick_up([delivery]).taken:
            return delivery
        promoting.promote_parked(["a"], [])
        return start() if state(delivery.id) == "ready" else None

    move(declared.enqueue("a", 1))
    running = start()
    declared.enqueue("a", 2)
    second = declared.enqueue("a", 3)
    move(second)
    assert (start(), state(int(second.id))) == (None, "parked")
    complete(running)
    assert values() == [3]


def test_a_rate_limit_counts_the_merged_jobs():
    enqueue_many(hourly, [(["a", 1], {}), (["b", 2], {})])
    enqueue_many(hourly, [(["a", 3], {}), (["b", 4], {})])
    let_pass(600)
    (first,) = run_enqueued()
    assert sorted([first.return_value, *values()]) == [3, 4]


def test_expiry_counts_from_the_postponed_due_time():
    for value in range(4):
        let_pass(390)
        reindex.using(expires=30, max_attempts=2).enqueue("a", {"options": {"due_in": value}})
        job = Delayed.objects.get()
        options = options_in(job.payload)
        assert options.deadline(job.enqueued_at) == pytest.approx(job.due_at.timestamp() + 30, abs=0.001, rel=0)
        assert options.max_attempts == 2
    assert values() == [{"options": {"due_in": 3}}]


def test_typed_arguments_are_replaced_with_their_types():
    reindex.enqueue("a", Decimal("1.5"))
    reindex.enqueue("a", timedelta(seconds=2))
    assert values() == [timedelta(seconds=2)]


def test_the_key_is_stored_only_as_a_hash():
    secret.enqueue("hunter2-hunter2")
    job = Delayed.objects.get()
    assert "hunter2" not in f"{job.debounce_key} {job.constraints}"


def test_bad_calls_are_rejected_before_any_sql(django_assert_num_queries):
    with django_assert_num_queries(0):
        with pytest.raises(InvalidTask):
            reindex.using(run_after=timedelta(seconds=1)).enqueue("a")
        with pytest.raises(InvalidKey):
            enqueue_many(reindex, [(["a"], {}), ([1], {})])


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"wait": -1},
        {"wait": True},
        {"wait": "5"},
        {"wait": float("nan")},
        {"wait": timedelta(days=367)},
        {"wait": 5, "at_most": 4},
        {"wait": 5, "at_most": float("inf")},
        {"wait": 5, "key": 7},
    ],
)
def test_invalid_options_are_rejected(options):
    with pytest.raises(InvalidTask):
        debounce(**options)


def with_argument(key): ...


@pytest.mark.parametrize(
    ("key", "options"),
    [
        (None, {}),
        (str, {"unique": Unique(key=str)}),
        (str, {"unique": Unique(key=str, strategy="while_executing", on_conflict="discard")}),
        (str, {"limit": Limit(to=1, on_conflict="discard")}),
        (str, {"limit": Limit(to=1, on_conflict="raise")}),
    ],
)
def test_declarations_that_would_lose_calls_are_rejected(key, options):
    declared = task(**options)(with_argument)
    with pytest.raises(InvalidTask):
        debounce(key=key, wait=5)(declared)
