"""
Read times and names as operators type them, for the admin, the command line and MCP. `utils/durations.py` reads durations.

Every function raises ValueError with a translated message that says what is wrong.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from difflib import get_close_matches
from functools import cache
from typing import Any, Final
from zoneinfo import ZoneInfo, available_timezones

from django.utils import translation
from django.utils.dateparse import parse_datetime
from django.utils.dates import MONTHS
from django.utils.timezone import get_current_timezone, is_naive
from django.utils.translation import gettext

from django_pgbus.operations.reporting import inputs_sql
from django_pgbus.operations.reporting.filters import MAX_CHARACTERS, JobFilter
from django_pgbus.operations.reporting.task_names import declared_names
from django_pgbus.utils.durations import single_spaced, sum_of_amounts
from django_pgbus.utils.reprs import short_repr
from django_pgbus.utils.timezones import aware

ONE_DAY: Final = timedelta(days=1)
SAMPLED_JOBS_PER_TABLE: Final = 2_000
_AGO: Final = re.compile(r"^(?:vor|il y a|last) | ago$", re.IGNORECASE)  # codespell:ignore
_AHEAD: Final = re.compile(r"^(?:in|dans) ", re.IGNORECASE)
_CLOCK: Final = re.compile(
    r"(?:(?P<day>.+?)(?:,? |T))??"  # an optional date, which `_parse_date()` reads
    r"(?P<hour>[0-9]{1,2})(?=:| ?[ap]\.?m)"  # A number is an hour only if a colon, "am" or "pm" follows.
    r"(?::(?P<minute>[0-9]{2})(?::(?P<second>[0-9]{2})(?:\.(?P<fraction>[0-9]{1,6}))?)?)?"  # ":30:59.123"
    r"(?: ?(?P<am_pm>[ap])\.?m\b\.?| Uhr)?"  # "pm", " p.m." or the German " Uhr"
    r" ?(?P<zone>[a-z+-][\w/:+-]*)?",  # "CEST", "+02:00" or "Europe/Berlin"
    re.IGNORECASE,
)
# "14.30" after a date is 14:30 to many people, 14:18 in ISO 8601, and 14:00:00.3 to some versions of Python.
_DOTTED_TIME: Final = re.compile(r"[0-9][T +][0-9]{1,2}(?::?[0-9]{2})?[.,]0*[1-9]", re.IGNORECASE)
_WEEKDAY: Final = r"(?:[^\W\d]+\.?,? )?"  # any word before a date, such as "Thu, "
_DATES: Final = (
    r"(?P<year>\d{4})[-/](?P<month>\d\d?)[-/](?P<day>\d\d?)",  # 2030-01-31
    r"(?P<day>\d\d?)[./](?P<month>\d\d?)[./](?P<year>\d{4})",  # 31.01.2030 or 31/01/2030
    r"(?P<month>[^\W\d]{3,})\.? (?P<day>\d\d?),? (?P<year>\d{4})",  # Jan. 31, 2030
    r"(?P<day>\d\d?)\.? (?:de )?(?P<month>[^\W\d]{3,})\.?,? (?:de )?(?P<year>\d{4})",  # 31. Mai 2030
)
_OFFSET_OR_ABBREVIATION: Final = re.compile(r"[0-9]|^[a-z]{1,4}t$", re.IGNORECASE)  # "GMT+2" or "CEST"
MIN_SIMILARITY: Final = 0.75
MAX_SUGGESTIONS: Final = 3
MAX_POSITION_DIGITS: Final = 18
# Digits, which may be grouped in thousands as the pages print them in any language.
_POSITION: Final = re.compile(r"[0-9]+|[0-9]{1,3}(?:[,.\s][0-9]{3})+")


class _AmbiguousError(ValueError):
    """A time has two readings. The message has a placeholder for the text."""


def parse_time(text: str, *, since: datetime | None = None) -> datetime:
    """
    Return the time that an age ("30m", "2 h ago") or a date and time stands for.

    An age counts back from the database's clock. A time may be ISO 8601 or in any form that the admin and the command line
    print. Without a zone it is in the current time zone, and without a date it is the last such time.

    For the end of a range, pass its start as `since`. At noon, "08:00" to "18:00" then ends today, not yesterday.
    """
    cleaned = single_spaced(text)
    if (age := sum_of_amounts(_AGO.sub("", cleaned))) is not None:
        return _now() - age
    if (delay := sum_of_amounts(_AHEAD.sub("", cleaned))) is not None:
        return _now() + delay
    when, has_date = _parse_moment_or_explain(text)
    if not has_date and when > _now() and (since is None or when - ONE_DAY >= since):
        when -= ONE_DAY
    return when.astimezone(UTC)


def parse_future(text: str) -> datetime | timedelta:
    """Return a duration from now ("10min", "in 2 h") or a time. A time without a date is the next such time."""
    if (delay := sum_of_amounts(_AHEAD.sub("", single_spaced(text)))) is not None:
        return delay
    when, has_date = _parse_moment_or_explain(text)
    if not has_date and when < _now():
        when += ONE_DAY
    return when.astimezone(UTC)


def parse_position(text: str) -> int | None:
    """Parse a position in a stream, or return None if it is invalid."""
    digits = re.sub(r"\D", "", text)
    return int(digits) if _POSITION.fullmatch(text) and len(digits) <= MAX_POSITION_DIGITS else None


def parse_timestamp(text: str) -> datetime | None:
    """Parse an ISO 8601 timestamp, or return None if it is invalid."""
    try:
        timestamp = parse_datetime(text)
        if timestamp is None or is_naive(timestamp):
            return timestamp
        # Convert to UTC, because PostgreSQL rejects time zone offsets of 16 hours or more.
        return timestamp.astimezone(UTC)
    except (ValueError, OverflowError):
        return None


def _now() -> datetime:
    return datetime.fromtimestamp(inputs_sql.NOW.row().epoch, UTC)


def _parse_moment_or_explain(text: str) -> tuple[datetime, bool]:
    try:
        when, has_date = _parse_moment(single_spaced(text))
        when.astimezone(UTC)  # This overflows near the years 1 and 9999.
    except _AmbiguousError as error:
        message = str(error)
    except (ValueError, OverflowError):
        message = gettext(
            "Expected a duration such as 30min, 1h or 7d, or a time such as 2030-01-31 14:00 or 2030-01-31 14:00 UTC, "
            "got %(text)s."
        )
    else:
        return when, has_date
    raise ValueError(message % {"text": short_repr(text)})


def _parse_moment(text: str) -> tuple[datetime, bool]:
    """Return a time in its own zone, and whether the text has a date. Without one, the time is today's."""
    if _DOTTED_TIME.search(text):
        raise _AmbiguousError(
            gettext(
                "Expected a time with a colon, such as 14:30, got %(text)s, which could end in minutes or a fraction."
            )
        )
    if iso_time := parse_datetime(text):
        return aware(iso_time), True
    text = text.replace("noon", "12:00").replace("midnight", "0:00")  # Django's English formats print these words.
    clock = _CLOCK.fullmatch(text)
    if clock is None:  # A date alone means the start of that day.
        return aware(datetime.combine(_parse_date(text), time())), True
    day = _parse_date(clock["day"]) if clock["day"] else None
    return _in_zone(day, _time_of_day(clock), (clock["zone"] or "").upper()), day is not None


