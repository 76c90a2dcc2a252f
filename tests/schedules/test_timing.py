"""Which slots a timing yields, and which of them are due. No database."""

from __future__ import annotations

import random
from datetime import UTC, datetime, timedelta, timezone
from itertools import takewhile
from zoneinfo import ZoneInfo

import pytest

from django_pgbus import InvalidSchedule
from django_pgbus.schedules import missed
from django_pgbus.schedules.missed import SlotRange, due_slots
from django_pgbus.schedules.timing import parse_timing

BERLIN, NEW_YORK, LORD_HOWE = "Europe/Berlin", "America/New_York", "Australia/Lord_Howe"


def utc(text):
    return datetime.fromisoformat(f"2027-{text}").replace(tzinfo=UTC)


@pytest.mark.parametrize(
    ("zone", "cron", "local_start", "expected"),
    [
        (BERLIN, "0 9 * * *", "03-27 00:00", "03-27 08:00, 03-28 07:00"),
        (BERLIN, "30 2 * * *", "03-27 00:00", "03-27 01:30, 03-28 01:00, 03-29 00:30"),
        (BERLIN, "30 2 * * *", "10-30 00:00", "10-30 00:30, 10-31 00:30, 11-01 01:30"),
        (BERLIN, "*/30 * * * *", "10-31 01:45", "10-31 00:00, 10-31 00:30, 10-31 01:00, 10-31 01:30, 10-31 02:00"),
        (BERLIN, "0,30 2 * * *", "03-28 00:00", "03-28 01:00, 03-29 00:00"),
        (BERLIN, "*/30 2 * * *", "03-28 00:00", "03-29 00:00"),
        (NEW_YORK, "30 2 * * *", "03-13 00:00", "03-13 07:30, 03-14 07:00, 03-15 06:30"),
        (NEW_YORK, "30 1 * * *", "11-06 00:00", "11-06 05:30, 11-07 05:30, 11-08 06:30"),
        (NEW_YORK, "0 * * * *", "11-07 00:30", "11-07 05:00, 11-07 06:00, 11-07 07:00"),
        (LORD_HOWE, "15 2 * * *", "10-02 00:00", "10-01 15:45, 10-02 15:30, 10-03 15:15"),
        (LORD_HOWE, "45 1 * * *", "04-03 00:00", "04-02 14:45, 04-03 14:45, 04-04 15:15"),
        (LORD_HOWE, "0 * * * *", "04-04 00:30", "04-03 14:00, 04-03 15:30, 04-03 16:30"),
        ("America/Santiago", "0 0 * * *", "09-03 12:00", "09-04 04:00, 09-05 04:00, 09-06 03:00"),
        ("UTC", "0 0 13 * 5", "01-01 01:00", "01-08, 01-13, 01-15"),
        ("UTC", "0 0 */2 * 5", "01-01 01:00", "01-15, 01-29"),
    ],
)
def test_slots_around_clock_changes(zone, cron, local_start, expected):
    timing = parse_timing(cron, timezone=zone)
    start = utc(local_start).replace(tzinfo=ZoneInfo(zone))
    slots = [utc(text) for text in expected.split(", ")]
    assert timing.upcoming(start, len(slots)) == slots
    # A worker computes each slot anew, shortly after the previous one.
    assert [timing.next_slot(slot + timedelta(milliseconds=5)) for slot in slots[:-1]] == slots[1:]


def test_next_slot_in_the_repeated_hour_is_not_in_the_past():
    assert parse_timing("30 2 * * *", timezone=BERLIN).next_slot(utc("10-31 01:10")) == utc("11-01 01:30")


def test_intervals_count_from_the_epoch_and_ignore_clock_changes():
    timing = parse_timing(every=timedelta(hours=1), timezone=BERLIN)
    assert timing.upcoming(utc("10-31 00:00"), 2) == [utc("10-31 01:00"), utc("10-31 02:00")]
    assert parse_timing(every=1.5).next_slot(utc("01-01 00:00:02")) == utc("01-01 00:00:03")


