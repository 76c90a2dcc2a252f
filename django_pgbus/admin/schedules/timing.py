"""
Describe a cron expression or an interval in the current language, such as "At 02:30, from Monday to Friday".

The words come from the values that the cron parser, cronsim, matches, not from the expression's syntax. `*/7 * * * *` is
therefore not called "every 7 minutes", which is false at the end of each hour. An expression without a short, true
description gets none.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from itertools import pairwise
from typing import Any, Final

from cronsim import CronSim, CronSimError
from django.utils.dates import MONTHS, WEEKDAYS
from django.utils.formats import number_format
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import get_text_list
from django.utils.translation import gettext, ngettext, ngettext_lazy

from django_pgbus.admin.common import formatting
from django_pgbus.schedules.models import Schedule
from django_pgbus.schedules.timing import EPOCH, Timing

MAX_LISTED_TIMES_OR_DAYS: Final = 6
MINUTES_PER_DAY: Final = 24 * 60
DAYS_PER_WEEK: Final = 7
MAX_DAYS_PER_MONTH: Final = 31
INTERVAL_UNITS: Final = {
    formatting.DAY: ngettext_lazy("Every day", "Every %(number)s days", "count"),
    formatting.HOUR: ngettext_lazy("Every hour", "Every %(number)s hours", "count"),
    formatting.MINUTE: ngettext_lazy("Every minute", "Every %(number)s minutes", "count"),
}


def timing_of(schedule: Schedule) -> Timing:
    """Return a schedule's cron expression or interval without loading its arguments."""
    return Timing(cron=schedule.cron, every=schedule.every, timezone=schedule.timezone)


def shown_timing(timing: Timing) -> SafeString:
    """Return the description, followed by the cron expression and its time zone."""
    description = describe(timing)
    # An interval has neither an expression nor a time zone to show.
    if timing.cron is None:
        return format_html("{}", description)
    cron = formatting.printable(timing.cron)
    zone = formatting.printable(timing.timezone)
    if not description:
        return format_html('<code>{}</code> <span class="pgbus-quiet">{}</span>', cron, zone)
    return format_html('{} <span class="pgbus-quiet"><code>{}</code> {}</span>', description, cron, zone)


def describe(timing: Timing) -> str:
    """Return the timing in words, or an empty string if only the expression itself is accurate."""
    if timing.every is not None:
        return _interval_phrase(timing.every)
    try:
        cron = CronSim(timing.cron or "", EPOCH)
    except CronSimError:  # The stored cron expression is invalid, as after a manual edit.
        return ""
    minutes_of_day = sorted(hour * 60 + minute for hour in cron.hours for minute in cron.minutes)
    time_phrase = _time_phrase(minutes_of_day)
    day_phrase = _day_phrase(cron)
    if time_phrase is None or day_phrase is None:
        return ""

    phrases = [time_phrase]
    if day_phrase:
        phrases.append(day_phrase)
    elif not _repeats_all_day(minutes_of_day):  # "Every 5 minutes" needs no "every day".
        phrases.append(gettext("every day"))
    if len(cron.months) < len(MONTHS):
        months = _joined(MONTHS[month] for month in sorted(cron.months))
        phrases.append(gettext("only in %(months)s") % {"months": months})
    return ", ".join(phrases)


def _interval_phrase(every: timedelta) -> str:
    """Return the interval in the largest unit that divides it, such as "Every 90 minutes"."""
    seconds = every.total_seconds()
    for unit, plural in INTERVAL_UNITS.items():
        if seconds % unit == 0:
            return formatting.counted(plural)(int(seconds // unit))
    # ngettext() takes only whole numbers, and the seconds may have a fraction. The 2 stands for any number but 1.
    text = ngettext("Every second", "Every %(number)s seconds", 1 if seconds == 1 else 2)
    return text % {"number": number_format(int(seconds) if seconds.is_integer() else seconds)}


def _constant_step(numbers: list[int]) -> int | None:
    """Return the distance between these sorted numbers, or None unless they are evenly spaced."""
    steps = {later - earlier for earlier, later in pairwise(numbers)}
    return steps.pop() if len(steps) == 1 else None


def _repeats_all_day(minutes_of_day: list[int]) -> bool:
    """Return whether the times are too many to list, and evenly spaced from one midnight to the next."""
    if len(minutes_of_day) <= MAX_LISTED_TIMES_OR_DAYS or minutes_of_day[0] != 0:
        return False
    step = _constant_step(minutes_of_day)
    return step is not None and step * len(minutes_of_day) == MINUTES_PER_DAY


def _time_phrase(minutes_of_day: list[int]) -> str | None:
    """Return the times of day in words, or None if they are too many to list and not evenly spaced."""
    if len(minutes_of_day) <= MAX_LISTED_TIMES_OR_DAYS:
        return gettext("At %(times)s") % {"times": _joined(map(_clock, minutes_of_day))}
    step = _constant_step(minutes_of_day)
    if step is None:
        return None
    interval = _interval_phrase(timedelta(minutes=step))
    if _repeats_all_day(minutes_of_day):
        return interval
    params = {"interval": interval, "first": _clock(minutes_of_day[0]), "last": _clock(minutes_of_day[-1])}
    return gettext("%(interval)s from %(first)s to %(last)s") % params


def _day_phrase(cron: Any) -> str | None:
    """Return the days in words: an empty string for every day, None if there is no short description."""
    if not all(isinstance(value, int) and value >= 0 for value in (*cron.days, *cron.weekdays)):
        return None  # The expression uses L (last), LW (last weekday) or # (nth weekday).
    days = sorted(cron.days)
    # Cron counts from Sunday, Django from Monday.
    weekdays = sorted({(value - 1) % DAYS_PER_WEEK for value in cron.weekdays})
    has_all_days = len(days) == MAX_DAYS_PER_MONTH
    has_all_weekdays = len(weekdays) == DAYS_PER_WEEK

    # As in Debian's cron, a date must match both the day-of-month and the weekday field if one of them starts with a star
    # (`day_and`). Otherwise either field is enough.
    is_every_day = (has_all_days and has_all_weekdays) if cron.day_and else (has_all_days or has_all_weekdays)
    if is_every_day:
        return ""
    if has_all_days:
        return _weekday_phrase(weekdays)
    if len(days) > MAX_LISTED_TIMES_OR_DAYS:
        return None
    text = ngettext("on day %(days)s of the month", "on days %(days)s of the month", len(days))
    phrase = text % {"days": _joined(days)}
    if has_all_weekdays:
        return phrase
    if cron.day_and:  # As in "0 0 */10 * MON": only those of the days that are Mondays.
        return None
    return gettext("%(days)s and also %(weekdays)s") % {"days": phrase, "weekdays": _weekday_phrase(weekdays)}


def _weekday_phrase(weekdays: list[int]) -> str:
    """Return "from Monday to Friday" for three or more consecutive days, and otherwise list the days."""
    if len(weekdays) > 2 and _constant_step(weekdays) == 1:
        params = {"first": WEEKDAYS[weekdays[0]], "last": WEEKDAYS[weekdays[-1]]}
        return gettext("from %(first)s to %(last)s") % params
    return gettext("every %(weekdays)s") % {"weekdays": _joined(WEEKDAYS[day] for day in weekdays)}


def _clock(minute_of_day: int) -> str:
    return f"{minute_of_day // 60:02}:{minute_of_day % 60:02}"


def _joined(items: Iterable[object]) -> str:
    return str(get_text_list([str(item) for item in items], gettext("and")))
