"""Read a `beat_schedule` dict."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from django.conf import settings

from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.schedules.beat import crontabs
from django_pgbus.schedules.beat.entries import SOLAR, BeatEntry, SourceError, UntranslatableError, settings_timezone
from django_pgbus.schedules.timing import Timing, parse_timing
from django_pgbus.tasks.lookup import imported


def read_config(path: str, timezone: str | None) -> list[BeatEntry]:
    """Return the entries of the dict at a dotted path, or of CELERY_BEAT_SCHEDULE for "settings". Raises SourceError."""
    if path == "settings":
        found = getattr(settings, "CELERY_BEAT_SCHEDULE", None) or getattr(settings, "CELERYBEAT_SCHEDULE", None)
        if found is None:
            raise SourceError("The settings have no CELERY_BEAT_SCHEDULE. Give --from the dotted path of the dict.")
        timezone = timezone or settings_timezone()
    else:
        try:
            found = imported(path, "beat_schedule")
        except ImportError as error:
            raise SourceError(str(error)) from error
        timezone = timezone or _timezone_beside(path)
    if not isinstance(found, Mapping):
        raise SourceError(f"Expected a beat_schedule dict at {path}, got {type(found).__name__}.")
    return [_entry(str(name), fields, timezone) for name, fields in found.items()]


def _timezone_beside(path: str) -> Any:
    """Return the time zone of the Celery configuration (`app.conf` or a module) that holds the `beat_schedule` dict."""
    parent, _, name = path.rpartition(".")
    if name != "beat_schedule":
        return settings_timezone()
    try:
        if zone := imported(f"{parent}.timezone", "time zone"):
            return zone
    except ImportError:
        pass
    try:
        uses_utc = imported(f"{parent}.enable_utc", "setting")
    except ImportError:
        uses_utc = True
    if not uses_utc:
        raise SourceError("Celery uses the local time of its host, because enable_utc is off. Name it with --timezone.")
    return "UTC"


def _entry(name: str, fields: Any, timezone: Any) -> BeatEntry:
    if not isinstance(fields, Mapping) or not isinstance(fields.get("task"), str) or "schedule" not in fields:
        return BeatEntry(
            name=name, task="", problem="Expected a dict with a task name and a schedule. Correct the entry."
        )
    entry = BeatEntry(name=name, task=fields["task"], args=fields.get("args") or (), kwargs=fields.get("kwargs") or {})
    try:
        entry.read_options(fields.get("options") or {})
        entry.timing = _timing(fields["schedule"], timezone)
    except (UntranslatableError, InvalidSchedule) as error:
        entry.problem = str(error)
    return entry


def _timing(value: Any, timezone: Any) -> Timing:
    if isinstance(value, (int, float, timedelta)):
        return parse_timing(every=value, timezone=timezone)
    # Match the schedule's exact class, because a subclass can override is_due() and run at any time.
    kind = type(value).__name__
    if kind == "schedule":
        return parse_timing(every=value.run_every, timezone=timezone)
    if kind == "crontab":
        if value.nowfun is not None:
            raise UntranslatableError(
                "Its crontab has its own clock (nowfun), so its time zone is unknown. Declare it with "
                "@recurring(..., timezone=...)."
            )
        expression = crontabs.to_cron({name: getattr(value, name) for name in crontabs.FIELDS})
        return parse_timing(expression, timezone=timezone)
    if kind == "solar":
        raise UntranslatableError(SOLAR)
    raise UntranslatableError(
        f"Expected a number, a timedelta, a crontab or a schedule, got {kind}. Declare it with @recurring."
    )
