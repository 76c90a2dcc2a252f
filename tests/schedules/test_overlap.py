"""overlap="skip" waits for every unfinished job of the schedule."""

from __future__ import annotations

import pytest

from django_pgbus import cancel, run_schedule, schedule, task, unschedule, workflows
from django_pgbus.models import Delayed, Message, Schedule, ScheduleJob
from django_pgbus.schedules import jobs, sweeps
from django_pgbus.schedules.missed import read_skips
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import run_enqueued
from tests.schedules.support import HOURLY, at, fire, other, plain, row

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("clock")]


@task(max_attempts=1)
def dies():
    raise ValueError


@task
def starts_a_chain():
    workflows.chain(plain, other.using(run_after=at(23))).enqueue()


@task
def starts_children():
    workflows.gather("children", [plain.using(run_after=at(23))])


@task
def enqueues_a_later_job():
    plain.using(run_after=at(23)).enqueue()


def hourly(task=plain, name="one", **options):
    schedule(name, task, cron=HOURLY, timezone="UTC", **{"overlap": "skip", **options})


def fired(hour):
    return [int(result.id) for result in fire(at(hour)).results]


def finish(*ids):
    Message.objects.filter(id__in=ids).delete()


@pytest.mark.parametrize("left", [0, 1, 2])
@pytest.mark.parametrize("tracked", [True, False], ids=["tracked", "untracked"])
def test_run_now_hides_no_job(left, tracked):
    hourly()
    ids = [*fired(1), int(run_schedule("one").id), int(run_schedule("one").id)]
    if not tracked:
        ScheduleJob.objects.all().delete()
    finish(*(set(ids) - {ids[left]}))
    assert fired(2) == []
    assert read_skips(row().skips)[0].job_id == ids[left]
    finish(ids[left])
    assert len(fired(3)) == 1


def test_run_now_keeps_an_untracked_job():
    hourly()
    fired(1)
    ScheduleJob.objects.all().delete()
    finish(run_schedule("one").id)
    assert fired(2) == []


def test_catch_up_jobs_from_before_the_option_was_set_count():
    hourly(overlap="allow", missed="all", args=["ü"])
    first, *rest = fired(3)
    assert not ScheduleJob.objects.exists()
    hourly(args=["ü"])
    finish(*rest)
    assert fired(4) == []
    finish(first)
    assert len(fired(5)) == 1


def test_jobs_of_other_schedules_and_callers_do_not_count():
    plain.enqueue(1)
    hourly(name="other", overlap="allow", args=[11])
    fired(1)
    Schedule.objects.all().delete()
    hourly(overlap="allow", args=[1])
    finish(*fired(1))
    hourly(args=[1])
    assert len(fired(2)) == 1


def test_a_dead_letter_counts_once_it_is_redriven(monkeypatch):
    monkeypatch.setattr(jobs, "MAX_FAILED", 2)
    hourly(dies)
    ids = []
    for hour in range(1, 6):
        ids += fired(hour)
        run_enqueued(raise_failures=False)
    assert sorted(ScheduleJob.objects.values_list("job_id", flat=True)) == ids[2:]
    lifecycle.redrive([ids[2]])
    assert fired(6) == []


def test_the_last_link_of_a_chain_counts():
    hourly(starts_a_chain)
    fired(1)
    assert len(run_enqueued()) == 2
    assert fired(2) == []
    run_enqueued(include_delayed=True)
    assert len(fired(3)) == 1


def test_a_child_that_outlives_its_workflow_counts():
    hourly(starts_children)
    (parent,) = fire(at(1)).results
    run_enqueued()
    assert Delayed.objects.filter(id=parent.id).delete()[0] == 1
    assert fired(2) == []
    cancel(plain.get_result(str(Delayed.objects.get().id)))
    assert len(fired(3)) == 1


def test_a_plain_job_that_the_job_enqueues_does_not_count():
    hourly(enqueues_a_later_job)
    fired(1)
    run_enqueued()
    assert len(fired(2)) == 1


def test_rows_do_not_pile_up():
    for name in ("one", "deleted"):
        hourly(name=name)
    for hour in range(1, 6):
        finish(*fired(hour))
    unschedule("deleted")
    assert sweeps.purge_jobs() == ScheduleJob.objects.count() == 2
