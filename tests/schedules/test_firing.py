"""What a worker does with the slots that are due."""

from __future__ import annotations

import logging
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from threading import Thread

import pytest
from django.contrib.auth.models import Permission
from django.db import OperationalError
from django.test import override_settings

from django_pgbus import current_slot, run_schedule, schedule, task
from django_pgbus.compat import BaseTaskBackend, task_enqueued
from django_pgbus.models import Message, Schedule
from django_pgbus.schedules import firing, store
from django_pgbus.schedules.firing import Firer
from django_pgbus.schedules.missed import MAX_RECORDS, read_skips
from django_pgbus.storage.formats.document import Document, headers_in
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import enqueued, run_enqueued
from tests.schedules import support
from tests.schedules.support import HOURLY, at, fire, other, plain, queued_slots, row, skips
from tests.support.running import run_burst

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("clock")]


@pytest.fixture(autouse=True)
def _utc(settings):
    settings.TIME_ZONE = "UTC"


def test_slot_is_enqueued_once_and_not_early():
    schedule("one", plain, cron=HOURLY, kwargs={"value": "ü"})
    assert fire(at(0, 59, 59)).results == []
    (job,) = fire(at(1)).results
    assert fire(at(1)).results == []
    assert [(one.id, one.kwargs) for one in enqueued()] == [(job.id, {"value": "ü"})]
    assert (row().last_slot, row().last_job_id, row().next_slot) == (at(1), int(job.id), at(2))


@pytest.mark.parametrize(
    ("options", "hours", "skipped"),
    [
        ({"missed": "latest"}, [4], [("missed", at(1), at(3), 3)]),
        ({"missed": "skip"}, [], [("missed", at(1), at(4), 4)]),
        ({"missed": "all"}, [1, 2, 3, 4], []),
        ({"missed": "all", "max_missed": 3}, [2, 3, 4], [("missed", at(1), at(1), 1)]),
        ({"missed": "all", "overlap": "skip"}, [1], [("overlap", at(2), at(4), 3)]),
    ],
)
def test_each_missed_slot_policy_applies_after_an_outage(options, hours, skipped):
    schedule("one", plain, cron=HOURLY, **options)
    fire(at(4, 20))
    assert queued_slots() == [at(hour) for hour in hours]
    assert skips() == skipped
    assert row().next_slot == at(5)


def test_overlap_skips_slots_until_the_previous_job_has_finished():
    schedule("one", plain, cron=HOURLY, overlap="skip")
    (job,) = fire(at(1)).results
    assert fire(at(2)).results == fire(at(3)).results == []
    assert skips() == [("overlap", at(2), at(3), 2)]
    assert read_skips(row().skips)[0].job_id == int(job.id)
    run_enqueued()
    fire(at(4))
    assert queued_slots() == [at(4)]


def test_overlap_counts_jobs_that_wait_for_a_retry_or_a_concurrency_slot():
    schedule("retried", support.failing, cron=HOURLY, overlap="skip")
    fire(at(1))
    run_enqueued(raise_failures=False)
    support.limited_block.enqueue("key")
    schedule("blocked", support.limited_block, cron=HOURLY, args=["key"], overlap="skip")
    assert len(fire(at(1)).results) == 1
    assert fire(at(2)).results == []
    assert skips("retried") == skips("blocked") == [("overlap", at(2), at(2), 1)]


def test_only_the_newest_skips_are_kept():
    schedule("one", plain, cron=HOURLY)
    for hour in range(2, 24, 2):
        fire(at(hour))
    assert [first for _, first, _, _ in skips()] == [at(hour) for hour in range(21, 0, -2)][:MAX_RECORDS]


def test_queue_and_priority_apply_to_each_schedule_of_a_task():
    schedule("urgent", plain.using(queue_name="reports", priority=7), cron=HOURLY)
    schedule("normal", plain, cron=HOURLY)
    fire(at(1))
    assert {(job.task.queue_name, job.task.priority) for job in enqueued()} == {("reports", 7), ("default", 0)}


