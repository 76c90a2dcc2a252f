"""
Compute the slots (run times) of a cron expression or an interval. All times are aware, and results are in UTC.

A cron expression has a fixed time if neither its minute nor its hour starts with "*". When daylight saving time skips a
fixed time, its slot is the first minute after the gap, and when it repeats one, only the first counts. Other expressions
follow the clock: they have no slots in a skipped hour, and run in both passes through a repeated one.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache
from itertools import count, islice, takewhile
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from cronsim import CronSim, CronSimError
from django.conf import settings

from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.utils.durations import as_seconds
from django_pgbus.utils.reprs import short_repr

EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
DAY: Final = timedelta(days=1)
MIN_INTERVAL: Final = timedelta(seconds=1)
MAX_INTERVAL: Final = timedelta(days=3660)
MAX_CRON_CHARS: Final = 500
MAX_SEARCH: Final = timedelta(days=50 * 366)  # A fifth Monday in February can be 40 years away.
ALIASES: Final = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
# The valid values of each cron field, for error messages. The keys are the cronsim library's field names.
FIELD_VALUES: Final = {
    "minute": "0 to 59",
    "hour": "0 to 23",
    "day-of-month": "1 to 31 or L, and a day that the month has",
    "month": "1 to 12 or JAN to DEC",
    "day-of-week": "0 to 7 or SUN to SAT",
}
# How to write a range that passes the end of its field.
SPLIT_RANGES: Final = {
    "minute": "50-59,0-10 instead of 50-10",
    "hour": "22-23,0-2 instead of 22-2",
    "day-of-month": "28-31,1-3 instead of 28-3",
    "month": "NOV-DEC,JAN-FEB instead of NOV-FEB",
    "day-of-week": "FRI-SUN,MON instead of FRI-MON",
}
# Matches a range such as SAT-SUN or 5-0 in the last field.
RANGE_TO_SUNDAY: Final = re.compile(r"\b([1-7]|MON|TUE|WED|THU|FRI|SAT)-(?:SUN|0)\b(?=\S*$)", re.IGNORECASE)
# Matches a plus sign before the last field. In "0 0 13 * +5", both the day of the month and the weekday must match.
AND_WEEKDAY: Final = re.compile(r"(?<= )\+(?=\S+$)")
FIELD_SIZES: Final = {"minute": 60, "hour": 24, "day of month": 31, "month": 12, "day of week": 7}


@dataclass(frozen=True, slots=True, kw_only=True)
class Timing:
    """When a schedule fires. Exactly one of `cron` and `every` is set; `parse_timing` builds a valid one."""

    cron: str | None
    every: timedelta | None
    timezone: str

    def __str__(self) -> str:
        return self.cron if self.every is None and self.cron else f"every {self.every}"

    @property
    def zone(self) -> ZoneInfo:
        """The time zone in which the cron expression is read."""
        return ZoneInfo(self.timezone)

    def slots_after(self, start: datetime) -> Iterator[datetime]:
        """Yield the run times in ascending order, each once. `start` itself is never one of them."""
        start = start.astimezone(UTC)
        if self.every is not None:
            # Intervals count from the Unix epoch, so the run times stay the same after an edit, a pause or a deploy.
            elapsed_intervals = (start - EPOCH) // self.every
            yield from (EPOCH + number * self.every for number in count(elapsed_intervals + 1))
            return
        assert self.cron is not None
        for slot in _cron_slots(self.cron, start.astimezone(self.zone)):
            if slot > start:  # This also drops a time that is yielded twice.
                start = slot
                yield slot

    def next_slot(self, after: datetime) -> datetime:
        """Return the first run time that is later than `after`. Raises InvalidSchedule if there is none."""
        if (slot := next(self.slots_after(after), None)) is None:
            raise InvalidSchedule(
                f"The cron expression {self.cron!r} matches no time that exists in {self.timezone}. Choose a time that "
                "the clock does not skip when daylight saving time starts.",
                field="cron",
            )
        return slot

    def upcoming(self, after: datetime, limit: int) -> list[datetime]:
        """Return fewer than `limit` run times only if the cron expression matches no further time."""
        return list(islice(self.slots_after(after), limit))

    def means_the_same(self, other: Timing) -> bool:
        """Return whether both timings have the same run times, apart from those in an hour that is skipped or repeated."""
        if self == other or _same_slots(self, other):
            return True
        if not (self.cron and other.cron):
            return False
        # "0 * * * *" and "0 0-23 * * *" differ only when the clock changes. So compare the expressions in UTC, which has no
        # such change, and the time zones by when they have noon.
        if not _same_slots(replace(self, timezone="UTC"), replace(other, timezone="UTC")):
            return False
        own_noon = Timing(cron="0 12 * * *", every=None, timezone=self.timezone)
        return _same_slots(own_noon, replace(own_noon, timezone=other.timezone))


def _cron_slots(cron: str, start: datetime) -> Iterator[datetime]:
    """
    Yield the run times of a cron expression in ascending order, from `start` or a little earlier. A time may repeat.

    cronsim only sees naive times, because its own handling of clock changes can return wrong times or never return.
    """
    zone = start.tzinfo
    is_fixed_time = not any(field.startswith("*") for field in cron.split()[:2])

    def in_utc(local: datetime) -> tuple[datetime, datetime]:
        """Return both readings of a local time. They ascend if the clock repeats it, and descend if it skips it."""
        return local.replace(tzinfo=zone, fold=0).astimezone(UTC), local.replace(tzinfo=zone, fold=1).astimezone(UTC)

    # If `start` is the first 02:40 of a night that repeats 02:00 to 03:00, the second 02:10 is still to come. So the search
    # begins earlier by the length of the repetition. Outside such a first pass, the difference below is zero.
    _, start_in_second_pass = in_utc(start)
    search_start = start.replace(tzinfo=None) - (start_in_second_pass - start.astimezone(UTC))
    last_local_slot = search_start
    second_pass_slots: deque[datetime] = deque()  # They are held back until the first pass is over.
    for match in _naive_matches_after(cron, search_start):
        local = match
        first, second = in_utc(local)
        while is_fixed_time and first > second:  # The clock skips this time, so take the first minute after the gap.
            local += timedelta(minutes=1)
            first, second = in_utc(local)
        if first > second:
            if local - last_local_slot > MAX_SEARCH:  # The expression matches only times that the clock skips.
                break
            continue
        while second_pass_slots and second_pass_slots[0] < first:
            yield second_pass_slots.popleft()
        yield first
        last_local_slot = local
        if second > first and not is_fixed_time:
            second_pass_slots.append(second)
    yield from second_pass_slots


def _naive_matches_after(cron: str, start: datetime) -> Iterator[datetime]:
    matches = CronSim(AND_WEEKDAY.sub("", cron), start)
    if AND_WEEKDAY.search(cron):
        matches.day_and = True  # cronsim then requires both the day of the month and the weekday to match.
    return matches


def _same_slots(first: Timing, other: Timing) -> bool:
    """
    Return whether two timings have the same run times, judging by a sample.

    The first 2,880 run times cover every time of day, even for a schedule that runs each minute. After those, the first run
    time of each day shows whether the dates differ. Four years of days include a leap day.
    """
    now = datetime.now(UTC)

    def upcoming_slots(timing: Timing) -> list[datetime]:
        slots = islice(timing.slots_after(now), 2 * 24 * 60)
        return list(takewhile(lambda slot: slot < now + MAX_SEARCH, slots))

    compared_slots = upcoming_slots(first)
    if compared_slots != upcoming_slots(other):
        return False
    if not compared_slots:
        return True
    days = (now + timedelta(days=number) for number in range(4 * 366))
    return all(first.next_slot(day) == other.next_slot(day) for day in days if day > compared_slots[-1])


def parse_timing(cron: object = None, every: object = None, timezone: object = None) -> Timing:
    """Validate a user's arguments, or raise InvalidSchedule. `timezone` defaults to the setting TIME_ZONE."""
    if (cron is None) == (every is None):
        got = "neither" if cron is None else "both"
        raise InvalidSchedule(f"Expected either a cron expression or every=, got {got}.", field="cron")
    zone = zone_name(timezone)
    if every is not None:
        interval = _interval(every)
        if timezone is not None:
            _refuse_ignored_zone(interval, zone)
        return Timing(cron=None, every=interval, timezone=zone)
    if not isinstance(cron, str):
        raise InvalidSchedule(
            f"cron must be a string such as '30 2 * * *', got {type(cron).__name__}. For an interval, use every=.",
            field="cron",
        )
    return _cron_timing(cron, zone)


