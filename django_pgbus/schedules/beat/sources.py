"""Read the periodic tasks of Celery beat from a `beat_schedule` dict or from the tables of django-celery-beat."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from django.conf import settings
from django.db import connections

from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.schedules.beat.celery_settings import CelerySettings
from django_pgbus.schedules.beat.entries import (
    FIELDS,
    ONCE,
    SOLAR,
    BeatEntry,
    SourceError,
    UntranslatableError,
    expand,
    to_cron,
)
from django_pgbus.schedules.timing import Timing, parse_timing, zone_name
from django_pgbus.tasks.lookup import imported

# --- Read a `beat_schedule` dict ----------------------------------------------------------------------------

READ_KEYS: Final = {"task", "schedule", "args", "kwargs", "options", "enabled", "one_off", "start_time", "expires"}
# Keys that affect neither when nor how a task runs from now on.
IGNORED_KEYS: Final = {"name", "description", "last_run_at", "total_run_count", "relative"}


def read_config(path: str, timezone: str | None) -> tuple[list[BeatEntry], CelerySettings]:
    """
    Return the entries of the dict at a dotted path, or of CELERY_BEAT_SCHEDULE for "settings", and the settings beside it.

    Raises SourceError.
    """
    if path == "settings":
        celery = CelerySettings(given_timezone=timezone)
        beat_schedule = getattr(settings, "CELERY_BEAT_SCHEDULE", None) or celery.get("beat_schedule")
        if beat_schedule is None:
            raise SourceError("The settings have no CELERY_BEAT_SCHEDULE. Give --from the dotted path of the dict.")
    else:
        try:
            beat_schedule = imported(path, "beat_schedule")
            celery = _settings_beside(path, timezone)
        except ImportError as error:
            raise SourceError(str(error)) from error
    if not isinstance(beat_schedule, Mapping):
        raise SourceError(f"Expected a beat_schedule dict at {path}, got {type(beat_schedule).__name__}.")
    zone = celery.timezone()
    return [_entry(str(name), fields, zone) for name, fields in beat_schedule.items()], celery


def _settings_beside(path: str, timezone: str | None) -> CelerySettings:
    """
    Return Celery's other settings, given the path of the schedule dict. The dict's name shows how they are spelled.

    Beside `beat_schedule` they are in lower case, and beside `X_BEAT_SCHEDULE` they have the prefix "X_". For any other
    name, only Django's settings are searched.
    """
    parent, _, name = path.rpartition(".")
    if name == "beat_schedule":
        return CelerySettings(holders=(_holder(parent),), namespace=None, given_timezone=timezone)
    if name.endswith("BEAT_SCHEDULE"):
        prefix = name.removesuffix("BEAT_SCHEDULE")
        namespace = prefix if "_" in prefix else "CELERY_"  # The old name CELERYBEAT_SCHEDULE shows no namespace.
        return CelerySettings(holders=(_holder(parent), settings), namespace=namespace, given_timezone=timezone)
    return CelerySettings(given_timezone=timezone)


def _holder(path: str) -> Any:
    """Return the module or object, such as `app.conf`, from which the dict has just been imported."""
    return sys.modules.get(path) or imported(path, "configuration")


def _entry(name: str, fields: Any, timezone: Any) -> BeatEntry:
    if not isinstance(fields, Mapping) or not isinstance(fields.get("task"), str) or "schedule" not in fields:
        return BeatEntry(
            name=name, task="", problem="Expected a dict with a task name and a schedule. Correct the entry."
        )
    entry = BeatEntry(name=name, task=fields["task"], args=fields.get("args") or (), kwargs=fields.get("kwargs") or {})
    try:
        entry.read_state(fields)
        if not isinstance(options := fields.get("options") or {}, Mapping):
            raise UntranslatableError(f"Expected a dict in `options`, got {type(options).__name__}. Correct the entry.")
        entry.read_options(options)
        entry.timing = timing_of(fields["schedule"], timezone)
        if entry.timing.every and (fields.get("relative") or getattr(fields["schedule"], "relative", False)):
            entry.notes.append("`relative` is not imported. For a local time of day, use a cron expression.")
        entry.notes += [f"The key {key!r} is not imported." for key in fields if key not in READ_KEYS | IGNORED_KEYS]
    except (UntranslatableError, InvalidSchedule) as error:
        entry.problem = str(error)
    return entry


def rounded(timing: Timing) -> Timing:
    """Return the timing of an interval with `relative=True`, which ends on a whole local day, hour or minute."""
    assert timing.every is not None
    day = timedelta(days=1)
    hour = timedelta(hours=1)
    unit = next((unit for unit in (day, hour, timedelta(minutes=1)) if timing.every >= unit), timing.every)
    every = timing.every // unit * unit
    # Intervals count from midnight UTC, which suffices if the zone's offset is a whole number of units all year.
    offsets = (datetime(datetime.now(UTC).year, month, 1, tzinfo=timing.zone).utcoffset() for month in range(1, 13))
    if unit < hour or not any(offset and offset % unit for offset in offsets):
        return replace(timing, every=every)
    # Otherwise only a cron expression follows the local clock, and it can express only a week or an even part of a day.
    if every == 7 * day:
        return parse_timing("@weekly", timezone=timing.timezone)
    if day % every:
        raise UntranslatableError(
            f"A relative interval of {every} cannot be aligned to the clock in {timing.timezone}. Use a crontab, or "
            "remove `relative`."
        )
    return parse_timing("@daily" if every == day else f"0 */{every // hour} * * *", timezone=timing.timezone)


def _interval(every: Any, timezone: Any) -> Timing:
    """Return an interval's timing, with Celery's time zone for `rounded()`."""
    return replace(parse_timing(every=every), timezone=zone_name(timezone))


def timing_of(value: Any, timezone: Any) -> Timing:
    """Translate an entry's `schedule`. Raises UntranslatableError or InvalidSchedule."""
    if isinstance(value, (int, float, timedelta)):
        return _interval(value, timezone)
    # Match the schedule's exact class, because a subclass can override is_due() and run at any time.
    class_name = type(value).__name__
    if class_name == "schedule":
        return _interval(value.run_every, timezone)
    if class_name in ("crontab", "TzAwareCrontab"):
        if class_name == "TzAwareCrontab":
            timezone = value.tz or timezone
        elif value.nowfun is not None:
            raise UntranslatableError(
                "Its crontab has its own clock (nowfun), so its time zone is unknown. Declare it with "
                "@recurring(..., timezone=...)."
            )
        expression = to_cron({name: getattr(value, name) for name in FIELDS})
        return parse_timing(expression, timezone=timezone)
    if class_name in ("solar", "clocked"):
        raise UntranslatableError(SOLAR if class_name == "solar" else ONCE)
    raise UntranslatableError(
        f"Expected a number, a timedelta, a crontab or a schedule, got {class_name}. Declare it with @recurring."
    )


