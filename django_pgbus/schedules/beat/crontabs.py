"""
Translate Celery's crontab fields into a cron expression with the same run times.

The text of a field cannot be copied. Celery's ranges wrap around ("fri-mon"), and Celery requires both the day of the month
and the weekday to match, where cron accepts either. So each field is expanded to its values and written anew.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Final

from django_pgbus.reprs import short_repr
from django_pgbus.schedules.beat.entries import UntranslatableError

# Named as the attributes of celery.schedules.crontab and the columns of django-celery-beat, in cron's order.
FIELDS: Final = {
    "minute": range(60),
    "hour": range(24),
    "day_of_month": range(1, 32),
    "month_of_year": range(1, 13),
    "day_of_week": range(7),
}
NAMES: Final = {
    **{name: number for number, name in enumerate(("sun", "mon", "tue", "wed", "thu", "fri", "sat"))},
    **{
        name: number
        for number, name in enumerate(
            ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"), start=1
        )
    },
}
PART: Final = re.compile(r"(?:\*|(?P<first>\w+)-(?P<last>\w+))(?:/(?P<step>[1-9]\d{0,5}))?|(?P<single>\w+)", re.ASCII)
WEEKS_OF_MONTH: Final = [list(range(first, first + 7)) for first in (1, 8, 15, 22)]


def expand(field: str, text: str) -> set[int]:
    """Return the values that Celery reads from the text of a field. Raises UntranslatableError."""
    allowed = FIELDS[field]
    error = UntranslatableError(
        f"Cannot read the {field} {short_repr(text)}: expected values from {allowed[0]} to {allowed[-1]}, ranges or "
        "steps. Correct the crontab."
    )

    def position(word: str) -> int:
        number = int(word) if word.isdigit() else NAMES.get(word[:3].lower())
        if number is None or number not in allowed:
            raise error
        return allowed.index(number)

    values: set[int] = set()
    for part in text.split(","):
        if (match := PART.fullmatch(part.strip())) is None:
            raise error
        span = list(allowed)
        if match["single"]:
            span = [span[position(match["single"])]]
        elif match["first"]:
            first, last = position(match["first"]), position(match["last"])
            span = span[first : last + 1] if first <= last else span[first:] + span[: last + 1]
        values.update(span[:: int(match["step"] or 1)])
    return values


def to_cron(values: Mapping[str, Collection[int]]) -> str:
    """Return the cron expression for the values of each field. Raises UntranslatableError."""
    minute, hour, day, month, weekday = (_write(sorted(values[name]), allowed) for name, allowed in FIELDS.items())
    # Celery requires both the day of the month and the weekday to match. Cron does so only if one of the two fields
    # starts with "*".
    if not day.startswith("*") and not weekday.startswith("*"):
        days = sorted(values["day_of_month"])
        if days not in WEEKS_OF_MONTH:
            raise UntranslatableError(
                f"Celery runs it when the day of the month ({day}) and the weekday ({weekday}) both match, but cron "
                f'would run it when either does. Schedule it as "{minute} {hour} {day} {month} *" and let the task '
                "check the weekday of current_slot()."
            )
        week = WEEKS_OF_MONTH.index(days) + 1
        day, weekday = "*", ",".join(f"{number}#{week}" for number in sorted(values["day_of_week"]))
    return f"{minute} {hour} {day} {month} {weekday}"


def _write(values: list[int], allowed: range) -> str:
    if not values:
        raise UntranslatableError("A field of the crontab is empty, so it never runs. Remove the entry.")
    if values == list(allowed):
        return "*"
    if len(values) > 2:
        step = values[1] - values[0]
        if values == list(allowed[::step]):
            return f"*/{step}"
        if values == list(range(values[0], values[-1] + 1, step)):
            return f"{values[0]}-{values[-1]}" + (f"/{step}" if step > 1 else "")
    return ",".join(map(str, values))