def _in_zone(day: date | None, time_of_day: time, zone_name: str) -> datetime:
    # Try the current zone first, since an abbreviation such as CEST is recognized only for that. When clocks go back, 02:30
    # occurs twice: `fold` 0 is the one in CEST, and 1 the one in CET.
    for fold in (0, 1):
        local = _on_day(day, time_of_day, get_current_timezone()).replace(fold=fold)
        if zone_name in ("", local.tzname()):
            return local
    return _on_day(day, time_of_day, _parse_zone(zone_name))


def _time_of_day(clock: re.Match[str]) -> time:
    hour = int(clock["hour"])
    if clock["am_pm"] and hour <= 12:
        hour %= 12  # 12 a.m. is 0:00.
        if clock["am_pm"].lower() == "p":
            hour += 12
    microseconds = int((clock["fraction"] or "").ljust(6, "0"))
    return time(hour, int(clock["minute"] or 0), int(clock["second"] or 0), microseconds)


def _on_day(day: date | None, time_of_day: time, zone: tzinfo | None) -> datetime:
    """Return that time on `day` or, without one, on the day that it is now in the zone."""
    return datetime.combine(day or datetime.now(zone).date(), time_of_day, zone)


def _parse_zone(name: str) -> tzinfo | None:
    """Return the zone for an offset, such as "Z" or "UTC+02:00", or for an IANA name in any case."""
    if offset := re.fullmatch(r"(?:UTC|GMT)?(Z|[+-][0-9:]+)", name):
        return time.fromisoformat(f"00:00{offset[1]}").tzinfo
    return ZoneInfo(time_zone(name))


