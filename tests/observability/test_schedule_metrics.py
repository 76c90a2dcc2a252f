"""The lateness and the counts of schedules."""

from datetime import timedelta

import pytest
from django.utils import timezone

from django_pgbus.schedules import stats
from tests.observability.reading import Scraped
from tests.support.factories import ScheduleFactory

pytestmark = pytest.mark.django_db

LATENESS = "pgbus_schedule_lateness_seconds"


def test_paused_removed_and_future_schedules_are_counted_but_not_late():
    ScheduleFactory(name="future")
    ScheduleFactory(name="paused", late=900, paused_at=timezone.now(), error="Error")
    ScheduleFactory(name="removed", late=900, paused_at=timezone.now(), removed_at=timezone.now(), declared_by=[])

    found = Scraped()
    assert found.value(LATENESS) == 0
    assert found.of("pgbus_schedule_count") == {("active",): 1, ("failing",): 0, ("paused",): 1, ("removed",): 1}


def test_lateness_is_that_of_the_oldest_slot_even_if_its_retry_is_postponed():
    ScheduleFactory(name="late", late=600)
    assert 600 <= Scraped().value(LATENESS) < 7200

    ScheduleFactory(name="failing", late=7200, error="Error", due_at=timezone.now() + timedelta(seconds=10))
    found = Scraped()
    assert found.value(LATENESS) >= 7200
    assert found.value("pgbus_schedule_count", "failing") == 1


def test_counts_are_lower_bounds_beyond_the_limit(monkeypatch):
    monkeypatch.setattr(stats, "MAX_ROWS", 1)
    for number in range(3):
        ScheduleFactory(name=f"s{number}", late=600 * number)

    found = Scraped()
    assert found.value("pgbus_schedule_count", "active") == 2
    assert found.value("pgbus_scrape_lower_bounds", "pgbus_schedule_count") == 4
    assert found.value(LATENESS) >= 1200