@pytest.mark.parametrize(
    ("task", "reason"),
    [
        (support.unique_reject, "not_unique"),
        (support.unique_discard, "not_unique"),
        (support.unique_log, "not_unique"),
        (support.limited_discard, "concurrency_limit"),
        (support.limited_raise, "concurrency_limit"),
    ],
    ids=lambda value: getattr(value, "name", value),
)
def test_refused_job_is_a_skipped_slot(task, reason):
    holder = task.enqueue("taken")
    schedule("one", task, cron=HOURLY, args=["taken"])
    schedule("free", task, cron=HOURLY, args=["free"])
    assert [job.args for job in fire(at(1)).results] == [["free"]]
    assert skips() == [(reason, at(1), at(1), 1)]
    assert read_skips(row().skips)[0].job_id == (int(holder.id) if reason == "not_unique" else None)
    assert (row().next_slot, row().last_job_id, row().error) == (at(2), None, "")


def test_two_schedules_with_one_uniqueness_key_enqueue_one_job():
    for name in ("one", "two"):
        schedule(name, support.unique_reject, cron=HOURLY, args=["key"])
    assert len(fire(at(1)).results) == 1
    assert skips("one") + skips("two") == [("not_unique", at(1), at(1), 1)]


@pytest.mark.parametrize(("limit", "value"), [("MAX_SCHEDULES", 1), ("MAX_JOBS", 1), ("MAX_PLANNING_SECONDS", 0)])
def test_schedules_beyond_a_limit_are_left_for_the_next_transaction(monkeypatch, limit, value):
    monkeypatch.setattr(firing, limit, value)
    for name in ("one", "two"):
        schedule(name, plain, cron=HOURLY)
    assert [len(fire(at(1)).results) for _ in range(3)] == [1, 1, 0]


def test_firing_works_without_time_zone_support(settings):
    settings.USE_TZ, settings.TIME_ZONE = False, "Asia/Tokyo"
    assert schedule("one", plain, cron="0 10 * * *").next_slot == at(1)
    fire(at(1))
    assert run_enqueued()[0].return_value == "2127-01-01T10:00:00+09:00"
    assert store.find(["one"])["one"].next_slot == at(1) + timedelta(days=1)
    assert Firer("").next_due()[1] == at(1) + timedelta(days=1)


@task
def in_threads():
    slots = []
    thread = Thread(target=lambda: slots.append(current_slot()))
    thread.start()
    thread.join()
    with ThreadPoolExecutor(1) as pool:
        return [*slots, pool.submit(current_slot).result()]


class TestCurrentSlot:
    @pytest.mark.parametrize("task", [plain, support.asynchronous, support.transactional], ids=lambda task: task.name)
    def test_the_slot_has_the_offset_of_the_schedule(self, task):
        schedule("one", task, cron=HOURLY, timezone="Europe/Berlin")
        fire(at(1, 20))
        assert run_enqueued()[0].return_value == "2127-01-01T02:00:00+01:00"
        assert current_slot() is None

    @pytest.mark.ci
    @pytest.mark.django_db(transaction=True)
    def test_the_slot_is_known_in_threads_that_the_task_starts(self):
        schedule("one", in_threads, cron=HOURLY)
        (job,) = fire(at(1)).results
        run_burst()
        job.refresh()
        assert job.return_value == [at(1)] * 2

    def test_the_slot_survives_retries_and_a_redrive(self):
        schedule("one", support.failing, cron=HOURLY)
        (job,) = fire(at(1)).results
        run_enqueued(include_delayed=True, raise_failures=False)
        lifecycle.redrive([int(job.id)])
        run_enqueued(raise_failures=False)
        job.refresh()
        assert len(job.errors) == 3
        assert all(at(1).isoformat() in error.traceback for error in job.errors)

    def test_the_slot_survives_waiting_for_a_concurrency_slot(self):
        schedule("one", support.limited_block, cron=HOURLY, args=["key"], missed="all")
        fire(at(2))
        assert [job.return_value for job in run_enqueued()] == [at(1).isoformat(), at(2).isoformat()]

    def test_the_slot_is_kept_beside_tracing_headers(self):
        schedule("one", plain, cron=HOURLY)
        fire(at(1))
        traced = Document(trace={"traceparent": "00-1-2-01"}).around(Message.objects.get().payload)
        assert headers_in(traced)
        Message.objects.update(payload=traced)
        assert run_enqueued()[0].return_value == at(1).isoformat()

    def test_the_slot_is_the_current_time_in_a_manual_run(self):
        schedule("one", plain, cron=HOURLY)
        run_schedule("one")
        assert run_enqueued()[0].return_value == at(0, 30).isoformat()

    def test_the_slot_is_none_in_other_jobs(self):
        schedule("one", support.enqueues_another, cron=HOURLY)
        fire(at(1))
        plain.enqueue({"slot": at(1).isoformat()})
        assert [job.return_value for job in run_enqueued()] == [None, None, None]


