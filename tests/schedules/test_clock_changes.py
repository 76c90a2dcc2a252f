"""A stored schedule fires through the nights on which the clocks change, and its jobs run."""

from datetime import UTC, datetime, timedelta

import pytest

from django_pgbus import schedule
from django_pgbus.testing import run_enqueued
from tests.schedules.support import fire, plain, skips

pytestmark = pytest.mark.django_db

# In Berlin, 02:00 to 03:00 is skipped on 30 March 2127, and repeated on 26 October. Both changes are at 01:00 UTC.
SPRING = datetime(2127, 3, 30, tzinfo=UTC)
AUTUMN = datetime(2127, 10, 26, tzinfo=UTC)


@pytest.mark.parametrize("missed", ["latest", "all"])
@pytest.mark.parametrize(
    ("cron", "night", "watched_hours", "hours_from_midnight_utc"),
    [
        ("30 2 * * *", SPRING, 26, [-22.5, 1, 24.5]),
        ("30 2 * * *", AUTUMN, 26, [-23.5, 0.5, 25.5]),
        ("30 * * * *", SPRING, 2, [-1.5, -0.5, 0.5, 1.5]),
        ("30 * * * *", AUTUMN, 2, [-1.5, -0.5, 0.5, 1.5]),
    ],
)
def test_each_slot_runs_once(clock, cron, night, watched_hours, hours_from_midnight_utc, missed):
    clock.now = night - timedelta(hours=watched_hours)
    schedule("one", plain, cron=cron, timezone="Europe/Berlin", missed=missed)

    for half_hours in range(1, 4 * watched_hours + 1):
        fire(clock.now + timedelta(minutes=30 * half_hours))

    slots = [datetime.fromisoformat(job.return_value) for job in run_enqueued()]
    assert slots == [night + timedelta(hours=hours) for hours in hours_from_midnight_utc]
    assert skips() == []
