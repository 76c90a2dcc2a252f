"""Compute the slots (run times) of a cron expression or an interval. All times are aware, and results are in UTC."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache
from itertools import count, islice
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from cronsim import CronSim, CronSimError
from django.conf import settings

from django_pgbus.durations import as_seconds
from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.reprs import short_repr

EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
MIN_INTERVAL: Final = timedelta(seconds=1)
MAX_INTERVAL: Final = timedelta(days=3660)
MAX_CRON_CHARS: Final = 500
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
        """Yield the run times that are later than `start`, in order."""
        start = start.astimezone(UTC)
        if self.every is not None:
            # Intervals count from the Unix epoch, so the run times stay the same after an edit, a pause or a deploy.
            yield from (EPOCH + number * self.every for number in count((start - EPOCH) // self.every + 1))
            return
        assert self.cron is not None
        for local in CronSim(self.cron, start.astimezone(self.zone)):
            # In the hour that repeats when daylight saving time ends, cronsim can return a time in the past. Compare in
            # UTC, because Python considers both occurrences of a local time equal.
            if (slot := local.astimezone(UTC)) > start:
                start = slot
                yield slot

    def next_slot(self, after: datetime) -> datetime:
        """Return the first run time that is later than `after`."""
        return next(self.slots_after(after))

    def upcoming(self, after: datetime, limit: int) -> list[datetime]:
        """Return the first `limit` run times that are later than `after`."""
        return list(islice(self.slots_after(after), limit))


def parse_timing(cron: object = None, every: object = None, timezone: object = None) -> Timing:
    """Return the timing that these arguments describe, or raise InvalidSchedule."""
    if (cron is None) == (every is None):
        got = "neither" if cron is None else "both"
        raise InvalidSchedule(f"Expected either a cron expression or every=, got {got}.", field="cron")
    zone = _zone_name(timezone)
    if every is not None:
        return Timing(cron=None, every=_interval(every), timezone=zone)
    if not isinstance(cron, str):
        raise InvalidSchedule(
            f"cron must be a string such as '30 2 * * *', got {type(cron).__name__}. For an interval, use every=.",
            field="cron",
        )
    return Timing(cron=_cron(cron), every=None, timezone=zone)


def _zone_name(timezone: object) -> str:
    if timezone is None:
        timezone = settings.TIME_ZONE or "UTC"
    name = "UTC" if timezone is UTC else getattr(timezone, "key", None) if isinstance(timezone, tzinfo) else timezone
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
def _cron(text: str) -> str:
    """Return the cron expression with single spaces, and with an alias such as @daily expanded."""
    expression = " ".join(text.split())
    expression = ALIASES.get(expression.lower(), expression)
    if problem := _cron_problem(expression):
        raise InvalidSchedule(f"Invalid cron expression {short_repr(text)}: {problem}", field="cron")
    return expression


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
        next(CronSim(expression, datetime.now(UTC)))
    except CronSimError as error:
        expected = FIELD_VALUES.get(str(error).removeprefix("Bad "), "valid values")
        return f"{str(error).lower()}. Expected {expected}. A range must ascend: write 22-23,0-2 instead of 22-2."
    except StopIteration:
        return "no date matches it."
    return None
