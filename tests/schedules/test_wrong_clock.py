"""A schedule recovers from a clock that was ahead or behind, and fires no slot twice."""

from __future__ import annotations

import random
from datetime import timedelta

import pytest
from django.utils import timezone

from django_pgbus import pause_schedule, resume_schedule, run_schedule, schedule
from django_pgbus.models import Schedule, ScheduleVersion
from django_pgbus.runtime.plugins.findings import Grade
from django_pgbus.schedules import doctor, history, store
from django_pgbus.schedules.clock import rewind
from django_pgbus.schedules.loop import Scheduler
from tests.schedules import support
from tests.schedules.rows import no_schedules_in_code
from tests.schedules.support import HOURLY, at, fire, plain, queued_slots, row  # noqa: F401
from tests.support.factories import ScheduleVersionFactory
from tests.support.running import a_plan

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("clock")]

HOUR, YEAR = timedelta(hours=1), timedelta(days=365)
TIMINGS = pytest.mark.parametrize("timing", [{"cron": HOURLY}, {"every": 3600}], ids=["cron", "interval"])


def work(*times):
    for now in times:
        rewind(now)
        fire(now)


@TIMINGS
def test_a_schedule_recovers_from_a_clock_that_was_ahead(timing):
    schedule("one", plain, timezone="UTC", **timing)
    work(at(1), at(5))
    work(at(1) - timedelta(seconds=1), at(1), at(1, 30), *map(at, range(2, 7)))
    assert queued_slots() == [at(1), at(5), at(2), at(3), at(4), at(6)]


@TIMINGS
@pytest.mark.parametrize("missed", ["latest", "all"])
def test_a_schedule_recovers_from_a_clock_that_was_behind(timing, missed):
    schedule("one", plain, timezone="UTC", missed=missed, **timing)
    work(at(1), at(2), at(0, 59), at(1), at(2), at(2, 10) - YEAR, at(2, 20), at(3))
    assert queued_slots() == [at(1), at(2), at(3)]


def test_a_schedule_created_while_the_clock_was_ahead_recovers(clock):
    clock.now += YEAR
    schedule("one", plain, cron=HOURLY, timezone="UTC")
    run_schedule("one")
    work(at(0, 30), at(1))
    assert queued_slots()[1:] == [at(1)]


def test_resuming_or_editing_after_a_step_back_repeats_no_slot():
    schedule("one", plain, cron=HOURLY, timezone="UTC")
    work(at(1))
    pause_schedule("one")
    resume_schedule("one")
    work(at(1))
    schedule("one", plain, every=3600)
    work(at(1), at(2))
    assert queued_slots() == [at(1), at(2)]


def test_a_retry_set_while_the_clock_was_ahead_recovers(monkeypatch):
    schedule("one", support.fragile, cron=HOURLY, timezone="UTC", args=["key"])
    with monkeypatch.context() as patch:
        patch.setitem(support.failing_keys, "key", ValueError())
        work(at(1) + YEAR)
    work(at(1, 5))
    assert queued_slots() == [at(1)]


def test_other_time_zone_data_does_not_repeat_a_slot():
    schedule("one", plain, cron="0 1 * * *", timezone="UTC")
    work(at(1))
    Schedule.objects.update(timezone="Etc/GMT+1")
    work(at(1, 30), at(2))
    assert queued_slots() == [at(1)]


def test_a_schedule_recovers_from_many_outages_while_the_clock_was_ahead(monkeypatch):
    monkeypatch.setattr(history, "MAX_PERIODS", 4)
    schedule("one", plain, every=3600)
    work(at(1), *(at(hour) + YEAR for hour in range(0, 20, 2)), at(1, 30), at(2))
    assert queued_slots()[-1] == at(2)


def test_no_slot_repeats_under_a_clock_that_jumps_at_random(monkeypatch):
    monkeypatch.setattr(history, "MAX_PERIODS", 4)
    chance = random.Random(1)
    schedule("one", plain, every=3600, missed="all", max_missed=2)
    work(*(at(0) + chance.randrange(200) * HOUR for _ in range(60)))
    slots = queued_slots()
    assert len(slots) == len(set(slots)) > 8
    assert len(store.find(["one"])["one"].history.periods) <= 4


def test_the_doctor_reports_a_wrong_clock_until_a_worker_has_recovered():
    def warnings():
        with no_schedules_in_code():
            return [finding.where for finding in doctor.check() if finding.grade == Grade.WARN]

    schedule("one", plain, every=86400)
    ScheduleVersionFactory(fingerprint="stopped", expires_at=timezone.now() + YEAR)
    assert warnings() == ["one"]
    scheduler = Scheduler(a_plan(), [])
    scheduler.connected()
    scheduler.work()
    assert warnings() == []
    assert ScheduleVersion.objects.get().expires_at < timezone.now() + HOUR
