"""fire_schedules() at times that the test chooses."""

from datetime import UTC, date, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
import time_machine
from django.test import TestCase
from django.utils import timezone

from django_pgbus import current_slot, pause_schedule, recurring, resume_schedule, schedule, task
from django_pgbus.schedules import firing
from django_pgbus.testing import PgbusTestMixin, afire_schedules, fire_schedules, run_enqueued
from tests.schedules.rows import no_schedules_in_code
from tests.support.factories import ScheduleFactory

pytestmark = pytest.mark.django_db

SLOT = datetime(2020, 1, 6, 8, tzinfo=UTC)
DAY, MINUTE = timedelta(days=1), timedelta(minutes=1)
DAILY = {"cron": "0 8 * * *", "timezone": "UTC"}
BERLIN = ZoneInfo("Europe/Berlin")


@task
def report_slot(*args):
    return current_slot().isoformat()


@pytest.fixture(autouse=True)
def empty_registry():
    with no_schedules_in_code():
        yield


def fired_slots(at):
    """Fire, run the jobs, and return the slots that they saw."""
    fired, ran = fire_schedules(at=at), run_enqueued()
    assert [result.id for result in fired] == [result.id for result in ran]
    return [datetime.fromisoformat(result.return_value).astimezone(UTC) for result in ran]


@pytest.mark.parametrize("slot", [SLOT, SLOT.replace(year=2090)], ids=["past", "future"])
@pytest.mark.parametrize("timing", [DAILY, {"every": 3600}], ids=["cron", "interval"])
def test_a_slot_is_enqueued_once(slot, timing):
    recurring(**timing)(report_slot)
    assert fired_slots(slot) == [slot]
    assert fired_slots(slot) == fired_slots(slot - DAY) == []
    assert current_slot() is None


def test_counting_starts_at_the_first_time():
    schedule("daily", report_slot, **DAILY, missed="all")
    assert fired_slots(SLOT - MINUTE) == []
    assert fired_slots(SLOT + MINUTE) == [SLOT]


@pytest.mark.parametrize(("missed", "days"), [("latest", [2]), ("all", [1, 2]), ("skip", [])])
def test_later_calls_apply_the_missed_policy(missed, days):
    recurring(**DAILY, missed=missed)(report_slot)
    assert fired_slots(SLOT + MINUTE) == []
    assert fired_slots(SLOT + 2 * DAY + 5 * MINUTE) == [SLOT + number * DAY for number in days]


def test_a_naive_time_is_in_the_current_zone_even_when_the_clocks_change():
    recurring("30 2 * * *", timezone=BERLIN)(report_slot)
    with timezone.override(BERLIN):
        assert fired_slots(datetime.fromisoformat("2021-03-28 03:00")) == [datetime(2021, 3, 28, 1, tzinfo=UTC)]


def test_the_default_time_follows_a_frozen_clock():
    recurring(**DAILY)(report_slot)
    with time_machine.travel(SLOT, tick=False):
        assert fired_slots(None) == [SLOT]


def test_new_arguments_keep_the_count_and_a_new_timing_restarts_it():
    schedule("daily", report_slot, **DAILY)
    fire_schedules(at=SLOT - MINUTE)
    schedule("daily", report_slot, **DAILY, args=[1])
    assert fired_slots(SLOT + MINUTE) == [SLOT]
    schedule("daily", report_slot, cron="5 8 * * *", timezone="UTC")
    assert fired_slots(SLOT + 5 * MINUTE) == [SLOT + 5 * MINUTE]


def test_slots_during_a_pause_are_not_enqueued():
    schedule("daily", report_slot, **DAILY, missed="all")
    fire_schedules(at=SLOT - MINUTE)
    pause_schedule("daily")
    assert fired_slots(SLOT) == []
    resume_schedule("daily")
    assert fired_slots(SLOT + DAY) == [SLOT + DAY]
    pause_schedule("daily")
    resume_schedule("daily")
    assert fired_slots(SLOT + DAY) == []


@pytest.mark.parametrize(
    ("broken", "error"), [({"task": "tests.storage.jobs.gone"}, ImportError), ({"payload": "[]"}, ValueError)]
)
def test_a_broken_schedule_raises_each_time_after_the_others_have_fired(broken, error, monkeypatch):
    monkeypatch.setattr(firing, "MAX_SCHEDULES", 1)
    ScheduleFactory(name="broken", **broken)
    schedule("daily", report_slot, **DAILY)
    for _ in range(2):
        with pytest.raises(error):
            fire_schedules(at=SLOT)
    assert len(run_enqueued()) == 1


def test_a_date_is_refused():
    with pytest.raises(TypeError):
        fire_schedules(at=date(2020, 1, 6))


@pytest.mark.django_db(transaction=True)
def test_firing_works_outside_a_transaction(pgbus_fire_schedules):
    recurring(**DAILY)(report_slot)
    assert pgbus_fire_schedules(at=SLOT - MINUTE) == []
    assert fired_slots(SLOT + MINUTE) == [SLOT]


class TestSharedSchedule(PgbusTestMixin, TestCase):
    """Both tests use one row and one slot, so state that survived the rollback would fail the second."""

    @classmethod
    def setUpTestData(cls):
        schedule("daily", report_slot, **DAILY)

    def test_the_mixin_method_fires_schedules(self):
        assert len(self.fire_schedules(at=SLOT)) == 1

    async def test_the_async_function_fires_schedules(self):
        assert len(await afire_schedules(at=SLOT)) == 1