def _refuse_ignored_zone(every: timedelta, zone: str) -> None:
    """Refuse a time zone that the user expects to shift the run times, as with a daily interval. Intervals ignore it."""
    fits_days = not DAY % every or not every % DAY
    offsets = (datetime(datetime.now(UTC).year, month, 1, tzinfo=ZoneInfo(zone)).utcoffset() for month in (1, 7))
    if fits_days and any(offset and offset % every for offset in offsets):
        raise InvalidSchedule(
            f"An interval counts from midnight UTC, so the time zone {zone} would have no effect. Remove the time zone "
            "or, for a local time of day, use a cron expression such as '0 0 * * *'.",
            field="timezone",
        )


def zone_name(timezone: object) -> str:
    """Return the IANA name of a time zone, or raise InvalidSchedule. None stands for the setting TIME_ZONE."""
    if timezone is None:
        timezone = settings.TIME_ZONE or "UTC"
    name: object = timezone
    if timezone is UTC:
        name = "UTC"
    elif isinstance(timezone, tzinfo):
        name = getattr(timezone, "key", None)  # A ZoneInfo has a name that can be stored, but a fixed offset has none.
    if isinstance(name, str):
        try:
            return ZoneInfo(name).key
        except (ZoneInfoNotFoundError, ValueError, OSError):
            pass
    raise InvalidSchedule(
        f"timezone must be an IANA name such as 'Europe/Berlin' or a ZoneInfo, got {short_repr(timezone)}.",
        field="timezone",
    )