@pytest.mark.parametrize(
    ("alias", "expected"),
    [
        ("@hourly", "02-02 11:00"),
        ("@daily", "02-03"),
        (" @MIDNIGHT ", "02-03"),
        ("@weekly", "02-07"),
        ("@monthly", "03-01"),
    ],
)
def test_aliases_expand_to_cron_expressions(alias, expected):
    assert parse_timing(alias, timezone=UTC).next_slot(utc("02-02 10:30")) == utc(expected)


def test_yearly_aliases_expand_to_cron_expressions():
    assert parse_timing("@yearly") == parse_timing("@annually") == parse_timing("0  0 1 1\t*")


def test_zone_defaults_to_the_setting(settings):
    settings.TIME_ZONE = NEW_YORK
    assert parse_timing("@daily") == parse_timing("@daily", timezone=ZoneInfo(NEW_YORK))


@pytest.mark.parametrize(
    "cron",
    [
        *("*/90 * * * *", "0 */25 * * *", "0 0 30 2 *", "0 0 31 4,6 *", "60 * * * *", "*/0 * * * *", "5-1 * * * *"),
        *("", "* * * *", "* * * * * *", "@reboot", "\N{ARABIC-INDIC DIGIT FIVE} * * * *", "0\x00 * * * *"),
        *("1," * 300 + "1 * * * *", 5, b"* * * * *"),
    ],
    ids=lambda cron: ascii(cron)[:30],
)
def test_invalid_expressions_are_refused(cron):
    with pytest.raises(InvalidSchedule) as caught:
        parse_timing(cron)
    assert caught.value.field == "cron"


def test_random_expressions_are_refused_or_have_a_next_slot():
    chance = random.Random(1)
    parts = [*"**********0125,-/#LW?", "31", "MON", "FEB"]
    accepted = 0
    for _ in range(1500):
        fields = ["*"] * 5
        fields[chance.randrange(5)] = "".join(chance.choices(parts, k=chance.randint(1, 4)))
        try:
            timing = parse_timing(" ".join(fields), timezone=BERLIN)
        except InvalidSchedule:
            continue
        accepted += 1
        assert timing.next_slot(utc("01-01")) > utc("01-01")
    assert accepted > 50


@pytest.mark.parametrize(
    ("written", "days"),
    [
        ("SAT-SUN", {6, 7}),
        ("mon-sun", {1, 2, 3, 4, 5, 6, 7}),
        ("6-0,TUE", {2, 6, 7}),
        ("WED-SUN/2", {3, 5, 7}),
        ("SUN-SUN", {7}),
        ("SUN-MON", {1, 7}),
    ],
)
def test_a_weekday_range_can_end_on_sunday(written, days):
    timing = parse_timing(f"0 9 * * {written}", timezone="UTC")
    assert {slot.isoweekday() for slot in timing.upcoming(utc("01-01"), 7)} == days


@pytest.mark.parametrize(("weekday", "days"), [("+5", {5}), ("+FRI", {5}), ("+SAT-SUN", {6, 7})])
def test_a_plus_sign_requires_both_the_day_and_the_weekday(weekday, days):
    slots = parse_timing(f"0 0 13 * {weekday}", timezone="UTC").upcoming(utc("01-01"), 10)
    assert {(slot.day, slot.isoweekday()) for slot in slots} == {(13, day) for day in days}


@pytest.mark.parametrize("cron", ["0 0 +13 * 5", "0 0 13 * +", "0 0 13 * ++5", "0 0 13 * 1,+5", "0 0 1 * +5#3"])
def test_a_plus_sign_that_is_misplaced_or_matches_no_date_is_refused(cron):
    with pytest.raises(InvalidSchedule):
        parse_timing(cron)


@pytest.mark.parametrize("cron", ["0 6-0 * * *", "0 0 * * FRI-MON", "* 2 * 3 0L"])
def test_descending_ranges_and_times_that_never_exist_are_refused(cron):
    with pytest.raises(InvalidSchedule):
        parse_timing(cron, timezone=BERLIN)


