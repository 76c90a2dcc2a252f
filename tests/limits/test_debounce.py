"""How the calls of a debounced task are merged, alone and together with other features."""

from datetime import timedelta
from decimal import Decimal
from uuid import uuid4

import pytest
from asgiref.sync import async_to_sync
from django.utils import timezone

from django_pgbus import (
    Batch,
    InvalidKey,
    Limit,
    Unique,
    cancel,
    debounce,
    enqueue_many,
    get_progress,
    task,
    wait_for_result,
)
from django_pgbus.compat import InvalidTask, task_enqueued
from django_pgbus.limits import promoting
from django_pgbus.live.jobs import Subject, read_states
from django_pgbus.models import Delayed, Message
from django_pgbus.storage.formats.document import PLAIN, options_in
from django_pgbus.storage.formats.payload import prepare
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.claim import pick_up, promote_supported, supported_keys
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import assert_enqueued, enqueued, run_enqueued
from tests.limits.debounced import exclusive, hourly, let_pass, limited, reindex, reporting, secret, uncapped
from tests.support.factories import DelayedFactory
from tests.support.queueing import claim, complete, make_due, state
from tests.support.terminal import pgbus

pytestmark = pytest.mark.django_db


def due_in():
    """Return the seconds until the only job is due, once the calls are merged."""
    assert len(enqueued()) == 1
    return pytest.approx((Delayed.objects.get().due_at - timezone.now()).total_seconds(), abs=50)


def claim_one():
    (delivery,) = claim(worker=UNREGISTERED_WORKER)
    return delivery


def values():
    return [result.return_value for result in run_enqueued(include_delayed=True)]


def move(result):
    make_due(int(result.id))
    recover.move_due(["default"])


@pytest.mark.parametrize("is_swept", [True, False])
def test_each_call_postpones_the_job_up_to_at_most_and_the_last_arguments_win(is_swept):
    for passed, at, due in [(0, 0, 500), (400, 400, 500), (400, 800, 400), (300, 1100, 100)]:
        let_pass(passed)
        assert run_enqueued() == []
        last = reindex.enqueue("a", at)
        if is_swept:
            assert due_in() == due
    assert run_enqueued() == []
    let_pass(100)
    (ran,) = run_enqueued()
    assert (ran.id, ran.return_value) == (last.id, 1100)
    assert not Delayed.objects.exists()


def test_without_at_most_calls_keep_postponing_the_job():
    for _ in range(5):
        let_pass(400)
        uncapped.enqueue("a")
        assert run_enqueued() == []
    assert due_in() == 500


@pytest.mark.parametrize("declared", [reindex, uncapped])
def test_a_call_does_not_postpone_a_job_whose_wait_is_over(declared):
    declared.enqueue("a", 1)
    let_pass(600)
    declared.enqueue("a", 2)
    assert [result.return_value for result in run_enqueued()] == [2]
    assert not enqueued()


@pytest.mark.parametrize("which", [0, 1])
def test_running_any_call_now_runs_the_last(which):
    calls = [reindex.enqueue("a", value) for value in (1, 2)]
    lifecycle.run_now([int(calls[which].id)])
    assert [result.return_value for result in run_enqueued()] == [2]
    assert not enqueued()


def test_every_call_follows_the_job_that_runs():
    calls = []
    for value in range(3):
        calls.append(reporting.enqueue("a", value))
        assert len(enqueued()) == 1
    calls[0].refresh()
    assert (calls[0].status, calls[0].errors) == ("READY", [])
    subject = Subject(jobs=(int(calls[0].id),))
    assert read_states([subject])[subject].status == "READY"
    run_enqueued(include_delayed=True)
    for call in calls:
        call.refresh()
        for result in (call, reporting.get_result(call.id), wait_for_result(call.id, 0)):
            assert (result.id, result.status, result.return_value, result.errors) == (call.id, "SUCCESSFUL", 2, [])
        assert get_progress(call).done == get_progress(call.id).done == 2


