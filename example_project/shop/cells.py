"""Form fields for numbers and dates as spreadsheets save them. A value that has two readings is refused."""

from __future__ import annotations

import contextlib
import functools
import re
from datetime import date
from decimal import Decimal

from django import forms

CURRENCY_SIGN = re.compile(r"^(-?)[$€£]\s*|\s?[$€£]$")
THOUSANDS_OR_DECIMALS = re.compile(r"[1-9]\d{0,2}[.,]\d{3}")
WITH_THOUSANDS = re.compile(r"-?[1-9]\d{0,2}(?P<mark>[.,'\u2019\s])\d{3}((?P=mark)\d{3})*((?!(?P=mark))[.,]\d+)?")
PADDING_ZEROS = re.compile(r"(\.\d{2,15}?)0+(?=[eE]|$)")
MIDNIGHT = re.compile(r"[ T](0?0:00(:00(\.0+)?)?(Z|\+00(:00)?)?|12:00(:00)?\sAM)$")

UNAMBIGUOUS_FORMATS = (
    *("%Y-%m-%d", "%Y/%m/%d", "%Y.%m.%d", "%d.%m.%Y", "%d.%m.%y"),
    *("%d %b %Y", "%d %b %y", "%d-%b-%Y", "%d-%b-%y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y"),
)
DATE_STYLES = {
    "day first": forms.DateField(input_formats=(*UNAMBIGUOUS_FORMATS, "%d/%m/%Y", "%d/%m/%y", "%d-%m-%Y", "%d-%m-%y")),
    "month first": forms.DateField(
        input_formats=(*UNAMBIGUOUS_FORMATS, "%m/%d/%Y", "%m/%d/%y", "%m-%d-%Y", "%m-%d-%y")
    ),
    "year first": forms.DateField(input_formats=(*UNAMBIGUOUS_FORMATS, "%y-%m-%d")),
}


class WholeNumberField(forms.IntegerField):
    """A number such as `3` or `3.00`."""

    def to_python(self, value: str) -> int | None:
        return super().to_python(_plain_number(value))


class AmountField(forms.DecimalField):
    """An amount such as `1234.5`, `$1,234.50` or `1.234,50 €`."""

    def to_python(self, value: str) -> Decimal | None:
        return super().to_python(_plain_number(CURRENCY_SIGN.sub(r"\1", value)))


class DayField(forms.Field):
    """A date that is the same in every style that can read it."""

    def to_python(self, value: str) -> date:
        days = sorted(set(date_readings(value).values()))
        if not days:
            raise forms.ValidationError("is not a date. Write it as YYYY-MM-DD.")
        if len(days) > 1:
            raise forms.ValidationError(
                f"is ambiguous: it can be {' or '.join(map(str, days))}, and the other dates in the file "
                "do not show which. Write it as YYYY-MM-DD."
            )
        return days[0]


@functools.lru_cache(maxsize=4096)  # Trying every format is slow, and a file repeats its dates.
def date_readings(text: str) -> dict[str, date]:
    """Return the date that the text means in each style that can read it."""
    readings = {}
    for style, field in DATE_STYLES.items():
        with contextlib.suppress(forms.ValidationError):
            readings[style] = field.clean(MIDNIGHT.sub("", text))
    return readings


def _plain_number(text: str) -> str:
    """Return the number with a decimal point and without thousands separators."""
    if THOUSANDS_OR_DECIMALS.fullmatch(text):
        raise forms.ValidationError(
            "is ambiguous: the last three digits can be decimals or not. Write it like 1234 or 1.23."
        )
    if found := WITH_THOUSANDS.fullmatch(text):
        text = text.replace(found["mark"], "")
    return PADDING_ZEROS.sub(r"\1", text.replace(",", "."))