@pytest.mark.parametrize(
    ("one", "other", "same"),
    [
        (("0 8 * * SAT-SUN", None, "UTC"), ("0 8 * * 0,6", None, "Etc/UTC"), True),
        (("0 0-23 * * *", None, BERLIN), ("@hourly", None, "Europe/Paris"), True),
        (("*/5 * * * *", None, BERLIN), (None, 300, "UTC"), True),
        (("@daily", None, BERLIN), (None, 86400, None), False),
        (("0 8 * * *", None, "Europe/London"), ("0 8 * * *", None, "UTC"), False),
        (("* * * * *", None, "UTC"), ("* * 1-30 * *", None, "UTC"), False),
        (("0 0 28 2 *", None, "UTC"), ("0 0 L 2 *", None, "UTC"), False),
    ],
)
def test_timings_are_compared_by_their_slots(one, other, same):
    assert parse_timing(*one).means_the_same(parse_timing(*other)) is same


@pytest.mark.parametrize("every", [0, 0.99, -5, True, "5", float("nan"), float("inf"), 10**400, timedelta(days=4000)])
def test_invalid_intervals_are_refused(every):
    with pytest.raises(InvalidSchedule) as caught:
        parse_timing(every=every)
    assert caught.value.field == "every"


@pytest.mark.parametrize("zone", ["", "Europe", "Mars/Olympus", "../UTC", "a\x00", 1, timezone(timedelta(hours=1))])
def test_invalid_zones_are_refused(zone):
    with pytest.raises(InvalidSchedule) as caught:
        parse_timing("@daily", timezone=zone)
    assert caught.value.field == "timezone"


@pytest.mark.parametrize("max_counted", [8, 2000])
def test_due_slots_agree_with_a_list_of_all_slots(monkeypatch, max_counted):
    monkeypatch.setattr(missed, "MAX_COUNTED_SLOTS", max_counted)
    chance = random.Random(2)
    changes = [(BERLIN, "03-28"), (BERLIN, "10-31"), (NEW_YORK, "11-07"), (LORD_HOWE, "04-03 15:00")]
    timings = [("*/20 * * * *", None), ("30 2 * * *", None), ("0,45 1-3 * * *", None), (None, 1700.5)]
    for _ in range(200):
        zone, change = chance.choice(changes)
        timing = parse_timing(*chance.choice(timings), zone)
        first = timing.next_slot(utc(change) - timedelta(minutes=chance.randrange(2000)))
        now = first + timedelta(seconds=chance.choice([0, 60, 61, chance.randrange(200_000)]))
        policy, max_missed = chance.choice(["latest", "skip", "all"]), chance.randint(1, 6)
        slots = [first, *takewhile(now.__ge__, timing.slots_after(first))]
        on_time = [slot for slot in slots[-1:] if now - slot <= timedelta(seconds=60)]
        kept = {"latest": slots[-1:], "all": slots[-max_missed:], "skip": on_time}[policy]
        skipped = slots[: len(slots) - len(kept)]
        count = None if timing.cron and len(slots) > max_counted else len(skipped)

        due = due_slots.__wrapped__(timing, first, now, policy, max_missed)

        assert list(due.to_enqueue) == kept
        assert due.missed == (SlotRange(first=first, last=skipped[-1], count=count) if skipped else None)
        assert due.next_slot == timing.upcoming(first, len(slots))[-1]


@pytest.mark.parametrize(("cron", "every", "count"), [("* * * * *", None, None), (None, 60, 300 * 1440 - 1)])
def test_due_slots_are_correct_after_a_long_outage(cron, every, count):
    now = utc("01-01") + timedelta(days=300)
    minute = timedelta(minutes=1)
    due = due_slots(parse_timing(cron, every, "UTC"), utc("01-01"), now, "all", 2)
    assert due.to_enqueue == (now - minute, now)
    assert due.missed == SlotRange(first=utc("01-01"), last=now - 2 * minute, count=count)


def test_an_interval_refuses_a_zone_that_it_would_ignore():
    for hours, zone in ((24, BERLIN), (6, NEW_YORK), (168, "Europe/London"), (1, "Asia/Kolkata")):
        with pytest.raises(InvalidSchedule, match="midnight UTC"):
            parse_timing(every=timedelta(hours=hours), timezone=zone)
    for minutes, zone in ((1440, None), (1440, "UTC"), (60, BERLIN), (7, BERLIN)):
        assert parse_timing(every=minutes * 60, timezone=zone).every == timedelta(minutes=minutes)
