"""
When schedules run next: the preview for one schedule, and the page of the next 24 hours.

That page has one row for each schedule, so that a frequent schedule does not hide the others.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from itertools import takewhile
from typing import Any, Final

from django.http import HttpRequest
from django.utils.timezone import get_default_timezone, is_aware
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.common.limits import BoundedPaginator
from django_pgbus.admin.schedules.states import ENABLED, shown_state
from django_pgbus.admin.schedules.timing import shown_timing, timing_of
from django_pgbus.schedules import store
from django_pgbus.schedules.models import Schedule
from django_pgbus.schedules.timing import Timing

WINDOW: Final = timedelta(hours=24)
PREVIEWED_SLOTS: Final = 5
# The runs of a cron expression can be counted only by iterating over them.
MAX_COUNTED_RUNS: Final = 100


def next_slots(timing: Timing, now: datetime, limit: int = PREVIEWED_SLOTS) -> list[datetime]:
    """Return the next run times, or none if the cron expression or interval is invalid."""
    try:
        return timing.upcoming(now, limit)
    except Exception:  # The stored timing is invalid after a manual edit, or this host lacks its time zone.
        return []


def shown_slots(timing: Timing) -> list[dict[str, str]]:
    """Return the next five run times in the current time zone, and also in the schedule's zone if the UTC offset differs."""
    now = store.database_now()
    rows = []
    for slot in next_slots(timing, now):
        row = {"time": formatting.timestamp(slot), "wait": formatting.age((slot - now).total_seconds())}
        if timing.cron is not None:  # An interval does not depend on a time zone.
            # Make the time naive, or formatting would convert it back to the current zone.
            local = formatting.timestamp(slot.astimezone(timing.zone).replace(tzinfo=None))
            row["local"] = "" if local == row["time"] else f"{local} {timing.timezone}"
        rows.append(row)
    return rows


def upcoming_context(admin: PgbusAdmin, request: HttpRequest) -> dict[str, Any]:
    """Return one page of the schedules that are due within 24 hours, the earliest first."""
    now = store.database_now()
    schedules = admin.get_queryset(request).filter(ENABLED, next_slot__lte=now + WINDOW).defer(*admin.large_columns)
    paginator = BoundedPaginator(schedules.order_by("next_slot", "pk"), admin.list_per_page)
    page = paginator.get_page(request.GET.get("p"))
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
    """Return the number of runs in the next 24 hours. A run that is due already counts as one of them."""
    next_slot = schedule.next_slot
    if not is_aware(next_slot):  # USE_TZ is False.
        next_slot = next_slot.replace(tzinfo=get_default_timezone())
    overdue_runs = 1 if next_slot <= now else 0

    timing = timing_of(schedule)
    end = now + WINDOW
    slots = list(takewhile(lambda slot: slot <= end, next_slots(timing, now, MAX_COUNTED_RUNS + 1)))
    if len(slots) <= MAX_COUNTED_RUNS:
        return formatting.number(overdue_runs + len(slots))
    if timing.every is not None:  # The runs of an interval can be computed instead of counted.
        future_runs = 1 + (end - slots[0]) // timing.every
        return formatting.number(overdue_runs + future_runs)
    return f"{formatting.number(MAX_COUNTED_RUNS)}+"