def _parse_date(text: str) -> date:
    """Return a date in one of the forms of `_DATES`. Raise ValueError if it has none of them, or is ambiguous."""
    for form in _DATES:
        if match := re.fullmatch(_WEEKDAY + form, text):
            break
    else:
        raise ValueError(text)

    language = translation.to_language(translation.get_language() or "en")
    year = int(match["year"])
    day = int(match["day"])
    if not match["month"].isdigit():
        return date(year, _month_number(match["month"], language), day)

    month = int(match["month"])
    # 02/03/2030 is 2 March on French pages, but may mean February 3 in English. So in English, reject it as ambiguous.
    if re.search(r"/\d{4}", text) and language in ("en", "en-us") and day <= 12 and day != month:
        raise _AmbiguousError(
            gettext("Expected a date such as 2030-01-31, got %(text)s, which could start with the day or the month.")
        )
    return date(year, month, day)


def _month_number(abbreviation: str, language: str) -> int:
    """Return the number of the month whose name starts like this. Raise ValueError unless exactly one does."""
    numbers = {number for name, number in _months(language) if name.startswith(abbreviation.casefold())}
    if len(numbers) != 1:
        raise ValueError(abbreviation)
    return numbers.pop()


@cache
def _months(language: str) -> list[tuple[str, int]]:
    """Return Django's month names in the languages that pages print, because operators paste times from there."""
    names = []
    for language_code in ("en", "de", "fr", language):
        with translation.override(language_code):
            names += [(str(name).casefold(), number) for number, name in MONTHS.items()]
    return names


# --- Names ---------------------------------------------------------------------------------------------------


def resolve_name(text: str, known: Iterable[str]) -> str:
    """
    Return the known name that `text` spells, apart from spaces around it and its case. An exact match wins.

    `known` must be complete, as the states, workers and schedules are. For the names in a job filter, use `corrected()`.
    """
    names = set(known)
    matches = _equal_ignoring_case(text, names)
    if len(matches) == 1:
        return matches[0]
    message = gettext("%(text)s matches several names.") if matches else gettext("%(text)s is not a known name.")
    raise ValueError(f"{message % {'text': short_repr(text)}} {suggestion(text, names)}".strip())


def suggestion(text: str, known: Iterable[str]) -> str:
    """Return "Did you mean 'payments'?" with the known names that are closest to `text`, or "" if none is close."""
    closest = _closest_names(text, sorted(set(known) - {text}))
    if not closest:
        return ""
    alternatives = gettext(" or ").join(map(short_repr, closest[:MAX_SUGGESTIONS]))
    return gettext("Did you mean %(names)s?") % {"names": alternatives}


