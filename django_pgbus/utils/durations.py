"""
Read a duration: a number of seconds or a timedelta in code, or text in the admin, a command or a setting.

For a text with two readings, the functions raise ValueError with a translated message that names both.
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import timedelta
from typing import Final

from django.apps import apps
from django.utils import dateparse
from django.utils.translation import gettext, gettext_noop

from django_pgbus.utils.reprs import short_repr

MAX_DAYS: Final = 36_500
MAX_CHARACTERS: Final = 200
# Operators paste durations from pages in English, German and French.
SECONDS_PER_UNIT: Final = {
    name: seconds
    for seconds, names in {
        0.001: "ms",
        1: "s sec secs second seconds sek sekunde sekunden seconde secondes",
        60: "m min mins minute minutes minuten",
        3_600: "h hr hrs hour hours std stunde stunden heure heures",
        86_400: "d day days tag tage tagen j jour jours",  # codespell:ignore
        604_800: "w week weeks woche wochen semaine semaines",
    }.items()
    for name in names.split()
}
# One amount of a duration, such as "1.5h" or "2 hours and ".
_AMOUNT: Final = re.compile(r"(\d{1,12}(?:[.,][0-9]{1,6})?) ?([a-zA-Z]+)\.?,? ?(?:and |und |et )?")
# "1,000" is one in German and a thousand in English, and "1.000" the reverse.
_GROUPED_NUMBER: Final = re.compile(r"[1-9][0-9]{0,2}(?:[., ][0-9]{3})+")
# Django's forms that have one reading: those with hours, minutes and seconds, and those of ISO 8601.
_DJANGO_FORM: Final = re.compile(r":.+:|^\+?P.*[0-9]")


def parse_seconds(text: str) -> float:
    """
    Return the value of a field that is in seconds: "90", "01:30:00", "PT90S", or what `parse_duration()` reads.

    The caller must check the range, in a way that also refuses NaN.
    """
    cleaned = single_spaced(text)
    with suppress(OverflowError):
        if _DJANGO_FORM.search(cleaned) and (duration := dateparse.parse_duration(cleaned)) is not None:
            return duration.total_seconds()
    _refuse_grouped(cleaned)
    with suppress(ValueError):
        return float(cleaned.replace(",", "."))
    return parse_duration(text).total_seconds()


def parse_duration(text: str) -> timedelta:
    """Return a duration such as "10min", "10 minutes", "1h30m" or "2 H"."""
    cleaned = single_spaced(text)
    if (duration := sum_of_amounts(cleaned)) is not None:
        return duration
    if cleaned.count(":") == 1:
        message = gettext_noop(
            "Expected a duration with units, such as 1h30m or 1min30s, got %(text)s, which could be hours and minutes "
            "or minutes and seconds."
        )
    else:
        message = gettext_noop("Expected a duration with a unit, such as 30s, 10min, 1h30m or 7d, got %(text)s.")
    raise _refusal(message, text)


def sum_of_amounts(text: str) -> timedelta | None:
    """Return the duration of a text such as "1h 30min", or None if it contains anything else."""
    amounts = _AMOUNT.findall(text)
    other_text = _AMOUNT.sub("", text)
    if not amounts or other_text or any(unit.lower() not in SECONDS_PER_UNIT for _number, unit in amounts):
        return None
    seconds = 0.0
    for number, unit in amounts:
        if unit == "M":
            message = gettext_noop("Expected min for minutes or d for days, got M, which could also mean months.")
            raise _refusal(message, text)
        _refuse_grouped(number)
        seconds += float(number.replace(",", ".")) * SECONDS_PER_UNIT[unit.lower()]
    if seconds > MAX_DAYS * SECONDS_PER_UNIT["d"]:
        message = gettext_noop("Expected a duration of at most %(days)s days, got %(text)s.")
        raise _refusal(message, text)
    return timedelta(seconds=seconds)


def _refuse_grouped(number: str) -> None:
    if _GROUPED_NUMBER.fullmatch(number):
        message = gettext_noop(
            "Expected a number such as 3600 or 3.6, got %(text)s, which may or may not be grouped in thousands."
        )
        raise _refusal(message, number)


def _refusal(message: str, text: str) -> ValueError:
    if apps.ready:  # The settings are read earlier, when Django cannot translate yet.
        message = gettext(message)
    return ValueError(message % {"text": short_repr(text), "days": MAX_DAYS})


def single_spaced(text: object) -> str:
    """Return the text with single spaces, since pages print non-breaking ones. Return "" for unusable input."""
    cleaned = " ".join(text.split(maxsplit=MAX_CHARACTERS)) if isinstance(text, str) else ""
    return cleaned if len(cleaned) <= MAX_CHARACTERS else ""


def as_seconds(value: object) -> float | None:
    """
    Return a number or a timedelta as seconds, or None for any other value, including True and False.

    The caller must check the range, in a way that also refuses NaN. An integer is returned unchanged, because converting a
    huge one to float would raise OverflowError before that check.
    """
    if isinstance(value, timedelta):
        return value.total_seconds()
    return value if isinstance(value, (int, float)) and not isinstance(value, bool) else None


def looks_like_days(value: object) -> bool:
    """Return whether a time to keep something is a bare number so small that days were probably meant."""
    return isinstance(value, (int, float)) and 1 <= value <= 366
