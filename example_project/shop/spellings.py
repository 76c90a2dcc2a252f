"""
Normalize local number and date formats to `1234.56` and `2024-06-17`.

If a value cannot be converted with certainty, it is returned unchanged so that validation rejects it.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable
from datetime import date, datetime
from decimal import Decimal

# Day, month and year, or month, day and year. Dates with dots are always day first.
DAY_AND_MONTH = re.compile(r"(\d{1,2})[/-](\d{1,2})[/-](\d{4})", re.ASCII)
UNAMBIGUOUS_FORMATS = (
    *("%Y-%m-%d", "%Y/%m/%d", "%Y.%m.%d", "%d.%m.%Y"),
    *("%d %b %Y", "%d %B %Y", "%d-%b-%Y", "%b %d, %Y", "%B %d, %Y"),
)


def whole_number(text: str) -> str:
    """Convert `3.0` or `3.00` to `3`. Leave `3.000` unchanged, because it may mean three thousand."""
    return found[1] if (found := re.fullmatch(r"(-?\d+)[.,]00?", text, re.ASCII)) else text


def amount(text: str) -> str:
    """Normalize an amount with a decimal comma or an exponent, or with thousands separators and a decimal part."""
    if found := re.fullmatch(r"(-?\d+),(\d{1,2})", text, re.ASCII):
        return f"{found[1]}.{found[2]}"
    grouped = r"(-?\d{1,3}(?P<group>[.,' \xa0\u202f])\d{3}(?:(?P=group)\d{3})*)(?!(?P=group))[.,](\d{1,2})"
    if found := re.fullmatch(grouped, text, re.ASCII):
        return f"{found[1].replace(found['group'], '')}.{found[3]}"
    if re.fullmatch(r"-?\d([.,]\d{1,15})?[eE][+-]\d{1,2}", text, re.ASCII):
        return f"{Decimal(text.replace(',', '.')).normalize():f}"
    return text


def is_day_first(texts: Iterable[str]) -> bool | None:
    """Return whether a file's dates put the day first, or None if the dates are all ambiguous or disagree."""
    orders = set()
    for text in texts:
        if found := DAY_AND_MONTH.fullmatch(text):
            day_first, month_first = _readings(found)
            if bool(day_first) != bool(month_first):
                orders.add(bool(day_first))
    return orders.pop() if len(orders) == 1 else None


def day(text: str, *, day_first: bool | None) -> str:
    """Return the date in ISO format. `day_first` decides for a date that can be read in two ways."""
    readings = possible_dates(text)
    if len(readings) == 2 and day_first is not None:
        return readings[0 if day_first else 1].isoformat()
    return readings[0].isoformat() if len(readings) == 1 else text


def possible_dates(text: str) -> list[date]:
    """Return the dates that the text can mean, the day-first reading before the month-first one."""
    if found := DAY_AND_MONTH.fullmatch(text):
        return list(dict.fromkeys(filter(None, _readings(found))))
    for pattern in UNAMBIGUOUS_FORMATS if text.isascii() else ():
        with contextlib.suppress(ValueError):
            return [datetime.strptime(text, pattern).date()]
    return []


def _readings(found: re.Match[str]) -> tuple[date | None, date | None]:
    first, second, year = map(int, found.groups())
    return _date(year, second, first), _date(year, first, second)


def _date(year: int, month: int, day: int) -> date | None:
    try:
        return date(year, month, day)
    except ValueError:
        return None