def _closest_names(text: str, names: list[str]) -> list[str]:
    """Return the names that resemble `text`. The examples are what an operator may type for "shop.tasks.send_mail"."""
    if matches := _equal_ignoring_case(text, names):  # "Shop.Tasks.Send_Mail"
        return matches

    typed = text.strip().casefold()[:MAX_CHARACTERS]
    last_parts = {name: _last_part(name) for name in names}
    if matches := [name for name in names if last_parts[name] == typed.replace(" ", "_")]:  # "send mail"
        return matches

    names_by_folded = {name.casefold(): name for name in names}
    if matches := get_close_matches(typed, names_by_folded, n=1, cutoff=MIN_SIMILARITY):  # "shop.task.send_mails"
        return [names_by_folded[matches[0]]]

    close_parts = get_close_matches(_last_part(typed), set(last_parts.values()), n=1, cutoff=MIN_SIMILARITY)
    return [name for name in names if last_parts[name] in close_parts]  # "send_mails"


def _last_part(name: str) -> str:
    """Return "charge" for "shop.tasks.Charge"."""
    return re.split("[./]", name.casefold())[-1]


def time_zone(text: str) -> str:
    """Return the IANA name of a time zone, such as "UTC" for "utc"."""
    if matches := _equal_ignoring_case(text, _time_zones()):
        return matches[0]
    # A similar name would be another zone: "Etc/GMT+2" is four hours behind GMT+2, and "EST" seven behind CEST.
    hint = "" if _OFFSET_OR_ABBREVIATION.search(text) else suggestion(text, _time_zones())
    message = gettext("Expected the name of a time zone, such as Europe/Berlin or UTC, got %(text)s.")
    raise ValueError(f"{message % {'text': short_repr(text)}} {hint}".strip())


def corrected(filter: JobFilter) -> tuple[JobFilter | None, str]:
    """
    Explain why a filter found no job. Call it only then, so that an exact name always wins.

    Return the filter with the task, queue and exception spelled as recent jobs or the code have them, or None if that
    changes nothing, and a hint that names the closest spellings. A list may show the corrected filter's jobs if it says so.
    An action must only show the hint, because it would otherwise change jobs that the operator did not name.
    """
    typed_names = {field: getattr(filter, field) for field in ("task", "queue", "exception") if getattr(filter, field)}
    recent_jobs = inputs_sql.RECENT_NAMES.rows(limit=SAMPLED_JOBS_PER_TABLE) if typed_names else []

    corrections: dict[str, Any] = {}
    hints = []
    for field, text in typed_names.items():
        names = _existing_names(field, text, recent_jobs)
        if text in names:
            continue
        if hint := suggestion(text, names):
            hints.append(hint)
        matches = _equal_ignoring_case(text, names)
        if len(matches) == 1:
            corrections[field] = matches[0]

    corrected_filter = replace(filter, **corrections) if corrections else None
    return corrected_filter, " ".join(hints)


def _existing_names(field: str, text: str, recent_jobs: list[Any]) -> set[str]:
    """Return the names with which to compare the text in this field of a filter."""
    names = {getattr(job, field) for job in recent_jobs} - {None}
    if field == "task":
        return names | declared_names()
    if field == "exception" and "." not in text:  # The operator has typed a bare class name, not a dotted path.
        return {name.rpartition(".")[2] for name in names}
    return names


def is_unknown_short_name(task: str) -> bool:
    """Return whether `task` has no dot or slash, like "send_mail", and is the name of neither a handler nor a recent job."""
    if not task or "." in task or "/" in task or task in declared_names():
        return False
    return all(row.task != task for row in inputs_sql.RECENT_NAMES.rows(limit=SAMPLED_JOBS_PER_TABLE))


def _equal_ignoring_case(text: str, names: Iterable[str]) -> list[str]:
    """Return the names that equal `text` apart from case and surrounding spaces. If one is exact, return only that."""
    stripped = text.strip()
    matches = sorted(name for name in names if name.strip().casefold() == stripped.casefold())
    for exact in (text, stripped):
        if exact in matches:
            return [exact]
    return matches


_time_zones: Final = cache(available_timezones)
