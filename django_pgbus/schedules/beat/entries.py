"""A periodic task of Celery beat, in one form whether it was read from django-celery-beat or a `beat_schedule` dict."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Final

from django.conf import settings
from django.utils.timezone import make_aware

from django_pgbus.schedules.definition import MAX_NAME_CHARS
from django_pgbus.schedules.missed import Missed
from django_pgbus.schedules.timing import Timing
from django_pgbus.utils.reprs import short_repr

SOLAR: Final = "Solar schedules are not supported. Schedule a daily task that enqueues the job with run_after."
ONCE: Final = "It runs only once. If it has not run yet, enqueue it with using(run_after=...)."
CELERY_DEFAULT_QUEUE: Final = "celery"
DROPPED_OPTIONS: Final = {
    "priority": "The priority is not imported, because its meaning depends on Celery's broker (0 is highest on Redis and "
    "lowest on RabbitMQ). Set @task(priority=...), where a higher number runs first.",
    "expires": 'The expiry of jobs is not imported. To keep jobs from piling up, use overlap="skip".',
    "headers": "The headers are not imported. Pass their values as arguments.",
    "exchange": "The exchange is not imported. Only the queue name routes a job.",
    "routing_key": "The routing key is not imported. Only the queue name routes a job.",
}


class SourceError(Exception):
    """The django-celery-beat tables or the `beat_schedule` dict cannot be read at all."""


class UntranslatableError(Exception):
    """One periodic task of Celery beat cannot be expressed as a schedule. The message gives the reason and what to do."""


@dataclass(slots=True, kw_only=True)
class BeatEntry:
    """One periodic task. It has either a `timing` or a `problem`. `notes` lists what will differ from Celery."""

    name: str
    task: str
    timing: Timing | None = None
    problem: str = ""
    args: Any = field(default=(), repr=False)
    kwargs: Any = field(default=None, repr=False)
    queue: str | None = None  # With None, the schedule uses the task's own queue.
    # Whether the options name any queue, even the default one. If not, Celery's routes apply, and the report notes them.
    names_queue: bool = False
    paused: bool = False
    missed: Missed = "latest"  # Beat also runs an overdue task once.
    notes: list[str] = field(default_factory=list)

    def read_options(self, options: Mapping[str, Any]) -> None:
        """
        Set the entry's queue from Celery's apply_async() options, and add a note for the report about each other option.

        Raises UntranslatableError.
        """
        for name, value in options.items():
            if value in (None, "", {}) or (name == "countdown" and value == 0):
                continue
            if name == "queue":
                queue = getattr(value, "name", value)  # Celery also accepts a kombu.Queue.
                self.names_queue = True
                self.queue = None if queue == CELERY_DEFAULT_QUEUE else queue
            elif name in ("countdown", "eta"):
                raise UntranslatableError(
                    f"The option {name} delays each job. Remove it and add the delay to the schedule's time."
                )
            else:
                note = DROPPED_OPTIONS.get("expires" if name == "expire_seconds" else name)
                self.notes.append(note or f"The option {name!r} is not imported. Set it on the task.")

    def read_state(self, fields: Mapping[str, Any]) -> None:
        """
        Apply the fields with which django-celery-beat decides whether a task runs. A row or a dict entry can have them.

        A task that is disabled or starts in the future is imported paused. Raises UntranslatableError for one that ends.
        """
        if fields.get("one_off"):
            raise UntranslatableError(ONCE)
        self.paused = not fields.get("enabled", True)
        now = datetime.now(UTC)
        if expires := _aware_time(fields, "expires"):
            if expires <= now:
                raise UntranslatableError(
                    f"It expired at {expires.isoformat()}. If you still need it, clear `expires`."
                )
            raise UntranslatableError(
                f"It ends at {expires.isoformat()}, but a schedule has no end. Clear `expires`, import it, and call "
                "unschedule() at that time."
            )
        if (start := _aware_time(fields, "start_time")) and start > now:
            self.paused = True
            self.notes.append(f"It starts at {start.isoformat()}. It is imported paused; resume it at that time.")


def schedule_name(name: str) -> str:
    """Return the name under which workers fire an entry. Celery names an unnamed one after its call, which can be long."""
    if len(name) <= MAX_NAME_CHARS and name.isprintable():
        return name
    digest = hashlib.sha256(ascii(name).encode()).hexdigest()[:8]
    printable_name = "".join(filter(str.isprintable, name))
    suffix = f":{digest}"
    return printable_name[: MAX_NAME_CHARS - len(suffix)] + suffix


def _aware_time(fields: Mapping[str, Any], name: str) -> datetime | None:
    if (value := fields.get(name)) is None:
        return None
    if not isinstance(value, datetime):
        raise UntranslatableError(f"Expected a datetime in `{name}`, got {type(value).__name__}. Correct the entry.")
    return value if value.tzinfo else make_aware(value, UTC if settings.USE_TZ else None)


# --- Translate Celery's crontab fields into a cron expression with the same run times -----------------------
# The text of a field cannot be copied. Celery's ranges wrap around ("fri-mon"), and Celery requires both the day of the
# month and the weekday to match, where cron accepts either. So each field is expanded to its values and written anew.

# Named as the attributes of celery.schedules.crontab and the columns of django-celery-beat, in cron's order.
FIELDS: Final = {
    "minute": range(60),
    "hour": range(24),
    "day_of_month": range(1, 32),
    "month_of_year": range(1, 13),
    "day_of_week": range(7),
}
WEEKDAYS: Final = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
NUMBERS_BY_NAME: Final = {
    **{name: number for number, name in enumerate(WEEKDAYS)},
    **{name: number for number, name in enumerate(MONTHS, start=1)},
}
# One comma-separated part of a field: "*" or "first-last", either with an optional "/step", or a single value.
PART: Final = re.compile(r"(?:\*|(?P<first>\w+)-(?P<last>\w+))(?:/(?P<step>[1-9]\d{0,5}))?|(?P<single>\w+)", re.ASCII)


def expand(field: str, text: str) -> set[int]:
    """Return the values that Celery reads from the text of a field. Raises UntranslatableError."""
    valid_values = FIELDS[field]
    error = UntranslatableError(
        f"Cannot read the {field} {short_repr(text)}: expected values from {valid_values[0]} to {valid_values[-1]}, "
        "ranges or steps. Correct the crontab."
    )

    def position(word: str) -> int:
        number = int(word) if word.isdigit() else NUMBERS_BY_NAME.get(word[:3].lower())
        if number is None or number not in valid_values:
            raise error
        return valid_values.index(number)

    values: set[int] = set()
    for part in text.split(","):
        if (match := PART.fullmatch(part.strip())) is None:
            raise error
        span = list(valid_values)
        if match["single"]:
            span = [span[position(match["single"])]]
        elif match["first"]:
            first, last = position(match["first"]), position(match["last"])
            wraps_around = first > last
            span = span[first:] + span[: last + 1] if wraps_around else span[first : last + 1]
        values.update(span[:: int(match["step"] or 1)])
    return values


def to_cron(values: Mapping[str, Collection[int]]) -> str:
    """Return the cron expression for the values of each field. Raises UntranslatableError."""
    minute, hour, day, month, weekday = (
        _field_text(sorted(values[name]), valid_values) for name, valid_values in FIELDS.items()
    )
    # Celery requires both the day of the month and the weekday to match. Cron does so only if one of the two fields
    # starts with "*", or the weekday with "+".
    if not (day.startswith("*") or weekday.startswith("*")):
        weekday = f"+{weekday}"
    return f"{minute} {hour} {day} {month} {weekday}"


def _field_text(values: list[int], valid_values: range) -> str:
    if not values:
        raise UntranslatableError("A field of the crontab is empty, so it never runs. Remove the entry.")
    if values == list(valid_values):
        return "*"
    if len(values) > 2:
        step = values[1] - values[0]
        if values == list(valid_values[::step]):
            return f"*/{step}"
        if values == list(range(values[0], values[-1] + 1, step)):
            return f"{values[0]}-{values[-1]}" + (f"/{step}" if step > 1 else "")
    return ",".join(map(str, values))