class TestBrokenSchedule:
    @pytest.mark.parametrize("error", support.KEY_ERRORS)
    def test_failing_key_function_stops_no_other_schedule_and_loses_no_slot(self, monkeypatch, error):
        for name in ("one", "good"):
            schedule(name, support.fragile, cron=HOURLY, args=[name])
        monkeypatch.setitem(support.failing_keys, "one", support.KEY_ERRORS[error])
        assert [job.args for job in fire(at(1)).results] == [["good"]]
        assert row().error
        assert fire(at(1, 0, 5)).schedules == 0
        monkeypatch.delitem(support.failing_keys, "one")
        fire(at(1, 1))
        assert queued_slots() == [at(1), at(1)]
        assert (row().error, row().error_at) == ("", None)

    @pytest.mark.parametrize(
        "damage",
        [
            {"task": "tests.schedules.support.missing"},
            {"cron": "never"},
            {"cron": None, "every": timedelta(0)},
            {"timezone": "Mars/Olympus"},
            {"payload": "{"},
            {"payload": '{"args":[1,2,3],"kwargs":{}}'},
            {"backend": "removed"},
            {"priority": 1000},
        ],
        ids=str,
    )
    def test_bad_row_stops_no_other_schedule_and_loses_no_slot(self, damage):
        for name in ("one", "good"):
            schedule(name, plain, cron=HOURLY, args=[name])
        Schedule.objects.filter(name="one").update(**damage)
        firer = Firer("")
        for hour in (1, 2):
            assert [job.args for job in firer.fire(at(hour)).results] == [["good"]]
            assert firer.fire(at(hour)).schedules == 0
        assert row().error
        assert row().next_slot == at(1)

    def test_receiver_that_loses_another_database_stops_no_other_schedule(self):
        def receiver(task_result, **kwargs):
            if task_result.args == ["one"]:
                raise OperationalError("connection failed")

        for name in ("one", "good"):
            schedule(name, plain, cron=HOURLY, args=[name])
        task_enqueued.connect(receiver)
        try:
            assert [job.args for job in fire(at(1)).results] == [["good"]]
        finally:
            task_enqueued.disconnect(receiver)
        assert queued_slots() == [at(1)]
        assert "OperationalError" in row().error

    def test_receiver_that_violates_a_deferred_constraint_stops_no_other_schedule(self):
        def receiver(task_result, **kwargs):
            if task_result.args == ["one"]:
                Permission.objects.create(codename="orphan", content_type_id=-1)

        for name in ("one", "good"):
            schedule(name, plain, cron=HOURLY, args=[name])
        task_enqueued.connect(receiver)
        try:
            assert [job.args for job in fire(at(1)).results] == [["good"]]
        finally:
            task_enqueued.disconnect(receiver)
        assert "IntegrityError" in row().error

    def test_worker_that_has_the_task_fires_what_another_could_not_import(self, monkeypatch):
        schedule("one", other, cron=HOURLY)
        old_worker = Firer("")
        with monkeypatch.context() as patch:
            patch.delattr(support, "other")
            assert old_worker.fire(at(1)).results == []
        assert old_worker.next_due()[1] is None
        assert len(fire(at(1)).results) == 1
        assert row().error == ""

    def test_backend_that_cannot_join_the_transaction_is_an_error(self):
        schedule("one", plain, cron=HOURLY)
        immediate = BaseTaskBackend.__module__.replace(".base", ".immediate.ImmediateBackend")
        with override_settings(TASKS={"default": {"BACKEND": immediate}}):
            assert fire(at(1)).results == []
        assert "InvalidSchedule" in row().error

    def test_error_is_logged_once_and_without_sensitive_arguments(self, caplog):
        secret = "s3cr3t" + "-token"
        schedule("one", support.fragile, cron=HOURLY, args=["key", secret])
        with caplog.at_level(logging.DEBUG):
            fire(at(1))
            fire(at(1, 1))
        assert [record.levelno for record in caplog.records].count(logging.ERROR) == 1
        assert "Bad token" in row().error
        assert secret not in row().error + caplog.text + repr(store.find(["one"]))