def _interval(every: object) -> timedelta:
    seconds = as_seconds(every)
    if seconds is None:
        raise InvalidSchedule(
            f"every must be a timedelta or a number of seconds, got {short_repr(every)}.", field="every"
        )
    if not MIN_INTERVAL.total_seconds() <= seconds <= MAX_INTERVAL.total_seconds():
        raise InvalidSchedule(
            f"every must be between 1 second and {MAX_INTERVAL.days} days, got {short_repr(seconds)} seconds.",
            field="every",
        )
    return timedelta(seconds=seconds)


@lru_cache(maxsize=1024)
def _cron_timing(text: str, zone: str) -> Timing:
    """Return the timing of a cron expression, written with single spaces and with an alias such as @daily expanded."""
    expression = " ".join(text.split())
    expression = ALIASES.get(expression.lower(), expression)
    # cronsim reads SUN as 0, so it would refuse SAT-SUN. It can read the stored SAT-7.
    if len(expression) <= MAX_CRON_CHARS:
        expression = RANGE_TO_SUNDAY.sub(r"\1-7", expression)
    if problem := _cron_problem(expression):
        raise InvalidSchedule(f"Invalid cron expression {short_repr(text)}: {problem}", field="cron")
    timing = Timing(cron=expression, every=None, timezone=zone)
    timing.next_slot(datetime.now(UTC))  # Raises InvalidSchedule if no time matches.
    return timing


def _cron_problem(expression: str) -> str | None:
    """Return why a cron expression is invalid, as the end of an error message, or None if it is valid."""
    if len(expression) > MAX_CRON_CHARS or not expression.isascii():
        return f"expected at most {MAX_CRON_CHARS} ASCII characters."
    if expression.startswith("@"):
        return f"expected five fields or one of {', '.join(ALIASES)}."
    fields = expression.split()
    if len(fields) != len(FIELD_SIZES):
        # Cron dialects disagree on whether a sixth field is the first or the last, and on whether it means seconds.
        return f"expected five fields ({', '.join(FIELD_SIZES)}), got {len(fields)}. For seconds, use every=."
    for field, (name, size) in zip(fields, FIELD_SIZES.items(), strict=True):
        for step in re.findall(r"/(\d+)", field):
            if int(step) > size:
                return (
                    f"the {name} field restarts after {size} values, so a step of {step} is never reached. Use every=."
                )
    try:
        next(_naive_matches_after(expression, datetime.now(UTC).replace(tzinfo=None)))
    except CronSimError as error:
        name = str(error).removeprefix("Bad ")  # The message is "Bad minute", for example.
        expected = FIELD_VALUES.get(name, "valid values")
        # cronsim gives the same message for a wrong value and for a descending range, so the error explains both.
        example = SPLIT_RANGES.get(name, SPLIT_RANGES["hour"])
        return f"{str(error).lower()}. Expected {expected}. A range must ascend: write {example}."
    except StopIteration:
        return "no date matches it."
    return None
