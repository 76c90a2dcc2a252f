"""The slots of cron expressions in every time zone, compared with a clock that is read once a minute. No database."""

from __future__ import annotations

import random
from bisect import bisect_right
from datetime import UTC, datetime, timedelta
from itertools import pairwise, takewhile
from zoneinfo import ZoneInfo, available_timezones

import pytest

from django_pgbus.schedules.timing import parse_timing

MINUTE, HOUR, DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)
START, END = datetime(2027, 1, 1, tzinfo=UTC), datetime(2029, 1, 1, tzinfo=UTC)
# Each expression with the minutes, hours and ISO weekdays that it matches. None matches every value.
CRONS = {
    "*/15 3 * * *": ({0, 15, 30, 45}, {3}, None),
    "*/20 0,2,23 * * *": ({0, 20, 40}, {0, 2, 23}, None),
    "0 * * * *": ({0}, None, None),
    "50 */2 * * *": ({50}, set(range(0, 24, 2)), None),
    "*/30 * * * SUN": ({0, 30}, None, {7}),
    "0 0 * * *": ({0}, {0}, None),
    "30 2 * * *": ({30}, {2}, None),
    "15,45 0-3,23 * * SAT-SUN": ({15, 45}, {0, 1, 2, 3, 23}, {6, 7}),
}
ODD_ZONES = [
    "Pacific/Chatham",  # changes at 02:45
    "Australia/Lord_Howe",  # by 30 minutes
    "Antarctica/Troll",  # by two hours
    "America/Santiago",  # back across midnight
    "America/Havana",  # repeats midnight
    "America/Nuuk",  # skips 23:00
    "Europe/Dublin",  # has a negative offset for daylight saving time
    "Africa/Casablanca",  # changes for Ramadan
]


def read_clock(zone, start, end):
    """Return (instant, local time, kind) by minute of the hour. The kind is "new", "repeated" or "skipped"."""
    readings = {minute: [] for minutes, _, _ in CRONS.values() for minute in minutes}
    latest, at = start.astimezone(zone).replace(tzinfo=None), start
    while (at := at + MINUTE) <= end:
        local = at.astimezone(zone).replace(tzinfo=None)
        kind = "new" if local > latest else "repeated"
        while latest < local:
            latest += MINUTE
            if latest < local and latest.minute in readings:
                readings[latest.minute].append((at, latest, "skipped"))
        if local.minute in readings:
            readings[local.minute].append((at, local, kind))
    return readings


def expected_slots(cron, readings):
    minutes, hours, weekdays = CRONS[cron]
    ignored = "skipped" if "*" in "".join(cron.split()[:2]) else "repeated"
    return sorted(
        {
            at
            for minute in minutes
            for at, local, kind in readings[minute]
            if kind != ignored
            and (not hours or local.hour in hours)
            and (not weekdays or local.isoweekday() in weekdays)
        }
    )


def clock_changes(name):
    """Return the first full quarter of an hour with each new UTC offset, and that offset."""
    zone = ZoneInfo(name)

    def changes(start, end, step):
        times = [start + number * step for number in range((end - start) // step + 1)]
        offsets = [(at, at.astimezone(zone).utcoffset()) for at in times]
        return [after for before, after in pairwise(offsets) if before[1] != after[1]]

    return tuple(change for day, _ in changes(START, END, DAY) for change in changes(day - DAY, day, 15 * MINUTE))


def check(name, start, end, searches):
    """Compare all slots from `start` to `end`, and the result of a new search from each of `searches`."""
    readings = read_clock(ZoneInfo(name), start, end)
    for cron in CRONS:
        timing, expected = parse_timing(cron, timezone=name), expected_slots(cron, readings)
        assert list(takewhile(end.__ge__, timing.slots_after(start))) == expected, (name, cron)
        for at in searches:
            if (index := bisect_right(expected, at)) < len(expected):
                assert timing.next_slot(at) == expected[index], (name, cron, at)


@pytest.mark.parametrize("name", [*ODD_ZONES, *random.Random(1).sample(sorted(available_timezones()), 4)])
def test_slots_are_correct_on_the_nights_of_clock_changes(name):
    chance = random.Random(name)
    for change, _ in clock_changes(name)[:2] or [(START, None)]:
        searches = [change + timedelta(seconds=chance.uniform(-3, 2) * 3600) for _ in range(20)]
        check(name, change - DAY, change + DAY, searches)


def test_slots_are_correct_on_a_day_that_a_zone_skipped():
    change = datetime(2011, 12, 30, 10, tzinfo=UTC)
    check("Pacific/Apia", change - DAY, change + DAY, [change - MINUTE, change])


@pytest.mark.release
@pytest.mark.timeout(1800)
def test_slots_are_correct_in_all_zones_for_two_years():
    # Zones with the same offsets and changes are checked once.
    names = sorted(available_timezones())
    kinds = {(START.astimezone(ZoneInfo(name)).utcoffset(), clock_changes(name)): name for name in names}
    assert len(kinds) > 40
    for (_, changes), name in kinds.items():
        check(name, START, END, [at + minutes * MINUTE for at, _ in changes for minutes in range(-180, 180, 5)])