# --- Read the tables of django-celery-beat with plain SQL, so that the package need not be installed --------

Row = dict[str, Any]

TASKS: Final = "django_celery_beat_periodictask"
CRONTABS: Final = "django_celery_beat_crontabschedule"
INTERVALS: Final = "django_celery_beat_intervalschedule"


def read_tables(alias: str, timezone: str) -> list[BeatEntry]:
    """Return all periodic tasks. `timezone` applies where a row has no zone. Raises SourceError. Locks: none."""
    if alias not in connections:
        raise SourceError(f"There is no database {alias!r}. DATABASES has {', '.join(sorted(connections))}.")
    if TASKS not in connections[alias].introspection.table_names():
        raise SourceError(
            f"The database {alias!r} has no table {TASKS}. Name another database with --database, or import a "
            "beat_schedule dict with --from."
        )
    tasks = _rows_by_id(alias, TASKS)
    crons = _rows_by_id(alias, CRONTABS)
    intervals = _rows_by_id(alias, INTERVALS)
    entries = []
    for row in tasks.values():
        entry = BeatEntry(name=row["name"], task=row["task"])
        try:
            entry.read_state(row)
            timing = _row_timing(row, crons.get(row["crontab_id"]), intervals.get(row["interval_id"]), timezone)
            entry.args = _json(row, "args") or []
            entry.kwargs = _json(row, "kwargs") or {}
            options = {name: row.get(name) for name in ("queue", "exchange", "routing_key", "priority")}
            entry.read_options({**options, "expires": row.get("expire_seconds"), "headers": _json(row, "headers")})
            entry.timing = timing  # This comes last, because an entry with a problem must have no timing.
        except (UntranslatableError, InvalidSchedule) as error:
            entry.problem = str(error)
        entries.append(entry)
    return entries


def _rows_by_id(alias: str, table: str) -> dict[int, Row]:
    connection = connections[alias]
    with connection.cursor() as cursor:
        # Older releases of django-celery-beat have fewer columns, so select whichever exist.
        cursor.execute(f"SELECT * FROM {connection.ops.quote_name(table)}")  # noqa: S608  # a constant
        names = [column[0] for column in cursor.description]
        rows = [dict(zip(names, values, strict=True)) for values in cursor.fetchall()]
    return {row["id"]: row for row in rows}


def _row_timing(row: Row, cron: Row | None, interval: Row | None, timezone: str) -> Timing:
    if row.get("clocked_id"):
        raise UntranslatableError(ONCE)
    if interval:
        try:
            every = timedelta(**{interval["period"]: interval["every"]})
        except (TypeError, OverflowError):
            raise UntranslatableError(
                f"Cannot read the interval of {interval['every']} {interval['period']!r}. Correct the row."
            ) from None
        return _interval(every, timezone)
    if cron:
        expression = to_cron({name: expand(name, cron[name]) for name in FIELDS})
        own_zone = cron.get("timezone") if getattr(settings, "DJANGO_CELERY_BEAT_TZ_AWARE", True) else None
        return parse_timing(expression, timezone=own_zone or timezone)
    raise UntranslatableError(SOLAR if row.get("solar_id") else "It has no schedule. Give it one, or delete the row.")


def _json(row: Row, column: str) -> Any:
    try:
        value = json.loads(row.get(column) or "null")
    except (ValueError, RecursionError):
        raise UntranslatableError(f"The column {column} is not valid JSON. Correct the row.") from None
    if _has_tagged_value(value):
        raise UntranslatableError(
            f"The column {column} has a value that Celery decodes into an object (`__type__`). Replace it with plain JSON."
        )
    return value


def _has_tagged_value(value: Any) -> bool:
    if isinstance(value, dict):
        return value.keys() == {"__type__", "__value__"} or any(map(_has_tagged_value, value.values()))
    return isinstance(value, list) and any(map(_has_tagged_value, value))
