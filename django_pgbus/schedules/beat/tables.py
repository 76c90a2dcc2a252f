"""Read the tables of django-celery-beat with plain SQL, so that the package need not be installed."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any, Final

from django.conf import settings
from django.db import connections

from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.schedules.beat import crontabs
from django_pgbus.schedules.beat.entries import ONCE, SOLAR, BeatEntry, SourceError, UntranslatableError
from django_pgbus.schedules.timing import Timing, parse_timing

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
    tasks, crons, intervals = (_rows(alias, table) for table in (TASKS, CRONTABS, INTERVALS))
    entries = []
    for row in tasks.values():
        entry = BeatEntry(name=row["name"], task=row["task"])
        try:
            entry.read_state(row)
            timing = _timing(row, crons.get(row["crontab_id"]), intervals.get(row["interval_id"]), timezone)
            entry.args, entry.kwargs = _json(row, "args") or [], _json(row, "kwargs") or {}
            options = {name: row.get(name) for name in ("queue", "exchange", "routing_key", "priority")}
            entry.read_options({**options, "expires": row.get("expire_seconds"), "headers": _json(row, "headers")})
            entry.timing = timing
        except (UntranslatableError, InvalidSchedule) as error:
            entry.problem = str(error)
        entries.append(entry)
    return entries


def _rows(alias: str, table: str) -> dict[int, Row]:
    connection = connections[alias]
    with connection.cursor() as cursor:
        # Older releases have fewer columns, so select whichever exist.
        cursor.execute(f"SELECT * FROM {connection.ops.quote_name(table)}")  # noqa: S608  # a constant
        names = [column[0] for column in cursor.description]
        rows = [dict(zip(names, values, strict=True)) for values in cursor.fetchall()]
    return {row["id"]: row for row in rows}


def _timing(row: Row, cron: Row | None, interval: Row | None, timezone: str) -> Timing:
    if row.get("clocked_id"):
        raise UntranslatableError(ONCE)
    if interval:
        try:
            every = timedelta(**{interval["period"]: interval["every"]})
        except (TypeError, OverflowError):
            raise UntranslatableError(
                f"Cannot read the interval of {interval['every']} {interval['period']!r}. Correct the row."
            ) from None
        return parse_timing(every=every, timezone=timezone)
    if cron:
        expression = crontabs.to_cron({name: crontabs.expand(name, cron[name]) for name in crontabs.FIELDS})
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
