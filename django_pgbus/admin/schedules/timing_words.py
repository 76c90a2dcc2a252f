"""
Describe a cron expression or an interval in the current language.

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
from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common import formatting
from django_pgbus.schedules.timing import EPOCH, Timing

MAX_LISTED: Final = 6  # The most times of day, or days of the month, that a description lists.
MINUTES_PER_DAY: Final = 24 * 60


def shown_timing(timing: Timing) -> SafeString:
    """Return the description, followed by the cron expression and its time zone."""
    description = describe(timing)
    if timing.cron is None:
        return format_html("{}", description)
    cron, zone = formatting.printable(timing.cron), formatting.printable(timing.timezone)
    if not description:
        return format_html('<code>{}</code> <span class="pgbus-quiet">{}</span>', cron, zone)
    return format_html('{} <span class="pgbus-quiet"><code>{}</code> {}</span>', description, cron, zone)


def describe(timing: Timing) -> str:
    """Return the timing in words, or an empty string if only the expression itself is accurate."""
    if timing.every is not None:
        return _interval(timing.every)
    try:
        cron = CronSim(timing.cron or "", EPOCH)
    except CronSimError:  # The stored cron expression is invalid, as after a manual edit.
        return ""
    times = sorted(hour * 60 + minute for hour in cron.hours for minute in cron.minutes)
    time_phrase, day_phrase = _times(times), _days(cron)
    if not time_phrase or day_phrase is None:
        return ""
    month_phrase = ""
    if len(cron.months) < len(MONTHS):
        month_phrase = gettext("only in %(months)s") % {"months": _list(MONTHS[n] for n in sorted(cron.months))}
    if not day_phrase and not _fills_the_day(times):
        day_phrase = gettext("every day")
    return ", ".join(filter(None, (time_phrase, day_phrase, month_phrase)))


def _interval(every: timedelta) -> str:
    seconds = every.total_seconds()
    if seconds % formatting.DAY == 0:
        number = int(seconds // formatting.DAY)
        text = ngettext("Every day", "Every %(number)s days", number)
    elif seconds % formatting.HOUR == 0:
        number = int(seconds // formatting.HOUR)
        text = ngettext("Every hour", "Every %(number)s hours", number)
    elif seconds % formatting.MINUTE == 0:
        number = int(seconds // formatting.MINUTE)
        text = ngettext("Every minute", "Every %(number)s minutes", number)
    else:
        text = ngettext("Every second", "Every %(number)s seconds", 1 if seconds == 1 else 2)
        return text % {"number": number_format(int(seconds) if seconds.is_integer() else seconds)}
    return text % {"number": formatting.number(number)}


def _step(times: list[int]) -> int | None:
    """Return the interval between these times of day, given in minutes, if it is constant."""
    steps = {later - earlier for earlier, later in pairwise(times)}
    return steps.pop() if len(steps) == 1 else None


def _fills_the_day(times: list[int]) -> bool:
    return len(times) > MAX_LISTED and times[0] == 0 and (_step(times) or 0) * len(times) == MINUTES_PER_DAY


def _times(times: list[int]) -> str:
    if len(times) <= MAX_LISTED:
        return gettext("At %(times)s") % {"times": _list(map(_clock, times))}
    if (step := _step(times)) is None:
        return ""
    interval = _interval(timedelta(minutes=step))
    if _fills_the_day(times):
        return interval
    named = {"interval": interval, "first": _clock(times[0]), "last": _clock(times[-1])}
    return gettext("%(interval)s from %(first)s to %(last)s") % named


def _days(cron: Any) -> str | None:
    """Return the days in words: an empty string for every day, None if there is no short description."""
    if not all(isinstance(value, int) and value >= 0 for value in (*cron.days, *cron.weekdays)):
        return None  # The expression uses L (last), LW (last weekday) or # (nth weekday).
    days = sorted(cron.days)
    weekdays = sorted({(value - 1) % 7 for value in cron.weekdays})  # Cron counts from Sunday, Django from Monday.
    all_days, all_weekdays = len(days) == 31, len(weekdays) == 7
    # As in Debian's cron, a date must match both the day-of-month and the weekday field if one of them starts with a star.
    # Otherwise either field is enough.
    if (all_days and all_weekdays) or (not cron.day_and and (all_days or all_weekdays)):
        return ""
    if all_days:
        return _weekdays(weekdays)
    if len(days) > MAX_LISTED or (cron.day_and and not all_weekdays):
        return None
    text = ngettext("on day %(days)s of the month", "on days %(days)s of the month", len(days)) % {"days": _list(days)}
    if all_weekdays:
        return text
    return gettext("%(days)s and also %(weekdays)s") % {"days": text, "weekdays": _weekdays(weekdays)}


def _weekdays(weekdays: list[int]) -> str:
    if len(weekdays) > 2 and _step(weekdays) == 1:
        named = {"first": WEEKDAYS[weekdays[0]], "last": WEEKDAYS[weekdays[-1]]}
        return gettext("from %(first)s to %(last)s") % named
    return gettext("every %(weekdays)s") % {"weekdays": _list(WEEKDAYS[day] for day in weekdays)}


def _clock(minute_of_day: int) -> str:
    return f"{minute_of_day // 60:02}:{minute_of_day % 60:02}"


def _list(items: Iterable[object]) -> str:
    return str(get_text_list([str(item) for item in items], gettext("and")))