@pytest.mark.parametrize("is_swept", [True, False])
@pytest.mark.parametrize("which", [0, 1, 2])
@pytest.mark.parametrize("way", [cancel, lambda call: cancel(call.id), lambda call: not pgbus("cancel", call.id).code])
def test_cancelling_any_call_cancels_all_as_one_job(way, which, is_swept):
    calls = [reporting.enqueue("a", value) for value in range(3)]
    other = reporting.enqueue("b", 7)
    if is_swept:
        enqueued()
    assert way(calls[which])
    assert [reporting.get_result(call.id).status for call in calls] == ["FAILED"] * 3
    assert [(job.task.name, job.args) for job in enqueued()] == [("reporting", other.args), ("afterwards", ["a", 2])]
    assert not cancel(calls[which])


def test_cancelling_a_merged_call_stops_the_run():
    first, last = (reindex.enqueue("a", value) for value in (1, 2))
    move(first)
    (running,) = pick_up([claim_one()]).taken
    later = reindex.enqueue("a", 3)
    assert cancel(first)
    assert (str(running.id), Message.objects.get().discard_requested) == (last.id, True)
    assert state(int(later.id)) == "delayed"


def test_a_job_without_the_rule_runs_once_beside_later_calls():
    """An earlier release stored such a row."""
    DelayedFactory(
        task=reindex.module_path, payload='{"args":["a",1],"kwargs":{}}', reason="debounced", debounce_key="k"
    )
    reindex.enqueue("a", 2)
    assert sorted(values()) == [1, 2]


def test_a_worker_without_the_feature_runs_no_call():
    for value in range(3):
        move(reindex.enqueue("a", value))
    assert claim(worker=uuid4()) == []
    ((_queue, key),) = supported_keys()
    promote_supported(key, limit=1)
    assert values() == [2]


def test_keys_and_tasks_are_independent():
    reindex.enqueue("a", 1)
    reindex.enqueue("b" * 10_000, 2)
    async_to_sync(uncapped.aenqueue)("a", 3)
    assert_enqueued(reindex, count=2)
    assert values() == [1, 2, 3]


def test_the_last_call_sets_the_priority_and_the_queue():
    move(reindex.enqueue("a", 1))
    reindex.using(priority=-7, queue_name="mail").enqueue("a", 2)
    assert run_enqueued("default") == []
    (ran,) = run_enqueued("mail")
    assert (ran.return_value, ran.task.priority) == (2, -7)


def test_enqueue_many_merges_rows_in_one_statement_and_announces_only_new_jobs(django_assert_num_queries):
    reindex.enqueue("a", 0)
    announced = []

    def receiver(task_result, **kwargs):
        announced.append(task_result.id)

    task_enqueued.connect(receiver)
    try:
        with django_assert_num_queries(1):
            b1, a, b2 = enqueue_many(reindex, [(["b", 1], {}), (["a", 2], {}), (["b", 3], {})])
    finally:
        task_enqueued.disconnect(receiver)
    assert (a.args, b1.id, b1.args, announced) == (["a", 2], b2.id, ["b", 3], [b2.id])
    assert enqueue_many(reindex, []) == []
    assert sorted(values()) == [2, 3]


def test_batch_members_and_scheduled_jobs_are_not_debounced():
    reindex.enqueue("a", 0)
    with Batch():
        reindex.enqueue("a", 1)
        reindex.enqueue("a", 2)
    reindex.get_backend().enqueue_payloads(reindex, [prepare(["a", 3], {})], [PLAIN])
    assert Message.objects.count() == 3
    assert values() == [1, 2, 3, 0]


@pytest.mark.parametrize("declared", [reindex, limited, exclusive])
def test_the_second_job_waits_for_the_first(declared):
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
        assert len(enqueued()) == 1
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
    assert "hunter2" not in job.constraints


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
