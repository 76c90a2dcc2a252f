"""
Describe when schedules run: a cron expression or an interval in the current language, and the next runs.

The words come from the values that the cron parser, cronsim, matches, not from the expression's syntax. `*/7 * * * *` is
therefore not called "every 7 minutes", which is false at the end of each hour. An expression without a short, true
description gets none.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from itertools import pairwise, takewhile
from typing import Any, Final

from cronsim import CronSim, CronSimError
from django.http import HttpRequest
from django.utils.dates import MONTHS, WEEKDAYS
from django.utils.formats import number_format
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import get_text_list
from django.utils.timezone import get_default_timezone, is_aware
from django.utils.translation import gettext, ngettext, ngettext_lazy

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.common.limits import BoundedPaginator
from django_pgbus.admin.schedules.states import ENABLED, shown_state
from django_pgbus.schedules import store
from django_pgbus.schedules.models import Schedule
from django_pgbus.schedules.timing import EPOCH, Timing

MAX_LISTED: Final = 6  # The most times of day, or days of the month, that a description lists.
MINUTES_PER_DAY: Final = 24 * 60
INTERVAL_UNITS: Final = {
    formatting.DAY: ngettext_lazy("Every day", "Every %(number)s days", "count"),
    formatting.HOUR: ngettext_lazy("Every hour", "Every %(number)s hours", "count"),
    formatting.MINUTE: ngettext_lazy("Every minute", "Every %(number)s minutes", "count"),
}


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
    for unit, plural in INTERVAL_UNITS.items():
        if seconds % unit == 0:
            return formatting.counted(plural)(int(seconds // unit))
    text = ngettext("Every second", "Every %(number)s seconds", 1 if seconds == 1 else 2)
    return text % {"number": number_format(int(seconds) if seconds.is_integer() else seconds)}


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


# --- What runs in the next 24 hours -------------------------------------------------------------------------
# Each schedule has one row, so that a frequent schedule does not hide the others.

WINDOW: Final = timedelta(hours=24)
PREVIEWED_SLOTS: Final = 5
# The most upcoming runs that are counted for one cron expression. Counting means iterating over them.
MAX_COUNTED: Final = 100


def timing_of(schedule: Schedule) -> Timing:
    """Return a schedule's cron expression or interval without loading its arguments."""
    return Timing(cron=schedule.cron, every=schedule.every, timezone=schedule.timezone)


def next_slots(timing: Timing, now: datetime, limit: int = PREVIEWED_SLOTS) -> list[datetime]:
    """Return the next run times, or none if the cron expression or interval is invalid."""
    try:
        return timing.upcoming(now, limit)
    except Exception:  # The stored timing is invalid after a manual edit, or this host lacks its time zone.
        return []


def shown_slots(timing: Timing) -> list[dict[str, str]]:
    """Return the next five run times in the current time zone, and also in the schedule's zone if the UTC offset differs."""
    now, rows = store.database_now(), []
    for slot in next_slots(timing, now):
        row = {"time": formatting.timestamp(slot), "wait": formatting.age((slot - now).total_seconds())}
        if timing.cron is not None:
            local = formatting.timestamp(slot.astimezone(timing.zone).replace(tzinfo=None))
            row["local"] = "" if local == row["time"] else f"{local} {timing.timezone}"
        rows.append(row)
    return rows


def upcoming_context(admin: PgbusAdmin, request: HttpRequest) -> dict[str, Any]:
    """Return one page of the schedules that are due within 24 hours, the earliest first."""
    now = store.database_now()
    due = admin.get_queryset(request).filter(ENABLED, next_slot__lte=now + WINDOW).defer(*admin.heavy)
    page = BoundedPaginator(due.order_by("next_slot", "pk"), admin.list_per_page).get_page(request.GET.get("p"))
    rows = [
        {
            "name": formatting.printable(schedule.name),
            "url": admin.url("change", schedule.pk),
            "time": formatting.timestamp(schedule.next_slot),
            "timing": shown_timing(timing_of(schedule)),
            "runs": _count_runs(schedule, now),
            "state": shown_state(schedule.state),
        }
        for schedule in page
    ]
    title = gettext("Next 24 hours")
    return {"title": title, "crumb": title, "rows": rows, "page": page}


def _count_runs(schedule: Schedule, now: datetime) -> str:
    timing, end = timing_of(schedule), now + WINDOW
    due = schedule.next_slot
    overdue = int((due if is_aware(due) else due.replace(tzinfo=get_default_timezone())) <= now)
    slots = list(takewhile(lambda slot: slot <= end, next_slots(timing, now, MAX_COUNTED + 1)))
    if len(slots) <= MAX_COUNTED:
        return formatting.number(overdue + len(slots))
    if timing.every is not None:
        return formatting.number(overdue + (end - slots[0]) // timing.every + 1)
    return f"{formatting.number(MAX_COUNTED)}+"
