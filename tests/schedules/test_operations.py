"""schedule(), unschedule(), pause, resume and run now."""

from __future__ import annotations

from datetime import timedelta

import pytest
from asgiref.sync import async_to_sync
from django.db import transaction

import django_pgbus as pgbus
from django_pgbus import (
    InvalidPayload,
    InvalidSchedule,
    JobNotUnique,
    ScheduleDoesNotExist,
    pause_schedule,
    resume_schedule,
    run_schedule,
    schedule,
    unschedule,
)
from django_pgbus.models import Schedule
from tests.schedules.support import at, fire, other, plain, queued_slots, row, skips, unique_reject

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("clock")]

HOUR = 3600


@pytest.mark.parametrize(
    ("options", "field"),
    [
        *(({"name": name}, "name") for name in ("", " ", "x" * 201, "a\x00", "a\nb", "\ud800", 7, None)),
        ({"task": plain.func}, "task"),
        ({"task": plain.module_path}, "task"),
        ({"task": plain.using(run_after=timedelta(hours=1))}, "task"),
        ({"every": None}, "cron"),
        ({"cron": "@daily"}, "cron"),
        ({"every": 0}, "every"),
        ({"timezone": "CEST"}, "timezone"),
        ({"args": "text"}, "args"),
        ({"kwargs": [1]}, "kwargs"),
        ({"missed": "first"}, "missed"),
        ({"overlap": ["skip"]}, "overlap"),
        *(({"max_missed": number}, "max_missed") for number in (0, 1001, True, 1.0)),
    ],
    ids=lambda value: ascii(value)[:30],
)
def test_invalid_input_is_refused_before_any_sql(django_assert_num_queries, options, field):
    with django_assert_num_queries(0), pytest.raises(InvalidSchedule) as caught:
        schedule(**{"name": "one", "task": plain, "every": HOUR, **options})
    assert caught.value.field == field


@pytest.mark.parametrize("options", [{"args": [object()]}, {"args": [1, 2]}, {"kwargs": {"unknown": 1}}])
def test_invalid_arguments_are_refused_before_any_sql(django_assert_num_queries, options):
    with django_assert_num_queries(0), pytest.raises(InvalidPayload):
        schedule("one", plain, every=HOUR, **options)


@pytest.mark.parametrize("operation", [pause_schedule, resume_schedule])
@pytest.mark.parametrize("by", [None, "a\x00", "x" * 1001], ids=["None", "NUL", "too long"])
def test_invalid_actor_is_refused_before_any_sql(django_assert_num_queries, operation, by):
    with django_assert_num_queries(0), pytest.raises(InvalidSchedule):
        operation("one", by=by)


@pytest.mark.parametrize("operation", [pause_schedule, resume_schedule, run_schedule])
def test_an_unknown_schedule_is_an_error(operation):
    with pytest.raises(ScheduleDoesNotExist):
        operation("one")


def test_create_repeat_and_delete(django_assert_num_queries):
    name = 'Zoë\'s %s "report"'
    created = schedule(name, plain, every=HOUR, args=["%s"])
    assert (created.created, created.paused, created.next_slot) == (True, False, at(1))
    with django_assert_num_queries(1):
        assert not schedule(name, plain, every=HOUR, args=["%s"]).created
    assert [unschedule(name), unschedule(name)] == [True, False]
    assert fire(at(1)).results == []


def test_new_task_and_arguments_keep_a_due_slot(clock):
    schedule("one", plain, every=HOUR)
    clock.now = at(1, 10)
    schedule("one", other, every=HOUR, args=[2])
    assert [(job.task.name, job.args) for job in fire(clock.now).results] == [("other", [2])]


def test_new_timing_counts_from_now(clock):
    schedule("one", plain, every=HOUR)
    clock.now = at(4, 20)
    assert schedule("one", plain, every=HOUR / 2).next_slot == at(4, 30)
    assert fire(clock.now).results == []


def test_rollback_undoes_every_operation():
    schedule("one", plain, every=HOUR)
    before = list(Schedule.objects.values())
    with transaction.atomic():
        schedule("two", plain, every=HOUR)
        pause_schedule("one")
        run_schedule("one")
        unschedule("one")
        transaction.set_rollback(True)
    assert list(Schedule.objects.values()) == before
    assert queued_slots() == []


def test_slots_during_a_pause_are_not_run(clock):
    schedule("one", plain, every=HOUR, missed="all")
    assert [pause_schedule("one", by="ops"), pause_schedule("one")] == [True, False]
    assert schedule("one", plain, every=HOUR, missed="all", args=[1]).paused
    assert row().paused_by == "ops"
    clock.now = at(4, 20)
    assert fire(clock.now).results == []
    assert [resume_schedule("one"), resume_schedule("one")] == [True, False]
    assert fire(clock.now).results == []
    assert (row().next_slot, skips()) == (at(5), [])


def test_run_now_ignores_pause_and_overlap_and_keeps_the_next_slot():
    schedule("one", plain, every=HOUR, overlap="skip")
    pause_schedule("one")
    run_schedule("one")
    job = run_schedule("one")
    assert queued_slots() == [at(0, 30), at(0, 30)]
    assert (row().last_job_id, row().next_slot) == (int(job.id), at(1))


def test_run_now_raises_if_the_job_is_refused():
    schedule("one", unique_reject, every=HOUR, args=["key"])
    job = run_schedule("one")
    with pytest.raises(JobNotUnique):
        run_schedule("one")
    assert row().last_job_id == int(job.id)


def test_the_async_functions_work_like_the_sync_ones():
    async def use_all():
        return [
            (await pgbus.aschedule("one", plain, every=HOUR, args=[1])).created,
            await pgbus.apause_schedule("one", by="ops"),
            await pgbus.aresume_schedule("one"),
            (await pgbus.arun_schedule("one")).args,
            await pgbus.aunschedule("one"),
        ]

    assert async_to_sync(use_all)() == [True, True, True, [1], True]
